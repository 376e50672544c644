using OverlayNet.Kernel;
using OverlayNet.TestHarness;

namespace OverlayNet.ClusterTests.FloatingVip;

/// <summary>Daemons with floating VIPs and published ports on hosts whose ruleset is saved, flushed and loaded again.</summary>
[Collection(Alone.Name)]
public sealed class SavedRulesetTests : IDisposable
{
    private const string Vip = "192.0.2.100";

    // As an earlier release or an earlier identity of the node saved them.
    private const string StaleTables = $$"""
        table inet overlaynet-vip-OWNER-0123456789ab {
            chain prerouting { type filter hook prerouting priority -350; ip daddr {{Vip}} drop; }
        }
        table arp overlaynet-vip-OWNER-0123456789ab { }
        table netdev overlaynet-vip-OWNER-0123456789ab { }

        """;

    private readonly Cluster _cluster = Cluster.Start(2);

    private ClusterNode Manager => _cluster.Nodes[0];

    private ClusterNode Holder => _cluster.Nodes[1];

    public void Dispose() => _cluster.Dispose();

    [Fact]
    public void The_ruleset_loads_without_links_with_every_feature_and_the_loaded_copy_works()
    {
        Manager.Cli("network", "create", "--subnet", "10.20.0.0/24", "--subnet6", "fd00:20::/64", "app");
        Manager.Cli("service", "create", "--network", "app", "--port", "8080:80", "--port", "8053:53/udp", "web");
        Manager.Cli("service", "create", "--network", "app", "--port", "8081:80", "--publish-mode", "host", "host");
        Manager.Cli("service", "create", "--network", "app", "--port", "8082:80", "--publish-policy", "local", "local");
        _cluster.Attach("client", Manager, "app");
        _cluster.Attach("web1", Holder, "app", "web", "--service", "host", "--service", "local").Serve(80);
        string[][] modes =
        [
            ["--service", "web", "--port", "80", "--port", "53/udp"],
            ["--service", "web", "--port", "81:80", "--mode", "vrrp"],
            ["--macvlan"], ["--macvlan", "--mode", "vrrp"], ["--store-loss", "hold-all", "--sync-group", "group"], ["--store-loss", "vrrp"],
        ];
        foreach (var (i, mode) in modes.Index())
            Create(100 + i, ["--address", $"2001:db8:2::{100 + i}/64", .. mode]);
        string[] urls =
        [
            Vip, "[2001:db8:2::100]", "192.0.2.101:81", "[2001:db8:2::101]:81",
            .. new[] { 8080, 8081, 8082 }.SelectMany(port => new[] { $"{Holder.Address}:{port}", $"[{Holder.Address6}]:{port}" }),
        ];
        foreach (var url in urls)
            Wait.Until($"{url} answers", () => Answers(url));
        Wait.Until("the plain VIP is on its preferred node", () =>
            Commands.In(Holder.Netns, "ip", "addr").Output.Contains("2001:db8:2::101/", StringComparison.Ordinal));

        var saved = Nft(Holder, "list", "ruleset");
        Assert.Contains("udp dport 53 ip daddr 192.0.2.100 fib daddr type local", saved, StringComparison.Ordinal);
        foreach (var ruleset in new[] { saved, Nft(Manager, "list", "ruleset") })
            Assert.Equal((0, ""), TestNamespace.Execute("unshare", ["-n", "nft", "-f", "-"], ruleset));

        // Without a daemon, which would repair a copy that means something else.
        Holder.Kill();
        Reload(Holder, saved);
        Assert.All(urls[2..], url => Assert.True(Answers(url), url));
        var handles = Nft(Holder, "-a", "list", "ruleset");
        Holder.Start();
        Wait.Until("the fenced VIP is back", () => Answers(Vip));
        Assert.Equal(Published(handles), Published(Nft(Holder, "-a", "list", "ruleset")));

        static IEnumerable<string> Published(string tables) =>
            tables.Split('\n').Where(line => line.Contains("overlaynet-publish-", StringComparison.Ordinal));
    }

    [Fact]
    public void Flushes_and_reloads_cost_no_request_also_of_a_ruleset_saved_with_another_vrid()
    {
        using var server = Serve(Holder);
        Create(51);
        Wait.Until("the VIP answers", () => Answers(Vip));
        var ofAnother = Nft(Holder, "list", "ruleset");
        Manager.Cli("vip", "rm", "v51");
        Wait.Until("the address is free again", () => TryCreate(52).Code == 0);
        Wait.Until("the new VIP answers", () => Answers(Vip));
        var saved = Nft(Holder, "list", "ruleset");
        var epoch = (long)Holder.Get("/v1/vip-explain?vip=v52")[0]!["epoch"]!;

        using var process = BackgroundProcess.In(_cluster.Outside, Tree.Library("steady_client.py"), $"http://{Vip}/").Says("running");
        for (var round = 0; round < 10; round++)
        {
            foreach (var ruleset in new[] { "", saved, ofAnother })
            {
                Reload(Holder, ruleset);
                Assert.True(Answers(Vip));
            }
        }

        var result = new SteadyClient(process).Finish();
        Assert.True(result.Failed == 0, string.Join('\n', result.Errors));
        Assert.Null(result.HeldError);
        var explained = Holder.Get("/v1/vip-explain?vip=v52")[0]!;
        Assert.Equal(("holder", epoch, "bpf boot time"),
            ((string)explained["state"]!, (long)explained["epoch"]!, (string)explained["gate"]!));
    }

    [Fact]
    public void A_flush_costs_no_request_to_a_vip_in_front_of_a_service()
    {
        Manager.Cli("network", "create", "--subnet", "10.20.0.0/24", "app");
        Manager.Cli("service", "create", "--network", "app", "--port", "80", "web");
        _cluster.AddBackend("web1", Holder, "app", "web");
        Create(51, "--service", "web", "--port", "80");
        AwaitHolder("v51");
        Wait.Until("the service answers", () => Answers(Vip));
        var saved = Nft(Holder, "list", "ruleset");

        using var process = BackgroundProcess.In(_cluster.Outside, Tree.Library("steady_client.py"), $"http://{Vip}/").Says("running");
        foreach (var ruleset in new[] { saved, "", saved })
        {
            Reload(Holder, ruleset);
            Wait.Until("the service answers", () => Answers(Vip));
        }

        var result = new SteadyClient(process).Finish();
        Assert.True(result.Failed == 0, string.Join('\n', result.Errors));
        Assert.Null(result.HeldError);
    }

    [Fact]
    public void A_frozen_holder_is_silent_after_a_flush_even_if_it_keeps_the_address()
    {
        Create(51);
        AwaitHolder("v51");
        Commands.Run("kill", "-STOP", Cluster.Number(Holder.Pid)).Succeeded();
        // So that only the gate stands in the way.
        Commands.In(Holder.Netns, "ip", "addr", "replace", $"{Vip}/24", "dev", "eth0", "valid_lft", "forever")
            .Succeeded();
        Reload(Holder, "");

        Wait.Until("the other node holds it", () => (string?)Manager.Get("/v1/vip-explain?vip=v51")[0]!["state"] == "holder");

        Assert.False(Pings(Holder.Netns));
        Manager.Stop();
        Commands.In(_cluster.Outside, "ip", "neigh", "flush", "dev", "eth0").Succeeded();
        Assert.False(Pings(_cluster.Outside));
    }

    [Fact]
    public void Stale_tables_go_at_start_and_after_a_reload_and_those_of_a_running_daemon_stay()
    {
        var own = ((string)Holder.Status()["nodeId"]!)[..6];
        var stale = Fences(own) + Fences("0dead0") + "table ip overlaynet-publish-0dead0-4096 { }\ntable inet operator { }\n";
        bool Clean() => !Nft(Holder, "list", "tables").Contains("overlaynet-vip-", StringComparison.Ordinal)
            && !Nft(Holder, "list", "tables").Contains("overlaynet-publish-", StringComparison.Ordinal);
        Holder.Stop();
        Reload(Holder, stale);
        Holder.Start();
        Assert.True(Clean());

        Reload(Holder, stale);
        Wait.Until("a node without VIPs removes them", Clean);

        Create(51);
        AwaitHolder("v51");
        var id = (string)Holder.Get("/v1/vip-explain?vip=v51")[0]!["id"]!;
        Reload(Holder, stale + Fences(own).Replace("0123456789ab", id, StringComparison.Ordinal));
        Wait.Until("a holder removes them", Clean);
        Assert.True(Pings(_cluster.Outside));

        using var netns = NamedNamespaces.OpenPinned(Holder.Netns);
        using var neighbour = new OverlayNet.Vip.Cleanup.StaleTables("a11fe0");
        netns.Run(() => neighbour.Remove([]));
        Reload(Holder, "table ip overlaynet-publish-a11fe0-4096 { }\n" + Fences("a11fe0") + stale);
        Wait.Until("the dead node's tables are gone", () => !Nft(Holder, "list", "tables").Contains("0dead0", StringComparison.Ordinal));
        var left = Nft(Holder, "list", "tables").Split('\n');
        Assert.Equal(4, left.Count(table => table.Contains("a11fe0", StringComparison.Ordinal)));
        Assert.Contains("table inet operator", left);
    }

    [Fact]
    public void A_node_that_has_left_removes_its_saved_tables_at_start()
    {
        Holder.Cli("leave");
        Holder.Stop();
        Reload(Holder, Fences("0dead0") + "table ip overlaynet-publish-0dead0-4096 { }\n");

        Holder.Start();

        Assert.Equal("", Nft(Holder, "list", "tables"));
    }

    private static string Fences(string owner) => StaleTables.Replace("OWNER", owner, StringComparison.Ordinal);

    private static BackgroundProcess Serve(ClusterNode node) =>
        BackgroundProcess.In(node.Netns, Tree.Library("echo_server.py"), node.Name, "80", "0.0.0.0");

    private void Create(int vrid, params string[] more) => TryCreate(vrid, more).Succeeded();

    // VRIDs from 100 on have an address of their own.
    private CommandResult TryCreate(int vrid, params string[] more) => Manager.TryCli(
    [
        "vip", "create", "--address", $"192.0.2.{Math.Max(100, vrid)}/24", "--vrid", $"{vrid}", "--interface", "eth0",
        "--priority", "node1=100", "--priority", "node2=150", .. more, $"v{vrid}",
    ]);

    private void AwaitHolder(string vip) => Wait.Until($"{Holder.Name} holds {vip}", () =>
        Holder.TryCli("vip", "explain", vip).Code == 0
        && (string?)Holder.Get($"/v1/vip-explain?vip={vip}")[0]!["state"] == "holder" && Pings(_cluster.Outside));

    private bool Answers(string place) => Commands.In(_cluster.Outside, "curl", "-gsf", "-m", "3", $"http://{place}/").Code == 0;

    private static bool Pings(string netns) => Commands.In(netns, "ping", "-c", "1", "-W", "2", Vip).Code == 0;

    private static string Nft(ClusterNode node, params string[] arguments) => Commands.In(node.Netns, "nft", arguments).Succeeded().Output;

    private static void Reload(ClusterNode node, string saved) => Assert.Equal((0, ""),
        TestNamespace.Execute("nsenter", [$"--net=/run/netns/{node.Netns}", "nft", "-f", "-"], $"flush ruleset\n{saved}"));
}
