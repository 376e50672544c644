using System.Text.Json;
using System.Text.Json.Nodes;
using System.Text.RegularExpressions;
using OverlayNet.TestHarness;

namespace OverlayNet.ClusterTests.Consul;

/// <summary>
/// Sends the same requests to a Consul agent and to a worker, and compares their HTTP and DNS answers after each. What is left out of the
/// comparison is listed under "Differences from Consul" in docs/reference/consul-api.md.
/// </summary>
public sealed class ConsulDifferentialTests
{
    private const int Steps = 120;

    private static readonly string[] Names = ["api", "db", "My_App"], Ids = ["api", "a/1", "b 2%20?#", "ü:3"],
        Tags = ["v1", "Blue", "a.b", "k=v,w"], Statuses = ["passing", "passing", "passing", "warning", "critical"],
        Addresses = ["", "", "198.51.100.7", "198.51.100.8", "2001:db8::7", "192.0.2.2"];

    private static readonly HashSet<string> Ignored = ["CreateIndex", "ModifyIndex", "ContentHash", "Definition"];

    private Random _random = null!;

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    [InlineData(3)]
    public void Seeded_sequences_give_the_same_answers(int seed)
    {
        _random = new Random(seed);
        using var cluster = Cluster.Start(2, 4, ConsulClient.Settings);
        var (ours, theirs) =
            (new ConsulClient(cluster.Nodes[1].Netns), new ConsulClient(cluster.AddContainer("c", cluster.Nodes[0]).Netns));
        Commands.In(theirs.Netns, "sh", "-c", "ip link set lo up && ip addr add 192.0.2.2/32 dev lo").Succeeded();
        using var consul = BackgroundProcess.In(theirs.Netns, $"{ConsulClient.Programs}/consul", "agent", "-dev", "-node", "node2", "-bind",
            "192.0.2.2", "-hcl", "disable_update_check = true").Says("Synced node info");
        var (history, operations) = (new List<string>(), new HashSet<string>());

        for (var step = 0; step < Steps; step++)
        {
            var (path, body) = Next(theirs);
            var json = body is null ? "" : JsonSerializer.Serialize(body);
            history.Add($"{path} {json}");
            operations.Add(Regex.Match(path, "^[a-z]+(/[a-z]+)?").Value);
            var (expected, actual) = (theirs.Send("PUT", $"agent/{path}", json), ours.Send("PUT", $"agent/{path}", json));
            Assert.True(expected.Status == actual.Status, $"{history[^1]}: Consul {expected}, we {actual}");
            // Ours are read once. Consul's agent may update its catalog after it has answered.
            var answers = Answers(ours);
            Wait.Until("the answers agree", () => Answers(theirs).SequenceEqual(answers), TimeSpan.FromSeconds(10), () =>
                $"{Answers(theirs).Zip(answers).FirstOrDefault(pair => pair.First != pair.Second)} after\n" +
                string.Join('\n', history.TakeLast(3).Reverse()));
        }

        Assert.Equal(10, operations.Count);
    }

    private (string Path, object? Body) Next(ConsulClient consul)
    {
        string? Any(IEnumerable<string> ids) => ids.ToArray() is [_, ..] some ? One(some) : null;
        var services = consul.Get("agent/services").AsObject();
        var (id, name, newId, replace) = (Any(services.Select(one => one.Key)), One(Names), One([.. Ids, null]), One(true, false));
        // In Consul 1.7.3, a check that stays keeps its instance's old name and tags.
        var kept = replace ? null : services[newId ?? name];
        var check = Any(consul.Get("agent/checks").AsObject().Select(one => one.Key).Where(key => key[0] != '_'));
        return _random.Next(14) switch
        {
            0 when id is not null => ($"service/deregister/{Escape(id)}", null),
            1 when id is not null => ($"service/maintenance/{Escape(id)}?enable={One("true", "false")}&reason=work", null),
            2 => ($"maintenance?enable={One("true", "false", "false", "false")}&reason=work", null),
            3 => ("check/register",
                new { ID = One("alive", "c/1"), Name = "extra", ServiceID = One(id, id, null), TTL = "1h", Status = One(Statuses) }),
            4 when check is not null => ($"check/deregister/{Escape(check)}", null),
            >= 5 and <= 8 when check is not null => ($"check/{One("pass", "pass", "warn", "fail")}/{Escape(check)}?note=n", null),
            9 when check is not null => ($"check/update/{Escape(check)}", new { Status = One(Statuses), Output = "o" }),
            _ => ($"service/register{(replace ? "?replace-existing-checks=true" : "")}", new
            {
                Name = (string?)kept?["Service"] ?? name,
                ID = (string?)kept?["ID"] ?? newId,
                Address = One(Addresses),
                Port = _random.Next(1, 60000),
                Tags = kept?["Tags"].Deserialize<List<string>>() ?? Tags.Where(_ => One(true, false)).ToList(),
                Meta = One(null, new Dictionary<string, string> { ["version"] = One(Tags), ["Version"] = "2" }),
                Weights = One(null, new { Passing = _random.Next(8), Warning = _random.Next(3) }),
                TaggedAddresses = One(null, null, new { wan = new { address = "203.0.113.1", port = 443 } }),
                Checks = Enumerable.Range(0, _random.Next(3)).Select(i => new
                {
                    CheckID = One(null, null, $"shared{i}"),
                    Name = One(null, "named"),
                    Notes = One("", "notes"),
                    Status = One([.. Statuses, null]),
                    TTL = "1h",
                }).ToList(),
            }),
        };
    }

    private static List<string> Answers(ConsulClient client)
    {
        string[] paths =
        [
            "agent/services", "agent/checks", "catalog/services", "catalog/node/node2", "catalog/node/none", "catalog/datacenters",
            "health/node/node2", "health/state/critical", "health/state/warning", "kv/a", "kv/?keys", "kv/a?keys", "kv/?recurse", "kv/",
            .. Ids.Select(id => $"agent/service/{Escape(id)}"),
            .. Ids.Select(id => $"agent/health/service/id/{Escape(id)}?format=text"),
            .. Names.SelectMany(name => new[]
            {
                $"catalog/service/{name}", $"catalog/service/{name.ToUpperInvariant()}?tag=blue", $"health/checks/{name}",
                $"health/service/{name}", $"health/service/{name}?passing", $"health/service/{name}?tag=v1&tag=Blue&dc=dc1",
                $"agent/health/service/name/{name}?format=text",
            }),
        ];
        string[] queries =
        [
            "node2.node.consul A", "node2.node.dc1.consul AAAA", "none.node.consul A", "c6336407.addr.dc1.consul A",
                "a.service.no.consul A",
            .. Names.SelectMany(name => new[]
            {
                $"{name}.service.consul A", $"{name}.service.dc1.consul AAAA", $"{name}.service.consul SRV",
                    $"blue.{name}.service.consul A",
                $"a.b.{name}.service.dc1.consul SRV", $"_{name}._tcp.service.consul SRV", $"_{name}._v1.consul SRV",
            }),
        ];
        var dns = Commands.In(client.Netns, "dig", ["@127.0.0.1", "-p", "8600", "+noall", "+comments", "+answer", "+additional",
            .. queries.SelectMany(query => query.Split(' '))]).Succeeded().Output.Split("->>HEADER<<-")[1..];
        Assert.Equal(queries.Length, dns.Length);
        return
        [
            .. paths.Zip(client.GetAll(paths), (path, answer) => $"{path}: {answer.Status} " + (answer is (200, ['{' or '[', ..])
                ? Canonical(JsonNode.Parse(answer.Body), path)
                : answer.Status is 400 or 404 ? ""
                // If one instance of a name is critical and another in maintenance, Consul answers with either word, at random.
                : answer.Body.Trim() == "maintenance" && path.Contains("/name/", StringComparison.Ordinal) ? "critical"
                : answer.Body.Trim())),
            .. queries.Zip(dns, (query, answer) => $"{query}: " + string.Join("; ", Regex.Matches(answer, @"(?m)status: \w+|^\w.*")
                .Select(line => Regex.Replace(line.Value, @"\s+", " ")).Where(line => !line.Contains(" TXT ")).Distinct().Order())),
        ];
    }

    /// <summary>Sorted, but for an instance's tags, and without empty values.</summary>
    private static string Canonical(JsonNode? node, string path, string name = "")
    {
        bool IsCompared(JsonObject fields, string key) => !Ignored.Contains(key) && key != "consul"
            && !(key == "ID" && fields.ContainsKey("Node")) && !(key == "Datacenter" && fields.ContainsKey("Port"))
            && !(key == "Output" && path != "agent/checks");
        var parts = node switch
        {
            JsonObject fields => fields.Where(field => IsCompared(fields, field.Key))
                .Select(field => (field.Key, Value: Canonical(field.Value, path, field.Key)))
                .Where(field => field.Value.Length > 0 || path == "catalog/services").Select(field => $"{field.Key}={field.Value}").Order(),
            JsonArray items => items.Select(item => Canonical(item, path))
                .OrderBy(item => name.EndsWith("Tags", StringComparison.Ordinal) ? "" : item),
            _ => null,
        };
        return parts is null ? $"{node}" : parts.Any() ? $"({string.Join(' ', parts)})" : "";
    }

    /// <summary>As Consul's own client does, which leaves slashes as they are.</summary>
    private static string Escape(string id) => string.Join('/', id.Split('/').Select(Uri.EscapeDataString));

    private T One<T>(params T[] values) => values[_random.Next(values.Length)];
}
