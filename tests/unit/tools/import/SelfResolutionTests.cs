namespace OverlayNet.UnitTests.Tools.Import;

/// <summary>A Compose service that uses its own name as a host.</summary>
public sealed class SelfResolutionTests : ImportFixture
{
    private const string HostName = "hostname: \"db\"", ExtraHost = "extra_hosts: [\"db:0.0.0.0\"]";

    [Theory]
    [InlineData("healthcheck: {test: [CMD, mysqladmin, ping, -h, db]}")]
    [InlineData("healthcheck: {test: 'mysql -hdb -p${SECRET_OF_TESTS:?}'}")]
    [InlineData("healthcheck: {test: 'pg_isready --host db'}")]
    [InlineData("healthcheck: {test: 'wget http://DB/ready'}")]
    [InlineData("healthcheck: {test: 'curl -f db/ready'}")]
    [InlineData("healthcheck: {test: 'nc -z db 5432'}")]
    [InlineData("healthcheck: {test: 'echo > /dev/tcp/db/5432'}")]
    [InlineData("command: 'mongod --bind_ip localhost,db'")]
    [InlineData("entrypoint: [serve, 'db:$$PORT']")]
    [InlineData("environment: {LISTENERS: 'A://:1,PLAINTEXT://db:9092'}")]
    [InlineData("environment: ['PGHOST=${UNSET_BY_TESTS:-db}', OTHER]")]
    [InlineData("environment: {DSN: 'postgres://me:secret@db/shop'}")]
    [InlineData("env_file: db.env")]
    [InlineData("env_file: [absent.env, {path: db.env}]")]
    [InlineData("extends: {file: base/base.yaml, service: base}")]
    public async Task It_becomes_the_host_name(string settings)
    {
        Write("shop/db.env", "DB_HOST=db");
        Write("shop/base/base.yaml", "services: {base: {env_file: base.env}}");
        Write("shop/base/base.env", "DB_HOST=db");

        Assert.Equal([HostName], await Added($"db: {{{settings}}}"));
    }

    [Theory]
    [InlineData("db: {command: db -c x, healthcheck: {test: 'pg_isready -U db -d db'}, environment: {POSTGRES_USER: db}}")]
    [InlineData("db: {environment: {A: 'db://db:1@other/db', B: 'http://db.example.com', C: 'my-db:80', D: '${UNSET_BY_TESTS}'}}")]
    [InlineData("db: {}, web: {environment: {DB_HOST: db}}")]
    [InlineData("db: {command: 'serve db:80', hostname: db}")]
    [InlineData("db: {command: 'serve db:80', extra_hosts: ['db=192.0.2.1']}")]
    [InlineData("db: {command: 'serve db:80', extra_hosts: {db: [192.0.2.1]}}")]
    [InlineData("db: {extends: base, command: [serve]}, base: {command: [serve, 'db:80']}")]
    [InlineData("db: {extends: base, environment: [DB_HOST=other]}, base: {environment: {DB_HOST: db}}")]
    public async Task Other_uses_of_the_word_and_names_that_are_mapped_already_change_nothing(string services) =>
        Assert.Empty(await Added(services));

    [Theory]
    [InlineData("hostname: box", ExtraHost)]
    [InlineData("uts: host", ExtraHost)]
    [InlineData("scale: 2", ExtraHost)]
    [InlineData("deploy: {replicas: 2}", ExtraHost)]
    [InlineData("networks: {default: {aliases: [sql, unused]}}, environment: {PGHOST: sql}",
        "extra_hosts: [\"db:0.0.0.0\", \"sql:0.0.0.0\"]")]
    public async Task Where_a_host_name_cannot_serve_it_becomes_an_extra_host(string settings, string expected) =>
        Assert.Equal([expected], await Added($"db: {{command: 'serve db:80', {settings}}}"));

    [Fact]
    public async Task A_service_in_the_same_network_namespace_counts() =>
        Assert.Equal([HostName], await Added("db: {}, exporter: {network_mode: 'service:db', command: 'serve db:9100'}"));

    /// <summary>The override file's settings for /etc/hosts. There is a note if and only if there are any.</summary>
    private async Task<List<string>> Added(string services)
    {
        var (_, notes) = await Import("compose", Write("shop/compose.yaml", $"services: {{{services}}}"),
            "--override", PathOf("shop/compose.override.yaml"));
        var added = File.ReadLines(PathOf("shop/compose.override.yaml")).Select(line => line.Trim())
            .Where(line => line.Split(':')[0] is "hostname" or "extra_hosts").ToList();
        Assert.Equal(added.Count > 0, notes.Contains("uses its own name", StringComparison.Ordinal));
        Assert.DoesNotContain("variable", notes, StringComparison.Ordinal);
        return added;
    }
}
