using System.Text.RegularExpressions;
using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Balancing;
using OverlayNet.TestHarness.Runtimes;

namespace OverlayNet.ClusterTests.Multicast;

/// <summary>Multicast and broadcast between three nodes.</summary>
public sealed class MulticastTests : IDisposable
{
    private const string Listen = """
        import socket, struct
        s = socket.socket(socket.AF_INET6, socket.SOCK_DGRAM)
        s.bind(('::', 7000))
        for group in '224.0.0.251', '239.255.0.1':
            s.setsockopt(socket.IPPROTO_IP, socket.IP_ADD_MEMBERSHIP, socket.inet_aton(group) + bytes(4))
        for group in 'ff02::fb', 'ff05::1234':
            s.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_JOIN_GROUP,
                         socket.inet_pton(socket.AF_INET6, group) + struct.pack('I', socket.if_nametoindex('eth0')))
        print('listening', flush=True)
        while True: print(s.recv(9000).decode().strip(), flush=True)
        """;

    // Small and fragmented datagrams to each kind of address; then one to each listener, which arrives last.
    private const string Send = """
        import socket, sys
        word, repeats, listeners = sys.argv[1], int(sys.argv[2]), sys.argv[3:]
        def send(to, text, size=0):
            with socket.socket(socket.AF_INET6 if ':' in to else socket.AF_INET, socket.SOCK_DGRAM) as s:
                s.setsockopt(socket.SOL_SOCKET, socket.SO_BROADCAST, 1)
                s.sendto(text.encode().ljust(size), (to, 7000))
        for to in ['224.0.0.251', '239.255.0.1', '255.255.255.255', '10.67.0.255', 'ff02::fb', 'ff05::1234'] * repeats:
            for size in 100, 4000: send(to, f'{word}:{to}:{size}', size)
        for to in listeners: send(to, f'{word} ended')
        """;

    private const int Kinds = 12;
    private readonly ServiceCluster _lab = new(nodes: 3, "tunnel.userspace: true");

    public void Dispose() => _lab.Dispose();

    [Theory]
    [InlineData("--internal")]
    [InlineData("--encrypted")]
    public void Each_container_gets_each_datagram_once(string option)
    {
        var (sender, listeners) = Network(option);
        Assert.Equal([Kinds, 0, 0], Copies("off", sender, listeners));

        _lab.Do("network update --multicast cast");

        // The containers' routes and the other nodes follow within a moment.
        var round = 0;
        Wait.Until("it is on", () => Copies($"try{round++}", sender, listeners) is [Kinds, Kinds, Kinds]);
        using var capture = BackgroundProcess.InHost("ip", "netns", "exec", _lab.Two.NetworkNamespace("cast"), "tcpdump", "-qlni", "vx0",
            "--immediate-mode", "ether multicast").Says("listening on");
        Commands.AsRootIn(sender.Netns, "sh", "-c", "for to in 10.67.0.200 fd00:67::200; do ping -c 1 -W 1 $to; done");
        Assert.Equal([Kinds, Kinds, Kinds], Copies("on", sender, listeners));
        Assert.DoesNotMatch("ARP|ICMP6", capture.Says("UDP").Output);

        _lab.Do("policy allow --network cast any any");
        _lab.Do("policy mode --network cast --ingress enforce");
        Assert.Equal([0, 0, 0], Copies("denied", sender, listeners));
        Assert.Contains("no rule allows 'sender multicast:7000/udp'",
            _lab.One.TryCli("trace", "--udp", "sender", "239.1.1.1:7000").Output, StringComparison.Ordinal);
        Assert.Equal([1, 1, 1], Verdicts());
        _lab.Do("policy allow --network cast sender multicast:7000/udp");
        Assert.Equal([Kinds, Kinds, Kinds], Copies("allowed", sender, listeners));
        Assert.Equal([0, 0, 0], Verdicts());
        _lab.Do("trace --udp sender 239.1.1.1:7000");

        IEnumerable<int> Verdicts() => ((string[])["multicast", "[ff02::1]", "10.67.0.255"])
            .Select(to => _lab.One.TryCli("policy", "check", "sender", $"{to}:7000/udp").Code);
    }

    [Fact]
    public void Packets_over_the_limit_are_counted_and_other_networks_have_no_table()
    {
        var (sender, listeners) = Network("--multicast");
        _lab.Cluster.Attach("plain", _lab.One, "app");
        Assert.Equal(0, Dropped());

        Wait.Until("a burst is over the limit", () => sender.Exec("python3", "-c", Send, "burst", "500").Code == 0 && Dropped() > 0);

        Assert.DoesNotContain("multicast", Commands.AsRootIn(_lab.One.NetworkNamespace("app"), "nft", "list", "tables").Succeeded().Output,
            StringComparison.Ordinal);
        _lab.Do("network update --multicast=false cast");
        var round = 0;
        Wait.Until("it is off", () => Copies($"off{round++}", sender, listeners) is [Kinds, 0, 0]);

        int Dropped() => int.Parse(Regex.Match(
            Commands.Run("curl", "-s", "--unix-socket", _lab.One.Socket, "http://localhost/metrics").Output,
            @"overlaynet_multicast_dropped_packets_total\{network=""cast""\} (\d+)").Groups[1].Value, provider: null);
    }

    [Fact]
    public void An_mDNS_responder_and_DDS_programs_find_their_peers_on_three_nodes()
    {
        const string zeroconf = "import sys, time, zeroconf as z; c, kind = z.Zeroconf(), '_test._tcp.local.'; ";
        var ddsperf = Programs.Require("ddsperf", "cyclonedds-tools");
        _lab.Do("network create --multicast --internal cast");
        var peers = _lab.Cluster.Nodes.Select(node => _lab.Cluster.Attach($"peer{node.Index}", node, "cast")).ToList();
        foreach (var peer in peers.Skip(1))
        {
            peer.Start("/usr/bin/python3", "-uc", zeroconf + $"c.register_service(z.ServiceInfo(kind, '{peer.Name}.' + kind, port=80, " +
                $"parsed_addresses=['{peer.Address}'])); print('registered'); time.sleep(600)").Says("registered");
            peer.Start(ddsperf, "pong");
        }

        Assert.All(peers.Skip(1), peer => Assert.Contains(peer.Address!, peers[0].Exec("/usr/bin/python3", "-c",
            zeroconf + $"print(c.get_service_info(kind, '{peer.Name}.' + kind, 20000).parsed_addresses())").Output,
            StringComparison.Ordinal));
        peers[0].Exec(ddsperf, "-D2", "-Qminmatch:2", "-Qinitwait:20", "ping", "5Hz").Succeeded();
    }

    /// <returns>The listeners are on each node in turn, and the sender beside the first.</returns>
    private (Container Sender, List<(Container Container, BackgroundProcess Process)> Listeners) Network(string option)
    {
        _lab.Do($"network create --subnet 10.67.0.0/24 --subnet6 fd00:67::/64 {option} cast");
        var listeners = _lab.Cluster.Nodes.Select(node => _lab.Cluster.Attach($"listener{node.Index}", node, "cast")).ToList();
        var sender = _lab.Cluster.Attach("sender", _lab.One, "cast");
        // An internal network has no route for these until it carries multicast.
        foreach (var container in option == "--internal" ? listeners.Append(sender) : [])
            Commands.AsRootIn(container.Netns, "ip", "route", "add", "default", "dev", "eth0").Succeeded();
        return (sender, listeners.ConvertAll(one => (one, one.Start("python3", "-c", Listen).Says("listening"))));
    }

    /// <returns>For each listener, how many datagrams it has got; -1 if one came twice.</returns>
    private static int[] Copies(string word, Container sender, List<(Container Container, BackgroundProcess Process)> listeners)
    {
        sender.Exec("python3", ["-c", Send, word, "1", .. listeners.Select(one => one.Container.Address!)]).Succeeded();
        return
        [
            .. from listener in listeners
               let lines = listener.Process.Says($"{word} ended").Output.Split('\n')
                   .Where(line => line.StartsWith($"{word}:", StringComparison.Ordinal)).ToList()
               select lines.Distinct().Count() == lines.Count ? lines.Count : -1,
        ];
    }
}
