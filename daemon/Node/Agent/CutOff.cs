using System.Collections.Immutable;
using System.Globalization;
using System.Text;
using OverlayNet.Daemon.Apply;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.StateFiles;
using OverlayNet.Daemon.Sync;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.Daemon.Agent;

/// <summary>
/// Stops services on a node that has been cut off for as long as their policy allows: their endpoints here lose their link, and
/// clients here find nobody behind them. It counts from the last heartbeat that a manager with a majority answered, over restarts of the
/// daemon too.
/// </summary>
internal sealed class CutOff(string state, SnapshotFollower follower, Reconciler reconciler, Heartbeat heartbeat, EventLogger events,
    TimeProvider time)
{
    private const string Name = "cut-off";
    private static readonly TimeSpan Look = TimeSpan.FromSeconds(1), Remembered = TimeSpan.FromSeconds(5);
    private readonly string _file = Path.Combine(state, "cut-off");
    private readonly long _started = time.GetTimestamp();
    private ImmutableDictionary<string, string> _stopped = ImmutableDictionary<string, string>.Empty;
    private TimeSpan _before;
    private bool _written;

    /// <summary>Since a manager with a majority has answered, as far as is known.</summary>
    private TimeSpan Silence =>
        heartbeat.Acknowledged is > 0 and var at ? time.GetElapsedTime(at) - heartbeat.Pause : _before + time.GetElapsedTime(_started);

    /// <summary>Takes up where the daemon before this one ended. Before the first application: nothing stopped comes back by a
    /// restart.</summary>
    public void Resume()
    {
        // A file that cannot be read is said, and counting begins again: the node's other work does not depend on it.
        Supervisor.Guard(Name, _file, () =>
        {
            if (!File.Exists(_file))
                return;
            _written = true;
            var since = long.Parse(File.ReadAllText(_file), NumberStyles.None, CultureInfo.InvariantCulture);
            // By the wall clock, since nothing else goes on over a reboot; one that was set back counts from now.
            _before = TimeSpan.FromMilliseconds(Math.Max(0, time.GetUtcNow().ToUnixTimeMilliseconds() - since));
        });
        Decide();
    }

    public Loop Loop => Loop.Every(Name, Look, Decide);

    private void Decide()
    {
        var (snapshot, silence) = (follower.Current, Silence);
        Remember(snapshot, silence);
        var stop = Disconnection.ToStop(snapshot, silence);
        var next = stop.ToImmutableDictionary(service => service.Id, service => service.Name);
        foreach (var (id, name) in next.Where(entry => !_stopped.ContainsKey(entry.Key)))
            events("service", "stop", name, string.Create(CultureInfo.InvariantCulture,
                $"managers unreachable for {silence.TotalSeconds:0} s: service stopped on this node until it reconnects"),
                snapshot.Revision);
        foreach (var (id, name) in _stopped.Where(entry => !next.ContainsKey(entry.Key)))
            events("service", "resume", name, "a manager is reachable again: service resumed on this node", snapshot.Revision);
        _stopped = next;
        reconciler.SetStopped([.. stop.SelectMany(snapshot.EndpointsOf).Select(endpoint => endpoint.Id)]);
    }

    /// <summary>A daemon that is restarted again and again must not begin to count again each time.</summary>
    private void Remember(Snapshot snapshot, TimeSpan silence)
    {
        var remember = silence >= Remembered
            && snapshot.WatchedServices.Any(service => service.Disconnect is { StopOnClientAfterSeconds: > 0 });
        if (remember == _written)
            return;
        try
        {
            if (remember)
                WholeFile.Replace(_file,
                    Encoding.ASCII.GetBytes((time.GetUtcNow() - silence).ToUnixTimeMilliseconds().ToString(CultureInfo.InvariantCulture)));
            else
                FileOps.Delete(_file);
            _written = remember;
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            // A full disk: tried again with the next look. Until then only a restart would not know.
        }
    }
}
