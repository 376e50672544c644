using System.Text;
using System.Text.Json;

namespace OverlayNet.Tools.Files;

/// <summary>JSON as a tree with places; comments and a comma too many, which other programs take as well, do no harm.</summary>
internal static class JsonTree
{
    /// <returns>The top-level values, of which <c>cat</c> and <c>docker inspect --format</c> write several; those before an
    /// error.</returns>
    public static List<FileNode> Read(string file, string text, List<Problem> problems)
    {
        var bytes = Encoding.UTF8.GetBytes(text);
        var reader = new Utf8JsonReader(bytes,
            new JsonReaderOptions { AllowTrailingCommas = true, AllowMultipleValues = true, CommentHandling = JsonCommentHandling.Skip });
        var values = new List<FileNode>();
        try
        {
            while (reader.Read())
                values.Add(Node(file, bytes, ref reader));
        }
        catch (JsonException e)
        {
            problems.Add(new Problem(new Place(file, (int)(e.LineNumber ?? 0) + 1, (int)(e.BytePositionInLine ?? 0) + 1), "invalid JSON",
                "check the commas, quotation marks and braces on this line and the previous line"));
        }
        return values;
    }

    private static FileNode Node(string file, byte[] text, ref Utf8JsonReader reader)
    {
        var place = PlaceOf(file, text, (int)reader.TokenStartIndex);
        switch (reader.TokenType)
        {
            case JsonTokenType.StartArray:
                var items = new List<FileNode>();
                while (reader.Read() && reader.TokenType != JsonTokenType.EndArray)
                    items.Add(Node(file, text, ref reader));
                return new ListNode(place, items);
            case JsonTokenType.StartObject:
                var entries = new List<MapEntry>();
                while (reader.Read() && reader.TokenType != JsonTokenType.EndObject)
                {
                    var (at, key) = (PlaceOf(file, text, (int)reader.TokenStartIndex), reader.GetString()!);
                    reader.Read();
                    entries.Add(new MapEntry(at, key, Node(file, text, ref reader)));
                }
                return new MapNode(place, entries);
            case JsonTokenType.String:
                return new TextNode(place, reader.GetString()!, IsQuoted: true);
            default:
                return new TextNode(place, Encoding.UTF8.GetString(reader.ValueSpan));
        }
    }

    private static Place PlaceOf(string file, byte[] text, int at)
    {
        var before = text.AsSpan(0, at);
        return new Place(file, before.Count((byte)'\n') + 1, at - before.LastIndexOf((byte)'\n'));
    }
}
