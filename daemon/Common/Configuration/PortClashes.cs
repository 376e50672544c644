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
            foreach (var (_, use) in reserved.Where(entry => Takes(listen, entry.Port, options)))
                yield return Message(key, listen!, use);
        }
        if (options is { MetricsListen: { } metrics, ConsulListen: { } consul } && metrics.Port == consul.Port
            && Overlap(metrics.Address, consul.Address))
            yield return Message("consul.listen", consul, "metrics.listen");
    }

    /// <summary>Whether a listener blocks one of the cluster's. Those bind the node's address, never a loopback address.</summary>
    public static bool Takes(IPEndPoint? listen, int port, DaemonOptions options) =>
        listen?.Port == port && !IPAddress.IsLoopback(listen.Address) && Overlap(listen.Address, options.NodeAddress);

    private static bool Overlap(IPAddress one, IPAddress? other) => other is null || one.Equals(other) || IsAny(one) || IsAny(other);

    private static bool IsAny(IPAddress address) => address.Equals(IPAddress.Any) || address.Equals(IPAddress.IPv6Any);

    private static string Message(string key, IPEndPoint listen, string use) => string.Create(CultureInfo.InvariantCulture,
        $"{key}: {listen}: TCP port {listen.Port} is also used by {use}, and only one of them can listen; set {key} to another port");
}
