using OverlayNet.Tools.Files;
using OverlayNet.Tools.Import;
using OverlayNet.Tools.Import.Compose;
using OverlayNet.UnitTests.Daemon;

namespace OverlayNet.UnitTests.Tools.Import;

/// <summary>Compose files are put together as compose does it.</summary>
public sealed class ComposeImportTests : IDisposable
{
    private readonly TempDirectory _folder = new();

    public void Dispose() => _folder.Dispose();

    [Fact]
    public void A_project_becomes_networks_and_services()
    {
        File.WriteAllText(_folder.File(".env"), "PORT=8080\nTIER=\"front end\" # quoted\nEMPTY=\n");
        File.WriteAllText(_folder.File("base.yaml"),
            "services:\n  web:\n    image: nginx\n    expose: [9000]\n    deploy: {labels: {tier: base, team: \"${TEAM:-none}\"}}\n");
        var (written, notes) = Import(
            """
            name: shop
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
            networks:
              front:
                subnet: 10.20.0.0/24
                subnet6: fd00:20::/64
                gateway: 10.20.0.9
                mtu: 1400
              back:
                internal: true
            services:
              - name: web
                network: front
                ports: ["8080:80", "9443:443", "5353:53/udp", 9000]
                aliases: [www]
                health: http:80/ready
                health-interval: 90s
                health-failures: 3
                labels: {tier: "front end", team: none}
              - name: web
                network: back
                ports: [80, 443, "53/udp", 9000]
                health: http:80/ready
                health-interval: 90s
                health-failures: 3
                labels: {tier: "front end", team: none}
              - name: my_db
                network: back
                endpoint-mode: dnsrr
                health: tcp:5432

            """, written);
        Assert.Equal(["127.0.0.1", "(host)"],
            new[] { "127.0.0.1", "(host)" }.Where(word => notes.Any(note => note.Message.Contains(word, StringComparison.Ordinal))));
    }

    [Theory]
    [InlineData("${A}", "1")]
    [InlineData("$A-$$A", "1-$A")]
    [InlineData("${B:-x${A}y}", "x1y")]
    [InlineData("${EMPTY-x}", "")]
    [InlineData("${EMPTY:-x}", "x")]
    [InlineData("${A:+set}${B+set}", "set")]
    [InlineData("100%$", "100%$")]
    public void Variables_are_put_in_as_compose_does_it(string text, string expected)
    {
        var variables = new ComposeVariables(new Dictionary<string, string> { ["A"] = "1", ["EMPTY"] = "" }, new Imported());

        Assert.Equal(expected, ((TextNode)variables.In(new TextNode(new Place("x", 1, 1), text))).Text);
    }

    [Theory]
    [InlineData("\"3000-3002\"", "3000 3001 3002")]
    [InlineData("\"9090-9091:8080-8081\"", "9090:8080 9091:8081")]
    [InlineData("\"[::1]:6001:6001/udp\"", "6001:6001/udp")]
    [InlineData("\"8000-9000:80\"", "8000:80")]
    [InlineData("80:80/sctp", "")]
    public void Ports_have_all_their_forms(string port, string expected)
    {
        var tree = (MapNode)YamlTree.Read("x", $"ports: [{port}]", [])[0];

        Assert.Equal(expected, string.Join(' ', ComposePorts.Of(tree, new Imported(), out _)));
    }

    [Fact]
    public void A_later_file_is_laid_over_the_one_before()
    {
        File.WriteAllText(_folder.File("more.yaml"), "services: {web: {ports: [\"443:443\"], networks: !reset [b]}}\n");
        var (written, _) = Import("services: {web: {ports: [\"80:80\"], networks: [a]}}\nnetworks: {a: , b: }\n", "more.yaml");

        Assert.Contains("ports: [\"80:80\", \"443:443\"]", written, StringComparison.Ordinal);
    }

    [Fact]
    public void Booleans_and_durations_are_read_or_get_a_note()
    {
        var (written, notes) = Import(
            """
            networks:
              front: {internal: True}
              back: {internal: maybe}
            services:
              web:
                networks: [front, back]
                healthcheck: {test: pg_isready, interval: 1h0.5s, timeout: "30"}
            """);

        Assert.Single(written.Split('\n'), line => line.Contains("internal: true", StringComparison.Ordinal));
        Assert.Contains("health-interval: 3600500ms", written, StringComparison.Ordinal);
        Assert.DoesNotContain("health-timeout", written, StringComparison.Ordinal);
        Assert.All(["'maybe' is neither true nor false", "'30' is not a duration"],
            text => Assert.Contains(notes, note => note.ToString().Contains(text, StringComparison.Ordinal)));
    }

    private (string Written, List<Problem> Notes) Import(string text, params string[] more)
    {
        File.WriteAllText(_folder.File("compose.yaml"), text);
        var (import, problems) = (new Imported(), new List<Problem>());
        var project = new ComposeFiles(new Dictionary<string, string>(), import, problems)
            .Read([_folder.File("compose.yaml"), .. more.Select(_folder.File)]);
        Assert.Empty(problems);
        new ComposeImport(import).Read(project!);
        return (KeepalivedImportTests.Written(import), import.Notes);
    }
}
