using OverlayNet.Contracts;
using OverlayNet.Contracts.Input;
using OverlayNet.Contracts.Routes;
using OverlayNet.Tools.Api;
using OverlayNet.Tools.Files;
using OverlayNet.Tools.Import.Docker;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Projects;

/// <summary>Applies a project's networks, services and floating VIPs around the update of its containers.</summary>
/// <param name="tied">The names of the services that must never have two hosts, not even during the update.</param>
internal sealed class ProjectObjects(ApiClient api, ClusterFile file, ExistingCluster cluster, IReadOnlySet<string> tied,
    TextWriter warnings)
{
    private List<ObjectChange> _planned = [], _applied = [];

    private ApplyRequest Final => new() { Set = file.Set, Objects = [.. file.Objects.Select(item => item.Wanted)] };

    /// <summary>Old containers keep their traffic until they are replaced, even on nodes that the service is leaving.</summary>
    private ApplyRequest Interim => Final with
    {
        Objects = Final.Objects.ConvertAll(wanted => wanted.Service is { Nodes: { } nodes } service && !tied.Contains(service.Name)
            && cluster.Services.FirstOrDefault(one => one.Network == service.Network && one.Service.Name == service.Name)
                .Service is { } before
                ? new WantedObject { Service = service with { Nodes = before.Nodes?.Union(nodes).ToList() } }
                : wanted.Vip is { Egress: { } rules } vip ? new() { Vip = vip with { Egress = [.. rules.Union(LeavingRules(vip))] } }
                : wanted),
    };

    /// <summary>Egress rules that old containers may need, as after a rename, unless another floating VIP takes them over.</summary>
    private IEnumerable<string> LeavingRules(VipCreateRequest vip)
    {
        var others = Final.Objects.Where(other => other.Vip?.Name != vip.Name).SelectMany(other => other.Vip?.Egress ?? []).ToList();
        return _planned.Where(change => change.Name == vip.Name).SelectMany(change => change.Before?.Vip?.Egress ?? [])
            .Where(old => !others.Exists(other => EgressRule.Read(other)!.Overlaps(EgressRule.Read(old)!)));
    }

    /// <returns>The changes, and what the manager has against them.</returns>
    public async Task<(List<ObjectChange> Changes, List<string> Left, List<Problem> Problems)> PlanAsync(CancellationToken cancellation)
    {
        var report = await SendAsync(Final with { DryRun = true }, cancellation);
        _planned = report.Changes;
        return (report.Changes, report.Left, report.Problems.ConvertAll(problem =>
            new Problem(ClusterFile.PlaceOf(file.Objects[problem.Object ?? 0], problem.Error), problem.Error.Message, problem.Error.Remedy
                ?? "")));
    }

    public async Task BeginAsync(CancellationToken cancellation) => _applied = Require(await SendAsync(Interim, cancellation)).Changes;

    /// <summary>What the project no longer has stays while something else uses it.</summary>
    public async Task FinishAsync(bool prune, CancellationToken cancellation)
    {
        if (await SendAsync(Final with { Prune = prune }, cancellation) is var pruned && pruned.Problems is [var obstacle, ..])
            warnings.WriteLine($"warning: what the project no longer has was not removed: {obstacle.Error.Message}");
        Require(pruned.Problems.Count > 0 ? await SendAsync(Final, cancellation) : pruned);
        await EmptyGroups.WarnAsync(warnings, api, Final, cancellation);
    }

    /// <summary>Gives services their previous settings.</summary>
    /// <param name="staying">The names of those whose containers do not go back.</param>
    public async Task RevertAsync(IReadOnlySet<string> staying, CancellationToken cancellation)
    {
        if (_applied.Where(change => change.Before?.Service is not null && !staying.Contains(change.Name)).Select(change => change.Before!)
            .ToList() is [_, ..] before
                && (await SendAsync(new() { Set = file.Set, Objects = before }, cancellation)).Problems is [var one, ..])
            warnings.WriteLine($"warning: the services keep their new settings: {one.Error.Message}");
    }

    /// <summary>Removes the services that this run has created, and that have no container after it went back.</summary>
    public async Task RemoveUnusedAsync(IReadOnlySet<string> staying, CancellationToken cancellation)
    {
        foreach (var change in _applied.Where(change => change is { Before: null, After.Service: not null }
            && !staying.Contains(change.Name)))
            await TryRemoveAsync(api, ServicesApi.Remove.For(change.Name).With(("network", change.Network)), warnings, cancellation);
    }

    /// <summary>Removes all objects of a project, except those that something else still uses.</summary>
    public static async Task RemoveAllAsync(ApiClient api, RegistrySnapshot snapshot, string set, TextWriter warnings,
        CancellationToken cancellation)
    {
        bool IsOwn(IReadOnlyDictionary<string, string> labels) => ExistingCluster.SetOf(labels) == set;
        foreach (var network in snapshot.Networks.Where(network => IsOwn(network.Labels)))
        {
            foreach (var rules in EgressRule.Of(snapshot.Vips.Where(vip => IsOwn(vip.Labels)), network.Id).GroupBy(one => one.Vip.Id))
                await api.SendAsync(VipsApi.ChangeEgress.For(rules.Key),
                    new EgressChange(Remove: [.. rules.Select(one => one.Rule.Spec(network.Id))]), cancellation);
        }
        ApiOperation[] removals =
        [
            .. snapshot.Vips.Where(vip => IsOwn(vip.Labels)).Select(vip => VipsApi.Remove.For(vip.Id)),
            .. snapshot.Services.Where(service => IsOwn(service.Labels)).Select(service => ServicesApi.Remove.For(service.Id)),
            .. snapshot.Networks.Where(network => IsOwn(network.Labels)).Select(network => NetworksApi.Remove.For(network.Id)),
        ];
        foreach (var removal in removals)
            await TryRemoveAsync(api, removal, warnings, cancellation);
    }

    private static async Task TryRemoveAsync(ApiClient api, ApiOperation removal, TextWriter warnings, CancellationToken cancellation)
    {
        try
        {
            await api.SendAsync(removal, cancellation);
        }
        catch (CommandFailure failure) when (failure.Code?.EndsWith("-in-use", StringComparison.Ordinal) == true)
        {
            warnings.WriteLine($"warning: not removed: {failure.Message}");
        }
    }

    private static ApplyReport Require(ApplyReport report) => (report.Stopped ?? report.Problems.FirstOrDefault()?.Error) is { } error
        ? throw new CommandFailure(ExitCodes.Failed, error.Message, error.Remedy)
        : report;

    private async Task<ApplyReport> SendAsync(ApplyRequest request, CancellationToken cancellation) => ApiClient.Parse(
        await api.WithLongTimeout().SendAsync(ClusterApi.Apply, request, cancellation), OverlayNetJson.Default.ApplyReport);
}
