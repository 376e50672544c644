using System.Collections.Concurrent;
using System.Diagnostics;
using System.Security.Cryptography;
using System.Text.Json;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.Daemon.RemoteDiagnosis;

/// <summary>
/// Runs <c>overlaynet probe-agent</c> for other nodes. The program reads a request, prints a line when it is watching, and prints its
/// report after the next line of input. It cleans up when its input ends, so also when this daemon is killed.
/// </summary>
internal sealed class ProbeAgents(string socket, string state, TimeProvider time)
{
    private const int MaxRunning = 12;
    private static readonly TimeSpan Lifetime = TimeSpan.FromSeconds(15);
    private readonly ConcurrentDictionary<string, Process> _waiting = [];
    private int _running;

    /// <exception cref="RegistryException">409: too many are running, or the program failed.</exception>
    public async Task<ProbeStarted> StartAsync(ProbeRequest request, CancellationToken cancel)
    {
        var (id, process) = (RandomNumberGenerator.GetHexString(16, lowercase: true), Launch());
        _waiting[id] = process;
        Supervisor.Begin("probe agents", id, async () =>
        {
            await Task.Delay(Lifetime, time, CancellationToken.None);
            await AbandonAsync(id);
        });
        try
        {
            await ExchangeAsync(process, JsonSerializer.Serialize(request, ProbeJson.Default.ProbeRequest), cancel);
            return new ProbeStarted(id);
        }
        catch
        {
            await AbandonAsync(id);
            throw;
        }
    }

    /// <exception cref="RegistryException">404: there is no such probe. 409: the program failed.</exception>
    public async Task<ProbeReport> FinishAsync(string id, CancellationToken cancel)
    {
        if (!_waiting.TryRemove(id, out var process))
            throw Refuse.NotFound("probe", id, "there is no probe with this id", "start a new probe");
        try
        {
            return JsonSerializer.Deserialize(await ExchangeAsync(process, "", cancel), ProbeJson.Default.ProbeReport)!;
        }
        finally
        {
            Supervisor.Begin("probe agents", id, () => EndAsync(process));
        }
    }

    private Process Launch()
    {
        try
        {
            return Interlocked.Increment(ref _running) > MaxRunning
                ? throw Refuse.Conflict("too-many-probes", "node", null, $"{MaxRunning} probes are already running on this node",
                    "try again in a few seconds")
                : Launcher.Start(Tool.Own(Path.Combine(AppContext.BaseDirectory, "overlaynet")),
                    ["--socket", socket, "probe-agent", "--state", state]);
        }
        catch
        {
            Interlocked.Decrement(ref _running);
            throw;
        }
    }

    private static async Task<string> ExchangeAsync(Process process, string line, CancellationToken cancel)
    {
        try
        {
            await process.StandardInput.WriteLineAsync(line.AsMemory(), cancel);
            return await process.StandardOutput.ReadLineAsync(cancel) ?? throw new EndOfStreamException();
        }
        catch (IOException)
        {
            throw Refuse.Conflict("no-report", "node", null, $"the probe failed: {await process.StandardError.ReadLineAsync(cancel)}",
                "run 'overlaynet doctor' on that node");
        }
    }

    private Task AbandonAsync(string id) => _waiting.TryRemove(id, out var process) ? EndAsync(process) : Task.CompletedTask;

    private async Task EndAsync(Process process)
    {
        try
        {
            process.StandardInput.BaseStream.Close();
            await process.WaitForExitAsync().WaitAsync(Lifetime, time);
        }
        catch (TimeoutException)
        {
            process.Kill();
        }
        finally
        {
            process.StandardOutput.Dispose();
            process.StandardError.Dispose();
            process.Dispose();
            Interlocked.Decrement(ref _running);
        }
    }
}
