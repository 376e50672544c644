using System.Net;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;
using OverlayNet.Vip.Balancers;

namespace OverlayNet.Vip.Ingress;

/// <summary>The UDP flows that this node's containers have begun to the outside. A network is read when it is first asked about.</summary>
internal sealed class EgressFlows(VipConfig config)
{
    private readonly Dictionary<int, HashSet<FlowTuple>> _flows = [];
    private readonly Dictionary<int, List<IPAddress>> _uplinks = [];

    /// <param name="sent">A flow as it arrives on the host from a network's uplink.</param>
    internal bool Contains(FlowTuple sent) =>
        config.Networks.FirstOrDefault(network => network.Tasks.Count > 0 && UplinkOf(network).Contains(sent.Source)) is { } owner
        && FlowsOf(owner).Contains(new FlowTuple(sent.Destination, sent.Source, sent.Protocol, sent.DestinationPort, sent.SourcePort));

    private List<IPAddress> UplinkOf(VipNetwork network) => _uplinks.TryGetValue(network.Vni, out var known) ? known
        : _uplinks[network.Vni] = Read(network, netns => PublishedPorts.UplinkAddresses(netns, network.Uplink)) ?? [];

    /// <summary>Their reply tuples.</summary>
    private HashSet<FlowTuple> FlowsOf(VipNetwork network) => _flows.TryGetValue(network.Vni, out var known) ? known
        : _flows[network.Vni] = Read(network, netns =>
        {
            using var conntrack = Conntrack.Open(netns);
            return conntrack.ListConnectionless().Where(flow => network.Tasks.Any(task => task.Has(flow.Original.Source)))
                .Select(flow => flow.Reply).ToHashSet();
        }) ?? [];

    private static T? Read<T>(VipNetwork network, Func<NetworkNamespace, T> read) where T : class
    {
        try
        {
            using var netns = NamedNamespaces.OpenPinned(network.Netns);
            return read(netns);
        }
        catch (KernelException e) when (VipError.IsGone(e))
        {
            return null;
        }
    }
}
