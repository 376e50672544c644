using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Tunnels;

namespace OverlayNet.ClusterTests.Federation;

public sealed class DataCentreTests
{
    [Fact]
    public void Three_sites_with_equal_addresses_share_services_and_sink_alone()
    {
        using var sites = new Sites(2, 2, 3);
        Drills.Traffic(sites);
        Drills.LossOfASite(sites);
        Drills.Removal(sites);
    }

    [Fact]
    public void An_imported_service_is_never_readable_from_a_container_whose_default_route_leads_elsewhere()
    {
        using var sites = new Sites(1, 1);
        var (home, node) = (sites[1], sites[1].Manager);
        node.Cli("network", "create", "--subnet", "10.20.0.0/24", "--subnet6", "fd00:20::/64", "front");
        var (twice, bridged) = (sites.Cluster.Attach("twice", node, "front"), sites.Cluster.AddContainer("bridged", node));
        // As on Docker's bridge.
        Hosts.Sh(node.Netns, $"""
            sysctl -qw net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1
            ip link add v0 up type veth peer name eth0 netns {bridged.Netns}
            ip addr add 10.88.0.1/24 dev v0; ip addr add fd00:88::1/64 dev v0
            """);
        Hosts.Sh(bridged.Netns, """
            ip link set eth0 up; ip addr add 10.88.0.2/24 dev eth0; ip addr add fd00:88::2/64 dev eth0 nodad
            ip route add default via 10.88.0.1; ip route add default via fd00:88::1
            """);
        twice.Attach("app");
        bridged.Attach("app");
        string[] vips = [.. new[] { "A", "AAAA" }.Select(type => home.Client.Exec("dig", "+short", type, "web-dc2").Text)];
        using var judge = new Eavesdropper(sites.Cluster);

        foreach (var balancer in new[] { "nft", "ebpf" })
        {
            node.Cli("service", "update", "--balancer", balancer, "web-dc2");
            foreach (var (client, vip) in new[] { twice, bridged }.SelectMany(client => vips.Select(vip => (client, vip))))
                Eavesdropper.UntilEcho(client, vip);
        }
        // Without its routes to the peer, a container gets nothing through.
        node.Stop();
        foreach (var client in new[] { twice, bridged })
        {
            Hosts.Sh(client.Netns, "ip route flush root 248.0.0.0/5; ip -6 route flush root fd6f:7665:726c:6e6f::/64");
            Assert.All(vips, vip => Assert.NotEqual(0, client.Exec(Eavesdropper.Datagrams, "once", vip, "100").Code));
        }
        Assert.Equal(0, judge.Readable);
    }

    [Fact]
    public void A_capture_of_an_import_has_its_requests_and_not_those_of_the_local_service()
    {
        using var sites = new Sites(1, 1);
        var home = sites[1];
        home.UntilAnswered("web-dc2", sites[2]);
        using var imported = new RunningCapture(home.Manager, "--service", "web-dc2");
        using var exported = new RunningCapture(sites[2].Manager, "--service", "web");

        home.Client.Ask("http://web-dc2/imported", 1);
        home.Client.Ask($"http://{home.Server.Address}/local", 1);

        imported.EndHealthy();
        exported.EndHealthy();
        Assert.Matches($@"^{home.Client.Name} app/peer\d+$", string.Join(' ', imported.PointsOf("/imported")));
        Assert.Contains(sites[2].Server.Name, exported.PointsOf("/imported"));
        Assert.Contains(exported.PointsOf("[S]"), point => point.StartsWith("app/peer", StringComparison.Ordinal));
        Assert.Empty(imported.PointsOf("/local"));
    }

    [Fact]
    public void A_connection_of_a_failover_outlives_it_and_commands_cross_as_allowed()
    {
        using var sites = new Sites(2, 2);
        var (home, other) = (sites[1], sites[2]);
        foreach (var balancer in new[] { "nft", "auto" })
        {
            home.Manager.Cli("service", "update", "--failover", "nearest", "--balancer", balancer, "web");
            other.Manager.Cli("endpoint", "drain", "--dc", "dc1", "--detach", home.Server.Name);
            home.UntilAnswered("web", other);
            var steady = home.Client.AskSteadily("http://web/");
            home.Manager.Cli("endpoint", "activate", home.Server.Name);
            home.UntilAnswered("web", home);
            // Takes longer than the service's drain time, and changes the way under the connection.
            other.Manager.Cli("tunnel", "rotate", other.Server.Node.Name);
            Drills.NothingFailed(steady);
        }

        Assert.Contains(other.Server.Name, home.Nodes[1].Cli("endpoint", "ls", "--dc", "dc2").Output, StringComparison.Ordinal);
        Assert.Equal(["dc1", "dc2"], home.Manager.CliJson("node", "ls", "--dc", "all").AsObject().Select(entry => entry.Key));
        Assert.Contains("--allow read", home.Manager.TryCli("network", "create", "--dc", "dc2", "db").Error, StringComparison.Ordinal);
        Assert.NotEqual(0, other.Nodes[1].TryCli("endpoint", "set-weight", "--dc", "dc1", home.Server.Name, "2").Code);
        Assert.NotEqual(0, other.Manager.TryCli("node", "promote", "--dc", "dc1", "node2").Code);
        var program = other.Manager.TryCli("service", "update", "--dc", "dc1", "--health", "exec:true", "web");
        Assert.Equal(2, program.Code);
        Assert.Contains("may not make this cluster's nodes run programs", program.Error, StringComparison.Ordinal);
        Assert.Contains("does not export", home.Manager.TryCli("service", "import", "dc2:app/db").Error, StringComparison.Ordinal);
        Assert.Contains($"\"{home.Client.Exec("dig", "+short", "web-dc2").Text}\"", Commands.In(home.Manager.Netns, "curl", "-s",
            "http://127.0.0.1:8500/v1/health/service/web?dc=dc2&passing").Output, StringComparison.Ordinal);
        Assert.Contains("through WireGuard", home.Manager.TryCli("trace", "--json", home.Client.Name, "web-dc2").Output,
            StringComparison.Ordinal);
        foreach (var site in new[] { home, other })
        {
            var file = Path.Combine(sites.Cluster.Directory, $"{site.Name}.yaml");
            File.WriteAllText(file, site.Manager.Cli("export").Output);
            site.Manager.Cli("apply", "--dry-run", "-f", file);
            // These clusters have no upstream name server.
            Wait.Until("doctor finds no fault", () => site.Manager.TryCli("doctor").Lines
                .Count(line => line.StartsWith("error", StringComparison.Ordinal)) == 1, seen: () => site.Manager.TryCli("doctor").Output);
        }

        var token = other.Manager.Cli("peer", "token", "create", "--name", "again", "--quiet").Text;
        other.Manager.Cli("peer", "token", "revoke", "again");
        home.Manager.Cli("peer", "rm", "dc2");
        Assert.Contains("revoked", home.Manager.TryCli("peer", "add", "--name", "dc2", token, other.Manager.Address).Error,
            StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_blocking_Consul_query_returns_when_the_route_to_an_import_is_lost_and_when_it_is_back()
    {
        using var sites = new Sites(1, 1);
        var (home, other) = (sites[1], sites[2]);
        home.UntilAnswered("web-dc2", other);
        (string Index, bool Passing) Query(string blocking = "")
        {
            var lines = Commands.In(home.Manager.Netns, "curl", "-s", "-m", "45", "-w", "\n%header{X-Consul-Index}",
                $"http://127.0.0.1:8500/v1/health/service/web-dc2?passing{blocking}").Succeeded().Lines;
            return (lines[^1], lines[0] != "[]");
        }

        foreach (var (change, passing) in new (Action, bool)[]
            { (() => Sites.Cut(home.Nodes, other.Nodes, "meta l4proto udp"), false), (sites.Heal, true) })
        {
            var before = Query();
            Assert.NotEqual(passing, before.Passing);
            // As Consul's clients do: a query with an index that is already old returns at once, with the same result.
            var watch = Task.Run(() =>
            {
                var seen = before;
                for (var queries = 0; queries < 10 && seen.Passing != passing; queries++)
                    seen = Query($"&index={seen.Index}&wait=5m");
                return seen.Passing;
            });
            change();
            Assert.Equal(passing, await watch);
        }
    }

    [Fact]
    public void Nodes_that_do_not_reach_each_other_go_by_gateways_of_which_either_may_die()
    {
        const string udp = "meta l4proto udp";
        using var sites = new Sites(2, 4);
        var (home, other) = (sites[1], sites[2]);
        ClusterNode[] gateways = [other.Nodes[1], other.Nodes[2]];
        Sites.Cut([home.Manager], [other.Server.Node], udp);
        home.UntilWay(other, "none");
        foreach (var gateway in gateways)
            other.Manager.Cli("node", "update", "--label-add", "overlaynet.gateway=true", gateway.Name);
        home.UntilWay(other, "gateway");

        foreach (var gateway in gateways)
        {
            EncryptedCluster.KillWithTunnel(gateway);
            home.UntilAnswered("web-dc2", other);
            gateway.Start();
        }

        // Only gateways reach each other.
        Sites.Cut([home.Manager], other.Nodes, udp);
        Sites.Cut(home.Nodes, [other.Server.Node], udp);
        home.Manager.Cli("node", "update", "--label-add", "overlaynet.gateway=true", home.Nodes[1].Name);
        home.UntilAnswered("web-dc2", other);
        sites.Heal();
        home.UntilWay(other, "direct");
    }
}
