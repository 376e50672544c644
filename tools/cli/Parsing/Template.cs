using System.Globalization;
using System.Text;
using System.Text.Json;
using System.Text.RegularExpressions;
using OverlayNet.Contracts;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Parsing;

/// <summary>What <c>--format</c> takes: fields in double braces, as in docker's <c>'{{.ID}} {{.Name}}'</c>, and <c>{{json
/// .}}</c>.</summary>
internal sealed partial class Template
{
    private static readonly string[] Abbreviations = ["ID", "VNI", "MTU", "MAC", "VIP", "VRID", "DC"];
    private readonly List<(string Text, string[]? Path, bool Json)> _parts = [];

    private Template()
    {
    }

    /// <summary>The fields, as they are written.</summary>
    public IEnumerable<string> Fields => _parts.Where(part => part.Path is { Length: > 0 }).Select(part => string.Join('.', part.Path!));

    /// <param name="known">What a field may begin with, without regard to case.</param>
    /// <exception cref="CommandFailure">Not understood, or a field that does not exist.</exception>
    public static Template Parse(string text, IReadOnlyCollection<string> known)
    {
        var template = new Template();
        var at = 0;
        foreach (Match match in Braces().Matches(text))
        {
            template._parts.Add((Unescape(text[at..match.Index]), null, false));
            at = match.Index + match.Length;
            if (Field().Match(match.Groups[1].Value) is not { Success: true } field)
                throw new CommandFailure(ExitCodes.BadInput, $"--format '{match.Value}' is not a supported template expression",
                    "use fields such as {{.Name}} or {{json .}}; for anything more complex, use --json with jq");
            var path = field.Groups[2].Value.Split('.', StringSplitOptions.RemoveEmptyEntries);
            if (path.Length > 0 && !known.Contains(path[0], StringComparer.OrdinalIgnoreCase))
                throw new CommandFailure(ExitCodes.BadInput, $"--format '{match.Value}': there is no field '{path[0]}'",
                    $"{(NearestWord.Of(path[0], known) is { } near ? $"did you mean '{near}'? " : "")}fields: {string.Join(", ", known)}");
            template._parts.Add(("", path, field.Groups[1].Success));
        }
        template._parts.Add((Unescape(text[at..]), null, false));
        return template;
    }

    public string Render(JsonElement item)
    {
        var text = new StringBuilder();
        foreach (var (literal, path, json) in _parts)
            text.Append(path is null ? literal : Value(path.Aggregate((JsonElement?)item, Member), json));
        return text.ToString();
    }

    private static JsonElement? Member(JsonElement? of, string name)
    {
        if (of is not { ValueKind: JsonValueKind.Object } item)
            return null;
        foreach (var member in item.EnumerateObject())
        {
            if (member.Name.Equals(name, StringComparison.OrdinalIgnoreCase))
                return member.Value;
        }
        return null;
    }

    private static string Value(JsonElement? value, bool json) => value switch
    {
        null => json ? "null" : "",
        { } given when json => JsonSerializer.Serialize(given, CliJson.Default.JsonElement),
        { ValueKind: JsonValueKind.String } given => given.GetString()!,
        { ValueKind: JsonValueKind.Null } => "",
        { ValueKind: JsonValueKind.Array } given =>
            string.Join(", ", given.EnumerateArray().Select(item => Value(item, json: item.ValueKind == JsonValueKind.Object))),
        { } given => given.GetRawText(),
    };

    /// <summary>Shells leave \t and \n as they are typed.</summary>
    private static string Unescape(string text) =>
        text.Replace("\\t", "\t", StringComparison.Ordinal).Replace("\\n", "\n", StringComparison.Ordinal);

    /// <summary><c>LAST ERROR</c> becomes <c>LastError</c>; abbreviations stay.</summary>
    public static string FieldName(string header) => string.Concat(header.Split(' ').Select(word =>
        Abbreviations.Contains(word) ? word : word[..1] + word[1..].ToLower(CultureInfo.InvariantCulture)));

    [GeneratedRegex(@"\{\{(.*?)\}\}")]
    private static partial Regex Braces();

    [GeneratedRegex(@"^\s*(json\s+)?\.([A-Za-z0-9_.]*)\s*$")]
    private static partial Regex Field();
}

[System.Text.Json.Serialization.JsonSerializable(typeof(JsonElement))]
[System.Text.Json.Serialization.JsonSerializable(typeof(Dictionary<string, string>))]
internal sealed partial class CliJson : System.Text.Json.Serialization.JsonSerializerContext;
