using OverlayNet.Contracts;
using OverlayNet.Dns;
using OverlayNet.Tools.Capture.Cluster;
using OverlayNet.Tools.Capture.Files;
using OverlayNet.Tools.Capture.Filters;
using OverlayNet.Tools.Capture.Selections;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Capture.Live;

/// <summary>Says when a filter names an address or port that packets do not have at the capture points. Pure.</summary>
internal static class FilterHints
{
    public static IEnumerable<Finding> Of(CaptureFilter filter, CaptureScope scope, ClusterView view)
    {
        if (filter.Addresses.FirstOrDefault(view.ServicesAt.Contains) is { } vip)
            yield return CaptureNotice.Info(CaptureNotice.Incomplete, vip.ToString(),
                "the filter names a service VIP, which most containers replace with a backend's address before any capture point");
        if ((scope.Network?.Encrypted ?? (scope.HasVxlan && view.Snapshot.Networks.Any(network => network.Encrypted)))
            && view.Snapshot.Nodes.FirstOrDefault(one => filter.Addresses.Contains(one.Address)) is { } node)
            yield return CaptureNotice.Info(CaptureNotice.Incomplete, node.Address.ToString(),
                "the filter names a node's address, but the tunnels of encrypted networks have other addresses", $"use --node {node.Name}");
        foreach (var service in view.Snapshot.Services.Where(service => service.NetworkId == scope.Network?.Id))
        {
            foreach (var port in service.Ports.Where(port => !Names(port.Target)))
            {
                if (Array.Find([port.Port, port.Published], Names) is > 0 and var named)
                    yield return Replaced(named, port.Target, $"requests to service {service.Name}");
            }
        }
        if ((Names(DnsPorts.Standard) || filter.Words.Contains("domain")) && !Names(DnsPorts.Redirected) && scope.Network is not null)
            yield return Replaced(DnsPorts.Standard, DnsPorts.Redirected, "the DNS queries of Docker and podman containers");

        bool Names(int port) => filter.Words.Contains("port") && filter.Words.Contains(Text.Number(port));
    }

    private static Finding Replaced(int port, int target, string packets) => CaptureNotice.Info(CaptureNotice.Incomplete,
        $"port {Text.Number(port)}", $"the filter names this port, but {packets} may have port {Text.Number(target)} at the capture points",
        $"use 'port {Text.Number(port)} or {Text.Number(target)}'");
}
