using OverlayNet.Contracts;
using OverlayNet.Tools.Files;

namespace OverlayNet.Tools.Import.Compose;

/// <summary>Compose files as compose puts them together: several over one another, includes, <c>extends</c>, variables.</summary>
internal sealed class ComposeFiles(IReadOnlyDictionary<string, string> environment, Imported notes, List<Problem> problems)
{
    private const int MostDepth = 16;

    // A later file's list replaces these and is added to others.
    private static readonly HashSet<string> Replaced = ["command", "entrypoint", "test"];

    public MapNode? Read(IEnumerable<string> files)
    {
        MapNode? all = null;
        foreach (var file in files)
        {
            if (Load(file, 0) is { } next)
                all = all is null ? next : Merge(all, next);
        }
        return all;
    }

    private MapNode? Load(string file, int depth)
    {
        if (!File.Exists(file) || depth > MostDepth)
        {
            problems.Add(new Problem(new Place(file, 1, 1), depth > MostDepth ? "this file includes itself" : "there is no such file",
                "check the file path and any 'include' or 'extends' entry that refers to it"));
            return null;
        }
        var folder = Path.GetDirectoryName(Path.GetFullPath(file))!;
        var dotEnv = Path.Combine(folder, ".env");
        var variables = new ComposeVariables(
            ComposeVariables.Read(File.Exists(dotEnv) ? SavedText.Read(File.ReadAllBytes(dotEnv)) : null, environment), notes);
        MapNode? all = null;
        foreach (var document in YamlTree.Read(file, SavedText.Read(File.ReadAllBytes(file)), problems).OfType<MapNode>())
        {
            var next = (MapNode)variables.In(document);
            foreach (var include in next.List("include"))
            {
                foreach (var path in include is MapNode map ? map.List("path") : [include])
                {
                    if (path is TextNode { Text: var name } && Load(Path.Combine(folder, name), depth + 1) is { } included)
                        next = Merge(included, next);
                }
            }
            all = all is null ? next : Merge(all, next);
        }
        return all is null ? null : Extended(all, folder, depth);
    }

    private MapNode Extended(MapNode document, string folder, int depth)
    {
        if (document.Map("services") is not { } services)
            return document;
        var extended = services with
        {
            Entries = [.. services.Entries.Select(
                entry => entry.Value is MapNode service ? entry with { Value = Extended(service, services, folder, depth, 0) } : entry)]
        };
        return document with
        {
            Entries = [.. document.Entries.Select(entry => entry.Key == "services" ? entry with { Value = extended } : entry)]
        };
    }

    private MapNode Extended(MapNode service, MapNode services, string folder, int depth, int steps)
    {
        if (service["extends"] is not { } extends)
            return service;
        var name = extends is MapNode map ? map.Text("service") : (extends as TextNode)?.Text;
        var file = (extends as MapNode)?.Text("file");
        var from = file is null ? services : Load(Path.Combine(folder, file), depth + 1)?.Map("services");
        if (name is null || from?.Map(name) is not { } parent || steps > MostDepth)
        {
            notes.Note(extends.Place, $"there is no service '{name}' to extend", "set 'extends' to a service that the file defines");
            return service;
        }
        return Merge(Extended(parent, from, folder, depth, steps + 1), service);
    }

    /// <summary>Labels may be a section or a list of <c>KEY=VALUE</c>, and one may be laid over the other.</summary>
    private static MapEntry Sectioned(MapEntry entry) => entry is { Key: "labels", Value: ListNode list }
        ? entry with
        {
            Value = new MapNode(list.Place,
                [.. list.Items.OfType<TextNode>().Select(
                    item => new MapEntry(item.Place, item.Text.Split('=', 2)[0],
                        item with { Text = item.Text.Split('=', 2) is [_, var value] ? value : "" }))])
        }
        : entry;

    /// <summary>Sections are merged, lists are added to one another, the later text counts.</summary>
    private static MapNode Merge(MapNode under, MapNode over)
    {
        var entries = under.Entries.Select(Sectioned).ToList();
        foreach (var entry in over.Entries.Select(Sectioned))
        {
            var at = entries.FindIndex(own => own.Key == entry.Key);
            if (at < 0)
                entries.Add(entry);
            else
                entries[at] = entry with
                {
                    Value = (entries[at].Value, entry.Value) switch
                    {
                        (MapNode a, MapNode b) => Merge(a, b),
                        (ListNode a, ListNode b) when !Replaced.Contains(entry.Key) => b with { Items = [.. a.Items, .. b.Items] },
                        (_, var later) => later,
                    },
                };
        }
        return over with { Entries = entries };
    }
}
