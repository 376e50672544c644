using System.Globalization;
using System.Text;
using System.Text.Json;
using System.Text.Json.Serialization.Metadata;
using Microsoft.AspNetCore.Http.Features;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.Http;

/// <summary>Reads JSON bodies so that each mistake is told where it is and what would be right.</summary>
public static class RequestBody
{
    public const int MaxBytes = 1 << 20;

    /// <summary>Reads and checks the body of a request.</summary>
    /// <param name="strict">Unknown fields are mistakes (a person's request) rather than news from a newer peer.</param>
    /// <param name="max">The largest body in bytes.</param>
    /// <exception cref="RegistryException">400, or 413 for a larger body.</exception>
    public static async Task<T> ReadAsync<T>(HttpRequest request, JsonTypeInfo<T> type, bool strict, CancellationToken cancel,
        int max = MaxBytes) => Parse(SavedText.ToUtf8(await BytesAsync(request, cancel, max)), type, strict);

    /// <summary>The body, read once: a request that is answered a second time, by a newer registry, finds it again.</summary>
    /// <inheritdoc cref="ReadAsync"/>
    public static async Task<byte[]> BytesAsync(HttpRequest request, CancellationToken cancel, int max = MaxBytes)
    {
        if (request.HttpContext.Features.Get<KeptBody>() is { } kept)
            return kept.Bytes;
        // At its own limit Kestrel closes the connection, and a client that is still sending never reads the refusal.
        if (request.HttpContext.Features.Get<IHttpMaxRequestBodySizeFeature>() is { IsReadOnly: false } kestrel)
            kestrel.MaxRequestBodySize = null;
        if (request.ContentLength > max)
            throw TooLarge();
        using var body = new MemoryStream();
        var buffer = new byte[8192];
        int read;
        while ((read = await request.Body.ReadAsync(buffer, cancel)) > 0)
        {
            body.Write(buffer, 0, read);
            if (body.Length > max)
                throw TooLarge();
        }
        request.HttpContext.Features.Set(kept = new KeptBody(body.ToArray()));
        return kept.Bytes;

        RegistryException TooLarge() => new(StatusCodes.Status413PayloadTooLarge,
            Error("body-too-large", "body", $"the request exceeds the limit of {max} bytes ({max >> 20} MiB)",
                "split it into smaller requests; see docs/reference/limits.md for all limits"));
    }

    /// <summary>For a change that takes no body: options sent in one, as by <c>curl -d dry-run=true</c>, must not be ignored.</summary>
    /// <exception cref="RegistryException">400: there is a body other than the empty ones that HTTP libraries send.</exception>
    public static async Task RequireNoneAsync(HttpRequest request, CancellationToken cancel)
    {
        var text = Encoding.UTF8.GetString(await BytesAsync(request, cancel));
        if (string.Concat(text.Where(character => !char.IsWhiteSpace(character))) is not ("" or "{}" or "null"))
            throw Refuse.Invalid("unexpected-body", "body", null, "this route takes no body",
                "omit the body; GET /v1/openapi.json lists the query parameters of each route");
    }

    /// <exception cref="RegistryException">400: malformed, unknown, missing or mistyped; the message names line and position.</exception>
    public static T Parse<T>(ReadOnlySpan<byte> body, JsonTypeInfo<T> type, bool strict)
    {
        var fields = Fields(body, limited: strict);
        var known = type.Properties.Select(p => p.Name).ToList();
        if (strict && fields.FirstOrDefault(f => !known.Contains(f.Name)) is { Name: not null } unknown)
            throw Bad("unknown-field", unknown.Name, $"line {unknown.Line}, position {unknown.Position}: there is no such field",
                $"{(NearestWord.Of(unknown.Name, known) is { } near ? $"did you mean {near}? " : "")}known " +
                    $"fields: {string.Join(", ", known)}");
        if (strict && fields.GroupBy(f => f.Name).FirstOrDefault(group => group.Count() > 1) is { } twice)
            throw Bad("doubled-field", twice.Key, $"line {twice.Last().Line}, position {twice.Last().Position}: the field is given twice",
                "remove the duplicate field");
        foreach (var property in type.Properties)
        {
            if (property.IsRequired && fields.All(f => f.Name != property.Name))
                throw Bad("missing-field", property.Name, "this field is required", $"add \"{property.Name}\": ... to the request");
        }
        try
        {
            return JsonSerializer.Deserialize(body, type)
                ?? throw Bad("malformed-json", "body", "the request body is null", "send a JSON object");
        }
        catch (JsonException e)
        {
            throw Mistyped(body, type, e);
        }
    }

    /// <param name="limited">Lists and texts are held to <see cref="Limits"/>.</param>
    private static List<(string Name, long Line, long Position)> Fields(ReadOnlySpan<byte> body, bool limited)
    {
        var fields = new List<(string Name, long, long)>();
        if (body.Trim(" \t\r\n"u8).IsEmpty)
            throw Bad("malformed-json", "body", "the request body is empty", "send an object: {\"field\": \"value\", ...}");
        if (JsonText.Foreign(body) is >= 0 and var foreign)
        {
            var (line, position) = Place(body, foreign);
            throw Bad("malformed-json", "body", string.Create(CultureInfo.InvariantCulture, $"line {line}, position {position}: byte " +
                $"0x{body[foreign]:X2} is not UTF-8"), "encode the JSON as UTF-8");
        }
        var reader = new Utf8JsonReader(body);
        var entries = 0;
        try
        {
            if (!reader.Read() || reader.TokenType != JsonTokenType.StartObject)
                throw Bad("malformed-json", "body", "line 1: it is not a JSON object", "send an object: {\"field\": \"value\", ...}");
            while (reader.Read())
            {
                if (limited && fields is [.., var field])
                {
                    // Of plain values: a list of objects, as in a cluster's file, is as long as the body allows.
                    entries = reader.TokenType is JsonTokenType.String or JsonTokenType.Number ? entries + 1 : 0;
                    Limits.Check(field.Name, entries, Limits.ListEntries, "entries in a list");
                    Limits.Check(field.Name, reader.ValueSpan.Length, Limits.TextBytes, "bytes in a string");
                }
                if (reader.TokenType != JsonTokenType.PropertyName || reader.CurrentDepth != 1)
                    continue;
                var (line, position) = Place(body, reader.TokenStartIndex);
                fields.Add((Limits.Shown(reader.GetString()!), line, position));
                Limits.Check("body", fields.Count, Limits.Fields, "fields");
            }
        }
        catch (JsonException e)
        {
            var at = Offset(body, e.LineNumber ?? 0, e.BytePositionInLine ?? 0);
            var (problem, remedy) = fields.Count > 0 && reader.CurrentDepth == 0 && reader.TokenType == JsonTokenType.EndObject
                ? ("unexpected data after the end of the JSON object", "send one JSON object")
                : JsonText.Explain(body, at);
            throw Bad("malformed-json", "body",
                string.Create(CultureInfo.InvariantCulture, $"line {e.LineNumber + 1}, position {e.BytePositionInLine + 1}: {problem}"),
                remedy);
        }
        return fields;
    }

    private static int Offset(ReadOnlySpan<byte> body, long line, long position)
    {
        var at = 0;
        for (; line > 0 && body[at..].IndexOf((byte)'\n') is >= 0 and var end; line--)
            at += end + 1;
        return at + (int)position;
    }

    private static (long Line, long Position) Place(ReadOnlySpan<byte> body, long at)
    {
        var before = body[..(int)at];
        return (before.Count((byte)'\n') + 1, at - before.LastIndexOf((byte)'\n'));
    }

    private static RegistryException Mistyped(ReadOnlySpan<byte> body, JsonTypeInfo type, JsonException error)
    {
        var field = (error.Path ?? "$").TrimStart('$', '.');
        var name = field.Split('.', '[')[0];
        var property = type.Properties.FirstOrDefault(p => p.Name == name);
        var given = Value(body, field);
        var wanted = property?.PropertyType;
        // Inside a list it is the entry that is wrong, not the list.
        if (field.EndsWith(']') && wanted is { IsGenericType: true })
            wanted = wanted.GetGenericArguments()[^1];
        var expected = wanted is null ? "a value of the expected type" : Expected(wanted);
        var value = Limits.Shown(given?.ToString() ?? "");
        return new RegistryException(StatusCodes.Status400BadRequest, new ErrorBody
        {
            Code = "invalid-field",
            Message = $"{field} '{value}': line {error.LineNumber + 1}, position {error.BytePositionInLine + 1}: expected {expected}",
            Field = field,
            Value = value,
            Remedy = Remedy(wanted, given, value) ?? $"give {expected}",
        });
    }

    /// <summary>Where only the quotation marks are wrong, that is all there is to say.</summary>
    private static string? Remedy(Type? wanted, JsonElement? given, string value)
    {
        wanted = wanted is null ? null : Nullable.GetUnderlyingType(wanted) ?? wanted;
        return given?.ValueKind switch
        {
            JsonValueKind.Number or JsonValueKind.True or JsonValueKind.False
                when wanted == typeof(string) => $"write it in quotation marks: \"{value}\"",
            JsonValueKind.String when wanted == typeof(bool) && value.ToLowerInvariant() is "true" or "false" =>
                $"write it without quotation marks: {value.ToLowerInvariant()}",
            JsonValueKind.String when (wanted == typeof(int) || wanted == typeof(long)) && long.TryParse(value, NumberStyles.Integer,
                CultureInfo.InvariantCulture, out _) => $"write it without quotation marks: {value}",
            JsonValueKind.String or JsonValueKind.Number
                when wanted is { IsGenericType: true }
                    && wanted.GetGenericArguments() is [var item] && item == typeof(string) => $"write a list: [\"{value}\"]",
            _ => null,
        };
    }

    /// <param name="path">As the reader says it: <c>ports[0]</c>, <c>health.interval</c>.</param>
    /// <returns>Null: it cannot be found again.</returns>
    private static JsonElement? Value(ReadOnlySpan<byte> body, string path)
    {
        using var document = JsonDocument.Parse(Encoding.UTF8.GetString(body));
        var at = document.RootElement;
        foreach (var part in path.Split('.', '[', ']').Where(part => part.Length > 0))
        {
            if (at.ValueKind == JsonValueKind.Array
                && int.TryParse(part, NumberStyles.None, CultureInfo.InvariantCulture, out var index) && index < at.GetArrayLength())
                at = at[index];
            else if (at.ValueKind == JsonValueKind.Object && at.TryGetProperty(part, out var member))
                at = member;
            else
                return null;
        }
        return at.Clone();
    }

    private static string Expected(Type type)
    {
        type = Nullable.GetUnderlyingType(type) ?? type;
        if (type.IsEnum)
            return "one of " + string.Join(", ", Enum.GetNames(type).Select(n => JsonNamingPolicy.CamelCase.ConvertName(n)));
        if (type == typeof(string))
            return "a string";
        if (type == typeof(bool))
            return "true or false";
        if (type == typeof(int) || type == typeof(long))
            return "a whole number";
        if (type == typeof(System.Net.IPAddress))
            return "an IP address, such as \"192.0.2.1\"";
        if (type.IsAssignableTo(typeof(IEnumerable<KeyValuePair<string, string>>)))
            return "an object of strings";
        return type.IsAssignableTo(typeof(System.Collections.IEnumerable)) ? "a list" : "a value of the expected type";
    }

    private static RegistryException Bad(string code, string field, string problem, string remedy) =>
        new(StatusCodes.Status400BadRequest, Error(code, field, problem, remedy));

    private static ErrorBody Error(string code, string field, string problem, string remedy) => new()
    {
        Code = code,
        Message = $"{field}: {problem}",
        Field = field,
        Remedy = remedy,
    };

    private sealed record KeptBody(byte[] Bytes);
}
