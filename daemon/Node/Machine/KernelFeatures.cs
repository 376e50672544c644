using OverlayNet.Contracts;
using OverlayNet.Daemon.Planners;
using OverlayNet.Daemon.Registry;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;
using OverlayNet.Kernel.WireGuard;
using OverlayNet.Overlay;
using OverlayNet.Vip.Balancers;

namespace OverlayNet.Daemon.Machine;

/// <summary>One thing this node can do: what its daemon can use of the kernel, and what other nodes may rely on only when it says
/// so.</summary>
/// <param name="Name">A stable word: vxlan, bridge, veth, nft, conntrack, ipvs, ebpf, dns-in-kernel, ingress, vip-settings.</param>
/// <param name="Required">Without it the daemon cannot do its work.</param>
/// <param name="Present">Tried on this kernel, not looked up in its configuration.</param>
/// <param name="Otherwise">What is done instead, or what to do.</param>
public sealed record KernelFeature(string Name, bool Required, bool Present, string Otherwise);

/// <summary>Tries what the kernel can do, in a namespace that is thrown away.</summary>
public static class KernelFeatures
{
    public const string AddressFilter = "nft-netdev";

    public static IReadOnlyList<KernelFeature> Probe()
    {
        var features = new List<KernelFeature>();
        NetworkNamespace.RunInNew(() =>
        {
            using var route = NetlinkSocket.Open(NetlinkProtocol.Route);
            var links = new RouteLinks(route);
            features.Add(new KernelFeature("bridge", true, Tries(() => links.Add(new BridgeSpec { Name = "probe0" })),
                "load the kernel module bridge"));
            features.Add(
                new KernelFeature("vxlan", true,
                    Tries(() => links.Add(new VxlanSpec { Name = "probe1", Options = new VxlanOptions { Vni = 1 } })),
                    "load the kernel module vxlan"));
            features.Add(new KernelFeature("veth", true, Tries(() => links.Add(new VethSpec { Name = "probe2", PeerName = "probe3" })),
                "load the kernel module veth"));
            var hasNetdev = TriesRules(AddIngressChain);
            features.Add(new KernelFeature(AddressFilter, false, hasNetdev,
                "containers can take over each other's addresses; use a kernel with CONFIG_NF_TABLES_NETDEV"));
            features.Add(new KernelFeature(ClientAddresses.Feature, false, hasNetdev && TriesRules(ReturnPath.Probe),
                "services cannot keep the client's address; use a kernel with CONFIG_NF_CONNTRACK_ZONES and CONFIG_NF_TABLES_NETDEV"));
            var hasBridgeRules = hasNetdev && TriesRules(PolicyFilter.Probe);
            features.Add(new KernelFeature(NetworkOptions.MulticastFeature, false, hasBridgeRules,
                "networks cannot carry multicast; use a kernel with CONFIG_NF_TABLES_BRIDGE"));
            features.Add(new KernelFeature(NetworkPolicy.Feature, false, hasBridgeRules,
                "networks cannot have a policy; use a kernel with CONFIG_NF_TABLES_BRIDGE and CONFIG_NF_TABLES_NETDEV"));
            using var generic = NetlinkSocket.Open(NetlinkProtocol.Generic);
            features.Add(new KernelFeature(FallbackBalancer.IpvsFeature, false, GenericNetlink.Resolve(generic, "IPVS") is not null,
                "service VIPs use the nft and ebpf balancers instead; to use IPVS, load the kernel module ip_vs"));
        });
        features.Add(
            new KernelFeature(IngressNodes.Feature, false, true,
                "published ports are open only on nodes that have a container on the network"));
        features.Add(new KernelFeature(Registration.Feature, false, true, "the Consul API lists no host services"));
        features.Add(new KernelFeature(NewCapabilities.PublishingFeature, false, true, "ports are published one by one, on all addresses"));
        features.Add(new KernelFeature(HostAccess.Feature, false, true, "the host reaches only networks in which it has containers"));
        features.Add(new KernelFeature(Backend.FamiliesFeature, false, true, "backends get traffic in both address families"));
        features.Add(new KernelFeature(RuntimeStates.Feature, false, true, "containers get traffic whatever their runtime reports"));
        features.Add(new KernelFeature(HealthSummary.Feature, false, true, "there is no cluster-wide health summary"));
        features.Add(new KernelFeature(Reserves.Feature, false, true, "containers need a manager to start again"));
        features.Add(new KernelFeature(NewCapabilities.VipSettingsFeature, false, true,
            "floating VIPs support only the settings of the previous release"));
        features.Add(new KernelFeature(NewCapabilities.VipMigrationFeature, false, true,
            "floating VIPs lack takeover programs, interfaces per node and keepalived's scripts"));
        features.Add(new KernelFeature(NewCapabilities.AllPortsFeature, false, true, "service VIPs forward only the listed ports"));
        features.Add(new KernelFeature(NewCapabilities.AllAddressesFeature, false, true, "C libraries get one address of a dnsrr service"));
        features.Add(new KernelFeature(NetworkMtu.Feature, false, true, "each node derives a network's MTU from its own host"));
        features.Add(new KernelFeature(Vteps.Feature, false, true, "encrypted networks need IPv6 in every node's kernel"));
        features.Add(new KernelFeature(NewCapabilities.IfMatchFeature, false, true, "the API ignores If-Match"));
        features.Add(new KernelFeature(ServiceOptions.PlacementFeature, false, true, "services have no expected replicas or nodes"));
        features.Add(new KernelFeature(NewCapabilities.TokenLabelsFeature, false, true, "join tokens have no labels"));
        features.Add(new KernelFeature(EgressRule.Feature, false, true, "containers' traffic leaves from their node's address"));
        features.Add(new KernelFeature(Catalog.Feature, false, true, "the Consul catalog lists every service, and has no tokens"));
        if (!HostIPv6.IsInKernel)
            features.Add(new KernelFeature(IPv4Only.Feature, false, true, ""));
        features.Add(new KernelFeature("netns-cookie", true, Tries(ReadCookie), "use Linux 5.14 or newer"));
        features.Add(new KernelFeature("nft", true, Tries(() => NetlinkSocket.Open(NetlinkProtocol.Netfilter).Dispose()),
            "load the kernel module nf_tables"));
        return features;
    }

    /// <param name="mayUseUserspace">The node's configuration allows wireguard-go.</param>
    public static (KernelFeature Feature, bool Userspace) ProbeTunnel(bool mayUseUserspace)
    {
        // Asking for the family loads the module.
        using var generic = NetlinkSocket.Open(NetlinkProtocol.Generic);
        var inKernel = GenericNetlink.Resolve(generic, KernelWireGuard.Kind) is not null;
        var userspace = !inKernel && mayUseUserspace && UserspaceWireGuard.IsInstalled;
        return (new KernelFeature(NodeTunnel.Feature, false, inKernel || userspace,
            "networks cannot be encrypted; load the kernel module wireguard, or see the setting tunnel.userspace"), userspace);
    }

    public static IReadOnlyList<KernelFeature> OfBalancers(IEnumerable<KernelFeature> probed, BalancerSet balancers) =>
        probed.Any(feature => feature is { Name: FallbackBalancer.IpvsFeature, Present: true }) && !balancers.DependsOnIpvs()
            ? [new KernelFeature(FallbackBalancer.NftFeature, false, true, "all nodes keep IPVS rules in their backends")]
            : [];

    private static void ReadCookie()
    {
        using var host = NetworkNamespace.OpenHost();
        NamespaceIdentity.Of(host);
    }

    private static void AddIngressChain(NfTables nft) => new OwnedTable(new NfTable(NfFamily.Netdev, "probe"))
        .With(NfChain.Base("probe", "filter", NfHook.NetdevIngress, NfPriority.Filter) with { Devices = ["lo"] }).Replace(nft);

    private static bool TriesRules(Action<NfTables> write) => Tries(() =>
    {
        using var nft = NfTables.Open();
        write(nft);
    });

    private static bool Tries(Action attempt)
    {
        try
        {
            attempt();
            return true;
        }
        catch (KernelException)
        {
            return false;
        }
    }
}
