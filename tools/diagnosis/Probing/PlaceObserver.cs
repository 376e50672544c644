using OverlayNet.Kernel;
using OverlayNet.Kernel.Tracing;
using OverlayNet.Tools.Diagnosis.Readings;

namespace OverlayNet.Tools.Diagnosis.Probing;

/// <summary>The nftables trace of one namespace, and its counters before and after a probe.</summary>
internal sealed class PlaceObserver : IDisposable
{
    private readonly ProbeNamespace _place;
    private readonly NetworkNamespace _netns;
    private readonly NfTracer _tracer;
    private readonly Dictionary<string, long> _xfrm;
    private readonly List<LegacyRule> _legacy;
    private readonly long _clashes;

    /// <exception cref="IOException">The namespace is gone, or the kernel refused.</exception>
    public PlaceObserver(ProbeNamespace place, IReadOnlyList<PacketPattern> patterns)
    {
        (_place, _netns) = (place, place.Open());
        try
        {
            Inode = NetworkNamespace.Status(Descriptor.PathOf(_netns.Fd)).Inode;
            (_xfrm, _legacy) = (XfrmEvidence.Counters(_netns), LegacyCounters.Read(_netns));
            _clashes = KernelCounters.ConntrackClashes(_netns);
            _tracer = new NfTracer(_netns, patterns, TimeProvider.System.GetUtcNow());
        }
        catch
        {
            _netns.Dispose();
            throw;
        }
    }

    public string Name => _place.Name;

    public bool IsHost => _place.IsHost;

    public ulong Inode { get; }

    /// <returns>The steps by pattern, and what interprets them.</returns>
    public (ILookup<int, TraceStep> Steps, LegReader Reader) Finish()
    {
        var steps = _tracer.Finish();
        var reading = NamespaceReading.Of(_netns);
        var rules = new RuleEvidence(_place, _netns, reading, LegacyCounters.Increased(_legacy, LegacyCounters.Read(_netns)));
        return (steps, new LegReader(_place, _netns, reading, rules, new XfrmEvidence(_place, _netns, _xfrm),
            KernelCounters.ConntrackClashes(_netns) > _clashes));
    }

    public void Dispose()
    {
        _tracer.Dispose();
        _netns.Dispose();
    }
}
