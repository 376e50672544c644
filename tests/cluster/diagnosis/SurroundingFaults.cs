using OverlayNet.TestHarness;

namespace OverlayNet.ClusterTests.Diagnosis;

/// <summary>
/// Faults of what surrounds the overlay: servers in containers, files of containers, the host's settings and filters, disks and clocks.
/// Where the remedy can be typed, it is, and users are served again.
/// </summary>
internal static class SurroundingFaults
{
    private const string Outside = "dig +tries=1 +time=1 @198.51.100.1 outside.example";

    public static IReadOnlyDictionary<string, Action<Fault>> All { get; } = new Dictionary<string, Action<Fault>>
    {
        ["a server listens on its own loopback"] = f =>
        {
            var shy = f.Backend("shy", "web");
            shy.Start(Tree.Library("echo_server.py"), "shy", "80", "127.0.0.1", "::1");
            Wait.Until("it answers itself", () => shy.Exec("curl", "-s", "-m", "1", "http://127.0.0.1/").Code == 0);
            f.Users = () => Ask(f, f.World.Vip);
            f.Expect(1, "backend.refused", "shy", "endpoint drain shy").Heals();
        },
        ["a server is stopped"] = f =>
        {
            var still = f.Backend("still", "web");
            still.Serve(80);
            Commands.Run("sh", "-c", $"kill -STOP $(ip netns pids {still.Netns})").Succeeded();
            f.Users = () => Ask(f, still.Address!);
            f.Expect(1, "backend.stuck", "still", "kill -CONT").Heals(
                remedy => Commands.Run("sh", "-c", remedy[..remedy.IndexOf(',', StringComparison.Ordinal)]).Succeeded());
        },
        ["a published port is closed on one node"] = f =>
        {
            f.World.Manager.Cli("service", "create", "--network", GalleryCluster.Network, "--port", "8080:80", "gate");
            f.OnHeal(() => f.World.Manager.Cli("service", "rm", "--force", "gate"));
            f.Backend("gate1", "gate").Serve(80);
            var url = $"http://{f.Node(2).Address}:8080/";
            CommandResult Outsider() => Commands.In(f.World.Cluster.Outside, "curl", "-s", "-m", "1", url);
            Wait.Until("node 2 has the port", () => Outsider().Code == 0);
            f.Rule(f.Node(2).Netns, "prerouting", "tcp dport 8080 drop");
            f.Users = Outsider;
            f.Expect(2, "firewall.published", "TCP 8080", "nft delete rule inet guard prerouting handle").Expect(1, "published.port",
                "8080", "on node2: nft delete rule inet guard prerouting handle").Heals();
        },
        ["every server of a service fails its check"] = f =>
        {
            f.World.Manager.Cli("service", "create", "--network", GalleryCluster.Network, "--port", "80", "--health", "tcp",
                "--health-interval", "200ms", "--health-failures", "1", "shop");
            f.OnHeal(() => f.World.Manager.Cli("service", "rm", "--force", "shop"));
            var till = f.Backend("till", "shop");
            till.Serve(80);
            var vip = (string)f.World.Manager.CliJson("service", "inspect", "shop")[0]!["vip4"]!;
            Wait.Until("the shop is open", () => Ask(f, vip).Code == 0);
            till.KillServer();
            f.Users = () => Ask(f, vip);
            f.Expect(1, "service.down", "shop", "start the servers").Heals(_ => till.Serve(80));
        },
        ["a rule against link-local senders stops what containers send outside"] = f =>
        {
            // The link between a network and its host has such addresses.
            f.Do(f.Node(1).Netns, "nft add table ip spoofed && nft 'add chain ip spoofed early { type filter hook prerouting priority " +
                "-300; }' && nft add rule ip spoofed early ip saddr 169.254.0.0/16 drop", "nft delete table ip spoofed");
            f.Users = () => In(f.World.Clients[0], Outside);
            f.Expect(1, "firewall.forward", "app", "nft delete rule ip spoofed early handle").Heals();
        },
        ["the uplink does not pass on what comes in"] = f =>
        {
            // A running daemon turns it on again.
            f.Freeze(1);
            f.Do(f.Node(1).Netns, "sysctl -q -w net.ipv4.conf.eth0.forwarding=0", "sysctl -q -w net.ipv4.conf.eth0.forwarding=2");
            f.Users = () => In(f.World.Clients[0], Outside);
            f.Expect(1, "host.sysctl", "net.ipv4.conf.eth0.forwarding", "sysctl -w net.ipv4.conf.eth0.forwarding=2").Heals();
        },
        ["a node answers by another uplink than it is asked by"] = f =>
        {
            f.Do(f.World.Cluster.Lan, $"ip link add second type veth peer name eth1 netns {f.Node(1).Netns} && ip link set second master " +
                $"br0 up", "ip link del second");
            f.Do(
                f.Node(1).Netns,
                "sysctl -q -w net.ipv4.conf.all.arp_ignore=1 net.ipv4.conf.all.arp_announce=2 net.ipv4.conf.eth1.rp_filter=0 && ip addr " +
                    "add 192.0.2.101/24 dev eth1 noprefixroute && ip link set eth1 up && ip route add 192.0.2.2/32 dev eth1 src " +
                        "192.0.2.1 && sysctl -q -w net.ipv4.conf.eth0.rp_filter=1",
                "sysctl -q -w net.ipv4.conf.eth0.rp_filter=0 net.ipv4.conf.all.arp_ignore=0 net.ipv4.conf.all.arp_announce=0");
            f.Users = () => Ask(f, f.World.Backends[1].Address!);
            f.Expect(1, "host.rp-filter", "net.ipv4.conf.eth0.rp_filter", "sysctl -w net.ipv4.conf.eth0.rp_filter=2").Heals();
        },
        ["a route of the host drops what goes to a node"] = f =>
        {
            f.Do(f.Node(1).Netns, "ip route add blackhole 192.0.2.3/32", "ip route del blackhole 192.0.2.3/32");
            f.Users = () => Ask(f, f.World.Backends[2].Address!);
            f.Expect(1, "host.route", "node3", "ip route del blackhole 192.0.2.3/32").Heals();
        },
        ["a fixed neighbour entry leads a node astray"] = f =>
        {
            f.Do(f.Node(1).Netns, "ip neigh replace 192.0.2.3 lladdr 02:00:00:00:00:99 dev eth0 nud permanent",
                "ip neigh del 192.0.2.3 dev eth0");
            f.Users = () => Ask(f, f.World.Backends[2].Address!);
            f.Expect(1, "vxlan.path", "app to node3", "ip neigh del 192.0.2.3 dev eth0").Heals();
        },
        ["an ingress rule drops what one node sends"] = f =>
        {
            f.Do(f.Node(1).Netns, "nft add table netdev edge && nft 'add chain netdev edge in { type filter hook ingress device \"eth0\" " +
                "priority 0; }' && nft add rule netdev edge in ip saddr 192.0.2.3 udp dport 4789 drop", "nft delete table netdev edge");
            f.Users = () => Ask(f, f.World.Backends[2].Address!);
            f.Expect(1, "firewall.vxlan", "UDP 4789 from node3", "nft delete rule netdev edge in handle").Expect(3, "vxlan.path",
                "app to node1", "on node1: nft delete rule netdev edge in handle").Heals();
        },
        ["a worker's own rule stops its requests to the manager"] = f =>
        {
            f.Rule(f.Node(2).Netns, "output", "tcp dport 7373 drop");
            f.Expect(2, "firewall.api", "TCP 7373 to node1", "nft delete rule inet guard output handle").Heals();
        },
        ["another VXLAN device took the tunnels' port"] = f =>
        {
            var (pid, tunnels) = (Cluster.Number(f.Node(2).Pid), f.Node(2).NetworkNamespace(GalleryCluster.Network));
            // As after a boot in which the other one came first: the daemon finds the port taken.
            f.Do(f.Node(2).Netns, $"kill -STOP {pid} && ip -n {tunnels} link del vx0 && ip link add first0 type vxlan external dstport " +
                $"4789 && ip link set first0 up; kill -CONT {pid}", "ip link del first0");
            f.Users = () => Ask(f, f.World.Backends[1].Address!);
            f.Expect(2, "vxlan.port", "UDP 4789", "ip link del first0").Heals();
        },
        ["a container takes turns with a name server that does not know the network"] = f =>
        {
            var file = $"/etc/netns/{f.World.Clients[0].Netns}/resolv.conf";
            f.Overwrite(file,
                $"nameserver 10.10.0.1\nnameserver {Cluster.OutsideAddress}\noptions rotate timeout:1\nsearch app.overlay.internal\n");
            f.Users = () =>
                In(f.World.Clients[0], "for i in 1 2 3 4 5 6 7 8 9 10 11 12; do getent ahostsv4 web.app.overlay.internal || exit 1; done");
            f.Expect(1, "endpoint.resolver", "client1", "remove 'rotate'").Heals(
                _ => File.WriteAllText(file, File.ReadAllText(file).Replace("rotate ", "", StringComparison.Ordinal)));
        },
        ["a container's own packet filter stops its look-ups"] = f =>
        {
            f.Rule(f.World.Clients[0].Netns, "output", "udp dport 53 drop");
            f.Users = () => In(f.World.Clients[0], "getent ahostsv4 web");
            f.Expect(1, "endpoint.lookup", "client1", "nft delete rule inet guard output handle").Heals();
        },
        ["a container's own route takes a backend away"] = f =>
        {
            var away = $"blackhole {f.World.Backends[1].Address}";
            f.Do(f.World.Clients[0].Netns, $"ip route add {away}", $"ip route del {away}");
            f.Users = () => Ask(f, f.World.Vip);
            f.Expect(1, "endpoint.route", "client1", $"route del {away}/32").Heals();
        },
        ["a container's hosts file gives the service's name away"] = f =>
        {
            var file = $"/etc/netns/{f.World.Clients[0].Netns}/hosts";
            File.WriteAllText(file, $"127.0.0.1 localhost\n{Cluster.OutsideAddress} web\n");
            f.OnHeal(() => File.Delete(file));
            f.Users = () => In(f.World.Clients[0], "curl -s -m 1 http://web/");
            f.Expect(1, "endpoint.hosts", "client1", $"from {file}").Heals(_ => File.WriteAllText(file, "127.0.0.1 localhost\n"));
        },
        ["a clock is two hours behind"] = f =>
        {
            // No other node is believed then, as its certificate begins in the future: there is no heartbeat that would tell.
            f.Restart(3, "LD_PRELOAD=/usr/lib/x86_64-linux-gnu/faketime/libfaketimeMT.so.1", "FAKETIME=-2h", "DONT_FAKE_MONOTONIC=1");
            f.Expect(3, "clock.certificate", "node.pem", "time synchronisation");
        },
        ["a disk takes seconds to store anything"] = f =>
        {
            var library = Path.Combine(f.Node(3).Directory, "slow_sync.so");
            Commands.Run("gcc", "-shared", "-fPIC", "-o", library, Path.Combine(Tree.Root, "tests/cluster/diagnosis/slow_sync.c"))
                .Succeeded();
            f.Restart(3, $"LD_PRELOAD={library}");
            f.Expect(3, "state.slow-disk", f.Node(3).State, "iostat");
        },
        ["withdrawals wait for a manager"] = f =>
        {
            var late = f.World.Cluster.Attach("late", f.Node(2), GalleryCluster.Network);
            f.Freeze(1);
            late.Remove();
            f.Expect(2, "withdrawals.pending", "late", "restore the connection to the managers");
        },
    };

    /// <summary>Eight connections, one after the other, from a container on node 1.</summary>
    private static CommandResult Ask(Fault fault, string address) =>
        fault.World.Clients[0].Exec("curl", "-s", "-m", "4", "--connect-timeout", "1", "--fail-early", "-H", "Connection: close",
            $"http://{address}/?[1-8]");

    private static CommandResult In(Container container, string command) => container.Exec("sh", "-c", command);
}
