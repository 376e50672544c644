using OverlayNet.TestHarness.Managers;

namespace OverlayNet.TestHarness.Tunnels;

/// <summary>One cluster: a client on its first node, and the server of its service web on its last.</summary>
public sealed record Site(string Name, IReadOnlyList<ClusterNode> Nodes, Container Client, Container Server)
{
    public ClusterNode Manager => Nodes[0];

    /// <summary>The name of the server that answers the client; empty: none does.</summary>
    public string Ask(string host, string family = "-4") =>
        Client.Exec("curl", "-s", family, "-m", "2", $"http://{host}/").Text.Split(' ')[0];

    public void UntilAnswered(string host, Site by, string family = "-4") => Wait.Until($"{host} is answered by {by.Name}",
        () => Ask(host, family) == by.Server.Name, TimeSpan.FromSeconds(90), () => Manager.TryCli("peer", "ls").Output + Manager.Log);

    /// <summary>How the client's node reaches that of the other site's server.</summary>
    public void UntilWay(Site to, string way) => Sites.UntilRoutes([Manager], to.Server.Node, way);
}

/// <summary>
/// Clusters dc1, dc2, ... on one underlay, all with the same subnets and the same addresses of containers. dc1 is a peer of each other one,
/// and imports its service. A cluster of three nodes has three managers.
/// </summary>
public sealed class Sites : IDisposable
{
    private readonly List<Site> _all = [];

    public Sites(params int[] sizes)
    {
        Cluster = Cluster.Lay(sizes.Sum());
        try
        {
            foreach (var size in sizes)
                _all.Add(Form($"dc{_all.Count + 1}", [.. Cluster.Nodes.Skip(_all.Sum(site => site.Nodes.Count)).Take(size)]));
            foreach (var other in _all.Skip(1))
            {
                var token = other.Manager.Cli("peer", "token", "create", "--name", "dc1", "--quiet").Text;
                _all[0].Manager.Cli("peer", "add", "--name", other.Name, "--allow", "manage", token, other.Manager.Address);
                other.Manager.Cli("service", "export", "--to", "dc1", "web");
                Wait.Until("web is imported", () => _all[0].Manager.TryCli("service", "import", $"{other.Name}:app/web").Code == 0);
                _all[0].UntilAnswered($"web.app.{other.Name}.overlay.internal", other);
            }
        }
        catch
        {
            Cluster.Dispose();
            throw;
        }
    }

    public Cluster Cluster { get; }

    public Site this[int number] => _all[number - 1];

    /// <summary>Drops what these nodes get from the others, and what they send there.</summary>
    /// <param name="what">A match of nftables; empty: everything.</param>
    public static void Cut(IEnumerable<ClusterNode> nodes, IEnumerable<ClusterNode> others, string what = "")
    {
        foreach (var (node, from) in nodes.SelectMany(node => others.SelectMany(other => new[] { (node, other), (other, node) })))
            Commands.In(node.Netns, "nft", "add table ip cut; add chain ip cut in { type filter hook input priority 0; };" +
                $"add rule ip cut in ip saddr {from.Address} {what} drop").Succeeded();
    }

    /// <summary>Waits until each node's route to a node of a peer is direct, gateway or none.</summary>
    public static void UntilRoutes(IEnumerable<ClusterNode> from, ClusterNode to, string route)
    {
        foreach (var node in from)
            Wait.Until($"the route from {node.Name} to {to.Name} is {route}",
                () => node.Get("/v1/peering").AsArray().Any(peer => (string?)peer!["ways"]![to.Name] == route),
                TimeSpan.FromSeconds(90));
    }

    public void Heal()
    {
        foreach (var node in Cluster.Nodes)
            Commands.In(node.Netns, "nft", "add table ip cut; delete table ip cut").Succeeded();
    }

    public void Dispose() => Cluster.Dispose();

    private Site Form(string name, IReadOnlyList<ClusterNode> nodes)
    {
        var (manager, role) = (nodes[0], nodes.Count == 3 ? "manager" : "worker");
        foreach (var node in nodes)
        {
            node.Configure(EncryptedCluster.Userspace, $"node.dc: {name}", "consul.listen: 127.0.0.1:8500");
            node.Start();
            node.Cli(node == manager ? ["init"] : ["join", "--token", manager.Cli("token", "show", "--quiet", role).Text, manager.Address]);
        }
        if (role == "manager")
            ManagersCluster.UntilVoters(manager, 3);
        EncryptedCluster.UntilKeys(manager);
        manager.Cli("network", "create", "--subnet", "10.10.0.0/24", "--subnet6", "fd00:10::/64",
            "--vni", $"{7 + (_all.Count % 2)}", "app");
        manager.Cli("service", "create", "--network", "app", "--port", "80", "--port", "7/udp", "--drain", "1", "web");
        var site = new Site(name, nodes, Cluster.Attach($"client-{name}", manager, "app"),
            Cluster.AddBackend($"server-{name}", nodes[^1], "app", "web"));
        site.Server.Start(Eavesdropper.Datagrams, "serve").Says("running");
        site.UntilAnswered("web", site);
        return site;
    }
}
