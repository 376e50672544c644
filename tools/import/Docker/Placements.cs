using OverlayNet.Contracts;
using OverlayNet.Contracts.Input;

namespace OverlayNet.Tools.Import.Docker;

/// <summary>What the registry is to expect of a service's containers.</summary>
/// <param name="Nodes">Null: any.</param>
/// <param name="Replicas">0: any number.</param>
internal sealed record Placement(IReadOnlyList<string>? Nodes, int Replicas, bool ServeStarting)
{
    /// <summary>Its data or its address is on the one node in <see cref="Nodes"/>.</summary>
    public bool IsTied { get; init; }
}

/// <summary>Decides on which nodes each of an application's services may run, and how many containers it should have.</summary>
/// <param name="existing">The cluster's service from an earlier import; null: there is none.</param>
internal sealed class Placements(SourceApplication application, ExistingCluster cluster, Func<Workload, Service?> existing, Imported into,
    List<Problem> problems)
{
    private const string Constrain = "name its host in 'deploy.placement.constraints', as 'node.hostname == NODE'";

    private ProjectHosts Found => field ??= cluster.Find(application);

    public Dictionary<Workload, Placement> Decide()
    {
        var (all, groups) = (application.Workloads, HostGroups.Of(application.Workloads));
        // What an earlier release has imported may run anywhere, and must keep its traffic.
        var unchanged = all.Where(one => !cluster.KnowsPlacement
            || (!into.IsDeployment && existing(one) is { Nodes: null, Replicas: 0, ServeStarting: false })).ToHashSet();
        var allowed = all.Except(unchanged).ToDictionary(one => one, Allowed);
        var hosts = new Dictionary<Workload, string>();
        foreach (var group in groups)
        {
            if (group.Find(one => unchanged.Contains(one) || (!into.IsDeployment && existing(one) is { Nodes: not [_] })) is { } loose)
                NoteLoose(loose, group);
            else if (HostOf(group, allowed) is { } host)
                group.ForEach(one => hosts[one] = host);
        }
        foreach (var one in all.Where(one => one.Spreads && !hosts.ContainsKey(one) && one.Mounts.Any(mount => mount.IsWritable)))
            into.Change(one.Place, $"each host of service '{one.Key}' has its own copy of {one.Mounts.First(mount => mount.IsWritable)}",
                "if its containers must share that data, use a network file system");
        return all.ToDictionary(one => one, one =>
        {
            var before = into.IsDeployment ? null : existing(one);
            if (unchanged.Contains(one))
                return new Placement(before?.Nodes, before?.Replicas ?? 0, before?.ServeStarting == true);
            var nodes = hosts.TryGetValue(one, out var host) ? [host] : allowed[one] ?? before?.Nodes;
            var serveStarting = before?.ServeStarting ?? !application.IsSwarm;
            return new Placement(nodes, ReplicasOf(one, nodes), serveStarting) { IsTied = host is not null };
        });
    }

    private int ReplicasOf(Workload one, IReadOnlyList<string>? nodes) => one.IsJob ? 0
        : one.IsGlobal ? Found.Usable.Count(node => nodes?.Contains(node) != false)
        : one.Replicas ?? (one.IsServer ? 1 : 0);

    /// <returns>Null: any node.</returns>
    private IReadOnlyList<string>? Allowed(Workload one)
    {
        foreach (var constraint in one.Constraints.Where(constraint => !Constraints.IsSupported(constraint.Text)))
            Doubt(constraint.Place, $"the constraint '{constraint.Text}' of service '{one.Key}' cannot be kept",
                $"use {Constraints.Syntax}");
        if (one.Constraints.Where(constraint => Constraints.IsSupported(constraint.Text)).ToList() is not [var first, ..] constraints)
            return null;
        into.Input.Budget.Repeat(first.Place, cluster.DataNodes.Count);
        foreach (var constraint in constraints.Where(constraint => Constraints.ExcludesUnknownNode(constraint.Text, cluster.DataNodes)))
            Doubt(constraint.Place, $"the constraint '{constraint.Text}' of service '{one.Key}' names no node that runs containers",
                "compare it with 'overlaynet node ls', and correct or remove it");
        var nodes = cluster.DataNodes.Where(node => constraints.TrueForAll(constraint => Constraints.Allows(constraint.Text, node)))
            .Select(node => node.Name).ToList();
        if (nodes.Count == 0)
            Doubt(first.Place, $"no node meets the constraints of service '{one.Key}'",
                "compare them with 'overlaynet node ls'; 'overlaynet node update --label-add KEY=VALUE NODE' sets a label");
        return nodes.Count == 0 ? null : nodes;
    }

    /// <returns>Null: see the problems.</returns>
    private string? HostOf(List<Workload> group, Dictionary<Workload, IReadOnlyList<string>?> constraints)
    {
        var (place, subject) = (group[0].Place, Subject(group));
        var allowed = group.Select(one => constraints[one]).OfType<IEnumerable<string>>().DefaultIfEmpty()
            .Aggregate((some, others) => some!.Intersect(others!))?.ToList();
        var stored = group.Select(one => existing(one)?.Nodes).Select(nodes => nodes is [var only] ? only : null).OfType<string>()
            .Distinct().ToList();
        var holders = Holders(group);
        if (allowed is [])
            return Refuse(place, $"{subject} must share a host, but no node meets all their constraints", "give them the same constraints");
        if (stored is [var first, ..] && (stored.Count > 1 || allowed?.Contains(first) == false))
            return Refuse(place, $"{subject} cannot move from {string.Join(" and ", stored)}, because the data would stay behind",
                "stop the containers and copy the data, then record the new host with 'overlaynet service update --node NODE SERVICE'");
        var (host, reason) = (stored, allowed, holders) switch
        {
            ([var node], _, _) => (node, "as before"),
            (_, [var node], _) => (node, "as its constraints say"),
            (_, _, [var node]) when allowed?.Contains(node) != false => (node, "which has its data"),
            (_, _, [_, _, ..]) => (null, ""),
            _ => (Found.Usable.Where(node => allowed?.Contains(node) != false).OrderBy(node => node != Found.LocalNode).FirstOrDefault()
                ?? allowed?[0] ?? Found.LocalNode, "which is chosen now"),
        };
        if (host is null)
            return Refuse(place, $"{subject} must run on one host, but {string.Join(" and ", holders)} each have data of it", Constrain);
        if (holders.Count > 0 && !holders.Contains(host))
            Doubt(place, $"{subject} would start on {host} without the data that is on {holders[0]}", $"copy it to {host}, or {Constrain}");
        else if ((stored, allowed, holders) is ([], not [_], []) && Found.Hosts.FirstOrDefault(one => one.Error is not null) is { } silent)
            Doubt(place, $"the data of {subject} may be on {silent.Node}, which cannot be asked ({silent.Error})", Constrain);
        into.Change(place, $"{subject} can run only on {host}, {reason}, because of {Cause(group)}",
            "containers on other hosts get no traffic");
        return host;
    }

    /// <summary>The nodes that have the group's volumes, else its containers. Among several, running containers decide.</summary>
    private List<string> Holders(List<Workload> group)
    {
        var volumes = group.SelectMany(one => one.Mounts).Where(mount => mount.IsNamedVolume).Select(mount => mount.Source).ToHashSet();
        var keys = group.Select(one => one.Key).ToHashSet();
        var holders = Found.Hosts.Where(host => volumes.Count > 0
            ? volumes.Overlaps(host.Volumes)
            : host.Containers.Any(container => keys.Contains(container.Service))).ToList();
        var running = holders.FindAll(host => host.Containers.Any(one => one.State == "running" && keys.Contains(one.Service)));
        var stored = holders.FindAll(host => group.Exists(one => existing(one)?.Nodes is [var only] && only == host.Node));
        return (stored.Count == 1 ? stored : running.Count == 1 && group.TrueForAll(one => one.Constraints.Count == 0) ? running : holders)
            .ConvertAll(host => host.Node);
    }

    private void NoteLoose(Workload loose, List<Workload> group) => into.Change(loose.Place,
        $"nothing keeps {Subject(group)} on one host, in spite of {Cause(group)}",
        "start other services with 'docker compose up --no-deps', and " + (!cluster.IsKnown ? "repeat the import as root on a node"
            : !cluster.KnowsPlacement ? "upgrade all nodes"
            : "run 'overlaynet service update --node NODE SERVICE' before you repeat the import"));

    private static string Subject(List<Workload> group) =>
        $"service{(group.Count > 1 ? "s" : "")} {string.Join(", ", group.Select(one => $"'{one.Key}'"))}";

    private static string Cause(List<Workload> group) =>
        group.SelectMany(one => one.Mounts).FirstOrDefault(mount => mount.IsWritable) is { } mount ? $"writes to {mount}"
        : group.Exists(one => one.HasStaticAddress) ? "a static address"
        : "a shared namespace";

    private string? Refuse(Place place, string what, string remedy)
    {
        problems.Add(new Problem(place, what, remedy));
        return null;
    }

    /// <summary>An import starts no container, so the operator can still act on it.</summary>
    private void Doubt(Place place, string what, string remedy)
    {
        if (into.IsDeployment)
            Refuse(place, what, remedy);
        else
            into.Change(place, what, remedy);
    }
}
