using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Planners;
using OverlayNet.Daemon.Registry;
using OverlayNet.Overlay;
using static OverlayNet.UnitTests.Daemon.Registry.TestRegistry;

namespace OverlayNet.UnitTests.Daemon.Planners;

public sealed class PolicyPlannerTests
{
    private static readonly string[] Groups = ["web", "a", "b", "c"], Modes = ["open", "audit", "enforce"];

    [Fact]
    public void The_kernels_sets_give_the_verdicts_of_the_rules()
    {
        var random = new Random(101);
        string[] outside = ["198.51.100.1", "198.51.100.200", "10.9.0.1", "192.0.2.2", "2001:db8::1", "fd00:9::1"];
        for (var round = 0; round < 200; round++)
        {
            var snapshot = RandomRegistry(random);
            var parties = snapshot.PartiesOf(snapshot.Networks[Net]);
            var plan = PolicyPlanner.Plan(snapshot, snapshot.Networks[Net], NodeA)!;
            var addresses = plan.Containers.SelectMany(one => one.Addresses).Concat(plan.Vips).Concat(outside.Select(IPAddress.Parse));

            Assert.Empty(
                from client in plan.Containers
                from address in addresses
                from port in new (byte Protocol, ushort Number)[] { (6, 80), (6, 81), (17, 80), (6, 8080), (1, 0) }
                let server = parties.At(address, port.Protocol, port.Number)!
                where parties.Check(parties.ContainerAt(client.Addresses[0])!, server, port.Protocol, port.Number).Verdict.Allowed
                    != Passes(plan, client.Identity, address, port.Protocol, port.Number)
                select $"round {round}: {client.Addresses[0]} to {address} {port}");
        }
    }

    [Fact]
    public void A_Docker_container_has_no_identity_until_its_labels_are_known()
    {
        var network = WithPolicy(new() { Ingress = ["db=enforce"] });
        var joining = Endpoint("new", NodeA, 2, service: null) with { Labels = Labels((RuntimeLabels.DockerEndpoint, "e")) };
        var asked = joining with { Labels = Labels((RuntimeLabels.DockerEndpoint, "e"), (PolicyNames.RuntimeGroupsLabel, "db")) };

        var (before, after) = (PolicyPlanner.Plan(With([joining], [network]), network, NodeA)!,
            PolicyPlanner.Plan(With([asked], [network]), network, NodeA)!);

        Assert.Empty(before.Containers);
        Assert.Contains(PolicyConfig.Unknown, before.EnforcedIngress);
        Assert.Contains(Assert.Single(after.Containers).Identity, after.EnforcedIngress);
    }

    [Fact]
    public void A_service_cannot_take_the_hosts_rules_by_its_name()
    {
        var snapshot = With([Endpoint("one", NodeA, 2)], services: [Service() with { Name = "host" }]);

        Assert.Equal(["group.host"], Assert.Single(snapshot.PartiesOf(snapshot.Networks[Net]).Containers).Party.Names);
    }

    [Fact]
    public void Rules_alone_cost_nothing_and_a_node_that_cannot_enforce_them_builds_no_network()
    {
        Endpoint[] endpoints = [Own(NodeA, 250), Endpoint("one", NodeA, 2)];

        Assert.Null(Assert.Single(OverlayPlanner.Plan(InputOf(With(endpoints, [WithPolicy(new() { Allow = ["a b"] })]))).Networks).Policy);
        Assert.Empty(OverlayPlanner.Plan(InputOf(With(endpoints, [WithPolicy(new() { Ingress = ["enforce"] })]))).Networks);
    }

    /// <summary>As the chain <c>judge</c> does it.</summary>
    private static bool Passes(PolicyConfig plan, uint from, IPAddress address, byte protocol, ushort port)
    {
        var inside = plan.Servers.Where(one =>
            one.Address.Equals(address) && (one.Protocol == 0 || (one.Protocol, one.Port) == (protocol, port)))
            .OrderByDescending(one => one.Port).Select(one => one.Identity)
            .Concat(plan.Containers.Where(one => one.Addresses.Contains(address)).Select(one => one.Identity)).FirstOrDefault();
        if (inside == 0 && !plan.RecordedEgress.Contains(from))
            return true;
        var to = inside > 0 ? inside : plan.Outside.Where(one => one.Range.Contains(address)).MaxBy(one => one.Range.PrefixLength).Identity;
        return new[] { from, PolicyConfig.Unknown }.Any(source => plan.Permissions.Overlaps(
                [new(source, to, protocol, port), new(source, to, protocol, 0), new(source, to, 0, 0)]))
            || !(inside > 0 ? plan.EnforcedIngress.Contains(to) : plan.EnforcedEgress.Contains(from));
    }

    private static Snapshot RandomRegistry(Random random)
    {
        string Pick(params string[] items) => items[random.Next(items.Length)];
        List<string> SomeModes() => [Pick(Modes), $"{Pick(Groups)}={Pick(Modes)}"];
        var network = WithPolicy(new()
        {
            Allow =
            [
                .. Enumerable.Range(0, random.Next(8)).Select(_ => $"{Pick([.. Groups, "any"])} " +
                    Pick([.. Groups, "any", "host", "internet", "10.0.0.0/8", "198.51.100.128/25", "0.0.0.0/0", "[fd00:9::/32]"]) +
                    Pick("", ":80", ":80-81", ":80/udp", ":8080", ":icmp")),
            ],
            Ingress = [.. SomeModes(), "unused=audit"],
            Egress = SomeModes(),
        });
        return With(Enumerable.Range(2, 5).Select(n => Endpoint($"c{n}", Pick(NodeA, NodeB), n, service: n < 4 ? Web : null) with
        {
            Labels = Labels((PolicyNames.GroupLabel, string.Join(',', Groups.Where(_ => random.Next(3) == 0)))),
        }), [network]);
    }

    private static Network WithPolicy(PolicyChange change) => Network() with { Policy = PolicySyntax.Apply(Network(), change, 1) };

    private static Dictionary<string, string> Labels(params (string Key, string Value)[] labels) => labels.ToDictionary();
}
