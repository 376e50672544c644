using OverlayNet.Contracts.Input;

namespace OverlayNet.Tools.Import.Compose;

/// <summary>Resolves <c>extends</c> in one project. Each file and each service is resolved once, however many others use it.</summary>
/// <param name="readServices">A file's services as its documents define them, by name. The place names the file.</param>
internal sealed class ComposeExtends(Func<string, Place, ILookup<string, FileNode>> readServices, ComposeSchema schema,
    InputBudget budget, List<Problem> problems)
{
    private readonly Dictionary<(ILookup<string, FileNode> File, string Name), Definition?> _inFiles = [];
    private readonly Dictionary<MapNode, MapNode> _resolved = new(ReferenceEqualityComparer.Instance);

    /// <param name="Siblings">The services of its document; null: they are looked up in its file.</param>
    /// <param name="Directory">Where its relative paths start.</param>
    private sealed record Definition(string Name, MapNode Service, MapNode? Siblings, string Directory);

    public MapNode Resolve(MapNode services, string directory) => services with
    {
        Entries = [.. services.Entries.Select(entry => entry.Value is MapNode service
            ? entry with { Value = Resolve(new Definition(entry.Key, service, services, directory)) }
            : entry)],
    };

    // A loop, because a chain may be thousands of services long.
    private MapNode Resolve(Definition start)
    {
        var (chain, seen) = (new Stack<MapNode>(), new HashSet<MapNode>(ReferenceEqualityComparer.Instance));
        MapNode? result = null;
        for (var next = start; next is not null && !_resolved.TryGetValue(next.Service, out result); next = ParentOf(next))
        {
            if (!seen.Add(next.Service))
            {
                problems.Add(new Problem(chain.Peek()["extends"]!.Place, $"service '{next.Name}' extends itself",
                    "remove one 'extends' entry of the cycle"));
                break;
            }
            chain.Push(next.Service);
        }
        foreach (var service in chain)
            _resolved[service] = result = result is null ? service : Extend(result, service);
        return result!;
    }

    private MapNode Extend(MapNode parent, MapNode service)
    {
        budget.Repeat(service["extends"]!.Place, parent);
        var merged = ComposeMerge.Merge(parent, service);
        return merged with { Entries = [.. merged.Entries.Where(entry => entry.Key != "extends")] };
    }

    private Definition? ParentOf(Definition child)
    {
        if (child.Service["extends"] is not { } extends)
            return null;
        var name = (extends as MapNode)?.Text("service") ?? (extends as TextNode)?.Text ?? "";
        var parent = (extends as MapNode)?.Text("file") is { } file
            ? InFile(Path.Combine(child.Directory, file), name, extends.Place)
            : child.Siblings is null ? InFile(child.Service.Place.File, name, extends.Place)
            : child.Siblings.Map(name) is { } sibling ? child with { Name = name, Service = sibling } : null;
        if (parent is null)
            problems.Add(new Problem(extends.Place, $"there is no service '{name}' to extend", "name a service that the file defines"));
        return parent;
    }

    private Definition? InFile(string path, string name, Place referrer)
    {
        var services = readServices(path, referrer);
        if (_inFiles.TryGetValue((services, name), out var known))
            return known;
        var parts = new List<MapNode>();
        foreach (var part in services[name])
        {
            if (part.Tag is ComposeMerge.Reset or ComposeMerge.Override)
                parts.Clear();
            if (part.Tag != ComposeMerge.Reset && part is MapNode or TextNode { IsNothing: true })
                parts.Add(schema.ReadService(part as MapNode ?? new MapNode(part.Place, [])));
        }
        // The tags of a single definition stay, because they apply to the service that it extends in turn.
        var service = parts.Count > 1 ? ComposeMerge.MergeAll(parts[0].Place, parts, budget) : parts.SingleOrDefault();
        return _inFiles[(services, name)] =
            service is null ? null : new Definition(name, service, null, Path.GetDirectoryName(Path.GetFullPath(path))!);
    }
}
