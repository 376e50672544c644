using System.Net;

namespace OverlayNet.Tools.Diagnosis.Firewall;

/// <summary>Whether a host's rules let VXLAN pass, each way.</summary>
internal static class VxlanFilter
{
    /// <param name="port">UDP port of the tunnels.</param>
    /// <param name="interface">That the packets come in by; null: any.</param>
    /// <param name="tracked">True for WireGuard. VXLAN is exempt from connection tracking, so no rule for state NEW matches it.</param>
    public static Refusal? StopsFrom(Ruleset rules, IPAddress peer, IPAddress self, int port, string? @interface, bool tracked = false) =>
        RulesetWalk.Predict(rules,
            new FilteredPacket(peer, self, FilteredPacket.Udp, FilteredPacket.AnyPort, port, Input: @interface) { State = State(tracked) },
            RulesetWalk.Incoming);

    /// <inheritdoc cref="StopsFrom"/>
    /// <param name="interface">That the packets leave by; null: any.</param>
    public static Refusal? StopsTo(Ruleset rules, IPAddress self, IPAddress peer, int port, string? @interface, bool tracked = false) =>
        RulesetWalk.Predict(rules,
            new FilteredPacket(self, peer, FilteredPacket.Udp, FilteredPacket.AnyPort, port, Output: @interface) { State = State(tracked) },
            RulesetWalk.Outgoing);

    private static string State(bool tracked) => tracked ? "new" : "untracked";
}
