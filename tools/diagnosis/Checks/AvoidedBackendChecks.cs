using OverlayNet.Contracts;
using OverlayNet.Tools.Diagnosis.Readings;

namespace OverlayNet.Tools.Diagnosis.Checks;

/// <summary>The backends that this node leaves out because of its reachability table. Pure.</summary>
internal static class AvoidedBackendChecks
{
    public static IEnumerable<Diagnosed> Run(CheckupInput input) => Judge(input.Node.Status, input.Node.Snapshot);

    public static IEnumerable<Diagnosed> Judge(StatusReport? status, RegistrySnapshot snapshot)
    {
        if (status is not { BrokenPaths: [_, ..] })
            return [];
        var reachability = new NodeReachability(status, snapshot);
        return
            from backends in ServiceBackends.OfAll(snapshot)
            from backend in reachability.Avoided(backends.SeenFrom(status.NodeId ?? "").Eligible)
            select DoctorChecks.BackendAvoided.Diagnose(backend.Name,
                $"this node sends no new connections to {backend.Name} of service {backends.Service.Name}, because its overlay path to " +
                    $"{backend.NodeName} {NodeReachability.Describe(reachability.PathTo(backend))}",
                "from this node's reachability table; other nodes decide for themselves",
                $"run 'overlaynet doctor' on {backend.NodeName} too; the backend is used again as soon as the path works")
                .Concerning(BackendAttempt.SubjectsOf(backends.Service, backend.Endpoint, backend.NodeName));
    }
}
