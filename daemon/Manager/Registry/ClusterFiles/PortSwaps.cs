using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>Finds the services that exchange published ports with each other. Pure.</summary>
internal static class PortSwaps
{
    /// <returns>For each exchange, a step that updates its services in one transaction.</returns>
    public static List<ObjectStep> Steps(Snapshot snapshot, List<(ObjectStep Step, ErrorBody Error)> refused, string by) =>
    [
        .. from steps in Groups(snapshot, refused.Where(one => one.Error.Code == PublishingChecks.PortTaken
               && one.Step.Update?.Invoke(snapshot) is not null).Select(one => one.Step))
           let updates = steps.ConvertAll(step => step.Update!(snapshot)!.Value)
           select ObjectStep.Join(steps, (registry, asOf, cancel) => registry.Services.UpdateTogetherAsync(updates, @by, cancel, asOf)),
    ];

    /// <summary>Each group needs one transaction, and etcd limits its size, so unrelated exchanges are kept apart.</summary>
    /// <param name="steps">Updates of services that were refused because a port is taken.</param>
    private static IEnumerable<List<ObjectStep>> Groups(Snapshot snapshot, IEnumerable<ObjectStep> steps)
    {
        var updates = steps.Select(step => (Step: step, Update: step.Update!(snapshot)!.Value)).DistinctBy(one => one.Update.Id).ToList();
        var partners = (
            from one in updates
            from port in PortSpecs.Parse(one.Update.Spec.Ports, default)
            from holder in snapshot.ServicesPublishing(port, _ => true)
            from pair in new[] { (From: one.Update.Id, To: holder.Id), (From: holder.Id, To: one.Update.Id) }
            select pair).ToLookup(pair => pair.From, pair => pair.To);
        var left = updates.ToDictionary(one => one.Update.Id, one => one.Step);
        foreach (var first in updates)
        {
            var (group, pending) = (new List<ObjectStep>(), new Stack<string>([first.Update.Id]));
            while (pending.TryPop(out var id))
            {
                if (!left.Remove(id, out var step))
                    continue;
                group.Add(step);
                foreach (var partner in partners[id])
                    pending.Push(partner);
            }
            if (group.Count > 1)
                yield return [.. group.OrderBy(step => step.Object)];
        }
    }
}
