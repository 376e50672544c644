using System.Net;
using System.Text.Json.Serialization;
using OverlayNet.Vip;

namespace OverlayNet.Contracts;

/// <summary>A port a service answers on: at its VIP on <see cref="Port"/>, sent to <see cref="Target"/> of an endpoint.</summary>
public sealed record ServicePort
{
    /// <summary>A name for SRV (<c>_name._proto.service</c>); null: derived from well-known ports (80 http, 443 https, 53 dns).</summary>
    public string? Name { get; init; }
    public PortProtocol Protocol { get; init; }

    /// <summary>The port at the VIP.</summary>
    public required int Port { get; init; }

    /// <summary>The port at the endpoint.</summary>
    public required int Target { get; init; }

    /// <summary>The port every node answers on from outside; 0: not published.</summary>
    public int Published { get; init; }
    public PublishMode Mode { get; init; }

    /// <summary>How many more ports follow the first, in a range.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public int Further { get; init; }

    /// <summary>It is published only on the nodes' addresses in this prefix; null: on all.</summary>
    public IPNetwork? On { get; init; }

    [JsonIgnore]
    public int Count => Further + 1;

    /// <inheritdoc cref="UnreadFields"/>
    [JsonExtensionData]
    public UnreadFields? Unread { get; set; }

    /// <summary>As <c>--port</c> takes it.</summary>
    public string Spec() => $"{Name}{(Name is null ? "" : "=")}{(Published == 0 ? "" : $"{PublishedSpec()}:")}"
        + $"{PortText.Range(Target, Count)}{(Protocol == PortProtocol.Udp ? "/udp" : "")}";

    /// <summary>The published and the target ports, as the <c>value</c> of an error has them.</summary>
    public string Mapping() => $"{PublishedSpec()}:{PortText.Range(Target, Count)}";

    /// <summary>The address, if there is one, and the published ports.</summary>
    public string PublishedSpec() => (On is { } on ? $"{PortText.Scope(on)}:" : "") + PortText.Range(Published, Count);

    /// <summary>The protocol and the port numbers, without <see cref="On"/> and <see cref="Mode"/>.</summary>
    public VipPort AsVipPort() => new(Protocol.Number(), (ushort)Port, (ushort)Target, (ushort)Published) { Count = Count };

    /// <summary>Whether both publish the same port on some address.</summary>
    public bool Overlaps(ServicePort other) => Protocol == other.Protocol && Published != 0 && other.Published != 0
        && Published < other.Published + other.Count && other.Published < Published + Count
        && (On is not { } a || other.On is not { } b || a.Contains(b.BaseAddress) || b.Contains(a.BaseAddress));
}

/// <summary>What becomes of a lost endpoint (see <see cref="DisconnectPolicy"/>), as in Nomad's disconnect block.</summary>
public enum OnReturn
{
    /// <summary>Its name and addresses stay its own until somebody else asks for them; if nobody has, it is taken back when its node
    /// returns.</summary>
    Reconcile,

    /// <summary>It is removed, so that its name and addresses are free for a replacement; its node takes it down when it returns.</summary>
    Replace,
}

/// <summary>What becomes of a service's endpoints on a node that is cut off. Whole seconds; 0: never.</summary>
public sealed record DisconnectPolicy
{
    /// <summary>How long an endpoint whose node is silent has been reached by nobody when it counts as lost.</summary>
    public int LostAfterSeconds { get; init; }
    public OnReturn OnReturn { get; init; }

    /// <summary>How long no manager with a majority has answered a node when that node itself stops the service: its own endpoints and what
    /// its clients use of it.</summary>
    public int StopOnClientAfterSeconds { get; init; }

    /// <inheritdoc cref="UnreadFields"/>
    [JsonExtensionData]
    public UnreadFields? Unread { get; set; }
}

/// <summary>A service: a name with a VIP (or none, in DNSRR mode) in front of endpoints of one network.</summary>
public sealed record Service
{
    public required string Id { get; init; }
    public required string Name { get; init; }
    public required string NetworkId { get; init; }
    public EndpointMode EndpointMode { get; init; }

    /// <summary>In DNSRR mode, every client gets all addresses, also one that looks like a C library.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool AllAddresses { get; init; }

    /// <summary>Null in DNSRR mode and on networks without that family.</summary>
    public IPAddress? Vip4 { get; init; }
    public IPAddress? Vip6 { get; init; }

    /// <summary>Empty: every port of the VIP goes to the same port of an endpoint.</summary>
    public IReadOnlyList<ServicePort> Ports { get; set; } = [];

    /// <summary>The VIP forwards every port even though <see cref="Ports"/> lists some, for publishing and for SRV records.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool AllPorts { get; init; }
    public IReadOnlyList<string> Aliases { get; set; } = [];

    /// <summary>rr, wrr, lc, wlc, sh, mh, sed or nq.</summary>
    public string Scheduler { get; set; } = "wrr";

    /// <summary>Session affinity by client address, in seconds; 0: none.</summary>
    public int AffinitySeconds { get; init; }
    public BalancerKind Balancer { get; init; }

    /// <summary>How long a drained endpoint's live flows may go on, in seconds.</summary>
    public int DrainSeconds { get; set; } = 30;

    /// <summary>How long an endpoint that has become healthy takes to reach its full weight, in seconds; 0: at once.</summary>
    public int SlowStartSeconds { get; init; }

    /// <summary>Where published ports answer. Older releases store the mode only in each port, so the ports take precedence.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public PublishMode PublishMode { get => Ports is [var first, ..] ? first.Mode : field; init; }

    /// <summary>Which endpoints connections from outside may go to.</summary>
    public PublishPolicy PublishPolicy { get; init; }

    /// <summary>
    /// Where it has published ports before an update, at the widest: nodes keep the path for the connections from that time. Null: nowhere
    /// that it does not publish now.
    /// </summary>
    public PublishMode? FormerlyPublished { get; init; }

    /// <summary>The clients that its published ports and floating VIP ports accept; null: all.</summary>
    public IReadOnlyList<IPNetwork>? AllowFrom { get; init; }

    public bool Admits(IPAddress client) => AllowFrom?.Any(subnet => subnet.Contains(client)) != false;

    /// <summary>Clients use the healthy backends on their own node, and the others only when there is none.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool PreferLocal { get; init; }

    /// <summary>Backends on all nodes see the address of a client of its published ports and floating VIP ports.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool KeepClientAddress { get; init; }

    /// <summary>It is left out of the Consul catalog and the domain <c>consul</c>.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool Unlisted { get; init; }

    /// <summary>The name that an operator has given it in the catalog; null: none. See <see cref="Catalog.NameOf"/>.</summary>
    public string? CatalogName { get; init; }

    /// <summary>With fewer backends, the service is degraded; 0: any number will do.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public int Replicas { get; init; }

    /// <summary>The nodes whose containers get traffic; null: all. Names, so that a host that joins again is still meant.</summary>
    public IReadOnlyList<string>? Nodes { get; init; }

    /// <summary>While there is no other backend, containers get traffic before their HEALTHCHECK has passed.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool ServeStarting { get; init; }

    /// <summary>What is asked of endpoints before they get traffic; null: nothing, being attached is enough.</summary>
    public HealthCheck? Health { get; init; }

    /// <summary>What becomes of endpoints on a node that is cut off; null: they stay, and come back with their node.</summary>
    public DisconnectPolicy? Disconnect { get; init; }

    /// <summary><c>tasks.NAME</c> also lists endpoints that are starting or fail their checks, for peers that must find each other
    /// first.</summary>
    public bool PublishNotReady { get; init; }

    /// <summary>Backends that are no containers, beside those that are.</summary>
    public IReadOnlyList<ExternalBackend> Backends { get; set; } = [];

    /// <summary>Which nodes may carry connections to its published ports: all (ingress), those with a backend (host), or none.</summary>
    public PublishMode? PublishedReach() => FormerlyPublished == PublishMode.Ingress || (PublishPolicy != PublishPolicy.Local
        && Ports.Any(port => port is { Published: not 0, Mode: PublishMode.Ingress })) ? PublishMode.Ingress
        : FormerlyPublished is not null || Ports.Any(port => port.Published != 0) ? PublishMode.Host
        : null;

    /// <summary>Null: it has nothing to do with other data centres.</summary>
    public ServicePeering? Peering { get; init; }
    public IReadOnlyDictionary<string, string> Labels { get; set; } = NoLabels.Instance;
    public long CreatedAtUnixMs { get; init; }

    /// <inheritdoc cref="UnreadFields"/>
    [JsonExtensionData]
    public UnreadFields? Unread { get; set; }

    public bool ForwardsEveryPort() => AllPorts || Ports.Count == 0 || Ports.Any(port => port.Further > 0);
}

/// <summary>
/// The settings of a service as requests and exports give them. Null leaves a setting as it is, and an empty text or list clears it.
/// <see cref="ServiceOptions"/> describes them.
/// </summary>
public abstract record ServiceSpec
{
    public List<string>? Ports { get; set; }
    public bool? AllPorts { get; set; }
    public List<string>? Backends { get; set; }
    public string? Export { get; set; }
    public string? Import { get; set; }
    public string? Failover { get; set; }
    public EndpointMode? EndpointMode { get; set; }
    public bool? AllAddresses { get; set; }
    public string? Vip { get; set; }
    public string? Vip6 { get; set; }
    public List<string>? Aliases { get; set; }
    public string? Scheduler { get; set; }
    public int? AffinitySeconds { get; set; }
    public BalancerKind? Balancer { get; set; }
    public PublishMode? PublishMode { get; set; }
    public PublishPolicy? PublishPolicy { get; set; }
    public List<string>? AllowFrom { get; set; }
    public bool? PreferLocal { get; set; }
    public bool? KeepClientAddress { get; set; }
    public bool? Unlisted { get; set; }
    public string? CatalogName { get; set; }
    public int? Replicas { get; set; }
    public List<string>? Nodes { get; set; }
    public bool? ServeStarting { get; set; }
    public int? DrainSeconds { get; set; }
    public int? SlowStartSeconds { get; set; }

    /// <summary>A check such as <c>http:/healthz</c> or <c>none</c>, then settings such as <c>interval=2s</c>; or settings alone.</summary>
    public List<string>? Health { get; set; }
    public string? LostAfter { get; set; }
    public OnReturn? OnReturn { get; set; }
    public string? StopOnClientAfter { get; set; }
    public bool? PublishNotReady { get; set; }
    public Dictionary<string, string>? Labels { get; set; }
}

public sealed record ServiceCreateRequest : ServiceSpec
{
    // Exports have always contained these fields.
    public ServiceCreateRequest() => (EndpointMode, AffinitySeconds, Balancer, PublishMode, PublishPolicy, SlowStartSeconds) =
        (Contracts.EndpointMode.Vip, 0, BalancerKind.Auto, Contracts.PublishMode.Ingress, Contracts.PublishPolicy.Cluster, 0);

    public required string Name { get; set; }

    /// <summary>Name or id.</summary>
    public required string Network { get; set; }
}

public sealed record ServiceUpdateRequest : ServiceSpec
{
    public List<string>? AddBackends { get; set; }
    public List<string>? RemoveBackends { get; set; }
}
