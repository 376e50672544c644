using System.Net;
using System.Text.Json;
using OverlayNet.Contracts;

namespace OverlayNet.UnitTests.Tools.Import;

/// <summary><c>apply</c> accepts the output of every import.</summary>
public sealed class ImportPropertyTests : ImportFixture
{
    private const int Rounds = 40;

    private static readonly string[] Projects = ["shop", "my_app", "my-app", "my", "tasks", "7", new('p', 70)],
        Names = ["web", "Web", "db", "my.db", "my-db", "my_db", "tasks", "1", "0x1f", "_x", "shop_web", "no", new('s', 64)],
        Keys = ["default", "back", "Back", "app-back", "proxy", "x.y", "x_y"],
        Subnets = ["10.96.0.0/24", "10.5.0.0/16", "10.5.1.0/24", "172.17.0.0/24", "10.6.0.1/24", "10.7.0.0/30", "fd00:1::/64", "fe80::/64"],
        Ports = ["80:80", "80:81", "81:80", "80:80/udp", "127.0.0.1:80:80", "127.0.0.1:5432:5432", "[::1]:82:80", "53:53/udp", "80",
            "90-91:90-91", "90:90", "[::]:81:80", "83:83/sctp"],
        Texts = ["", "true", "a: b", "#", "0xff", "010", "$$x", "~", "a,b", "\u0080\n", "x=y", "--", "<<", ApplyRequest.SetLabel];

    private Random _random = null!;

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    public async Task Generated_projects_and_stacks_are_accepted_and_leave_each_other_alone(int seed)
    {
        _random = new Random(seed);
        for (var round = 0; round < Rounds; round++)
        {
            ResetRegistry();
            foreach (var project in Some(Projects, 3))
            {
                var isCompose = _random.Next(3) > 0;
                var input = JsonSerializer.Serialize(isCompose ? ComposeFile(project) : SwarmDump(project));
                string[] arguments = [isCompose ? "compose" : "swarm", Write("input.json", input)];
                var (written, _) = await Import(arguments);

                Assert.All((await Apply(written)).Changes, change => Assert.True(change.Before is null, $"{input}\n{written}"));
                Assert.True((await Apply((await Import(arguments)).Output)).Changes.Count == 0, $"{input}\n{written}");
            }
            Assert.All(Registry.Current.Services.Values, service => Assert.True(service.Health is null
                && (service.ForwardsEveryPort() || service.EndpointMode == EndpointMode.Dnsrr)
                && service.Ports.All(port => port.Published is not (82 or 5432)
                    || (port.On is { } on && IPAddress.IsLoopback(on.BaseAddress)))));
        }
    }

    [Fact]
    public async Task The_samples_of_keepalived_are_accepted()
    {
        var imported = new List<(string Sample, string Written)>();
        foreach (var sample in KeepalivedImportTests.Samples())
        {
            if (await TryImport("keepalived", $"n1={sample}") is (0, var written, _))
                imported.Add((sample, written));
        }

        Assert.NotEmpty(imported);
        await Assert.AllAsync(imported, async one =>
        {
            ResetRegistry();
            await Apply(one.Written);
        });
    }

    [Theory]
    [InlineData("""service { name = "api" port = 8080 check { http = "http://localhost:8080/ready" interval = "5s" timeout = "2s" } }""")]
    [InlineData("""{"services": [{"name": "My.DB", "port": 5432, "tags": ["a", "b=c"], "check": {"tcp": "localhost:5432"}}]}""")]
    [InlineData("""{"service": {"name": "six", "address": "2001:db8::7", "port": 80, "weights": {"passing": 3}}}""")]
    [InlineData("""{"name": "a", "port": 80} {"name": "a", "port": 81, "check": {"grpc": "localhost:81/a", "interval": "1m"}}""")]
    public async Task Definitions_of_Consul_are_accepted(string text)
    {
        await Apply((await Import("consul", "--address", "198.51.100.7", Write("service.json", text))).Output);

        Assert.NotEmpty(Assert.Single(Registry.Current.Services.Values).Backends);
    }

    private object ComposeFile(string project)
    {
        var keys = Some(Keys, 3);
        return new
        {
            name = project,
            services = Some(Names, 4).ToDictionary(name => name, _ => new
            {
                networks = Some(keys, 2).ToDictionary(key => key, _ => new { aliases = Some(Names, 3).Skip(1) }),
                ports = Some(Ports, 4).Skip(1),
                expose = Some(["80", "9000", "53/udp", "1-9"], 2).Skip(1),
                healthcheck = new { test = "pg_isready" },
                deploy = new { endpoint_mode = One(["vip", "vip", "dnsrr"]), labels = Labels() },
            }),
            networks = keys.ToDictionary(key => key, key => key == "proxy"
                ? One<object>([new { external = true }, new { name = "proxy" }, new { name = "default" }, new { name = "a_b" },
                    new { name = "a-b" }])
                : new
                {
                    @internal = _random.Next(4) == 0,
                    enable_ipv6 = One<bool?>([null, null, true, false]),
                    ipam = new { config = Some(Subnets, 3).Skip(1).Select(subnet => new { subnet }) },
                    labels = Labels(),
                }),
        };
    }

    private object SwarmDump(string stack)
    {
        var keys = Some(Keys, 3);
        var networks = keys.Select(key => (object)new
        {
            Id = key,
            Name = key == "proxy" ? key : $"{stack}_{key}",
            Driver = "overlay",
            Internal = key != "proxy" && _random.Next(3) == 0,
            IPAM = new { Config = Some(Subnets, 2).Select(subnet => new { Subnet = subnet }) },
            Labels = Labels(key == "proxy" ? null : stack),
        });
        var services = Some(Names, 4).Select(name => new
        {
            Spec = new
            {
                Name = $"{stack}_{name}",
                Labels = Labels(stack),
                TaskTemplate = new { Networks = Some(keys, 2).Select(key => new { Target = key, Aliases = Some(Names, 2).Append(name) }) },
                EndpointSpec = new
                {
                    Mode = One(["vip", "vip", "dnsrr"]),
                    Ports = Some([0, 53, 80, 81, 90], 3).Skip(1).Select(port => new
                    {
                        PublishedPort = port,
                        TargetPort = One([80, 81]),
                        Protocol = One(["tcp", "udp", "sctp"]),
                        PublishMode = One(["ingress", "host"]),
                    }),
                },
            },
        });
        return networks.Concat(services).ToList();
    }

    private Dictionary<string, string> Labels(string? stack = null)
    {
        var labels = Some(Texts, 3).ToDictionary(key => key, _ => One(Texts));
        if (stack is not null)
            labels["com.docker.stack.namespace"] = stack;
        return labels;
    }

    private T One<T>(T[] values) => values[_random.Next(values.Length)];

    /// <summary>At least one value, and none twice.</summary>
    private T[] Some<T>(T[] values, int max) => [.. values.OrderBy(_ => _random.Next()).Take(1 + _random.Next(max))];
}
