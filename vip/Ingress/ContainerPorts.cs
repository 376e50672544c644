using System.Net;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;
using OverlayNet.Vip.Balancers;

namespace OverlayNet.Vip.Ingress;

/// <summary>Makes the kernel publish the ports of this node's containers (<see cref="ContainerPortTables"/>). Not thread-safe.</summary>
internal sealed class ContainerPorts(IngressHost node)
{
    private const string Name = "container ports";
    private readonly ContainerPortTables[] _families = [new(NfFamily.IPv4, node), new(NfFamily.IPv6, node)];

    // VNIs of networks whose namespace is known to have none of these tables. Most networks are opened only once.
    private readonly HashSet<int> _withoutTables = [];

    /// <param name="nft">The host's ruleset.</param>
    /// <param name="write">False: only report the differences.</param>
    internal void Reconcile(VipConfig config, NetworkNamespace host, NfTables nft, HostSockets sockets, bool write,
        List<VipChange> changes, List<VipError> errors)
    {
        var present = _families.ToDictionary(tables => tables, tables => Elements(nft, tables.HostName));
        var published = new List<NetworkForwards>();
        foreach (var network in config.Networks)
        {
            if (network.Tasks.Any(task => task.Ports.Count > 0))
                _withoutTables.Remove(network.Vni);
            else if (_withoutTables.Contains(network.Vni))
                continue;
            try
            {
                var count = published.Count;
                using var netns = NamedNamespaces.OpenPinned(network.Netns);
                using var inside = NfTables.Open(netns);
                foreach (var tables in _families)
                {
                    var forwards = Plan(network, netns, tables.Family, present[tables]);
                    if (forwards is not null)
                        published.Add(forwards);
                    if (Update(netns, inside, tables.NetworkName, forwards is null ? null : tables.Network(forwards), write))
                        changes.Add(new VipChange(Name, network.Name, network.Netns, $"{tables.NetworkName} updated"));
                }
                if (write && published.Count == count)
                    _withoutTables.Add(network.Vni);
            }
            catch (KernelException e)
            {
                errors.Add(new VipError(Name, network.Name, null, network.Netns, e.Message, e is not NetlinkException && e.Errno == 2));
            }
        }
        foreach (var tables in _families)
        {
            var networks = published.FindAll(network => IngressTables.FamilyOf(network.Inside) == tables.Family);
            var table = networks.Count == 0 ? null : tables.Host(networks, Contested(config, networks, errors).Contains, sockets);
            if (Update(host, nft, tables.HostName, table, write))
                changes.Add(new VipChange(Name, "all", "host", $"{tables.HostName} updated"));
        }
    }

    /// <returns>Null: the network publishes no container's port in this family.</returns>
    private static NetworkForwards? Plan(VipNetwork network, NetworkNamespace netns, NfFamily family, List<NfElement> present)
    {
        var subnet = family == NfFamily.IPv4 ? network.Subnet4 : network.Subnet6;
        var forwards = ContainerPortTables.Number(network,
            from task in network.Tasks
            let address = family == NfFamily.IPv4 ? task.Address4 : task.Address6
            where address is not null && subnet is not null && task.Ports.Count > 0
            let isDefaultRoute = DefaultRoutes.IsThrough(task, subnet!.Value)
            where isDefaultRoute is not null
            from port in task.Ports
            where port.Address is null || port.Address.AddressFamily == address.AddressFamily
            select new PortForward(port, address, isDefaultRoute.Value), present);
        return forwards.Count > 0 && PublishedPorts.UplinkAddresses(netns, network.Uplink)
            .Find(address => IngressTables.FamilyOf(address) == family) is { } inside
                ? new NetworkForwards(network, inside, forwards)
                : null;
    }

    /// <summary>Reports and returns the containers' ports that a service publishes on all addresses too.</summary>
    private static HashSet<ContainerPort> Contested(VipConfig config, List<NetworkForwards> networks, List<VipError> errors)
    {
        var services = config.Networks.SelectMany(Publications.Of).SelectMany(one => HostForward.Of(one, networks[0].Inside))
            .Where(forward => !forward.IsScoped).Select(forward => forward.Ports).ToList();
        var contested = new HashSet<ContainerPort>();
        foreach (var network in networks)
        {
            foreach (var (port, container, _) in network.Forwards.Where(forward =>
                services.Exists(ports => ports.Protocol == forward.Port.Protocol && ports.Covers(forward.Port.Published))))
            {
                contested.Add(port);
                if (port.Bound is { } bound && IPAddress.IsLoopback(bound))
                    continue;
                errors.Add(new VipError(Name, network.Network.Name, null, "host",
                    $"{(port.Protocol == VipPort.Tcp ? "tcp" : "udp")} port {port.Published} is published by the container {container}, " +
                    "so a service's port with this number does not answer here; stop that container or publish another port"));
            }
        }
        return contested;
    }

    /// <param name="wanted">Null: there must be no such table.</param>
    /// <returns>Whether the kernel differed.</returns>
    private static bool Update(NetworkNamespace netns, NfTables nft, NfTable name, OwnedTable? wanted, bool write)
    {
        if (wanted?.IsIn(nft) ?? !OwnedTable.Exists(nft, name))
            return false;
        if (!write)
            return true;
        var changed = Elements(nft, name).ToHashSet();
        changed.SymmetricExceptWith(wanted?.Elements ?? []);
        if (wanted is null)
            OwnedTable.Remove(nft, name);
        else
            wanted.Replace(nft);
        // A UDP flow keeps its first translation while its client sends.
        HostFlows.Forget(netns, name.Family, ContainerPortTables.UdpPorts(changed));
        return true;
    }

    private static List<NfElement> Elements(NfTables nft, NfTable table) => !OwnedTable.Exists(nft, table) ? [] :
    [
        .. nft.Sets(table).SelectMany(set => nft.Elements(table, set.Set.Name),
            (set, element) => NfElement.Of(set.Set.Name, element.Key, element.Data)),
    ];
}
