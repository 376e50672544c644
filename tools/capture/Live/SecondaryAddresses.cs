using System.Net;
using OverlayNet.Kernel;
using OverlayNet.Tools.Capture.Cluster;

namespace OverlayNet.Tools.Capture.Live;

/// <summary>
/// The nodes' further addresses, on which their ports are published too. The registry has only one address of each node, but the host's
/// neighbour table shows which others have the same MAC address.
/// </summary>
internal sealed class SecondaryAddresses(LiveTaps taps, ClusterHistory history)
{
    // Shorter than the time for which packets are held, so that a connection's neighbour entry is known at its first packet.
    private const long MaxAgeNs = 100_000_000;
    private HashSet<IPAddress> _addresses = [];
    private long _readNs;

    public bool Contains(IPAddress address)
    {
        if (taps.LocalAddresses.Contains(address))
            return true;
        if (WallClock.Nanoseconds is var nowNs && Math.Abs(nowNs - _readNs) > MaxAgeNs)
        {
            var nodes = history.Latest.NodesAt;
            _addresses =
            [
                .. taps.Open.Where(tap => tap.Kind == TapKind.Host).SelectMany(tap => tap.ReadNeighbours())
                    .Where(neighbour => neighbour.Mac is not null).GroupBy(neighbour => neighbour.Mac, neighbour => neighbour.Address)
                    .Where(same => same.Any(nodes.Contains)).SelectMany(same => same),
            ];
            _readNs = nowNs;
        }
        return _addresses.Contains(address);
    }
}
