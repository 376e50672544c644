using System.Diagnostics;
using System.Globalization;
using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Kernel;
using OverlayNet.Vip.Vrrp;

namespace OverlayNet.Daemon.FloatingVips;

/// <summary>
/// The tracked objects of one set of VIPs and the priority that follows. The interfaces the VIPs live on are tracked without being
/// asked for: a lease is no use to a node whose data path is down.
/// </summary>
internal sealed class VipTracker : IDisposable
{
    private readonly List<Entry> _entries;
    private readonly TimeProvider _time;

    /// <param name="before">What it takes the place of: what is tracked still is as it was; null: nothing.</param>
    public VipTracker(IReadOnlyList<FloatingVip> vips, TimeProvider time, VipTracker? before = null)
    {
        _time = time;
        var own = vips.Select(vip => vip.Interface).Distinct().Select(
            name => (Track: new VipTrack { Kind = VipTrackKind.Interface, Target = name }, User: (string?)null));
        _entries = [.. own.Concat(vips.SelectMany(vip => vip.Tracks.Select(track => (Track: track, User: vip.ScriptUser)))).Distinct()
            .Select(wanted => new Entry(wanted.Track, wanted.User, before?._entries.Find(entry => entry.Track == wanted.Track)?.State))];
    }

    /// <summary>A track has no result yet, so the priority is 0.</summary>
    public bool IsPending { get; private set; }

    /// <summary>Looks at everything that is due.</summary>
    /// <returns>The priority (0: a fault) and why.</returns>
    public (int Priority, string Reason) Evaluate(HostView host, int configured)
    {
        foreach (var entry in _entries)
        {
            switch (entry.Track.Kind)
            {
                case VipTrackKind.Interface:
                    entry.Observe(host.InterfaceUp(entry.Track.Target));
                    break;
                case VipTrackKind.Process:
                    entry.Observe(host.ProcessRuns(entry.Track.Target));
                    break;
                case VipTrackKind.Route:
                    entry.Observe(host.HasRoute(IPNetwork.Parse(entry.Track.Target)));
                    break;
                case VipTrackKind.File:
                    entry.ReadFile();
                    break;
                case VipTrackKind.Script:
                    entry.RunScript(_time);
                    break;
            }
        }
        return VrrpTracking.EffectivePriority((byte)configured, [.. _entries.Select(entry => entry.State)]);
    }

    public void Dispose() => _entries.ForEach(entry => entry.Dispose());

    private sealed class Entry(VipTrack track, string? user, VrrpTrack? state) : IDisposable
    {
        private Process? _script;
        private long _startedAt;

        public VipTrack Track => track;

        public VrrpTrack State { get; private set; } = state ?? new()
        {
            Name = track.Target,
            Kind = (VrrpTrackKind)track.Kind,
            Weight = track.Weight,
            Rise = track.Rise,
            Fall = track.Fall,
        };

        public void Observe(bool good) => State = State.Observe(good);

        // One that is not there, or is just being written, says nothing: it is as it was, at first 0.
        public void ReadFile()
        {
            try
            {
                // A pipe, which would hold everything up, has no length.
                if (new FileInfo(track.Target) is { Exists: true, Length: > 0 and <= 32 } && int.TryParse(
                    File.ReadAllText(track.Target).Trim(), NumberStyles.AllowLeadingSign, CultureInfo.InvariantCulture, out var number))
                    State = State.Read(number);
            }
            catch (Exception e) when (e is IOException or UnauthorizedAccessException)
            {
                // As above.
            }
        }

        // One run at a time; one that does not end in time, or before the next is due, is a failure and is killed.
        public void RunScript(TimeProvider time)
        {
            var running = _startedAt == 0 ? double.MaxValue : time.GetElapsedTime(_startedAt).TotalMilliseconds;
            var due = running >= track.IntervalMs;
            if (_script is { HasExited: true } ended)
            {
                Observe(ended.ExitCode == 0);
                ended.Dispose();
                _script = null;
            }
            if (_script is not null && (due || (track.TimeoutMs > 0 && running >= track.TimeoutMs)))
            {
                Observe(false);
                Dispose();
            }
            if (!due)
                return;
            _startedAt = time.GetTimestamp();
            try
            {
                var words = track.Target.Split(' ', StringSplitOptions.RemoveEmptyEntries);
                _script = Launcher.StartUserProgram(words[0], words[1..], user);
            }
            catch (IOException)
            {
                Observe(false);
            }
        }

        public void Dispose()
        {
            if (_script is null)
                return;
            try
            {
                _script.Kill(entireProcessTree: true);
            }
            catch (InvalidOperationException)
            {
                // It has ended by itself.
            }
            _script.Dispose();
            _script = null;
        }
    }
}
