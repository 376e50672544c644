namespace OverlayNet.Contracts;

/// <summary>Where a service with <see cref="Service.KeepClientAddress"/> cannot keep it, as far as the registry shows. Pure.</summary>
public static class ClientAddresses
{
    /// <summary>Among <see cref="Node.Features"/>: the node passes clients' addresses on, and returns the replies to them.</summary>
    public const string Feature = "client-address";

    public static bool IsSupportedBy(Node? node) => node?.Features.Contains(Feature) == true;

    /// <returns>The clients or backends that are affected, and what to do about each.</returns>
    public static IEnumerable<(string Where, string Remedy)> NotKept(ServiceBackends backends, IEnumerable<Node> nodes)
    {
        if (!backends.Service.KeepClientAddress)
            yield break;
        if (Names(backends.All.Where(backend => backend.Origin != BackendOrigin.Container).Select(backend => backend.Name)) is { } outside)
            yield return ($"backends outside this cluster's networks see a node's address: {outside}",
                "run them as containers, or behind a proxy that passes the address on");
        // A node that has only just joined has no version yet.
        if (Names(nodes.Where(node => node is { Witness: false, Version.Length: > 0 } && !IsSupportedBy(node)).Select(node => node.Name))
            is { } older)
            yield return ($"connections between these nodes and others come from a node's address: {older}",
                "upgrade them, or see 'overlaynet status' there for what their kernel lacks");
    }

    /// <summary>Only a container's own node can tell which of its networks has its default route.</summary>
    /// <returns>Null: no backend of a UDP port is on a second network that leads outside.</returns>
    public static string? PerhapsNotKept(ServiceBackends backends, RegistrySnapshot snapshot)
    {
        var service = backends.Service;
        var others = snapshot.Networks.Where(network => !network.Internal && network.Id != service.NetworkId)
            .Join(snapshot.Endpoints, network => network.Id, one => one.NetworkId, (_, one) => (one.NodeId, one.Netns)).ToHashSet();
        var names = Names(backends.All.Where(backend => backend.Origin == BackendOrigin.Container
            && others.Contains((backend.Endpoint.NodeId, backend.Endpoint.Netns))).Select(backend => backend.Name));
        return names is null || (service.Ports.Count > 0 && service.Ports.All(port => port.Protocol != PortProtocol.Udp)) ? null
            : $"backends on several networks may see a node's address for UDP, which 'overlaynet doctor' on their nodes checks: {names}";
    }

    private static string? Names(IEnumerable<string> names) =>
        string.Join(", ", names.Distinct().Order(StringComparer.Ordinal)) is { Length: > 0 } text ? text : null;
}
