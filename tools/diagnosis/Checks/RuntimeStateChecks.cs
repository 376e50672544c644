using OverlayNet.Contracts;
using OverlayNet.Tools.Diagnosis.Readings;

namespace OverlayNet.Tools.Diagnosis.Checks;

/// <summary>Backends that their container's runtime keeps out of a service.</summary>
internal static class RuntimeStateChecks
{
    /// <summary>Starting and stopping are part of every deployment, so they are reported only when they take longer than this.</summary>
    private static readonly TimeSpan Grace = TimeSpan.FromSeconds(5);

    /// <summary>Unhealthy containers are reported together with the service's other failing backends.</summary>
    public static IEnumerable<Diagnosed> Run(ServiceBackends backends, DateTimeOffset now) =>
        from backend in backends.All.OrderBy(backend => backend.Name, StringComparer.Ordinal)
        where backend.Runtime == RuntimeState.Paused || (backend.Runtime is RuntimeState.Starting or RuntimeState.Stopping
            && now.ToUnixTimeMilliseconds() - backend.StateSinceUnixMs > Grace.TotalMilliseconds)
        select DoctorChecks.ServiceBackend.Diagnose(backends.Service.Name,
            $"backend {backend.Name} of service {backends.Service.Name} gets no new connections: {backend.Runtime.Explain()}", null,
            Remedy(backend));

    /// <summary>What the runtime's report adds to a failing backend's state; empty if nothing.</summary>
    public static string Detail(Backend backend) => backend.Runtime.Explain() is { } reason ? $" ({reason})" : "";

    private static string Remedy(Backend backend) => backend.Runtime switch
    {
        RuntimeState.Paused => $"resume the container on {backend.NodeName} with 'docker unpause' or 'podman unpause'",
        RuntimeState.Stopping => "wait for the container to exit; if it keeps running, it returns to the service by itself",
        _ => $"see the HEALTHCHECK's results on {backend.NodeName}, under State.Health in 'docker inspect' or 'podman inspect'",
    };
}
