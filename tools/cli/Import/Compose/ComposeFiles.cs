using OverlayNet.Tools.Files;
using OverlayNet.Tools.Import.Docker;

namespace OverlayNet.Tools.Import.Compose;

/// <summary>Reads Compose files and merges them into one document, with their <c>include</c> and <c>extends</c> entries resolved.</summary>
internal sealed class ComposeFiles(Imported notes, List<Problem> problems)
{
    // The files that are being included and the services that are being extended, to find cycles.
    private readonly HashSet<(string File, string? Service)> _open = [];

    /// <summary>The documents of a file. A generated override file has none: it describes the result of an import, not its input.</summary>
    /// <param name="referrer">The entry that names the file; null: the command line does.</param>
    public List<MapNode> Parse(string file, Place? referrer)
    {
        if (!File.Exists(file) && (file != InputFiles.StandardInput || referrer is not null))
        {
            problems.Add(new Problem(referrer ?? new Place(file, 1, 1), $"there is no such file: {file}",
                "give the path of a local Compose file"));
            return [];
        }
        var text = InputFiles.ReadOne(file);
        var documents = OverrideFile.IsGenerated(file, text) ? [] : YamlTree.Read(file, text, problems);
        foreach (var other in documents.Where(document => document is not (MapNode or TextNode { IsNothing: true })))
            problems.Add(new Problem(other.Place, "this YAML document is not a Compose file", "write a mapping with the key 'services'"));
        return [.. documents.OfType<MapNode>()];
    }

    /// <param name="directory">The project directory, which relative paths in all the documents start from.</param>
    public MapNode Merge(IEnumerable<MapNode> documents, string directory, IReadOnlyDictionary<string, string> variables)
    {
        var schema = new ComposeSchema(new ComposeVariables(variables, notes, problems), problems);
        var all = new MapNode(new Place(directory, 1, 1), []);
        foreach (var document in documents.Select(schema.Read))
        {
            var next = document.List("include").Select(include => Include(include, directory, variables)).OfType<MapNode>()
                .Aggregate(document, (main, included) => ComposeMerge.Merge(included, main));
            all = ComposeMerge.Merge(all, next.Map("services") is { } services ? WithExtends(next, services, directory, schema) : next);
        }
        return ComposeMerge.Resolved(all);
    }

    private MapNode? Include(FileNode include, string directory, IReadOnlyDictionary<string, string> variables)
    {
        var settings = include as MapNode;
        List<string> Paths(IEnumerable<FileNode> names) => [.. names.OfType<TextNode>().Select(name => Path.Combine(directory, name.Text))];
        if (Paths(settings?.List("path") ?? [include]) is not [var first, ..] paths)
            return Refuse(include.Place, "this 'include' entry names no file", "add 'path'");
        var key = (Path.GetFullPath(first), (string?)null);
        if (!_open.Add(key))
            return Refuse(include.Place, $"{first} includes itself", "remove one 'include' entry of the cycle");
        var own = settings?.Text("project_directory") is { } given ? Path.Combine(directory, given) : Path.GetDirectoryName(first)!;
        var included = Merge(paths.SelectMany(path => Parse(path, include.Place)), own,
            DotEnv.Read(Paths(settings?.List("env_file") ?? []), own, variables, problems));
        _open.Remove(key);
        return included;
    }

    private MapNode WithExtends(MapNode document, MapNode services, string directory, ComposeSchema schema)
    {
        var extended = services with
        {
            Entries = [.. services.Entries.Select(
                entry => entry.Value is MapNode service ? entry with { Value = Extend(service, services, directory, schema) } : entry)],
        };
        return document with
        {
            Entries = [.. document.Entries.Select(entry =>
            entry.Key == "services" ? entry with { Value = extended } : entry)]
        };
    }

    private MapNode Extend(MapNode service, MapNode? services, string directory, ComposeSchema schema)
    {
        if (service["extends"] is not { } extends)
            return service;
        var name = (extends as MapNode)?.Text("service") ?? (extends as TextNode)?.Text ?? "";
        if ((extends as MapNode)?.Text("file") is { } file)
        {
            var path = Path.Combine(directory, file);
            directory = Path.GetDirectoryName(path)!;
            services = Parse(path, extends.Place).Select(document => schema.Read(document).Map("services"))
                .LastOrDefault(candidates => candidates?.Map(name) is not null);
        }
        if (services?.Map(name) is not { } parent)
            return Refuse(extends.Place, $"there is no service '{name}' to extend", "name a service that the file defines") ?? service;
        var key = (Path.GetFullPath(parent.Place.File), name);
        if (!_open.Add(key))
            return Refuse(extends.Place, $"service '{name}' extends itself", "remove one 'extends' entry of the cycle") ?? service;
        var merged = ComposeMerge.Merge(Extend(parent, services, directory, schema), service);
        _open.Remove(key);
        return merged with { Entries = [.. merged.Entries.Where(entry => entry.Key != "extends")] };
    }

    private MapNode? Refuse(Place place, string message, string remedy)
    {
        problems.Add(new Problem(place, message, remedy));
        return null;
    }
}
