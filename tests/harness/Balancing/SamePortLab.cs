using System.Net.Sockets;

namespace OverlayNet.TestHarness.Balancing;

/// <summary>
/// Connections from the same source port to the same backend, of which only one is translated. The kernel hands out such ports,
/// because one socket is connected to the service VIP and the other to the backend.
/// </summary>
public sealed class SamePortLab : IDisposable
{
    private static readonly string[] BothFamilies = ["10.65.0.200:80", "[fd00:65::200]:80"];
    private readonly ServiceCluster _lab = new();
    private int _updates;

    public void Dispose() => _lab.Dispose();

    /// <param name="nat">The balancer that translates.</param>
    public void IdleConnectionsSurviveTheStartOf(string nat)
    {
        var (client, _) = Start("ebpf");
        var idle = Connect(client);

        Use(nat);
        var newer = Connect(client);

        Assert.All([.. idle, .. newer], Answers);
    }

    /// <inheritdoc cref="IdleConnectionsSurviveTheStartOf"/>
    public void NewerConnectionsSurviveTheEndOf(string nat)
    {
        var (client, backend) = Start(nat);
        var older = Connect(client);
        Use("ebpf");
        var newer = Connect(client);

        older.ForEach(socket => socket.Close(0));
        Resync();

        Assert.All(newer, Answers);
        newer.ForEach(socket => socket.Close(0));
        Wait.Until("the tables go", () => !ServiceCluster.HasBalancerTable(client) && !ServiceCluster.HasBalancerTable(backend));

        // A restarted daemon looks at every namespace.
        void Resync()
        {
            Wait.Until("nothing is translated any more", () => !Ruleset(client).Contains("10.65.0.200", StringComparison.Ordinal)
                && !Ruleset(backend).Contains("10.65.0.200", StringComparison.Ordinal), TimeSpan.FromSeconds(90));
            foreach (var node in _lab.Cluster.Nodes)
            {
                node.Kill();
                node.Start();
            }
            AwaitBothNodes();
        }
    }

    private static string Ruleset(Container container) => Commands.AsRootIn(container.Netns, "nft", "list", "ruleset").Succeeded().Output;

    private static void Answers(Socket socket) => Assert.Equal("web1", ServiceCluster.Ask(socket)[0]);

    private (Container Client, Container Backend) Start(string balancer)
    {
        _lab.Do($"service create --network app --vip 10.65.0.200 --vip6 fd00:65::200 --balancer {balancer} --port 80 --health none web");
        var backend = _lab.Backend("web1", _lab.One, "web");
        var client = _lab.Cluster.Attach("client", _lab.Two, "app");
        Commands.AsRootIn(client.Netns, "sysctl", "-w", "net.ipv4.ip_local_port_range=40000 40000").Succeeded();
        return (client, backend);
    }

    private List<Socket> Connect(Container client)
    {
        var sockets = BothFamilies.Select(web => _lab.Open(client.Netns, web, timeoutMs: 20_000)).ToList();
        sockets.ForEach(Answers);
        return sockets;
    }

    private void Use(string balancer)
    {
        _lab.Do($"service update --balancer {balancer} web");
        AwaitBothNodes();
    }

    /// <summary>An attach returns when its node has applied a later revision.</summary>
    private void AwaitBothNodes()
    {
        foreach (var node in _lab.Cluster.Nodes)
            _lab.Cluster.Attach($"later{++_updates}", node, "app");
    }
}
