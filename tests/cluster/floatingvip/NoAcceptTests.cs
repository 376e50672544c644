using OverlayNet.TestHarness;
using static OverlayNet.ClusterTests.FloatingVip.VipBed;

namespace OverlayNet.ClusterTests.FloatingVip;

/// <summary>With <c>--no-accept</c>, only forwarded ports answer on a floating VIP.</summary>
public sealed class NoAcceptTests
{
    private static readonly string[] Addresses = [Vip4, Vip6], Urls = [$"http://{Vip4}/", $"http://[{Vip6}]/"];

    [Theory]
    [InlineData("fenced", "--macvlan=false")]
    [InlineData("vrrp", "--macvlan")]
    public void The_filter_follows_the_setting_through_reloads_and_restarts(string mode, string macvlan)
    {
        using var bed = new VipBed();
        var (holder, outside) = (bed.First, bed.Cluster.Outside);
        bed.Manager.Cli("network", "create", "--subnet", "10.65.0.0/24", "--subnet6", "fd00:65::/64", "app");
        bed.Manager.Cli("service", "create", "--network", "app", "--port", "80", "web");
        bed.Cluster.AddBackend("web1", bed.Manager, "app", "web");
        bed.Create(mode, macvlan, "--address", $"{Vip6}/64", "--no-accept", "--service", "web", "--port", "80");
        AssertPings(false);
        Assert.True(Pings(bed, holder.Address));
        Assert.All(Urls, url => Assert.True(Fetches(holder.Netns, url)));

        var saved = bed.Script("saved.nft", "flush ruleset\n" + Nft(holder, "list ruleset"));
        Nft(holder, "flush ruleset");
        AwaitFilter(holder, true);
        AssertPings(false);

        holder.Kill();
        bed.Manager.Cli("vip", "update", "--no-accept=false", "front");
        holder.Start();
        AwaitFilter(holder, false);
        AssertPings(true);

        bed.Manager.Cli("vip", "update", "--no-accept", "front");
        AwaitFilter(holder, true);
        AssertPings(false);

        bed.Manager.Cli("vip", "rm", "front");
        AwaitFilter(holder, false);
        AwaitFilter(bed.Second, false);
        Nft(holder, "-f", saved);
        AwaitFilter(holder, false);

        void AssertPings(bool expected)
        {
            Array.ForEach(Addresses, address => bed.AwaitOwner(holder, address));
            Wait.Until("the service answers", () => Urls.All(url => Fetches(outside, url)));
            Assert.All(Addresses, address => Assert.Equal(expected, Pings(bed, address)));
        }

        static bool Fetches(string netns, string url) => Commands.In(netns, "curl", "-sf", "-m", "5", url).Code == 0;
    }

    [Fact]
    public void An_address_that_the_host_has_as_its_own_is_not_filtered()
    {
        using var bed = new VipBed();
        bed.Second.Stop();
        Ip(bed.First, "addr", "add", $"{Vip4}/24", "dev", "eth0");
        bed.Create("vrrp", "--no-accept");
        AwaitState(bed.First, "refused");
        Assert.True(Pings(bed, Vip4));

        Ip(bed.First, "addr", "del", $"{Vip4}/24", "dev", "eth0");
        bed.AwaitOwner(bed.First);
        Assert.False(Pings(bed, Vip4));

        bed.First.Stop();
        AwaitFilter(bed.First, false);
    }

    private static bool Pings(VipBed bed, string address) =>
        Commands.In(bed.Cluster.Outside, "ping", "-c", "1", "-W", "2", address).Code == 0;

    private static string Nft(ClusterNode node, params string[] arguments) =>
        Commands.AsRootIn(node.Netns, "nft", arguments).Succeeded().Output;

    private static void AwaitFilter(ClusterNode node, bool exists) => Wait.Until($"{node.Name} has {(exists ? "the" : "no")} filter",
        () => Nft(node, "list tables").Contains("noaccept", StringComparison.Ordinal) == exists);
}
