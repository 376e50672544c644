using OverlayNet.Contracts.Input;
using OverlayNet.Tools.Api;
using OverlayNet.Tools.Files;
using OverlayNet.Tools.Import.Docker;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Projects;

/// <param name="Build">Build images even if they exist.</param>
/// <param name="Recreate">The services whose containers are replaced even if they are up to date.</param>
/// <param name="Remote">How the daemon is reached; null: it is on this host.</param>
internal sealed record UpOptions(bool DryRun, bool Build, IReadOnlyList<string> Recreate, TimeSpan Timeout, SshHost? Remote);

/// <summary><c>compose up</c>: checks everything, prints the plan, and then carries it out or goes back.</summary>
internal sealed class ProjectUp : IDisposable
{
    private static readonly TimeSpan NetworkTimeout = TimeSpan.FromSeconds(60), NetworkPoll = TimeSpan.FromMilliseconds(300);
    private readonly LoadedProject _project;
    private readonly UpOptions _options;
    private readonly TextWriter _output, _progress;
    private readonly Conversion _conversion;
    private readonly ProjectObjects _objects;
    private readonly ProjectNodes _nodes;
    private readonly ContainerTraffic _traffic;
    private readonly ComposeCli _compose;
    private readonly ImageSupply _images;
    private List<ProjectService> _services = [];
    private List<Container> _containers = [];
    private Dictionary<string, Dictionary<string, int>> _spread = [];

    /// <exception cref="CommandFailure">The project cannot be converted.</exception>
    public ProjectUp(ApiClient api, LoadedProject project, IReadOnlyList<FileSection> sections, UpOptions options, TextWriter output,
        TextWriter progress)
    {
        (_project, _options, _output, _progress) = (project, options, output, progress);
        var (problems, file) = (new List<Problem>(), new ClusterFile(sections));
        _conversion = Conversion.Run(project.Application, project.Cluster, project.Imported, problems);
        file.Read(project.Set, project.Imported.Objects);
        Refuse([.. problems, .. file.Problems]);
        _objects = new ProjectObjects(api, file, project.Cluster, NamesOf(one => _conversion.Placements[one].IsTied), progress);
        _nodes = new ProjectNodes(project.Snapshot, project.Cluster.Find(project.Application), project.Extension.Hosts, options.Remote);
        _traffic = new ContainerTraffic(api, progress);
        _compose = new ComposeCli(project.Files, project.Options, _conversion);
        _images = new ImageSupply(_compose, _nodes);
    }

    /// <summary>The containers of services that the files no longer have, not even in another profile.</summary>
    private IEnumerable<Container> Orphans => _containers.Where(one => _project.Files.Document.Map("services")?.Find(one.Service) is null);

    /// <summary>Those that may run until the end.</summary>
    private IEnumerable<Container> LateOrphans => Orphans.Except(_services.SelectMany(Predecessors));

    /// <summary>The objects of a profile that is not active cannot be told from those that the files no longer have.</summary>
    private bool MayPrune => _containers.Except(Orphans).All(one => _services.Exists(service => service.Key == one.Service));

    public async Task RunAsync(CancellationToken cancellation)
    {
        var (changes, left, problems) = await _objects.PlanAsync(cancellation);
        Refuse(problems);
        await CheckAsync(cancellation);
        // They were read when the services were created.
        if (changes.Exists(change => change.Before is null) || _options.DryRun)
            _project.Imported.Changes.Concat(_project.Imported.Renamed).Concat(_project.Imported.Notes).ToList()
                .ForEach(_progress.WriteLine);
        changes.ForEach(change => Difference.Write(_output, change));
        List<string> steps = [.. left.Where(_ => MayPrune).Select(name => $"- {name}"), .. _images.Steps, .. Describe(Plan())];
        steps.ForEach(_output.WriteLine);
        if (!_options.DryRun)
        {
            await _images.FetchAsync(cancellation);
            await UpdateAsync(cancellation);
        }
        var hosts = _spread.Values.SelectMany(counts => counts.Keys).Distinct().Count();
        var containers = _spread.Values.Sum(counts => counts.Values.Sum());
        var outcome = changes.Count + steps.Count == 0 ? "is up to date" : _options.DryRun ? "would be deployed" : "is deployed";
        _output.WriteLine($"{_project.Files.Name} {outcome}: {Text.Count(containers, "container")} on {Text.Count(hosts, "host")}");
    }

    public void Dispose() => _compose.Dispose();

    /// <summary>Places the containers, and checks that their hosts can run them.</summary>
    private async Task CheckAsync(CancellationToken cancellation)
    {
        var workloads = ProjectService.InOrder(_project.Application.Workloads);
        if (_options.Recreate.Except(workloads.Select(one => one.Key)).FirstOrDefault() is { } unknown)
            throw new CommandFailure(ExitCodes.BadInput, $"--force-recreate '{unknown}': the project has no such service",
                $"use one of {string.Join(", ", workloads.Select(one => one.Key))}");
        var configs = await _compose.ReadAsync(workloads.Select(one => one.Key), _progress, cancellation);
        var networks = _conversion.Services.Where(one => one.Name is not null)
            .ToDictionary(one => one.Source.Workload,
                one => one.Source.Attachments.DistinctBy(attachment => attachment.Network.Name).Count());
        _services = workloads.ConvertAll(one => new ProjectService(one, _conversion.Placements[one], configs[one.Key])
        {
            Networks = networks.GetValueOrDefault(one),
            SharesNamespace = one.SharesWith.Count > 0 || workloads.Exists(other => other.SharesWith.Contains(one.Key)),
        });
        _nodes.RequireAnswers(_project.Set, _progress);
        _containers = await _nodes.ReadContainersAsync(cancellation);
        if (_containers.Find(one => one is { IsRunning: true, Hash: null, HasServiceLabel: false }
            && _services.Exists(service => service.Key == one.Service && service.Networks > 0)) is { } plain)
            throw new CommandFailure(ExitCodes.Failed, $"nothing was changed: plain Compose has started {plain}, on Docker's own networks",
                _containers.Exists(one => one.Hash is not null)
                    ? $"it is no part of the deployment; remove it with '{_nodes[plain.Node].Typed} rm --force {plain.Name}'"
                    : $"run 'docker compose down' for the project on {plain.Node} first, which keeps its volumes");
        if (Orphans.FirstOrDefault(one => one.Folder is not null && one.Folder != _project.Files.ProjectDirectory) is { } foreign)
            throw new CommandFailure(ExitCodes.BadInput,
                $"nothing was changed: this would remove {foreign}, which a project of the same name in {foreign.Folder} has started",
                $"give this project its own name with -p or 'name:', or run '{_nodes[foreign.Node].Typed} rm --force {foreign.Name}'");
        _spread = ReplicaSpread.Of(_services, _nodes.Found.Usable, _containers.ToLookup(container => container.Service));
        var placed = _services.SelectMany(service => _spread[service.Key].Keys, (service, node) => (service, node))
            .OrderBy(one => one.node, StringComparer.Ordinal).ToLookup(one => one.node, one => one.service);
        await _nodes.CheckAsync(placed.Select(host => host.Key), cancellation);
        var (data, problems) = (new DataCheck(_nodes), new List<Problem>());
        foreach (var service in _services)
            problems.AddRange(
                await data.RunAsync(service, _spread[service.Key].Keys, ContainersOf(service), Predecessors(service), cancellation));
        Refuse(problems);
        await _images.PlanAsync(placed.SelectMany(host => host, (host, one) => (host.Key, one.Config))
            .ToLookup(one => one.Key, one => one.Config),
            _options.Build, _options.DryRun, cancellation);
    }

    private List<(ProjectService Service, List<UpdateStep> Steps)> Plan()
    {
        var (plan, leaving) = (new List<(ProjectService, List<UpdateStep>)>(), new HashSet<string>());
        foreach (var service in _services)
        {
            var steps = UpdatePlan.Of(service, _spread[service.Key], ContainersOf(service), container =>
                !_options.Recreate.Contains(service.Key)
                && container.Hash == service.Config.Hash && container.ImageId == _images.IdOf(container.Node, service.Config.Image)
                // A container loses its network with the container that owns it.
                && (container.NetworkOwner is not { } owner || service.Workload.SharesWith.Count == 0
                    || (!leaving.Contains(owner) && _containers.Exists(other => other.Id == owner))));
            steps.InsertRange(0, Predecessors(service).ExceptBy(leaving, old => old.Id)
                .Select(old => new RecreateStep(old.Node, [old], 0) { OnlyRemoves = true }));
            leaving.UnionWith(steps.SelectMany(step => step.Old).Select(container => container.Id));
            plan.Add((service, steps));
        }
        return plan;
    }

    private IEnumerable<string> Describe(List<(ProjectService Service, List<UpdateStep> Steps)> plan) => plan
        .SelectMany(one => one.Steps,
            (one, step) => $"{one.Service.Key}: {step}" + (step is RecreateStep { Old.Count: > 0, OnlyRemoves: false }
            ? $", without rollback, because {one.Service.StopsFirst(ContainersOf(one.Service))}"
            : ""))
        .Concat(LateOrphans.Select(container => $"{container.Service}: remove {container}"));

    private async Task UpdateAsync(CancellationToken cancellation)
    {
        var plan = Plan();
        var updater = new Updater(_project.Files.Name, _compose, _nodes, _traffic, new Readiness(_nodes, _traffic, _options.Timeout),
            _containers, _progress);
        // An interrupted run may have left these unready. If one is broken, that is no reason to undo the others' update.
        var untouched = plan.Where(one => one.Steps.Count == 0)
            .SelectMany(one => ContainersOf(one.Service), (one, kept) => (one.Service, kept))
            .Where(one => one.kept.IsRunning
                && (one.Service.Workload.IsJob || one.kept is not { Status: "running", Health: null or "healthy" }))
            .ToList();
        untouched.ForEach(one => updater.Expect(one.Service, one.kept));
        await _traffic.RestoreAsync(_project.Snapshot, _containers);
        await _objects.BeginAsync(cancellation);
        try
        {
            await AwaitNetworksAsync(plan, cancellation);
            foreach (var (service, steps) in plan)
                await updater.RunAsync(service, steps, cancellation);
            await updater.ConfirmAsync(key => !untouched.Exists(one => one.Service.Key == key), cancellation);
        }
        catch (Exception failure) when (failure is CommandFailure or DaemonUnreachable && !cancellation.IsCancellationRequested)
        {
            _progress.WriteLine($"overlaynet: {failure.Message}");
            throw await GoBackAsync(updater, cancellation);
        }
        await updater.CommitAsync(LateOrphans, cancellation);
        await _objects.FinishAsync(MayPrune, cancellation);
        await updater.ConfirmAsync(_ => true, cancellation);
    }

    private async Task<CommandFailure> GoBackAsync(Updater updater, CancellationToken cancellation)
    {
        var staying = NamesOf(one => updater.Irreversible.Contains(one.Key));
        await _objects.RevertAsync(staying, cancellation);
        var isBack = await updater.RollBackAsync(cancellation);
        await _objects.RemoveUnusedAsync(staying, cancellation);
        return new CommandFailure(ExitCodes.Failed,
            $"the deployment failed, and {(isBack ? "went" : "could not go all the way")} back to the previous containers" +
                (updater.Irreversible.Count == 0 ? "" : $", except for {string.Join(", ", updater.Irreversible)}, which cannot go back"),
            "check 'overlaynet compose ps', correct the project, and run 'overlaynet compose up' again");
    }

    /// <summary>Each node gives a new network to its Docker a moment after the registry has it.</summary>
    private Task AwaitNetworksAsync(List<(ProjectService Service, List<UpdateStep> Steps)> plan, CancellationToken cancellation) =>
        Task.WhenAll(plan.SelectMany(one => one.Steps.Where(step => step is not RemoveStep), (one, step) => (step.Node, one.Service.Config))
            .GroupBy(one => one.Node, one => one.Config).Select(async host =>
            {
                var (names, begun) = (host.SelectMany(config => config.ExternalNetworks).ToHashSet(), TimeProvider.System.GetTimestamp());
                while (names.Except((await _nodes[host.Key].InspectAsync("network", names, cancellation))
                    .Select(one => (string?)one["Name"]))
                    .FirstOrDefault() is { } missing)
                {
                    if (TimeProvider.System.GetElapsedTime(begun) > NetworkTimeout)
                        throw new CommandFailure(ExitCodes.Failed,
                            $"Docker on {host.Key} has no network {missing}; see 'overlaynet doctor' there");
                    await Task.Delay(NetworkPoll, cancellation);
                }
            }));

    private List<Container> ContainersOf(ProjectService service) => _containers.FindAll(container => container.Service == service.Key);

    /// <summary>The containers whose data a new service takes over, as after a rename. The two must never run at once.</summary>
    private IEnumerable<Container> Predecessors(ProjectService service) =>
        Orphans.Where(old => ContainersOf(service).Count == 0 && old.Data.Intersect(service.Config.Data).Any());

    /// <summary>As the registry calls the services.</summary>
    private HashSet<string> NamesOf(Func<Workload, bool> which) =>
        [.. _conversion.Services.Where(service => which(service.Source.Workload)).Select(service => service.Name).OfType<string>()];

    private void Refuse(List<Problem> problems) => LoadedProject.Refuse(problems, _project.Imported, _progress);
}
