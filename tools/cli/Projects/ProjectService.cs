using OverlayNet.Tools.Import.Docker;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Projects;

/// <summary>All that a deployment knows about one Compose service.</summary>
internal sealed record ProjectService(Workload Workload, Placement Placement, ServiceConfig Config)
{
    public string Key => Workload.Key;

    /// <summary>On how many of the cluster's networks its containers are backends.</summary>
    public int Networks { get; init; }

    /// <summary>Another service uses its namespaces, or it uses another's.</summary>
    public bool SharesNamespace { get; init; }

    /// <summary>Exit code 0 means that it has done its work.</summary>
    public bool MayFinish => Placement.Replicas == 0;

    /// <returns>Why a new container cannot start beside the old ones; null: it can.</returns>
    public string? StopsFirst(IEnumerable<Container> containers) => Config.StopsFirst
        ?? (containers.Any(container => container.HasAnonymousVolume) ? "its image has a volume"
            : SharesNamespace ? "it shares a namespace"
            : Workload.IsJob ? "it is a job"
            : null);

    /// <summary>Each service after those that it depends on, and otherwise in the order of the file.</summary>
    /// <exception cref="CommandFailure">The dependencies form a cycle.</exception>
    public static List<Workload> InOrder(IReadOnlyList<Workload> workloads)
    {
        var (ordered, waiting) = (new List<Workload>(), workloads.ToList());
        while (waiting.Count > 0)
        {
            var keys = waiting.Select(one => one.Key).ToHashSet();
            var next = waiting.FindAll(one => !one.DependsOn.Any(dependency => keys.Contains(dependency.Key)));
            if (next.Count == 0)
                throw new CommandFailure(ExitCodes.BadInput,
                    $"{waiting[0].Place}: the dependencies of service '{waiting[0].Key}' form a cycle",
                    "remove one entry of 'depends_on'");
            ordered.AddRange(next);
            waiting = [.. waiting.Except(next)];
        }
        return ordered;
    }
}
