using System.Text.RegularExpressions;
using OverlayNet.TestHarness;

namespace OverlayNet.ClusterTests.Dns;

/// <summary>HAProxy and nginx, with the configurations in docs/reference/dns.md, follow a service from 1 to 60 backends and back.</summary>
public sealed class ProxyTests(ITestOutputHelper output)
{
    private const int MaxBackends = 60;

    [Fact]
    public void Proxies_use_every_backend_and_no_request_fails()
    {
        using var cluster = Cluster.Start(2);
        var manager = cluster.Nodes[0];
        manager.Cli("network", "create", "app");
        manager.Cli("service", "create", "--network", "app", "--endpoint-mode", "dnsrr", "--all-addresses", "--port", "80", "--health",
            "tcp", "--health-interval", "1s", "pool");
        var backends = new List<Container> { Backend(cluster, 0) };
        manager.Cli("service", "wait", "pool");
        var haproxy = Recipe("haproxy");
        List<Container> proxies =
        [
            Proxy(cluster, "by-address", haproxy, "haproxy", "-db", "-f"),
            Proxy(cluster, "by-srv", haproxy.Replace(" pool:80 ", " _http._tcp.pool ", StringComparison.Ordinal), "haproxy", "-db", "-f"),
            Proxy(cluster, "nginx", NginxMain(cluster.Directory, Recipe("nginx")), "nginx", "-e", "stderr", "-c"),
        ];
        AwaitBackends(proxies, backends);
        var clients = proxies.ConvertAll(proxy =>
            new SteadyClient(proxy.Start(Tree.Library("steady_client.py"), "http://127.0.0.1:8080/", "0.02").Says("running")));

        foreach (var size in (int[])[20, 25, MaxBackends, 25, 1])
        {
            while (backends.Count < size)
                backends.Add(Backend(cluster, backends.Count));
            var leaving = backends[size..];
            backends = backends[..size];
            leaving.ForEach(backend => manager.Cli("endpoint", "set-weight", backend.Name, "0"));
            AwaitBackends(proxies, backends);
            leaving.ForEach(backend => backend.Remove());
        }

        foreach (var (proxy, fared) in proxies.Zip(clients.Select(client => client.Finish())))
        {
            output.WriteLine($"{proxy.Name}: {fared.Failed} of {fared.Ok} requests failed");
            Assert.Empty(fared.Errors);
            // An error page counts as an answer, from a backend with another name.
            Assert.All(fared.Backends.Keys, name => Assert.Matches("^web[0-9]+$", name));
        }
    }

    private static string Recipe(string language) =>
        Regex.Match(File.ReadAllText(Path.Combine(Tree.Root, "docs/reference/dns.md")), $"```{language}\n(.*?)```", RegexOptions.Singleline)
            .Groups[1].Value;

    private static string NginxMain(string directory, string server) => $$"""
        daemon off; master_process off; pid {{directory}}/nginx.pid; error_log stderr;
        events {}
        http {
            access_log off;
            {{string.Concat("client_body proxy fastcgi uwsgi scgi".Split(' ').Select(kind => $"{kind}_temp_path {directory}/{kind};"))}}
            {{server}}
        }
        """;

    private static Container Backend(Cluster cluster, int number)
    {
        var backend = cluster.Attach($"web{Cluster.Number(number)}", cluster.Nodes[number % 2], "app", "pool");
        var root = Directory.CreateDirectory(Path.Combine(cluster.Directory, backend.Name)).FullName;
        File.WriteAllText(Path.Combine(root, "index.html"), backend.Name + "\n");
        backend.Start("busybox", "httpd", "-f", "-h", root);
        return backend;
    }

    private static Container Proxy(Cluster cluster, string name, string configuration, string program, params string[] arguments)
    {
        var proxy = cluster.Attach(name, cluster.Nodes[1], "app");
        var path = Path.Combine(cluster.Directory, $"{name}.conf");
        File.WriteAllText(path, configuration + "\n");
        var process = proxy.Start($"/usr/sbin/{program}", [.. arguments, path]);
        Wait.Until($"{name} answers", () => proxy.Exec("curl", "-sf", "-m", "5", "http://127.0.0.1:8080/").Code == 0, seen: () =>
            process.Output);
        return proxy;
    }

    /// <summary>nginx picks at random, so it needs many requests to show a backend, or that one is gone.</summary>
    private static void AwaitBackends(List<Container> proxies, List<Container> backends) => proxies.ForEach(proxy =>
    {
        var seen = new HashSet<string>();
        Wait.Until($"{proxy.Name} uses exactly {backends.Count} backends",
            () => (seen = [.. proxy.Ask("http://127.0.0.1:8080/", 600)]).SetEquals(backends.Select(backend => backend.Name)),
            TimeSpan.FromMinutes(2), () => string.Join(' ', seen));
    });
}
