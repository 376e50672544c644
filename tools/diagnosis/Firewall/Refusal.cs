using OverlayNet.Contracts;

namespace OverlayNet.Tools.Diagnosis.Firewall;

/// <summary>A rule, or a chain's policy, that stops a packet.</summary>
/// <param name="Text">The rule in nft's words, of the older tables in iptables'.</param>
/// <param name="Handle">Null: the chain's policy.</param>
/// <param name="Legacy">Of the older tables, which have no handles.</param>
internal sealed record Refusal(string Family, string Table, string Chain, long? Handle, string Text, bool Legacy = false)
{
    /// <summary>The rules, in nft's words, that allow egress and published ports of all networks. Our own table narrows them.</summary>
    public static readonly string[] ForwardMatches =
        [$"iifname \"{ObjectNames.TransitPrefix}*\"", $"oifname \"{ObjectNames.TransitPrefix}*\""];

    /// <summary>It is not aimed at this packet: it stops whatever no rule has accepted.</summary>
    public bool IsCatchAll { get; init; }

    /// <summary>It is in a chain that exists for the operator's own restrictions of containers' traffic.</summary>
    public bool IsDeliberate => !IsCatchAll && (Chain is DockerUserRules.Chain or "ufw-user-forward" or "ufw6-user-forward"
        || Chain.StartsWith("ufw-docker", StringComparison.Ordinal));

    /// <summary>ufw or firewalld, if the rule is theirs.</summary>
    public string? Frontend { get; init; }

    /// <summary>It comes from a simulation of the rules. No packet was seen to stop there, so no remedy deletes it.</summary>
    public bool IsPredicted { get; init; }

    /// <summary>The evidence of a finding that rests on a simulation.</summary>
    public string Prediction => $"predicted from the rules, not tested with a packet: {this}";

    /// <summary>The command that deletes the rule.</summary>
    public string Deletion => Legacy ? $"{Program} -t {Table} -D {Chain} {Text} (and remove the rule from the saved rules)"
        : $"nft delete rule {Family} {Table} {Chain} handle {Handle} (and remove the rule from the firewall's configuration)";

    private string Program => Family == "ip6" ? "ip6tables-legacy" : "iptables-legacy";

    private string FrontendRemedy =>
        $"overlaynet firewall show --format {Frontend} | sh (the rules are permanent and cover future networks)";

    public override string ToString() => Legacy ? $"chain {Chain} of table {Table} ({Program}): {Text}"
        : Handle is { } handle ? $"chain {Chain} of table {Family} {Table}, handle {Output.Text.Number(handle)}: {Text}"
        : $"chain {Chain} of table {Family} {Table}: {Text}";

    /// <summary>What undoes it.</summary>
    /// <param name="accept">What has to be let through, in nft's words.</param>
    public string Remedy(string accept) => (Legacy, Handle) switch
    {
        _ when IsCatchAll && Frontend is not null => FrontendRemedy,
        (_, not null) when !IsCatchAll && !IsPredicted => $"{Deletion}, or insert a rule that accepts '{accept}' before that rule",
        (true, not null) => $"insert a rule that accepts '{accept}' before the blocking rule " +
            $"({Program} -t {Table} -I {Chain} ...), and save the rules",
        (true, null) => $"{Program} -t {Table} -P {Chain} ACCEPT, or add a rule that accepts '{accept}' to that chain",
        _ => $"nft insert rule {Family} {Table} {Chain} {Position}{accept} accept (and add the rule to the firewall's configuration)",
    };

    /// <summary>What undoes it for forwarded traffic: for a catch-all, one change that covers every network and both directions.</summary>
    /// <inheritdoc cref="Remedy"/>
    public string ForwardRemedy(string accept) => this switch
    {
        { IsCatchAll: false } => Remedy(accept),
        { Frontend: "firewalld" } => FrontendRemedy,
        { Legacy: true } or { Frontend: "ufw" } or { Table: "filter", Chain: "FORWARD", Family: "ip" or "ip6" } =>
            "check that the daemon is running ('overlaynet status'); it adds its accept rules to iptables within seconds",
        _ => string.Join(" && ", ForwardMatches.Select(
                match => $"nft {(Handle is null ? "add" : "insert")} rule {Family} {Table} {Chain} {Position}'{match} accept'")) +
            $" (and put these two rules {(Handle is null ? "at the end" : "before the last rule")} of chain {Chain} " +
            "in /etc/nftables.conf to make them permanent; they cover future networks)",
    };

    private string Position => Handle is { } handle ? $"position {Output.Text.Number(handle)} " : "";
}
