using System.Text.RegularExpressions;
using OverlayNet.ClusterTests.MainJob;
using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Balancing;
using OverlayNet.TestHarness.Tunnels;

namespace OverlayNet.ClusterTests.Ui;

/// <summary>The page of <c>overlaynet ui</c>.</summary>
public sealed class PageTests
{
    internal const string Markup = "<img src=x onerror=alert(1)><b>bold";
    private const string Enter = "\uE007";

    [Fact]
    public void Each_view_follows_the_cluster_and_actions_change_it()
    {
        using var web = new WebCluster();
        var node = web.Cluster.Nodes[0];
        node.Cli("service", "update", "--health", "tcp", "web");
        node.Cli("vip", "create", "--address", "192.0.2.100/24", "--vrid", "51", "--interface", "eth0", "--priority", "node1=150",
            "--priority", "node2=100", "front");
        using var ui = Start(node, out var address, "--allow-changes");
        using var browser = new Browser(node.Netns);
        web.Clients[0].AskSteadily("http://web/");
        browser.Open(address);
        browser.Until("main", "Checks finished at.*node3.*ready");

        browser.Click("a[href='#networks']");
        browser.Click("main td a");
        browser.Until("tr", $"web2.*{web.Backends[1].Address}");
        browser.Click("a[href='#sites']");
        browser.Until("main", "No peer clusters");

        browser.Click("a[href='#vips']");
        browser.Until("td .good", "node1");
        browser.Click("[aria-label='Move front']");
        browser.Until("dialog code", "^overlaynet floating-vip move front node2$");
        browser.Click("dialog [type=submit]");
        browser.Until("td .good", "node2");
        browser.Until(".way", "node2lease number");

        browser.Click("a[href='#capture']");
        browser.Click("#start");
        browser.Until("pre", "VXLAN");
        browser.Until("a[download]");
        Assert.Equal("10,13,13,10", browser.Evaluate("fetch('capture.pcapng').then(r => r.bytes()).then(b => b.slice(0, 4).join())"));

        browser.Click("a[href='#services']");
        browser.Click("main td a");
        browser.Until("polyline");
        // By the keyboard alone.
        browser.Type("[aria-label='Drain web2']", Enter);
        browser.Type("dialog [type=submit]", Enter);
        browser.Until("tr:has(.warn)", "web2.*draining");
        Assert.Contains("draining", node.Cli("endpoint", "inspect", "web2").Output, StringComparison.Ordinal);
        browser.Until("dialog:not([open])");
        browser.Click("[aria-label='Activate web2']");
        browser.Click("dialog [type=submit]");
        browser.Until("dialog:not([open])");
        web.Backends[2].KillServer();
        browser.Until("tr:has(.bad)", "web3.*unhealthy");
        Commands.In(web.Backends[1].Netns, "nft", "add table ip wall; add chain ip wall in { type filter hook input priority 0; };" +
            $"add rule ip wall in ip saddr {web.Clients[0].Address} drop").Succeeded();
        browser.Until("tr:has(.good)", "web2.*healthy");
        browser.Click("#trace");
        browser.Until(".hop.broken", "web2: packet lost here");
        web.Backends[2].Remove();
        browser.Until("tr:has(.bad)", "web3.*gone");

        browser.Resize(400, dark: true);
        node.Cli("service", "create", "--network", "app", "--label", $"note={Markup}", "marked");
        foreach (var (view, text) in new[] { ("events", "service create.*marked"), ("nodes", "node3"), ("services", "<b>bold") })
        {
            browser.Click($"a[href='#{view}']");
            browser.Until("main", text);
            Assert.Equal("true", browser.Evaluate("document.documentElement.scrollWidth <= 400 && !document.querySelector('main img, b')"));
        }
        browser.Type("#search", web.Backends[0].EndpointId);
        browser.Until("main", "Search results: 1.*web1");
        Assert.Empty(browser.Errors);
        Assert.InRange(new DirectoryInfo($"{Tree.Root}/daemon/Ui/page").GetFiles().Sum(file => file.Length), 1, 300_000);
    }

    [Fact]
    public void A_phone_shows_outages_unchecked_backends_and_the_traffic_of_other_nodes_in_sortable_tables()
    {
        using var cluster = Cluster.Start(2);
        var (manager, worker) = (cluster.Nodes[0], cluster.Nodes[1]);
        manager.Cli("network", "create", "app");
        manager.Cli("service", "create", "--network", "app", "--port", "80", "web");
        Container[] backends = [cluster.AddBackend("web9", manager, "app", "web"), cluster.AddBackend("web10", manager, "app", "web")];
        cluster.Attach("client", manager, "app").AskSteadily("http://web/");
        File.WriteAllText($"{cluster.Directory}/track", "1");
        manager.Cli("vip", "create", "--address", "192.0.2.100/24", "--vrid", "51", "--interface", "eth0",
            "--track", $"file:{cluster.Directory}/track", "front");
        using var ui = Start(worker, out var address);
        using var browser = new Browser(worker.Netns);
        browser.Resize(360, dark: false);
        browser.Open(address);

        browser.Click("a[href='#services']");
        browser.Click("main td a");
        browser.Until("tr", "web9.*unchecked");
        browser.Until("[data-heading='Open connections']", "^[1-9]");
        foreach (var order in new[] { "web9.*web10", "web10.*web9" })
        {
            browser.Click("[title='Sort by Backend']");
            browser.Until("tbody", order);
        }
        AssertFits();

        Array.ForEach(backends, backend => backend.Remove());
        foreach (var (view, text) in new[] { ("nodes", "web.*down.*last backend"), ("vips", "front.*down"), ("services", "web.*down") })
        {
            browser.Click($"nav a[href='#{view}']");
            browser.Until("tr:has(.bad):not(:has(.good))", text);
            AssertFits();
        }
        manager.Cli("service", "create", "--network", "app", "--port", "80", "zone");
        var plain = cluster.Attach("plain", manager, "app", "zone");
        cluster.Attach("own", manager, "app", "zone", "--health", "tcp");
        browser.Until("tr", "zone.*1 of 2, 1 unchecked");
        manager.Cli("endpoint", "set-weight", plain.Name, "0");
        browser.Until("tr", "zone.*0 of 2, 1 unchecked");
        Commands.Run("sh", "-c", $"kill -STOP {worker.Pid}").Succeeded();
        browser.Until("#trouble", "does not answer");
        Commands.Run("sh", "-c", $"kill -CONT {worker.Pid}").Succeeded();
        manager.Kill();
        browser.Click("main td a");
        browser.Until("#trouble", "stale");
        browser.Until("main", "except node1");
        Assert.Empty(browser.Errors);

        void AssertFits() => Assert.Equal("true",
            browser.Evaluate("[...document.querySelectorAll('html, div.scroll')].every(e => e.scrollWidth <= e.clientWidth)"));
    }

    [Fact]
    public void The_list_of_networks_says_which_are_encrypted()
    {
        using var cluster = Cluster.Start(1, 4, EncryptedCluster.Userspace);
        var node = cluster.Nodes[0];
        EncryptedCluster.UntilKeys(node);
        node.Cli("network", "create", "app");
        using var ui = Start(node, out var address);
        using var browser = new Browser(node.Netns);
        browser.Open(address);
        browser.Click("a[href='#networks']");
        browser.Until("tr", "app.*not encrypted");

        node.Cli("network", "update", "--encrypted", "app");

        browser.Until("tr", "app.*(?<!not )encrypted");
    }

    [Fact]
    public void Nothing_is_done_without_the_token_for_another_origin_or_host_or_when_read_only()
    {
        using var cluster = Cluster.Start(1);
        var (node, jar) = (cluster.Nodes[0], Path.Combine(cluster.Directory, "cookies"));
        string Curl(string what, params string[] arguments) =>
            Commands.AsRootIn(node.Netns, "curl", ["-sk", "-o", "/dev/null", "-w", $"%{{{what}}}", .. arguments]).Text;
        string Status(params string[] arguments) => Curl("http_code", arguments);
        const string drain = """["node", "drain", "node1"]""";
        Assert.Equal(2, node.TryCli("ui", "--listen", "8080").Code);

        foreach (var options in new[] { ["--listen", $"{node.Address}:8443"], new[] { "--allow-changes" } })
        {
            using var ui = Start(node, out var address, options);
            var (origin, mayChange) = ($"Origin: {new Uri(address).GetLeftPart(UriPartial.Authority)}", options.Length == 1);
            Assert.StartsWith(mayChange ? "http://127.0.0.1:" : "https://", address, StringComparison.Ordinal);
            Assert.Equal("403", Status(address + "0"));
            Assert.Equal("403", Status("-H", "Host: other.example", address));
            var root = Curl("redirect_url", "-c", jar, address);
            var cookie = $"Cookie: overlaynet={File.ReadAllLines(jar).Single(line => line.Contains(new Uri(root).AbsolutePath))[^40..]}";

            Assert.Equal("200", Status("-H", cookie, root + "v1/status"));
            string[][] refused =
            [
                [address], [root], [root + "v1/status"], ["-H", origin, "-d", drain, root + "run"],
                ["-H", cookie, root + "v1/tokens"],
                ["-H", cookie, "-H", "Host: other.example", root + "v1/status"],
                ["-H", cookie, "-H", "Sec-Fetch-Site: same-site", root + "v1/status"],
                ["-H", cookie, "-d", drain, root + "run"],
                ["-H", cookie, "-H", "Origin: http://127.0.0.1:1", "-d", drain, root + "run"],
                ["-H", cookie, "-H", origin, "-d", """["leave", "--force"]""", root + "run"],
                ["-H", cookie, "-H", origin, "-d", """["node", "drain", "--help"]""", root + "run"],
            ];
            Assert.All(refused, request => Assert.Equal("403", Status(request)));
            Assert.Equal("400", Status("-H", cookie, "-H", origin, "-d", drain, root + "run?dry-run=true"));
            Assert.Equal("active", (string?)node.Get("/v1/nodes")[0]!["availability"]);
            Assert.Equal(mayChange ? "200" : "403", Status("-H", cookie, "-H", origin, "-d", drain, root + "run"));
            Assert.Equal(mayChange ? "drain" : "active", (string?)node.Get("/v1/nodes")[0]!["availability"]);

            ui.Kill();
            Wait.Until("the server has ended with the command", () => Status(root) == "000");
        }
    }

    [Fact]
    public void The_map_shows_allowed_and_denied_flows()
    {
        using var lab = new ServiceCluster();
        lab.Do("policy allow --network app web db:80");
        lab.Do("policy mode --network app --ingress enforce");
        var db = ServiceCluster.Serve(lab.Cluster.Attach("db", lab.Two, "app"));
        using var ui = Start(lab.One, out var address);
        using var browser = new Browser(lab.One.Netns);
        browser.Open(address);
        browser.Click("a[href='#policy']");
        browser.Until("main", "Ingress: enforce");

        Assert.Equal([PolicyCluster.Answered, PolicyCluster.Refused],
            ((string[])["web", "other"]).Select(name => lab.Try(lab.Cluster.Attach(name, lab.One, "app").Netns, $"{db.Address}:80")));

        browser.Until(".map path.good[aria-label='web to db 80: allowed']");
        browser.Until(".map path.bad[aria-label='other to db 80: denied']");
    }

    internal static BackgroundProcess Start(ClusterNode node, out string address, params string[] options)
    {
        // nsenter, not 'ip netns exec': doctor must see the host's mounts.
        var ui = BackgroundProcess.InHost("nsenter",
            [$"--net=/run/netns/{node.Netns}", Path.Combine(Tree.Out, "overlaynet"), "--socket", node.Socket, "ui", .. options]);
        address = Regex.Match(ui.Says("token=").Output, @"http\S+").Value;
        return ui;
    }
}
