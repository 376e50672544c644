using System.Text.Json.Nodes;
using System.Text.RegularExpressions;
using OverlayNet.TestHarness;

namespace OverlayNet.ClusterTests.Readable;

/// <summary>The API as curl and an OpenAPI validator see it.</summary>
public sealed class HttpApiTests
{
    private const string Validate =
        """
        const parser = require('/var/cache/overlaynet-test/npm/node_modules/@readme/openapi-parser');
        parser.validate(process.argv[1]).then(result => console.log(result.valid ? 'valid' : JSON.stringify(result)));
        """;

    [Fact]
    public void A_worker_forwards_If_Match_and_returns_the_tag_and_warnings()
    {
        using var cluster = Cluster.Start(2);
        var (manager, worker) = (cluster.Nodes[0], cluster.Nodes[1]);
        manager.Cli("network", "create", "app");
        cluster.Attach("c1", worker, "app");
        const string path = "/v1/endpoints/c1?colour=red";
        var tag = TagOf(Curl(worker, path, "-i"));
        string Change(ClusterNode node) => Curl(node, path, "-i", "-X", "PATCH", "-H", $"If-Match: {tag}", "-d", """{"weight":3}""");

        var changed = Change(worker);

        Assert.StartsWith("HTTP/1.1 200", changed, StringComparison.Ordinal);
        Assert.Single(Regex.Matches(changed, "Warning: 299 .*'colour'"));
        Assert.Equal(TagOf(Curl(manager, path, "-i")), TagOf(changed));
        Assert.All([Change(worker), Change(manager), Curl(manager, "/v1/nodes/node2/demote", "-i", "-d", "", "-H", $"If-Match: {tag}")],
            answer => Assert.StartsWith("HTTP/1.1 412", answer, StringComparison.Ordinal));
    }

    [Fact]
    public void The_OpenAPI_document_is_valid_and_names_and_describes_every_operation()
    {
        using var cluster = Cluster.Start(1);
        var (file, text) = ($"{cluster.Directory}/openapi.json", Curl(cluster.Nodes[0], "/v1/openapi.json"));
        File.WriteAllText(file, text);
        Assert.Equal("valid", Commands.Run("node", "-e", Validate, file).Succeeded().Text);
        File.WriteAllText(file, text.Replace("\"in\":\"path\"", "\"in\":\"body\"", StringComparison.Ordinal));
        Assert.NotEqual("valid", Commands.Run("node", "-e", Validate, file).Succeeded().Text);

        var operations = JsonNode.Parse(text)!["paths"]!.AsObject().SelectMany(path => path.Value!.AsObject(), (_, one) => one.Value!)
            .ToList();
        Assert.Distinct(operations.Select(operation => (string?)operation["operationId"]));
        Assert.All(operations, operation => Assert.Matches("^[a-z]+[A-Z][A-Za-z]+$", (string?)operation["operationId"]));
        Assert.All(operations.SelectMany(operation => operation["parameters"]!.AsArray().Append(operation)),
            part => Assert.NotEmpty((string)part!["description"]!));
        Assert.DoesNotMatch("\"(items|schema)\":null", text);
        var required = JsonNode.Parse(text)!["components"]!["schemas"]!["TunnelReport"]!["required"]!.AsArray().GetValues<string>();
        Assert.Empty(required.Except(JsonNode.Parse(Curl(cluster.Nodes[0], "/v1/tunnel"))!.AsObject().Select(field => field.Key)));
    }

    private static string TagOf(string answer) => Assert.Single(Regex.Matches(answer, "ETag: (\".*\")")).Groups[1].Value;

    private static string Curl(ClusterNode node, string path, params string[] options) =>
        Commands.Run("curl", ["-s", "--unix-socket", node.Socket, .. options, $"http://localhost{path}"]).Succeeded().Output;
}
