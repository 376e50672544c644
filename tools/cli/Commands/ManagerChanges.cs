using System.CommandLine;
using System.Diagnostics;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Tools.Api;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Commands;

/// <summary>Waits, with progress, for the managers while commands add or remove some.</summary>
internal static class ManagerChanges
{
    private static readonly TimeSpan MaxWait = TimeSpan.FromMinutes(2), PollInterval = TimeSpan.FromMilliseconds(250);

    /// <summary>Demotes or removes nodes one at a time. Several are first checked together, so that a refusal changes nothing.</summary>
    /// <param name="references">Of distinct nodes.</param>
    public static async Task DepartAsync(ParseResult parsed, ApiClient api, IReadOnlyList<string> references, Func<string, Task> depart,
        CancellationToken cancellation)
    {
        if (references.Count > 1)
            await WhenReadyAsync(parsed, async () => references = await OrderAsync(api, references, cancellation), cancellation);
        await Objects.FinishAsync(parsed, references, reference => WhenReadyAsync(parsed, () => depart(reference), cancellation));
    }

    /// <summary>Repeats a request while the daemon answers that other managers are still joining or leaving.</summary>
    public static async Task WhenReadyAsync(ParseResult parsed, Func<Task> request, CancellationToken cancellation)
    {
        var (started, shown) = (Stopwatch.GetTimestamp(), "");
        while (true)
        {
            try
            {
                await request();
                return;
            }
            catch (CommandFailure failure) when (failure.Code == ErrorCodes.ManagersNotReady && Stopwatch.GetElapsedTime(started) < MaxWait)
            {
                if (failure.Message != shown)
                    parsed.InvocationConfiguration.Error.WriteLine($"overlaynet: waiting: {shown = failure.Message}");
            }
            await Task.Delay(PollInterval, cancellation);
        }
    }

    /// <exception cref="CommandFailure">A node has no vote after <see cref="MaxWait"/>.</exception>
    public static Task WaitForVotesAsync(ParseResult parsed, ApiClient api, IReadOnlyList<Node> nodes, CancellationToken cancellation) =>
        WhenReadyAsync(parsed, async () =>
        {
            var report = await api.CallAsync(ManagersApi.List, cancellation);
            if (nodes.Select(node => Pending(node, report)).OfType<string>().ToList() is [_, ..] pending)
                throw new CommandFailure(ExitCodes.Failed, string.Join("; ", pending),
                    "the promotion stands, and completes once the cause is fixed; see 'overlaynet node ls --managers'")
                {
                    Code = ErrorCodes.ManagersNotReady,
                };
        }, cancellation);

    private static string? Pending(Node node, ManagersReport report) =>
        report.Managers.FirstOrDefault(manager => manager.NodeId == node.Id) switch
        {
            null => throw new CommandFailure(ExitCodes.Failed, $"node {node.Name} was demoted or removed before it had a vote"),
            { Trouble.Length: > 0 } manager => $"{node.Name} is not ready: {manager.Trouble}",
            // The members of an external etcd are no managers.
            { Reachable: true, Revision: > 0 } manager when manager.Member == "voter"
                || report.Managers.All(other => other.Member == "none") => null,
            { Member: "none" } => $"{node.Name} has not joined etcd yet",
            _ => $"{node.Name} is catching up",
        };

    private static async Task<IReadOnlyList<string>> OrderAsync(ApiClient api, IReadOnlyList<string> references,
        CancellationToken cancellation)
    {
        try
        {
            return await api.CallAsync(ManagersApi.PlanDeparture.With(references.Select(reference => ("node", (string?)reference))),
                cancellation);
        }
        catch (CommandFailure failure) when (failure.IsUnknownRoute)
        {
            // A daemon of an earlier release checks each departure by itself.
            return references;
        }
    }
}
