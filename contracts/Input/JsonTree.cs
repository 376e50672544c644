using System.Text;
using System.Text.Json;

namespace OverlayNet.Contracts.Input;

/// <summary>JSON as a tree with places. It accepts comments and trailing commas and, as Go programs do, keys in any case.</summary>
public sealed class JsonTree
{
    private static readonly JsonReaderOptions Options = new()
    {
        AllowTrailingCommas = true,
        AllowMultipleValues = true,
        CommentHandling = JsonCommentHandling.Skip,
        MaxDepth = InputLimit.Depth.Max + 2,
    };

    private readonly TextLines _lines;
    private readonly byte[] _bytes;

    // The same position in the bytes and in the text.
    private int _byteOffset, _offset;
    private int _values;

    private JsonTree(string file, string text) =>
        (_lines, _bytes) = (new TextLines(file, text, InputLimit.JsonItems), Encoding.UTF8.GetBytes(text));

    /// <returns>The top-level values, of which <c>cat</c> and <c>docker inspect --format</c> write several; those before an
    /// error.</returns>
    /// <exception cref="InputException">The text exceeds a limit.</exception>
    public static List<FileNode> Read(string file, string text, List<Problem> problems)
    {
        var (tree, values) = (new JsonTree(file, text), new List<FileNode>());
        var reader = new Utf8JsonReader(tree._bytes, Options);
        try
        {
            while (reader.Read())
                values.Add(tree.Node(ref reader));
        }
        catch (JsonException e)
        {
            var hasTab = e.Message.StartsWith("'0x09'", StringComparison.Ordinal);
            problems.Add(new Problem(new Place(file, (int)(e.LineNumber ?? 0) + 1, (int)(e.BytePositionInLine ?? 0) + 1),
                hasTab ? "invalid JSON: a string contains a tab" : "invalid JSON",
                hasTab ? @"write it as \t" : "check the commas, quotation marks and braces on this line and the previous line"));
        }
        catch (InvalidOperationException)
        {
            problems.Add(new Problem(tree.PlaceOf(reader), @"invalid JSON: a \u escape is half of a surrogate pair", "remove the escape"));
        }
        return values;
    }

    private FileNode Node(ref Utf8JsonReader reader)
    {
        var place = PlaceOf(reader);
        InputLimit.Depth.Check(place, reader.CurrentDepth);
        InputLimit.JsonItems.Check(place, ++_values);
        switch (reader.TokenType)
        {
            case JsonTokenType.StartArray:
                var items = new List<FileNode>();
                while (reader.Read() && reader.TokenType != JsonTokenType.EndArray)
                    items.Add(Node(ref reader));
                return new ListNode(place, items);
            case JsonTokenType.StartObject:
                var entries = new List<MapEntry>();
                while (reader.Read() && reader.TokenType != JsonTokenType.EndObject)
                {
                    var (at, key) = (PlaceOf(reader), reader.GetString()!);
                    reader.Read();
                    entries.Add(new MapEntry(at, key, Node(ref reader)));
                }
                return new MapNode(place, entries) { Keys = StringComparer.OrdinalIgnoreCase };
            case JsonTokenType.String:
                return new TextNode(place, reader.GetString()!, IsQuoted: true);
            // Go programs read 80.0 as 80.
            case JsonTokenType.Number when reader.ValueSpan.EndsWith(".0"u8):
                return new TextNode(place, Encoding.UTF8.GetString(reader.ValueSpan[..^2]));
            default:
                return new TextNode(place, Encoding.UTF8.GetString(reader.ValueSpan));
        }
    }

    private Place PlaceOf(in Utf8JsonReader reader)
    {
        _offset += Encoding.UTF8.GetCharCount(_bytes.AsSpan(_byteOffset..(int)reader.TokenStartIndex));
        _byteOffset = (int)reader.TokenStartIndex;
        return _lines.At(_offset);
    }
}
