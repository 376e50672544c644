using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>Which clusters may be peers, and what services may export, import and fail over to. Pure.</summary>
internal static class PeeringRules
{
    /// <summary>What the addresses between two clusters have room for. Exported services and networks share the numbers.</summary>
    public const int Slots = 31, MaxNodes = 1023, MaxNumbers = 2047, MaxExports = 1000;
    public const int MaxAddresses = 32;
    private const string Nearest = "nearest";
    private static readonly List<string> AccessLevels = ["none", "read", "manage"];

    /// <exception cref="RegistryException">It could not be added under this name.</exception>
    public static void CheckNew(Snapshot snapshot, string name, string allow)
    {
        Names.Label("name", name);
        CheckAllow(allow);
        if (IsReserved(name))
            throw Refuse.Invalid("invalid-name", "name", name, "the name is reserved", "choose another --name");
        if (snapshot.Nodes.Values.Any(node => node.Dc == name))
            throw Refuse.Invalid("invalid-name", "name", name,
                "this cluster's own data centre has this name; choose another, or rename the data centre first",
                $"give the peer another --name, or run 'overlaynet cluster rename-dc --from {name} NEW-NAME'");
        if (snapshot.PeerNamed(name) is not null)
            throw Refuse.Conflict("name-taken", "name", name, "a peer with this name already exists",
                "choose another name; to replace the existing peer's secret, see 'overlaynet peer update --help'");
        Limits.Check("peers", snapshot.Peers.Count + 1, Slots, "peers");
        Limits.Check("nodes", snapshot.Nodes.Count, MaxNodes, "nodes in a cluster with peers");
        EncryptionRules.RequireTunnels(snapshot.DataNodes, "peer", name, withIp6: true);
        if (snapshot.DataNodes.FirstOrDefault(node => node.LacksIPv6()) is { } lacking)
            throw Refuse.Invalid("ipv6-disabled", "peer", name,
                $"the tunnel between clusters uses IPv6 addresses, and IPv6 is disabled in the kernel of node '{lacking.Name}'",
                "boot that host without ipv6.disable=1; IPv6 may stay disabled by sysctl");
    }

    public static bool AllowsLess(string allow, string than) =>
        AccessLevels.IndexOf(allow) is >= 0 and var level && level < AccessLevels.IndexOf(than);

    public static void CheckAllow(string allow)
    {
        if (!AccessLevels.Contains(allow))
            throw Refuse.Invalid("invalid-allow", "allow", allow, "unknown access level for a peer cluster", "use none, read or manage");
    }

    /// <summary>Words that <c>--dc</c> and <c>--failover</c> take in place of a data centre's name.</summary>
    public static bool IsReserved(string name) => name is "all" or Nearest;

    public static Peer Named(Snapshot snapshot, string name) => snapshot.PeerNamed(name) ?? throw Refuse.NotFound(Kinds.Peer, name);

    /// <summary>A service with what a request says of peers. Null leaves a setting as it is, an empty text ends it.</summary>
    /// <exception cref="RegistryException">It could not be done.</exception>
    public static Service With(Snapshot snapshot, Network network, Service service, string? export, string? import, string? failover)
    {
        var peering = service.Peering ?? new ServicePeering();
        if (export is not null)
            peering = peering with { ExportedTo = [.. List(export).Select(name => Named(snapshot, name).Name)] };
        foreach (var name in peering.ExportedTo.Except(service.Peering?.ExportedTo ?? []))
            Limits.Check("export", snapshot.CountExportsTo(name) + 1, MaxExports, "services for one peer");
        if (import is not null || failover is not null)
            peering = WithRemotes(snapshot, network, service, peering,
                import ?? ImportOf(service) ?? "", failover ?? FailoverOf(service) ?? "");
        if (NullIfEmpty(peering) is null)
            return service with { Peering = null };
        if (network.Internal)
            throw Refuse.Invalid("network-internal", "network", network.Name,
                "a service on an internal network cannot be exported, imported or failed over to a peer cluster",
                "use a network without --internal");
        if (peering.Remotes.Count > 0 && (service.EndpointMode != EndpointMode.Vip || service.Balancer == BalancerKind.Ipvs))
            throw Refuse.Invalid("peering-needs-vip", "service", service.Name,
                "import and failover to a peer cluster require a service VIP with the ebpf or nft balancer",
                "use --endpoint-mode vip and --balancer auto");
        if (peering is { Imported: true, ExportedTo.Count: > 0 })
            throw Refuse.Invalid("export-of-import", "service", service.Name, "an imported service cannot be exported again",
                "export the service from the cluster where it runs");
        service = ImportSettings.Follow(service with { Peering = peering }, peering.Remotes is [var one] ? ExportOf(snapshot, one) : null);
        CheckFailoverPorts(snapshot, service);
        return service;
    }

    /// <summary>As a request says it; null: it is no import.</summary>
    public static string? ImportOf(Service service) =>
        service.Peering is { Imported: true, Remotes: [var remote] } ? $"{remote.Peer}:{remote.Export}" : null;

    /// <summary>As a request says it; null: it has none.</summary>
    public static string? FailoverOf(Service service) => service.Peering switch
    {
        { Nearest: true } => Nearest,
        { Imported: false, Remotes: [_, ..] remotes } => string.Join(',', remotes.Select(remote => remote.Peer)),
        _ => null,
    };

    /// <returns>Null: it is not exported any more, or the peer is none.</returns>
    public static PeerExport? ExportOf(Snapshot snapshot, RemoteService remote) =>
        snapshot.PeerNamed(remote.Peer)?.Site.Exports.FirstOrDefault(export => export.Name == remote.Export);

    /// <summary>A service without exports and remotes stores no peering.</summary>
    public static ServicePeering? NullIfEmpty(ServicePeering peering) => peering is { ExportedTo: [], Remotes: [] } ? null : peering;

    public static bool Exports(Service? service, string peer) => service?.Peering?.ExportedTo.Contains(peer) == true;

    /// <summary>Peers reach its external backends through nodes, whether or not those have containers in the network.</summary>
    public static bool NeedsRelays(Service service) => service is { Peering.ExportedTo.Count: > 0, Backends.Count: > 0 };

    /// <summary>Whether the node keeps its own endpoint in the network without containers.</summary>
    public static bool IsRelay(Snapshot snapshot, Network network, Node node) => !snapshot.Peers.IsEmpty
        && node.Availability == NodeAvailability.Active && NodeTunnel.Of(node) is not null && snapshot.ServicesOf(network).Any(NeedsRelays);

    public static bool Concerns(Service service, string peer) =>
        service.Peering is { } peering && (peering.ExportedTo.Contains(peer) || peering.Remotes.Any(remote => remote.Peer == peer));

    /// <summary>A failover does not translate ports. A difference that the peer has caused since does not block other changes.</summary>
    private static void CheckFailoverPorts(Snapshot snapshot, Service service)
    {
        var before = snapshot.Services.GetValueOrDefault(service.Id);
        foreach (var remote in service.Peering!.Imported ? [] : service.Peering.Remotes)
        {
            if (ExportOf(snapshot, remote) is not { } export)
                continue;
            var known = before?.Peering?.Remotes.Any(old => old.Peer == remote.Peer) == true
                ? ImportSettings.MissingPorts(before, export).ConvertAll(port => (port.Protocol, port.Target))
                : [];
            if (ImportSettings.MissingPorts(service, export).Find(port => !known.Contains((port.Protocol, port.Target))) is { } missing)
                throw Refuse.Conflict("failover-ports", "failover", remote.Peer,
                    $"the peer's service {remote.Export} has no port {ImportSettings.SpecOf(missing)}; " +
                        $"it exports {string.Join(", ", export.Ports)}",
                    "use the same target ports in both clusters; to change them in both, turn failover off with --failover '' meanwhile");
        }
    }

    private static ServicePeering WithRemotes(Snapshot snapshot, Network network, Service service, ServicePeering peering, string import,
        string failover)
    {
        if (import.Length > 0 && failover.Length > 0)
            throw Refuse.Invalid("failover-of-import", "failover", failover,
                "a service imported from a peer cluster cannot also use --failover",
                "create a service with the same name and --failover instead of importing it");
        var own = $"{network.Name}/{service.Name}";
        List<RemoteService> wanted = import.Split(':') switch
        {
            [""] when failover == Nearest => [.. snapshot.Peers.Values.Select(peer => new RemoteService(peer.Name, own, []))
                .Where(remote => ExportOf(snapshot, remote) is not null || IsMutual(remote))
                .OrderBy(remote => remote.Peer, StringComparer.Ordinal)],
            [""] => [.. List(failover).Select(peer => new RemoteService(peer, own, []))],
            [var peer, var export] when export.Contains('/') => [new RemoteService(peer, export, [])],
            _ => throw Refuse.Invalid("invalid-import", "import", import, "expected the form PEER:NETWORK/SERVICE",
                "write it as dc2:app/web"),
        };
        if (failover == Nearest && wanted.Count == 0)
            throw NotExported("failover", failover, "no peer exports", own);
        if (snapshot.ServicesUsing(network, import).FirstOrDefault(one => one.Id != service.Id && ImportOf(one) == import) is { } twin)
            throw Refuse.Conflict("imported", "import", import, $"service '{twin.Name}' on this network already imports this service",
                "use the existing service");
        return peering with
        {
            Imported = import.Length > 0,
            Nearest = failover == Nearest,
            Remotes = wanted.ConvertAll(Checked),
            Inherited = import.Length > 0 ? peering.Inherited : null,
        };

        // Of two clusters that fail over to each other, one has to be configured first.
        bool IsMutual(RemoteService remote) => import.Length == 0 && peering.ExportedTo.Contains(remote.Peer);

        RemoteService Checked(RemoteService remote)
        {
            if (peering.Remotes.FirstOrDefault(known => known.Peer == remote.Peer && known.Export == remote.Export) is { } kept)
                return kept;
            var field = import.Length > 0 ? "import" : "failover";
            Named(snapshot, remote.Peer);
            if (ExportOf(snapshot, remote) is not { } export)
                return IsMutual(remote) ? remote : throw NotExported(field, remote.Peer, "the peer does not export", remote.Export);
            return (export.Ip4 && network.Subnet4 is not null) || (export.Ip6 && network.Subnet6 is not null)
                ? remote
                : throw Refuse.Invalid("no-common-family", field, remote.Peer,
                    $"the peer's service {remote.Export} and this network have no address family in common",
                    "use a network with a subnet in the exported service's address family");
        }
    }

    private static RegistryException NotExported(string field, string value, string who, string export) => Refuse.Conflict("not-exported",
        field, value, $"{who} {export} to this cluster",
            "run 'overlaynet service export' in the peer cluster; 'overlaynet peer ls' lists its exports");

    private static IEnumerable<string> List(string names) =>
        names.Split(',', StringSplitOptions.RemoveEmptyEntries | StringSplitOptions.TrimEntries).Distinct();

    public static bool IsGateway(Node node) => node.Labels.GetValueOrDefault(Peer.GatewayLabel) == "true";
}
