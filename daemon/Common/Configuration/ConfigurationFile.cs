using OverlayNet.Contracts.Input;

namespace OverlayNet.Daemon.Configuration;

/// <summary>The settings in the daemon's YAML file, with the names of sections joined by dots.</summary>
internal sealed class ConfigurationFile(string file)
{
    // Longer than any setting's key.
    private const int MaxKey = 200;

    // Earlier releases accepted such padding and tabs, and an upgrade must not keep the daemon from starting.
    private static readonly YamlOptions Options = new(AcceptsTabs: true);
    private readonly InputReader _reader = new(InputLimit.ConfigurationBytes) { AcceptsNulPadding = true };

    /// <exception cref="ConfigurationException">The file cannot be read, is not valid YAML, or has a setting twice.</exception>
    public IEnumerable<(string Key, string Value, Place Place)> Settings()
    {
        var lines = new Dictionary<string, int>();
        foreach (var (key, value, place) in Documents().SelectMany(document => Flatten(document, "")))
        {
            yield return lines.TryAdd(key, place.Line) ? (key, value, place)
                : throw Refuse(new(place, $"{key} is already set in line {lines[key]}", "remove one of the two"));
        }
    }

    /// <summary>Adds the file and line to a message, and any pasted character that may be the cause.</summary>
    public ConfigurationException Refuse(Place place, string message) => new(string.Join('\n',
        _reader.CausesOf([new Problem(place, "", "")]).Select(cause => At(cause.Place, $"{cause.Message}; {cause.Remedy}"))
            .Append(At(place, message)).Distinct()));

    private ConfigurationException Refuse(Problem problem) => Refuse(problem.Place, $"{problem.Message}; {problem.Remedy}");

    private string At(Place place, string message) => place.Line == 0 ? $"{file}: {message}" : $"{file}, line {place.Line}: {message}";

    private List<FileNode> Documents()
    {
        var problems = new List<Problem>();
        try
        {
            var documents = YamlTree.Read(file, _reader.Read(file), _reader.Budget, problems, Options);
            documents.RemoveAll(document => document is TextNode { Text: "" });
            if (documents is [_, var second, ..])
                problems.Add(new Problem(second.Place, "a second YAML document begins here, but only one is allowed",
                    "remove the '---' line before it"));
            return problems is [var first, ..] ? throw Refuse(first) : documents;
        }
        catch (InputException e)
        {
            throw Refuse(e.Problem);
        }
    }

    private IEnumerable<(string Key, string Value, Place Place)> Flatten(FileNode node, string path) => node switch
    {
        _ when path.Length > MaxKey => [(path[..MaxKey], "", node.Place)],
        MapNode map => map.Entries.SelectMany(entry => Flatten(entry.Value, path.Length == 0 ? entry.Key : $"{path}.{entry.Key}")),
        ListNode list when path.Length > 0 => [(path, string.Join(',', list.Items.Select(item => (item as TextNode)?.Text
            ?? throw Refuse(item.Place, $"{path}: this item is not a single value; put it in quotation marks"))), list.Place)],
        TextNode { IsNothing: true } when IsSection(path) => [],
        TextNode text when path.Length > 0 => [(path, text.Text, text.Place)],
        _ => throw Refuse(node.Place, "write each setting as a 'key: value' line, and indent the keys of a section"),
    };

    private static bool IsSection(string path) => OptionKeys.All.All(option => option.Key != path)
        && OptionKeys.All.Any(option => option.Key.StartsWith($"{path}.", StringComparison.Ordinal));
}
