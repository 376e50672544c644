using OverlayNet.TestHarness;

namespace OverlayNet.ClusterTests.Diagnosis;

/// <summary>What a healthy cluster may have: none of it is a fault.</summary>
internal static class HealthyVariants
{
    public static IReadOnlyList<(string What, Action<Fault> Vary)> All { get; } =
    [
        ("as it was made", _ => { }),
        ("a packet filter that lets through what is needed", f =>
            f.Rule(f.Node(1).Netns, "input", "ct state established,related accept && nft add rule inet guard input udp dport { 53, 4789 " +
                "} accept && nft add rule inet guard input tcp dport { 22, 7373 } accept && nft add rule inet guard input meta l4proto { " +
                    "icmp, ipv6-icmp, vrrp } accept && nft add rule inet guard input iifname lo accept", "drop")),
        ("rules about other things", f => f.Rule(f.Node(2).Netns, "input", "udp dport 4790 drop && nft add rule inet guard input tcp " +
            "dport 23 reject && nft add rule inet guard input ip saddr 203.0.113.0/24 drop")),
        ("the older packet filter, which lets through what is needed", f =>
            f.Do(f.Node(3).Netns, "iptables-legacy -A INPUT -p udp --dport 4789 -j ACCEPT && iptables-legacy -A INPUT -p udp --dport " +
                "8472 -j DROP && iptables-legacy -A INPUT -p 112 -j ACCEPT", "iptables-legacy -F INPUT")),
        ("traffic that goes on", f =>
        {
            var steady = f.World.Clients[0].AskSteadily($"http://{f.World.Vip}/");
            f.OnHeal(() => steady.Finish());
        }),
        ("a drained backend", f =>
        {
            f.World.Manager.Cli("endpoint", "drain", "--detach", "web3");
            f.OnHeal(() => f.World.Manager.Cli("endpoint", "activate", "web3"));
        }),
        ("another network, of IPv4 only, on one node", f => Another(f, "--subnet", "10.40.0.0/24")),
        ("another network, of IPv6 only, without a gateway outside", f => Another(f, "--subnet6", "fd00:40::/64", "--internal")),
        ("a service without a backend", f =>
        {
            f.World.Manager.Cli("service", "create", "--network", GalleryCluster.Network, "--port", "81", "empty");
            f.OnHeal(() => f.World.Manager.Cli("service", "rm", "empty"));
        }),
        ("a service by DNS round robin", f =>
        {
            f.World.Manager.Cli("service", "create", "--network", GalleryCluster.Network, "--endpoint-mode", "dnsrr", "--port", "82",
                "robin");
            f.OnHeal(() => f.World.Manager.Cli("service", "rm", "robin"));
        }),
        ("a keepalived with a VRID of its own", f => OverlayFaults.Keepalived(f, 77)),
        ("another address and a route of the host", f =>
            f.Do(f.Node(1).Netns, "ip addr add 198.18.0.1/24 dev eth0 && ip route add 198.19.0.0/16 via 192.0.2.254",
                "ip route del 198.19.0.0/16; ip addr del 198.18.0.1/24 dev eth0")),
        ("another VXLAN device with a VNI of its own",
            f => f.Do(f.Node(2).Netns, "ip link add other0 type vxlan id 777 dstport 8472 local 192.0.2.2 dev eth0", "ip link del other0")),
        ("an address of its own in a container",
            f => f.Do(f.World.Clients[1].Netns, "ip addr add 198.18.7.7/32 dev lo", "ip addr del 198.18.7.7/32 dev lo")),
        ("a daemon that was killed and has come back", f =>
        {
            f.Node(3).Kill();
            f.Node(3).Start();
            Wait.Until("node 3 has a manager " +
                "again", () => (int?)f.Node(3).Status()["lag"] is 0 or null
                    && GalleryCluster.Findings(GalleryCluster.Doctor(f.World.Manager)).Count == 0);
        }),
    ];

    /// <summary>A network with one container, on node 2.</summary>
    private static void Another(Fault fault, params string[] options)
    {
        fault.World.Manager.Cli(["network", "create", .. options, "another"]);
        fault.OnHeal(() => fault.World.Manager.Cli("network", "rm", "another"));
        var container = fault.World.Cluster.Attach("lonely", fault.Node(2), "another");
        fault.OnHeal(() =>
        {
            fault.Node(2).Cli("detach", "lonely");
            container.Remove();
        });
    }
}
