namespace OverlayNet.Tools.Projects;

/// <summary>One change on one host.</summary>
/// <param name="Old">The containers that it takes out of service.</param>
internal closed record UpdateStep(string Node, IReadOnlyList<Container> Old)
{
    protected string OldNames => string.Join(", ", Old);
}

/// <summary>Starts a container, and stops the old one once that is healthy. It can be undone.</summary>
/// <param name="Existing">An up-to-date container that an earlier run has left; null: one is created.</param>
internal sealed record StartStep(string Node, Container? Existing, IReadOnlyList<Container> Old) : UpdateStep(Node, Old)
{
    public override string ToString() => (Existing, Old) switch
    {
        (null, []) => $"start a container on {Node}",
        (_, []) => $"start {Existing}",
        (_, [var old]) when old.Node == Node => $"replace {old}",
        _ => $"replace {OldNames} with a container on {Node}",
    };
}

/// <summary>Stops a container, which is removed when all steps have succeeded. It can be undone.</summary>
internal sealed record RemoveStep(string Node, IReadOnlyList<Container> Old) : UpdateStep(Node, Old)
{
    public override string ToString() => $"remove {OldNames}";
}

/// <summary>Removes old containers, and lets Compose start what is then missing. It cannot be undone.</summary>
/// <param name="Count">How many containers the host has afterwards.</param>
/// <param name="InPlace">Compose itself replaces the old ones, and hands their anonymous volumes on.</param>
internal sealed record RecreateStep(string Node, IReadOnlyList<Container> Old, int Count, bool InPlace = false) : UpdateStep(Node, Old)
{
    public bool OnlyRemoves { get; init; }

    public override string ToString() =>
        OnlyRemoves ? $"remove {OldNames}" : Old.Count == 0 ? $"start a container on {Node}" : $"stop and replace {OldNames}";
}

/// <summary>The steps from a service's present containers to the wanted ones. Pure.</summary>
internal static class UpdatePlan
{
    /// <param name="wanted">The number of containers by node.</param>
    /// <param name="isCurrent">Whether a container has the wanted configuration and image.</param>
    public static List<UpdateStep> Of(ProjectService service, IReadOnlyDictionary<string, int> wanted, IReadOnlyList<Container> containers,
        Func<Container, bool> isCurrent)
    {
        var kept = containers.Where(isCurrent).GroupBy(container => container.Node)
            .SelectMany(host => host.OrderBy(container => !container.IsRunning).Take(wanted.GetValueOrDefault(host.Key)))
            .ToLookup(container => container.Node);
        var old = containers.Except(kept.SelectMany(host => host)).ToList();
        return service.StopsFirst(containers) is null
            ? StartFirst(service, wanted, kept, old, isCurrent)
            : StopFirst(service, wanted, kept, old);
    }

    private static bool NeedsStart(ProjectService service, Container container) =>
        !container.IsRunning && !(container.HasFinished && service.MayFinish);

    private static List<UpdateStep> StartFirst(ProjectService service, IReadOnlyDictionary<string, int> wanted,
        ILookup<string, Container> kept, List<Container> old, Func<Container, bool> isCurrent)
    {
        var missing = wanted.SelectMany(host => Enumerable.Repeat(new StartStep(host.Key, null, []), host.Value - kept[host.Key].Count()));
        var existing = kept.SelectMany(host => host).OrderBy(one => one.IsRunning).Select(one => new StartStep(one.Node, one, []));
        var running = old.FindAll(container => container.IsRunning);
        // Containers that are yet to start get their predecessors first, so that none stops without a successor.
        var steps = missing.Concat(existing).Select(step => Pair(step, sameHost: true)).ToList()
            .ConvertAll(step => step.Old.Count > 0 ? step : Pair(step, sameHost: false));
        return
        [
            .. steps.Where(step => step is not { Old: [], Existing: { } container } || NeedsStart(service, container))
                .OrderBy(step => step.Existing?.IsRunning != true),
            .. running.Concat(old.Where(one => !one.IsRunning)).Select(container => new RemoveStep(container.Node, [container])),
        ];

        // A running container takes over only from an outdated one, which an interrupted update has left beside it.
        StartStep Pair(StartStep step, bool sameHost) =>
            running.Find(one => (!sameHost || one.Node == step.Node) && !(step.Existing?.IsRunning == true && isCurrent(one))) is { } found
            && running.Remove(found) ? step with { Old = [found] } : step;
    }

    private static List<UpdateStep> StopFirst(ProjectService service, IReadOnlyDictionary<string, int> wanted,
        ILookup<string, Container> kept, List<Container> old)
    {
        var byNode = old.ToLookup(container => container.Node);
        var surplus = byNode.SelectMany(host => host.OrderBy(container => !container.IsRunning)
            .Skip(wanted.GetValueOrDefault(host.Key) - kept[host.Key].Count())).ToList();
        List<UpdateStep> steps = [.. surplus.Select(container => new RecreateStep(container.Node, [container], 0) { OnlyRemoves = true })];
        foreach (var (node, count) in wanted)
        {
            var outdated = byNode[node].Except(surplus).ToList();
            var present = kept[node].Count() + outdated.Count;
            if (outdated.Count > 0 && (present == 1 || outdated.Exists(container => container.HasAnonymousVolume)))
                steps.Add(new RecreateStep(node, outdated, present, InPlace: true));
            else if (outdated.Count > 0)
                steps.AddRange(outdated.Select(container => new RecreateStep(node, [container], present)));
            if (present < count || (outdated.Count == 0 && kept[node].Any(container => NeedsStart(service, container))))
                steps.Add(new RecreateStep(node, [], count));
        }
        return steps;
    }
}
