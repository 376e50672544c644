using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Loops;
using static OverlayNet.Contracts.RegisteredCheck;

namespace OverlayNet.Daemon.Consul;

/// <summary>Keeps one loop running for each check of this node's registrations.</summary>
/// <param name="scripts">The setting consul.scriptChecks, which may have changed since a check was registered.</param>
internal sealed class CheckRunner(RegistrationStore store, Func<Snapshot> current, bool scripts, TimeProvider time)
{
    public const string Name = "consul checks";
    private static readonly TimeSpan StartSpread = TimeSpan.FromMilliseconds(500), MinSleep = TimeSpan.FromMilliseconds(50),
        MaxSleep = TimeSpan.FromDays(1);

    private readonly Dictionary<CheckDefinition, CancellationTokenSource> _running = [];

    public Loop Watch(CancellationToken stop) => new(Name, Loop.UntilWoken, () => Apply(stop)) { WakeOn = () => [store.Changed] };

    /// <summary>The status after a result; null: a threshold has not been reached.</summary>
    /// <param name="inARow">How many successes, or how many failures, have come in a row.</param>
    internal static string? StatusAfter(CheckDefinition check, string result, int inARow) =>
        result != Critical ? (inARow >= check.SuccessBeforePassing ? result : null)
        : inARow >= check.FailuresBeforeCritical ? Critical
        : inARow >= check.FailuresBeforeWarning ? Warning
        : null;

    private void Apply(CancellationToken stop)
    {
        var wanted = store.All.Values.SelectMany(owner => owner.Checks, (owner, check) => (owner.Service, check.State.Id, check.Definition))
            .Where(one => one.Definition is not null).ToDictionary(one => one.Definition!, one => (one.Service.ServiceId, one.Id));
        foreach (var (check, loop) in _running.Where(one => !wanted.ContainsKey(one.Key)).ToList())
        {
            loop.Cancel();
            loop.Dispose();
            _running.Remove(check);
        }
        foreach (var (check, (serviceId, checkId)) in wanted.Where(one => !_running.ContainsKey(one.Key)))
        {
            var ends = (_running[check] = CancellationTokenSource.CreateLinkedTokenSource(stop)).Token;
            _ = Supervisor.JobAsync(Name, checkId, cancel => check.Type == CheckDefinition.Ttl
                ? ExpireAsync(serviceId, checkId, check, cancel)
                : ProbeAsync(serviceId, checkId, check, cancel), ends, time);
        }
    }

    private async Task ExpireAsync(string serviceId, string checkId, CheckDefinition definition, CancellationToken stop)
    {
        const string expired = "TTL expired";
        TimeSpan Left(LocalCheck check) => definition.Interval - time.GetElapsedTime(check.ReportedAt);
        while (store.All.GetValueOrDefault(serviceId)?.Find(checkId) is { } check)
        {
            var left = Left(check);
            if (left <= TimeSpan.Zero && check.State is not { Status: Critical, Output: expired })
                store.Report(serviceId, checkId, Critical, expired, now => now.Definition == definition && Left(now) <= TimeSpan.Zero);
            var sleep = left > TimeSpan.Zero ? left : definition.Interval;
            await Task.Delay(TimeSpan.FromTicks(Math.Clamp(sleep.Ticks, MinSleep.Ticks, MaxSleep.Ticks)), time, stop);
        }
    }

    private async Task ProbeAsync(string serviceId, string checkId, CheckDefinition check, CancellationToken stop)
    {
        await Task.Delay(StartSpread * Random.Shared.NextDouble(), time, stop);
        var (wasFailure, inARow) = (false, 0);
        while (store.All.TryGetValue(serviceId, out var owner))
        {
            var (result, output) = await ProbeAsync(owner.Service, check, stop);
            (wasFailure, inARow) = (result == Critical, wasFailure == (result == Critical) ? inARow + 1 : 1);
            // A failure never improves a critical check to a warning.
            if (StatusAfter(check, result, inARow) is { } status)
                store.Report(serviceId, checkId, status, output,
                    now => now.Definition == check && (status == result || now.State.Status != Critical));
            await Task.Delay(check.Interval, time, stop);
        }
    }

    private async Task<(string, string)> ProbeAsync(Registration service, CheckDefinition check, CancellationToken stop)
    {
        if (check.Type == CheckDefinition.Script && !scripts)
            return (Critical, "script checks are disabled on this node (consul.scriptChecks)");
        if (service.EndpointId is null || check.FromHost)
            return await new CheckProbe(check, null).RunAsync(stop);
        var snapshot = current();
        if (RegisteredContainers.EndpointOf(snapshot, service) is not { } endpoint
            || !snapshot.Networks.TryGetValue(endpoint.NetworkId, out var network))
            return (Critical, "the container is not attached");
        var (address, own) = (IPAddress.Parse(service.Address), snapshot.NodeEndpoint(service.NodeId, network.Id));
        return await new CheckProbe(check, new CheckedContainer(address, address.Equals(endpoint.Address4) ? own?.Address4 : own?.Address6,
            NamedNamespaces.PathOf(ObjectNames.Netns(service.NodeId, network)), endpoint.Netns)).RunAsync(stop);
    }
}
