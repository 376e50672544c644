using OverlayNet.Contracts;
using OverlayNet.Contracts.Input;

namespace OverlayNet.Tools.Import;

/// <summary>Turns another program's names for one kind of object into DNS labels. No two get the same, and a change gets a note.</summary>
/// <param name="kind">service, vip or group.</param>
internal sealed class ImportedNames(string kind, Imported into, bool keepUnderscores = false)
{
    private const int MaxStem = 60, MaxLabel = 63;
    private readonly HashSet<string> _taken = [], _originals = [];
    private readonly Dictionary<string, int> _lastNumbers = [];

    /// <summary>Names that no other may be changed to.</summary>
    public HashSet<string> Reserved { get; } = [];

    public bool Has(string original) => _originals.Contains(original);

    /// <summary>A new label, even if another object has the same name.</summary>
    /// <param name="place">Null: the import made the name up, so there is no change to report.</param>
    /// <param name="suffix">Tells objects with the same name apart.</param>
    public string Add(Place? place, string original, string suffix = "")
    {
        var stem = string.Join('-',
            DnsLabel.From($"{original} {suffix}", keepUnderscores, int.MaxValue).Split('-', StringSplitOptions.RemoveEmptyEntries));
        stem = DnsLabel.From(IsForbidden(stem) ? $"{kind}-{stem}" : stem, keepUnderscores, MaxStem);
        var label = stem;
        while ((label != original && Reserved.Contains(label)) || !_taken.Add(label))
        {
            var number = $"-{_lastNumbers[stem] = _lastNumbers.GetValueOrDefault(stem, 1) + 1}";
            label = stem[..Math.Min(stem.Length, MaxLabel - number.Length)] + number;
        }
        if (place is not null && label != original)
        {
            var reason = label != stem ? $"'{stem}' is the name of another"
                : suffix.Length > 0 ? "another one has the same name"
                : original.Contains("--", StringComparison.Ordinal) && DnsLabel.From(original, keepUnderscores, MaxStem) == original
                    ? "an import joins repeated hyphens"
                : IsForbidden(original) ? "'tasks' and plain numbers cannot be names"
                : $"a name must be a lower-case DNS label of at most {MaxStem} characters";
            into.Rename(place, $"'{original}'", label, reason);
        }
        _originals.Add(original);
        return label;
    }

    /// <summary>Resolvers take a decimal or hexadecimal number for an address.</summary>
    public static bool IsForbidden(string name) =>
        name == "tasks" || name.All(char.IsAsciiDigit) || (name is ['0', 'x', _, ..] && name.Skip(2).All(char.IsAsciiHexDigit));
}
