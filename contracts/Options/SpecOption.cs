using System.Collections;
using System.Text.Json;
using System.Text.Json.Serialization.Metadata;

namespace OverlayNet.Contracts;

/// <summary>What an option's value is. That decides how the command line reads it and how it is checked.</summary>
public enum OptionType
{
    Text,
    Switch,
    Number,
    Seconds,
    Milliseconds,
    Word,
    List,
    Labels,
    Ports,
    Address4,
    Address6,
    Prefix4,
    Prefix6,
    Prefixes,
    NetworkName,
    ServiceName,
}

/// <summary>Which commands take an option.</summary>
public enum OptionUse
{
    CreateAndUpdate,
    CreateOnly,
    UpdateOnly,
}

/// <summary>
/// One option of a network, service or floating VIP. Its flag, help text, key in a cluster file and schema entry all come from here.
/// </summary>
/// <param name="Property">The name of its property in the request.</param>
/// <param name="Help">Its meaning. The default, the range and the accepted words are appended.</param>
public sealed record SpecOption(string Flag, string Property, OptionType Type, string Help)
{
    /// <summary>The name in the API's JSON.</summary>
    public string Field { get; } = JsonNamingPolicy.CamelCase.ConvertName(Property);

    /// <summary>The key in a cluster file: the flag without dashes, in the plural if it is repeatable.</summary>
    public string Key
    {
        get => field ?? (!IsRepeatable ? Flag[2..] : Flag[^1] == 'y' ? $"{Flag[2..^1]}ies" : Flag[2..] + (Flag[^1] == 's' ? "es" : "s"));
        init;
    }

    public bool IsRepeatable => Type is OptionType.List or OptionType.Labels or OptionType.Ports or OptionType.Prefixes;

    /// <summary>A clearer spelling of the flag, which help shows first.</summary>
    public string? Alias { get; init; }

    public OptionUse Use { get; init; }

    public bool Required { get; init; }

    /// <summary>What help calls the value, where <see cref="Type"/> does not say.</summary>
    public string ValueName { get; init; } = "NAME";

    /// <summary>The default as help shows it; null: <see cref="Initial"/>.</summary>
    public string? Default { get; init; }

    /// <summary>The whole help text of the update command's flag; null: derived from <see cref="Help"/>.</summary>
    public string? UpdateHelp { get; init; }

    /// <summary>A second flag of the update command, which undoes this switch.</summary>
    public (string Flag, string Help)? Opposite { get; init; }

    public (int Min, int Max)? Range { get; init; }

    /// <summary>
    /// The durations that the flag accepts; null: it takes none. A <see cref="OptionType.Text"/> sets this, and is sent as it was typed.
    /// </summary>
    public DurationRange? Duration
    {
        get => field ?? (Type, Range) switch
        {
            (OptionType.Seconds, var (min, max)) => new($"{min}s", $"{max}s") { WholeSeconds = true },
            (OptionType.Milliseconds, var (min, max)) => new($"{min}ms", $"{max}ms") { BareUnit = Durations.Millisecond },
            _ => null,
        };
        init;
    }

    /// <summary>The words that a <see cref="OptionType.Word"/> takes, and the property's value for each.</summary>
    public (string Word, object Value)[] Words { get; init; } = [];

    /// <summary>The property's value that gives the default.</summary>
    public object? Initial { get; init; }

    /// <summary>A file that omits the option keeps the current value, because the cluster or another command chose it.</summary>
    public bool IsAllocated { get; init; }

    /// <summary>The property's value for a stored object; null: the daemon derives it.</summary>
    public Func<object, object?>? Load { get; private init; }

    /// <summary>A stored object with the property's value; null: the daemon has to parse the value first.</summary>
    public Func<object, object, object>? Store { get; private init; }

    /// <summary>Puts a flag's value into a request; null: the value is the property's.</summary>
    public Action<object, object>? FromFlag { get; private init; }

    /// <summary>The flag's value in a request; null: the value is the property's.</summary>
    public Func<object, object?>? ToFlag { get; private init; }

    /// <summary>An option that takes the members of an enum.</summary>
    public static SpecOption Of<T>(string flag, string property, string help) where T : struct, Enum =>
        new(flag, property, OptionType.Word, help)
        {
            Words = [.. Enum.GetValues<T>().Select(value => (JsonNamingPolicy.KebabCaseLower.ConvertName($"{value}"), (object)value))],
        };

    /// <summary>Null, an empty text and an empty list are alike.</summary>
    public static bool IsEmpty(object? value) => value is null or "" or ICollection { Count: 0 };

    /// <summary>Says where a stored object has the value. Exports read it there, and with a setter, requests store it there.</summary>
    public SpecOption Stored<TObject, T>(Func<TObject, T> load, Func<TObject, T, TObject>? store = null) where TObject : class => this with
    {
        Load = stored => load((TObject)stored),
        Store = store is null ? null : (stored, value) => store((TObject)stored, (T)value),
    };

    /// <summary>For a flag whose value is not simply the property's.</summary>
    public SpecOption Converted<TSpec, T>(Action<TSpec, T> fromFlag, Func<TSpec, object?> toFlag) => this with
    {
        FromFlag = (spec, value) => fromFlag((TSpec)spec, (T)value),
        ToFlag = spec => toFlag((TSpec)spec),
    };

    public object? Get(object spec) => PropertyOf(spec).Get!(spec);

    public void Set(object spec, object? value) => PropertyOf(spec).Set!(spec, value);

    /// <summary>A single value as the command line takes it.</summary>
    public string Text(object? value) => value switch
    {
        null => "none",
        bool isOn when Type == OptionType.Switch => Booleans.Format(isOn),
        _ => Array.Find(Words, word => word.Value.Equals(value)).Word ?? $"{value}",
    };

    private JsonPropertyInfo PropertyOf(object spec) =>
        OverlayNetJson.Default.GetTypeInfo(spec.GetType())!.Properties.First(property => property.Name == Field);
}

/// <summary>The options of one kind of object, in the order of help and exports.</summary>
/// <param name="defaults">A stored object with only default values.</param>
public sealed class OptionSet<T>(T defaults, params SpecOption[] options) where T : class
{
    public T Defaults { get; } = defaults;

    public IReadOnlyList<SpecOption> All { get; } =
        Array.ConvertAll(options, option => option with { Initial = option.Initial ?? option.Load?.Invoke(defaults) });
}
