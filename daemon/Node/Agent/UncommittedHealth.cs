using OverlayNet.Contracts;
using OverlayNet.Daemon.Health;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Sync;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.Daemon.Agent;

/// <summary>Decides the health of backends that no manager knows yet, by this node's own checks.</summary>
/// <param name="standing">This node's results for a backend, by its id.</param>
internal sealed class UncommittedHealth(EndpointJournal journal, SnapshotFollower follower, Func<string, CheckStanding?> standing,
    TimeProvider time)
{
    private static readonly TimeSpan Period = TimeSpan.FromMilliseconds(100);

    public Loop Loop => new("uncommitted health", () => Decide() ? Period : Loop.UntilWoken) { WakeOn = () => [follower.Changed] };

    /// <returns>Whether any such backend has a health check.</returns>
    private bool Decide()
    {
        lock (journal.Gate)
        {
            var any = false;
            foreach (var endpoint in journal.Created)
            {
                var after = endpoint;
                foreach (var backend in Backend.AllOf(endpoint, null)
                    .Where(one => HealthTargets.CheckOf(follower.Committed, one) is not null))
                {
                    any = true;
                    if (OwnVerdicts.Next(backend.State, standing(backend.Id)?.Passing) is { } state)
                        after = new HealthChange(backend.Id, backend.State, state, 0, time.GetUtcNow().ToUnixTimeMilliseconds(), "")
                            .ApplyTo(after, backend);
                }
                if (!ReferenceEquals(after, endpoint))
                    journal.Update(after, new EndpointUpdateRequest());
            }
            return any;
        }
    }
}
