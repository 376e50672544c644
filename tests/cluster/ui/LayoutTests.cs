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

    private static readonly string[] Views = ["nodes", "services", "networks", "vips", "sites", "events", "capture"];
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
            foreach (var width in new[] { Phone, Laptop })
            {
                browser.Resize(width, dark: false);
                if (browser.Evaluate(Misfits) is { Length: > 0 } found)
                    _misfits.Add($"{moment}, {view}, {width} pixels:\n{found}");
                if (WritesPictures)
                    Picture(browser, width, $"{moment}-{view}-{width}", Array.Find(pictures, one => (one.View, one.Width) == (view, width)).Name);
            }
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
