using OverlayNet.Contracts;
using OverlayNet.Tools.Import.Docker;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Projects;

/// <summary>Carries out update steps. Old containers are kept until <see cref="CommitAsync"/>, so that it can go back to them.</summary>
/// <param name="present">The project's containers before the first step.</param>
internal sealed class Updater(string project, ComposeCli compose, ProjectNodes nodes, ContainerTraffic traffic, Readiness readiness,
    IReadOnlyList<Container> present, TextWriter progress)
{
    private readonly List<Container> _containers = [.. present], _stopped = [];
    private readonly List<(ProjectService Service, Container Container)> _unconfirmed = [];
    private readonly Stack<(ProjectService Service, Container? New, Container? Old)> _undo = [];

    /// <summary>The services that were stopped first, and therefore stay as they are now.</summary>
    public HashSet<string> Irreversible { get; } = [];

    /// <exception cref="CommandFailure">A step has failed.</exception>
    public async Task RunAsync(ProjectService service, IReadOnlyList<UpdateStep> steps, CancellationToken cancellation)
    {
        if (steps.Count == 0)
            return;
        // Containers that replace none are only awaited by those that need them, because two may need each other to become healthy.
        var needed = service.Workload.DependsOn.Where(one => one.Condition != Dependency.Started).Select(one => one.Key).ToList();
        await ConfirmAsync(needed.Contains, cancellation);
        foreach (var step in steps)
        {
            await (step switch
            {
                StartStep start => StartAsync(service, start, cancellation),
                RecreateStep recreate => RecreateAsync(service, recreate, cancellation),
                RemoveStep => RemoveAsync(service, step.Old[0], cancellation),
            });
        }
    }

    /// <summary>Has a container that this run did not start awaited like one that it did.</summary>
    public void Expect(ProjectService service, Container container) => _unconfirmed.Add((service, container));

    /// <summary>Waits for the containers of these services that were started and not awaited yet.</summary>
    public async Task ConfirmAsync(Func<string, bool> isService, CancellationToken cancellation)
    {
        foreach (var entry in _unconfirmed.FindAll(entry => isService(entry.Service.Key)))
        {
            await readiness.WaitAsync(entry.Service, entry.Container, cancellation);
            _unconfirmed.Remove(entry);
            progress.WriteLine($"{entry.Container} {(entry.Service.Workload.IsJob ? "has finished" : "is ready")}");
        }
    }

    /// <summary>Removes the replaced containers, and those of services that the project no longer has.</summary>
    public async Task CommitAsync(IEnumerable<Container> orphans, CancellationToken cancellation)
    {
        foreach (var orphan in orphans)
        {
            await StopAsync(orphan, cancellation);
            _stopped.Add(orphan);
        }
        foreach (var host in _stopped.GroupBy(container => container.Node))
            await nodes[host.Key].RunAsync(["rm", "--force", .. host.Select(container => container.Id)], cancellation);
    }

    /// <summary>Undoes the steps, the last one first. A new container stays if its predecessor cannot serve again.</summary>
    /// <returns>False: something could not be undone, which is reported.</returns>
    public async Task<bool> RollBackAsync(CancellationToken cancellation)
    {
        var isComplete = true;
        foreach (var (service, added, old) in _undo)
        {
            try
            {
                if (old is not null)
                {
                    await nodes[old.Node].RunAsync(["start", old.Id], cancellation);
                    await readiness.WaitAsync(service, old with { RestartCount = 0 }, cancellation);
                    progress.WriteLine($"{old} is back");
                }
                if (added is not null)
                {
                    await StopAsync(added with { Status = "running" }, cancellation);
                    await nodes[added.Node].RunAsync(["rm", "--force", added.Id], cancellation);
                }
            }
            catch (CommandFailure failure)
            {
                progress.WriteLine($"overlaynet: cannot go back: {failure.Message}");
                isComplete = false;
            }
        }
        return isComplete;
    }

    private async Task StartAsync(ProjectService service, StartStep step, CancellationToken cancellation)
    {
        var container = step.Existing
            ?? (await UpAsync(service, step.Node, Count(service, step.Node) + 1, ["--no-start", "--no-recreate"], cancellation)).Single();
        // One that an interrupted run has started goes too, because its predecessor still runs.
        var added = step is { Existing: not null, Old: [] } ? null : container;
        _undo.Push((service, added, null));
        if (!container.IsRunning)
            await nodes[step.Node].RunAsync(["start", container.Id], cancellation);
        _unconfirmed.Add((service, container.IsRunning ? container : container with { RestartCount = 0 }));
        if (step.Old is not [var old])
            return;
        await ConfirmAsync(service.Key.Equals, cancellation);
        _undo.Pop();
        _undo.Push((service, added, old));
        await StopAsync(old, cancellation);
        _stopped.Add(old);
    }

    private async Task RemoveAsync(ProjectService service, Container old, CancellationToken cancellation)
    {
        await ConfirmAsync(service.Key.Equals, cancellation);
        if (old.IsRunning)
            _undo.Push((service, null, old));
        await StopAsync(old, cancellation);
        _stopped.Add(old);
    }

    private async Task RecreateAsync(ProjectService service, RecreateStep step, CancellationToken cancellation)
    {
        Irreversible.Add(service.Key);
        // Compose runs a service's pre_stop hooks only if it stops the container itself.
        if (step.InPlace)
        {
            await traffic.WithoutTrafficAsync(step.Old, () => StartAsync("--force-recreate"), cancellation);
        }
        else
        {
            foreach (var old in step.Old)
            {
                await StopAsync(old, cancellation);
                await nodes[old.Node].RunAsync(["rm", old.Id], cancellation);
                _containers.Remove(old);
            }
            if (!step.OnlyRemoves)
                await StartAsync("--no-recreate");
        }
        if (step is { Old.Count: > 0, OnlyRemoves: false })
            await ConfirmAsync(service.Key.Equals, cancellation);

        async Task StartAsync(string flag)
        {
            var stopped = _containers.FindAll(one => Is(one, service, step.Node) && !one.IsRunning);
            var created = await UpAsync(service, step.Node, step.Count, ["--detach", flag], cancellation);
            _unconfirmed.AddRange(created.Concat(_containers.IntersectBy(stopped.Select(one => one.Id), one => one.Id))
                .Select(container => (service, container with { RestartCount = 0 })));
        }
    }

    private Task StopAsync(Container container, CancellationToken cancellation) => !container.IsRunning ? Task.CompletedTask
        : traffic.WithoutTrafficAsync([container], async () =>
        {
            await nodes[container.Node].RunAsync(["stop", container.Id], cancellation);
            progress.WriteLine($"{container} is stopped");
        }, cancellation);

    /// <returns>The containers that Compose has created.</returns>
    private async Task<List<Container>> UpAsync(ProjectService service, string node, int count, string[] flags,
        CancellationToken cancellation)
    {
        var docker = nodes[node];
        await compose.UpAsync(docker, service.Key, count, flags, cancellation);
        var ids = (await docker.RunAsync(["ps", "--all", "--quiet", "--no-trunc", "--filter", $"label={ComposeLabels.Project}={project}",
            "--filter", $"label={ComposeLabels.Service}={service.Key}", "--filter", $"label={ComposeLabels.OneOff}=False"], cancellation))
            .Split('\n', StringSplitOptions.RemoveEmptyEntries);
        var created = (await docker.InspectAsync("container", [.. ids.Except(_containers.Select(one => one.Id))], cancellation))
            .ConvertAll(inspection => Container.Of(node, inspection));
        _containers.RemoveAll(one => Is(one, service, node) && !ids.Contains(one.Id));
        _containers.AddRange(created);
        return flags is ["--no-start", ..] && created.Count != 1
            ? throw new CommandFailure(ExitCodes.Failed, $"somebody else is changing the containers of service '{service.Key}' on {node}")
            : created;
    }

    private int Count(ProjectService service, string node) => _containers.Count(container => Is(container, service, node));

    private static bool Is(Container container, ProjectService service, string node) =>
        container.Service == service.Key && container.Node == node;
}
