using System.Net;
using OverlayNet.Dns.Forward;

namespace OverlayNet.Dns;

/// <summary>What the host's resolv.conf says at this moment. A file that cannot be read counts as empty.</summary>
public static class HostDns
{
    /// <inheritdoc cref="ResolvConfReader.MaxServers"/>
    public const int MaxServers = ResolvConfReader.MaxServers;

    /// <summary>Its name servers, and those behind a local stub resolver.</summary>
    public static IEnumerable<IPAddress> NameServers(string path)
    {
        var resolvers = ResolvConfReader.Read(path, [], ResolvConfReader.ReadFile);
        return resolvers.Servers.Concat(resolvers.Substitutes).Select(server => server.Address);
    }

    public static HostSearch Search(string path)
    {
        var text = ResolvConfReader.ReadFile(path) ?? "";
        return new HostSearch(ResolvConfReader.SearchDomains(text, System.Net.Dns.GetHostName()), ResolvConfReader.Ndots(text));
    }
}

/// <summary>The search list of a resolv.conf, and its option <c>ndots</c>.</summary>
public sealed record HostSearch(IReadOnlyList<string> Domains, int Ndots = 1);
