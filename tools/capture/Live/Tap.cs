using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;
using OverlayNet.Tools.Capture.Decode;
using OverlayNet.Tools.Capture.Files;
using OverlayNet.Tools.Capture.Filters;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Capture.Live;

internal enum TapKind
{
    Network,
    WireGuard,
    Host,
}

/// <summary>A link of a <see cref="Tap"/>'s namespace.</summary>
internal sealed class TapLink(Link link)
{
    public Link Link { get; set; } = link;

    /// <summary>Null: its packets are not captured.</summary>
    public CaptureInterface? Point { get; set; }

    /// <summary>The listener has been told about <see cref="Point"/>.</summary>
    public bool IsAnnounced { get; set; }

    /// <summary>The kernel's filter drops its packets.</summary>
    public bool IsFilteredOut { get; set; }

    public required long FirstSeenNs { get; init; }

    /// <summary>When the kernel last listed it.</summary>
    public long SeenNs { get; set; }
}

/// <summary>
/// One ring for all links of a namespace. A link that is created later is captured from its first packet, and the memory does not depend
/// on the number of links.
/// </summary>
internal sealed class Tap : IDisposable
{
    private const int RingBytes = 32 << 20;

    // A link that is gone is remembered for as long as its packets may be waiting.
    private const long MemoryNs = 20_000_000_000;
    private readonly NetlinkSocket _socket;
    private readonly int _snapLength;
    private readonly HashSet<int> _promiscuous = [];
    private SocketFilterInstruction[] _filter = [];

    /// <exception cref="KernelException">No permission, or the namespace is being removed.</exception>
    public Tap(TapKind kind, NetworkNamespace netns, ClassicFilter filter, int snapLength)
    {
        (Kind, Identity, _snapLength) = (kind, netns.Identity, snapLength);
        _socket = NetlinkSocket.Open(NetlinkProtocol.Route, netns);
        try
        {
            Ring = netns.Run(() => new PacketRing(RingBytes, snapLength, 0, SocketFilter.Nothing));
        }
        catch
        {
            _socket.Dispose();
            throw;
        }
        SetFilter(filter);
    }

    public TapKind Kind { get; }

    /// <summary>Of its namespace.</summary>
    public string Identity { get; }

    public PacketRing Ring { get; }

    /// <summary>By index.</summary>
    public Dictionary<int, TapLink> Links { get; } = [];

    /// <summary>When <see cref="Links"/> was last read.</summary>
    public long ReadNs { get; private set; }

    public IEnumerable<TapLink> Present => Links.Values.Where(link => link.SeenNs == ReadNs);

    /// <summary>The point under whose name its counts are reported.</summary>
    public CaptureInterface? CountPoint { get; set; }

    /// <summary>The kernel's totals.</summary>
    public (long Received, long Dropped) Counts
    {
        get
        {
            var (received, dropped) = Ring.TakeCounts();
            return field = (field.Received + received, field.Dropped + dropped);
        }
    }

    public static LinkType LinkTypeOf(in RingPacket frame) => frame.IsEthernet ? LinkType.Ethernet : LinkType.Raw;

    public static CommandFailure Failure(string place, string reason) => new(ExitCodes.Failed, $"cannot capture on {place}: {reason}",
        Environment.IsPrivilegedProcess ? null : "run the command as root (capturing needs CAP_NET_RAW)");

    public IReadOnlyList<LinkAddress> ReadAddresses() => new RouteAddresses(_socket).Dump();

    public IReadOnlyList<Neighbour> ReadNeighbours() => new RouteNeighbours(_socket).Dump();

    public void ReadLinks(long nowNs)
    {
        foreach (var link in new RouteLinks(_socket).Dump())
        {
            if (!Links.TryGetValue(link.Index, out var known))
                Links[link.Index] = known = new TapLink(link) { FirstSeenNs = nowNs };
            (known.Link, known.SeenNs) = (link, nowNs);
        }
        ReadNs = nowNs;
        foreach (var (index, link) in Links)
        {
            if (nowNs - link.SeenNs > MemoryNs)
                Links.Remove(index);
        }
    }

    /// <summary>Accepts everything instead of a program that the kernel refuses, for example as too long.</summary>
    public void SetFilter(ClassicFilter filter)
    {
        var program = filter.Keeping(_snapLength);
        if (program.AsSpan().SequenceEqual(_filter))
            return;
        _filter = program;
        try
        {
            Ring.SetFilter(program);
        }
        catch (KernelException)
        {
            Ring.SetFilter(ClassicFilter.Everything.Keeping(_snapLength));
        }
    }

    public void SetPromiscuous(IReadOnlyCollection<int> indexes)
    {
        foreach (var index in _promiscuous.Except(indexes).ToList())
            Ring.SetPromiscuous(index, on: !_promiscuous.Remove(index));
        foreach (var index in indexes.Where(_promiscuous.Add))
            Ring.SetPromiscuous(index, on: true);
    }

    public void Dispose()
    {
        Ring.Dispose();
        _socket.Dispose();
    }
}
