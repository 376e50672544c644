using static OverlayNet.TestHarness.Balancing.PolicyCluster;

namespace OverlayNet.TestHarness.Balancing;

/// <summary>What an enforced policy must do through any balancer.</summary>
public static class PolicyConformance
{
    /// <summary>From containers on both nodes and from a host, directly and through the VIP, with TCP and UDP in both families.</summary>
    /// <param name="networkOptions">Of the network, such as <c>--encrypted</c>.</param>
    public static void OnlyAllowedClientsReachTheDatabase(ServiceCluster lab, string balancer, string networkOptions = "")
    {
        lab.Do($"network create --subnet 10.66.0.0/24 --subnet6 fd00:66::/64 --ingress enforce {networkOptions}shop");
        lab.Do($"service create --network shop --balancer {balancer} --vip 10.66.0.100 --vip6 fd00:66::100 --port 5432 --port 5432/udp " +
            "--port 5433 --health tcp:5432 --health-interval 1s db");
        lab.Do("policy allow --network shop web db:5432 db:5432/udp");
        var db = lab.Backend("db1", lab.Two, "db", "5432 5433", network: "shop");
        List<(string Netns, string Outcome)> clients = [(lab.One.Netns, Refused), (lab.Two.Netns, Refused)];
        foreach (var node in new[] { lab.One, lab.Two })
        {
            clients.Add((lab.Cluster.Attach($"web{node.Index}", node, "shop", null, "--group", "web").Netns, Answered));
            clients.Add((lab.Cluster.Attach($"other{node.Index}", node, "shop").Netns, Refused));
        }
        string[] addresses = [db.Address!, $"[{db.Address6}]", "10.66.0.100", "[fd00:66::100]"];
        foreach (var client in clients.Where(client => client.Outcome == Answered))
            lab.Reaches(client.Netns, "10.66.0.100:5432", "db1");

        AssertOutcomes();
        Assert.Equal("10.66.0.100", ServiceCluster.Resolve(clients[^1].Netns, "db"));
        Assert.Contains(" healthy ", lab.Do("service backends --network shop db"), StringComparison.Ordinal);
        lab.One.Kill();
        lab.Two.Kill();
        AssertOutcomes();

        void AssertOutcomes() => Assert.Empty(
            from client in clients
            from address in addresses
            from attempt in new[] { (Port: 5432, Udp: false), (Port: 5432, Udp: true), (Port: 5433, Udp: false) }
            let outcome = lab.Try(client.Netns, $"{address}:{attempt.Port}", attempt.Udp)
            where outcome != (attempt.Port == 5432 ? client.Outcome : Refused)
            select $"{client.Netns} to {address} {attempt}: {outcome}");
    }
}
