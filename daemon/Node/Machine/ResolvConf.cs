using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Dns;
using OverlayNet.Kernel;

namespace OverlayNet.Daemon.Machine;

/// <summary>
/// <c>/etc/netns/NAME/resolv.conf</c>, which <c>ip netns exec NAME</c> shows as /etc/resolv.conf. Only for namespaces with a name. The
/// file lists all networks of the namespace, and is removed when the namespace leaves the last one.
/// </summary>
public static class ResolvConf
{
    private const string Root = "/etc/netns", FileName = "resolv.conf";
    private const string Mark = "# written by overlaynetd", OwnersMark = "# for endpoints";
    private static readonly Lock Gate = new();

    /// <param name="local">This node's endpoints, without those that are being removed.</param>
    public static void Write(string netnsPath, IEnumerable<Endpoint> local, Snapshot snapshot, HostSearch host,
        string root = Root)
    {
        if (NameOf(netnsPath) is not { } name)
            return;
        lock (Gate)
            Update(Path.Combine(root, name, FileName), netnsPath, local, snapshot, host);
    }

    /// <summary>Takes an endpoint's network out of its namespace's file, if that file is ours.</summary>
    /// <param name="left">Path of the namespace that the endpoint has left.</param>
    /// <param name="local">This node's endpoints, without those that are being removed.</param>
    /// <exception cref="IOException">The file is there and cannot be changed.</exception>
    public static void Release(string endpointId, string left, IEnumerable<Endpoint> local, Snapshot snapshot, string root = Root)
    {
        lock (Gate)
        {
            // A namespace that was attached by its process ID may have a name too.
            var names = NameOf(left) is { } own ? [own]
                : Directory.Exists(root) ? Directory.GetDirectories(root).Select(directory => Path.GetFileName(directory)) : [];
            foreach (var name in names)
            {
                var (path, netns) = (Path.Combine(root, name, FileName), NamedNamespaces.PathOf(name));
                if (ReadOurs(path) is { } lines && (NameOf(left) is not null || NamespaceKey.AreSame(netns, left)
                    || lines.Any(line => line.StartsWith(OwnersMark, StringComparison.Ordinal) && line.Split(' ').Contains(endpointId))))
                    Update(path, netns, local.Where(other => other.Id != endpointId), snapshot,
                        SearchOf(lines));
            }
        }
    }

    /// <summary>A namespace's endpoints, newest first, so that a name on several networks means what it did in earlier releases.</summary>
    public static List<Endpoint> Attachments(string netnsPath, IEnumerable<Endpoint> local, Snapshot snapshot)
    {
        var (name, key) = (NameOf(netnsPath), NamespaceKey.Of(netnsPath));
        return [.. local.Where(endpoint => endpoint.Netns.Length > 0 && snapshot.Networks.ContainsKey(endpoint.NetworkId)
                && ((name is not null && NameOf(endpoint.Netns) == name) || NamespaceKey.Of(endpoint.Netns) == key))
            .OrderByDescending(endpoint => endpoint.CreatedAtUnixMs).ThenBy(endpoint => endpoint.Id, StringComparer.Ordinal)];
    }

    /// <summary>Makes the files readable that earlier releases wrote with mode 0600, which let only root resolve names.</summary>
    public static void RepairModes(string root = Root)
    {
        foreach (var directory in Directory.Exists(root) ? Directory.GetDirectories(root) : [])
        {
            var path = Path.Combine(directory, FileName);
            try
            {
                if (File.GetUnixFileMode(path) == FileOps.Private && File.ReadLines(path).FirstOrDefault() == Mark)
                    File.SetUnixFileMode(path, FileOps.Public);
            }
            catch (Exception e) when (e is IOException or UnauthorizedAccessException)
            {
                // This namespace has no such file, or /etc is read-only.
            }
        }
    }

    /// <summary>Removes the file if it is ours. Whoever removes the namespace may remove its directory in the same moment.</summary>
    internal static void RemoveFile(string path)
    {
        var directory = Path.GetDirectoryName(path)!;
        try
        {
            if (File.ReadLines(path).FirstOrDefault() != Mark)
                return;
            File.Delete(path);
            if (!Directory.EnumerateFileSystemEntries(directory).Any())
                Directory.Delete(directory);
        }
        catch (Exception e) when (e is FileNotFoundException or DirectoryNotFoundException)
        {
            // There is none, or it went meanwhile.
        }
    }

    private static void Update(string path, string netnsPath, IEnumerable<Endpoint> local, Snapshot snapshot,
        HostSearch host)
    {
        var owners = Attachments(netnsPath, local, snapshot);
        if (owners.Count == 0)
        {
            RemoveFile(path);
            return;
        }
        var networks = owners.ConvertAll(endpoint => HostIPv6.Usable(snapshot.Networks[endpoint.NetworkId]));
        var search = SearchList.Of(networks.Select(network => network.Name), snapshot.ClusterDomain, host);
        string[] lines =
        [
            Mark,
            .. networks.SelectMany(network => new[] { network.Gateway4, network.Gateway6 }).OfType<IPAddress>().Distinct()
                .Take(HostDns.MaxServers).Select(address => $"nameserver {address}"),
            $"search {string.Join(' ', search.Domains)}",
            // musl skips this line for its length, and other libraries use it because it is the last.
            .. search.Omitted.Take(1).Select(_ => $"search {string.Join(' ', search.Domains.Concat(search.Omitted))}"),
            ResolverOptions.Line(search.Options),
            $"{OwnersMark} {string.Join(' ', owners.Select(endpoint => endpoint.Id))}",
        ];
        if (ReadOurs(path)?.SequenceEqual(lines) == true)
            return;
        FileOps.CreateDirectory(Path.GetDirectoryName(path)!, FileOps.PublicDirectory);
        // In place: running processes see this file through a bind mount.
        FileOps.Write(path, string.Join('\n', lines) + "\n", FileOps.Public);
    }

    /// <summary>The host's settings when the file was written. The first <c>ndots</c> on the line is the host's.</summary>
    private static HostSearch SearchOf(string[] lines)
    {
        var words = lines.Select(line => line.Split([' ', ':'])).ToList();
        return new HostSearch(words.FindLast(line => line[0] == "search")?[1..] ?? [],
            words.Find(line => line[0] == "options") is [_, "ndots", var value, ..] && int.TryParse(value, null, out var ndots)
                ? ndots : 1);
    }

    private static string[]? ReadOurs(string path)
    {
        try
        {
            return File.ReadAllLines(path) is [Mark, ..] lines ? lines : null;
        }
        catch (Exception e) when (e is FileNotFoundException or DirectoryNotFoundException)
        {
            return null;
        }
    }

    private static string? NameOf(string netnsPath) =>
        Path.GetDirectoryName(netnsPath) is "/run/netns" or "/var/run/netns" ? Path.GetFileName(netnsPath) : null;
}
