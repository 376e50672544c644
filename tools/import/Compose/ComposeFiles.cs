using OverlayNet.Contracts.Input;
using OverlayNet.Tools.Import.Docker;

namespace OverlayNet.Tools.Import.Compose;

/// <summary>Reads Compose files and merges them into one document, with their <c>include</c> and <c>extends</c> entries resolved.</summary>
internal sealed class ComposeFiles(Imported notes, List<Problem> problems)
{
    private readonly Dictionary<string, List<MapNode>> _documents = [];
    private readonly Dictionary<List<MapNode>, ILookup<string, FileNode>> _services = [];
    private readonly HashSet<MapNode> _included = new(ReferenceEqualityComparer.Instance);
    private readonly Dictionary<(object Inherited, string Source), IReadOnlyDictionary<string, string>> _variables = [];

    /// <summary>The documents of a file. A generated override file has none: it describes the result of an import, not its input.</summary>
    /// <param name="referrer">The entry that names the file; null: the command line does.</param>
    public List<MapNode> Parse(string file, Place? referrer)
    {
        if (!File.Exists(file) && (file != TextFile.StandardInput || referrer is not null))
        {
            problems.Add(new Problem(referrer ?? new Place(file, 1, 1), $"there is no such file: {file}",
                "give the path of a local Compose file"));
            return [];
        }
        var location = notes.Input.LocationOf(file);
        if (_documents.TryGetValue(location, out var known))
            return known;
        var text = notes.Input.Read(file, referrer);
        notes.Input.CountUse(file, referrer ?? new Place(file, 1, 1));
        var documents = OverrideFile.IsGenerated(file, text) ? [] : YamlTree.Read(file, text, notes.Input.Budget, problems);
        foreach (var other in documents.Where(document => document is not (MapNode or TextNode { IsNothing: true })))
            problems.Add(new Problem(other.Place, "this YAML document is not a Compose file", "write a mapping with the key 'services'"));
        return _documents[location] = [.. documents.OfType<MapNode>()];
    }

    /// <param name="directory">The project directory, which relative paths in all the documents start from.</param>
    public MapNode Merge(IEnumerable<MapNode> documents, string directory, IReadOnlyDictionary<string, string> variables)
    {
        var schema = new ComposeSchema(new ComposeVariables(variables, notes, problems), problems);
        var extends = new ComposeExtends(ServicesOf, schema, notes.Input.Budget, problems);
        return ComposeMerge.MergeAll(new Place(directory, 1, 1), documents.Select(schema.Read).Select(document =>
        {
            var included = document.List("include").Select(include => Include(include, directory, variables)).OfType<MapNode>();
            var all = ComposeMerge.Merge(ComposeMerge.MergeAll(document.Place, included.Reverse(), notes.Input.Budget), document);
            return all with
            {
                Entries = [.. all.Entries.Where(entry => entry.Key != "include").Select(entry =>
                    entry is { Key: "services", Value: MapNode map } ? entry with { Value = extends.Resolve(map, directory) } : entry)],
            };
        }), notes.Input.Budget);
    }

    private ILookup<string, FileNode> ServicesOf(string file, Place referrer)
    {
        var documents = Parse(file, referrer);
        return _services.GetValueOrDefault(documents) ?? (_services[documents] =
            documents.SelectMany(document => document.Map("services")?.Entries ?? []).ToLookup(entry => entry.Key, entry => entry.Value));
    }

    private MapNode? Include(FileNode include, string directory, IReadOnlyDictionary<string, string> variables)
    {
        var settings = include as MapNode;
        List<string> Paths(IEnumerable<FileNode> names) => [.. names.OfType<TextNode>().Select(name => Path.Combine(directory, name.Text))];
        if (Paths(settings?.List("path") ?? [include]) is not [var first, ..] paths)
        {
            problems.Add(new Problem(include.Place, "this 'include' entry names no file", "add 'path'"));
            return null;
        }
        var own = settings?.Text("project_directory") is { } given ? Path.Combine(directory, given) : Path.GetDirectoryName(first) ?? "/";
        var documents = new List<MapNode>();
        foreach (var document in paths.SelectMany(path => Parse(path, include.Place)))
        {
            if (!_included.Add(document))
                notes.Input.Budget.Repeat(include.Place, document);
            documents.Add(document);
        }
        MapNode? included = null;
        notes.Input.Include(first, include.Place,
            () => included = Merge(documents, own, VariablesOf(Paths(settings?.List("env_file") ?? []), own, variables, include.Place)));
        return included;
    }

    private IReadOnlyDictionary<string, string> VariablesOf(List<string> files, string directory,
        IReadOnlyDictionary<string, string> inherited, Place referrer)
    {
        var key = ((object)inherited, string.Join('\0', files.DefaultIfEmpty(directory)));
        return _variables.GetValueOrDefault(key)
            ?? (_variables[key] = DotEnv.Read(files, directory, inherited, notes.Input, problems, referrer));
    }
}
