using System.Net;

namespace OverlayNet.Dns.Forward;

/// <summary>The name servers that other programs on the host, such as dockerd, take from a resolv.conf(5).</summary>
public static class HostNameServers
{
    public static IEnumerable<IPAddress> In(string path) =>
        ResolvConf.Read(path, [], ResolvConf.ReadFile).Servers.Select(server => server.Address);
}
