using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>Moves the values of declared options between requests and stored objects. Pure.</summary>
internal static class SpecBinding
{
    /// <summary>The object with those values of a request that are stored without parsing. An empty text is stored as null.</summary>
    public static T Store<T>(this OptionSet<T> options, T stored, object spec, bool isNew) where T : class
    {
        foreach (var option in options.All.Where(option => option.Store is not null && (isNew || option.Use != OptionUse.CreateOnly)))
        {
            if (option.Get(spec) is not { } value)
                continue;
            stored = (T)option.Store!(stored, value switch
            {
                IReadOnlyDictionary<string, string> labels => KeepSetLabel(Names.UserLabels(labels), option.Load!(stored)),
                "" => option.Initial!,
                _ => value,
            });
        }
        return stored;
    }

    /// <summary>Call it after the checks that can explain a value better.</summary>
    /// <exception cref="RegistryException">A stored number is outside its option's range.</exception>
    public static void CheckRanges<T>(this OptionSet<T> options, T stored) where T : class
    {
        foreach (var option in options.All)
        {
            if (option is not { Range: var (min, max), Load: { } load } || load(stored) is not int value || (value >= min && value <= max)
                || value.Equals(option.Initial))
                continue;
            var unit = option.Type switch { OptionType.Seconds => " seconds", OptionType.Milliseconds => " ms", _ => "" };
            throw Refuse.Invalid(option.Type == OptionType.Seconds ? "invalid-seconds" : "invalid-field", option.Field, Names.Text(value),
                "the value is out of range", $"use {min} to {max}{unit}");
        }
    }

    private static IReadOnlyDictionary<string, string> KeepSetLabel(IReadOnlyDictionary<string, string> labels, object? current) =>
        !labels.ContainsKey(ApplyRequest.SetLabel)
        && ((IReadOnlyDictionary<string, string>)current!).TryGetValue(ApplyRequest.SetLabel, out var set)
            ? new Dictionary<string, string>(labels) { [ApplyRequest.SetLabel] = set }
            : labels;
}
