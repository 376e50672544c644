namespace OverlayNet.Tools.Diagnosis.Firewall;

/// <summary>A rule's comparison of an address or port, prepared for a binary search.</summary>
/// <param name="Position">Among the rule's statements.</param>
/// <param name="Header">ip, ip6, tcp, udp or th.</param>
internal sealed record FieldList(int Position, string Header, bool IsNegated, NumberRanges Values)
{
    public bool AppliesTo(FilteredPacket packet) => Header switch
    {
        "ip" or "ip6" => packet.IPv6 == (Header == "ip6"),
        _ => (packet.Protocol, Header) is (FilteredPacket.Tcp, "tcp" or "th") or (FilteredPacket.Udp, "udp" or "th"),
    };

    public bool Matches(FilteredPacket packet, UInt128 value) => AppliesTo(packet) && Values.Find(value).IsListed != IsNegated;
}

/// <summary>A rule with those comparisons of the client's address and the server's address and port that could be prepared.</summary>
internal sealed record ListedRule(Ruleset.Rule Rule, FieldList? Clients, FieldList? Servers, FieldList? Ports)
{
    public bool IsListed(int position) => position == Clients?.Position || position == Servers?.Position || position == Ports?.Position;
}
