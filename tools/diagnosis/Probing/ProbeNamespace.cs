using OverlayNet.Contracts;
using OverlayNet.Kernel;
using OverlayNet.Tools.Diagnosis.Readings;

namespace OverlayNet.Tools.Diagnosis.Probing;

/// <summary>A <see cref="ProbePlace"/> on this node.</summary>
/// <param name="Name">As in <see cref="ProbeLeg.Place"/>.</param>
internal sealed record ProbeNamespace(string Name, string Path)
{
    private const string ContainerPrefix = "container ";

    public bool IsHost => Name.Length == 0;

    /// <summary>What precedes a command to run it there.</summary>
    public string Enter => IsHost ? ""
        : Path.StartsWith(NamedNamespaces.Directory + "/", StringComparison.Ordinal)
            ? $"ip netns exec {System.IO.Path.GetFileName(Path)} "
            : $"nsenter --net={Path} ";

    /// <returns>Null: the place with this name is not a container.</returns>
    public static string? ContainerOf(string name) =>
        name.StartsWith(ContainerPrefix, StringComparison.Ordinal) ? name[ContainerPrefix.Length..] : null;

    public static ProbeNamespace HostOf(NodeView node) => new("", Descriptor.PathOf(node.Host.Fd));

    /// <returns>Null: this node has no such container or network.</returns>
    public static ProbeNamespace? Of(NodeView node, ProbePlace place) => place switch
    {
        { EndpointId: { } id } => node.Snapshot.Endpoints.Where(one => one.Id == id && one.NodeId == node.NodeId && one.Netns.Length > 0)
            .Select(endpoint => new ProbeNamespace(ContainerPrefix + endpoint.Name, endpoint.Netns)).FirstOrDefault(),
        { NetworkId: { } id } => node.Snapshot.Networks.Where(network => network.Id == id)
            .Select(network =>
                new ProbeNamespace($"network {network.Name}", NamedNamespaces.PathOf(ObjectNames.Netns(node.NodeId, network))))
            .FirstOrDefault(),
        _ => HostOf(node),
    };

    /// <exception cref="KernelException">It no longer exists.</exception>
    public NetworkNamespace Open() => NamespaceReading.Open(Path);
}
