using System.Text.Json.Serialization;

namespace OverlayNet.Contracts;

/// <summary>What happens to a connection that no rule allows. A later member is stricter.</summary>
[JsonConverter(typeof(CamelCaseEnumConverter<PolicyMode>))]
public enum PolicyMode
{
    Open,

    /// <summary>It passes, and is recorded.</summary>
    Audit,
    Enforce,
}

/// <summary>Who may connect to whom in a network. Its lists are sorted, and spelled as <c>PolicySyntax</c> prints them.</summary>
public sealed record NetworkPolicy
{
    /// <summary>Among <see cref="Node.Features"/>: the node's daemon and kernel can apply a policy.</summary>
    public const string Feature = "policy";

    /// <summary>Rules: <c>FROM TO[:PORT]</c>.</summary>
    public IReadOnlyList<string> Allow { get; set; } = [];

    /// <summary>The network's <c>MODE</c> unless it is open, and <c>GROUP=MODE</c> for groups that have their own.</summary>
    public IReadOnlyList<string> Ingress { get; set; } = [];

    /// <inheritdoc cref="Ingress"/>
    public IReadOnlyList<string> Egress { get; set; } = [];

    public long ChangedAtUnixMs { get; init; }

    /// <inheritdoc cref="UnreadFields"/>
    [JsonExtensionData]
    public UnreadFields? Unread { get; set; }

    /// <summary>The strictest mode of any group, in either direction.</summary>
    public PolicyMode Strictest() => Has("enforce") ? PolicyMode.Enforce : Has("audit") ? PolicyMode.Audit : PolicyMode.Open;

    /// <summary>Whether both have the same rules and modes. Null has none.</summary>
    public static bool AreSame(NetworkPolicy? first, NetworkPolicy? second) => (first?.Allow ?? []).SequenceEqual(second?.Allow ?? [])
        && (first?.Ingress ?? []).SequenceEqual(second?.Ingress ?? []) && (first?.Egress ?? []).SequenceEqual(second?.Egress ?? []);

    private bool Has(string mode) => Ingress.Concat(Egress).Any(entry => entry.EndsWith(mode, StringComparison.Ordinal));
}

/// <summary>A change of a <see cref="NetworkPolicy"/> that keeps whatever it does not name.</summary>
public sealed record PolicyChange
{
    /// <summary>Rules to add.</summary>
    public List<string>? Allow { get; init; }

    /// <summary>Rules to remove.</summary>
    public List<string>? Remove { get; init; }

    /// <summary><c>MODE</c> or <c>GROUP=MODE</c>. With <c>GROUP=inherit</c>, the group has the network's mode again.</summary>
    public List<string>? Ingress { get; init; }

    /// <inheritdoc cref="Ingress"/>
    public List<string>? Egress { get; init; }
}

/// <summary>Connections from one party to a port of another.</summary>
/// <param name="From">The client's groups, or <c>host</c>.</param>
/// <param name="To">
/// The server's groups, and <c>(external)</c> for an external backend; or an outside address, followed by <c>internet</c> or <c>host</c>
/// if it is that.
/// </param>
/// <param name="Protocol">The IP protocol's number; 1 also stands for ICMPv6.</param>
/// <param name="Port">0 for other protocols than TCP and UDP.</param>
public record PolicyFlow(IReadOnlyList<string> From, IReadOnlyList<string> To, int Protocol, int Port);

/// <inheritdoc cref="PolicyFlow"/>
/// <param name="Denied">The connections were refused.</param>
public sealed record RecordedFlow(IReadOnlyList<string> From, IReadOnlyList<string> To, int Protocol, int Port, bool Denied,
    long FirstSeenUnixMs, long LastSeenUnixMs) : PolicyFlow(From, To, Protocol, Port)
{
    /// <summary>By the present policy. Only the answer to a client has it.</summary>
    public PolicyVerdict? Verdict { get; init; }

    /// <summary>Equal for records that differ only in their times.</summary>
    public string Key() => $"{string.Join(',', From)} {string.Join(',', To)} {Protocol} {Port} {Denied}";

    public RecordedFlow Merge(RecordedFlow same) => this with
    {
        FirstSeenUnixMs = Math.Min(FirstSeenUnixMs, same.FirstSeenUnixMs),
        LastSeenUnixMs = Math.Max(LastSeenUnixMs, same.LastSeenUnixMs),
    };
}

/// <summary>What one node has recorded in a network.</summary>
/// <param name="OverflowAtUnixMs">When it last lacked room for a flow; 0: never.</param>
public sealed record NodeFlows(IReadOnlyList<RecordedFlow> Flows, long OverflowAtUnixMs);

/// <summary>What all nodes have recorded in a network.</summary>
/// <param name="Gaps">Why flows may be missing, with a sentence for each reason.</param>
public sealed record NetworkFlows(string Network, IReadOnlyList<RecordedFlow> Flows, IReadOnlyList<string> Gaps)
{
    /// <summary>A node has not answered.</summary>
    public bool LacksNodes { get; init; }
}

/// <summary>What a policy says about a flow.</summary>
/// <param name="Mode">The mode that applies to the flow.</param>
/// <param name="Rule">A rule that allows it; null: none does.</param>
public sealed record PolicyVerdict(PolicyMode Mode, string? Rule)
{
    public bool Allowed => Rule is not null || Mode != PolicyMode.Enforce;
}

/// <summary>One answer of <c>policy check</c>.</summary>
public sealed record CheckedFlow(string Network, PolicyFlow Flow, PolicyVerdict Verdict);
