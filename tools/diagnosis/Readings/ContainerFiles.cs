using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Kernel;

namespace OverlayNet.Tools.Diagnosis.Readings;

/// <summary>
/// Files that decide how a container looks names up, as <c>ip netns exec</c> shows them to the processes of a named namespace.
/// Of a runtime's containers nothing is known here.
/// </summary>
internal static class ContainerFiles
{
    public static string? ResolvConf(Endpoint endpoint) => Read(endpoint, "resolv.conf");

    public static string? Hosts(Endpoint endpoint) => Read(endpoint, "hosts");

    public static string DirectoryOf(Endpoint endpoint) => $"/etc/netns/{Path.GetFileName(endpoint.Netns)}";

    /// <summary>The address that a hosts file has for a name (hosts(5)); null: it does not have it.</summary>
    public static IPAddress? Find(string hosts, string name) => hosts.Split('\n')
        .Select(line => line.Split('#')[0].Split([' ', '\t', '\r'], StringSplitOptions.RemoveEmptyEntries))
        .Where(words => words.Skip(1).Contains(name, StringComparer.OrdinalIgnoreCase))
        .Select(words => IPAddress.TryParse(words[0], out var address) ? address : null)
        .FirstOrDefault(address => address is not null);

    private static string? Read(Endpoint endpoint, string name)
    {
        if (!endpoint.Netns.StartsWith(NamedNamespaces.Directory + "/", StringComparison.Ordinal))
            return null;
        var file = $"{DirectoryOf(endpoint)}/{name}";
        try
        {
            return File.Exists(file) ? File.ReadAllText(file) : null;
        }
        catch (IOException)
        {
            // It goes with its container.
            return null;
        }
    }
}
