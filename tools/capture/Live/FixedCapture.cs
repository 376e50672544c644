using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;
using OverlayNet.Tools.Capture.Decode;
using OverlayNet.Tools.Capture.Filters;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Capture.Live;

/// <summary>A short capture at interfaces that are known in advance, for <c>doctor</c> and <c>trace</c>.</summary>
internal sealed class FixedCapture(int snapLength) : IDisposable
{
    private const int RingBytes = 4 << 20;

    // The kernel's timer may have to expire twice before it hands over the last block.
    private static readonly TimeSpan LastBlock = TimeSpan.FromMilliseconds(3 * PacketRing.BlockTimeoutMs);
    private readonly List<(string Name, PacketRing Ring)> _rings = [];

    /// <exception cref="CommandFailure">There is no such interface, or no permission.</exception>
    public void Open(CapturePoint point)
    {
        const string pinned = NamedNamespaces.Directory + "/";
        using var netns = point.Netns.StartsWith(pinned, StringComparison.Ordinal)
            ? NamedNamespaces.OpenPinned(point.Netns[pinned.Length..])
            : NetworkNamespace.Open(point.Netns);
        using var socket = NetlinkSocket.Open(NetlinkProtocol.Route, netns);
        var place = $"{point.Interface} in {point.Netns}";
        var link = new RouteLinks(socket).Get(point.Interface) ?? throw Tap.Failure(place, "there is no such interface");
        var filter = ClassicFilter.IsEthernet
            .Choose(ClassicFilter.Compile(point.Filter, LinkType.Ethernet), ClassicFilter.Compile(point.Filter, LinkType.Raw));
        try
        {
            _rings.Add((point.Name, netns.Run(() => new PacketRing(RingBytes, snapLength, link.Index, filter.Keeping(snapLength)))));
            _rings[^1].Ring.SetPromiscuous(link.Index, on: true);
        }
        catch (KernelException e)
        {
            throw Tap.Failure(place, e.Message);
        }
    }

    /// <returns>What was captured until it was stopped, in time order.</returns>
    public List<DecodedPacket> Run(CancellationToken stop)
    {
        var (decoder, packets) = (new PacketDecoder(), new List<DecodedPacket>());
        while (!stop.WaitHandle.WaitOne(PacketRing.BlockTimeoutMs))
            Read();
        Thread.Sleep(LastBlock);
        Read();
        return [.. packets.OrderBy(packet => packet.TimeNs)];

        void Read()
        {
            var until = WallClock.Nanoseconds;
            foreach (var (name, ring) in _rings)
            {
                for (var isDue = true; isDue && ring.TryRead(out var frame); isDue = frame.TimeNs <= until)
                    packets.Add(decoder.Decode(Tap.LinkTypeOf(frame), frame.Data, frame.Length, frame.TimeNs, name));
            }
        }
    }

    public void Dispose() => _rings.ForEach(one => one.Ring.Dispose());
}
