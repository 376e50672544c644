using System.CommandLine;
using System.CommandLine.Parsing;
using System.Text.Json;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Input;
using OverlayNet.Tools.Parsing;

namespace OverlayNet.Tools.Files;

/// <summary>An object as a file describes it, and where.</summary>
internal sealed record DescribedObject(FileSection Section, WantedObject Wanted, MapEntry Entry, IReadOnlyList<MapEntry> Settings);

/// <summary>
/// Files that describe networks, services and floating VIPs. A setting has the name of the command line's option and takes what that takes.
/// Everything that is wrong is collected, with its place.
/// </summary>
internal sealed class ClusterFile(IReadOnlyList<FileSection> sections)
{
    private const string Top = "name, networks, services and vips";
    private readonly Dictionary<(string Kind, string? Network, string Name), Place> _seen = [];
    private readonly InputBudget _budget = new();
    private Place? _named;
    private bool _merges;

    /// <summary>The name under which all of it belongs together; null: none is given.</summary>
    public string? Set { get; private set; }

    /// <summary>Every name that was read; more than one is a problem.</summary>
    public HashSet<string> Names { get; } = [];

    public List<DescribedObject> Objects { get; } = [];

    /// <summary>The positions in <see cref="Objects"/> of those from documents with <c>merge: true</c>.</summary>
    public List<int> Merged { get; } = [];

    public List<Problem> Problems { get; } = [];

    /// <exception cref="InputException">The files exceed a limit.</exception>
    public void Read(string file, string text)
    {
        foreach (var document in YamlTree.Read(file, text, _budget, Problems, new YamlOptions(Entries: InputLimit.Entries)))
        {
            if (document is MapNode map)
                Read(map);
            else if (document is not TextNode { IsNothing: true })
                Problems.Add(new Problem(document.Place, "this YAML document is not a cluster description",
                    $"write a mapping with one or more of the top-level keys {Top}"));
        }
    }

    /// <summary>Reads an import's objects, so that errors point into the files that they were converted from.</summary>
    public void Read(string set, IEnumerable<FileObject> objects)
    {
        Set = set;
        foreach (var item in objects)
        {
            var settings = new MapNode(item.Place!, [.. item.Settings.Select(setting => setting.ToEntry(setting.Place ?? item.Place!))]);
            Read(sections.Single(section => section.Key == item.Section), new MapEntry(item.Place!, item.Name, settings), item.Name,
                settings);
        }
    }

    /// <summary>Where the daemon's complaint about an object belongs.</summary>
    public static Place PlaceOf(DescribedObject item, ErrorBody error)
    {
        if (error.Field is not { } field || field == "name")
            return item.Entry.Place;
        var entries = item.Settings.Where(entry => IsAlike(entry.Key, field)).ToList();
        var leaves = entries.SelectMany(entry => Leaves(entry.Value)).Where(leaf => leaf.Text.Length > 0).ToList();
        return (leaves.FirstOrDefault(leaf => leaf.Text == error.Value)
            ?? leaves.FirstOrDefault(leaf => error.Value?.Contains(leaf.Text, StringComparison.Ordinal) == true))?.Place
            ?? entries.OrderBy(entry => Math.Abs(entry.Key.Length - field.Length)).FirstOrDefault()?.Place
            ?? item.Entry.Place;
    }

    /// <summary>The daemon says <c>affinitySeconds</c> and <c>priorities</c> where the command line has <c>affinity</c> and
    /// <c>priority</c>.</summary>
    private static bool IsAlike(string key, string field)
    {
        var (a, b) = (key.Replace("-", "", StringComparison.Ordinal), field.ToLowerInvariant());
        var shorter = Math.Min(a.Length, b.Length);
        var common = a.Zip(b).TakeWhile(pair => pair.First == pair.Second).Count();
        return common >= 3 && common >= shorter - 1;
    }

    private static IEnumerable<TextNode> Leaves(FileNode node) => node switch
    {
        TextNode text => [text],
        ListNode list => list.Items.SelectMany(Leaves),
        MapNode map => map.Entries.SelectMany(entry => Leaves(entry.Value)),
    };

    private static IEnumerable<Place> PlacesIn(FileNode node) =>
        (node as MapNode)?.Entries.Select(entry => entry.Place) ?? (node as ListNode)?.Items.Select(item => item.Place) ?? [];

    private void Read(MapNode document)
    {
        var merges = document["merge"] is null ? false : Booleans.Parse(document.Text("merge"));
        if (merges is null)
            Problems.Add(new Problem(document["merge"]!.Place, "'merge' is neither true nor false", "write 'merge: true', or omit it"));
        _merges = merges == true;
        foreach (var entry in document.Entries.Where(entry => entry.Key != "merge"))
        {
            if (entry.Key == "name")
                Name(entry);
            else if (sections.FirstOrDefault(section => section.Key == entry.Key) is { } section)
                Read(section, entry.Value);
            // As in compose files: for anchors, and for other programs.
            else if (!entry.Key.StartsWith("x-", StringComparison.Ordinal))
                Problems.Add(new Problem(entry.Place, $"there is no section '{entry.Key}'",
                    DidYouMean(entry.Key, [.. sections.Select(section => section.Key), "name"], $"the sections are {Top}")));
        }
    }

    private void Name(MapEntry entry)
    {
        InputLimit.ValueBytes.Check(entry.Place, (entry.Value as TextNode)?.Text.Length ?? 0);
        if (entry.Value is TextNode { IsNothing: false } given)
            Names.Add(given.Text);
        if (entry.Value is not TextNode { IsNothing: false, Text: var name })
            Problems.Add(new Problem(entry.Value.Place, "'name' must be a single non-empty value", "write 'name: shop'"));
        else if (Set is not null && Set != name)
            Problems.Add(new Problem(entry.Place, $"'name' is '{name}' in this file, but '{Set}' in {_named}",
                "use the same name in all files that are applied together"));
        else
            (Set, _named) = (name, entry.Place);
    }

    private void Read(FileSection section, FileNode value)
    {
        foreach (var place in PlacesIn(value))
            _budget.Spend(InputLimit.Objects, place);
        switch (value)
        {
            case TextNode { IsNothing: true }:
                break;
            case MapNode map:
                foreach (var entry in map.Entries)
                    Read(section, entry, entry.Key, entry.Value);
                break;
            case ListNode list:
                foreach (var item in list.Items)
                {
                    if (item is MapNode settings && settings.Entries.FirstOrDefault(
                        entry => entry.Key == "name") is { Value: TextNode { IsNothing: false } name } named)
                        Read(section, named with { Place = name.Place }, name.Text,
                            settings with { Entries = [.. settings.Entries.Where(entry => entry != named)] });
                    else
                        Problems.Add(
                            new Problem(item.Place, $"this {section.Kind} has no name",
                                "begin the list item with a name, such as '- name: web'"));
                }
                break;
            default:
                Problems.Add(new Problem(value.Place, $"'{section.Key}' must list objects by name",
                    "write each name on its own line, followed by ':', with its settings indented below"));
                break;
        }
    }

    private void Read(FileSection section, MapEntry entry, string name, FileNode value)
    {
        if (value is not (MapNode or TextNode { IsNothing: true }))
        {
            Problems.Add(
                new Problem(value.Place, $"the settings of {section.Kind} '{name}' are not a mapping",
                    "write the settings below the name as 'key: value'"));
            return;
        }
        var settings = (value as MapNode)?.Entries ?? [];
        var before = Problems.Count;
        var words = new List<string>();
        var given = new Dictionary<Option, MapEntry>();
        foreach (var setting in settings)
        {
            if (section.Find(setting.Key) is not { } option)
                Problems.Add(Unknown(section, setting));
            else if (!given.TryAdd(option, setting))
                Problems.Add(new Problem(setting.Place, $"'{setting.Key}' and '{given[option].Key}' are the same setting",
                    "remove one of the two"));
            else
                words.AddRange(setting.Value is ListNode { Items: [] } && section.KeepsIfOmitted(option) ? [option.Name, ""]
                    : Words(option, setting));
        }
        foreach (var option in section.Options.Where(option => option.Value.Required
            && given.GetValueOrDefault(option.Value)?.Value is null or TextNode { IsNothing: true } or ListNode { Items: [] }))
            Problems.Add(new Problem(entry.Place, $"{section.Kind} '{name}' has no '{option.Key}'",
                $"add this required setting: {option.Value.Description}"));
        var parsed = section.Create.Parse([.. words, "--", name]);
        foreach (var error in parsed.Errors.Take(ProblemList.MaxShown))
            Add(error, entry, given);
        if (Problems.Count == before && parsed.Errors is [var other, ..])
            Problems.Add(new Problem(entry.Place, $"{section.Kind} '{name}' is invalid: {other.Message}", "correct its name or settings"));
        if (Problems.Count > before)
            return;
        var wanted = section.Wanted(section.Create.Creates!.Value.Request(parsed));
        CheckSize(wanted, entry.Place);
        if (_merges)
            Merged.Add(Objects.Count);
        else if (!_seen.TryAdd((section.Kind, wanted.Service?.Network, name), entry.Place))
            Problems.Add(new Problem(entry.Place, $"{section.Kind} '{name}' is already defined in " +
                $"{_seen[(section.Kind, wanted.Service?.Network, name)]}", "remove or rename one of the two definitions"));
        Objects.Add(new DescribedObject(section, wanted, entry, settings));
    }

    /// <summary>The manager has the same limits, but cannot name a file or line.</summary>
    private void CheckSize(WantedObject wanted, Place place)
    {
        var json = JsonSerializer.SerializeToUtf8Bytes(wanted, OverlayNetJson.Default.WantedObject);
        _budget.Spend(InputLimit.RequestBytes, place, json.Length + 1);
        for (var reader = new Utf8JsonReader(json); reader.Read();)
            InputLimit.ValueBytes.Check(place, reader.ValueSpan.Length);
    }

    /// <summary>What would be typed on the command line.</summary>
    private List<string> Words(Option option, MapEntry setting)
    {
        var words = new List<string>();
        void Add(FileNode value, string? prefix = null)
        {
            if (value is not TextNode text)
                Problems.Add(
                    new Problem(value.Place, $"'{setting.Key}' takes {(FileSection.IsList(option) ? "a list of strings" : "one value")}",
                        $"write '{setting.Key}: {option.HelpName ?? "true"}'"));
            else if (!FileSection.IsSwitch(option) && prefix is null && text is { IsNothing: false, Text: "" })
                words.AddRange([option.Name, ""]);
            else if (!FileSection.IsSwitch(option))
                words.Add($"{option.Name}={prefix}{(text.IsNothing ? "" : text.Text)}");
            else if (Booleans.Parse(text.Text) is { } isOn)
                words.Add($"{option.Name}={isOn}");
            else
                Problems.Add(
                    new Problem(text.Place, $"'{text.Text}' is neither true nor false", $"write '{setting.Key}: true', or leave it out"));
        }
        void AddPairs(MapNode pairs)
        {
            foreach (var entry in pairs.Entries)
            {
                if (option.Name == "--label" && entry.Key.Contains('=', StringComparison.Ordinal))
                    Problems.Add(new Problem(entry.Place, $"the label key '{entry.Key}' contains '='", "write 'KEY: VALUE'"));
                Add(entry.Value, $"{entry.Key}=");
            }
        }
        switch (setting.Value)
        {
            // As if it were not there.
            case TextNode { IsNothing: true }:
                break;
            case ListNode list when FileSection.IsList(option):
                foreach (var item in list.Items)
                {
                    if (item is MapNode pairs && option.Name == "--label")
                        AddPairs(pairs);
                    else
                        Add(Joined(item, FileSection.IsNamed(option)));
                }
                break;
            case MapNode map when FileSection.IsNamed(option):
                AddPairs(map);
                break;
            default:
                Add(setting.Value);
                break;
        }
        return words;
    }

    /// <summary>
    /// An item with settings of its own: <c>{address: 192.0.2.31, port: 5432, weight: 3}</c> is <c>192.0.2.31:5432,weight=3</c>, and
    /// <c>{script: /bin/check, fall: 2}</c> is <c>script:/bin/check,fall=2</c>.
    /// </summary>
    private static FileNode Joined(FileNode item, bool isNamed)
    {
        if (item is not MapNode { Entries.Count: > 0 } map || !map.Entries.All(entry => entry.Value is TextNode))
            return item;
        var main = map.Entries.FirstOrDefault(entry => entry.Key == "address") ?? map.Entries[0];
        var text = ((TextNode)main.Value).Text;
        if (main.Key != "address")
            text = $"{main.Key}{(isNamed ? '=' : ':')}{text}";
        else if (map.Text("port") is { } port)
            text = $"{(text.Count(c => c == ':') > 1 && text[0] != '[' ? $"[{text}]" : text)}:{port}";
        var settings = map.Entries.Where(entry => entry != main && (main.Key != "address" || entry.Key != "port"))
            .Select(entry => $",{entry.Key}={((TextNode)entry.Value).Text}");
        return new TextNode(main.Value.Place, text + string.Concat(settings));
    }

    private void Add(ParseError error, MapEntry item, Dictionary<Option, MapEntry> given)
    {
        SymbolResult? at = error.SymbolResult;
        while (at is not (null or OptionResult))
            at = at.Parent;
        var halves = error.Message.Split('\n', 2);
        var setting = at is OptionResult result ? given.GetValueOrDefault(result.Option) : null;
        // The parser's own words are about options that are missing, which has been said.
        if (halves.Length < 2 && (setting is null || halves[0].Contains("required", StringComparison.Ordinal)))
            return;
        var message = halves[0].Replace("--", "", StringComparison.Ordinal);
        var place = setting is null
            ? item.Place
            : Leaves(setting.Value).FirstOrDefault(
                leaf => leaf.Text.Length > 0 && message.Contains($"{leaf.Text}'", StringComparison.Ordinal))?.Place ?? setting.Value.Place;
        Problems.Add(
            new Problem(place, message, halves.Length == 2 ? halves[1].Replace("--", "", StringComparison.Ordinal) :
                "specify exactly one value for this setting"));
    }

    private Problem Unknown(FileSection section, MapEntry setting)
    {
        if (setting.Key is "image" or "build" or "deploy" or "container_name" or "depends_on")
            return new Problem(setting.Place, $"'{setting.Key}' is a Docker Compose key",
                "convert the Compose file first with 'overlaynet import compose FILE'");
        return new Problem(setting.Place, $"a {section.Kind} has no setting '{setting.Key}'",
            DidYouMean(setting.Key, section.Options.Keys, $"list the settings with 'overlaynet {section.Kind} create --help'"));
    }

    private string DidYouMean(string word, IEnumerable<string> known, string otherwise) =>
        Problems.Count < ProblemList.MaxShown && NearestWord.Of(word, known) is { } near ? $"did you mean '{near}'?" : otherwise;
}
