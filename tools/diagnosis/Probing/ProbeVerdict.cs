using OverlayNet.Contracts;

namespace OverlayNet.Tools.Diagnosis.Probing;

/// <summary>Where a probe ended, by the reports of the nodes on its path. It names no cause that the kernel has not shown. Pure.</summary>
/// <param name="Leg">Where the cause is or, without one, where the packet was last seen; null: nothing is known.</param>
/// <param name="Missing">Evidence that could not be had.</param>
internal sealed record ProbeVerdict(ProbeLeg? Leg, ProbeCause? Cause, IReadOnlyList<string> Missing)
{
    /// <summary>This time the probe was answered.</summary>
    public bool IsAnswered { get; init; }

    /// <summary>Of a probe that was answered: other programs' rules that redirected it.</summary>
    public IReadOnlyList<string> Redirects { get; init; } = [];

    /// <summary>Of a probe that was followed: all that the nodes reported.</summary>
    public IReadOnlyList<ProbeLeg> Legs { get; init; } = [];

    /// <summary>The probe was not followed, so a deliberate filter has not been ruled out.</summary>
    public bool IsSkipped { get; init; }

    /// <summary>The node that watched in vain for a packet that had left the other node.</summary>
    public string? MissedBy { get; init; }

    /// <summary>The packet left a host, and no node has seen it since.</summary>
    public bool HasLeftHost => Cause is null && Leg is { HasLeft: true, Place: "" };

    public string Summary => Leg is null ? "the kernel reported nothing about the probe"
        : $"the {(Leg.IsTunnelled ? "tunnel packet with the " : "")}{(Leg.IsReply ? "reply" : "probe")} " + (Cause is not null
            ? $"was {Cause.Text} [{Where}]"
            : $"was last seen {(Leg.HasLeft ? "leaving" : "in")} {Where} at {Leg.LastSeen}" +
                (MissedBy is null ? "" : $", and {MissedBy} did not see it arrive"));

    public TraceLoss? Loss => Leg is null ? null
        : new(Leg.Node, ProbeNamespace.ContainerOf(Leg.Place), MissedBy, Leg.IsReply, Cause is not null || MissedBy is not null, Summary);

    /// <summary>A rule that drops a packet needs no further facts.</summary>
    public string Details => Cause is { IsRule: true } ? "" : string.Join("; ", [.. Leg?.Facts ?? [], .. Missing]);

    public string Evidence => Details.Length == 0 ? Summary : Leg is null ? Details : $"{Summary}; {Details}";

    /// <summary>
    /// The subject that findings share if one change lets all their probes pass. A catch-all rule needs an exception for each.
    /// </summary>
    public IEnumerable<string> About => Cause is { IsBareReason: false, IsBacklog: false }
        ? [Subjects.Drop($"{Where}: {(Cause.IsCatchAll ? Cause.Remedy : Cause.Text)}")]
        : [];

    private string Where => Leg!.Place.Length == 0 ? Leg.Node : $"{Leg.Place} on {Leg.Node}";

    /// <param name="receiver">Null: the probe stays on the sender's node, or leaves the cluster.</param>
    /// <param name="isPartial">Some of many packets were lost, so a drop counts although others got further.</param>
    public static ProbeVerdict Of(ProbeReport sender, ProbeReport? receiver, bool isPartial = false)
    {
        var remote = receiver?.Legs ?? [];
        List<ProbeLeg> path =
            [.. sender.Legs.Concat(remote).Where(leg => !leg.IsReply), .. remote.Concat(sender.Legs).Where(leg => leg.IsReply)];
        var last = isPartial ? -1 : path.FindLastIndex(leg => leg.LastSeen is not null);
        // The VXLAN device reports a drop reason for what the host's route or IPsec policy has caused.
        var stopped = path.Find(leg => leg.Stop is { IsRule: true })
            ?? path.Skip(last).Where(leg => leg.Stop is not null).MinBy(leg => leg.Stop!.IsBareReason);
        // What a packet meets on a wrong path is a consequence, unless a rule is aimed at it.
        var diverted = isPartial || stopped?.Stop is { IsRule: true, IsCatchAll: false } ? null
            : path.Find(leg => leg.Diversion is not null);
        return new ProbeVerdict(diverted ?? stopped ?? path.ElementAtOrDefault(last), diverted?.Diversion ?? stopped?.Stop,
            [.. sender.Missing, .. receiver?.Missing ?? []]);
    }

    /// <summary>Whether a firewall rule on a node's host dropped the probe.</summary>
    public bool IsHostRuleOf(string node) => Cause is { IsRule: true } && Leg is { Place: "" } && Leg.Node == node;

    /// <summary>
    /// Whether clients other than the sending node may get through: the request ended at an allowlist, at the sender's own firewall or
    /// routes, or in the network, whose security groups cannot be read.
    /// </summary>
    public bool MayAffectOnly(string sender) => Leg is { IsReply: false, IsTunnelled: false } && (Cause is { IsAllowlist: true }
        || (Leg.Node == sender && Leg.Place.Length == 0 && (Leg.HasLeft ? Cause is null : Cause is not null)));

    /// <param name="self">The node on which the reader is.</param>
    /// <returns>Null: the cause is not known.</returns>
    public string? RemedyOn(string self) => Cause is null ? null : Leg!.Node == self ? Cause.Remedy : $"on {Leg.Node}: {Cause.Remedy}";
}
