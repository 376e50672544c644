namespace OverlayNet.TestHarness.Compatibility;

/// <summary>
/// What others rely on, as text: one subject a line, <c>subject: word word ...</c>. A word is something that can be had of the subject,
/// so more words break nobody; one that begins with '!' is a demand on the caller, so fewer of those break nobody.
/// </summary>
public sealed class PromiseList
{
    private const char Demand = '!';
    private readonly SortedDictionary<string, SortedSet<string>> _subjects = new(StringComparer.Ordinal);

    public IEnumerable<string> Subjects => _subjects.Keys;

    /// <returns>Null: there is no such subject.</returns>
    public IReadOnlyCollection<string>? Words(string subject) => _subjects.GetValueOrDefault(subject);

    public void Add(string subject, params IEnumerable<string> words)
    {
        if (!_subjects.TryGetValue(subject, out var all))
            _subjects[subject] = all = new SortedSet<string>(StringComparer.Ordinal);
        all.UnionWith(words.Select(word => word.Replace(' ', '_')));
    }

    /// <summary>Lines that begin with '#' explain.</summary>
    public static PromiseList Read(IEnumerable<string> lines)
    {
        var list = new PromiseList();
        foreach (var line in lines.Where(line => line.Length > 0 && line[0] != '#'))
        {
            var end = line.IndexOf(": ", StringComparison.Ordinal);
            list.Add(end < 0 ? line : line[..end], end < 0 ? [] : line[(end + 2)..].Split(' '));
        }
        return list;
    }

    public IEnumerable<string> Lines() =>
        _subjects.Select(entry => entry.Value.Count == 0 ? entry.Key : $"{entry.Key}: {string.Join(' ', entry.Value)}");

    /// <summary>What is in this list and does not hold in today's, a line each that begins with its name.</summary>
    public IEnumerable<string> BrokenBy(PromiseList today)
    {
        foreach (var (subject, words) in _subjects)
        {
            if (!today._subjects.TryGetValue(subject, out var found))
            {
                yield return $"{subject}: is gone";
                continue;
            }
            foreach (var word in words.Where(word => word[0] != Demand && !found.Contains(word)))
                yield return $"{subject}: '{word}' is gone; it has {string.Join(' ', found)}";
            foreach (var word in found.Where(word => word[0] == Demand && !words.Contains(word)))
                yield return $"{subject}: demands {word[1..]}, which it did not";
        }
    }
}
