using System.Net;
using System.Net.Sockets;

namespace OverlayNet.Kernel.Netlink;

/// <summary>FR_ACT_* (linux/fib_rules.h).</summary>
public enum RuleAction : byte
{
    Unspecified = 0,
    ToTable = 1,
    Goto = 2,
    Nop = 3,
    Blackhole = 6,
    Unreachable = 7,
    Prohibit = 8,
}

/// <summary>A routing policy rule.</summary>
public sealed record RoutingRule
{
    public required AddressFamily Family { get; init; }

    /// <summary>Order of evaluation, lower first.</summary>
    public required uint Priority { get; init; }
    public IPNetwork? Source { get; init; }
    public IPNetwork? Destination { get; init; }

    /// <summary>Name of the link packets come in by.</summary>
    public string? IncomingInterface { get; init; }

    /// <summary>Name of the link a socket is bound to.</summary>
    public string? OutgoingInterface { get; init; }
    public uint? Mark { get; init; }
    public uint? MarkMask { get; init; }

    /// <summary>RT_TABLE_*: 254 main, 255 local.</summary>
    public uint Table { get; init; } = Route.MainTable;
    public RuleAction Action { get; init; } = RuleAction.ToTable;

    /// <summary>Routes with a prefix of this length or a shorter one are passed over; null: none is.</summary>
    public uint? SuppressPrefixLength { get; init; }

    /// <summary>RTPROT_*, who made it; 0: not said.</summary>
    public byte Protocol { get; init; }

    /// <summary>The rule has <c>not</c>. This and the following selectors are only read, never written.</summary>
    public bool IsInverted { get; init; }

    public byte? IpProtocol { get; init; }

    public (uint First, uint Last)? SourcePorts { get; init; }

    public (uint First, uint Last)? DestinationPorts { get; init; }

    public (uint First, uint Last)? Users { get; init; }

    /// <summary>It also selects by TOS, tunnel ID, VRF or flow label.</summary>
    public bool HasOtherSelector { get; init; }

    /// <summary>
    /// It sends all packets, all without a mark, or all for a summary such as 10.0.0.0/8 to a table of its own, as VPNs' rules do.
    /// </summary>
    public bool IsForAllTraffic => IsInverted == Mark.HasValue && (Destination is not { } to || NetworkPrefix.IsSummary(to)) && this is
    {
        Action: RuleAction.ToTable, Table: < 253 or > 255, Source: null, IncomingInterface: null,
        OutgoingInterface: null, IpProtocol: null, SourcePorts: null, DestinationPorts: null, Users: null, HasOtherSelector: false,
    };

    public override string ToString() =>
        $"{Priority}: from {Source?.ToString() ?? "all"} to {Destination?.ToString() ?? "all"} table {Table}";
}

/// <summary>Routing policy rules by rtnetlink (linux/fib_rules.h), both families.</summary>
public sealed class RouteRules(NetlinkSocket socket)
{
    private const ushort AttrDestination = 1, AttrSource = 2, AttrIncoming = 3, AttrPriority = 6, AttrMark = 10,
        AttrSuppressPrefixLength = 14, AttrTable = 15, AttrMask = 16, AttrOutgoing = 17, AttrProtocol = 21;
    private const ushort AttrTunnelId = 12, AttrVrf = 19, AttrUsers = 20, AttrIpProtocol = 22, AttrSourcePorts = 23,
        AttrDestinationPorts = 24, AttrDscp = 25, AttrFlowLabel = 26;
    private const uint InvertFlag = 2;
    private const int EAFNOSUPPORT = 97;

    /// <summary>The address families that this kernel has.</summary>
    public static IReadOnlyList<AddressFamily> Families { get; } =
        Socket.OSSupportsIPv6 ? [AddressFamily.InterNetwork, AddressFamily.InterNetworkV6] : [AddressFamily.InterNetwork];

    /// <exception cref="NetlinkException">The kernel refused.</exception>
    public List<RoutingRule> Dump()
    {
        var rules = Dump(Libc.AF_INET);
        try
        {
            rules.AddRange(Dump(Libc.AF_INET6));
        }
        catch (NetlinkException e) when (e.Errno == EAFNOSUPPORT)
        {
            // The kernel was started without IPv6.
        }
        return rules;
    }

    /// <exception cref="NetlinkException">The kernel refused; EEXIST when there is an equal one.</exception>
    public void Add(RoutingRule rule) => Adding(rule).Send(socket);

    /// <exception cref="NetlinkException">The kernel refused; ENOENT when there is none.</exception>
    public void Delete(RoutingRule rule) => Deleting(rule).Send(socket);

    public static RouteRequest Adding(RoutingRule rule) =>
        Request("add routing rule", rule, RouteMessageType.NewRule, NetlinkFlags.Create | NetlinkFlags.Exclusive);

    public static RouteRequest Deleting(RoutingRule rule) =>
        Request("delete routing rule", rule, RouteMessageType.DelRule, NetlinkFlags.None);

    private List<RoutingRule> Dump(int family)
    {
        var writer = new NetlinkMessageWriter(stackalloc byte[64]);
        writer.Begin(RouteMessageType.GetRule, NetlinkFlags.Request);
        writer.Struct(new RuleHeader { Family = (byte)family });
        return socket.Dump(ref writer, Parse, "list routing rules");
    }

    private static RouteRequest Request(string verb, RoutingRule rule, ushort type, NetlinkFlags flags) =>
        new(verb, rule, (ref NetlinkMessageWriter writer) =>
        {
            writer.Begin(type, NetlinkFlags.Request | flags);
            writer.Struct(new RuleHeader
            {
                Family = rule.Family == AddressFamily.InterNetworkV6 ? (byte)Libc.AF_INET6 : (byte)Libc.AF_INET,
                DestinationLength = (byte)(rule.Destination?.PrefixLength ?? 0),
                SourceLength = (byte)(rule.Source?.PrefixLength ?? 0),
                Table = rule.Table <= byte.MaxValue ? (byte)rule.Table : (byte)252,
                Action = (byte)rule.Action,
            });
            if (rule.Destination is { PrefixLength: > 0 } destination)
                writer.Address(AttrDestination, destination.BaseAddress);
            if (rule.Source is { PrefixLength: > 0 } source)
                writer.Address(AttrSource, source.BaseAddress);
            if (rule.IncomingInterface is { } incoming)
                writer.String(AttrIncoming, incoming);
            if (rule.OutgoingInterface is { } outgoing)
                writer.String(AttrOutgoing, outgoing);
            writer.U32(AttrPriority, rule.Priority);
            if (rule.Mark is { } mark)
                writer.U32(AttrMark, mark);
            if (rule.MarkMask is { } mask)
                writer.U32(AttrMask, mask);
            if (rule.Action == RuleAction.ToTable)
                writer.U32(AttrTable, rule.Table);
            if (rule.SuppressPrefixLength is { } length)
                writer.U32(AttrSuppressPrefixLength, length);
            if (rule.Protocol != 0)
                writer.U8(AttrProtocol, rule.Protocol);
        });

    internal static RoutingRule Parse(in NetlinkMessage message)
    {
        var header = message.Header<RuleHeader>();
        var rule = new RoutingRule
        {
            Family = header.Family == Libc.AF_INET6 ? AddressFamily.InterNetworkV6 : AddressFamily.InterNetwork,
            Priority = 0,
            Table = header.Table,
            Action = (RuleAction)header.Action,
            IsInverted = (header.Flags & InvertFlag) != 0,
            HasOtherSelector = header.Tos != 0,
        };
        foreach (var attribute in message.Attributes<RuleHeader>())
        {
            rule = attribute.Type switch
            {
                AttrDestination => rule with { Destination = NetworkPrefix.Containing(attribute.Address, header.DestinationLength) },
                AttrSource => rule with { Source = NetworkPrefix.Containing(attribute.Address, header.SourceLength) },
                AttrIncoming => rule with { IncomingInterface = attribute.String },
                AttrOutgoing => rule with { OutgoingInterface = attribute.String },
                AttrPriority => rule with { Priority = attribute.U32 },
                AttrMark => rule with { Mark = attribute.U32 },
                AttrMask => rule with { MarkMask = attribute.U32 },
                AttrSuppressPrefixLength when attribute.U32 != uint.MaxValue => rule with { SuppressPrefixLength = attribute.U32 },
                AttrTable => rule with { Table = attribute.U32 },
                AttrProtocol => rule with { Protocol = attribute.U8 },
                AttrIpProtocol => rule with { IpProtocol = attribute.U8 },
                // Pairs of start and end, on little-endian machines.
                AttrSourcePorts => rule with { SourcePorts = (attribute.U32 & 0xffff, attribute.U32 >> 16) },
                AttrDestinationPorts => rule with { DestinationPorts = (attribute.U32 & 0xffff, attribute.U32 >> 16) },
                AttrUsers => rule with { Users = ((uint)attribute.U64, (uint)(attribute.U64 >> 32)) },
                AttrTunnelId or AttrVrf or AttrDscp or AttrFlowLabel => rule with { HasOtherSelector = true },
                _ => rule,
            };
        }
        return rule;
    }
}
