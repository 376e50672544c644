using System.Net;

namespace OverlayNet.Dns;

/// <summary>
/// Random letter case guards against answers that are forged from elsewhere on the Internet, where private addresses are not routed. A
/// local cache such as dnsmasq would keep the random spelling in the names of CNAME records, and give it to all its clients.
/// </summary>
internal static class RandomCase
{
    private static readonly IPNetwork[] Private =
    [
        .. "127.0.0.0/8 10.0.0.0/8 172.16.0.0/12 192.168.0.0/16 100.64.0.0/10 169.254.0.0/16 ::1/128 fc00::/7 fe80::/10".Split(' ')
            .Select(prefix => IPNetwork.Parse(prefix)),
    ];

    public static bool IsNeeded(IPAddress server) => !Array.Exists(Private, prefix => prefix.Contains(server));
}
