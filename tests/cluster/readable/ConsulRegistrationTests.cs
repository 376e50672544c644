using System.Text.Json.Nodes;
using OverlayNet.TestHarness;

namespace OverlayNet.ClusterTests.Readable;

/// <summary>What Consul's clients register is read back as it was written, or was refused; and who waits for changes misses none.</summary>
[Collection(ReadableClusterTests.Name)]
public sealed class ConsulRegistrationTests(ReadableCluster readable)
{
    private static readonly string[] Texts = ["v1", "blue", "web,websecure", "a=b,c", "[\"x\"]", "ü ö",
        "traefik.http.routers.r.rule=Host(`a.example`) && Path(`/x`)", " ", "-", "1/2", "%2F", "\"", "\\"];

    [Fact]
    public void A_registration_is_read_back_or_refused() => Register(seed: 1, count: 60);

    [Fact]
    [Trait("Category", "Soak")]
    public void A_thousand_registrations_are_read_back_or_refused() => Register(seed: 2, count: 1000);

    [Fact]
    public void Who_waits_misses_no_change() => Watch(changes: 300);

    [Fact]
    [Trait("Category", "Soak")]
    public void Who_waits_misses_none_of_ten_thousand_changes() => Watch(changes: 10_000);

    private void Register(int seed, int count)
    {
        var (manager, random, taken) = (readable.Manager, new Random(seed), 0);
        using var container = readable.Cluster.Attach("consul1", manager, ReadableCluster.Network);
        try
        {
            for (var i = 0; i < count; i++)
            {
                var body = Body(random, container.Address!);
                var answer = readable.Consul(manager, "/v1/agent/service/register", "-X", "PUT", "-d", body.ToJsonString());
                if (answer.Status == 400)
                {
                    // What is refused is named.
                    Assert.Contains(':', answer.Body);
                    continue;
                }
                Assert.True(answer.Status == 200, $"{answer.Status} {answer.Body}: {body}");
                taken++;
                Compare(body, manager);
            }
            Assert.True(taken > count / 3, $"only {Cluster.Number(taken)} were taken");
        }
        finally
        {
            container.Remove();
            foreach (var name in (string[])["alpha", "beta", "gamma"])
                manager.TryCli("service", "rm", "--force", name);
        }
    }

    private void Compare(JsonObject body, ClusterNode manager)
    {
        var id = Uri.EscapeDataString((string)body["ID"]!);
        var read = readable.Consul(manager, $"/v1/agent/service/{id}");
        Assert.True(read.Status == 200, $"{read.Status} {read.Body}: {body}");
        var service = read.Json;
        Assert.Equal((string?)body["Name"], (string?)service["Service"]);
        Assert.Equal((int)body["Port"]!, (int)service["Port"]!);
        Assert.Equal(body["Tags"]!.AsArray().Select(tag => (string?)tag).Distinct(),
            service["Tags"]!.AsArray().Select(tag => (string?)tag));
        foreach (var (key, value) in body["Meta"]!.AsObject())
            Assert.Equal((string?)value, (string?)service["Meta"]![key]);
        if (body["Weights"] is { } weights)
            Assert.Equal((int)weights["Passing"]!, (int)service["Weights"]!["Passing"]!);
        if (body["Check"] is not { } check)
            return;
        var found = readable.Consul(manager, "/v1/agent/checks").Json[(string?)check["CheckID"] ?? $"service:{(string)body["ID"]!}"];
        Assert.True(found is not null, $"the check is not there: {body}");
        Assert.Equal((string?)check["Notes"] ?? "", (string?)found["Notes"]);
        Assert.Equal((string?)check["Name"] ?? $"Service '{(string)body["Name"]!}' check", (string?)found["Name"]);
    }

    /// <summary>Few names and ids, so that services are joined, left and changed.</summary>
    private static JsonObject Body(Random random, string address)
    {
        string Any() => Texts[random.Next(Texts.Length)];
        bool Sometimes(int one = 2) => random.Next(one) == 0;
        var name = ((string[])["alpha", "beta", "gamma"])[random.Next(3)];
        var body = new JsonObject
        {
            ["Name"] = name,
            ["ID"] = $"{name}{((string[])["", "-1", "/1", " 1"])[random.Next(4)]}",
            ["Address"] = address,
            ["Port"] = 8000 + name.Length,
            ["Tags"] = new JsonArray([.. Enumerable.Range(0, random.Next(4)).Select(_ => (JsonNode?)Any())]),
            ["Meta"] = new JsonObject(Enumerable.Range(0, random.Next(3)).Select(i => KeyValuePair.Create($"key_{i}", (JsonNode?)Any()))),
        };
        if (Sometimes())
            body["Weights"] = new JsonObject { ["Passing"] = random.Next(1, 100), ["Warning"] = 1 };
        if (Sometimes(12))
            body[Sometimes() ? "Proxy" : "TaggedAddresses"] = new JsonObject { ["lan"] = new JsonObject { ["address"] = address } };
        if (Sometimes())
            return body;
        var check = random.Next(4) switch
        {
            0 => new JsonObject { ["TTL"] = $"{Cluster.Number(random.Next(10, 90))}s" },
            1 => new JsonObject
            {
                ["HTTP"] = $"http://{address}:{Cluster.Number(8000 + name.Length)}/health",
                ["Method"] = Sometimes() ? "HEAD" : "",
                ["Interval"] = "5s",
            },
            2 => new JsonObject
            {
                ["TCP"] = $"{address}:{Cluster.Number(8000 + name.Length)}",
                ["Interval"] = "10s",
                ["Timeout"] = "2s",
                ["FailuresBeforeCritical"] = random.Next(4),
            },
            _ => new JsonObject { ["Args"] = new JsonArray("true"), ["Interval"] = "10s" },
        };
        if (Sometimes())
            check["Notes"] = Any();
        if (Sometimes())
            check["Name"] = $"check of {name}";
        if (Sometimes(3))
            check["CheckID"] = $"check {name}";
        body["Check"] = check;
        return body;
    }

    private void Watch(int changes)
    {
        var manager = readable.Manager;
        try
        {
            // Ten thousand take some minutes.
            Commands.Run(TimeSpan.FromMinutes(30), "ip", "netns", "exec", manager.Netns, Tree.Library("blocking_queries.py"),
                manager.Socket, "web", "web1", Cluster.Number(changes)).Succeeded();
        }
        finally
        {
            manager.Cli("endpoint", "set-weight", "web1", "1");
        }
    }
}
