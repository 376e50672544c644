using System.Net;
using OverlayNet.ClusterTests.MainJob;
using OverlayNet.TestHarness;

namespace OverlayNet.ClusterTests.Ui;

/// <summary>What the web UI shows of faults: the matrix, the request path, doctor's findings and events.</summary>
public sealed class FaultPageTests
{
    [Fact]
    public void A_workers_matrix_follows_a_cut_off_node_and_keeps_its_own_row_without_a_manager()
    {
        using var web = new WebCluster();
        var (manager, worker, other) = (web.Cluster.Nodes[0], web.Cluster.Nodes[1], web.Cluster.Nodes[2]);
        using var ui = PageTests.Start(worker, out var address);
        using var browser = new Browser(worker.Netns);
        browser.Open(address);
        browser.Click("a[href='#reachability']");
        browser.Until(".matrix tbody", "^node1··node2··node3··$");

        Drop(other.Netns, "inet", "input", "udp dport 4789");
        browser.Until(".matrix tbody", "^node1·✖node2·✖node3✖✖$");
        browser.Until("[aria-label='Broken paths'] tr", "node2node3.*unreachableVXLAN");
        other.Kill();
        browser.Until(".matrix tr", "^node3[?][?]$");

        manager.Kill();
        browser.Until(".notice", "No report from a manager");
        browser.Mock("v1/status", "status => ({ ...status, brokenPaths: [{ node: 'node3', encrypted: true, state: 'smallPackets' }] })");
        browser.Until(".matrix tbody", "^node1[?][?]node2·▲node3[?][?]$");
        browser.Until("[aria-label='Broken paths'] tr", "node2node3.*only small packets passWireGuard");
        Assert.Empty(browser.Errors);
    }

    [Fact]
    public void The_request_path_blames_the_hop_that_lost_the_packet_and_no_other()
    {
        using var web = new WebCluster();
        var (node, client) = (web.Cluster.Nodes[0], web.Clients[0]);
        using var ui = PageTests.Start(node, out var address);
        using var browser = new Browser(node.Netns);
        browser.Open(address);
        browser.Click("a[href='#services']");
        browser.Click("main td a");
        // Only the client's packets, by the source address inside the tunnel, so that the nodes' probes keep web3 in service.
        var source = Convert.ToHexString(IPAddress.Parse(client.Address!).GetAddressBytes());
        var tunnelled = $"ip daddr {web.Cluster.Nodes[2].Address} udp dport 4789 @th,336,32 0x{source}";
        (string Netns, string Family, string Hook, string Match, string Mark)[] faults =
        [
            (node.Netns, "inet", "output", tunnelled, "node1: packet lost here"),
            (web.Cluster.Lan, "bridge", "forward", tunnelled, "Network from node1 to node3: packet lost here"),
            (web.Cluster.Nodes[2].Netns, "inet", "input", tunnelled, "node3: packet lost here"),
            (web.Backends[2].Netns, "inet", "output", $"ip daddr {client.Address}", "web3: reply lost here"),
        ];

        foreach (var (netns, family, hook, match, mark) in faults)
        {
            Drop(netns, family, hook, match);
            browser.Click("#trace");
            browser.Until(".hop.lost", mark);
            Assert.Equal($"✖\u00a0{mark}",
                browser.Evaluate("[...document.querySelectorAll('.hop.broken > span')].map(title => title.textContent).join()"));
            browser.Until(".hop", "web3: (affected|reply lost)");
            Commands.In(netns, "nft", $"delete table {family} wall").Succeeded();
        }

        browser.Mock("run", """
            result => ({ ...result, output: JSON.stringify({ ...JSON.parse(result.output),
              paths: [{ hops: [{ hop: 'avoided', object: 'web3', ok: true, message: 'no path' }] }] }) })
            """);
        browser.Click("#trace");
        browser.Until(".hop .warn", "web3: not used");
        Assert.Empty(browser.Errors);
    }

    [Fact]
    public void Findings_follow_changes_of_health_while_they_are_visible()
    {
        using var cluster = Cluster.Start(1);
        using var upstream = cluster.ServeUpstreamDns();
        var node = cluster.Nodes[0];
        node.Cli("network", "create", "app");
        node.Cli("service", "create", "--network", "app", "--port", "80", "web");
        var backend = cluster.AddBackend("web1", node, "app", "web");
        using var ui = PageTests.Start(node, out var address);
        using var browser = new Browser(node.Netns);
        browser.Open(address);
        browser.Until("main", "Checks finished");

        backend.Remove();
        browser.Until(".findings li", "error.*web");

        // From here on the page's clock moves only when it is told to, and runs of doctor are counted.
        browser.Until("main", "Checks finished");
        browser.Evaluate("void (window.now = Date.now(), Date.now = () => now, window.runs = 0)");
        browser.Mock("run", "result => (runs++, result)");
        Assert.Equal("0", RunsAfter(seconds: 20));
        browser.Evaluate("void Object.defineProperty(document, 'hidden', { value: true, configurable: true })");
        Assert.Equal("0", RunsAfter(seconds: 600));
        browser.Evaluate("delete document.hidden");
        Assert.Equal("1", RunsAfter(seconds: 0));
        Assert.Equal("1", RunsAfter(seconds: 100));
        Assert.Equal("2", RunsAfter(seconds: 20));
        Assert.Empty(browser.Errors);

        string RunsAfter(int seconds)
        {
            browser.Evaluate($"(now += 1000 * {seconds}, dispatchEvent(new Event('changed')))");
            browser.Until("main", "Checks finished");
            return browser.Evaluate("runs");
        }
    }

    [Fact]
    public void A_worker_lists_the_managers_events_once_and_events_of_any_kind()
    {
        using var cluster = Cluster.Start(2);
        var (manager, worker) = (cluster.Nodes[0], cluster.Nodes[1]);
        using var ui = PageTests.Start(worker, out var address);
        using var browser = new Browser(worker.Netns);
        browser.Open(address);
        browser.Click("a[href='#events']");
        manager.Cli("network", "create", "first");
        browser.Until("tr", "network createfirst.*node1$");

        worker.Kill();
        worker.Start();
        manager.Cli("network", "create", "second");
        browser.Until("tbody", "network createsecond.*node1.*network createfirst");
        Assert.Equal("1", browser.Evaluate(
            "[...document.querySelectorAll('tr')].filter(row => /network createfirst.*node1$/.test(row.textContent)).length"));

        browser.Evaluate($$"""
            import('./cluster.js').then(({ cluster }) => cluster.events.unshift(
              { time: '2027-01-01T00:00:00Z', kind: 'novel', action: 'health', object: 'web', message: '{{PageTests.Markup}}' }))
            """);
        browser.Until("tr", "novel health.*web.*<b>bold");
        Assert.Empty(browser.Errors);
    }

    private static void Drop(string netns, string family, string hook, string match) => Commands.In(netns, "nft",
        $"table {family} wall {{ chain filter {{ type filter hook {hook} priority 0; {match} drop; }}; }}").Succeeded();
}
