using System.Text;
using System.Text.Json;
using OverlayNet.Contracts;
using OverlayNet.Tools;
using OverlayNet.Tools.Files;
using OverlayNet.UnitTests.Daemon.Registry;

namespace OverlayNet.UnitTests.Tools.Files;

/// <summary>Files that describe a cluster, as people write and save them.</summary>
public sealed class ClusterFileTests
{
    private const string Sample =
        """
        name: shop
        x-common: &common
          network: app
          labels: {tier: front}
        networks:
          app:
            subnet: 10.10.0.0/24
            internal: no
        services:
          web:
            <<: *common
            ports: [8080:80, "443"]
            health: http:/healthz
            health-interval: 2s
            affinity: "60"
          db:
            network: app
            port: 5432
        vips:
          front:
            address: 192.0.2.100/24
            vrid: 51
            interface: eth0
            priorities: {node1: 150, node2: 100}

        """;

    [Fact]
    public void Durations_and_booleans_have_the_spellings_of_the_command_line()
    {
        var file = Read(Sample.Replace("affinity: \"60\"", "affinity: 1m", StringComparison.Ordinal)
            .Replace("internal: no", "internal: 0", StringComparison.Ordinal));

        Assert.Empty(file.Problems);
        Assert.Equal(Json(Read(Sample)), Json(file));
    }

    [Fact]
    public void A_file_says_what_the_command_line_would()
    {
        var file = Read(Sample);

        Assert.Empty(file.Problems);
        Assert.Equal("shop", file.Set);
        var web = file.Objects.Single(item => item.Wanted.Service?.Name == "web").Wanted.Service!;
        Assert.Equal(["8080:80", "443"], web.Ports!);
        Assert.Equal(["http:/healthz", "interval=2s"], web.Health!);
        Assert.Equal((60, "front"), (web.AffinitySeconds, web.Labels!["tier"]));
        Assert.Equal(["node1=150", "node2=100"], file.Objects[^1].Wanted.Vip!.Priorities!);
    }

    [Theory]
    [InlineData("tracks: [{script: /bin/check, fall: 2}]", "script:/bin/check,fall=2")]
    [InlineData("tracks: {process: haproxy}", null)]
    [InlineData("partners: [{address: 192.0.2.7}]", "192.0.2.7")]
    public void An_item_may_be_a_section(string setting, string? expected)
    {
        var file = Read($"vips:\n  a: {{address: 192.0.2.9/24, vrid: 1, interface: eth0, {setting}}}");

        Assert.Equal(expected is null ? 1 : 0, file.Problems.Count);
        if (expected is not null)
            Assert.Contains(expected, file.Objects[0].Wanted.Vip!.Tracks ?? file.Objects[0].Wanted.Vip!.Partners!);
    }

    [Theory]
    [InlineData("bom")]
    [InlineData("crlf")]
    [InlineData("utf-16")]
    [InlineData("utf-16-be")]
    [InlineData("tabs")]
    [InlineData("documents")]
    [InlineData("latin-1")]
    public void However_it_was_saved_it_says_the_same(string form)
    {
        var text = form switch
        {
            "crlf" => Sample.Replace("\n", "\r\n", StringComparison.Ordinal),
            "tabs" => Sample.Replace("  ", "\t", StringComparison.Ordinal),
            "documents" => Sample.Replace("networks:\n", "---\nnetworks:\n", StringComparison.Ordinal).Replace("vips:\n",
                "...\n---\nvips:\n", StringComparison.Ordinal)
                .Replace("    <<: *common\n", "    network: app\n    labels: {tier: front}\n", StringComparison.Ordinal),
            "latin-1" => "# für die Läden\n" + Sample,
            _ => Sample,
        };
        var bytes = form switch
        {
            "bom" => [0xEF, 0xBB, 0xBF, .. Encoding.UTF8.GetBytes(text)],
            "utf-16" => [0xFF, 0xFE, .. Encoding.Unicode.GetBytes(text)],
            "utf-16-be" => Encoding.BigEndianUnicode.GetBytes(text),
            "latin-1" => Encoding.Latin1.GetBytes(text),
            _ => Encoding.UTF8.GetBytes(text),
        };
        var file = Read(SavedText.Read(bytes));

        Assert.Empty(file.Problems);
        Assert.Equal(Json(Read(Sample)), Json(file));
    }

    [Theory]
    [InlineData("service:\n  web: {network: app}", "1:1", "no section 'service'", "'services'")]
    [InlineData("services:\n  web:\n    netwrk: app", "3:5", "no setting 'netwrk'", "'network'")]
    [InlineData("services:\n  web:\n    port: 80", "2:3", "has no 'network'", "add this required setting")]
    [InlineData("services:\n  web:\n    network: app\n    ports: [80, http]", "4:17", "port 'http'", "1-65535")]
    [InlineData("services:\n  web:\n    network: app\n    scheduler: fast", "4:16", "scheduler 'fast' is unknown", "wrr")]
    [InlineData("services:\n  web:\n    network: app\n    affinity: 2 d", "4:15", "affinity '2 d'", "from 0 to 1d")]
    [InlineData("services:\n  web:\n    network: [app, db]", "3:14", "takes one value", "network:")]
    [InlineData("networks:\n  app:\n    internal: maybe", "3:15", "neither true nor false", "true")]
    [InlineData("networks:\n  app:\n    subnet: 10.1.0.7/24", "3:13", "bits set beyond", "10.1.0.0/24")]
    [InlineData("networks:\n  app:\n  app:", "3:3", "already defined in line 2", "remove one")]
    [InlineData("services:\n  web:\n    network:", "2:3", "has no 'network'", "required")]
    [InlineData("networks:\n  app:\n\tmtu: 1400", "3:1", "indented with a tab", "with spaces")]
    [InlineData("networks:\n  app: {mtu: 1400", "3:", "invalid YAML", "check the indentation")]
    [InlineData("services:\n  web:\n    image: nginx", "3:5", "Docker Compose key", "import compose")]
    [InlineData("services:\n  - network: app", "2:5", "has no name", "- name:")]
    [InlineData("services: *x", "1:11", "no anchor", "earlier in the file")]
    [InlineData("just text", "1:1", "not a cluster description", "top-level keys")]
    public void A_mistake_is_named_with_its_place_and_the_way_out(string text, string place, string message, string remedy)
    {
        var problem = Read(text).Problems[0].ToString();

        Assert.StartsWith($"file.yaml:{place}", problem, StringComparison.Ordinal);
        Assert.Contains(message, problem, StringComparison.Ordinal);
        Assert.Contains(remedy, problem, StringComparison.Ordinal);
    }

    [Fact]
    public void All_mistakes_are_said_at_once()
    {
        var file = Read("networks:\n  a: {mtu: 1}\n  b: {vni: 0, mtv: 1400}\nservices:\n  web: {}\nvip: {}");

        Assert.Equal([2, 3, 3, 5, 6], file.Problems.Select(problem => problem.Place.Line));
    }

    [Fact]
    public void What_is_written_is_read_as_it_was()
    {
        var text = new StringWriter();
        ClusterFileWriter.Write(text, ApplyingTests.Everything);
        var file = Read(text.ToString());

        Assert.Empty(file.Problems);
        // What is empty may be absent, or the other way round: the daemon makes no difference.
        Assert.Equal(ApplyingTests.Everything.Select(Normal), file.Objects.Select(item => Normal(item.Wanted)));
    }

    [Fact]
    public void What_the_daemon_refuses_is_shown_where_it_stands()
    {
        var item = Read(Sample).Objects.Single(item => item.Wanted.Service?.Name == "web");
        string PlaceOf(string field, string? value) =>
            ClusterFile.PlaceOf(item, new ErrorBody { Code = "x", Message = "x", Field = field, Value = value }).ToString();

        Assert.Equal("file.yaml:12:13", PlaceOf("ports", "8080:80"));
        Assert.Equal("file.yaml:14:22", PlaceOf("health", "interval=2s"));
        Assert.Equal("file.yaml:15:15", PlaceOf("affinitySeconds", "60"));
        Assert.Equal("file.yaml:10:3", PlaceOf("name", "web"));
    }

    [Fact]
    public void The_schema_knows_every_setting_that_is_written()
    {
        var schema = FileSchema.Of(FileSection.All(CommandLine.Root()));
        foreach (var item in ApplyingTests.Everything)
        {
            var section = item.Network is not null ? "networks" : item.Service is not null ? "services" : "vips";
            var known = schema["properties"]![section]!["oneOf"]![0]!["additionalProperties"]!["properties"]!.AsObject();
            Assert.All(ObjectWords.Of(item), setting => Assert.True(known.ContainsKey(setting.Key), setting.Key));
        }
    }

    [Theory]
    [InlineData("80", "80")]
    [InlineData("8080:80", "\"8080:80\"")]
    [InlineData("yes", "\"yes\"")]
    [InlineData("500ms", "500ms")]
    [InlineData("1e3", "\"1e3\"")]
    [InlineData("0755", "\"0755\"")]
    [InlineData("1.5", "\"1.5\"")]
    [InlineData("10.0.0.0/8", "10.0.0.0/8")]
    [InlineData("fd00::", "\"fd00::\"")]
    [InlineData("a: b # \"c\"\n", "\"a: b # \\\"c\\\"\\n\"")]
    public void Texts_that_other_readers_take_for_something_else_are_quoted(string text, string written) =>
        Assert.Equal(written, YamlText.Plain(text));

    [Fact]
    public void A_difference_shows_what_changes_in_the_words_of_the_file()
    {
        var before = new WantedObject
        {
            Service = new ServiceCreateRequest { Name = "web", Network = "app", Ports = ["80"], Scheduler = "lc" }
        };
        var after = new WantedObject { Service = before.Service with { Ports = ["80", "443"], Scheduler = null, DrainSeconds = 60 } };
        var output = new StringWriter();
        Difference.Write(output, new ObjectChange { Kind = "service", Name = "web", Network = "app", Before = before, After = after });

        Assert.Equal("~ service web on app\n    ports: [80] -> [80, 443]\n    drain: 60\n    scheduler: lc -> (default)\n",
            output.ToString());
    }

    internal static ClusterFile Read(string text)
    {
        var file = new ClusterFile(FileSection.All(CommandLine.Root()));
        file.Read("file.yaml", text);
        return file;
    }

    private static string Json(ClusterFile file) =>
        string.Join('\n', file.Objects.Select(item => JsonSerializer.Serialize(item.Wanted, OverlayNetJson.Default.WantedObject)));

    private static string Normal(WantedObject item) =>
        string.Join('\n', ObjectWords.Of(item).Select(setting => $"{setting.Key}: {setting.Text}"));
}
