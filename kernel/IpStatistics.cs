namespace OverlayNet.Kernel;

/// <summary>The IP counters of the calling thread's network namespace (RFC 4293).</summary>
public static class IpStatistics
{
    private const string IPv4 = "/proc/thread-self/net/snmp", IPv6 = IPv4 + "6";

    /// <summary>Whether the namespace has forwarded a packet since it was created.</summary>
    public static bool HasForwarded()
    {
        // IPv4 has a line of names and a line of values. IPv6 has a line for each counter.
        var ipv4 = Rows(IPv4).Take(2).ToList();
        return ipv4[0].Zip(ipv4[1]).Any(counter => counter is ("ForwDatagrams", not "0"))
            || (File.Exists(IPv6) && Rows(IPv6).FirstOrDefault(row => row[0] == "Ip6OutForwDatagrams") is [_, not "0"]);
    }

    private static IEnumerable<string[]> Rows(string path) =>
        File.ReadLines(path).Select(line => line.Split([' ', '\t'], StringSplitOptions.RemoveEmptyEntries));
}
