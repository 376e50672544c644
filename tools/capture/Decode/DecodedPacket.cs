using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Kernel;

namespace OverlayNet.Tools.Capture.Decode;

/// <summary>
/// A frame taken apart as far as it goes. Layers that are not there are null; <see cref="Inner"/> is what a VXLAN frame
/// or an ICMP error carries. Addresses are values, numbers are in host order.
/// </summary>
internal sealed class DecodedPacket
{
    /// <summary>Nanoseconds since 1970, UTC; 0 for what is inside another packet.</summary>
    public long TimeNs { get; init; }

    /// <summary>Where it was seen: the capture interface's name.</summary>
    public string Point { get; init; } = "";

    /// <summary>Octets on the wire; more than were captured when a snap length cut it.</summary>
    public int Length { get; init; }

    /// <summary>Where this layer's captured bytes start and end in the outermost frame.</summary>
    public int Start { get; init; }

    /// <inheritdoc cref="Start"/>
    public int End { get; init; }

    /// <summary>Where the IP or ARP header, and the header after it, start in the outermost frame.</summary>
    public int NetworkStart { get; set; }

    /// <inheritdoc cref="NetworkStart"/>
    public int TransportStart { get; set; }

    /// <summary>Tells apart the interfaces and directions of a capture on 'any', as far as its header does; 0 for other captures.</summary>
    public int CookedPlace { get; set; }

    /// <summary>Of a capture on 'any': whether the host sent it.</summary>
    public bool? IsCookedOutgoing { get; set; }

    public EthernetHeader? Ethernet { get; set; }
    public ArpMessage? Arp { get; set; }
    public IpHeader? Ip { get; set; }
    public TcpHeader? Tcp { get; set; }
    public UdpHeader? Udp { get; set; }
    public IcmpMessage? Icmp { get; set; }
    public VxlanHeader? Vxlan { get; set; }
    public VrrpMessage? Vrrp { get; set; }
    public DnsMessage? Dns { get; set; }
    public DecodedPacket? Inner { get; set; }

    /// <summary>The first line of a TCP payload that looks like HTTP/1.</summary>
    public string? HttpLine { get; set; }

    /// <summary>What cannot be read, and why; null when everything that is known was well-formed.</summary>
    public string? Malformed { get; set; }

    /// <summary>The number of a link type that this program does not read: nothing of the frame is known, and nobody is to blame for
    /// it.</summary>
    public int? UnknownLink { get; set; }

    /// <summary>The snap length cut it: what is missing is no fault of the sender.</summary>
    public bool Cut { get; set; }

    /// <summary>The frame inside a VXLAN packet, or else the packet itself.</summary>
    public DecodedPacket Decapsulated => Vxlan is not null && Inner is not null ? Inner : this;

    /// <summary>The snap length cut it before the end of the headers that filters and findings need.</summary>
    public bool LacksHeaders => Cut && Arp is null && (Ip is null || (Vxlan is not null && Inner is null)
        || (Ip is { FragmentOffset: 0, Protocol: IpDecoder.Tcp or IpDecoder.Udp } && Tcp is null && Udp is null));

    /// <summary>The start of the packet that an ICMP error is about.</summary>
    public DecodedPacket? Quoted => Icmp is null ? null : Inner;

    /// <summary>Null without a TCP or UDP header.</summary>
    public Flow? Flow => field ??=
        Tcp is { } tcp ? new Flow(PortProtocol.Tcp, new(Ip!.Source, tcp.SourcePort), new(Ip.Destination, tcp.DestinationPort))
        : Udp is { } udp ? new Flow(PortProtocol.Udp, new(Ip!.Source, udp.SourcePort), new(Ip.Destination, udp.DestinationPort))
        : null;

    /// <summary>The packet and what it carries, from the outside in.</summary>
    public IEnumerable<DecodedPacket> Layers()
    {
        for (var packet = this; packet is not null; packet = packet.Inner)
            yield return packet;
    }
}

/// <param name="Vlan">802.1Q tag's id; null when untagged.</param>
internal sealed record EthernetHeader(MacAddress Source, MacAddress Destination, ushort Type, int? Vlan);

/// <summary>RFC 826.</summary>
internal sealed record ArpMessage(int Operation, MacAddress SenderMac, IPAddress Sender, MacAddress TargetMac, IPAddress Target)
{
    public const int Request = 1, Reply = 2;

    /// <summary>Announces its own address (RFC 5227 section 3), as a request or as a reply.</summary>
    public bool Gratuitous => Sender.Equals(Target);
}

/// <param name="Protocol">The upper protocol, IPv6 extension headers passed over.</param>
/// <param name="ChecksumRight">Null for IPv6 and where the header is not all there.</param>
/// <param name="FragmentOffset">In octets.</param>
internal sealed record IpHeader(
    IPAddress Source, IPAddress Destination, byte Protocol, int HopLimit, int TotalLength,
    bool DontFragment, bool MoreFragments, int FragmentOffset, int Identification, bool? ChecksumRight)
{
    public bool Fragment => MoreFragments || FragmentOffset > 0;
}

/// <summary>How a transport checksum looks in a capture.</summary>
internal enum ChecksumState
{
    /// <summary>A fragment, a cut packet, or none was given (RFC 768; VXLAN over IPv4 does so).</summary>
    Unknown,
    Right,

    /// <summary>Only the pseudo-header is summed: the sender's card, or a veth, is to complete it. Not damage.</summary>
    Offloaded,
    Wrong,
}

[Flags]
internal enum TcpFlags : byte
{
    Fin = 1,
    Syn = 2,
    Rst = 4,
    Psh = 8,
    Ack = 16,
    Urg = 32,
}

/// <param name="PayloadLength">On the wire, however much was captured.</param>
/// <param name="Timestamp">The sender's clock (TSval, RFC 7323), if that option was captured.</param>
internal sealed record TcpHeader(int SourcePort, int DestinationPort, uint Sequence, uint Acknowledgement, TcpFlags Flags,
    int PayloadLength, ChecksumState Checksum, uint? Timestamp)
{
    /// <summary>The start of the first SACK block.</summary>
    public uint? SelectiveAck { get; init; }

    /// <summary>Its sender has received a segment twice (RFC 2883).</summary>
    public bool ReportsDuplicate => (int?)(SelectiveAck - Acknowledgement) < 0;

    /// <summary>A client's SYN.</summary>
    public bool Opens => (Flags & (TcpFlags.Syn | TcpFlags.Ack)) == TcpFlags.Syn;
}

internal sealed record UdpHeader(int SourcePort, int DestinationPort, int PayloadLength, ChecksumState Checksum);

/// <summary>ICMP (RFC 792) or ICMPv6 (RFC 4443, RFC 4861).</summary>
/// <param name="Mtu">Of "fragmentation needed" and "packet too big".</param>
/// <param name="Target">Of a neighbour solicitation or advertisement.</param>
/// <param name="LinkAddress">The link-layer address option of a solicitation or advertisement.</param>
internal sealed record IcmpMessage(bool V6, int Type, int Code, int? Identifier, int? Sequence, int? Mtu, IPAddress? Target,
    MacAddress? LinkAddress, ChecksumState Checksum)
{
    public const int Echo4 = 8, EchoReply4 = 0, Unreachable4 = 3, FragmentationNeeded = 4, TimeExceeded4 = 11;
    public const int Unreachable6 = 1, TooBig6 = 2, TimeExceeded6 = 3, Echo6 = 128, EchoReply6 = 129, Solicitation = 135,
        Advertisement = 136;

    public bool TooBig => V6 ? Type == TooBig6 : Type == Unreachable4 && Code == FragmentationNeeded;
    public bool EchoRequest => Type == (V6 ? Echo6 : Echo4);
    public bool EchoReply => Type == (V6 ? EchoReply6 : EchoReply4);
    public bool Unreachable => Type == (V6 ? Unreachable6 : Unreachable4) && !TooBig;
    public bool TimeExceeded => Type == (V6 ? TimeExceeded6 : TimeExceeded4);
    public bool NeighbourSolicitation => V6 && Type == Solicitation;
    public bool NeighbourAdvertisement => V6 && Type == Advertisement;
}

/// <summary>RFC 7348 section 5.</summary>
internal sealed record VxlanHeader(int Vni);

/// <summary>What protocol 112 carries: an advertisement, or the reason why it is none.</summary>
/// <param name="ChecksumMode">"message", "pseudo-header", or "" where the packet could not be read.</param>
/// <param name="Problem">Null when a router with the same settings would accept it.</param>
internal sealed record VrrpMessage(
    int Version, int VirtualRouterId, int Priority, int IntervalCs, IReadOnlyList<IPAddress> Addresses, string ChecksumMode, bool Carp,
    string? Problem)
{
    /// <summary>Of version 2 (RFC 2338 section 5.3.6): empty for none; null if it was not captured. Never shown.</summary>
    public string? Password { get; init; }
}

/// <summary>A DNS message: header, first question, and answers as text.</summary>
internal sealed record DnsMessage(
    int Id, bool Response, int Opcode, string Rcode, bool Truncated, bool Authoritative, string Name, string Type,
    IReadOnlyList<string> Answers, int AnswerCount, int AuthorityCount, int AdditionalCount)
{
    /// <summary>In bytes; 0 if its last records cannot be read.</summary>
    public int Length { get; init; }
}
