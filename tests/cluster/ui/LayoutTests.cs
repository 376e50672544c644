using OverlayNet.TestHarness;

namespace OverlayNet.ClusterTests.Ui;

/// <summary>
/// No view is cut off or squeezed on a laptop or a phone. With OVERLAYNET_SCREENSHOTS=1 this makes the manual's pictures, and leaves one
/// of every view in out/tests/screenshots.
/// </summary>
public sealed class LayoutTests
{
    private const int Laptop = 1280, Phone = 390;

    // What scrolls sideways, lies beyond the window, or is a cell of more than five lines.
    private const string Misfits = """
        [...document.querySelectorAll('html, body *')].filter(e => e.checkVisibility() && !e.matches('input, select, svg *') && (
            e.scrollWidth > e.clientWidth + 1 && getComputedStyle(e).display != 'inline'
            || e.getBoundingClientRect().right > innerWidth || e.matches('td > div') && e.clientHeight > 5 * 22))
          .map(e => `${e.nodeName} ${e.textContent.slice(0, 80)}`).join('\n')
        """;

    // The pairs of 100 nodes whose cell, found as a reader would by name or group, does not have the sign of stateOf.
    private const string WrongCells = """
        (() => {
          const rows = [...document.querySelectorAll('.matrix tbody tr')], numbers = Array.from({ length: 100 }, (_, index) => index + 1);
          const groups = new Map([...document.querySelectorAll('[aria-label=Groups] tbody tr')]
            .map(row => [row.cells[0].textContent, row.cells[1].textContent.split(', ')]));
          const members = rows.map(row => row.cells[0].textContent).map(label => groups.get(label) ?? [label]);
          const at = numbers.map(number => members.findIndex(names => names.includes(`node${number}`)));
          const signs = { down: '✖', smallPackets: '▲', unknown: '?', false: '·' };
          return numbers.flatMap(a => numbers.filter(b => a != b && rows[at[a - 1]].cells[at[b - 1] + 1].textContent != signs[stateOf(a, b)])
            .map(b => `${a} to ${b}`)).join();
        })()
        """;

    private static readonly string[] Views =
        ["nodes", "services", "networks", "policy", "reachability", "vips", "sites", "events", "capture"];
    private static readonly bool WritesPictures = Environment.GetEnvironmentVariable("OVERLAYNET_SCREENSHOTS") == "1";
    private readonly List<string> _misfits = [];

    [Fact]
    public void Every_view_fits_while_a_shop_is_healthy_and_during_an_outage()
    {
        using var cluster = Cluster.Start(3);
        var node = cluster.Nodes[0];
        using var upstream = BackgroundProcess.In(cluster.Outside, "dnsmasq", "--no-daemon", "--conf-file=/dev/null", "--no-resolv",
            "--no-hosts", "--bind-interfaces", $"--listen-address={Cluster.OutsideAddress}", "--address=/#/").Says("started");
        var service = StartShop(cluster);
        using var ui = PageTests.Start(node, out var address, "--allow-changes");
        using var browser = new Browser(node.Netns);
        browser.Open(address);
        browser.Until(".tiles", "^Nodes3.*all ok.*Services4.*all ok.*Floating VIPs1.*all ok$");
        browser.Until("main", "Checks finished");
        Assert.Equal("tiles", browser.Evaluate("document.querySelector('main h1 + *').className"));
        Look(browser, "healthy", service, ("nodes", Laptop, "overview"), ("service", Laptop, "service"));

        node.Cli("service", "update", "--label-add", $"checksum={new string('0', 300)}", "app");
        CutOff(cluster.Nodes[2]);
        Show(browser, "nodes");
        browser.Until(".tiles", "^Nodes3.*1 down.*Services4.*degraded.*Floating VIPs1");
        Look(browser, "node-down", service, ("vips", Laptop, "vips"), ("nodes", Phone, "phone"));

        Show(browser, "services");
        browser.Click("td summary");
        node.Cli("service", "create", "--network", "shop", "search");
        browser.Until("tr", "search");
        browser.Until("td details[open]", "0{300}");
        CutOff(cluster.Nodes[1]);
        browser.Until("#trouble", "stale");
        Look(browser, "no-majority", service);
        Show(browser, "nodes");
        Assert.Equal("0", browser.Evaluate("document.querySelectorAll('.tile-good').length"));

        Assert.True(_misfits.Count == 0, string.Join('\n', _misfits));
        Assert.Empty(browser.Errors);
    }

    [Fact]
    public void The_matrix_of_100_nodes_is_readable_and_true_of_every_pair()
    {
        using var cluster = Cluster.Start(1);
        using var ui = PageTests.Start(cluster.Nodes[0], out var address);
        using var browser = new Browser(cluster.Nodes[0].Netns);
        browser.Open(address);
        Show(browser, "reachability");

        ShowMatrix(browser, "false");
        browser.Until(".matrix tbody", "^Group 1 .100.nodes.·$");

        // One node is cut off, a rack of ten has a small MTU, one path is broken in one direction, and two nodes do not report.
        ShowMatrix(browser, "a == 37 || b == 37 || a == 5 && b == 64 ? 'down' : a > 90 != b > 90 && 'smallPackets'", silent: "[12, 13]");
        browser.Until(".matrix [aria-label='node5 to node64: unreachable (VXLAN)']", "✖");
        browser.Until(".matrix [aria-label='node64 to node5: no fault reported']", "·");
        browser.Until("main", "98 of 100 nodes report");
        Assert.Equal("6", browser.Evaluate("document.querySelectorAll('.matrix tbody tr').length"));
        Assert.Equal("", browser.Evaluate(WrongCells));
        Measure(browser, "100-nodes", "reachability");
        Assert.True(_misfits.Count == 0, string.Join('\n', _misfits));

        // No two nodes are alike, so the matrix scrolls in its own frame, and keeps its names in sight.
        ShowMatrix(browser, "b == a % 100 + 1 && 'down'");
        browser.Until(".matrix tbody tr:nth-child(100)");
        Assert.Equal("", browser.Evaluate(WrongCells));
        foreach (var width in new[] { Phone, Laptop })
        {
            browser.Resize(width, dark: false);
            browser.Evaluate("document.querySelector('.matrix').scrollTo(1000, 1000)");
            Assert.Equal("true", browser.Evaluate("""
                (frame => document.documentElement.scrollWidth <= innerWidth && frame.scrollLeft > 0 && frame.scrollTop > 0
                  && frame.querySelector('td').offsetWidth >= 24
                  && frame.querySelector('[scope=row]').getBoundingClientRect().left >= frame.getBoundingClientRect().left
                  && frame.querySelector('[scope=col]').getBoundingClientRect().top >= frame.getBoundingClientRect().top
                )(document.querySelector('.matrix'))
                """));
            if (WritesPictures)
                Picture(browser, width, $"100-different-nodes-reachability-{width}", inManual: null);
        }
        Assert.Empty(browser.Errors);
    }

    /// <param name="fault">A JavaScript expression: the state of the path from node number a to b, or false.</param>
    /// <param name="silent">The numbers of the nodes that do not report.</param>
    private static void ShowMatrix(Browser browser, string fault, string silent = "[]")
    {
        browser.Evaluate($"void (window.stateOf = (a, b) => {silent}.includes(a) ? 'unknown' : a != b && ({fault}))");
        browser.Mock("v1/reachability", """
            () => Array.from({ length: 100 }, (_, index) => index + 1).map((a, _, all) => ({
              node: `node${a}`, reports: stateOf(a, a) != 'unknown',
              brokenPaths: all.map(b => ({ node: `node${b}`, encrypted: false, state: stateOf(a, b) }))
                .filter(({ state }) => state && state != 'unknown') }))
            """);
    }

    /// <returns>The ID of the service "app".</returns>
    private static string StartShop(Cluster cluster)
    {
        var node = cluster.Nodes[0];
        node.Cli("node", "promote", "--wait", "node2", "node3");
        node.Cli("network", "create", "--subnet", "10.10.0.0/24", "--subnet6", "fd00:10::/64", "shop");
        foreach (var (name, replicas) in new[] { ("db", 1), ("cache", 1), ("app", 3), ("proxy", 2) })
        {
            node.Cli("service", "create", "--network", "shop", "--port", "80", "--health", "tcp", "--health-interval", "1s", name);
            foreach (var host in cluster.Nodes.Take(replicas))
            {
                var backend = cluster.AddBackend($"{name}-{host.Index}", host, "shop", name);
                if (name == "proxy")
                    backend.Start(Tree.Library("steady_client.py"), "http://app/", "0.1").Says("running");
            }
            node.Cli("service", "wait", "--healthy", $"{replicas}", name);
        }
        node.Cli("floating-vip", "create", "--address", "192.0.2.100/24", "--vrid", "51", "--interface", "eth0", "--service", "proxy",
            "--port", "80", "--priority", "node3=150", "--priority", "node2=100", "--priority", "node1=50", "front");
        return (string)node.CliJson("service", "inspect", "app")[0]!["id"]!;
    }

    private static void CutOff(ClusterNode node) => Commands.In(node.Netns, "ip", "link", "set", "eth0", "down").Succeeded();

    private static void Show(Browser browser, string view)
    {
        browser.Evaluate($"location.hash = '{view}'");
        browser.Until($"nav [aria-current][href='#{view.Split('/')[0]}']");
    }

    private void Look(Browser browser, string moment, string service, params (string View, int Width, string Name)[] pictures)
    {
        foreach (var view in Views.Append("service"))
        {
            Show(browser, view == "service" ? $"services/{service}" : view);
            if (view == "service")
            {
                browser.Until("polyline[points*=' ']");
                browser.Evaluate("document.querySelector('select').selectedIndex = [...document.querySelectorAll('option')]" +
                    ".findIndex(option => option.text == 'proxy-1')");
                browser.Click("#trace");
                browser.Until(".hop");
            }
            if (view == "reachability")
                browser.Until(".matrix");
            Measure(browser, moment, view, pictures);
        }
    }

    private void Measure(Browser browser, string moment, string view, params (string View, int Width, string Name)[] pictures)
    {
        foreach (var width in new[] { Phone, Laptop })
        {
            browser.Resize(width, dark: false);
            if (browser.Evaluate(Misfits) is { Length: > 0 } found)
                _misfits.Add($"{moment}, {view}, {width} pixels:\n{found}");
            if (WritesPictures)
                Picture(browser, width, $"{moment}-{view}-{width}", Array.Find(pictures, one => (one.View, one.Width) == (view, width)).Name);
        }
    }

    private static void Picture(Browser browser, int width, string name, string? inManual)
    {
        browser.Resize(width, dark: false, height: int.Parse(browser.Evaluate("document.body.scrollHeight")) + 1);
        var picture = browser.Screenshot();
        File.WriteAllBytes($"{Directory.CreateDirectory($"{Tree.Root}/out/tests/screenshots").FullName}/{name}.png", picture);
        if (inManual is not null)
            File.WriteAllBytes($"{Tree.Root}/docs/images/{inManual}.png", picture);
    }
}
