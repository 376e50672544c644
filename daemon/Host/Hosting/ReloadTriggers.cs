using System.Runtime.InteropServices;
using System.Threading.Channels;
using OverlayNet.Daemon.Api;
using OverlayNet.Daemon.Registry;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.Daemon.Hosting;

/// <summary>Connects SIGHUP and <c>systemctl reload</c> to the daemon. A signal during start-up is handled once the daemon runs.</summary>
internal sealed class ReloadTriggers : IDisposable
{
    // Any number of signals during a reload cause one more.
    private readonly Channel<bool> _pending = Channel.CreateBounded<bool>(1);
    private readonly PosixSignalRegistration _registration;

    public ReloadTriggers()
    {
        // .NET installs no handler for a signal that is ignored, as this one is under nohup.
        ProcessSignals.ResetHangup();
        _registration = PosixSignalRegistration.Create(PosixSignal.SIGHUP, signal =>
        {
            signal.Cancel = true;
            _pending.Writer.TryWrite(true);
        });
    }

    /// <summary>
    /// The unit's ExecReload calls the API, because a signal cannot report an invalid file. This link gives it the socket in use,
    /// whatever the file says by then.
    /// </summary>
    public static void LinkSocket(string socket) => Supervisor.Guard("start", "link for systemctl reload", () =>
    {
        if (Environment.GetEnvironmentVariable("RUNTIME_DIRECTORY")?.Split(':') is not [{ Length: > 0 } directory, ..])
            return;
        var link = Path.Combine(directory, "reload.sock");
        File.Delete(link);
        File.CreateSymbolicLink(link, socket);
    });

    public Task RunAsync(INodeControl daemon, TimeProvider time, CancellationToken cancellation) =>
        Loop.Endless("reload", async stop =>
        {
            while (await _pending.Reader.ReadAsync(stop))
            {
                try
                {
                    await daemon.ReloadAsync(stop);
                }
                catch (RegistryException)
                {
                    // The reload has logged the reason.
                }
            }
        }).RunAsync(time, cancellation);

    public void Dispose() => _registration.Dispose();
}
