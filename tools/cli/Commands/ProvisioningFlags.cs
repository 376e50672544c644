using System.CommandLine;
using System.Diagnostics;
using System.Text.Json;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Tools.Api;
using OverlayNet.Tools.Output;
using OverlayNet.Tools.Parsing;

namespace OverlayNet.Tools.Commands;

/// <summary>The flags with which <c>init</c> and <c>join</c> can be repeated, and can run while hosts are still starting.</summary>
/// <param name="awaited">What the command needs besides the daemon.</param>
internal sealed class ProvisioningFlags(string awaited)
{
    private static readonly TimeSpan DefaultTimeout = TimeSpan.FromMinutes(5), RetryInterval = TimeSpan.FromSeconds(1);

    public Option<bool> IfNeeded { get; } = new("--if-needed")
    {
        Description = "Succeed without a change if this node is already a member, as the other options describe it.",
    };

    public Option<bool> Wait { get; } = new("--wait")
    {
        Description = $"Wait until this node's daemon and {awaited} are available. A refused request still fails at once.",
    };

    public DurationOption Timeout { get; } = new("--timeout", new("0", "1d"),
        $"Time after which --wait makes no further attempt; implies --wait. Default: {Durations.Format(DefaultTimeout)}.");

    /// <summary>Sends the request; with --wait, again for as long as something is unavailable.</summary>
    public async Task<byte[]> SendAsync(ParseResult parsed, ApiClient api, Func<Task<byte[]>> send, CancellationToken cancellation)
    {
        if ((Timeout.ValueIn(parsed) ?? (parsed.GetValue(Wait) ? DefaultTimeout : null)) is not { } timeout)
            return await send();
        var elapsed = Stopwatch.StartNew();
        var wasOutside = false;
        string? reported = null;
        while (true)
        {
            try
            {
                var body = await api.SendAsync(DaemonApi.Status, cancellation);
                var status = ApiClient.Parse(body, OverlayNetJson.Default.StatusReport);
                wasOutside |= status.ClusterId is null;
                if (!wasOutside || status.ClusterId is null)
                    return await send();
                // An attempt that failed late has made the node a member, and has used up a single-use token.
                if (status.Parts.FirstOrDefault(part => part is { Name: "store", Ok: false }) is { } store)
                    throw new CommandFailure(ExitCodes.Failed, store.LastError ?? store.Detail) { IsUnavailable = true };
                return JsonSerializer.SerializeToUtf8Bytes(status with { Changed = true }, OverlayNetJson.Default.StatusReport);
            }
            catch (Exception e) when (e is DaemonUnreachable or CommandFailure { IsUnavailable: true } && elapsed.Elapsed < timeout)
            {
                if (reported != e.Message)
                    parsed.InvocationConfiguration.Error.WriteLine($"overlaynet: waiting: {TokenText.Redact(e.Message)}");
                reported = e.Message;
            }
            await Task.Delay(RetryInterval, cancellation);
        }
    }
}
