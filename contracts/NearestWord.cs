namespace OverlayNet.Contracts;

/// <summary>The known word that a mistyped one was meant to be.</summary>
public static class NearestWord
{
    private const int MaxLength = 256;

    /// <returns>Null: none is near enough to be worth saying.</returns>
    public static string? Of(string word, IEnumerable<string> known)
    {
        if (word.Length > MaxLength)
            return null;
        var bare = Bare(word);
        var max = bare.Length switch { <= 2 => 0, <= 5 => 1, _ => 2 };
        // One or two letters are near to everything.
        return known.Where(candidate => Bare(candidate).Length > 2)
            .Select(candidate => (Candidate: candidate, Distance: Distance(bare, Bare(candidate))))
            .Where(found => found.Distance <= max
                || (bare.Length >= 3 && Bare(found.Candidate).StartsWith(bare, StringComparison.Ordinal)))
            .OrderBy(found => found.Distance).ThenBy(found => found.Candidate, StringComparer.Ordinal).FirstOrDefault().Candidate;
    }

    /// <summary>How it is written counts as little as the case: <c>--health-interval</c>, <c>healthInterval</c>,
    /// <c>health_interval</c>.</summary>
    private static string Bare(string word) => string.Concat(word.Where(c => c is not ('-' or '_'))).ToLowerInvariant();

    /// <summary>Letters added, left out, changed, or exchanged with their neighbour (optimal string alignment).</summary>
    private static int Distance(string a, string b)
    {
        var distance = new int[a.Length + 1, b.Length + 1];
        for (var i = 0; i <= a.Length; i++)
            distance[i, 0] = i;
        for (var j = 0; j <= b.Length; j++)
            distance[0, j] = j;
        for (var i = 1; i <= a.Length; i++)
        {
            for (var j = 1; j <= b.Length; j++)
            {
                var change = a[i - 1] == b[j - 1] ? 0 : 1;
                distance[i, j] = Math.Min(Math.Min(distance[i - 1, j] + 1, distance[i, j - 1] + 1), distance[i - 1, j - 1] + change);
                if (i > 1 && j > 1 && a[i - 1] == b[j - 2] && a[i - 2] == b[j - 1])
                    distance[i, j] = Math.Min(distance[i, j], distance[i - 2, j - 2] + 1);
            }
        }
        return distance[a.Length, b.Length];
    }
}
