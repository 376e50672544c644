using OverlayNet.Contracts.Input;
using OverlayNet.Tools.Import.Docker;

namespace OverlayNet.Tools.Import.Compose;

/// <summary>
/// The part of the Compose file format that affects networking and placement. Reading a document checks these settings, substitutes their
/// variables, turns their list forms into mappings and drops everything else. Settings that are only searched may have unset variables,
/// so the import needs none of the containers' secrets.
/// </summary>
internal sealed class ComposeSchema(ComposeVariables variables, List<Problem> problems)
{
    private delegate FileNode? Shape(ComposeSchema schema, FileNode node);

    private static readonly Shape Scalar = (schema, node) => node is TextNode ? schema.Substitute(node) : null;
    private static readonly Shape Scalars = ListOf(Scalar), ScalarOrList = Either(Scalar, Scalars);

    private static readonly Shape Labels = Either(MapOf(Scalar), ListAsMap(Scalars, item => Pair(item, '=')));

    private static readonly Shape Searched = (schema, node) => schema.SubstituteQuietly(node);

    // As one text, because a later command replaces an earlier one, whereas lists are appended.
    private static readonly Shape Command = (schema, node) => Searched(schema, node) switch
    {
        ListNode list => new TextNode(list.Place, string.Join(' ', list.Items.OfType<TextNode>().Select(word => word.Text)), IsQuoted: true)
        { Tag = list.Tag },
        var other => other,
    };

    private static readonly Shape SearchedList = (schema, node) =>
        Searched(schema, node is ListNode ? node : new ListNode(node.Place, [node]) { Tag = node.Tag });

    private static readonly (string, Shape) Extension = (ExtensionSettings.Key, (schema, node) => schema.Substitute(node));

    private static readonly Shape Attachment = Fields("ipv4_address ipv6_address mac_address interface_name", ("aliases", Scalars));

    private static readonly Shape Service = Fields("network_mode mac_address",
        ("extends", Either(Scalar, Fields("file service"))), ("profiles", Scalars), ("provider", Fields("type")),
        ("ports", ListOf(Either(Scalar, Fields("target published host_ip protocol mode")))), ("expose", Scalars),
        ("networks", Either(MapOf(Attachment),
            ListAsMap(Scalars, item => new MapEntry(item.Place, item.Text, new TextNode(item.Place, ""))))),
        ("links", Scalars), ("external_links", Scalars), ("labels", Labels),
        ("deploy", Fields("endpoint_mode", ("labels", Labels), ("replicas", Searched), ("mode", Searched), ("placement", Searched),
            ("restart_policy", Searched))), ("scale", Searched),
        ("volumes", SearchedList), ("volumes_from", SearchedList), ("pid", Searched), ("ipc", Searched), Extension,
        ("hostname", Searched), ("uts", Searched), ("extra_hosts", SearchedPairs('=', ':')),
        ("command", Command), ("entrypoint", Command), ("healthcheck", Fields("", ("test", Command), ("disable", Searched))),
        ("environment", SearchedPairs('=')), ("env_file", SearchedList), ("image", Searched), ("restart", Searched),
        ("depends_on", SearchedPairs('=')));

    private static readonly Shape Network = Fields("name driver internal enable_ipv4 enable_ipv6",
        ("external", Either(Scalar, Fields("name"))), ("driver_opts", MapOf(Scalar)), ("labels", Labels), Extension,
        ("ipam", Fields("driver", ("config", ListOf(Fields("subnet ip_range gateway", ("aux_addresses", MapOf(Scalar))))))));

    private static readonly Shape Document = Fields("", ("services", MapOf(Service)), ("networks", MapOf(Network)), ("volumes", Searched),
        Extension,
        ("include", ListOf(Either(Scalar, Fields("project_directory", ("path", ScalarOrList), ("env_file", ScalarOrList))))));

    public MapNode Read(MapNode document) => (MapNode)Document(this, document)!;

    public MapNode ReadService(MapNode service) => (MapNode)Service(this, service)!;

    private FileNode Substitute(FileNode node) => variables.In(node);

    private FileNode SubstituteQuietly(FileNode node) => variables.Quiet.In(node);

    private FileNode Misplaced(FileNode extension)
    {
        problems.Add(new Problem(extension.Place, $"{ExtensionSettings.Key} has no effect here",
            "move it directly under the service or network, or to the top level"));
        return extension;
    }

    private FileNode ReadField(Shape shape, MapEntry entry)
    {
        if (entry.Key.Any(char.IsUpper))
            problems.Add(new Problem(entry.Place, $"Compose does not accept the key '{entry.Key}'", "write it in lower case"));
        return Read(shape, entry.Value, $"'{entry.Key}'");
    }

    private FileNode Read(Shape shape, FileNode node, string what)
    {
        // Compose does not look for further tags inside a value that has '!override'.
        node = node.Tag == ComposeMerge.Override ? Untagged(node) with { Tag = node.Tag } : node;
        if (node is { Tag: ComposeMerge.Reset } or TextNode { IsNothing: true })
            return new TextNode(node.Place, "") { Tag = node.Tag };
        if (shape(this, node) is { } read)
            return read;
        var kind = node switch { MapNode => "a mapping", ListNode => "a list", _ => "a single value" };
        problems.Add(new Problem(node.Place, $"Compose does not accept {kind} as {what}", "check the file with 'docker compose config'"));
        return new TextNode(node.Place, "");
    }

    private static FileNode Untagged(FileNode node) => node switch
    {
        MapNode map => new MapNode(map.Place, [.. map.Entries.Select(entry => entry with { Value = Untagged(entry.Value) })]),
        ListNode list => new ListNode(list.Place, [.. list.Items.Select(Untagged)]),
        _ => node with { Tag = null },
    };

    private static Shape Either(Shape first, Shape second) => (schema, node) => first(schema, node) ?? second(schema, node);

    private static Shape ListOf(Shape item) => (schema, node) =>
        node is ListNode list ? list with { Items = [.. list.Items.Select(one => schema.Read(item, one, "an item of this list"))] } : null;

    private static Shape MapOf(Shape value) => (schema, node) => node is MapNode map
        ? map with { Entries = [.. map.Entries.Select(entry => entry with { Value = schema.Read(value, entry.Value, $"'{entry.Key}'") })] }
        : null;

    private static Shape SearchedPairs(params char[] separators) => Either(ListAsMap(Searched, item => Pair(item, separators)), Searched);

    private static MapEntry Pair(TextNode item, params char[] separators) => item.Text.Split(separators, 2) is [var key, var value]
        ? new MapEntry(item.Place, key, item with { Text = value, IsQuoted = true })
        : new MapEntry(item.Place, item.Text, item with { Text = "" });

    /// <summary>The last item with a key counts.</summary>
    private static Shape ListAsMap(Shape items, Func<TextNode, MapEntry> entryOf) => (schema, node) => items(schema, node) is ListNode list
        ? new MapNode(list.Place, [.. list.Items.OfType<TextNode>().Where(item => !item.IsNothing).Select(entryOf)
            .GroupBy(entry => entry.Key).Select(same => same.Last())])
        { Tag = list.Tag }
        : null;

    /// <param name="scalars">The keys that take a single value, separated by spaces.</param>
    private static Shape Fields(string scalars, params (string Key, Shape Shape)[] others)
    {
        var shapes = scalars.Split(' ', StringSplitOptions.RemoveEmptyEntries).Select(key => (Key: key, Shape: Scalar)).Concat(others)
            .ToDictionary(field => field.Key, field => field.Shape, StringComparer.OrdinalIgnoreCase);
        shapes.TryAdd(ExtensionSettings.Key, (schema, node) => schema.Misplaced(node));
        return (schema, node) => node is not MapNode map ? null : map with
        {
            Entries = [.. map.Entries.Where(entry => shapes.ContainsKey(entry.Key))
                .Select(entry => entry with { Value = schema.ReadField(shapes[entry.Key], entry) })],
        };
    }
}
