using System.Globalization;
using System.Net;

namespace OverlayNet.Daemon.Configuration;

/// <summary>
/// Finds optional listeners whose TCP port the daemon may need for something else. These are warnings: a node that never becomes a
/// manager or takes part in a hold-all VIP works with such a configuration.
/// </summary>
internal static class PortClashes
{
    public static IEnumerable<string> Of(DaemonOptions options)
    {
        List<(int Port, string Use)> reserved =
        [
            (options.ApiPort, "the API (listen.port)"),
            (DaemonOptions.HoldAllPort(options.ApiPort), "floating VIPs with --store-loss hold-all (listen.port + 1)"),
            (options.EtcdClientPort, "a manager's etcd (manager.etcdClientPort)"),
            (options.EtcdPeerPort, "a manager's etcd (manager.etcdPeerPort)"),
        ];
        foreach (var (key, listen) in new[] { ("metrics.listen", options.MetricsListen), ("consul.listen", options.ConsulListen) })
        {
            // The cluster's listeners bind the node's address, which is never a loopback address.
            if (listen is null || IPAddress.IsLoopback(listen.Address) || !Overlap(listen.Address, options.NodeAddress))
                continue;
            foreach (var (_, use) in reserved.Where(entry => entry.Port == listen.Port))
                yield return Message(key, listen, use);
        }
        if (options is { MetricsListen: { } metrics, ConsulListen: { } consul } && metrics.Port == consul.Port
            && Overlap(metrics.Address, consul.Address))
            yield return Message("consul.listen", consul, "metrics.listen");
    }

    private static bool Overlap(IPAddress one, IPAddress? other) => other is null || one.Equals(other) || IsAny(one) || IsAny(other);

    private static bool IsAny(IPAddress address) => address.Equals(IPAddress.Any) || address.Equals(IPAddress.IPv6Any);

    private static string Message(string key, IPEndPoint listen, string use) => string.Create(CultureInfo.InvariantCulture,
        $"{key}: {listen}: TCP port {listen.Port} is also used by {use}, and only one of them can listen; set {key} to another port");
}
