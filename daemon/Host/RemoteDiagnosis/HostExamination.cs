using System.Text.Json;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Kernel;

namespace OverlayNet.Daemon.RemoteDiagnosis;

/// <summary>
/// Runs <c>overlaynet doctor</c> for another node: all checks, or those of this host's settings and packet filter. With the latter, a
/// node that cannot reach this one names the rule, and need not send a person here.
/// </summary>
/// <param name="socket">The daemon's own, by which the program knows this node's objects.</param>
/// <param name="state">The daemon's state directory.</param>
internal sealed class HostExamination(string socket, string state, TimeProvider time)
{
    // The timeout is longer than any caller waits: a program that is killed cannot remove its trace tables.
    private static readonly TimeSpan Fresh = TimeSpan.FromSeconds(2), Timeout = TimeSpan.FromMinutes(1);
    internal static readonly string[] Checks = ["host", "settings", "routes", "firewall", "links"];
    private readonly Lock _gate = new();
    private readonly Dictionary<bool, (Task<DoctorReport> Report, long At)> _last = [];

    /// <summary>Several nodes that ask at once, and ask again, cost one run.</summary>
    /// <exception cref="RegistryException">409: the program cannot be run.</exception>
    public Task<DoctorReport> ReportAsync(bool isFull = false)
    {
        lock (_gate)
        {
            if (!_last.TryGetValue(isFull, out var last) || (last.Report.IsCompleted && time.GetElapsedTime(last.At) > Fresh))
                _last[isFull] = last = (RunAsync(isFull ? [] : Checks), time.GetTimestamp());
            return last.Report;
        }
    }

    private async Task<DoctorReport> RunAsync(string[] only)
    {
        var program = Path.Combine(AppContext.BaseDirectory, "overlaynet");
        try
        {
            var result = await Launcher.RunAsync(Tool.Own(program),
                ["--socket", socket, "doctor", "--json", "--state", state, .. only.SelectMany(check => (string[])["--only", check])],
                Timeout);
            return JsonSerializer.Deserialize(result.Output, OverlayNetJson.Default.DoctorReport)
                ?? throw Refuse.Conflict("no-report", "node", null, "'overlaynet doctor' produced no report on the node",
                    "run 'overlaynet doctor' on that node");
        }
        catch (Exception e) when (e is IOException or JsonException)
        {
            throw Refuse.Conflict("no-report", "node", null, $"'{program} doctor' did not produce a report: {e.Reason()}",
                "run 'overlaynet doctor' on that node");
        }
    }
}
