using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>Something that an earlier release cannot do, and would not do right if it took over while it is in use.</summary>
/// <param name="Name">As the documentation calls it.</param>
/// <param name="Remedy">How its use is ended, as a command where there is one.</param>
internal sealed record NewCapability(string Name, string Remedy)
{
    /// <summary>The first of <see cref="EarlierReleases"/> that has it; null: it is new in this release.</summary>
    public string? Since { get; init; }

    /// <summary>What of the registry uses it, by kind and name: <c>service web</c>.</summary>
    public Func<Snapshot, IEnumerable<string>> UsedBy { get; init; } = _ => [];

    /// <summary>Whether a join token uses it. Tokens are not in the snapshot: only managers have them.</summary>
    public Func<TokenInfo, bool> IsUsedByToken { get; init; } = _ => false;

    /// <summary>What it added to stored objects: fields (<c>Service.tls</c>) and words of fields (<c>Service.scheduler=p2c</c>).</summary>
    public IReadOnlyList<string> Stores { get; init; } = [];
}

/// <summary>
/// The one list of what is new since the first release. Whoever adds a capability that is stored adds an entry to <see cref="All"/>; a
/// field that an older daemon may ignore without doing anything wrong goes to <see cref="Harmless"/> instead. (An older daemon refuses
/// a setting that it does not know by itself, at its start and by name.)
/// </summary>
internal static class NewCapabilities
{
    /// <summary>Among <see cref="Node.Features"/>: the node's daemon knows <see cref="NewVipSetting.All"/>.</summary>
    public const string VipSettingsFeature = "vip-settings";

    /// <summary>Among <see cref="Node.Features"/>: the node's daemon knows the settings that name this feature, and conversions.</summary>
    public const string VipMigrationFeature = "vip-migration";

    /// <summary>Among <see cref="Node.Features"/>: the node's daemon knows <see cref="Service.AllPorts"/>.</summary>
    public const string AllPortsFeature = "all-ports";

    /// <summary>Among <see cref="Node.Features"/>: the node's daemon knows <see cref="Service.AllAddresses"/>.</summary>
    public const string AllAddressesFeature = "all-addresses";

    /// <summary>Among <see cref="Node.Features"/>: the node's daemon knows <see cref="NewServiceSettings"/>.</summary>
    public const string PublishingFeature = "publishing";

    /// <summary>Among <see cref="Node.Features"/>: the node's daemon honours If-Match.</summary>
    public const string IfMatchFeature = "if-match";

    /// <summary>Among <see cref="Node.Features"/>: as a manager, the node's daemon keeps <see cref="TokenInfo.Labels"/>.</summary>
    public const string TokenLabelsFeature = "token-labels";

    private static readonly NewServiceSetting[] NewServiceSettings =
    [
        new("Port ranges, and ports published on one address or subnet", "ports", "--port PUB:TARGET", PublishingFeature,
            service => service.Ports.Any(port => port.Further > 0 || port.On is not null), "ServicePort.further", "ServicePort.on"),
        new("Client allowlists (--allow-from)", "allowFrom", "--allow-from ''", PublishingFeature,
            service => service.AllowFrom is not null, "Service.allowFrom"),
        new("Services that prefer local backends (--prefer-local)", "preferLocal", "--prefer-local=false", PublishingFeature,
            service => service.PreferLocal, "Service.preferLocal"),
        new("Services that expect a number of backends (--replicas)", "replicas", "--replicas 0", ServiceOptions.PlacementFeature,
            service => service.Replicas > 0, "Service.replicas"),
        new("Services that are tied to nodes (--node)", "nodes", "--node ''", ServiceOptions.PlacementFeature,
            service => service.Nodes is not null, "Service.nodes"),
        new("Services that use starting containers (--serve-starting)", "serveStarting", "--serve-starting=false",
            ServiceOptions.PlacementFeature, service => service.ServeStarting, "Service.serveStarting"),
        new("Services that keep the client's address (--keep-client-address)", "keepClientAddress", "--keep-client-address=false",
            ClientAddresses.Feature, service => service.KeepClientAddress, "Service.keepClientAddress"),
        new("Services that are left out of the catalog (--unlisted)", "unlisted", "--unlisted=false", Catalog.Feature,
            service => service.Unlisted, "Service.unlisted"),
        new("Services that have another name in the catalog (--catalog-name)", "catalogName", "--catalog-name ''", Catalog.Feature,
            service => service.CatalogName is not null, "Service.catalogName"),
    ];

    public static IReadOnlyList<NewCapability> All { get; } =
    [
        .. NewVipSetting.All.Select(setting => setting.Capability),
        .. NewServiceSettings.Select(setting => new NewCapability(setting.Name, $"overlaynet service update {setting.Remedy} SERVICE")
        {
            Since = setting.Feature == PublishingFeature ? EarlierReleases.V03 : null,
            UsedBy = snapshot => snapshot.Services.Values.Where(setting.Uses).Select(service => $"service {service.Name}")
                .Order(StringComparer.Ordinal),
            Stores = setting.Stores,
        }),
        new("Labels of join tokens", "overlaynet token update --label-rm KEY TOKEN")
        {
            IsUsedByToken = token => token.Labels is not null,
        },
        new("Read-only tokens for the catalog", "overlaynet catalog-token revoke NAME")
        {
            UsedBy = snapshot => snapshot.ValidCatalogTokens.Select(token => $"catalog-token {token.Name}").Order(StringComparer.Ordinal),
        },
        new("Network policies", "apply the network with 'allow: []', 'ingress: []' and 'egress: []'")
        {
            UsedBy = snapshot => snapshot.Networks.Values.Where(network => network.Policy is not null)
                .Select(network => $"network {network.Name}").Order(StringComparer.Ordinal),
            Stores = ["Network.policy"],
        },
        new("Multicast networks (--multicast)", "overlaynet network update --multicast=false NETWORK")
        {
            UsedBy = snapshot => snapshot.Networks.Values.Where(network => network.Multicast)
                .Select(network => $"network {network.Name}").Order(StringComparer.Ordinal),
            Stores = ["Network.multicast"],
        },
        new("Port ranges and several services on a floating VIP", "overlaynet floating-vip update --service SERVICE --port PORT NAME")
        {
            Since = EarlierReleases.V03,
            UsedBy = snapshot => snapshot.Vips.Values.Where(HasNewPorts).Select(vip => $"vip {vip.Name}").Order(StringComparer.Ordinal),
            Stores = ["FloatingVipPort.further", "FloatingVipPort.serviceId"],
        },
        new("Advertised addresses (1:1 NAT)", "run 'overlaynet leave' on the node, and remove its setting node.advertiseAddress")
        {
            Since = EarlierReleases.V03,
            UsedBy = snapshot => snapshot.Nodes.Values.Where(node => node.LocalAddress is not null).Select(node => $"node {node.Name}")
                .Order(StringComparer.Ordinal),
            Stores = ["Node.localAddress"],
        },
        new("Kernels without IPv6", "boot the node without ipv6.disable=1")
        {
            Since = EarlierReleases.V03,
            UsedBy = snapshot => snapshot.DataNodes.Where(node => node.LacksIPv6()).Select(node => $"node {node.Name}")
                .Order(StringComparer.Ordinal),
        },
        new("Several services for one container", "detach the container, and attach it with one --service")
        {
            Since = EarlierReleases.V02,
            UsedBy = snapshot => snapshot.Endpoints.Values.Where(endpoint => endpoint.FurtherServices.Count > 0)
                .Select(endpoint => $"endpoint {endpoint.Name}").Order(StringComparer.Ordinal),
            Stores = ["Endpoint.furtherServices"],
        },
        new("Ports that a podman or CNI container publishes (-p)", "stop the container")
        {
            Since = EarlierReleases.V03,
            UsedBy = snapshot => snapshot.Endpoints.Values.Where(endpoint => HostPorts.Of(endpoint).Any())
                .Select(endpoint => $"endpoint {endpoint.Name}").Order(StringComparer.Ordinal),
        },
        new("External backends (--backend)", "overlaynet service update --backend '' SERVICE")
        {
            Since = EarlierReleases.V02,
            UsedBy = snapshot => snapshot.Services.Values.Where(service => service.Backends.Count > 0)
                .Select(service => $"service {service.Name}").Order(StringComparer.Ordinal),
            Stores = ["Service.backends", "Endpoint.kind=external"],
        },
        new("IDs, tags, metadata and checks of external backends", "overlaynet service update --backend HOST:PORT SERVICE")
        {
            Since = EarlierReleases.V03,
            UsedBy = snapshot => snapshot.Services.Values.Where(service => service.Backends.Any(backend => backend.HasOptions()))
                .Select(service => $"service {service.Name}").Order(StringComparer.Ordinal),
            Stores = ["ExternalBackend.labels", "ExternalBackend.checks"],
        },
        new("Instances that were registered through the Consul API", "deregister them, and register containers again afterwards")
        {
            Since = EarlierReleases.V03,
            UsedBy = snapshot => snapshot.Registrations.Values.Where(one => one.ServiceId != Registration.NodeChecks)
                .Select(one => $"instance {one.ServiceId}").Order(StringComparer.Ordinal),
        },
        new("Services that forward unlisted ports (--all-ports)", "overlaynet service update --all-ports=false SERVICE")
        {
            Since = EarlierReleases.V03,
            UsedBy = snapshot => snapshot.Services.Values.Where(service => service.AllPorts)
                .Select(service => $"service {service.Name}").Order(StringComparer.Ordinal),
            Stores = ["Service.allPorts"],
        },
        new("Services that give all addresses to every DNS client (--all-addresses)",
            "overlaynet service update --all-addresses=false SERVICE")
        {
            Since = EarlierReleases.V03,
            UsedBy = snapshot => snapshot.Services.Values.Where(service => service.AllAddresses)
                .Select(service => $"service {service.Name}").Order(StringComparer.Ordinal),
            Stores = ["Service.allAddresses"],
        },
        new("Witnesses (join --witness)", "run 'overlaynet leave' on the witness")
        {
            Since = EarlierReleases.V03,
            UsedBy = snapshot => snapshot.Nodes.Values.Where(node => node.Witness).Select(node => $"node {node.Name}")
                .Order(StringComparer.Ordinal),
            Stores = ["Node.witness"],
        },
        new("Nodes that have not returned since a restore", "follow 'overlaynet status' on a manager to readmit or remove them")
        {
            Since = EarlierReleases.V03,
            UsedBy = snapshot => snapshot.Nodes.Values
                .Where(node => node.Unadmitted || snapshot.EndpointsOf(node).Any(endpoint => endpoint.Unconfirmed))
                .Select(node => $"node {node.Name}").Order(StringComparer.Ordinal),
            Stores = ["Node.unadmitted", "Endpoint.unconfirmed"],
        },
        new("Encrypted networks", "overlaynet network update --encrypted=false NETWORK")
        {
            Since = EarlierReleases.V02,
            UsedBy = snapshot => snapshot.Networks.Values.Where(network => network.Encrypted)
                .Select(network => $"network {network.Name}").Order(StringComparer.Ordinal),
            Stores = ["Network.encrypted"],
        },
        new("Peer clusters in other data centres", "overlaynet peer rm NAME")
        {
            Since = EarlierReleases.V02,
            UsedBy = snapshot => snapshot.Peers.Values.Select(peer => $"peer {peer.Name}").Order(StringComparer.Ordinal),
            Stores = ["Service.peering"],
        },
    ];

    /// <summary>Stored fields in the form of <see cref="NewCapability.Stores"/>.</summary>
    public static IReadOnlyList<string> Harmless { get; } =
        ["Endpoint.missingIpVersions", "Endpoint.restartName", "Node.hostNetworks", "Node.nameServers", "Node.lans",
            "Node.vrrpSources",
            "Node.retiredKey", "Node.session", "Node.tunnel", "Network.vniGiven", "Service.formerlyPublished", "Service.publishMode",
            "Node.conflicts", "Node.store", "Node.vipReports", "Node.roleSinceUnixMs", "Network.superseded", "Peer.labels",
            "Endpoint.keepsConnections", .. NewVipSetting.Harmless];

    /// <summary>An earlier manager would discard the diverged copies. Their reports are not in the snapshot.</summary>
    public static NewCapability Divergence(IEnumerable<string> nodes) =>
        new("Diverged copies of the cluster state", "choose with 'overlaynet converge'")
        {
            UsedBy = _ => nodes.Distinct().Select(name => $"node {name}").Order(StringComparer.Ordinal),
        };

    /// <summary>What is in use of <paramref name="capabilities"/>.</summary>
    public static DowngradeReport Obstacles(IEnumerable<NewCapability> capabilities, Snapshot snapshot, params TokenInfo[] tokens) => new()
    {
        Version = Protocol.Release,
        Obstacles = [.. capabilities.Select(capability => new DowngradeObstacle
        {
            Capability = capability.Name,
            Since = capability.Since,
            UsedBy = [.. capability.UsedBy(snapshot), .. tokens.Where(capability.IsUsedByToken).Select(token => $"token {token.Id}")],
            Remedy = capability.Remedy,
        }).Where(obstacle => obstacle.UsedBy.Count > 0)],
        EarlierNodes = snapshot.Nodes.Values.Where(EarlierReleases.IsRunBy).OrderBy(node => node.Name, StringComparer.Ordinal)
            .ToDictionary(node => node.Name, EarlierReleaseOf),
    };

    /// <summary>Three releases report the version 0.1.0, so only their features tell them apart.</summary>
    private static string EarlierReleaseOf(Node node) => node.Features.Contains(VipMigrationFeature) ? EarlierReleases.V03
        : node.Features.Contains(VipSettingsFeature) ? EarlierReleases.V02
        : EarlierReleases.V01;

    /// <summary>Refuses what a daemon of the cluster does not know: it would hold the VIP without it.</summary>
    /// <exception cref="RegistryException">Names the field, the node and the remedy.</exception>
    public static void Require(Snapshot snapshot, FloatingVip vip)
    {
        foreach (var setting in NewVipSetting.All.Where(setting => setting.Uses(vip)))
        {
            if (OlderNode(snapshot, setting.Feature) is { } older)
                throw Refuse.Conflict("node-too-old", setting.Field, setting.Value(vip) is { Length: > 0 } value ? value : null,
                    $"node '{older.Name}' runs an earlier release, which would ignore this setting",
                    $"upgrade that node first, or leave {setting.Option} out");
        }
    }

    /// <exception cref="RegistryException">The service begins to use a setting that a node would ignore.</exception>
    public static void Require(Snapshot snapshot, Service before, Service after)
    {
        foreach (var setting in NewServiceSettings.Where(setting => setting.Uses(after) && !setting.Uses(before)))
            RequireFeature(snapshot, setting.Feature, setting.Field, $"use {setting.Remedy}");
    }

    /// <exception cref="RegistryException">A node would drop a token's labels when it next writes the tokens as a manager.</exception>
    public static void RequireTokenLabels(Snapshot snapshot, IReadOnlyDictionary<string, string>? labels)
    {
        if (labels is { Count: > 0 } && OlderNode(snapshot, TokenLabelsFeature) is { } older)
            throw Refuse.Conflict("node-too-old", "labels", labels.Keys.First(),
                $"node '{older.Name}' runs an earlier release, which would drop a token's labels",
                "upgrade that node first, or leave the labels out");
    }

    public static bool HasNewPorts(FloatingVip vip) => vip.Ports.Any(port => port.Further > 0 || port.ServiceId is not null);

    /// <param name="field">A switch that is being turned on.</param>
    /// <param name="alternative">What to do instead of upgrading.</param>
    /// <exception cref="RegistryException">A node lacks the feature, and would ignore the switch.</exception>
    public static void RequireFeature(Snapshot snapshot, string feature, string field, string alternative)
    {
        if (OlderNode(snapshot, feature) is not { } older)
            return;
        throw feature is ClientAddresses.Feature or NetworkOptions.MulticastFeature && !EarlierReleases.IsRunBy(older)
            ? Refuse.Conflict("node-too-old", field, "true", $"the kernel of node '{older.Name}' lacks what this setting needs",
                $"see 'overlaynet status' there, or {alternative}")
            : Refuse.Conflict("node-too-old", field, "true",
                $"node '{older.Name}' runs an earlier release, which would ignore this setting",
                $"upgrade that node first, or {alternative}");
    }

    /// <summary>A node whose daemon is of an earlier release; null: there is none. One that has not spoken yet has only just
    /// joined.</summary>
    public static Node? OlderNode(Snapshot snapshot, string feature = VipSettingsFeature) => snapshot.Nodes.Values
        .Where(node => node.Version.Length > 0 && !node.Features.Contains(feature)).OrderBy(node => node.Name,
            StringComparer.Ordinal).FirstOrDefault();

    /// <param name="Field">In requests.</param>
    /// <param name="Remedy">The option that ends its use.</param>
    private sealed record NewServiceSetting(string Name, string Field, string Remedy, string Feature, Func<Service, bool> Uses,
        params string[] Stores);
}
