using System.Diagnostics;
using System.Globalization;

namespace OverlayNet.TestRunner.Scheduling;

/// <summary>A child process that writes to a file. Not to a pipe: the daemons that it starts would keep that open.</summary>
internal sealed class LoggedProcess : IDisposable
{
    private static readonly TimeSpan CleanUpTimeout = TimeSpan.FromSeconds(30);
    private const int TailLines = 20;
    private readonly Process _process;
    private readonly string _log;

    public LoggedProcess(string log, string directory, params IEnumerable<string> command)
    {
        _log = log;
        _process = Process.Start(new ProcessStartInfo("sh", ["-c", "exec \"$@\" >\"$0\" 2>&1 </dev/null", log, .. command])
        {
            WorkingDirectory = directory,
        })!;
    }

    /// <summary>Null while it runs.</summary>
    public int? ExitCode => _process.HasExited ? _process.ExitCode : null;

    public string Tail => string.Join('\n', File.ReadLines(_log).TakeLast(TailLines));

    /// <summary>SIGTERM, on which test processes remove their clusters; SIGKILL if that takes too long.</summary>
    public void Stop()
    {
        if (_process.HasExited)
            return;
        using (var kill = Process.Start("sh", ["-c", "kill $0 2>/dev/null", _process.Id.ToString(CultureInfo.InvariantCulture)]))
            kill.WaitForExit();
        if (!_process.WaitForExit(CleanUpTimeout))
            Kill();
    }

    /// <summary>SIGKILL to it and all that it has started.</summary>
    public void Kill()
    {
        _process.Kill(entireProcessTree: true);
        _process.WaitForExit();
    }

    public void Dispose()
    {
        Stop();
        _process.Dispose();
    }
}
