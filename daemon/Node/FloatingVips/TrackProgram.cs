using System.Diagnostics;
using OverlayNet.Contracts;
using OverlayNet.Kernel;

namespace OverlayNet.Daemon.FloatingVips;

/// <summary>Runs the program of a <c>script:</c> or <c>command:</c> track at its interval, one run at a time.</summary>
internal sealed class TrackProgram(VipTrack track, TimeProvider time) : IDisposable
{
    private Process? _process;
    private long? _startedAt;

    // A command's timeout may exceed its interval, as in keepalived. A script is also killed when its next run is due.
    private int TimeoutMs => track.TimeoutMs == 0 ? track.IntervalMs
        : track.Kind == VipTrackKind.Command ? track.TimeoutMs
        : Math.Min(track.TimeoutMs, track.IntervalMs);

    /// <summary>Collects a run that has ended or timed out, and starts the next one if it is due. Does not wait.</summary>
    /// <param name="report">Receives whether a run succeeded, and why the program could not be started.</param>
    public void Poll(Action<bool, string?> report)
    {
        var elapsedMs = _startedAt is { } started ? time.GetElapsedTime(started).TotalMilliseconds : double.MaxValue;
        if (_process is { HasExited: true })
        {
            report(_process.ExitCode == 0, null);
            _process.Dispose();
            _process = null;
        }
        else if (_process is not null && elapsedMs >= TimeoutMs)
        {
            report(false, null);
            Dispose();
        }
        if (_process is not null || elapsedMs < track.IntervalMs)
            return;
        _startedAt = time.GetTimestamp();
        try
        {
            _process = Start();
        }
        catch (IOException e)
        {
            report(false, e.Reason());
        }
    }

    public void Dispose()
    {
        try
        {
            _process?.Kill(entireProcessTree: true);
        }
        catch (InvalidOperationException)
        {
            // It has already exited.
        }
        _process?.Dispose();
        _process = null;
    }

    private Process Start()
    {
        if (track.Kind == VipTrackKind.Command)
            return Launcher.StartKeepalivedScript(CommandSyntax.Split(track.Target)!, track.User, track.Secure);
        var words = track.Target.Split(' ', StringSplitOptions.RemoveEmptyEntries);
        return Launcher.StartUserProgram(words[0], words[1..], track.User);
    }
}
