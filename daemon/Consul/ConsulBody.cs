using System.Globalization;
using System.Text.Json;
using System.Text.Json.Nodes;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Http;

namespace OverlayNet.Daemon.Consul;

/// <summary>Reading what Consul's clients send. Fields that are empty, zero or false count as left out: many clients write every field they
/// know.</summary>
internal static class ConsulBody
{
    public static async Task<JsonObject> BodyAsync(HttpContext context)
    {
        using var body = new MemoryStream(await RequestBody.BytesAsync(context.Request, context.RequestAborted));
        // Consul reads names without regard to their letter case.
        var node = await JsonNode.ParseAsync(body, new JsonNodeOptions { PropertyNameCaseInsensitive = true },
            cancellationToken: context.RequestAborted);
        return node as JsonObject ?? throw Bad("Request decode failed: the body is not a JSON object");
    }

    public static string? Text(JsonObject body, string name) => body[name] switch
    {
        null => null,
        JsonValue value when value.GetValueKind() == JsonValueKind.String => value.GetValue<string>() is { Length: > 0 } text ? text : null,
        var other => throw Bad($"{name}: {other.ToJsonString()} is not a string"),
    };

    public static long? Number(JsonObject body, string name) => body[name] switch
    {
        null => null,
        JsonValue value when value.TryGetValue<long>(out var number) && number is >= 0 and <= 65535 => number,
        var other => throw Bad($"{name}: {other.ToJsonString()} is not a number from 0 to 65535"),
    };

    public static string Milliseconds(string name, string text) => Durations.ParseGo(text) is { } duration && duration > TimeSpan.Zero
        ? ((long)duration.TotalMilliseconds).ToString(CultureInfo.InvariantCulture)
        : throw Bad($"{name}: '{text}' is not a duration; write it as 10s or 1m");

    public static bool QueryFlag(string name, string? text) =>
        Booleans.Parse(text) ?? throw Bad($"{name}: '{text}' is neither true nor false");

    public static ConsulException Bad(string text) => new(StatusCodes.Status400BadRequest, text);

    /// <returns>Empty: the field is left out.</returns>
    public static List<string> Texts(JsonObject body, string name) => body[name] switch
    {
        null => [],
        JsonArray list => [.. list.Select(item => item is JsonValue value && value.GetValueKind() == JsonValueKind.String
            ? value.GetValue<string>()
            : throw Bad($"{name}: {item?.ToJsonString() ?? "null"} is not a string"))],
        var other => throw Bad($"{name}: {other.ToJsonString()} is not a list of strings"),
    };

    /// <summary>An object whose names are the client's own: those that differ in letter case alone are two.</summary>
    /// <returns>Empty: the field is left out.</returns>
    public static JsonObject Fields(JsonObject body, string name) => body[name] switch
    {
        null => [],
        JsonObject fields => JsonNode.Parse(fields.ToJsonString())!.AsObject(),
        var other => throw Bad($"{name}: {other.ToJsonString()} is not an object"),
    };

    public static bool Flag(JsonObject body, string name) => body[name] switch
    {
        null => false,
        JsonValue value when value.TryGetValue<bool>(out var flag) => flag,
        var other => throw Bad($"{name}: {other.ToJsonString()} is neither true nor false"),
    };

    public static bool IsSet(JsonNode? value) => value switch
    {
        null => false,
        JsonArray list => list.Count > 0,
        JsonObject fields => fields.Any(field => IsSet(field.Value)),
        _ => value.ToJsonString() is not ("\"\"" or "0" or "false"),
    };

    /// <summary>What would be dropped is refused by name.</summary>
    /// <param name="where">What the fields belong to, as a refusal says it; may be empty.</param>
    /// <exception cref="ConsulException">400.</exception>
    public static void RefuseOthers(JsonObject body, string where, IReadOnlyList<string> unsupported)
    {
        if (unsupported.FirstOrDefault(name => IsSet(body[name])) is { } found)
            throw Bad($"{where}{found}: this field is not supported by OverlayNet; omit it");
    }
}
