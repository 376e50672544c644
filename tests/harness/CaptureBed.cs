namespace OverlayNet.TestHarness;

/// <summary>A dual-stack network app with a service web, a client on node1, and the backend web1 on node2.</summary>
public sealed class CaptureBed : IDisposable
{
    public CaptureBed(int nodes = 2, int underlayFamily = 4)
    {
        Cluster = Cluster.Start(nodes, underlayFamily);
        try
        {
            Manager.Cli(["network", "create", "--subnet", "10.10.0.0/24", "--subnet6", "fd00:10::/64", "app"]);
            Manager.Cli("service", "create", "--network", "app", "--port", "80", "web");
            Client = Cluster.Attach("client", Manager, "app");
            Web1 = Cluster.AddBackend("web1", Cluster.Nodes[1], "app", "web");
            Wait.Until("web answers", () => Client.Exec("curl", "-sf", "-m", "5", "http://web/").Code == 0);
        }
        catch
        {
            Cluster.Dispose();
            throw;
        }
    }

    public Cluster Cluster { get; }

    public ClusterNode Manager => Cluster.Nodes[0];

    public Container Client { get; }

    public Container Web1 { get; }

    /// <summary>One request.</summary>
    public static string Get(string netns, string url) => Commands.In(netns, "curl", "-sfg", "-m", "20", url).Succeeded().Text;

    public static IReadOnlyList<string> Tshark(string file, string filter, params string[] fields) => Commands.Run("tshark",
        ["-r", file, "-n", "-Y", filter, "-T", "fields", .. fields.SelectMany(field => (string[])["-e", field])]).Succeeded().Lines;

    public string PathOf(string name) => Path.Combine(Manager.Directory, name);

    public void Dispose() => Cluster.Dispose();
}
