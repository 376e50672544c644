using System.Globalization;
using System.Threading.Channels;
using OverlayNet.Contracts;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.Daemon.FloatingVips;

/// <summary>
/// Runs notify programs, one after the other in the order of the changes: <c>PROGRAM NAME STATE PRIORITY EPOCH</c>. One that does
/// not end within <see cref="Timeout"/> is killed, so that the newest state is always told in the end.
/// Notify scripts go to a <see cref="NotifyScriptRunner"/>.
/// </summary>
internal sealed partial class VipNotifier(ILogger<VipNotifier> logger) : IVipNotifier, IDisposable
{
    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(30);

    // keepalived's child_wait_time.
    private static readonly TimeSpan StopTimeout = TimeSpan.FromSeconds(5);
    private readonly NotifyScriptRunner _scripts = new((call, reason) => Log.Failed(logger, call.Name, call.Command, call.State, reason));
    private readonly Channel<Change> _changes = Channel.CreateUnbounded<Change>(new UnboundedChannelOptions { SingleReader = true });

    public void Start() => _ = Supervisor.JobAsync("vip notifications", "", _ => RunAsync(), CancellationToken.None);

    public void Tell(FloatingVip vip, string state, int priority, string epoch)
    {
        foreach (var program in new[] { vip.Notify, vip.NotifyStates.GetValueOrDefault(state) }.OfType<string>())
            _changes.Writer.TryWrite(new Change(program, vip.ScriptUser, vip.Name, state, priority, epoch));
    }

    public void Run(string set, IReadOnlyList<NotifyScriptCall> calls) => _scripts.Run(set, calls);

    /// <summary>Takes no more notify programs, and waits for the notify scripts of the state STOP.</summary>
    public void Dispose()
    {
        _changes.Writer.TryComplete();
        _scripts.Wait(StopTimeout);
    }

    private async Task RunAsync()
    {
        await foreach (var (program, user, vip, state, priority, epoch) in _changes.Reader.ReadAllAsync())
        {
            try
            {
                using var process = Launcher.StartUserProgram(program,
                    [vip, state, priority.ToString(CultureInfo.InvariantCulture), epoch], user);
                using var timeout = new CancellationTokenSource(Timeout);
                try
                {
                    await process.WaitForExitAsync(timeout.Token);
                    if (process.ExitCode != 0)
                        Log.Failed(logger, vip, program, state, $"exit code {process.ExitCode}");
                }
                catch (OperationCanceledException)
                {
                    process.Kill(entireProcessTree: true);
                    Log.Failed(logger, vip, program, state, $"the program did not exit within {Timeout.TotalSeconds:0} s and was killed");
                }
            }
            catch (IOException e)
            {
                Log.Failed(logger, vip, program, state, e.Message);
            }
        }
    }

    private readonly record struct Change(string Program, string? User, string Vip, string State, int Priority, string Epoch);

    private static partial class Log
    {
        [LoggerMessage(1, LogLevel.Warning, "floating VIP {Vip}: notify program {Program} failed for state {State}: {Reason}")]
        public static partial void Failed(ILogger logger, string vip, string program, string state, string reason);
    }
}
