using System.Globalization;
using System.Text.RegularExpressions;
using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Failover;

namespace OverlayNet.ClusterTests.FloatingVip;

/// <summary>
/// The move of docs/migrate/keepalived.md with keepalived's own samples:
/// keepalived runs the file, a node runs its import, and keepalived is stopped.
/// tcpdump says what each of them advertises.
/// </summary>
public sealed partial class ImportedRoutersTests(ITestOutputHelper output)
{
    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(90);

    public static TheoryData<string> Samples() => [.. KeepalivedSamples.With("vrrp_instance")];

    [Fact]
    public void Sync_groups_on_two_interfaces_move_from_keepalived() => Move("keepalived.conf.vrrp.sync");

    [Theory]
    [MemberData(nameof(Samples))]
    [Trait("Category", "Soak")]
    public void Every_sample_moves_from_keepalived(string sample) => Move(sample);

    private void Move(string sample)
    {
        // keepalived ends when it is to synchronize IPVS on a kernel without it.
        var text = KeepalivedSamples.Text(sample).Replace("lvs_sync_daemon", "# lvs_sync_daemon", StringComparison.Ordinal);
        var routers = text.Split('\n').Count(line => line.StartsWith("vrrp_instance", StringComparison.Ordinal));
        using var cluster = Cluster.Start(1);
        var node = cluster.Nodes[0];
        AddInterfaces(node.Netns, cluster.Outside);
        using var wire = BackgroundProcess.In(node.Netns, "tcpdump", "-lnv", "-tt", "--immediate-mode", "-i", "any", "vrrp or ah")
            .Says("listening");
        using var keepalived = new Keepalived($"/run/netns/{cluster.Outside}", text);
        AwaitAll(ours: false);
        var addresses = Heard(ours: false).SelectMany(advertisement => advertisement.Addresses).ToHashSet();
        Wait.Until("keepalived has the addresses", () => addresses.IsSubsetOf(AddressesOf(cluster.Outside)));

        // Nobody else speaks keepalived's AH: the importer says to move such a router in one step.
        var sideBySide = !text.Contains("auth_type AH", StringComparison.Ordinal);
        if (!sideBySide)
            keepalived.Dispose();
        KeepalivedSamples.Apply(sample, node);
        if (sideBySide)
        {
            var applied = UnderlayJudge.Now;
            Wait.Until("a router that did not understand keepalived would have taken over",
                () => Heard(ours: false).Count(advertisement => advertisement.At > applied) >= 5 * routers, Timeout, Logs);
            Assert.Empty(Heard(ours: true));
            Assert.Empty(AddressesOf(node.Netns).Intersect(addresses));
            keepalived.Dispose();
        }
        AwaitAll(ours: true);

        foreach (var first in Heard(ours: true).DistinctBy(advertisement => advertisement.Vrid))
        {
            var last = Heard(ours: false).Last(advertisement => advertisement.Vrid == first.Vrid);
            Assert.Equal((last.Interface, last.Version, last.Priority, last.Interval),
                (first.Interface, first.Version, first.Priority, first.Interval));
            Assert.Equal(last.Addresses, first.Addresses);
            Assert.True(last.At < first.At, $"both advertised VRID {first.Vrid}");
            Assert.All(first.Addresses, address =>
                Commands.AsRootIn(cluster.Outside, "busybox", "arping", "-f", "-w", "10", "-I", first.Interface, address).Succeeded());
            output.WriteLine($"VRID {first.Vrid}, priority {first.Priority}, every {first.Interval}: {first.At - last.At:0.00} s between");
        }

        List<Advertisement> Heard(bool ours) => [.. Line().Matches(wire.Output).Select(Advertisement.Of)
            .Where(advertisement => advertisement.Ours == ours && advertisement.Priority != "0")];

        void AwaitAll(bool ours) => Wait.Until($"{(ours ? node.Name : "keepalived")} advertises {routers} routers",
            () => Heard(ours).DistinctBy(advertisement => advertisement.Vrid).Count() == routers, Timeout, Logs);

        string Logs() => string.Join('\n', [.. keepalived.Log, node.Log, .. wire.Output.Split('\n').TakeLast(6)]);
    }

    private static void AddInterfaces(string ours, string theirs)
    {
        foreach (var (index, name) in new[] { "eth1", "eth2", "eth3", "eth0.1" }.Index())
        {
            Commands.Run("ip", "-n", ours, "link", "add", name, "type", "veth", "peer", "name", name, "netns", theirs).Succeeded();
            foreach (var (netns, host) in new[] { (ours, 1), (theirs, 254) })
                Commands.In(netns, "sh", "-ec", $"ip addr add 198.18.{index}.{host}/24 dev {name}; ip link set {name} up").Succeeded();
        }
    }

    private static string[] AddressesOf(string netns) => Commands.Run("ip", "-n", netns, "-br", "addr").Output.Split(' ', '/');

    [GeneratedRegex(@"^(?<at>[\d.]+) (?<interface>eth\S+) +(?<way>\S+) .*\n.*VRRPv(?<version>\d).* vrid (?<vrid>\d+), "
        + @"prio (?<priority>\d+),.* intvl (?<interval>\w+),.* addrs\S* (?<addresses>[\d.,]+)", RegexOptions.Multiline)]
    private static partial Regex Line();

    private sealed record Advertisement(double At, bool Ours, string Interface, string Version, string Vrid, string Priority,
        string Interval, HashSet<string> Addresses)
    {
        public static Advertisement Of(Match line)
        {
            string Field(string name) => line.Groups[name].Value;
            return new(double.Parse(Field("at"), CultureInfo.InvariantCulture), Field("way") == "Out", Field("interface"), Field("version"),
                Field("vrid"), Field("priority"), Field("interval"), [.. Field("addresses").Split(',')]);
        }
    }
}
