using OverlayNet.Contracts;
using OverlayNet.Contracts.Input;
using OverlayNet.Tools.Files;

namespace OverlayNet.Tools.Import;

/// <summary>What came of somebody else's files: objects, and whatever could not be carried over, with what to do instead.</summary>
internal sealed class Imported
{
    private readonly HashSet<Problem> _noted = [];

    public InputReader Input { get; init; } = new();

    /// <summary>The file's <c>name:</c>, which keeps its objects apart from those of other files; null: none.</summary>
    public string? Set { get; set; }

    /// <summary>The file adds to what the cluster has.</summary>
    public bool Merge { get; set; }

    /// <summary>Containers are about to be started from the result, so the files decide even for existing services.</summary>
    public bool IsDeployment { get; init; }

    public List<FileObject> Objects { get; } = [];

    /// <summary>In the order of the files.</summary>
    public List<Problem> Notes { get; } = [];

    /// <summary>The names that had to change. They are listed together, before the notes.</summary>
    public List<Problem> Renamed { get; } = [];

    /// <summary>What will work differently. These are listed first.</summary>
    public List<Problem> Changes { get; } = [];

    public void Change(Place place, string what, string advice) => Changes.Add(new Problem(place, $"change at run time: {what}", advice));

    /// <param name="what">The object with its old name.</param>
    public void Rename(Place place, string what, string name, string reason, string? advice = null) =>
        Renamed.Add(new Problem(place, $"{what} is named '{name}', because {reason}", advice ?? $"use the name '{name}' in commands"));

    public void Note(Place place, string what, string instead)
    {
        var note = new Problem(place, what, instead);
        if (_noted.Add(note))
            Notes.Add(note);
    }

    public void Add(string section, string name, IEnumerable<Setting?> settings) =>
        Objects.Add(new FileObject(section, name, [.. settings.OfType<Setting>()]));

    /// <summary>A service's external backends, with a note if <c>apply</c> will refuse their number.</summary>
    public Setting? Backends(Place place, IEnumerable<string> backends)
    {
        var setting = Several("backends", backends);
        if (setting?.Several?.Count > ServiceOptions.MaxBackends)
            Note(place, $"this service exceeds the limit of {ServiceOptions.MaxBackends} external backends",
                "split its backends over several services before you apply the file");
        return setting;
    }

    public static Setting? One(string key, string? value) => value is { Length: > 0 } ? new Setting(key, value) : null;

    public static Setting? Several(string key, IEnumerable<string> values) =>
        values.Distinct().ToList() is { Count: > 0 } list ? new Setting(key, Several: list) : null;

    public static Setting? Named(string key, IReadOnlyDictionary<string, string> values) =>
        values.Count > 0 ? new Setting(key, Named: values) : null;

    public static Setting? Switch(string key, bool isOn) => isOn ? new Setting(key, "true") : null;

    /// <summary>A boolean of the other program; false if it is absent. An unknown word gets a note.</summary>
    public bool IsTrue(FileNode? value)
    {
        if (value is not TextNode { IsNothing: false, Text: var text })
            return false;
        var isTrue = Booleans.Parse(text);
        if (isTrue is null)
            Note(value.Place, $"'{text}' is neither true nor false, so this setting is not imported", "write true or false");
        return isTrue is true;
    }

    /// <summary>The nearest of our schedulers, with a word about those that are not here.</summary>
    public string? Scheduler(Place place, string? word)
    {
        if (word is null or "rr" or "wrr" or "lc" or "wlc" or "sh" or "mh" or "sed" or "nq")
            return word == "wrr" ? null : word;
        var near = word is "dh" or "sh" or "lblc" or "lblcr" ? "mh" : "wlc";
        Note(place, $"scheduler '{word}' is not supported", $"'{near}' is used instead");
        return near;
    }
}
