using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Http;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.Consul;

/// <summary>Reading what Consul's clients send. Fields that are empty, zero or false count as left out: many clients write every field they
/// know.</summary>
internal static class ConsulBody
{
    private const int MaxIdentifier = 2048;

    public static async Task<JsonObject> BodyAsync(HttpContext context)
    {
        using var body = new MemoryStream(await RequestBody.BytesAsync(context.Request, context.RequestAborted));
        try
        {
            var node = JsonNode.Parse(body, documentOptions: new() { AllowDuplicateProperties = false });
            // Finds text that is not Unicode now, and not when a field is read.
            _ = node?.ToJsonString();
            return WithPlainNames(node as JsonObject ?? throw Bad("Request decode failed: the body is not a JSON object"));
        }
        catch (InvalidOperationException e)
        {
            throw Bad($"Request decode failed: {e.Message}");
        }
    }

    /// <summary>Consul reads <c>TLSSkipVerify</c>, <c>tlsskipverify</c> and <c>tls_skip_verify</c> alike.</summary>
    public static JsonObject WithPlainNames(JsonObject fields)
    {
        var plain = new JsonObject(new JsonNodeOptions { PropertyNameCaseInsensitive = true });
        foreach (var (name, value) in fields)
            plain[name.Replace("_", "", StringComparison.Ordinal)] = value is null ? null : JsonNode.Parse(value.ToJsonString(), new());
        return plain;
    }

    /// <summary>An ID or a name, which must fit into the path of a later request.</summary>
    public static string? Identifier(JsonObject body, string name) => Text(body, name) is not { } text ? null
        : Encoding.UTF8.GetByteCount(text) <= MaxIdentifier && !text.Contains('\0') ? text
        : throw Bad($"{name}: '{Limits.Shown(text)}' cannot be part of a URL; use at most {MaxIdentifier} bytes, and no NUL");

    /// <returns>Null: the field is left out, or zero.</returns>
    public static TimeSpan? Duration(JsonObject body, string name)
    {
        var duration = body[name] is JsonValue value && value.TryGetValue<long>(out var nanoseconds) && nanoseconds is 0 or >= 1_000_000
            ? TimeSpan.FromMilliseconds(nanoseconds / 1_000_000)
            : Durations.ParseGo(Text(body, name) ?? "0") ?? throw Bad($"{name}: '{body[name]}' is not a duration; write it as 10s or 1m");
        return duration > TimeSpan.Zero ? duration : null;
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
        _ => value.ToJsonString() is not ("\"\"" or "\"0s\"" or "0" or "false"),
    };

    /// <inheritdoc cref="RefuseOthers"/>
    public static void RefuseUnknown(JsonObject body, string where, IReadOnlyList<string> known) =>
        RefuseOthers(body, where, [.. body.Select(field => field.Key).Except(known, StringComparer.OrdinalIgnoreCase)]);

    /// <summary>What would be dropped is refused by name.</summary>
    /// <param name="where">What the fields belong to, as a refusal says it; may be empty.</param>
    /// <exception cref="ConsulException">400.</exception>
    public static void RefuseOthers(JsonObject body, string where, IReadOnlyList<string> unsupported)
    {
        if (unsupported.FirstOrDefault(name => IsSet(body[name])) is { } found)
            throw Bad($"{where}{found}: this field is not supported by OverlayNet; omit it");
    }
}
