using System.Net.Sockets;
using System.Text.RegularExpressions;
using OverlayNet.Contracts;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;
using OverlayNet.Kernel.Tracing;
using OverlayNet.Tools.Diagnosis.Firewall;
using OverlayNet.Tools.Diagnosis.Readings;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Diagnosis.Probing;

/// <summary>Names the firewall rules that the kernel applied to a probe in one namespace.</summary>
/// <param name="legacy">The rules of iptables-legacy whose counters rose meanwhile.</param>
internal sealed partial class RuleEvidence(ProbeNamespace place, NetworkNamespace netns, NamespaceReading reading, List<LegacyRule> legacy)
{
    private readonly Lazy<Ruleset?> _ruleset = new(() => Ruleset.Read(netns));
    private readonly Lazy<RuleTexts> _texts = new(() => RuleTexts.Read(netns));

    /// <summary>The rule or policy that dropped the packet, or took it off its path.</summary>
    public ProbeCause? Stop(IReadOnlyList<TraceStep> steps, bool isReply)
    {
        if (steps.FirstOrDefault(step => step.Event.Verdict == NfVerdictCode.Drop) is { } dropped)
            return Dropped(RuleOf(dropped), dropped, steps[0], isReply);
        if (steps[^1].Event.Verdict is NfVerdictCode.Queue or NfVerdictCode.Stolen && IsForeign(steps[^1]))
            return Dropped(RuleOf(steps[^1]), steps[^1], steps[0], isReply);
        // A packet that entered a hook and did not reach its end.
        var unfinished = steps.Where(step => step.Event.Table.Family == NfFamily.Inet && step.IsCheckpoint)
            .GroupBy(step => (step.Event.Id, step.Hook)).FirstOrDefault(hook =>
                hook.Count(step => step.StartsHook) > hook.Count(step => step.EndsHook))?.Last();
        return unfinished is null ? null : Counted(unfinished, "DROP", "REJECT", "NFQUEUE") switch
        {
            [] => null,
            [var rule] => Dropped(rule, unfinished, steps[0], isReply),
            var several => new ProbeCause($"dropped at hook {unfinished.Hook} by one of: {string.Join("; ", several)}",
                $"insert a rule that accepts '{Match(unfinished, steps[0], isReply)}' before them")
            { IsRule = true },
        };
    }

    /// <summary>
    /// Another program's rule that redirected the packet, gave it a source that replies cannot reach, or kept it from NAT.
    /// </summary>
    public ProbeCause? Diversion(IReadOnlyList<TraceStep> steps, ProbeLeg leg)
    {
        foreach (var (step, next) in steps.Zip(steps.Skip(1)).Where(pair => pair.First.Hook == pair.Second.Hook && !pair.First.EndsHook))
        {
            var (from, to) = (step.Packet.Flow, next.Packet.Flow);
            var isRedirected = !from.Destination.Equals(to.Destination) || from.DestinationPort != to.DestinationPort;
            var hasBadSource = !from.Source.Equals(to.Source) && (leg.IsTunnelled || reading.Having(to.Source) is null);
            if ((isRedirected || hasBadSource) && step.Event.Id == next.Event.Id && Rewriter(steps, step, next, leg) is { } rule)
                return Diverted($"{(isRedirected ? "redirected" : "translated")} to {LegReader.Describe(to)}", step, rule);
        }
        if (leg.IsTunnelled || !steps.All(step => step.Packet.Flow == steps[0].Packet.Flow) || !NeedsNat(steps[^1]))
            return null;
        return (from step in steps
                from rule in IsForeign(step) ? [RuleOf(step)] : step.EndsHook ? Counted(step, "NOTRACK", "CT") : []
                where NoTrack().IsMatch(rule.Text)
                select Diverted("exempted from connection tracking, and so from NAT,", step, rule)).FirstOrDefault();
    }

    /// <summary>Other programs' rules that changed the packet, its mark or its conntrack zone.</summary>
    public IEnumerable<string> Changes(IReadOnlyList<TraceStep> steps) => steps.Where(IsForeign)
        .DistinctBy(step => (step.Event.Table, step.Event.Rule)).Select(RuleOf).Where(rule => Change().IsMatch(rule.Text))
        .Select(rule => $"changed by {rule}");

    /// <summary>Untranslated, egress leaves with a private source, and a published port or a reply ends at the host itself.</summary>
    private bool NeedsNat(TraceStep last) => last.Hook != "input" ? ObjectNames.IsTransit(last.Packet.Flow.Source)
        : place.IsHost && !SocketTable.Tcp(netns).Any(socket => socket.Port == last.Packet.Flow.DestinationPort);

    /// <param name="last">The last step before the packet's addresses changed.</param>
    private Refusal? Rewriter(IReadOnlyList<TraceStep> steps, TraceStep last, TraceStep next, ProbeLeg leg)
    {
        if (last is { IsNat: true, Event: { Rule: not null, Verdict: NfVerdictCode.Accept } })
            return IsForeign(last) ? RuleOf(last) : null;
        // The steps of one base chain share their packet, which the kernel reports after the first matching rule has run.
        var stateless = steps.Where(step => ReferenceEquals(step.Packet, last.Packet)).Append(next).Where(IsForeign).Select(RuleOf)
            .LastOrDefault(rule => Rewrite().IsMatch(rule.Text));
        return stateless ?? (!leg.IsReply && Counted(last, "DNAT", "REDIRECT", "SNAT", "NETMAP") is [var only] ? only : null);
    }

    private ProbeCause Diverted(string what, TraceStep step, Refusal rule) =>
        new($"{what} at hook {step.Hook} by {rule}", "if the rule is meant for this traffic, check where it leads; otherwise narrow it, " +
            $"or {Command(rule, rule.Deletion)}");

    private ProbeCause Dropped(Refusal rule, TraceStep step, TraceStep first, bool isReply)
    {
        var text = $"dropped at hook {step.Hook} by {rule}";
        if (Ruleset.IsOurTable(rule.Table))
            return new ProbeCause($"{text}, as {LegReader.Describe(step.Packet.Flow)}",
                "OverlayNet refuses this packet on purpose: compare its addresses and port with the configuration, and look for NAT");
        var match = Match(step, first, isReply);
        return new ProbeCause(text, Command(rule, place.IsHost && step.Hook == "forward" ? rule.ForwardRemedy(match) : rule.Remedy(match)))
        {
            IsRule = true,
            IsCatchAll = rule.IsCatchAll,
            IsAllowlist = (step.Packet.Flow.IsIcmp && IcmpMatch().IsMatch(rule.Text))
                || (!isReply && (rule.IsDeliberate || IsAllowlist(rule, step, first))),
        };
    }

    private bool IsAllowlist(Refusal rule, TraceStep step, TraceStep first)
    {
        var (flow, input, output) = step.Packet;
        var packet = new FilteredPacket(flow.Source, flow.Destination, flow.Protocol, flow.SourcePort, flow.DestinationPort,
            input == 0 ? null : reading.NameOf(input), output == 0 ? null : reading.NameOf(output))
        { Translated = !flow.Destination.Equals(first.Packet.Flow.Destination) };
        try
        {
            return _ruleset.Value is { } rules && (ObjectNames.IsTransit(flow.Source) || first.Hook == "output"
                ? Allowlist.IsForDestinations(rules, rule, packet, step.Hook)
                : Allowlist.IsForClients(rules, rule, packet, place.IsHost ? HostLinks.Uplinks(reading, except: input) : [],
                    HostLinks.InnerSubnets(reading), step.Hook));
        }
        catch (Exception e) when (Ruleset.IsMalformed(e))
        {
            return false;
        }
    }

    /// <summary>The traffic that the probe stands for, in nft's words.</summary>
    private string Match(TraceStep step, TraceStep first, bool isReply)
    {
        var (flow, input, output) = step.Packet;
        var isToServer = !isReply || flow.DestinationPort < flow.SourcePort;
        var port = isToServer ? $"dport {Text.Number(flow.DestinationPort)}" : $"sport {Text.Number(flow.SourcePort)}";
        return ObjectNames.IsTransit(flow.Source) && input != 0 ? $"iifname \"{reading.NameOf(input)}\""
            : ObjectNames.IsTransit(flow.Destination) && output != 0 ? $"oifname \"{reading.NameOf(output)}\""
            // The port after NAT is internal, and may change.
            : !isReply && !flow.IsIcmp && flow.DestinationPort != first.Packet.Flow.DestinationPort
                ? $"meta l4proto {Text.Number(flow.Protocol)} ct original proto-dst {Text.Number(first.Packet.Flow.DestinationPort)}"
            : flow.Protocol switch
            {
                FilteredPacket.Tcp => $"tcp {port}",
                FilteredPacket.Udp => $"udp {port}",
                var number => $"meta l4proto {Text.Number(number)}",
            };
    }

    // A container may name its own tables and comment its own rules, and must not write commands for the operator.
    private string Command(Refusal rule, string remedy) =>
        !NeededRules.IsPlain(rule.Table + rule.Chain) || (rule.Legacy && rule.Text.AsSpan().ContainsAny("$`;|&<>()"))
            ? "change that rule so that it lets this traffic pass"
            : (remedy.Split(' ')[0] is "nft" or "iptables-legacy" or "ip6tables-legacy" ? place.Enter : "") + remedy;

    private static bool IsForeign(TraceStep step) => step.Event.Rule is not null && !Ruleset.IsOurTable(step.Event.Table.Name);

    private Refusal RuleOf(TraceStep step)
    {
        var (family, table, handle) = (NfTable.Keyword(step.Event.Table.Family), step.Event.Table.Name, (long?)step.Event.Rule);
        var chain = _ruleset.Value?.Find(family, table, step.Event.Chain, legacy: false);
        var rule = chain?.Rules.Find(one => one.Handle == handle);
        var text = handle is { } known ? rule?.Listed ?? _texts.Value.Find(family, table, known) ?? "(not listed)" : "policy drop";
        return new Refusal(family, table, step.Event.Chain, handle, text)
        {
            IsCatchAll = handle is null || rule?.IsCatchAll == true,
            Frontend = chain is null ? null : _ruleset.Value!.FrontendOf(chain),
        };
    }

    private List<Refusal> Counted(TraceStep step, params string[] targets) =>
    [
        .. from rule in LegacyCounters.At(legacy, step.Packet.Flow.Source.AddressFamily == AddressFamily.InterNetwork ? "ip"
            : "ip6", step.Hook)
           where targets.Contains(rule.Target)
           let chain = _ruleset.Value?.Find(rule.Family, rule.Table, rule.Chain, legacy: true)
           let isPolicy = rule.Specification.Length == 0
           select new Refusal(rule.Family, rule.Table, rule.Chain, isPolicy ? null : 0, isPolicy ? "policy drop" : rule.Specification, true)
           {
               IsCatchAll = isPolicy || chain?.Rules.Find(one => one.Legacy == rule.Specification)?.IsCatchAll == true,
               Frontend = chain is null ? null : _ruleset.Value!.FrontendOf(chain),
           },
    ];

    [GeneratedRegex(@"(^| |--)notrack( |$)", RegexOptions.IgnoreCase)]
    private static partial Regex NoTrack();

    // Not the type of a reject.
    [GeneratedRegex("(?<!with )icmp")]
    private static partial Regex IcmpMatch();

    [GeneratedRegex(" ([sd]addr|dport) set ")]
    private static partial Regex Rewrite();

    [GeneratedRegex(@"(?<!-m) set |\b(tproxy|snat|masquerade to) |--to-ports|-j (SNAT|MARK|CONNMARK|TPROXY|TTL|HL|CT) ")]
    private static partial Regex Change();
}
