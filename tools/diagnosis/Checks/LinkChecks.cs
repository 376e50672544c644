using OverlayNet.Contracts;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;
using OverlayNet.Tools.Diagnosis.Readings;

namespace OverlayNet.Tools.Diagnosis.Checks;

/// <summary>Links that are down, missing, or nobody's.</summary>
internal static class LinkChecks
{
    public static IEnumerable<Diagnosed> Run(CheckupInput input) =>
        [.. Underlay(input.Node, input.Host), .. input.Networks.SelectMany(network => Network(network)),
            .. Unwanted(input.Node, [.. NamedNamespaces.List()])];

    public static IEnumerable<Diagnosed> Underlay(NodeView node, NamespaceReading host)
    {
        if (node.Self is not { } self)
            yield break;
        if (host.Having(self.HostAddress) is not { } link)
            yield return DoctorChecks.HostUnderlay.Diagnose(self.HostAddress.ToString(), LostAddress.Message, null,
                LostAddress.Remedy(self.Name, self.Role, node.Snapshot.Nodes.Count(one => one.Role == NodeRole.Manager)))
                .Concerning(Subjects.Underlay);
        else if (!link.IsUp)
            yield return DoctorChecks.LinkDown.Diagnose(link.Name, $"the underlay interface {link.Name} is down", null,
                $"ip link set {link.Name} up").Concerning(Subjects.Underlay);
        else if (!link.Flags.HasFlag(LinkFlags.LowerUp))
            yield return DoctorChecks.LinkDown.Diagnose(link.Name, $"the underlay interface {link.Name} has no carrier", null,
                "check its cable and its switch port; the other nodes may be working without this one").Concerning(Subjects.Underlay);
    }

    public static IEnumerable<Diagnosed> Network(NetworkView network)
    {
        if (network.Reading is not { } reading)
        {
            if (network.Local.Count > 0)
                yield return DoctorChecks.NamespaceMissing.Diagnose(network.Network.Name,
                    $"namespace {network.Netns} of network {network.Network.Name} is missing", null,
                    "check that the daemon is running ('overlaynet status'); it re-creates the namespace within seconds");
            yield break;
        }
        foreach (var (name, what) in new[] { (ObjectNames.Bridge, "bridge"), (ObjectNames.Tunnel, "VXLAN device"),
            (ObjectNames.NodeLink, "node's own interface") })
        {
            if (reading.Link(name) is not { } link)
                yield return DoctorChecks.LinkMissing.Diagnose($"{name} of network {network.Network.Name}",
                    $"the {what} is missing in namespace {network.Netns}", null,
                    "check that the daemon is running ('overlaynet status'); it re-creates the interface within seconds")
                    .Concerning(SubjectsOf(name));
            else if (!link.IsUp)
                yield return Down(network.Netns, name, $"{name} of network {network.Network.Name}");
        }
        var wanted = new HashSet<string>();
        foreach (var (endpoint, inside) in network.Local)
        {
            var port = ObjectNames.HostVeth(endpoint);
            wanted.Add(port);
            if (inside is null)
            {
                // A runtime's pin can be there and lead nowhere in this mount namespace.
                if (endpoint.State != EndpointState.Starting && !File.Exists(endpoint.Netns))
                    yield return DoctorChecks.EndpointGhost.Diagnose(endpoint.Name,
                        $"the endpoint's namespace {endpoint.Netns} no longer exists, " +
                            "but DNS names and service VIPs still point to the endpoint", null,
                        $"overlaynet detach {endpoint.Name} (a running daemon removes the endpoint automatically)")
                        .Concerning(Subjects.Endpoint(endpoint.Name));
                continue;
            }
            if (reading.Link(port) is not { } link)
                yield return DoctorChecks.LinkMissing.Diagnose(endpoint.Name,
                    $"the endpoint's bridge port {port} is missing in namespace {network.Netns}", null,
                    "check that the daemon is running ('overlaynet status'); it re-creates the interface within seconds");
            else if (!link.IsUp)
                yield return Down(network.Netns, port, endpoint.Name);
            else if (reading.Link(ObjectNames.Bridge) is { } bridge && link.Master != bridge.Index)
                yield return DoctorChecks.LinkUnplugged.Diagnose(endpoint.Name,
                    $"the endpoint's veth {port} is not attached to the network's bridge", null,
                    $"ip -n {network.Netns} link set {port} master {ObjectNames.Bridge}");
            if ((endpoint.Address4 ?? endpoint.Address6) is { } address && inside.Having(address) is { IsUp: false } down)
                yield return Down(Path.GetFileName(endpoint.Netns), down.Name, endpoint.Name, endpoint.Netns);
        }
        foreach (var link in reading.Links.Where(
            link => reading.Link(ObjectNames.Bridge) is { } bridge && link.Master == bridge.Index
                && link.Name is not (ObjectNames.Tunnel or ObjectNames.NodePort or ObjectNames.IngressPort or ObjectNames.VipPort)
                && !wanted.Contains(link.Name)))
            yield return DoctorChecks.LinkUnwanted.Diagnose(link.Name,
                $"bridge port {link.Name} in network {network.Network.Name} does not belong to any registered endpoint",
                $"kind {link.Kind}", $"ip -n {network.Netns} link del {link.Name}");
    }

    /// <summary>Namespaces of this node of networks that it does not have.</summary>
    public static IEnumerable<Diagnosed> Unwanted(NodeView node, IEnumerable<string> names)
    {
        // Those that publish are there to lead connections in, whatever runs here.
        var published = node.Snapshot.Services.Where(
            service => service.Ports.Any(port => port.Published != 0)
                || node.Snapshot.Vips.Any(vip => vip.ServiceIds().Contains(service.Id)))
            .Select(service => service.NetworkId).ToHashSet();
        var self = node.Snapshot.Nodes.FirstOrDefault(one => one.Id == node.NodeId);
        var wanted = node.Networks.Concat(node.Snapshot.Networks.Where(
                network => published.Contains(network.Id) || (self is not null && HostAccess.Covers(self, network))))
            .Select(network => ObjectNames.Netns(node.NodeId, network)).Append(ObjectNames.TunnelNetns(node.NodeId)).ToHashSet();
        var prefix = ObjectNames.NetnsPrefix(node.NodeId);
        return names.Where(name => name.StartsWith(prefix, StringComparison.Ordinal) && !wanted.Contains(name))
            .Select(name => DoctorChecks.NamespaceUnwanted.Diagnose(name, "no network on this node uses this network namespace",
                null, $"ip netns del {name} (a running daemon removes its own leftover namespaces)"));
    }

    private static Diagnosed Down(string netns, string link, string @object, string? path = null) =>
        DoctorChecks.LinkDown.Diagnose(@object, $"interface {link} in namespace {netns} is down", null,
            $"ip -n {netns} link set {link} up", () =>
            {
                using var opened = NamespaceReading.Open(path ?? NamedNamespaces.PathOf(netns));
                using var socket = NetlinkSocket.Open(NetlinkProtocol.Route, opened);
                new RouteLinks(socket).Set(link, new LinkChange { Up = true });
            })
            .Concerning(SubjectsOf(link));

    private static string[] SubjectsOf(string link) => link == ObjectNames.Tunnel ? [Subjects.VxlanDevice] : [];
}
