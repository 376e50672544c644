using OverlayNet.TestHarness;

namespace OverlayNet.ClusterTests.Consul;

/// <summary>Read-only tokens, at the host's listener and in containers.</summary>
public sealed class CatalogTokenTests
{
    private const string Resolver = "169.254.53.53";

    private static readonly string[] Writes =
    [
        "service/register", "service/deregister/db", "service/maintenance/db?enable=true", "maintenance?enable=true", "check/register",
        "check/deregister/service:db", "check/update/service:db", "check/pass/service:db", "check/warn/service:db", "check/fail/service:db",
    ];

    [Fact]
    public void A_container_reads_only_with_a_token_and_only_what_that_allows()
    {
        using var cluster = Cluster.Start(2);
        var (manager, worker) = (cluster.Nodes[0], cluster.Nodes[1]);
        manager.Cli("network", "create", "--internal", "--subnet", "10.7.0.0/24", "--subnet6", "fd00:7::/64", "edge");
        manager.Cli("network", "create", "private");
        manager.Cli("service", "create", "--network", "edge", "--port", "80", "web");
        manager.Cli("service", "create", "--network", "private", "--port", "5432", "db");
        var web = cluster.Attach("web1", manager, "edge", "web");
        var token = manager.Cli("catalog-token", "create", "--network", "edge", "proxy").Text;
        var proxy = new ConsulClient(cluster.Attach("proxy", worker, "edge").Netns, Resolver, token);

        Wait.Until("the API answers", () => proxy.Send("GET", "agent/self").Status == 200);
        Assert.All([Resolver, "[fd6f:7665:726c:53::53]", "10.7.0.1"],
            host => Assert.Equal($"{web.EndpointId}:80", (proxy with { Host = host }).Instances("web")));
        Assert.Equal(["consul", "web"], proxy.Get("catalog/services").AsObject().Select(service => service.Key));
        Assert.All([null, "s3cret", token[..^1]],
            wrong => Assert.Equal(403, (proxy with { Token = wrong }).Send("GET", "agent/self").Status));
        Assert.Contains("because the token is missing", worker.TryCli("doctor", "--quick").Output, StringComparison.Ordinal);
        Assert.DoesNotContain(token, manager.Cli("catalog-token", "ls", "--json").Output + manager.Get("/v1/snapshot") + manager.Log);
        Assert.Matches("proxy +edge", worker.Cli("catalog-token", "ls").Output);
        Assert.All([["create", "proxy"], ["create", "--network", "absent", "other"], ["create", "Bad Name"], new[] { "revoke", "absent" }],
            arguments => Assert.Contains("remedy: ", manager.TryCli(["catalog-token", .. arguments]).Error, StringComparison.Ordinal));
        Assert.Contains("on a manager", worker.TryCli("catalog-token", "create", "other").Error, StringComparison.Ordinal);

        manager.Kill();
        worker.Kill();
        worker.Start();
        Wait.Until("the API answers without a manager", () => proxy.Send("GET", "health/service/web") is (200, not "[]"));

        manager.Start();
        string Sockets() => Commands.AsRootIn(worker.NetworkNamespace("edge"), "ss", "-Hlt", "sport = :8500").Text;
        Assert.NotEqual("", Sockets());
        worker.Cli("detach", "proxy");
        Wait.Until("the sockets have gone with the node's last container", () => Sockets() == "");
    }

    [Fact]
    public void A_token_never_writes_and_its_revocation_ends_blocking_queries_and_outlasts_a_restore()
    {
        using var cluster = Cluster.Start(1, 4, ConsulClient.Settings);
        var (node, backup) = (cluster.Nodes[0], $"{cluster.Directory}/backup");
        node.Cli("network", "create", "app");
        var (local, token) = (new ConsulClient(node.Netns), node.Cli("catalog-token", "create", "reader").Text);
        ConsulClient[] readers = [local with { Token = token }, new(cluster.Attach("proxy", node, "app").Netns, Resolver, token)];
        local.Register("{'Name':'db','Port':5432,'Check':{'TTL':'10m'}}");
        node.Cli("backup", "--output", backup);
        Wait.Until("the API answers", () => readers[1].Send("GET", "agent/self").Status == 200);

        foreach (var reader in readers)
        {
            Assert.Equal("db:5432", reader.Instances("db"));
            Assert.All(Writes,
                path => Assert.Equal((403, "Permission denied: the token is read-only"), reader.Send("PUT", $"agent/{path}")));
        }

        var queries = readers.SelectMany(_ => (string[])["health/service/db", "kv/a"], Block).ToList();
        node.Cli("catalog-token", "revoke", "reader");
        Assert.All(queries, query => query.Says("the token reader is revoked"));
        queries.ForEach(query => query.Dispose());
        Assert.Contains("because the token reader is revoked", node.TryCli("doctor", "--quick").Output, StringComparison.Ordinal);

        Assert.Contains("stays revoked", node.Cli("restore", "--force", backup).Output, StringComparison.Ordinal);
        Assert.All(readers, reader => Assert.Equal(403, reader.Send("GET", "agent/self").Status));
        Assert.Empty(node.Cli("catalog-token", "ls", "--quiet").Lines);
        Assert.Equal("db:5432", local.Instances("db"));
    }

    [Fact]
    public void Unrelated_services_of_one_name_are_reported_until_one_is_left_out()
    {
        using var cluster = Cluster.Start(1, 4, ConsulClient.Settings);
        var (node, agent) = (cluster.Nodes[0], new ConsulClient(cluster.Nodes[0].Netns));
        node.Cli("network", "create", "blog");
        agent.Register("{'Name':'redis','Address':'192.0.2.31','Port':6379}");

        var warning = node.Cli("service", "create", "--network", "blog", "--port", "6379", "redis").Error;
        cluster.Attach("cache", node, "blog", "redis");
        Assert.Contains("lists unrelated servers as redis", node.TryCli("doctor", "--quick").Output, StringComparison.Ordinal);

        node.Cli(warning.Split('\'')[1].Split(' ')[1..]);
        Wait.Until("only the registered server is listed", () => agent.Dig("redis.service.consul") == "192.0.2.31");
        Assert.DoesNotContain("unrelated", node.TryCli("doctor", "--quick").Output, StringComparison.Ordinal);
    }

    /// <summary>Returns when the query has been sent.</summary>
    private static BackgroundProcess Block(ConsulClient client, string path)
    {
        string[] options = ["-s", "-H", $"X-Consul-Token: {client.Token}"];
        var url = $"http://{client.Host}:8500/v1/{path}";
        var index = Commands.In(client.Netns, "curl", [.. options, "-o", "/dev/null", "-w", "%header{X-Consul-Index}", url]).Text;
        return BackgroundProcess.In(client.Netns, "curl", [.. options, "-v", "-w", "\n", $"{url}?index={index}&wait=10m"]).Says("> GET");
    }
}
