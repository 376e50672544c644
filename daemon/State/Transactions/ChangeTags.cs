using System.Diagnostics;
using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>The attributes by which a trace's spans say which object a change is about.</summary>
internal static class ChangeTags
{
    /// <summary>Says what a span is about: the service, the endpoint's address, and who made it known.</summary>
    public static void Describe(Activity? span, object? about)
    {
        switch (about)
        {
            case Service service:
                span?.SetTag("service.id", service.Id).SetTag("overlaynet.object", $"service/{service.Name}").SetTag("discovery.source",
                    "api");
                break;
            case Endpoint endpoint:
                span?.SetTag("service.id", endpoint.ServiceId ?? "").SetTag("instance.address",
                    (endpoint.Address4 ?? endpoint.Address6)?.ToString() ?? "")
                    .SetTag("overlaynet.object", $"endpoint/{endpoint.Name}").SetTag("discovery.source", SourceOf(endpoint));
                break;
            case Network network:
                span?.SetTag("overlaynet.object", $"network/{network.Name}").SetTag("discovery.source", "api");
                break;
            case FloatingVip vip:
                span?.SetTag("overlaynet.object", $"vip/{vip.Name}").SetTag("discovery.source", "api");
                break;
            case RegistryChange change:
                Describe(span, (object?)change.Endpoint ?? (object?)change.Service ?? (object?)change.Network ?? change.Vip);
                break;
            default:
                break;
        }
    }

    private static string SourceOf(Endpoint endpoint) =>
        endpoint.Labels.ContainsKey(RuntimeLabels.DockerEndpoint) ? "docker"
        : endpoint.Labels.ContainsKey(RuntimeLabels.CniContainer) || endpoint.Labels.ContainsKey(RuntimeLabels.NetavarkContainer) ? "cni"
        : endpoint.Labels.ContainsKey(ConsulLabels.Id) ? "consul"
        : "api";
}
