using OverlayNet.Tools.Api;
using OverlayNet.Tools.Output;
using OverlayNet.Tools.Parsing;

namespace OverlayNet.Tools.Lists;

/// <summary>A list of an object that an update command can change entry by entry.</summary>
/// <param name="Flag">Its flags are this with <c>-add</c> and <c>-rm</c>.</param>
/// <param name="Syntax">Of an entry, as help shows it.</param>
/// <param name="ReadAsync">The entries of a stored object, as the command line takes them.</param>
/// <param name="Write">A request that gives the stored object these entries.</param>
internal sealed record EditableList<T, TRequest>(string Flag, string Syntax, ListRules Rules,
    Func<ApiClient, T, CancellationToken, Task<List<string>>> ReadAsync, Func<TRequest, T, List<string>, TRequest> Write)
{
    /// <summary>The option that replaces the whole list, if the command has it.</summary>
    public string ReplacedBy { get; init; } = Flag;

    /// <summary>The notice about the entries that <see cref="ReplacedBy"/> dropped; null: none is needed.</summary>
    public Func<List<string>, string?> Notice { get; init; } =
        removed => $"{Flag} replaced the list and removed {EditableList.Quote(removed)}; {Flag}-add keeps the other entries";

    /// <summary>Where an empty list allows more than any other: what it allows. Null: it does not.</summary>
    public Func<T, string?> EmptyAllows { get; init; } = _ => null;

    /// <summary>Entries that OverlayNet manages, and that cannot be edited.</summary>
    public string? ReservedPrefix { get; init; }

    /// <summary>Removes first, so that one command can exchange an entry.</summary>
    /// <exception cref="CommandFailure">A value to remove names no entry, or one that must stay.</exception>
    public List<string> Edit(T stored, IReadOnlyList<string> current, IReadOnlyList<string> add, IReadOnlyList<string> remove)
    {
        foreach (var (form, value) in add.Select(value => ("add", value)).Concat(remove.Select(value => ("rm", value))))
        {
            if (ReservedPrefix is { } prefix && value.StartsWith(prefix, StringComparison.Ordinal))
                throw Refusal(form, value, $"OverlayNet manages the labels that begin with '{prefix}'", "use a key of your own");
            if (form == "rm" && !current.Any(entry => Rules.Removes(value, entry)))
                throw Refusal(form, value, "there is no such entry",
                    current.Count == 0 ? "the list is empty" : $"name one of {EditableList.Quote(current)}");
        }
        var entries = current.Where(entry => !remove.Any(value => Rules.Removes(value, entry))).ToList();
        foreach (var value in add)
        {
            if (entries.FindIndex(entry => Rules.Replaces(value, entry)) is >= 0 and var index)
                entries[index] = value;
            else
                entries.Add(value);
        }
        return entries.Count == 0 && EmptyAllows(stored) is { } allowed
            ? throw Refusal("rm", remove[^1], $"without any entry, the list would allow {allowed}",
                $"if you want that, use {ReplacedBy} ''")
            : entries;
    }

    private CommandFailure Refusal(string form, string value, string problem, string remedy) =>
        new(ExitCodes.BadInput, $"{Flag}-{form} '{value}': {problem}", remedy);
}

internal static class EditableList
{
    private const int MaxEntriesShown = 20;

    public static string Quote(IReadOnlyList<string> entries) =>
        string.Join(", ", entries.Take(MaxEntriesShown).Select(entry => $"'{entry}'"))
        + (entries.Count > MaxEntriesShown ? $" and {Text.Number(entries.Count - MaxEntriesShown)} more" : "");

    public static EditableList<T, TRequest> Of<T, TRequest>(string flag, string syntax, ListRules rules, Func<T, IEnumerable<string>> read,
        Func<TRequest, List<string>, TRequest> write) =>
        new(flag, syntax, rules, (_, stored, _) => Task.FromResult(read(stored).ToList()),
            (request, _, entries) => write(request, entries));

    public static EditableList<T, TRequest> OfLabels<T, TRequest>(Func<T, IReadOnlyDictionary<string, string>> read,
        Func<TRequest, Dictionary<string, string>, TRequest> write, string flag = "--label")
    {
        return new(flag, "KEY=VALUE", ListRules.Labels,
            (_, stored, _) => Task.FromResult(read(stored).Select(Entry).Order(StringComparer.Ordinal).ToList()),
            (request, stored, entries) =>
            {
                // A key from the API may contain '=', so unchanged labels are not parsed again.
                var labels = read(stored).Where(label => entries.Contains(Entry(label))).ToDictionary();
                foreach (var (key, value) in Inputs.LabelsOf([.. entries.Except(labels.Select(Entry))]) ?? [])
                    labels[key] = value;
                return write(request, labels);
            })
        { ReservedPrefix = "overlaynet." };

        static string Entry(KeyValuePair<string, string> label) => $"{label.Key}={label.Value}";
    }
}
