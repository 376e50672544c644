using OverlayNet.Contracts;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.Daemon.Consul;

/// <summary>Passes results between the checks of registered containers and their backends' TTL checks.</summary>
internal sealed class BackendHealthRelay(IConsulNode agent, RegistrationStore store, TimeProvider time)
{
    private static readonly TimeSpan Period = TimeSpan.FromSeconds(5);

    private readonly Lock _lock = new();

    public Loop Loop => new("consul backends", Period, ToBackends) { WakeOn = () => [store.Changed] };

    public void ToBackends()
    {
        lock (_lock)
        {
            foreach (var (backend, failing) in BackendPlan.Results(agent.Cluster.Current, store.All.Values))
            {
                var outcome = failing is null ? CheckOutcome.Pass : CheckOutcome.BadAnswer;
                if (agent.Health.Standing(backend.Id) is not { } last || last.Outcome != outcome
                    || Math.Abs(time.GetUtcNow().ToUnixTimeMilliseconds() - last.AtUnixMs) >= Period.TotalMilliseconds)
                    agent.Health.Relay(backend.Id, outcome,
                        failing is null ? "" : Registry.Limits.Shown($"check {failing.Id} is critical. {failing.Output}".TrimEnd()));
            }
        }
    }

    /// <summary>An application may register through Consul's API, and send its heartbeats through OverlayNet's.</summary>
    public void FromBackend(string backendId, CheckWord word)
    {
        var status = word.Status switch
        {
            "pass" => RegisteredCheck.Passing,
            "warn" => RegisteredCheck.Warning,
            _ => RegisteredCheck.Critical,
        };
        foreach (var (id, owner) in store.All)
        {
            if (owner.Checks.Where(check => check.State.Type == CheckDefinition.Ttl).ToList() is [var only]
                && RegisteredContainers.BackendOf(agent.Cluster.Current, owner.Service)?.Id == backendId)
                store.Report(id, only.State.Id, status, word.Note ?? "");
        }
    }
}
