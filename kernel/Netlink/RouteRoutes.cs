using System.Net;
using System.Net.Sockets;

namespace OverlayNet.Kernel.Netlink;

/// <summary>RTN_* (linux/rtnetlink.h).</summary>
public enum RouteType : byte
{
    Unspecified = 0,
    Unicast = 1,
    Local = 2,
    Broadcast = 3,
    Anycast = 4,
    Multicast = 5,
    Blackhole = 6,
    Unreachable = 7,
    Prohibit = 8,
    Throw = 9,
}

/// <summary>A route.</summary>
public sealed record Route
{
    /// <summary>RT_TABLE_MAIN and RT_TABLE_LOCAL (linux/rtnetlink.h).</summary>
    public const uint MainTable = 254, LocalTable = 255;

    public required IPNetwork Destination { get; init; }
    public IPAddress? Gateway { get; init; }

    /// <summary>Index of the link; 0: none (or several next hops).</summary>
    public int Interface { get; init; }

    /// <summary>The source address of what this host originates to there.</summary>
    public IPAddress? Source { get; init; }

    /// <summary>RT_TABLE_*: 254 main, 255 local.</summary>
    public uint Table { get; init; } = MainTable;

    /// <summary>Lower wins. IPv6 has 1024 where none is asked for.</summary>
    public uint? Metric { get; init; }
    public RouteType Type { get; init; } = RouteType.Unicast;

    /// <summary>RT_SCOPE_*: null: link without a gateway, universe with one.</summary>
    public byte? Scope { get; init; }

    /// <summary>RTPROT_*, who made it: 2 kernel, 4 administrator.</summary>
    public byte Protocol { get; init; } = 4;

    /// <summary>Bytes; null: the link's.</summary>
    public int? Mtu { get; init; }

    /// <summary>RTNH_F_ONLINK: the gateway is taken to be on the link although no prefix says so.</summary>
    public bool OnLink { get; init; }

    public override string ToString() =>
        $"{Destination}{(Gateway is null ? "" : $" via {Gateway}")}{(Interface == 0 ? "" : $" on interface index {Interface}")}" +
        $"{(Table == MainTable ? "" : $" table {Table}")}";
}

/// <summary>Routes by rtnetlink (linux/rtnetlink.h), both families.</summary>
public sealed class RouteRoutes(NetlinkSocket socket)
{
    private const ushort AttrDestination = 1, AttrInterface = 4,
        AttrGateway = 5, AttrPriority = 6, AttrPreferredSource = 7, AttrMetrics = 8, AttrMultipath = 9, AttrTable = 15, AttrVia = 18;
    private const ushort AttrSource = 2, AttrInput = 3, AttrMark = 16, AttrProtocol = 27, AttrSourcePort = 28, AttrDestinationPort = 29;
    private const ushort MetricMtu = 2;
    private const uint OnLinkFlag = 4, ClonedFlag = 0x200, LookupTableFlag = 0x1000, MatchFlag = 0x2000;

    // RT_TABLE_COMPAT: the number is in the attribute only.
    private const byte TableCompat = 252;
    private const byte ScopeUniverse = 0, ScopeLink = 253, ScopeHost = 254;

    // Asked for a family that it lacks, the kernel lists the routes of all others.
    private static readonly int[] Families =
        [.. RouteRules.Families.Select(family => family == AddressFamily.InterNetworkV6 ? Libc.AF_INET6 : Libc.AF_INET)];

    /// <summary>All routes of all tables; the exceptions the kernel learnt (path MTU) are left out.</summary>
    /// <exception cref="NetlinkException">The kernel refused.</exception>
    /// <param name="interface">Index of the link whose routes are wanted; 0: all.</param>
    public List<Route> Dump(int @interface = 0) => [.. Families.SelectMany(family => Dump(family, @interface))];

    /// <summary>The default routes of all tables. One with several next hops is listed once for each.</summary>
    /// <exception cref="NetlinkException">The kernel refused.</exception>
    /// <param name="wholeTables">Tables of which all routes are wanted too.</param>
    public List<Route> Defaults(IReadOnlySet<uint> wholeTables) => [.. Families.SelectMany(family =>
    {
        var writer = new NetlinkMessageWriter(stackalloc byte[64]);
        writer.Begin(RouteMessageType.GetRoute, NetlinkFlags.Request);
        writer.Struct(new RouteHeader { Family = (byte)family });
        return socket.Dump(ref writer, (in NetlinkMessage message) => message.Header<RouteHeader>().DestinationLength == 0
            || (wholeTables.Count > 0 && wholeTables.Contains(Parse(message).Table)) ? NextHops(message) : [], "list default routes")
            .SelectMany(hops => hops);
    })];

    /// <summary>The route that a packet takes, with policy rules applied, as <c>ip route get fibmatch</c> shows it.</summary>
    /// <param name="input">Index of the interface that it arrives on; 0: this host sends it.</param>
    /// <exception cref="NetlinkException">The packet cannot be routed.</exception>
    public Route Lookup(FlowTuple flow, int input = 0, uint mark = 0) => Match(flow, input, mark)[0];

    /// <summary>The same for a packet that this host sends, once for each next hop. None: the packet cannot be routed.</summary>
    public List<Route> NextHopsOf(FlowTuple flow)
    {
        try
        {
            return Match(flow, input: 0, mark: 0);
        }
        catch (NetlinkException)
        {
            return [];
        }
    }

    private List<Route> Match(FlowTuple flow, int input, uint mark)
    {
        var isIPv4 = flow.Destination.AddressFamily == AddressFamily.InterNetwork;
        var bits = (byte)(isIPv4 ? 32 : 128);
        var writer = new NetlinkMessageWriter(stackalloc byte[160]);
        writer.Begin(RouteMessageType.GetRoute, NetlinkFlags.Request);
        writer.Struct(new RouteHeader
        {
            Family = RouteRequest.Family(flow.Destination),
            DestinationLength = bits,
            SourceLength = bits,
            Flags = isIPv4 ? MatchFlag | LookupTableFlag : MatchFlag,
        });
        writer.Address(AttrDestination, flow.Destination);
        writer.Address(AttrSource, flow.Source);
        writer.U32(AttrMark, mark);
        if (input != 0)
            writer.I32(AttrInput, input);
        if ((ProtocolType)flow.Protocol is ProtocolType.Tcp or ProtocolType.Udp)
        {
            writer.U8(AttrProtocol, flow.Protocol);
            writer.U16BigEndian(AttrSourcePort, flow.SourcePort);
            writer.U16BigEndian(AttrDestinationPort, flow.DestinationPort);
        }
        return socket.Get(ref writer, NextHops, $"look up the route to {flow.Destination}");
    }

    /// <exception cref="NetlinkException">The kernel refused; EEXIST when there is one.</exception>
    public void Add(Route route) => Adding(route).Send(socket);

    /// <exception cref="NetlinkException">The kernel refused.</exception>
    public void Replace(Route route) => Replacing(route).Send(socket);

    /// <exception cref="NetlinkException">The kernel refused; ESRCH when there is none.</exception>
    public void Delete(Route route) => Deleting(route).Send(socket);

    public static RouteRequest Adding(Route route) =>
        Request("add route", route, RouteMessageType.NewRoute, NetlinkFlags.Create | NetlinkFlags.Exclusive);

    public static RouteRequest Replacing(Route route) =>
        Request("replace route", route, RouteMessageType.NewRoute, NetlinkFlags.Create | NetlinkFlags.Replace);

    public static RouteRequest Deleting(Route route) => Request("delete route", route, RouteMessageType.DelRoute, NetlinkFlags.None);

    private List<Route> Dump(int family, int @interface)
    {
        var writer = new NetlinkMessageWriter(stackalloc byte[64]);
        writer.Begin(RouteMessageType.GetRoute, NetlinkFlags.Request);
        writer.Struct(new RouteHeader { Family = (byte)family });
        if (@interface != 0)
            writer.U32(AttrInterface, (uint)@interface);
        var answers = socket.Dump(ref writer, static (in NetlinkMessage message) =>
            (message.Header<RouteHeader>().Flags & ClonedFlag) == 0 ? Parse(message) : null, "list routes");
        return [.. answers.OfType<Route>()];
    }

    private static RouteRequest Request(string verb, Route route, ushort type, NetlinkFlags flags) =>
        new(verb, route, (ref NetlinkMessageWriter writer) =>
        {
            writer.Begin(type, NetlinkFlags.Request | flags);
            writer.Struct(new RouteHeader
            {
                Family = RouteRequest.Family(route.Destination.BaseAddress),
                DestinationLength = (byte)route.Destination.PrefixLength,
                Table = route.Table <= byte.MaxValue ? (byte)route.Table : TableCompat,
                Protocol = route.Protocol,
                Scope = ScopeOf(route),
                Type = (byte)route.Type,
                Flags = route.OnLink ? OnLinkFlag : 0,
            });
            if (route.Destination.PrefixLength > 0)
                writer.Address(AttrDestination, route.Destination.BaseAddress);
            writer.U32(AttrTable, route.Table);
            // RTA_VIA is a family and an address: an IPv4 route with an IPv6 gateway.
            if (route.Gateway is { } gateway && gateway.AddressFamily == route.Destination.BaseAddress.AddressFamily)
                writer.Address(AttrGateway, gateway);
            else if (route.Gateway is { } via)
                writer.Attribute(AttrVia, [.. BitConverter.GetBytes((ushort)RouteRequest.Family(via)), .. via.GetAddressBytes()]);
            if (route.Interface != 0)
                writer.I32(AttrInterface, route.Interface);
            if (route.Source is { } source)
                writer.Address(AttrPreferredSource, source);
            if (route.Metric is { } metric)
                writer.U32(AttrPriority, metric);
            if (route.Mtu is { } mtu)
            {
                var metrics = writer.BeginNest(AttrMetrics);
                writer.I32(MetricMtu, mtu);
                writer.EndNest(metrics);
            }
        });

    private static byte ScopeOf(Route route) => route.Scope ?? route.Type switch
    {
        RouteType.Local => ScopeHost,
        RouteType.Unicast when route.Gateway is null && route.Destination.BaseAddress.AddressFamily == AddressFamily.InterNetwork =>
            ScopeLink,
        _ => ScopeUniverse,
    };

    private static List<Route> NextHops(in NetlinkMessage message)
    {
        const int hopLength = 8;
        var (route, hops) = (Parse(message), new List<Route>());
        foreach (var attribute in message.Attributes<RouteHeader>())
        {
            // struct rtnexthop: length, flags, weight and interface. Its attributes follow, the gateway first.
            for (var rest = attribute.Type == AttrMultipath ? attribute.Payload : []; rest.Length >= hopLength;)
            {
                var hop = rest[..Math.Clamp(BitConverter.ToUInt16(rest), hopLength, rest.Length)];
                var type = hop.Length > hopLength + 4 ? BitConverter.ToUInt16(hop[(hopLength + 2)..]) : 0;
                var skipped = type == AttrVia ? 6 : 4;
                hops.Add(route with
                {
                    Interface = BitConverter.ToInt32(hop[4..]),
                    OnLink = (hop[2] & OnLinkFlag) != 0,
                    Gateway = type is AttrGateway or AttrVia
                        ? new IPAddress(hop.Slice(hopLength + skipped, BitConverter.ToUInt16(hop[hopLength..]) - skipped))
                        : null,
                });
                rest = rest[hop.Length..];
            }
        }
        return hops.Count > 0 ? hops : [route];
    }

    internal static Route Parse(in NetlinkMessage message)
    {
        var header = message.Header<RouteHeader>();
        var destination = header.Family == Libc.AF_INET6 ? IPAddress.IPv6Any : IPAddress.Any;
        var route = new Route
        {
            Destination = default,
            Table = header.Table,
            Type = (RouteType)header.Type,
            Scope = header.Scope,
            Protocol = header.Protocol,
            OnLink = (header.Flags & OnLinkFlag) != 0,
        };
        foreach (var attribute in message.Attributes<RouteHeader>())
        {
            switch (attribute.Type)
            {
                case AttrDestination:
                    destination = attribute.Address;
                    break;
                case AttrInterface:
                    route = route with { Interface = attribute.I32 };
                    break;
                case AttrGateway:
                    route = route with { Gateway = attribute.Address };
                    break;
                case AttrVia when attribute.Payload.Length is 2 + 4 or 2 + 16:
                    route = route with { Gateway = new IPAddress(attribute.Payload[2..]) };
                    break;
                case AttrPriority:
                    route = route with { Metric = attribute.U32 };
                    break;
                case AttrPreferredSource:
                    route = route with { Source = attribute.Address };
                    break;
                case AttrTable:
                    route = route with { Table = attribute.U32 };
                    break;
                case AttrMetrics:
                    foreach (var metric in attribute.Nested)
                    {
                        if (metric.Type == MetricMtu)
                            route = route with { Mtu = metric.I32 };
                    }
                    break;
            }
        }
        return route with { Destination = NetworkPrefix.Containing(destination, header.DestinationLength) };
    }
}
