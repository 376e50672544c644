using OverlayNet.TestHarness;

namespace OverlayNet.ClusterTests.Readable;

/// <summary>A query that would be ignored is refused, whichever listener receives it.</summary>
[Collection(ReadableClusterTests.Name)]
public sealed class QueryParameterTests(ReadableCluster readable)
{
    [Fact]
    public void A_worker_refuses_an_unknown_parameter_on_its_own_and_on_forwarded_routes()
    {
        var backend = readable.Backends.First(one => one.Node != readable.Manager);
        foreach (var (method, path) in new[] { ("DELETE", $"/v1/endpoints/{backend.Name}"), ("POST", "/v1/leave") })
        {
            var answer = Commands.Run("curl", "-s", "--unix-socket", backend.Node.Socket, "-X", method,
                $"http://localhost{path}?dry-run=true");
            Assert.Contains("unknown-parameter", answer.Output, StringComparison.Ordinal);
        }
        readable.Manager.Cli("endpoint", "inspect", backend.Name);
    }

    [Fact]
    public void A_path_probe_refuses_an_unknown_address_family()
    {
        var answer = Commands.Run("curl", "-s", "--unix-socket", readable.Manager.Socket,
            $"http://localhost/v1/nodes/node2/path?network={ReadableCluster.Network}&family=5");
        Assert.Contains("give 4 or 6", answer.Output, StringComparison.Ordinal);
    }

    [Fact]
    public void Consul_writes_accept_the_options_of_its_clients_and_refuse_a_dry_run()
    {
        var manager = readable.Manager;
        using var container = readable.Cluster.Attach("queried1", manager, ReadableCluster.Network);
        ConsulAnswer Put(string path, string body = "") => readable.Consul(manager, $"/v1/agent/service/{path}", "-X", "PUT", "-d", body);
        int ReadStatus() => readable.Consul(manager, "/v1/agent/service/queried?stale&unknown=1").Status;
        try
        {
            var registration = $$"""{"Name":"queried","Address":"{{container.Address}}","Port":80}""";
            Assert.Equal(200, Put("register?replace-existing-checks=true&token=", registration).Status);

            Assert.All(["dry-run", "dry_run=true", "dc=dc1&dryRun=1"],
                query => Assert.Equal(400, Put($"deregister/queried?{query}").Status));
            Assert.Equal(200, ReadStatus());

            Assert.Equal(200, Put("deregister/queried?dc=dc1&stale&wait=100ms&index=1&token=x").Status);
            Assert.Equal(404, ReadStatus());
        }
        finally
        {
            container.Remove();
            manager.TryCli("service", "rm", "--force", "queried");
        }
    }
}
