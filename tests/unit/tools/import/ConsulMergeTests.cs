using OverlayNet.Daemon.Consul;

namespace OverlayNet.UnitTests.Tools.Import;

/// <summary>Consul definitions of several hosts, imported and applied in turn or together.</summary>
public sealed class ConsulMergeTests : ImportFixture
{
    private const string Http = "check { http = \"http://localhost:80/a,b%20\" interval = \"10s\" }";

    private IEnumerable<string> Pools => Registry.Current.Services.Values.OrderBy(service => service.Name)
        .Select(service => $"{service.Name}:{string.Concat(service.Backends.Select(backend => backend.Host[^1]))}");

    [Theory]
    [InlineData("v1", "v1", "db:12")]
    [InlineData("primary", "replica", "db-primary:1", "db-replica:2")]
    [InlineData("rw", "ro", "db:1", "db-ro:2")]
    [InlineData("a.b", "a-b", "db:1", "db-a-b:2")]
    public async Task Only_instances_with_the_same_tags_share_a_service(string first, string second, params string[] expected)
    {
        var (one, two) = (await Host(1, first), await Host(2, second));
        foreach (var files in new string[][] { [one, two, one], [$"{one}---\n{two}"] })
        {
            ResetRegistry();
            foreach (var file in files)
                await Apply(file);

            Assert.Equal(expected, Pools);
            Assert.Equal([$"db/1 {first} 1", $"db/2 {second} 2"], new ConsulCatalog(Registry.Current).Flat("db", [])
                .Select(instance => $"{instance.ServiceID} {Assert.Single(instance.ServiceTags)} {instance.ServiceMeta["host"]}"));
        }
    }

    [Fact]
    public async Task An_IPv4_host_can_follow_an_IPv6_host()
    {
        await Apply(await Host(1, "v1", "address = \"2001:db8::1\""));
        await Apply(await Host(2, "v1"));

        Assert.Equal(["db:12"], Pools);
    }

    [Fact]
    public async Task Equal_IDs_of_two_hosts_behind_one_address_add_up()
    {
        foreach (var host in new[] { 1, 2, 1 })
            await Apply(await Host(host, "v1", $"id = \"db\" address = \"198.51.100.9\" port = 8{host}"));

        Assert.Equal(["db:99"], Pools);
    }

    [Fact]
    public async Task A_service_keeps_its_role_through_a_failover_and_a_check_keeps_Consuls_timeout()
    {
        await Apply(await Host(1, "rw"));
        await Apply(await Host(1, "ro"));
        await Apply(await Host(2, "rw", Http.Replace("10s", "2s")));

        Assert.Equal(["db:2", "db-ro:1"], Pools);
        var check = Registry.Current.Externals.SelectMany(backend => backend.Checks).Single().Check;
        Assert.Equal((2000, 10_000, "200-399,429"), (check.IntervalMs, check.TimeoutMs, check.Status));
    }

    [Fact]
    public async Task An_instance_is_known_by_its_host_and_ID_in_either_family()
    {
        await Apply(await Host(1, "blue"));
        await Apply(await Host(1, "blue", "port = 81"));
        await Apply(await Host(1, "admin", "port = 81 id = \"other\""));
        await Apply(await Host(2, "blue", "address = \"2001:db8::2\""));

        Assert.Equal(["db/1:81", "other:81", "db/2:80"],
            new ConsulCatalog(Registry.Current).Flat("db", []).Select(one => $"{one.ServiceID}:{one.ServicePort}"));
    }

    [Fact]
    public async Task A_promoted_replica_leaves_its_old_service()
    {
        await Apply($"{await Host(1, "replica")}---\n{await Host(2, "replica")}");
        await Apply(await Host(2, "primary"));

        Assert.Equal(["db-primary:2", "db-replica:1"], Pools);
    }

    [Fact]
    public async Task Each_instance_keeps_its_own_check_and_applying_again_changes_nothing()
    {
        string[] files = [await Host(1, "v1", Http), await Host(2, "v1", "check { tcp = \"localhost:81\" }"), await Host(3, "v1")];
        foreach (var file in files)
            await Apply(file);
        var service = Assert.Single(Registry.Current.Services.Values);
        foreach (var file in files)
            await Apply(file);

        Assert.Same(service, Registry.Current.Services[service.Id]);
        Assert.Null(service.Health);
        Assert.Equal(["http:/a,b%20", "tcp:81", null], service.Backends.Select(backend => backend.Checks?.Single().Words[0]));
    }

    [Fact]
    public async Task A_separate_check_belongs_to_the_instance_on_its_own_host()
    {
        var (service, check) = (Write("db.hcl", "service { name = \"db\" port = 80 }"),
            Write("check.hcl", "check { name = \"role\" service_id = \"db\" tcp = \"localhost:81\" }"));

        await Apply((await Import("consul", $"198.51.100.2={check}", $"198.51.100.1={service}", $"198.51.100.2={service}")).Output);

        Assert.Equal(["service:db passing", "role critical"],
            new ConsulCatalog(Registry.Current).ChecksOf("db").Select(one => $"{one.CheckID} {one.Status}"));
    }

    private async Task<string> Host(int n, string tag, string more = "") => (await Import("consul", "--address", $"198.51.100.{n}",
        Write("db.hcl", $$"""service { name = "db" id = "db/{{n}}" port = 80 tags = ["{{tag}}"] meta { host = "{{n}}" } {{more}} }""")))
        .Output;
}
