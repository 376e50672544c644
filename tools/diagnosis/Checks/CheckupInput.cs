using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Kernel;
using OverlayNet.Tools.Diagnosis.Firewall;
using OverlayNet.Tools.Diagnosis.Probing;
using OverlayNet.Tools.Diagnosis.Readings;

namespace OverlayNet.Tools.Diagnosis.Checks;

/// <summary>Everything the checks look at, read once.</summary>
internal sealed record CheckupInput
{
    public required NodeView Node { get; init; }
    public required NamespaceReading Host { get; init; }

    /// <summary>Null where they cannot be read.</summary>
    public Ruleset? HostRules { get; init; }
    public IReadOnlyList<NetworkView> Networks { get; init; } = [];

    /// <summary>Upstream DNS servers, where the daemon says; null: not known.</summary>
    public IReadOnlyList<string>? Upstreams { get; init; }

    /// <summary>As the daemon has them.</summary>
    public IReadOnlyList<VipExplanation> Vips { get; init; } = [];

    /// <summary>Probes the way to a node (by name) and back through a network (by name), with IP of a version; null where the nodes'
    /// daemons cannot be asked.</summary>
    public Func<string, string, int, PathReport?> PathTo { get; init; } = (_, _, _) => null;

    /// <summary>What a node (by name) finds about its own host; null where its daemon cannot be asked.</summary>
    public Func<string, IReadOnlyList<Finding>?> Theirs { get; init; } = _ => null;

    /// <summary>What the node itself gets for a name and a record type; null where its daemon cannot be asked.</summary>
    public Func<string, string, DnsQueryReport?> Resolve { get; init; } = (_, _) => null;

    /// <summary>The registry a moment after all this was read, for what an attempt found: containers, networks and nodes go while it lasts.
    /// Null where the daemon does not answer.</summary>
    public Func<RegistrySnapshot?> Later { get; init; } = () => null;

    /// <summary>The daemon's status after every node has had time for another heartbeat; null where it does not answer.</summary>
    public Func<StatusReport?> LaterStatus { get; init; } = () => null;

    /// <summary>What the daemon finds by itself; null where it does not answer.</summary>
    public Func<DoctorReport?> Own { get; init; } = () => null;

    /// <summary>The ports that the daemon's settings need open; null where it does not answer.</summary>
    public Func<FirewallReport?> Firewall { get; init; } = () => null;

    /// <summary>A service's backends with their health check results; null if no manager answers.</summary>
    public Func<Service, IReadOnlyList<BackendReport>?> BackendsOf { get; init; } = _ => null;

    public required Investigator Probes { get; init; }

    public required DateTimeOffset Now { get; init; }

    public IEnumerable<IPEndPoint> UpstreamServers =>
        (Upstreams ?? []).Select(text => IPEndPoint.TryParse(text, out var server) ? server : null).OfType<IPEndPoint>().Distinct();

    /// <summary>By name.</summary>
    public IEnumerable<Node> OtherNodes => Node.Snapshot.Nodes
        .Where(node => node.Id != Node.NodeId && node.Address.AddressFamily == Node.Self?.Address.AddressFamily)
        .OrderBy(node => node.Name, StringComparer.Ordinal);

    /// <summary>The nodes that can be asked to probe this one.</summary>
    public IEnumerable<Node> Assistants => OtherNodes.Where(IsServing);

    public static bool IsServing(Node node) => node is { Witness: false, State: NodeState.Ready, Availability: not NodeAvailability.Drain };

    /// <summary>Whether a network is still on this node, and on another one, after an attempt in it has failed.</summary>
    /// <param name="other">The other node's endpoint in it; null: it is about this node alone.</param>
    public bool Remains(NetworkView network, Endpoint? other = null) =>
        Later() is not { } later || new[] { network.Own, other }.OfType<Endpoint>()
            .All(endpoint => later.Endpoints.Any(known => known.Id == endpoint.Id));

    /// <exception cref="KernelException">The host's namespace cannot be read.</exception>
    public static CheckupInput Read(NodeView node, IReadOnlyList<string>? upstreams, IReadOnlyList<VipExplanation> vips,
        Investigator probes, TimeProvider time) => new()
        {
            Node = node,
            Host = NamespaceReading.Of(node.Host),
            HostRules = Ruleset.Read(node.Host),
            Networks = SideBySide.Run([.. node.Networks], network => NetworkView.Of(node, network)),
            Upstreams = upstreams,
            Vips = vips,
            Probes = probes,
            Now = time.GetUtcNow(),
        };
}
