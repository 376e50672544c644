using OverlayNet.Tools.Capture.Decode;
using OverlayNet.Tools.Capture.Files;

namespace OverlayNet.Tools.Capture.Findings;

/// <param name="To">The packet's destination there, which address translation changes.</param>
internal readonly record struct Hop(CapturePlace Place, int HopLimit, SocketEnd To)
{
    public CaptureInterface Point => Place.Interface;

    /// <summary>A packet that a router sends back passes the same place again, with a lower hop limit.</summary>
    public bool Repeats(Hop earlier) => HopLimit == earlier.HopLimit && Place.Repeats(earlier.Place);
}

/// <summary>The places that a packet and its repeats have passed. A mutable struct, because every handshake and query has two.</summary>
internal struct PacketPath
{
    private const int MaxHops = 16;
    private List<Hop>? _later;

    /// <summary>Where it was seen first.</summary>
    public Hop First { get; private set; }

    public readonly bool IsEmpty => First.Point is null;

    public readonly int Length => IsEmpty ? 0 : 1 + (_later?.Count ?? 0);

    public void Add(in CapturedPacket captured)
    {
        var hop = new Hop(captured.Place, captured.Inner.Ip!.HopLimit, captured.Inner.Flow!.Value.To);
        if (IsEmpty)
            First = hop;
        else if (_later is not { Count: MaxHops } && !Contains(hop))
            (_later ??= []).Add(hop);
    }

    public readonly bool Passed(string point) => First.Point?.Name == point || _later?.Exists(hop => hop.Point.Name == point) == true;

    private readonly bool Contains(Hop hop)
    {
        for (var i = 0; i < _later?.Count; i++)
        {
            if (hop.Repeats(_later[i]))
                return true;
        }
        return hop.Repeats(First);
    }

    /// <summary>From the sender onwards.</summary>
    public readonly List<Hop> InOrder() => _later is null ? [First] : [.. Hosts().SelectMany(hops => hops)];

    /// <summary>The last point, or the last points of several hosts whose order is not known.</summary>
    public readonly string LastName()
    {
        var (hosts, self) = (Hosts(), this);
        return string.Join(" and ", hosts.Where(hops => Rank(hops) == Rank(hosts[^1])).Select(hops => self.NameOf(hops[^1])).Distinct());
    }

    /// <summary>With its file, if the packet is in several.</summary>
    public readonly string NameOf(Hop hop)
    {
        var (point, first) = (hop.Point, First.Point.Origin);
        return point.Origin.IsLive || _later?.Exists(other => other.Point.Origin != first) != true ? FindingLog.NameOf(point)
            : point.Name.Length == 0 ? point.Origin.Name
            : $"{point.Name} in {point.Origin.Name}";
    }

    // Clocks differ by more than a packet takes between two hosts. But routers lower the hop limit, and a sender encapsulates the packet.
    private static (int, int) Rank(List<Hop> hops) =>
        (-hops[0].HopLimit, (hops[0].Place.IsEncapsulated ? 1 : 0) - (hops[^1].Place.IsEncapsulated ? 1 : 0));

    private readonly List<List<Hop>> Hosts() =>
        [.. (_later ?? []).Prepend(First).GroupBy(hop => hop.Point.Clock, (_, hops) => hops.ToList()).OrderBy(Rank)];
}
