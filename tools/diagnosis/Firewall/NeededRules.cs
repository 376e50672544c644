using System.Net;
using System.Net.Sockets;
using OverlayNet.Contracts;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Diagnosis.Firewall;

/// <summary>The rules that a node needs in the operator's firewall, in that firewall's own language. Pure.</summary>
/// <remarks>Each takes the sources that may use the cluster's own ports; none: any.</remarks>
internal static class NeededRules
{
    private const string Zone = "overlaynet", Policy = "overlaynet-egress";
    private const string NatTable = "inet keep_nat";
    private const string Discovery = "icmpv6 type { nd-neighbor-solicit, nd-neighbor-advert }";

    /// <summary>A file for <c>nft -f</c> or <c>include</c>, which adds to the chains that drop by default.</summary>
    /// <param name="ruleset">The host's; null: it cannot be read, and Debian's names are assumed.</param>
    public static IEnumerable<string> Nft(FirewallReport needs, IReadOnlyList<IPNetwork> sources, Ruleset? ruleset) =>
    [
        "# OverlayNet: put this at the end of /etc/nftables.conf, then run 'systemctl reload nftables'.",
        .. NftChains(ruleset, "input", family =>
        [
            .. from port in needs.Ports
               from source in port.ClusterOnly && sources.Count > 0 ? NftSources(sources, family) : [""]
               select (LinkOf(needs, port) is { } link ? $"iifname \"{link}\" " : "") +
                   $"{source}{port.Protocol} dport {Text.Number(port.Port)} accept comment \"OverlayNet: {port.Purpose}\"",
            "meta l4proto 112 accept comment \"OverlayNet: VRRP\"",
            .. from address in needs.ResolverAddresses
               let header = address.Contains(':') ? "ip6" : "ip"
               where family == "inet" || family == header
               select $"{header} daddr {address} meta l4proto {{ tcp, udp }} th dport 53 accept comment \"OverlayNet: DNS\"",
            .. family == "ip" ? Array.Empty<string>() : [$"{Refusal.ForwardMatches[0]} {Discovery} accept comment \"OverlayNet: IPv6\""],
        ]),
        .. NftChains(ruleset, "forward", _ =>
            [.. Refusal.ForwardMatches.Select(match => $"{match} accept comment \"OverlayNet: egress and published ports\"")]),
        // The kernel translates packets only while some NAT chain exists, and tracks them only while some rule needs that. Until the
        // daemon has restored its tables, the host would answer the packets of open connections with a reset.
        "# Keeps open connections translated during 'flush ruleset'.",
        $"add table {NatTable}",
        $"add chain {NatTable} keep {{ type nat hook postrouting priority 200; }}",
        $"flush chain {NatTable} keep",
        $"add rule {NatTable} keep ct state new accept comment \"OverlayNet: open connections\"",
    ];

    /// <summary>Shell commands.</summary>
    public static IEnumerable<string> Ufw(FirewallReport needs, IReadOnlyList<IPNetwork> sources) =>
    [
        "# OverlayNet: run as root. Egress and published ports need no rules.",
        .. from port in needs.Ports
           from source in sources.Where(_ => port.ClusterOnly).Select(source => $"from {source} ").DefaultIfEmpty("")
           select $"ufw allow in {(LinkOf(needs, port) is { } link ? $"on {link} " : "")}{source}to any " +
               $"port {Text.Number(port.Port)} proto {port.Protocol} comment 'OverlayNet: {port.Purpose}'",
        .. needs.ResolverAddresses.Where(address => !address.Contains(':'))
            .Select(address => $"ufw allow in to {address} port 53 comment 'OverlayNet: DNS'"),
        "# Before ufw 0.36.2 only multicast VRRP can be allowed.",
        "ufw allow in to any proto vrrp comment 'OverlayNet: VRRP' || ufw allow in to 224.0.0.18 comment 'OverlayNet: VRRP'",
    ];

    /// <summary>Shell commands. They also create the zone and the policy, which the package ships.</summary>
    public static IEnumerable<string> Firewalld(FirewallReport needs, IReadOnlyList<IPNetwork> sources)
    {
        const string permanent = "firewall-cmd -q --permanent";
        var limited = needs.Ports.Where(port => port.ClusterOnly && sources.Count > 0).ToList();
        var open = needs.Ports.Except(limited).Select(port => $" --add-port={Text.Number(port.Port)}/{port.Protocol}");
        return
        [
            "# OverlayNet: run as root. The zone and the policy allow egress from every network.",
            $"firewall-cmd --permanent --info-zone={Zone} >/dev/null 2>&1 || {permanent} --new-zone={Zone}",
            $"{permanent} --zone={Zone} --add-interface={ObjectNames.TransitPrefix}+",
            $"firewall-cmd --permanent --info-policy={Policy} >/dev/null 2>&1 || {permanent} --new-policy={Policy}",
            $"{permanent} --policy={Policy} --add-ingress-zone={Zone}",
            $"{permanent} --policy={Policy} --add-egress-zone=ANY",
            $"{permanent} --policy={Policy} --set-priority=30000",
            $"{permanent} --policy={Policy} --set-target=ACCEPT",
            "# Open the ports that other nodes connect to.",
            needs.ClusterInterface is { } link && IsPlain(link)
                ? $"zone=$(firewall-cmd --get-zone-of-interface={link} 2>/dev/null) || zone=$(firewall-cmd --get-default-zone)"
                : "zone=$(firewall-cmd --get-default-zone)",
            .. open.Any() ? [$"{permanent} --zone=\"$zone\"{string.Concat(open)}"] : Array.Empty<string>(),
            .. sources.Select(source => $"{permanent} --zone=\"$zone\"" + string.Concat(limited.Select(port =>
                $" --add-rich-rule='rule family={(IsIPv6(source) ? "ipv6" : "ipv4")} source address={source} " +
                $"port port={Text.Number(port.Port)} protocol={port.Protocol} accept'"))),
            $"{permanent} --zone=\"$zone\" --add-protocol=vrrp",
            "firewall-cmd -q --reload",
        ];
    }

    private static IEnumerable<string> NftSources(IEnumerable<IPNetwork> sources, string family) =>
        from same in sources.GroupBy(source => IsIPv6(source) ? "ip6" : "ip")
        where family == "inet" || family == same.Key
        select $"{same.Key} saddr {{ {string.Join(", ", same)} }} ";

    private static bool IsIPv6(IPNetwork source) => source.BaseAddress.AddressFamily == AddressFamily.InterNetworkV6;

    private static IEnumerable<string> NftChains(Ruleset? ruleset, string hook, Func<string, string[]> rulesOf)
    {
        var chains = ruleset?.OperatorChains(hook).Where(chain => IsPlain(chain.Table) && IsPlain(chain.Name)).ToList() ?? [];
        var dropping = chains.FindAll(chain => chain.DropsByPolicy || chain.Rules.Exists(rule => rule.IsCatchAll));
        foreach (var chain in dropping.DefaultIfEmpty(
            chains.FirstOrDefault() ?? new Ruleset.Chain("inet", "filter", hook, hook, 0, false, [])))
        {
            var (name, last) = ($"{chain.Family} {chain.Table} {chain.Name}", chain.Rules.FindIndex(rule => rule.IsCatchAll));
            // The index counts the file's own rules, not those that an earlier copy of this text has added.
            var own = chain.Rules.Take(last).Count(rule => rule.Comment?.StartsWith("OverlayNet: ", StringComparison.Ordinal) != true);
            if (last < 0)
                yield return $"add table {chain.Family} {chain.Table}\nadd chain {name}";
            foreach (var (index, rule) in rulesOf(chain.Family).Index())
                yield return last < 0 ? $"add rule {name} {rule}" : $"insert rule {name} index {Text.Number(own + index)} {rule}";
        }
    }

    private static string? LinkOf(FirewallReport needs, FirewallPort port) =>
        port.ClusterOnly && needs.ClusterInterface is { } link && IsPlain(link) ? link : null;

    /// <summary>A name that needs no quoting, in a shell or in nft.</summary>
    public static bool IsPlain(string name) => name.All(letter => char.IsAsciiLetterOrDigit(letter) || letter is '.' or '-' or '_');
}
