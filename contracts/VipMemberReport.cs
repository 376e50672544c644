using System.Runtime.CompilerServices;
using System.Text.Json.Serialization;

namespace OverlayNet.Contracts;

/// <summary>What a node says about one floating VIP in its heartbeats. It is only shown to operators: no decision depends on it.</summary>
public sealed record VipMemberReport
{
    private static readonly ConditionalWeakTable<IReadOnlyList<VipMemberReport>, ILookup<string, VipMemberReport>> ByVip = [];

    public required string VipId { get; init; }

    /// <summary>The node is the VRRP master of a plain floating VIP. The holder of a fenced one is in <see cref="VipHolder"/>.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool Master { get; init; }

    /// <summary>The node runs plain VRRP. This outlasts its heartbeats: a node that misses a conversion goes on without a fence.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool Plain { get; init; }

    /// <summary>The node is a member that cannot hold the floating VIP now, for example because a track fails.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool Ineligible { get; init; }

    /// <summary>Why the takeover program has not succeeded on this holder; null: it has not failed.</summary>
    public string? TakeoverFailure { get; init; }

    /// <summary>Null: the node reports nothing about the floating VIP, or is not heard.</summary>
    public static VipMemberReport? Of(Node node, FloatingVip vip) => node.State == NodeState.Ready ? LastOf(node, vip) : null;

    /// <summary>Like <see cref="Of"/>, but also for a node whose heartbeats have stopped.</summary>
    public static VipMemberReport? LastOf(Node node, FloatingVip vip) => node.VipReports is null ? null
        : ByVip.GetValue(node.VipReports, reports => reports.ToLookup(report => report.VipId))[vip.Id].FirstOrDefault();
}
