using System.Diagnostics;
using System.Runtime.InteropServices;
using OverlayNet.Kernel;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Run;

/// <summary>Passes the signals that end a program on to a child, so that this program outlives it and cleans up.</summary>
internal sealed class ForwardedSignals : IDisposable
{
    private const int SignalExitBase = 128;
    private static readonly (PosixSignal Signal, int Number)[] Forwarded =
        [(PosixSignal.SIGINT, 2), (PosixSignal.SIGTERM, 15), (PosixSignal.SIGHUP, 1), (PosixSignal.SIGQUIT, 3)];

    private readonly List<PosixSignalRegistration> _registrations = [];
    private readonly Lock _gate = new();
    private readonly CancellationTokenSource _interrupted = new();
    private int _child;
    private int _early;

    public ForwardedSignals()
    {
        foreach (var (signal, number) in Forwarded)
            _registrations.Add(PosixSignalRegistration.Create(signal, context =>
            {
                context.Cancel = true;
                OnSignal(number);
            }));
    }

    /// <summary>Cancelled by a signal that comes while no child runs.</summary>
    public CancellationToken Interrupted => _interrupted.Token;

    /// <summary>Runs a program with this one's terminal and environment until it ends.</summary>
    /// <returns>Its exit code; 128 and the signal's number when a signal ended it, or came before it started.</returns>
    /// <exception cref="CommandFailure">The program cannot be started.</exception>
    public int RunToEnd(Tool program, IEnumerable<string> arguments)
    {
        Process process;
        lock (_gate)
        {
            if (_early != 0)
                return SignalExitBase + _early;
            try
            {
                process = Launcher.StartUserProgram(program.Locate(), arguments);
            }
            catch (IOException e)
            {
                throw new CommandFailure(ExitCodes.Failed, e.Message);
            }
            _child = process.Id;
        }
        using (process)
        {
            process.WaitForExit();
            lock (_gate)
                _child = 0;
            return process.ExitCode;
        }
    }

    public void Dispose()
    {
        foreach (var registration in _registrations)
            registration.Dispose();
        _interrupted.Dispose();
    }

    private void OnSignal(int number)
    {
        lock (_gate)
        {
            if (_child == 0)
            {
                _early = number;
                _ = _interrupted.CancelAsync();
            }
            // At a terminal the child got Ctrl-C and Ctrl-\ itself; a second one would make many programs give up at once.
            else if (number is 1 or 15 || Console.IsInputRedirected)
                _ = Libc.Kill(_child, number);
        }
    }
}
