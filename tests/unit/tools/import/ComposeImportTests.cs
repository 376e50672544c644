using OverlayNet.Contracts.Input;
using OverlayNet.Tools.Import;
using OverlayNet.Tools.Import.Compose;

namespace OverlayNet.UnitTests.Tools.Import;

/// <summary>Compose files are read as Compose reads them. ComposeDifferentialTests compares with Compose itself.</summary>
public sealed class ComposeImportTests : ImportFixture
{
    [Fact]
    public async Task A_project_becomes_networks_and_services()
    {
        Write("shop/.env", "PORT=8080\nTIER=\"front end\" # quoted\nEMPTY=\n");
        Write("shop/base.yaml",
            "services:\n  web:\n    image: nginx\n    expose: [9000]\n    deploy: {labels: {tier: base, team: \"${TEAM:-none}\"}}\n");
        var (written, notes) = await Compose(
            """
            services:
              web:
                extends: {file: base.yaml, service: web}
                networks:
                  front: {aliases: [www, web]}
                  back:
                ports:
                  - "${PORT}:80"
                  - 127.0.0.1:9443:443/tcp
                  - {target: 53, published: "5353", protocol: udp}
                deploy:
                  labels: ["tier=${TIER}"]
                healthcheck:
                  test: ["CMD", "curl", "-f", "http://localhost:80/ready"]
                  interval: 1m30s
                  retries: 3
              my_db:
                networks: [back]
                deploy: {endpoint_mode: dnsrr}
                environment: {PASSWORD: "${SECRET:?}"}
                healthcheck: {test: "pg_isready -U ${EMPTY:-postgres}"}
              agent:
                network_mode: host
            networks:
              front:
                driver: overlay
                driver_opts: {com.docker.network.driver.mtu: "1400"}
                ipam: {config: [{subnet: 10.20.0.0/24, gateway: 10.20.0.9}, {subnet: "fd00:20::/64"}]}
              back: {internal: true}
            """);

        Assert.Equal(
            """
            name: shop
            networks:
              shop-front:
                subnet: 10.20.0.0/24
                subnet6: fd00:20::/64
                gateway: 10.20.0.9
                mtu: 1400
                labels: {overlaynet.imported-from: shop_front}
              shop-back:
                internal: true
                labels: {overlaynet.imported-from: shop_back}
            services:
              - name: web
                network: shop-front
                ports: ["8080:80", "127.0.0.1:9443:443", "5353:53/udp", 9000]
                all-ports: true
                aliases: [www]
                labels: {tier: "front end", team: none}
              - name: web
                network: shop-back
                ports: [80, 443, "53/udp", 9000]
                all-ports: true
                labels: {tier: "front end", team: none}
              - name: my_db
                network: shop-back
                endpoint-mode: dnsrr
                all-addresses: true

            """, written);
        Assert.All(["127.0.0.1", "(host)"], word => Assert.Contains(word, notes, StringComparison.Ordinal));
        await Apply(written);
        Assert.All(Registry.Current.Services.Values, service => Assert.True(service.Health is null && service.ForwardsEveryPort()));
    }

    [Theory]
    [InlineData("${A}", "1")]
    [InlineData("$A-$$A", "1-$A")]
    [InlineData("${B:-x${A}y}", "x1y")]
    [InlineData("${EMPTY-x}", "")]
    [InlineData("${EMPTY:-x}", "x")]
    [InlineData("${A:+set}${B+set}", "set")]
    [InlineData("${A:-${B:?}}", "1")]
    [InlineData("100%$", "100%$")]
    [InlineData("$5", "$5")]
    public void Variables_are_put_in_as_compose_does_it(string text, string expected)
    {
        var problems = new List<Problem>();
        var variables = new ComposeVariables(new Dictionary<string, string> { ["A"] = "1", ["EMPTY"] = "" }, new Imported(), problems);

        Assert.Equal(expected, variables.In(new Place("x", 1, 1), text));
        Assert.Empty(problems);
    }

    [Theory]
    [InlineData("\"9090:8080\"", "9090:8080", null)]
    [InlineData("\"0.0.0.0:80:80\", \"[::]:80:80\"", "80:80", null)]
    [InlineData("\"3000-3002\"", "", "3000-3002")]
    [InlineData("\"9090-9091:8080-8081\"", "9090-9091:8080-8081", null)]
    [InlineData("\"[::1]:6001:6001/udp\"", "", "[::1]:6001:6001/udp")]
    [InlineData("\"::1:6001:6001\"", "", "[::1]:6001:6001")]
    [InlineData("\"127.0.0.1::80\"", "", "127.0.0.1::80")]
    [InlineData("{host_ip: 127.0.0.1, published: 81, target: 80}", "127.0.0.1:81:80", null)]
    [InlineData("\"8000-9000:80\"", "", "8000-9000:80")]
    [InlineData("\"0:80\"", "", "80")]
    [InlineData("\"53:5353/udp\"", "53:5353/udp", null)]
    [InlineData("\"192.0.2.7:80:80\", \"192.0.2.8:80:81\"", "192.0.2.7:80:80 192.0.2.8:80:81", null)]
    [InlineData("80:80/sctp", "", "80:80/sctp")]
    [InlineData("\"80:80\", {published: 81, target: 81, mode: host}", "80:80", "81:81")]
    public async Task Ports_have_all_their_forms(string ports, string moved, string? kept)
    {
        var (written, notes) = await Compose($"services: {{web: {{ports: [{ports}]}}}}");

        await Apply(written);
        Assert.Equal([$"shop-default/web {moved}".TrimEnd()], Services());
        Assert.Equal(kept is null ? [] : [kept], notes.Split("(-p ").Skip(1).Select(rest => rest.Split(')')[0]));
    }

    [Theory]
    [InlineData("'127.0.0.1:81:81'", true)]
    [InlineData("'127.0.0.1:81:81', '80:80'", false)]
    public async Task Loopback_ports_alone_open_only_on_the_hosts_of_the_containers(string ports, bool isHostMode)
    {
        var (written, notes) = await Compose($"services: {{web: {{ports: [{ports}]}}}}");

        Assert.Equal(isHostMode, written.Contains("publish-mode: host", StringComparison.Ordinal));
        Assert.Equal(!isHostMode, notes.Contains("loopback address of every node", StringComparison.Ordinal));
    }

    [Theory]
    [InlineData("{ports: [\"443:443\"], networks: [b]}", "shop-a/web 80:80 443:443", "shop-b/web 80 443")]
    [InlineData("{ports: [\"443:443\"], networks: !reset [b]}", "shop-default/web 80:80 443:443")]
    [InlineData("{ports: !reset []}", "shop-a/web")]
    [InlineData("{ports: !reset null}", "shop-a/web")]
    [InlineData("{ports: !override [\"127.0.0.1:80:80\"]}", "shop-a/web 127.0.0.1:80:80")]
    [InlineData("{ports: [{published: 80, target: 80}], networks: {a: {aliases: [www]}}}", "shop-a/web www 80:80")]
    [InlineData("{ports: , networks: !override [b]}", "shop-b/web 80:80")]
    [InlineData("!override {image: other}", "shop-default/web")]
    public async Task A_later_file_is_laid_over_the_one_before(string later, params string[] expected)
    {
        var (written, _) = await Compose("services: {web: {ports: [\"80:80\"], networks: [a]}}\nnetworks: {a: , b: }\n",
            Write("more.yaml", $"services: {{web: {later}}}\n"));

        await Apply(written);
        Assert.Equal(expected, Services());
    }

    [Theory]
    [InlineData("True", true)]
    [InlineData("yes", true)]
    [InlineData("\"${UNSET_BY_TESTS:-on}\"", true)]
    [InlineData("FALSE", false)]
    [InlineData("no", false)]
    public async Task Booleans_are_read_in_every_spelling(string word, bool expected)
    {
        await Apply((await Compose($"services: {{web: {{}}}}\nnetworks: {{default: {{internal: {word}}}}}")).Output);

        Assert.Equal(expected, Assert.Single(Registry.Current.Networks.Values).Internal);
    }

    [Theory]
    [InlineData("services: {web: {}}\nnetworks: {default: {internal: maybe}}", "'maybe' is neither true nor false")]
    [InlineData("services: {web: {networks: [a]}}", "used but not defined")]
    [InlineData("services: {web: {network_mode: host, networks: [a]}}\nnetworks: {a: }", "both network_mode and networks")]
    [InlineData("services: {web: {ports: ['${BIND_BY_TESTS:?set it}:80:80']}}", "must be set: set it")]
    [InlineData("services: {web: {ports: ['${BIND:80:80']}}", "not a valid variable reference")]
    [InlineData("services: {web: {ports: ['localhost:80:80']}}", "not a valid port mapping")]
    [InlineData("services: {web: {ports: ['80-81:80-82']}}", "not a valid port mapping")]
    [InlineData("services: {web: {ports: '80:80'}}", "a single value as 'ports'")]
    [InlineData("services: {web: {deploy: {endpoint_mode: rr}}}", "no endpoint mode 'rr'")]
    [InlineData("services: {a: {extends: b}, b: {extends: a}}", "extends itself")]
    [InlineData("services: {a: {extends: b}}", "no service 'b' to extend")]
    [InlineData("include: [compose.yaml]", "includes itself")]
    [InlineData("include: ['oci://example/app']", "no such file")]
    [InlineData("services: {web: {}}\nnetworks: {default: {ipam: {config: [{subnet: 10.1.0.0/24, gateway: 10.2.0.1}]}}}", "gateway")]
    public Task What_cannot_be_read_is_refused_with_the_reason(string text, string reason) =>
        AssertRefused(reason, "compose", Write("shop/compose.yaml", text));

    [Theory]
    [InlineData(null, null, null, null, "myshop")]
    [InlineData(null, null, null, "file", "file")]
    [InlineData(null, null, "dotenv", "file", "dotenv")]
    [InlineData(null, "variable", "dotenv", "file", "variable")]
    [InlineData("flag", "variable", "dotenv", "file", "flag")]
    public void The_project_name_has_the_precedence_of_compose(string? flag, string? variable, string? dotEnv, string? file,
        string expected)
    {
        Write("My.Shop/.env", $"COMPOSE_PROJECT_NAME={dotEnv}");
        var options = new ComposeOptions([Write("My.Shop/compose.yaml", $"name: {file}\nservices: {{}}")],
            variable is null ? [] : new Dictionary<string, string> { ["COMPOSE_PROJECT_NAME"] = variable });

        Assert.Equal(expected, ComposeProject.Load(options with { Name = flag }, new Imported(), [])!.Name);
    }

    [Theory]
    [InlineData("", null, "web")]
    [InlineData("COMPOSE_PROFILES=debug, other", null, "debugger web")]
    [InlineData("COMPOSE_PROFILES=debug", "ops", "admin web")]
    [InlineData("", "*", "admin debugger web")]
    public async Task Only_services_of_active_profiles_are_imported(string dotEnv, string? flag, string expected)
    {
        Write("shop/.env", dotEnv);
        await Apply((await Compose("services: {web: {}, debugger: {profiles: [debug]}, admin: {profiles: [x, ops]}}",
            flag is null ? [] : ["--profile", flag])).Output);

        Assert.Equal(expected, string.Join(' ', Services().Select(service => service.Split('/')[1])));
    }

    [Theory]
    [InlineData("\n")]
    [InlineData("\r\n")]
    [InlineData("\r")]
    public async Task Lines_of_an_env_file_end_in_any_style(string end)
    {
        Write("shop/.env", string.Join(end, "# ports", "OUTER=8080", "INNER='80'", "ALIAS=www", ""));
        await Apply((await Compose("services: {web: {ports: ['$OUTER:$INNER'], networks: {default: {aliases: [$ALIAS]}}}}")).Output);

        Assert.Equal(["shop-default/web www 8080:80"], Services());
        await AssertRefused("bad.env:2:1", "compose", "--env-file", Write("bad.env", $"A=1{end}B='2{end}"), PathOf("shop/compose.yaml"));
    }

    [Fact]
    public async Task Links_become_aliases_unless_two_services_want_the_name()
    {
        var (written, notes) = await Compose(
            """
            services:
              web: {links: ["db:database"], networks: {default: {aliases: [app, www.example.com]}}, container_name: site, hostname: box}
              api: {networks: {default: {aliases: [app, db]}}}
              db: {}
              vpn-client: {network_mode: "service:db"}
            """);

        await Apply(written);
        Assert.Equal(["shop-default/api", "shop-default/db database", "shop-default/web"], Services());
        Assert.All(["'app'", "'www.example.com'", "'vpn-client'"], word => Assert.Contains(word, notes, StringComparison.Ordinal));
    }

    [Fact]
    public async Task Static_addresses_are_never_assigned_automatically()
    {
        const string text = """
            services: {db: {networks: {default: {ipv4_address: 10.5.0.2}}}}
            networks: {default: {enable_ipv6: true, ipam: {config: [{subnet: 10.5.0.0/24, aux_addresses: {router: 10.5.0.200}}]}}}
            """;
        await Apply((await Compose(text)).Output);

        var network = Assert.Single(Registry.Current.Networks.Values);
        Assert.Equal(("10.5.0.128/26", true), (network.IpRange4.ToString(), network.Subnet6 is not null));
        await AssertRefused("has static addresses", "compose", "-p", "second", PathOf("shop/compose.yaml"));
    }

    [Theory]
    [InlineData("8080:80", false, "answer on the hosts' IPv4 addresses only", true)]
    [InlineData("[::]:8080:80", false, "has no IPv6", false)]
    [InlineData("[::]:8080:80", true, "", true)]
    [InlineData("0.0.0.0:8080:80", true, "", true)]
    public async Task A_ports_address_families_do_not_change_silently(string port, bool ipv6, string note, bool moves)
    {
        var (output, notes) = await Compose("services: {web: {ports: ['" + port + "']}}\nnetworks: {default: {enable_ipv6: "
            + ipv6 + "}}");

        Assert.Contains(note, notes, StringComparison.Ordinal);
        Assert.Equal(moves, output.Contains($"\"{port}\"", StringComparison.Ordinal));
    }

    [Theory]
    [InlineData("a: {}, b: {}, c: {}", "subnet: 10.5.0.0/29")]
    [InlineData("a: {deploy: {replicas: 3}}, b: {}", "subnet: 10.5.0.0/29")]
    [InlineData("a: {}, b: {}, c: {}, d: {}", "subnet: 10.5.0.0/24, ip_range: 10.5.0.8/29")]
    public async Task A_subnet_or_range_without_room_for_the_service_VIPs_is_replaced(string services, string pool)
    {
        var (output, notes) = await Compose("services: {" + services + "}\nnetworks: {default: {ipam: {config: [{" + pool + "}]}}}");
        await Apply(output);

        Assert.Contains("it has 8 addresses", notes, StringComparison.Ordinal);
        var network = Assert.Single(Registry.Current.Networks.Values);
        Assert.Equal((24, null), (network.Subnet4?.PrefixLength, network.IpRange4));
    }

    private Task<(string Output, string Notes)> Compose(string text, params string[] more) =>
        Import(["compose", Write("shop/compose.yaml", text), .. more]);
}
