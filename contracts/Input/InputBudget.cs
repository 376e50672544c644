using System.Runtime.InteropServices;

namespace OverlayNet.Contracts.Input;

/// <summary>What one command has used of the limits that all its files share. Callers spend before they do the work.</summary>
public sealed class InputBudget
{
    private readonly Dictionary<InputLimit, long> _spent = [];

    public long Spent(InputLimit limit) => _spent.GetValueOrDefault(limit);

    /// <exception cref="InputException">The total is past the limit.</exception>
    public void Spend(InputLimit limit, Place place, long amount = 1) =>
        limit.Check(place, CollectionsMarshal.GetValueRefOrAddDefault(_spent, limit, out _) += amount);

    /// <summary>Counts a further use of something that the input defines once.</summary>
    /// <exception cref="InputException">The total is past a limit.</exception>
    public void Repeat(Place place, long values, long characters = 0)
    {
        Spend(InputLimit.ExpandedValues, place, values);
        Spend(InputLimit.ExpandedText, place, characters);
    }

    /// <inheritdoc cref="Repeat(Place, long, long)"/>
    /// <param name="depth">The level at which the node is used.</param>
    public void Repeat(Place place, FileNode node, int depth = 0)
    {
        var (values, characters) = (0L, 0L);
        Measure(node, depth);
        Repeat(place, values, characters);

        void Measure(FileNode part, int level)
        {
            InputLimit.Depth.Check(place, level);
            values++;
            characters += (part as TextNode)?.Text.Length ?? 0;
            foreach (var item in (part as ListNode)?.Items ?? [])
                Measure(item, level + 1);
            foreach (var entry in (part as MapNode)?.Entries ?? [])
            {
                characters += entry.Key.Length;
                Measure(entry.Value, level + 1);
            }
        }
    }
}
