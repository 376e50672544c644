using System.Buffers.Binary;

namespace OverlayNet.Kernel.Netlink;

/// <summary>A tc filter at the ingress or egress hook of a link.</summary>
/// <param name="Priority">Lower runs first. All filters of one priority have the same classifier and protocol.</param>
/// <param name="Handle">0 for the entry that stands for the priority itself.</param>
/// <param name="Name">BPF filters only.</param>
/// <param name="ProgramId">BPF filters only.</param>
public sealed record TcFilter(int Link, bool Egress, ushort Priority, uint Handle, string? Name = null, uint ProgramId = 0)
{
    public override string ToString() => $"{Name} at the {(Egress ? "egress" : "ingress")} of interface index {Link}";
}

/// <summary>The clsact qdisc and its BPF filters, by rtnetlink (linux/pkt_sched.h, linux/pkt_cls.h).</summary>
/// <remarks>Every method throws <see cref="NetlinkException"/> when the kernel refuses.</remarks>
public sealed class RouteTrafficControl(NetlinkSocket socket)
{
    /// <summary>The qdisc that has both hooks. It excludes the older <c>ingress</c> qdisc, which has only one.</summary>
    public const string Clsact = "clsact";

    private const ushort NewQdisc = 36, DelQdisc = 37, GetQdisc = 38, NewFilter = 44, DelFilter = 45, GetFilter = 46;
    private const ushort AttrKind = 1, AttrOptions = 2, AttrChain = 11;
    private const ushort BpfFd = 6, BpfName = 7, BpfFlags = 8, BpfId = 11;
    private const uint ClsactHandle = 0xffff0000, ClsactParent = 0xfffffff1, IngressParent = 0xfffffff2, EgressParent = 0xfffffff3;
    private const uint DirectAction = 1;
    private const ushort AllProtocols = 3;
    private const string Bpf = "bpf";

    /// <summary>By link index, the kind of qdisc at the ingress hook: <see cref="Clsact"/> or <c>ingress</c>.</summary>
    public Dictionary<int, string> IngressQdiscs()
    {
        var writer = new NetlinkMessageWriter(stackalloc byte[64]);
        writer.Begin(GetQdisc, NetlinkFlags.Request);
        writer.Struct(default(TcHeader));
        try
        {
            return socket.Dump(ref writer, ParseQdisc, "list qdiscs")
                .Where(qdisc => qdisc.Header.Parent == ClsactParent && qdisc.Kind is Clsact or "ingress")
                .ToDictionary(qdisc => qdisc.Header.Link, qdisc => qdisc.Kind);
        }
        catch (NetlinkException e) when (e.Errno == Libc.EOPNOTSUPP)
        {
            // A kernel without traffic control.
            return [];
        }
    }

    public void AddClsact(int link) => ChangeClsact("add", link, NewQdisc, NetlinkFlags.Create | NetlinkFlags.Exclusive);

    /// <summary>Deletes the qdisc with all its filters.</summary>
    public void DeleteClsact(int link) => ChangeClsact("delete", link, DelQdisc, NetlinkFlags.None);

    /// <summary>The filters of one hook, in the order in which they run.</summary>
    /// <param name="everyChain">False: only chain 0, where packets enter.</param>
    public List<TcFilter> Filters(int link, bool egress, bool everyChain = false)
    {
        var writer = new NetlinkMessageWriter(stackalloc byte[64]);
        writer.Begin(GetFilter, NetlinkFlags.Request);
        writer.Struct(new TcHeader { Link = link, Parent = egress ? EgressParent : IngressParent });
        if (!everyChain)
            writer.U32(AttrChain, 0);
        return [.. socket.Dump(ref writer, ParseFilter, $"list tc filters of interface index {link}")
            .Select(filter => filter with { Link = link, Egress = egress })];
    }

    /// <summary>Adds a direct-action BPF filter for all protocols. It runs before the other filters of its priority.</summary>
    public void AddBpf(TcFilter filter, int programFd) => new RouteRequest("add tc filter", filter, (ref NetlinkMessageWriter writer) =>
    {
        BeginFilter(ref writer, filter, NewFilter, NetlinkFlags.Create | NetlinkFlags.Exclusive);
        var options = writer.BeginNest(AttrOptions);
        writer.I32(BpfFd, programFd);
        writer.String(BpfName, filter.Name ?? "");
        writer.U32(BpfFlags, DirectAction);
        writer.EndNest(options);
    }).Send(socket);

    public void DeleteBpf(TcFilter filter) => new RouteRequest("delete tc filter", filter,
        (ref NetlinkMessageWriter writer) => BeginFilter(ref writer, filter, DelFilter, NetlinkFlags.None)).Send(socket);

    private void ChangeClsact(string verb, int link, ushort type, NetlinkFlags flags) =>
        new RouteRequest($"{verb} the clsact qdisc of interface index", link, (ref NetlinkMessageWriter writer) =>
        {
            writer.Begin(type, NetlinkFlags.Request | flags);
            writer.Struct(new TcHeader { Link = link, Handle = ClsactHandle, Parent = ClsactParent });
            writer.String(AttrKind, Clsact);
        }).Send(socket);

    private static void BeginFilter(ref NetlinkMessageWriter writer, TcFilter filter, ushort type, NetlinkFlags flags)
    {
        writer.Begin(type, NetlinkFlags.Request | flags);
        writer.Struct(new TcHeader
        {
            Link = filter.Link,
            Handle = filter.Handle,
            Parent = filter.Egress ? EgressParent : IngressParent,
            Info = (uint)filter.Priority << 16 | BinaryPrimitives.ReverseEndianness(AllProtocols),
        });
        writer.String(AttrKind, Bpf);
    }

    private static (TcHeader Header, string Kind) ParseQdisc(in NetlinkMessage message)
    {
        foreach (var attribute in message.Attributes<TcHeader>())
        {
            if (attribute.Type == AttrKind)
                return (message.Header<TcHeader>(), attribute.String);
        }
        return (message.Header<TcHeader>(), "");
    }

    private static TcFilter ParseFilter(in NetlinkMessage message)
    {
        var header = message.Header<TcHeader>();
        var filter = new TcFilter(header.Link, Egress: false, (ushort)(header.Info >> 16), header.Handle);
        var bpf = false;
        foreach (var attribute in message.Attributes<TcHeader>())
        {
            if (attribute.Type == AttrKind)
                bpf = attribute.String == Bpf;
            if (attribute.Type != AttrOptions || !bpf)
                continue;
            foreach (var option in attribute.Nested)
            {
                filter = option.Type switch
                {
                    BpfName => filter with { Name = option.String },
                    BpfId => filter with { ProgramId = option.U32 },
                    _ => filter,
                };
            }
        }
        return filter;
    }
}
