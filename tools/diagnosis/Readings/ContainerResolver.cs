using System.Globalization;
using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Dns.Forward;
using OverlayNet.Kernel;

namespace OverlayNet.Tools.Diagnosis.Readings;

/// <summary>What a lookup in a container gave.</summary>
/// <param name="Name">The last name that was asked for, with its search domain.</param>
internal sealed record ContainerLookup(string Name, IPAddress Server, DnsProbeResult Result);

/// <summary>Resolves names as a container's programs do: with its resolv.conf, and as its user instead of root.</summary>
/// <param name="File">The path of its resolv.conf on the host.</param>
/// <param name="IsReadable">Whether <paramref name="User"/> may read that file.</param>
internal sealed record ContainerResolver(string File, string Content, uint User, bool IsReadable)
{
    private const uint Nobody = 65534;
    private const int MaxFileBytes = 64 * 1024, MaxSearchDomains = 32;

    public IReadOnlyList<IPAddress> Servers =>
        [.. ResolvConfReader.Parse(Content).Servers.Take(ResolvConfReader.MaxServers).Select(one => one.Address)];

    /// <param name="processes">From <see cref="ProcessTable.ByNamespace"/>.</param>
    /// <returns>Null: the container has no resolv.conf of its own, or has ended.</returns>
    public static ContainerResolver? Of(Endpoint endpoint, ILookup<ulong?, int> processes)
    {
        try
        {
            var pids = processes[NetworkNamespace.Status(endpoint.Netns).Inode].ToList();
            var file = ContainerFiles.ResolvConf(endpoint) is not null ? $"{ContainerFiles.DirectoryOf(endpoint)}/resolv.conf"
                : pids.Select(pid => $"/proc/{pid}/root/etc/resolv.conf").FirstOrDefault(IsOwnFile);
            if (file is null)
                return null;
            var user = pids.Select(UserOf).FirstOrDefault(uid => uid != 0, Nobody);
            return new ContainerResolver(file, System.IO.File.ReadAllText(file), user,
                System.IO.File.GetUnixFileMode(file).HasFlag(UnixFileMode.OtherRead) || Libc.Owner(file).User == user);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return null;
        }
    }

    /// <summary>The names to ask for, in the order of resolv.conf(5). Pure.</summary>
    public IEnumerable<string> Candidates(string name)
    {
        var searched = ResolvConfReader.SearchDomains(Content).Take(MaxSearchDomains).Select(domain => $"{name}.{domain}");
        return name.EndsWith('.') ? [name[..^1]]
            : name.Count(letter => letter == '.') >= ResolvConfReader.Ndots(Content) ? searched.Prepend(name) : searched.Append(name);
    }

    /// <returns>The first answer with an address, or the first name that no server answers; null: there are no servers.</returns>
    public ContainerLookup? Resolve(NetworkNamespace netns, string name, ushort type)
    {
        var (servers, tcp) = (Servers, ResolvConfReader.Parse(Content).UseTcp);
        ContainerLookup? last = null;
        foreach (var candidate in Candidates(name).Where(DnsProbe.IsName))
        {
            last = null;
            foreach (var server in servers.TakeWhile(_ => last?.Result.IsConclusive != true))
            {
                var result = DnsProbe.AskTwice(timeout => DnsProbe.Ask(netns, null, server, candidate, type, timeout, tcp, user: User));
                if (result.Message is not null || last is null)
                    last = new ContainerLookup(candidate, server, result);
            }
            if (last?.Result is null or { Message: null } or { Addresses.Count: > 0 })
                break;
        }
        return last;
    }

    // A link would be followed from the host's root. A process that only entered the network namespace sees the host's file.
    private static bool IsOwnFile(string file) => Descriptor.RegularFileLength(file) <= MaxFileBytes && new FileInfo(file) is
    { LinkTarget: null, Directory.LinkTarget: null } && !Descriptor.IsSameRegularFile(file, "/proc/1/root/etc/resolv.conf");

    private static uint UserOf(int pid) => (ProcessTable.Read(pid, "status") ?? "").Split('\n').Select(line => line.Split('\t'))
        .Where(fields => fields is ["Uid:", _, ..]).Select(fields => uint.Parse(fields[^1], CultureInfo.InvariantCulture)).FirstOrDefault();
}
