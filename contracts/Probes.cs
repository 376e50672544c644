using System.Net;
using System.Text.Json.Serialization;

namespace OverlayNet.Contracts;

public enum ProbeProtocol
{
    Icmp,
    Tcp,
    Udp,

    /// <summary>Nothing is sent: the routers' own advertisements are watched.</summary>
    Vrrp,
}

public enum SendOutcome
{
    Answered,
    Refused,
    TimedOut,

    /// <summary>It could not be sent, or an ICMP error came back.</summary>
    Failed,
}

/// <summary>A test packet: an echo request, a TCP connection or a DNS query.</summary>
/// <param name="Source">Null: the kernel chooses.</param>
/// <param name="Port">For VRRP, the VRID.</param>
public sealed record ProbePacket(ProbeProtocol Protocol, IPAddress? Source, IPAddress Destination, int Port = 0)
{
    /// <summary>Marks start above Linux's range of ephemeral ports, so that other traffic is unlikely to have one.</summary>
    public const int MinMark = 61000;

    /// <summary>The source port or echo identifier by which it is recognised, also after NAT and inside VXLAN; 0: any.</summary>
    public int Mark { get; init; }
}

/// <summary>A network namespace of a node: that of a container, of a network, or, with neither ID, the host's.</summary>
public sealed record ProbePlace(string? NetworkId = null, string? EndpointId = null)
{
    public static ProbePlace Host { get; } = new();
}

/// <summary>Where one node watches a probe and its reply.</summary>
/// <param name="Places">In the order in which the request passes them.</param>
/// <param name="IsSender">The probe starts in the first of these places.</param>
/// <param name="TunnelTo">ID of the node at the other end of the overlay path; null: the probe takes no known tunnel.</param>
public sealed record ProbeWatch(ProbePacket Probe, IReadOnlyList<ProbePlace> Places, bool IsSender, string? TunnelTo = null);

/// <summary>Asks a node to take part in a test. It starts to watch at once, and sends when it is asked for the report.</summary>
/// <param name="Send">From its host, to addresses and ports of the cluster's configuration only.</param>
public sealed record ProbeRequest(ProbeWatch? Watch, IReadOnlyList<ProbePacket> Send);

public sealed record ProbeStarted(string Id);

/// <param name="Outcomes">Of the probes that the node has sent.</param>
/// <param name="Legs">In the order of the path, for the request and for the reply.</param>
/// <param name="Missing">Sources of evidence that were not available, with the reason.</param>
public sealed record ProbeReport(IReadOnlyList<SendOutcome> Outcomes, IReadOnlyList<ProbeLeg> Legs, IReadOnlyList<string> Missing)
{
    /// <summary>All places were traced, so a packet that is not among the legs did not reach their hooks.</summary>
    public bool IsTraced { get; init; }
}

/// <summary>What the kernel reported about a probe, or its reply, in one namespace.</summary>
/// <param name="Place">Empty for the host; otherwise such as <c>container web1</c>.</param>
public sealed record ProbeLeg(string Node, string Place, bool IsReply)
{
    /// <summary>This is about the VXLAN or WireGuard packet that carries it.</summary>
    public bool IsTunnelled { get; init; }

    /// <summary>The last hook, with the interface and the packet's addresses there; null: no hook has seen it.</summary>
    public string? LastSeen { get; init; }

    /// <summary>The packet's source address at that hook.</summary>
    public IPAddress? LastSource { get; init; }

    /// <summary>It passed all hooks and left the namespace.</summary>
    public bool HasLeft { get; init; }

    /// <summary>What ended its path here.</summary>
    public ProbeCause? Stop { get; init; }

    /// <summary>A rule of another program that changed its addresses, or prevented that.</summary>
    public ProbeCause? Diversion { get; init; }

    /// <summary>Its route, its conntrack entry and similar facts.</summary>
    public IReadOnlyList<string> Facts { get; set; } = [];
}

public sealed record ProbeCause(string Text, string Remedy)
{
    /// <summary>A firewall rule or a chain's policy dropped the packet.</summary>
    public bool IsRule { get; init; }

    /// <summary>Only the kernel's drop reason is known, not the setting behind it.</summary>
    public bool IsBareReason { get; init; }

    /// <summary>Connections are waiting for the server to accept them.</summary>
    public bool IsBacklog { get; init; }

    /// <summary>The rule stops whatever no other rule has accepted.</summary>
    public bool IsCatchAll { get; init; }

    /// <summary>The rule is probably meant: the firewall accepts other clients or destinations, or has it among its deny rules.</summary>
    public bool IsAllowlist { get; init; }
}

[JsonSourceGenerationOptions(
    GenerationMode = JsonSourceGenerationMode.Metadata,
    PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase,
    RespectNullableAnnotations = true,
    RespectRequiredConstructorParameters = true,
    Converters = [typeof(IPAddressConverter), typeof(CamelCaseEnumConverter<ProbeProtocol>), typeof(CamelCaseEnumConverter<SendOutcome>)])]
[JsonSerializable(typeof(ProbeRequest))]
[JsonSerializable(typeof(ProbeStarted))]
[JsonSerializable(typeof(ProbeReport))]
public sealed partial class ProbeJson : JsonSerializerContext;
