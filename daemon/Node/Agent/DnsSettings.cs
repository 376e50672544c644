using System.Security.Cryptography;
using OverlayNet.Daemon.Configuration;
using OverlayNet.Daemon.Machine;
using OverlayNet.Daemon.Sync;
using OverlayNet.Dns;
using OverlayNet.Kernel;

namespace OverlayNet.Daemon.Agent;

/// <summary>The DNS server's options, from the daemon's settings.</summary>
internal static class DnsSettings
{
    private const string CookieSecretFile = "dns-cookie-secret";
    private const int CookieSecretLength = 16;

    public static DnsServerOptions Server(DaemonOptions options, IClusterView cluster, IDynamicZone? zone)
    {
        var nslookups = new NslookupProcesses();
        return new DnsServerOptions
        {
            CookieSecret = CookieSecret(options.State),
            DynamicZone = zone,
            LogEvery = options.DnsLogEvery,
            DnstapFile = options.DnstapFile,
            DnstapEvery = options.DnstapEvery,
            Identity = options.NodeName,
            UpstreamHeartbeat = TimeSpan.FromSeconds(15),
            IsNslookupRunning = (client, name) => nslookups.IsRunning(cluster.Current.ContainersOn(cluster.NodeId)
                .Where(endpoint => client.Equals(endpoint.Address4) || client.Equals(endpoint.Address6)).Select(one => one.Netns), name),
            // Less than the 5 s after which C libraries give up on a query.
            NeighbourWait = TimeSpan.FromSeconds(options.DockerPluginSocket is not null && File.Exists(options.DockerSocket) ? 4 : 0),
        };
    }

    public static DnsForwardConfig Forwarding(DaemonOptions options) => new()
    {
        Upstreams = options.Upstreams,
        ResolvConfPath = options.Upstreams.Count == 0 ? options.ResolvConf : null,
        Domains = options.DomainUpstreams,
    };

    /// <summary>Kept on disk, so that a client's cookie is good after a restart too.</summary>
    private static byte[] CookieSecret(string state)
    {
        var path = Path.Combine(state, CookieSecretFile);
        if (File.Exists(path) && File.ReadAllBytes(path) is { Length: CookieSecretLength } kept)
            return kept;
        var secret = RandomNumberGenerator.GetBytes(CookieSecretLength);
        WholeFile.Replace(path, secret);
        return secret;
    }
}
