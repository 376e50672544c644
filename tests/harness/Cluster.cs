using System.Globalization;
using System.Runtime.InteropServices;

namespace OverlayNet.TestHarness;

/// <summary>
/// A cluster of nodes that are namespaces on one underlay, as <c>tools/lib/cluster.sh</c> lays it out: the same that
/// the quick start and the benchmarks use. Gone when disposed, when the process ends, or at the next run's sweep.
/// </summary>
public sealed class Cluster : IDisposable
{
    private const string Runs = "/run/overlaynet-clusters";
    private static int _count;
    private readonly List<Container> _containers = [];
    private readonly PosixSignalRegistration _onTerm;
    private bool _disposed;

    static Cluster() => Script("sweep");

    private Cluster(string name, int nodes, int underlayFamily, HostProfile[] profiles)
    {
        Prefix = $"{name}-";
        Directory = $"{Runs}/{name}";
        // A run that is interrupted cleans up; one that is killed hard is swept by the next.
        AppDomain.CurrentDomain.ProcessExit += OnExit;
        _onTerm = PosixSignalRegistration.Create(PosixSignal.SIGTERM, _ => Dispose());
        try
        {
            Script(["up", Directory, Prefix, Number(nodes), "--owner", Number(Environment.ProcessId), "--underlay", Number(underlayFamily),
                .. profiles.SelectMany(profile => (string[])["--profile", profile.Name])]);
            Nodes = [.. Enumerable.Range(1, nodes).Select(index => new ClusterNode(this, index))];
        }
        catch
        {
            Dispose();
            throw;
        }
    }

    public string Prefix { get; }

    public string Directory { get; }

    public IReadOnlyList<ClusterNode> Nodes { get; private set; }

    public IReadOnlyList<Container> Containers => _containers;

    public string Lan => $"{Prefix}lan";

    /// <summary>A host beyond the nodes' default route that knows nothing of the cluster; it also has
    /// <see cref="OutsideAddress"/>.</summary>
    public string Outside => $"{Prefix}out";

    /// <summary>The untrusted router beside the public interfaces of <see cref="HostProfile.PublicNic"/>.</summary>
    public string Public => $"{Prefix}pub";

    public static string OutsideAddress => "198.51.100.1";

    /// <summary>Nodes whose daemons run and form a cluster (node 1 is its manager).</summary>
    /// <param name="underlayFamily">4 or 6: the VTEPs' family.</param>
    /// <param name="settings">Lines for every node's configuration, such as <c>metrics.listen: 0.0.0.0:7376</c>.</param>
    public static Cluster Start(int nodes = 3, int underlayFamily = 4, params string[] settings) =>
        Form(Lay(nodes, underlayFamily), settings);

    /// <summary>A cluster whose hosts have those profiles.</summary>
    public static Cluster StartOn(int nodes, params HostProfile[] profiles) => Form(Lay(nodes, 4, profiles), []);

    /// <summary>Three nodes with these <see cref="ClusterNode.Programs"/>.</summary>
    public static Cluster StartFrom(string programs) => Form(Lay(3), [], programs);

    private static Cluster Form(Cluster cluster, string[] settings, string? programs = null)
    {
        try
        {
            foreach (var node in cluster.Nodes)
            {
                node.Configure(settings);
                node.Programs = programs;
            }
            foreach (var node in cluster.Nodes)
                node.Start();
            Script("form", cluster.Directory);
            return cluster;
        }
        catch
        {
            cluster.Dispose();
            throw;
        }
    }

    /// <summary>Nodes without daemons.</summary>
    public static Cluster Lay(int nodes, int underlayFamily = 4, params HostProfile[] profiles) =>
        new($"ont{Number(Environment.ProcessId)}c{Number(Interlocked.Increment(ref _count))}", nodes, underlayFamily, profiles);

    /// <summary>One more node, without profiles and without a daemon.</summary>
    public ClusterNode AddNode()
    {
        Script("node", Directory, Number(Nodes.Count + 1));
        Nodes = [.. Nodes, new ClusterNode(this, Nodes.Count + 1)];
        return Nodes[^1];
    }

    /// <summary>A namespace that is attached to nothing.</summary>
    public Container AddContainer(string name, ClusterNode node)
    {
        Script("container", Directory, name);
        var container = new Container(this, name, node);
        _containers.Add(container);
        return container;
    }

    /// <summary>A namespace attached to a network, and to a service when one is named.</summary>
    public Container Attach(string name, ClusterNode node, string network, string? service = null, params string[] more)
    {
        var container = AddContainer(name, node);
        container.Attach(network, service, more);
        return container;
    }

    /// <summary>An attached container that answers HTTP on port 80 of its addresses.</summary>
    public Container AddBackend(string name, ClusterNode node, string network, string service)
    {
        var container = Attach(name, node, network, service);
        container.Serve(80);
        return container;
    }

    public void Dispose()
    {
        if (_disposed)
            return;
        _disposed = true;
        AppDomain.CurrentDomain.ProcessExit -= OnExit;
        foreach (var container in _containers)
            container.Dispose();
        KeepLogs();
        Commands.Run("bash", Tree.ClusterScript, "down", Directory);
        _onTerm.Dispose();
    }

    /// <summary>Starts the nodes' upstream DNS server, without which they count as degraded. It knows no names.</summary>
    public BackgroundProcess ServeUpstreamDns() => BackgroundProcess.In(Outside, "dnsmasq", "--no-daemon", "--conf-file=/dev/null",
        "--no-resolv", "--bind-interfaces", $"--listen-address={OutsideAddress}", "--local=/#/").Says("started");

    /// <remarks>The script gives a daemon 120 s to start, and says why it did not.</remarks>
    public static CommandResult Script(params IEnumerable<string> arguments) =>
        Commands.Run(TimeSpan.FromSeconds(150), "bash", [Tree.ClusterScript, .. arguments]).Succeeded();

    internal void Forget(Container container) => _containers.Remove(container);

    private void OnExit(object? sender, EventArgs e) => Dispose();

    /// <summary>The daemons' logs go where OVERLAYNET_TEST_LOGS says, for a look after a failure.</summary>
    private void KeepLogs()
    {
        if (Environment.GetEnvironmentVariable("OVERLAYNET_TEST_LOGS") is not { Length: > 0 } directory)
            return;
        System.IO.Directory.CreateDirectory(directory);
        foreach (var node in Nodes ?? [])
        {
            if (File.Exists(node.LogFile))
                File.Copy(node.LogFile, Path.Combine(directory, $"{Prefix}{node.Name}.log"), overwrite: true);
        }
    }

    public static string Number(int value) => value.ToString(CultureInfo.InvariantCulture);
}
