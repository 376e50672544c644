using OverlayNet.Contracts;
using OverlayNet.Tools.Diagnosis.Readings;

namespace OverlayNet.Tools.Diagnosis;

/// <summary>Which finding explains another one, and what a person wants to read first. Pure.</summary>
internal static class Causes
{
    // What users meet, before what an operator finds behind it.
    private static readonly string[] UsersSide = ["service.", "backend.", "client.", "published.", "vip.", "dns.", "outside."];

    /// <summary>Without the findings that others explain: errors first, of these what users meet.</summary>
    public static IReadOnlyList<Diagnosed> Order(IReadOnlyList<Diagnosed> found) =>
    [
        .. found.Where(symptom => !found.Any(cause => Explains(cause.Finding, symptom.Finding)))
            .OrderBy(diagnosed => diagnosed.Finding.Severity == "error" ? 0 : 1)
            .ThenBy(diagnosed => Place(diagnosed.Finding)),
    ];

    /// <summary>Whether another finding may explain this one, so that it can be judged only when all are known.</summary>
    public static bool MayBeExplained(Finding finding) =>
        finding.Check is "vxlan.path" or "outside.lost" or "node.silent" or "node.lag" or "registry.lag" or "desired-state.overlay"
            or "endpoint.ghost" or "endpoint.lookup" or "api.path" or "vxlan.mtu" or "vxlan.checksum" or "published.filtered"
            or "client.connect" or "vip.gateway" or "service.path" or "vip.silent"
            || (finding.Check is "link.down" or "link.missing" && IsTunnel(finding));

    private static bool Explains(Finding cause, Finding symptom) => symptom.Check switch
    {
        // "NETWORK to NODE".
        "vxlan.path" => cause.Check == "vxlan.port"
            || (cause.Check is "firewall.vxlan" or "firewall.tunnel" or "host.rp-filter" or "host.route"
                && Names(cause, NodeOf(symptom))),
        "service.path" => cause.Check is "vxlan.path" or "vxlan.port" or "firewall.vxlan" or "firewall.tunnel",
        "api.path" => cause.Check is "host.rp-filter" or "host.route" && Names(cause, NodeOf(symptom)),
        "vxlan.mtu" or "vxlan.checksum" => cause.Check == "vxlan.loss" && NodeOf(cause) == NodeOf(symptom),
        "published.filtered" => cause.Check is "node.silent" or "host.route" && Names(symptom, cause.Object),
        "link.down" or "link.missing" => cause.Check == "vxlan.port" && IsTunnel(symptom),
        // A tunnel that cannot come up takes no entries either.
        "registry.lag" or "desired-state.overlay" when cause.Check == "vxlan.port" => Names(cause, symptom.Object),
        "registry.lag" => cause.Check == "firewall.api" && symptom.Message.StartsWith("no manager", StringComparison.Ordinal),
        "node.silent" or "node.lag" => cause.Check is "firewall.api" or "host.rp-filter" or "host.route" && Names(cause, symptom.Object),
        "endpoint.ghost" => cause.Check == "withdrawals.pending" && Names(cause, symptom.Object),
        "endpoint.lookup" =>
            cause.Check == "dns.silent" || (cause.Check is "endpoint.route" or "dns.redirect" or "link.down" or "address.missing"
            && cause.Object == symptom.Object),
        "client.connect" => cause.Check == "vxlan.loss"
            || (cause.Check is "endpoint.route" or "link.down" or "link.unplugged" && cause.Object == symptom.Object),
        "vip.silent" => cause.Check == "firewall.vrrp" || (cause.Check == "vip.unreachable" && cause.Object == symptom.Object),
        "vip.gateway" => cause.Check is "vip.unreachable" or "vip.two-owners" && cause.Object == symptom.Object,
        "outside.lost" => cause is { Check: "host.sysctl" or "firewall.forward" or "nat.missing", Severity: "error" },
        _ => false,
    };

    private static string NodeOf(Finding path) => path.Object[(path.Object.LastIndexOf(' ') + 1)..];

    private static bool IsTunnel(Finding finding) => finding.Object.StartsWith(ObjectNames.Tunnel, StringComparison.Ordinal);

    private static bool Names(Finding cause, string node) => $"{cause.Object} {cause.Message}".Split([' ', ',', ':']).Contains(node);

    private static int Place(Finding finding) =>
        Array.FindIndex(UsersSide, start => finding.Check.StartsWith(start, StringComparison.Ordinal)) is >= 0 and var place
            ? place
            : UsersSide.Length;
}
