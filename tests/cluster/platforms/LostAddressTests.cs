using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Managers;

namespace OverlayNet.ClusterTests.Platforms;

public sealed class LostAddressTests
{
    [Fact]
    public void A_worker_that_waits_for_its_address_gets_no_traffic_although_it_reaches_the_manager()
    {
        using var world = Recovery.OneManager(workers: 1);
        var (manager, worker) = (world.Nodes[0], world.Nodes[1]);
        var client = world.Populate(manager);
        world.Populate(worker);
        bool AllAnswer(int backends) => Enumerable.Range(0, 12).Select(_ => client.Exec("curl", "-s", "-m", "1", "http://web/"))
            .TakeWhile(answer => answer.Code == 0).Select(answer => answer.Text.Split(' ')[0]).ToList() is { Count: 12 } names
            && names.Distinct().Count() == backends;
        void Readdress(string from, string to) =>
            Commands.In(worker.Netns, "sh", "-c", $"ip address del {from}/24 dev eth0 && ip address add {to}/24 dev eth0").Succeeded();
        Wait.Until("both backends answer", () => AllAnswer(backends: 2));

        Readdress(worker.Address, "192.0.2.22");

        Wait.Until("only the manager's backend is used", () => AllAnswer(backends: 1), Recovery.Limit, () => Recovery.Status(manager));
        Readdress("192.0.2.22", worker.Address);
        Wait.Until("both backends answer again", () => AllAnswer(backends: 2), Recovery.Limit, () => Recovery.Status(manager));
    }
}
