using System.Net;
using OverlayNet.TestHarness;

namespace OverlayNet.ClusterTests.Dns;

/// <summary>
/// One node whose resolv.conf has a search domain, the company's name server and a public one. A container is on the networks front,
/// with service web, and back, with service db.
/// </summary>
public sealed class OfficeCluster : IDisposable
{
    public const string Company = "10.96.0.10", Public = "198.51.100.11", Web = "10.73.0.80", Db = "10.74.0.80";

    /// <param name="ndots">The host's.</param>
    public OfficeCluster(int ndots = 1)
    {
        Cluster = Cluster.Lay(1);
        try
        {
            File.WriteAllText(ResolvConf,
                $"nameserver {Company}\nnameserver {Public}\nsearch corp.example\noptions timeout:3 ndots:{ndots}\n");
            var settings = Path.Combine(Node.Directory, "config.yaml");
            File.WriteAllLines(settings, File.ReadAllLines(settings)
                .Select(line => line.StartsWith("  upstreams:", StringComparison.Ordinal) ? $"  resolvConf: {ResolvConf}" : line));
            foreach (var address in (string[])[Company, Public])
                Commands.Run("ip", "-n", Cluster.Outside, "address", "add", $"{address}/32", "dev", "lo").Succeeded();
            Node.Start();
            Cluster.Script("form", Cluster.Directory);
            foreach (var (network, service, vip) in new[] { ("front", "web", Web), ("back", "db", Db) })
            {
                Node.Cli("network", "create", "--subnet", $"{vip[..^2]}0/24", network);
                Node.Cli("service", "create", "--network", network, "--vip", vip, service);
            }

            Client = Cluster.Attach("client", Node, "back");
            Client.Attach("front");
        }
        catch
        {
            Dispose();
            throw;
        }
    }

    public Cluster Cluster { get; }

    public ClusterNode Node => Cluster.Nodes[0];

    public Container Client { get; }

    public string ResolvConf => Path.Combine(Node.Directory, "resolv.conf");

    public MisbehavingServer Serve(string address, Func<ServedQuestion, ServedAnswer> behaviour) =>
        new(Cluster.Outside, IPAddress.Parse(address), behaviour);

    /// <param name="library">glibc or musl in the container, or host for glibc on the node.</param>
    /// <returns>The name's addresses, sorted and joined.</returns>
    public string Resolve(string library, string name)
    {
        var result = library switch
        {
            "glibc" => Client.Exec("getent", "ahosts", name),
            "musl" => Client.Exec(MuslResolver.Path, name),
            _ => Commands.Run("nsenter", $"--net=/run/netns/{Node.Netns}", "unshare", "--mount", "--propagation", "private", "sh", "-c",
                $"mount --bind {ResolvConf} /etc/resolv.conf && exec getent ahosts {name}"),
        };
        return result.Code != 0 ? "" : string.Join(' ',
            result.Lines.Select(line => line.Split(' ')[0]).Distinct().Order(StringComparer.Ordinal));
    }

    public void Dispose() => Cluster.Dispose();
}
