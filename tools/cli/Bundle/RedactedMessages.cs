using System.Text.Json;
using System.Text.RegularExpressions;

namespace OverlayNet.Tools.Bundle;

/// <summary>
/// Removes from the daemon's messages what they quote of health checks and programs. Pure. Logs and events outlive a check and a release,
/// so a quotation is recognised by the words before it, and not only by its value.
/// </summary>
/// <param name="credentials">Removed wherever they appear.</param>
internal sealed partial class RedactedMessages(IEnumerable<string> credentials)
{
    // A shorter one, such as the expected answer "running", is as likely to be a word of the message.
    private const int MinLength = 8;
    private readonly string[] _credentials =
        [.. credentials.Where(text => text.Length >= MinLength).OrderByDescending(text => text.Length)];

    /// <summary>Redacts each string of a JSON document, or of one document per line. Also if it breaks off.</summary>
    public string OfJson(string json) => JsonString().Replace(json, match =>
    {
        try
        {
            using var document = JsonDocument.Parse(match.Value);
            var text = document.RootElement.GetString()!;
            return Of(text) is var redacted && redacted == text ? match.Value : $"\"{JsonEncodedText.Encode(redacted)}\"";
        }
        catch (Exception e) when (e is JsonException or InvalidOperationException)
        {
            return $"\"{Redaction.Removed}\"";
        }
    });

    /// <summary>Redacts the output of <c>journalctl</c>, which also has whatever track and notify programs print.</summary>
    public string OfJournal(string journal) => string.Join('\n', journal.Split('\n').Select(line =>
        line.Length == 0 || OwnLine().IsMatch(line) ? Of(line) : JournalPrefix().Match(line).Value + Redaction.Removed));

    private string Of(string message)
    {
        message = _credentials.Aggregate(message, (text, one) => text.Replace(one, Redaction.Removed, StringComparison.Ordinal));
        return Quotation().Replace(Assignment().Replace(message, Redaction.Removed), "${before}" + Redaction.Removed);
    }

    /// <summary>The value of an environment variable, which a command line may begin with.</summary>
    [GeneratedRegex(@"(?<=\b[A-Z][A-Z0-9_]+=)[^\s""\\]+")]
    private static partial Regex Assignment();

    [GeneratedRegex("""
        (?<before>
            (body|bytes)\ does\ not\ contain\                       # the expected answer of an HTTP or UDP check
          | (failed\ with\ exit|exited\ with)\ code\ -?\d+:\        # the output of an exec check or a takeover program
          | gRPC\ status\ \d+:\                                     # the server's message
          | \ is\ critical\.\                                       # the output of a Consul check
          | notify\ program\ \S+\ (?!failed\ for\ state)            # a notify script's arguments
          | (checks\ are\ down:|first\ result\ of)\ \S+\            # a track's arguments
          | \b(health|backends|tracks|notifyScripts|authPass)\ (?='|\\u0027)  # a refused value
        ).+
        | (?<before>\b(script|process)\ \S+\ ).+(?=\ is\ down)      # a track's arguments
        """, RegexOptions.IgnorePatternWhitespace | RegexOptions.Singleline | RegexOptions.ExplicitCapture)]
    private static partial Regex Quotation();

    [GeneratedRegex("""
        "(?>[^"\\\n]+|\\.)*"?
        """)]
    private static partial Regex JsonString();

    [GeneratedRegex("""
        ^(--\ |\S+\ \S+\ (systemd\[1\]:|\S+:\ (
            \S+\ (crit|fail|warn|info|dbug|trce):\ [\w-]+\[\d+\]\   # the text format
          | \{"Timestamp":"[^"]*","EventId":                        # log.json
          | overlaynetd:\ | Unhandled\ exception | \ +at\ \S+\(     # the daemon cannot run, or has crashed
        )))
        """, RegexOptions.IgnorePatternWhitespace | RegexOptions.ExplicitCapture)]
    private static partial Regex OwnLine();

    [GeneratedRegex(@"^\d\S+ \S+ \S+: ")]
    private static partial Regex JournalPrefix();
}
