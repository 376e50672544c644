using System.Collections.Concurrent;
using OverlayNet.Contracts;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;
using OverlayNet.Kernel.Tracing;
using OverlayNet.Tools.Capture.Decode;
using OverlayNet.Tools.Diagnosis.Firewall;
using OverlayNet.Tools.Diagnosis.Readings;

namespace OverlayNet.Tools.Diagnosis.Probing;

/// <summary>Watches one probe in several namespaces of this node, from its construction until <see cref="Finish"/>.</summary>
internal sealed class ProbeObserver : IDisposable
{
    private readonly NodeView _node;
    private readonly ProbeWatch _watch;
    private readonly List<ProbeForm> _forms;
    private readonly List<PlaceObserver> _places;
    private readonly DropMonitor? _drops;
    private readonly ConcurrentQueue<string> _missing = [];

    // What this host sends to the other node of an overlay path.
    private readonly (Carrier Carrier, FlowTuple Flow)? _tunnel;

    public ProbeObserver(NodeView node, ProbeWatch watch)
    {
        (_node, _watch) = (node, watch);
        var network = node.Snapshot.Networks.FirstOrDefault(known => watch.Places.Any(place => place.NetworkId == known.Id));
        var inside = network is null ? null : NamespaceReading.Of(NamedNamespaces.PathOf(ObjectNames.Netns(node.NodeId, network)));
        var port = inside?.Link(ObjectNames.Tunnel)?.Vxlan?.Port ?? PacketDecoder.IanaVxlanPort;
        _forms = [.. ProbePatterns.Of(watch.Probe, port)];
        if (node.Self is { } self && node.Snapshot.Nodes.FirstOrDefault(known => known.Id == watch.TunnelTo) is { } other)
        {
            var key = network is { Encrypted: true } ? other.Tunnel?.Active : null;
            if (key is not null)
                _forms.AddRange(watch.IsSender ? ProbePatterns.OfWireGuard(self, other) : ProbePatterns.OfWireGuard(other, self));
            _tunnel = (key is null ? Carrier.Vxlan : Carrier.WireGuard,
                new FlowTuple(self.HostAddress, other.Address, FilteredPacket.Udp, 0, (ushort)(key?.Port ?? port)));
        }
        var patterns = _forms.ConvertAll(form => form.Pattern);
        _drops = Try("drop reasons", () => new DropMonitor(patterns));
        var places = watch.Places.Select(place => ProbeNamespace.Of(node, place)).OfType<ProbeNamespace>().DistinctBy(place => place.Path);
        _places = [.. SideBySide.Run([.. places], place => Try("nftables trace", () => new PlaceObserver(place, patterns)))
            .OfType<PlaceObserver>()];
    }

    public ProbeReport Finish()
    {
        var drops = _drops?.Read().FindAll(drop => DropReasons.IsLoss(drop, _watch.Probe.Protocol)) ?? [];
        var places = SideBySide.Run(_places, place => Try("nftables trace", () => Legs(place, drops)));
        var legs = places.SelectMany(some => some ?? []).OrderBy(one => one.Order).Select(one => one.Leg);
        return new ProbeReport([], [.. legs], [.. _missing.Distinct()])
        {
            IsTraced = places.Count(some => some is not null) == _watch.Places.Count,
        };
    }

    /// <summary>Each part waits for the kernel's grace period, so they end in parallel.</summary>
    public void Dispose() => SideBySide.Run([() => _drops?.Dispose(), .. _places.Select(place => (Action)place.Dispose)]);

    private List<(int Order, ProbeLeg Leg)> Legs(PlaceObserver place, List<DroppedPacket> drops)
    {
        var (traced, reader) = place.Finish();
        var (legs, position) = (new List<(int, ProbeLeg)>(), _places.IndexOf(place));
        var probe = _watch.Probe;
        FlowTuple? expected = _watch.IsSender && position == 0
            ? new FlowTuple(probe.Source ?? NamespaceSocket.AnyLike(probe.Destination), probe.Destination, ProbePatterns.NumberOf(probe),
                (ushort)probe.Mark, (ushort)probe.Port)
            : null;
        foreach (var form in _forms.Index().GroupBy(one => (one.Item.IsReply, one.Item.Carrier), one => one.Index))
        {
            var (isReply, carrier) = form.Key;
            var steps = form.SelectMany(index => traced[index]).ToList();
            var isOutbound = steps.Count == 0 ? isReply != _watch.IsSender : steps[0].Packet.Input == 0;
            var flow = carrier == Carrier.None ? expected : isOutbound && place.IsHost && carrier == _tunnel?.Carrier ? _tunnel.Value.Flow
                : null;
            var leg = reader.Read(new ProbeLeg(_node.Name, place.Name, isReply) { IsTunnelled = carrier != Carrier.None }, steps,
                drops.FindAll(drop => drop.Netns == place.Inode && form.Contains(drop.Pattern)), flow);
            if (carrier == Carrier.None)
                expected = steps is [.., { Hook: "input", EndsHook: true } delivered] ? Reverse(delivered.Packet.Flow) : null;
            if (carrier == Carrier.WireGuard)
                leg = leg with { LastSeen = null, HasLeft = false };
            if (leg.LastSeen is not null || leg.Stop is not null)
                legs.Add((carrier != Carrier.None ? (isOutbound ? int.MaxValue : int.MinValue) : isReply ? -position : position, leg));
        }
        return legs;
    }

    private static FlowTuple Reverse(FlowTuple flow) =>
        new(flow.Destination, flow.Source, flow.Protocol, flow.DestinationPort, flow.SourcePort);

    private T? Try<T>(string evidence, Func<T> get) where T : class
    {
        try
        {
            return get();
        }
        catch (Exception e) when (e is IOException or InvalidDataException or UnauthorizedAccessException)
        {
            _missing.Enqueue($"no {evidence} from {_node.Name}: {e.Message.Split('\n')[0]}");
            return null;
        }
    }
}
