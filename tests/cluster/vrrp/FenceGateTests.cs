using System.Globalization;
using System.Net;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;
using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Failover;
using OverlayNet.Vip.Fence;
using OverlayNet.Vip.Vrrp;

namespace OverlayNet.ClusterTests.Vrrp;

/// <summary>
/// The gates as the wire and local clients see them: open before the deadline, silent after it, without this process doing
/// anything at the deadline (which is what SIGSTOP amounts to for the kernel; the fault matrix stops whole daemons).
/// </summary>
public sealed class FenceGateTests(ITestOutputHelper output)
{
    private const string Vip4 = "10.77.0.100", Vip6 = "2001:db8:77::100";

    private static readonly FenceGateConfig Config = new()
    {
        Name = "test",
        Interfaces = ["eth0"],
        Addresses = [IPAddress.Parse(Vip4), IPAddress.Parse(Vip6)],
        Advertisements = [new(51, IPAddress.Parse(Vip4), 0)],
    };

    public static TheoryData<string> Gates() => ["nft", "bpf", "clsact"];

    private static IFenceGate Open(VrrpHost host, string kind, FenceGateConfig? of = null)
    {
        using var netns = host.Namespace.Open();
        var config = (of ?? Config) with { Name = $"t{Environment.ProcessId}" };
        return netns.Run<IFenceGate>(() =>
        {
            if (kind == "nft")
                return new NftGate(config);
            return new BpfGate(config, tcx: kind == "bpf");
        });
    }

    private static void Remove(VrrpHost host, IFenceGate gate)
    {
        using var netns = host.Namespace.Open();
        netns.Run(gate.Remove);
    }

    private static VrrpLan Lan()
    {
        var lan = new VrrpLan(2);
        lan[1].Run("ip", "addr", "add", $"{Vip4}/24", "dev", "eth0");
        lan[1].Run("ip", "addr", "add", $"{Vip6}/64", "dev", "eth0", "nodad");
        return lan;
    }

    [Theory]
    [MemberData(nameof(Gates))]
    public void Shut_at_first_open_until_the_deadline_and_adopted_shut_again(string kind)
    {
        using var lan = Lan();
        using var gate = Open(lan[1], kind);
        try
        {
            Assert.Equal((false, false, false, false), Answers(lan[2]));
            gate.SetDeadline(BootClock.Now + TimeSpan.FromMinutes(1));
            Assert.Equal((true, true, true, true), Answers(lan[2]));
            gate.SetDeadline(TimeSpan.Zero);
            Assert.Equal((false, false, false, false), Answers(lan[2]));
            gate.SetDeadline(TimeSpan.MaxValue);
            Assert.Equal((true, true, true, true), Answers(lan[2]));

            // The node's own addresses are nobody's business but its own.
            gate.SetDeadline(TimeSpan.Zero);
            Assert.True(Ping(lan[2], "10.77.0.1") && Ping(lan[2], "2001:db8:77::1"));

            gate.SetDeadline(TimeSpan.MaxValue);
            using var successor = Open(lan[1], kind);
            Assert.Equal((false, false, false, false), Answers(lan[2]));
        }
        finally
        {
            Remove(lan[1], gate);
        }

        Assert.Equal((true, true, true, true), Answers(lan[2]));
    }

    [Theory]
    [MemberData(nameof(Gates))]
    public void A_gate_takes_other_addresses_and_keeps_its_deadline(string kind)
    {
        using var lan = Lan();
        var other = Config with { Name = $"t{Environment.ProcessId}", Addresses = [IPAddress.Parse("10.77.0.101")] };
        using var gate = Open(lan[1], kind, other);
        try
        {
            Assert.Equal((true, true, true, true), Answers(lan[2]));
            gate.Keep(other with { Addresses = Config.Addresses });
            Assert.Equal((false, false, false, false), Answers(lan[2]));

            gate.SetDeadline(TimeSpan.MaxValue);
            gate.Keep(other with { Addresses = [.. other.Addresses, .. Config.Addresses] });
            Assert.Equal((true, true, true, true), Answers(lan[2]));
        }
        finally
        {
            Remove(lan[1], gate);
        }
    }

    [Fact]
    public void The_nft_gate_keeps_local_clients_and_other_interfaces_out()
    {
        using var lan = Lan();
        lan[1].Run("ip", "link", "add", "eth1", "type", "veth", "peer", "name", "other", "netns", lan[2].Namespace.Name);
        lan[1].Run("ip", "link", "set", "eth1", "up");
        lan[2].Run("ip", "link", "set", "other", "up");
        lan[2].Run("ip", "addr", "add", "10.78.0.2/24", "dev", "other");
        using var gate = Open(lan[1], "nft");
        try
        {
            Assert.False(Ping(lan[1], Vip4));
            Assert.False(Ping(lan[1], Vip6));
            Assert.NotEqual(0, lan[2].Namespace.TryRun("busybox", "arping", "-c", "1", "-w", "1", "-I", "other", Vip4).Code);
            gate.SetDeadline(TimeSpan.MaxValue);
            Assert.True(Ping(lan[1], Vip4));
            Assert.True(Ping(lan[1], Vip6));
        }
        finally
        {
            Remove(lan[1], gate);
        }
    }

    /// <summary>Another virtual router with the same VRID, on this host too, is somebody else's.</summary>
    [Theory]
    [InlineData(Vip4, "10.78.0.100")]
    [InlineData(Vip6, "2001:db8:78::100")]
    public void Advertisements_of_the_vip_stay_inside_on_every_interface_and_others_of_its_vrid_leave(string vip, string other)
    {
        using var lan = new VrrpLan(2);
        lan[1].Run("ip", "link", "add", "eth1", "type", "veth", "peer", "name", "other", "netns", lan[2].Namespace.Name);
        lan[1].Run("ip", "addr", "add", "10.78.0.1/24", "dev", "eth1");
        lan[1].Run("ip", "addr", "add", "fe80::78:1/64", "dev", "eth1", "nodad");
        lan[1].Run("ip", "link", "set", "eth1", "up");
        lan[2].Run("ip", "link", "set", "other", "up");
        VrrpConfig At(string address) => Virtual(51) with
        {
            Addresses = address.Contains(':', StringComparison.Ordinal)
                ? [VirtualAddress.Parse("fe80::200:5eff:fe00:233/64"), VirtualAddress.Parse($"{address}/64")]
                : [VirtualAddress.Parse($"{address}/24")],
        };
        // The gate's interface is eth0; the routers run on eth1.
        using var gate = Open(lan[1], "nft", Config with { Advertisements = [GuardedAdvertisement.Of(At(vip))] });
        try
        {
            using var wire = new Capture(lan[2].Namespace, "other", "ip proto 112 or ip6 proto 112");
            using var netns = lan[1].Namespace.Open();
            var sent = 0;
            using (new VrrpRunner([new VrrpMember("eth1", At(vip))], Microsoft.Extensions.Logging.Abstractions.NullLogger.Instance, netns,
                (_, output) => sent += output is VrrpOutput.SendAdvertisement ? 1 : 0))
            {
                lan.Await("the router advertised several times", () => sent > 5);
                Assert.Empty(wire.Lines);
                gate.SetDeadline(TimeSpan.MaxValue);
                lan.Await("its advertisements are on the wire", () => wire.Lines.Length > 0);
            }
            gate.SetDeadline(TimeSpan.Zero);
            var before = wire.Lines.Length;
            using (new VrrpRunner([new VrrpMember("eth1", At(other))], Microsoft.Extensions.Logging.Abstractions.NullLogger.Instance,
                netns))
                lan.Await("the other router's advertisements are on the wire", () => wire.Lines.Length > before + 1);
        }
        finally
        {
            Remove(lan[1], gate);
        }
    }

    /// <summary>A standby passes on what its containers and the hosts behind it send to the owner, and hears where the address
    /// is.</summary>
    [Theory]
    [MemberData(nameof(Gates))]
    public void A_shut_gate_lets_pass_what_the_node_merely_routes(string kind)
    {
        using var lan = new VrrpLan(2);
        using var inside = new TestNamespace("in");
        var standby = lan[1];
        standby.Run("sysctl", "-qw", "net.ipv4.ip_forward=1", "net.ipv6.conf.all.forwarding=1");
        standby.Run("ip", "link", "add", "in0", "type", "veth", "peer", "name", "eth0", "netns", inside.Name);
        standby.Run("ip", "link", "set", "in0", "up");
        inside.Run("ip", "link", "set", "eth0", "up");
        foreach (var (net, peer, all) in new[] { ("10.79.0.", "10.77.0.1", "0.0.0.0/0"), ("2001:db8:79::", "2001:db8:77::1", "::/0") })
        {
            var length = net.Contains(':', StringComparison.Ordinal) ? 64 : 24;
            string[] nodad = length == 64 ? ["nodad"] : [];
            standby.Run("ip", ["addr", "add", $"{net}1/{length}", "dev", "in0", .. nodad]);
            inside.Run("ip", ["addr", "add", $"{net}2/{length}", "dev", "eth0", .. nodad]);
            inside.Run("ip", "route", "add", all, "via", $"{net}1");
            lan[2].Run("ip", "route", "add", length == 64 ? $"{net}/64" : $"{net}0/24", "via", peer);
        }
        lan[2].Run("ip", "addr", "add", $"{Vip4}/24", "dev", "eth0");
        lan[2].Run("ip", "addr", "add", $"{Vip6}/64", "dev", "eth0", "nodad");
        using var gate = Open(standby, kind);
        try
        {
            foreach (var vip in new[] { Vip4, Vip6 })
            {
                Assert.Equal(0, inside.TryRun("busybox", "ping", "-c", "1", "-W", "2", vip).Code);
                Assert.True(Ping(standby, vip));
            }

            // As most container networks are: behind the node's own address.
            standby.Run("nft",
                "add table ip t; add chain ip t p { type nat hook postrouting priority 100; }; add rule ip t p oifname eth0 masquerade");
            Assert.Equal(0, inside.TryRun("busybox", "ping", "-c", "1", "-W", "2", Vip4).Code);

            // A gratuitous ARP of the next owner.
            lan[2].Run("ip", "link", "set", "eth0", "address", "02:00:00:00:77:02");
            lan[2].Run("busybox", "arping", "-U", "-c", "1", "-I", "eth0", Vip4);
            lan.Await("the standby heard the new MAC address",
                () => standby.Run("ip", "neigh", "show", Vip4).Contains("02:00:00:00:77:02", StringComparison.Ordinal));
        }
        finally
        {
            Remove(lan[1], gate);
        }
    }

    [Theory]
    [MemberData(nameof(Gates))]
    public void Advertisements_and_announcements_stay_inside_a_shut_gate(string kind)
    {
        using var lan = new VrrpLan(2);
        using var gate = Open(lan[1], kind);
        try
        {
            using var wire = new Capture(lan[2].Namespace, "eth0", "(vrrp or arp or icmp6) and not src host 10.77.0.2");
            // Netfilter does not see packet sockets: beside the nft gate, announcements are held back as FencedVip does it.
            lan[1].Start(kind == "nft" ? new PastDeadline() : null, Virtual(51));
            lan.Await("the router believes it is active", () => lan[1].Runner!.Routers[0].State == VrrpState.Active);
            lan.Await("it went on", () => lan[1].Said.Count(o => o is VrrpOutput.SendAdvertisement) > 3);
            Assert.DoesNotContain(wire.Lines,
                l => l.Contains("VRRP", StringComparison.Ordinal) || l.Contains(Vip4, StringComparison.Ordinal));
            gate.SetDeadline(TimeSpan.MaxValue);
            lan.Await("its advertisements are on the wire", () => wire.Lines.Any(l => l.Contains("VRRP", StringComparison.Ordinal)));
        }
        finally
        {
            lan[1].Stop();
            Remove(lan[1], gate);
        }
    }

    /// <summary>
    /// How late after its deadline an owner still answers ARP, seen from the wire with the kernel's time stamps: 20 deadlines
    /// that nobody renews, as with a stopped daemon.
    /// </summary>
    [Theory]
    [MemberData(nameof(Gates))]
    public void After_the_deadline_the_wire_is_silent(string kind)
    {
        using var lan = Lan();
        using var gate = Open(lan[1], kind);
        try
        {
            using var wire = new Capture(lan[2].Namespace, "eth0", $"arp[6:2] == 2 and arp src host {Vip4}");
            using var asker = lan[2].Namespace.Open();
            using var stop = new CancellationTokenSource();
            var requests = new Thread(() => asker.Run(() => ArpAsker.Run(IPAddress.Parse(Vip4), IPAddress.Parse("10.77.0.2"), stop.Token)));
            requests.Start();
            var deadlines = new List<double>();
            for (var i = 0; i < 20; i++)
            {
                var deadline = BootClock.Now + TimeSpan.FromMilliseconds(200);
                gate.SetDeadline(deadline);
                deadlines.Add((DateTime.UtcNow - DateTime.UnixEpoch).TotalSeconds + (deadline - BootClock.Now).TotalSeconds);
                Thread.Sleep(350);
            }

            stop.Cancel();
            requests.Join();
            var replies = wire.Lines.Select(l => double.Parse(l.Split(' ')[0], CultureInfo.InvariantCulture)).ToArray();
            var lateness = deadlines.Select(
                d => replies.Where(r => r < d + 0.15 && r > d - 0.2).Select(r => (r - d) * 1000).DefaultIfEmpty(double.NaN).Max()).Order()
                .ToArray();
            output.WriteLine($"{kind}: last reply against the deadline, ms: " +
                $"min {lateness[0]:0.0}, median {lateness[10]:0.0}, max {lateness[^1]:0.0}; {replies.Length} replies");
            Assert.DoesNotContain(lateness, double.IsNaN);
            Assert.True(lateness[^1] < 20, $"answered {lateness[^1]:0.0} ms after the deadline");
        }
        finally
        {
            Remove(lan[1], gate);
        }
    }

    private sealed class PastDeadline : IVrrpCompanion
    {
        public TimeSpan? NextTimer => null;

        public bool MayAnnounce => false;

        public void RunTimers()
        {
        }
    }

    private static VrrpConfig Virtual(byte vrid) => new()
    {
        VirtualRouterId = vrid,
        AdvertisementIntervalCs = 10,
        Addresses = [VirtualAddress.Parse($"{Vip4}/24")],
    };

    private static (bool Arp, bool Ip4, bool Nd, bool Ip6) Answers(VrrpHost from)
    {
        from.Run("ip", "neigh", "flush", "dev", "eth0");
        var arp = from.Namespace.TryRun("busybox", "arping", "-c", "1", "-w", "1", "-I", "eth0", Vip4).Code == 0;
        var nd = Ping(from, Vip6);
        from.Run("ip", "neigh", "flush", "dev", "eth0");
        return (arp, Ping(from, Vip4), nd, Ping(from, Vip6));
    }

    private static bool Ping(VrrpHost from, string address) =>
        from.Namespace.TryRun("busybox", "ping", "-c", "1", "-W", "1", address).Code == 0;
}
