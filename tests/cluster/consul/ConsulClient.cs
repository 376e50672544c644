using System.Globalization;
using System.Text.Json.Nodes;
using OverlayNet.TestHarness;

namespace OverlayNet.ClusterTests.Consul;

/// <summary>A client of a Consul agent or of a node, in one network namespace.</summary>
internal sealed record ConsulClient(string Netns, string Host = "127.0.0.1", string? Token = null)
{
    /// <summary>Where tools/install-packages puts consul, nomad, traefik and prometheus.</summary>
    public const string Programs = "/var/cache/overlaynet-test/consul/bin";

    public static readonly string[] Settings = ["consul.listen: 0.0.0.0:8500", "consul.dnsListen: 127.0.0.1:8600"];

    public (int Status, string Body) Send(string method, string path, string body = "") =>
        Curl(["-X", method, .. body.Length > 0 ? new[] { "-d", body } : []], [path])[0];

    public List<(int Status, string Body)> GetAll(IEnumerable<string> paths) => Curl([], paths);

    public JsonNode Get(string path) => JsonNode.Parse(Succeeded(Send("GET", path)))!;

    /// <param name="body">JSON with single quotes.</param>
    public int TryPut(string path, string body = "") => Send("PUT", $"agent/{path}", body.Replace('\'', '"')).Status;

    /// <inheritdoc cref="TryPut"/>
    public void Put(string path, string body = "") => Succeeded(Send("PUT", $"agent/{path}", body.Replace('\'', '"')));

    /// <inheritdoc cref="TryPut"/>
    public void Register(string body) => Put("service/register", body);

    /// <summary>The instances of a health query, as "ID:PORT ID:PORT".</summary>
    public string Instances(string query) =>
        string.Join(' ', Get($"health/service/{query}").AsArray().Select(one => $"{one!["Service"]!["ID"]}:{one["Service"]!["Port"]}"));

    public void Until(string query, string expected) => Wait.Until($"{query} has '{expected}'", () => Instances(query) == expected,
        seen: () => Get($"health/service/{query.Split('?')[0]}").ToJsonString());

    public string Dig(params string[] query) => string.Join(' ',
        Commands.In(Netns, "dig", ["+short", "+tries=1", "@127.0.0.1", "-p", "8600", .. query]).Lines.Order(StringComparer.Ordinal));

    private static string Succeeded((int Status, string Body) answer) =>
        answer.Status == 200 ? answer.Body : throw new InvalidOperationException(answer.ToString());

    private List<(int Status, string Body)> Curl(string[] options, IEnumerable<string> paths) =>
    [
        .. Commands.In(Netns, "curl", ["-sgm", "25", "--path-as-is", "-w", "%{http_code}\u001e", "-H", $"X-Consul-Token: {Token}",
            .. options, .. paths.Select(path => $"http://{Host}:8500/v1/{path}")]).Output.Split('\u001e')[..^1]
            .Select(text => (int.Parse(text[^3..], CultureInfo.InvariantCulture), text[..^3])),
    ];
}
