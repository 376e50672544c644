using System.Net;
using System.Text.Json;
using System.Text.Json.Nodes;
using System.Text.Json.Serialization.Metadata;
using OverlayNet.Contracts;
using OverlayNet.Tools.Bundle;

namespace OverlayNet.UnitTests.Tools.Diagnosis;

/// <summary>A bundle has no credential of a health check or a program.</summary>
public sealed class BundleCredentialTests
{
    private const string Prefix = "2027-01-03T14:00:00.000001+00:00 node1 overlaynetd[7]: ",
        Entry = "2027-01-03T14:00:00.000Z warn: vip[1] ";

    [Theory]
    [InlineData("HealthCheck", "path headers body command send expect")]
    [InlineData("ExternalCheck", "words")]
    [InlineData("VipTrack", "target")]
    [InlineData("VipNotifyScript", "command")]
    [InlineData("FloatingVip", "authPass notify notifyStates onTakeover labels")]
    [InlineData("Registration", "tags meta")]
    [InlineData("RegisteredCheck", "notes output")]
    [InlineData("Service", "labels")]
    [InlineData("Endpoint", "labels")]
    [InlineData("FurtherService", "labels")]
    [InlineData("ExternalBackend", "labels")]
    [InlineData("Peer", "secretHash")]
    public void A_marker_in_every_text_of_the_registry_is_gone_from_the_fields_that_can_hold_a_secret(string type, string fields)
    {
        var planted = Plant(OverlayNetJson.Default.RegistrySnapshot, "").Deserialize(OverlayNetJson.Default.RegistrySnapshot)!;
        var before = JsonSerializer.Serialize(planted, OverlayNetJson.Default.RegistrySnapshot);

        var after = new RedactedSnapshot(planted).Json;

        foreach (var marker in fields.Split(' ').Select(field => $"MARK.{type}.{field}\"").Append("MARK.future"))
        {
            Assert.Contains(marker, before, StringComparison.Ordinal);
            Assert.DoesNotContain(marker, after, StringComparison.Ordinal);
        }
        var read = JsonSerializer.Deserialize(after, OverlayNetJson.Default.RegistrySnapshot)!;
        Assert.Equal(("word MARK.Service.name", "word REDACTED"), (read.Services[0].Name, read.Vips[0].Tracks[0].Target));
    }

    [Theory]
    [InlineData("HTTP status 200, but the body does not contain 'MARK'", "HTTP status 200, but the body does not contain REDACTED")]
    [InlineData("the UDP response of 2 bytes does not contain 'MARK'", "the UDP response of 2 bytes does not contain REDACTED")]
    [InlineData("the check command failed with exit code 1: a\tMARK", "the check command failed with exit code 1: REDACTED")]
    [InlineData("gRPC status 16: MARK", "gRPC status 16: REDACTED")]
    [InlineData("check db is critical. MARK", "check db is critical. REDACTED")]
    [InlineData("takeover program /bin/move exited with code 1: MARK", "takeover program /bin/move exited with code 1: REDACTED")]
    [InlineData("notify program /bin/tell MARK failed for state MASTER", "notify program /bin/tell REDACTED")]
    [InlineData("notify program /bin/tell failed for state holder", "notify program /bin/tell failed for state holder")]
    [InlineData("priority is now 0: script mysql -p MARK is down", "priority is now 0: script mysql REDACTED is down")]
    [InlineData("process redis -a MARK is down", "process redis REDACTED is down")]
    [InlineData("script API_KEY=MARK /bin/check is down", "script API_KEY=REDACTED REDACTED is down")]
    [InlineData("process haproxy is down", "process haproxy is down")]
    [InlineData("processes or checks are down: mysql -pMARK, eth1", "processes or checks are down: mysql REDACTED")]
    [InlineData("waiting for the first result of mysql -pMARK", "waiting for the first result of mysql REDACTED")]
    [InlineData("health 'exec:login MARK': it needs a container", "health REDACTED")]
    [InlineData("a new message quotes --known=MARK here", "a new message quotes REDACTED here")]
    public void Messages_lose_what_they_quote(string message, string expected)
    {
        var messages = new RedactedMessages(["--known=MARK", "a"]);
        var json = new JsonObject { ["Timestamp"] = "now", ["EventId"] = 1, ["Message"] = message, ["State"] = message }.ToJsonString();

        Assert.Equal(expected, (string?)JsonNode.Parse(messages.OfJson(json))!["Message"]);
        Assert.Equal($"{Prefix}{Entry}{expected}\n", messages.OfJournal($"{Prefix}{Entry}{message}\n"));
        Assert.StartsWith($"{Prefix}{{\"Timestamp\"", messages.OfJournal(Prefix + json), StringComparison.Ordinal);
        Assert.DoesNotContain("MARK", messages.OfJournal(Prefix + json), StringComparison.Ordinal);
    }

    [Fact]
    public void An_assignment_before_a_program_is_not_taken_for_the_program()
    {
        var planted = Plant(OverlayNetJson.Default.RegistrySnapshot, "");
        planted!["vips"]![0]!["tracks"]![0]!["target"] = "token=hunter22 /bin/check";

        var redacted = new RedactedSnapshot(planted.Deserialize(OverlayNetJson.Default.RegistrySnapshot)!);

        Assert.DoesNotContain("hunter22", redacted.Json + new RedactedMessages(redacted.Credentials).OfJson("\"ran token=hunter22\""));
    }

    [Fact]
    public void What_programs_print_to_the_journal_and_a_torn_event_are_redacted()
    {
        const string Systemd = "2027-01-03T14:00:00.000001+00:00 node1 systemd[1]: Started overlaynetd.service.";
        var messages = new RedactedMessages([]);

        Assert.Equal($"{Systemd}\n{Prefix}REDACTED\nREDACTED", messages.OfJournal($"{Systemd}\n{Prefix}+ curl -u me:MARK\n    MARK"));
        Assert.Equal("{\"message\":\"REDACTED\"\n{}", messages.OfJson("{\"message\":\"script mysql -pMARK\n{}"));
    }

    /// <summary>A value with every field set. Each text names its field, and each object has a field of a newer release.</summary>
    private static JsonNode? Plant(JsonTypeInfo info, string field)
    {
        JsonNode? Of(Type type, string name) => Plant(OverlayNetJson.Default.GetTypeInfo(Nullable.GetUnderlyingType(type) ?? type)!, name);
        return info.Kind switch
        {
            JsonTypeInfoKind.Object => new JsonObject(info.Properties.Where(one => !one.IsExtensionData && one.Get is not null)
                .Select(one => KeyValuePair.Create(one.Name, Of(one.PropertyType, $"{info.Type.Name}.{one.Name}"))))
            {
                ["future"] = "MARK.future",
            },
            JsonTypeInfoKind.Enumerable => new JsonArray(Of(info.ElementType!, field)),
            JsonTypeInfoKind.Dictionary => new JsonObject { ["1"] = Of(info.ElementType!, field) },
            _ when info.Type == typeof(string) => $"word MARK.{field}",
            _ when info.Type == typeof(IPAddress) => "192.0.2.1",
            _ when info.Type == typeof(IPNetwork) => "192.0.2.0/24",
            _ => JsonSerializer.SerializeToNode(Activator.CreateInstance(info.Type), info),
        };
    }
}
