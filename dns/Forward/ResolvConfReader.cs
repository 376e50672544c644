using System.Globalization;
using System.Net;

namespace OverlayNet.Dns.Forward;

/// <summary>How the host itself resolves names, as its resolv.conf(5) says.</summary>
/// <param name="Servers">In the order to ask them.</param>
/// <param name="Substitutes">Servers that the host asks through one of these; for when that one is of no use.</param>
/// <param name="Rotate">Take turns (<c>options rotate</c>).</param>
/// <param name="UseTcp">Ask over TCP (<c>options use-vc</c>).</param>
internal sealed record HostResolvers(IReadOnlyList<IPEndPoint> Servers, IReadOnlyList<IPEndPoint> Substitutes, bool Rotate, bool UseTcp)
{
    public static readonly HostResolvers None = new([], [], false, false);

    public bool Equals(HostResolvers? other) =>
        other is not null && Rotate == other.Rotate && UseTcp == other.UseTcp
        && Servers.SequenceEqual(other.Servers) && Substitutes.SequenceEqual(other.Substitutes);

    public override int GetHashCode() => HashCode.Combine(Servers.Count, Substitutes.Count, Rotate, UseTcp);
}

/// <summary>Reads resolv.conf(5).</summary>
internal static class ResolvConfReader
{
    /// <summary>glibc and musl ignore further <c>nameserver</c> lines (MAXNS).</summary>
    public const int MaxServers = 3;

    /// <summary>Where systemd-resolved and NetworkManager list the servers behind the one they put into resolv.conf.</summary>
    private static readonly string[] BehindStubs = ["/run/systemd/resolve/resolv.conf", "/run/NetworkManager/no-stub-resolv.conf"];

    /// <summary>Whom C libraries ask when the file is missing or names nobody (resolv.conf(5)).</summary>
    private static readonly IPEndPoint LocalServer = new(IPAddress.Loopback, 53);

    /// <summary>
    /// The servers to forward to, without our own addresses. A stub on the host's loopback is asked like any other: only it
    /// knows which link's servers a domain belongs to. Those behind it serve when it is silent or asks us.
    /// </summary>
    /// <param name="path">The file; one that cannot be read, as while it is replaced, is taken as empty.</param>
    /// <param name="own">Addresses we listen on.</param>
    /// <param name="read">Reads a file, null when it cannot be.</param>
    public static HostResolvers Read(string path, IReadOnlyCollection<IPAddress> own, Func<string, string?> read)
    {
        var said = Parse(read(path) ?? "");
        IReadOnlyList<IPEndPoint> named = said.Servers.Count > 0 ? [.. said.Servers.Take(MaxServers)] : [LocalServer];
        List<IPEndPoint> servers = [.. named.Where(server => !own.Contains(server.Address))];
        var isIndirect = servers.TrueForAll(server => IPAddress.IsLoopback(server.Address));
        return said with
        {
            Servers = servers,
            Substitutes = isIndirect
                ? [.. BehindStubs.Where(file => file != path).SelectMany(file => Parse(read(file) ?? "").Servers).Distinct()
                    .Where(server => !own.Contains(server.Address) && !servers.Contains(server))]
                : [],
        };
    }

    /// <summary>The domains of the last <c>search</c> or <c>domain</c> line that are valid host names.</summary>
    /// <param name="hostName">Without such a line, glibc searches its domain.</param>
    public static List<string> SearchDomains(string text, string hostName = "") =>
    [
        .. (text.Split('\n').Select(Words).LastOrDefault(words => words is ["search" or "domain", _, ..])
                ?? hostName.Split('.', 2, StringSplitOptions.RemoveEmptyEntries)).Skip(1)
            .TakeWhile(word => word[0] is not ('#' or ';')).Select(word => word.TrimEnd('.'))
            .Where(domain => domain.Split('.')
                .All(label => label.Length > 0 && label.All(c => char.IsAsciiLetterOrDigit(c) || c is '-' or '_'))),
    ];

    /// <summary>A name with fewer dots is tried with the search domains first.</summary>
    public static int Ndots(string text) =>
        text.Split('\n').Select(Words).Where(words => words is ["options", ..]).SelectMany(words => words)
        .Select(word => word.Split(':') is ["ndots", var value] && int.TryParse(value, NumberStyles.None, null, out var dots) ? dots : -1)
        .LastOrDefault(dots => dots >= 0, 1);

    public static string? ReadFile(string path)
    {
        try
        {
            return File.ReadAllText(path);
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            return null;
        }
    }

    /// <summary>glibc and musl ignore an indented line.</summary>
    private static string[] Words(string line) =>
        line is [' ' or '\t', ..] ? [] : line.Split([' ', '\t', '\r'], StringSplitOptions.RemoveEmptyEntries);

    public static HostResolvers Parse(string text)
    {
        var servers = new List<IPEndPoint>();
        var (rotate, useTcp) = (false, false);
        foreach (var line in text.Split('\n'))
        {
            var words = Words(line);
            if (words is ["nameserver", var first, ..] && IPAddress.TryParse(first.Split('#')[0], out var address))
            {
                var server = new IPEndPoint(address, 53);
                if (!servers.Contains(server))
                    servers.Add(server);
            }
            else if (words is ["options", .. var options])
            {
                rotate |= options.Contains("rotate");
                useTcp |= options.Contains("use-vc");
            }
        }

        return new(servers, [], rotate, useTcp);
    }
}
