using System.Net;

namespace OverlayNet.Kernel.Netlink;

/// <summary>One direction of a tracked flow.</summary>
/// <param name="Protocol">IPPROTO_*.</param>
/// <param name="SourcePort">Host byte order; for ICMP the echo id.</param>
/// <param name="DestinationPort">Host byte order; 0 for ICMP.</param>
public readonly record struct FlowTuple(IPAddress Source, IPAddress Destination, byte Protocol, ushort SourcePort, ushort DestinationPort)
{
    internal const byte Udp = 17, Icmp = 1, Icmp6 = 58;

    /// <summary>With <see cref="IcmpCode"/>, what identifies an ICMP flow in place of a destination port.</summary>
    public byte IcmpType { get; init; }
    public byte IcmpCode { get; init; }

    /// <summary>The conntrack zone that only this direction is in; 0: none.</summary>
    public ushort Zone { get; init; }

    internal bool IsIPv6 => Source.AddressFamily == System.Net.Sockets.AddressFamily.InterNetworkV6;

    public bool IsIcmp => Protocol is Icmp or Icmp6;

    /// <summary>The flow has no end of its own: it lasts as long as its client sends.</summary>
    public bool IsConnectionless => Protocol == Udp || IsIcmp;
}

/// <summary>A flow that connection tracking knows.</summary>
/// <param name="Original">As its first packet was sent.</param>
/// <param name="Reply">As answers come: with the destination translated, its source is the real server.</param>
/// <param name="Status">IPS_* bits (linux/netfilter/nf_conntrack_common.h).</param>
/// <param name="TcpState">enum tcp_conntrack; 0 for other protocols.</param>
/// <param name="Id">CTA_ID: tells this flow from a later one with the same tuples.</param>
public sealed record TrackedFlow(FlowTuple Original, FlowTuple Reply, uint Status, byte TcpState, uint Mark, uint Id)
{
    private const uint SeenReply = 1 << 1, SourceTranslated = 1 << 4, DestinationTranslated = 1 << 5;

    // TCP_CONNTRACK_*. In the first two states one side has closed, and the other may still send.
    private const byte FinWait = 4, CloseWait = 5, LastAck = 6, TimeWait = 7, Closed = 8;

    /// <summary>The client sent the first FIN.</summary>
    public bool ClientClosedFirst { get; init; }

    public bool HasReply => (Status & SeenReply) != 0;

    public bool HasDestinationNat => (Status & DestinationTranslated) != 0;

    public bool HasSourceNat => (Status & SourceTranslated) != 0;

    /// <summary>Packets may still follow, so the flow still needs its translation.</summary>
    public bool IsOpen => TcpState is not (TimeWait or Closed);

    /// <summary>The server may still answer, also to a client that has closed its half. Draining waits for these flows.</summary>
    public bool IsLive => TcpState is FinWait or CloseWait ? ClientClosedFirst : IsOpen && TcpState != LastAck;
}

/// <summary>
/// Connection tracking of one network namespace (ctnetlink, linux/netfilter/nfnetlink_conntrack.h). Not thread-safe.
/// </summary>
public sealed class Conntrack(NetlinkSocket socket) : IDisposable
{
    private const ushort Subsystem = 1 << 8;
    private const byte NewFlow = 0, GetFlow = 1, DeleteFlow = 2, GetStatistics = 5;
    private const ushort StatisticsEntries = 1;
    private const ushort TupleOriginal = 1, TupleReply = 2, Status = 3, ProtocolInfo = 4, Timeout = 7, Mark = 8, FlowId = 12, Filter = 25;
    private const ushort FilterOriginal = 1;
    private const uint FilterByProtocol = 1 << 3;

    // Below this, reading all entries is cheaper than the four walks of the kernel's table that filtering takes.
    private const uint MinFilteredEntries = 2048;
    private const ushort TupleIp = 1, TupleProtocol = 2, TupleZone = 3;
    private const ushort SourceIPv4 = 1, DestinationIPv4 = 2, SourceIPv6 = 3, DestinationIPv6 = 4;
    private const ushort ProtocolNumber = 1, PortSource = 2, PortDestination = 3, IcmpId = 4, IcmpType = 5, IcmpCode = 6,
        Icmp6Id = 7, Icmp6Type = 8, Icmp6Code = 9;
    private const ushort InfoTcp = 1, InfoTcpState = 1, InfoTcpFlagsOriginal = 4, InfoTcpFlagsReply = 5;

    // IP_CT_TCP_FLAG_CLOSE_INIT, IP_CT_TCP_FLAG_BE_LIBERAL and TCP_CONNTRACK_ESTABLISHED (linux/netfilter/nf_conntrack_tcp.h).
    private const byte TcpClosedFirst = 0x04, TcpAnyWindow = 0x08, TcpEstablished = 3;

    // IPS_SEEN_REPLY, IPS_ASSURED and IPS_CONFIRMED, and the kernel's default timeout.
    private const uint EstablishedStatus = 0b1110, EstablishedSeconds = 5 * 24 * 3600;

    /// <summary>Opens the connection tracking of a namespace (null: the calling thread's).</summary>
    public static Conntrack Open(NetworkNamespace? netns = null) => new(NetlinkSocket.Open(NetlinkProtocol.Netfilter, netns));

    /// <summary>All flows of the namespace. The kernel walks one table for all namespaces: some milliseconds on a big machine.</summary>
    public List<TrackedFlow> List(NfFamily family = NfFamily.Unspecified) => Count() == 0 ? [] : Dump(family, protocol: null);

    /// <summary>The UDP and ICMP flows. In a busy namespace the kernel leaves out the others (Linux 5.8).</summary>
    public List<TrackedFlow> ListConnectionless() => Count() switch
    {
        0 => [],
        < MinFilteredEntries => Dump(NfFamily.Unspecified, protocol: null).FindAll(flow => flow.Original.IsConnectionless),
        _ =>
        [
            .. Dump(NfFamily.IPv4, FlowTuple.Udp), .. Dump(NfFamily.IPv4, FlowTuple.Icmp),
            .. Dump(NfFamily.IPv6, FlowTuple.Udp), .. Dump(NfFamily.IPv6, FlowTuple.Icmp6),
        ],
    };

    /// <summary>Tracks open TCP connections without translating them. Those that have an entry keep it.</summary>
    /// <exception cref="NetlinkException">The kernel refused.</exception>
    public void AddEstablished(IReadOnlyCollection<FlowTuple> connections)
    {
        if (connections.Count == 0)
            return;
        var pending = new NetlinkMessageWriter([]);
        foreach (var connection in connections)
            WriteEstablished(ref pending, connection);
        SendAll(ref pending, "add conntrack entries", Libc.EEXIST);
    }

    /// <summary>Lets TCP segments outside the window belong to these flows, as nf_conntrack_tcp_be_liberal does for all.</summary>
    /// <exception cref="NetlinkException">The kernel refused.</exception>
    public void AcceptAnyWindow(IReadOnlyCollection<TrackedFlow> flows)
    {
        if (flows.Count == 0)
            return;
        var pending = new NetlinkMessageWriter([]);
        foreach (var flow in flows)
        {
            WriteRequest(ref pending, NewFlow, flow.Original);
            WriteAnyWindow(ref pending, state: null);
        }
        SendAll(ref pending, "change conntrack entries", Libc.ENOENT);
    }

    /// <summary>Forgets a flow: its next packet begins a new one. A flow that is gone already is fine.</summary>
    /// <returns>True when it was there.</returns>
    public bool Delete(TrackedFlow flow)
    {
        var writer = new NetlinkMessageWriter(stackalloc byte[192]);
        WriteDelete(ref writer, flow);
        var result = socket.TryRequest(ref writer);
        if (!result.Ok && result.Errno != Libc.ENOENT)
            throw new NetlinkException($"delete conntrack entry {flow.Original}", result.Errno, result.Detail);
        return result.Ok;
    }

    /// <summary>Forgets many flows, many in flight at a time.</summary>
    /// <returns>How many were there.</returns>
    public int Delete(IReadOnlyCollection<TrackedFlow> flows)
    {
        if (flows.Count == 0)
            return 0;
        var pending = new NetlinkMessageWriter([]);
        foreach (var flow in flows)
            WriteDelete(ref pending, flow);
        return SendAll(ref pending, "delete conntrack entries", Libc.ENOENT);
    }

    /// <returns>The entry that has this tuple in either direction; null: there is none.</returns>
    /// <exception cref="NetlinkException">The kernel refused.</exception>
    public TrackedFlow? Find(FlowTuple tuple)
    {
        var writer = new NetlinkMessageWriter(stackalloc byte[192]);
        WriteRequest(ref writer, GetFlow, tuple);
        try
        {
            return socket.Get(ref writer, Parse, "get a conntrack entry");
        }
        catch (NetlinkException e) when (e.Errno == Libc.ENOENT)
        {
            return null;
        }
    }

    public void Dispose() => socket.Dispose();

    /// <returns>How many requests succeeded.</returns>
    private int SendAll(ref NetlinkMessageWriter requests, string operation, int ignoredErrno)
    {
        var results = socket.Batch(ref requests);
        requests.Dispose();
        foreach (var result in results)
        {
            if (!result.Ok && result.Errno != ignoredErrno)
                throw new NetlinkException(operation, result.Errno, result.Detail);
        }
        return results.Count(result => result.Ok);
    }

    internal static TrackedFlow Parse(in NetlinkMessage message)
    {
        FlowTuple original = default, reply = default;
        uint status = 0, mark = 0, id = 0;
        byte tcpState = 0, tcpFlags = 0;
        foreach (var attribute in message.Attributes<NfHeader>())
        {
            switch (attribute.Type)
            {
                case TupleOriginal:
                    original = ParseTuple(attribute.Nested);
                    break;
                case TupleReply:
                    reply = ParseTuple(attribute.Nested);
                    break;
                case Status:
                    status = attribute.U32BigEndian;
                    break;
                case Mark:
                    mark = attribute.U32BigEndian;
                    break;
                case FlowId:
                    id = attribute.U32BigEndian;
                    break;
                case ProtocolInfo:
                    foreach (var info in attribute.Nested)
                    {
                        if (info.Type == InfoTcp)
                            (tcpState, tcpFlags) = (FirstOctet(info.Nested, InfoTcpState), FirstOctet(info.Nested, InfoTcpFlagsOriginal));
                    }
                    break;
            }
        }
        return new TrackedFlow(original, reply, status, tcpState, mark, id) { ClientClosedFirst = (tcpFlags & TcpClosedFirst) != 0 };
    }

    private List<TrackedFlow> Dump(NfFamily family, byte? protocol)
    {
        var writer = new NetlinkMessageWriter(stackalloc byte[96]);
        writer.Begin(Subsystem | GetFlow, NetlinkFlags.Request);
        writer.Struct(new NfHeader(family, 0, 0));
        if (protocol is { } number)
        {
            var tuple = writer.BeginNest(TupleOriginal);
            var inner = writer.BeginNest(TupleProtocol);
            writer.U8(ProtocolNumber, number);
            writer.EndNest(inner);
            writer.EndNest(tuple);
            var filter = writer.BeginNest(Filter);
            writer.U32(FilterOriginal, FilterByProtocol);
            writer.EndNest(filter);
        }
        var flows = socket.Dump(ref writer, Parse, "list conntrack entries");
        // An older kernel ignores the filter.
        return protocol is null ? flows : flows.FindAll(flow => flow.Original.Protocol == protocol);
    }

    /// <summary>By the namespace's own counter, which needs no walk.</summary>
    private uint Count()
    {
        var writer = new NetlinkMessageWriter(stackalloc byte[32]);
        writer.Begin(Subsystem | GetStatistics, NetlinkFlags.Request);
        writer.Struct(new NfHeader(NfFamily.Unspecified, 0, 0));
        return socket.Get(ref writer, static (in NetlinkMessage message) =>
        {
            foreach (var attribute in message.Attributes<NfHeader>())
            {
                if (attribute.Type == StatisticsEntries)
                    return attribute.U32BigEndian;
            }
            return 1u;
        }, "count conntrack entries");
    }

    private static void WriteDelete(ref NetlinkMessageWriter writer, TrackedFlow flow)
    {
        WriteRequest(ref writer, DeleteFlow, flow.Original);
        // With the id the kernel refuses to delete another flow that took the tuple since we looked.
        writer.U32BigEndian(FlowId, flow.Id);
    }

    private static void WriteEstablished(ref NetlinkMessageWriter writer, FlowTuple flow)
    {
        WriteRequest(ref writer, NewFlow, flow, NetlinkFlags.Create | NetlinkFlags.Exclusive);
        WriteTuple(ref writer, TupleReply, new(flow.Destination, flow.Source, flow.Protocol, flow.DestinationPort, flow.SourcePort));
        writer.U32BigEndian(Status, EstablishedStatus);
        writer.U32BigEndian(Timeout, EstablishedSeconds);
        // Only the handshake shows the window scale.
        WriteAnyWindow(ref writer, TcpEstablished);
    }

    /// <param name="state">Null: it stays.</param>
    private static void WriteAnyWindow(ref NetlinkMessageWriter writer, byte? state)
    {
        var info = writer.BeginNest(ProtocolInfo);
        var tcp = writer.BeginNest(InfoTcp);
        if (state is { } value)
            writer.U8(InfoTcpState, value);
        // Flags and mask.
        writer.Attribute(InfoTcpFlagsOriginal, [TcpAnyWindow, TcpAnyWindow]);
        writer.Attribute(InfoTcpFlagsReply, [TcpAnyWindow, TcpAnyWindow]);
        writer.EndNest(tcp);
        writer.EndNest(info);
    }

    private static void WriteRequest(ref NetlinkMessageWriter writer, byte type, FlowTuple original, NetlinkFlags flags = default)
    {
        writer.Begin((ushort)(Subsystem | type), NetlinkFlags.Request | flags);
        writer.Struct(new NfHeader(original.IsIPv6 ? NfFamily.IPv6 : NfFamily.IPv4, 0, 0));
        WriteTuple(ref writer, TupleOriginal, original);
    }

    private static void WriteTuple(ref NetlinkMessageWriter writer, ushort direction, FlowTuple flow)
    {
        var v6 = flow.IsIPv6;
        var tuple = writer.BeginNest(direction);
        var ip = writer.BeginNest(TupleIp);
        writer.Address(v6 ? SourceIPv6 : SourceIPv4, flow.Source);
        writer.Address(v6 ? DestinationIPv6 : DestinationIPv4, flow.Destination);
        writer.EndNest(ip);
        var protocol = writer.BeginNest(TupleProtocol);
        writer.U8(ProtocolNumber, flow.Protocol);
        if (flow.IsIcmp)
        {
            writer.U16BigEndian(v6 ? Icmp6Id : IcmpId, flow.SourcePort);
            writer.U8(v6 ? Icmp6Type : IcmpType, flow.IcmpType);
            writer.U8(v6 ? Icmp6Code : IcmpCode, flow.IcmpCode);
        }
        else
        {
            writer.U16BigEndian(PortSource, flow.SourcePort);
            writer.U16BigEndian(PortDestination, flow.DestinationPort);
        }
        writer.EndNest(protocol);
        if (flow.Zone != 0)
            writer.U16BigEndian(TupleZone, flow.Zone);
        writer.EndNest(tuple);
    }

    private static FlowTuple ParseTuple(NetlinkAttributes attributes)
    {
        IPAddress source = IPAddress.Any, destination = IPAddress.Any;
        byte protocol = 0, icmpType = 0, icmpCode = 0;
        ushort sourcePort = 0, destinationPort = 0, zone = 0;
        foreach (var part in attributes)
        {
            if (part.Type == TupleZone)
                zone = part.U16BigEndian;
            if (part.Type is not (TupleIp or TupleProtocol))
                continue;
            foreach (var field in part.Nested)
            {
                switch (part.Type, field.Type)
                {
                    case (TupleIp, SourceIPv4 or SourceIPv6):
                        source = field.Address;
                        break;
                    case (TupleIp, DestinationIPv4 or DestinationIPv6):
                        destination = field.Address;
                        break;
                    case (TupleProtocol, ProtocolNumber):
                        protocol = field.U8;
                        break;
                    case (TupleProtocol, PortSource or IcmpId or Icmp6Id):
                        sourcePort = field.U16BigEndian;
                        break;
                    case (TupleProtocol, PortDestination):
                        destinationPort = field.U16BigEndian;
                        break;
                    case (TupleProtocol, IcmpType or Icmp6Type):
                        icmpType = field.U8;
                        break;
                    case (TupleProtocol, IcmpCode or Icmp6Code):
                        icmpCode = field.U8;
                        break;
                }
            }
        }
        return new(source, destination, protocol, sourcePort, destinationPort) { IcmpType = icmpType, IcmpCode = icmpCode, Zone = zone };
    }

    private static byte FirstOctet(NetlinkAttributes attributes, ushort type)
    {
        foreach (var attribute in attributes)
        {
            if (attribute.Type == type)
                return attribute.U8;
        }
        return 0;
    }
}
