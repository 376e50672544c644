using System.Diagnostics;

namespace OverlayNet.UnitTests.Fuzzing;

public sealed class FileFuzzTests(ITestOutputHelper output)
{
    private const int Count = 500;
    private static readonly FuzzTarget[] Targets = [.. TextTargets.All, .. DataTargets.All];

    public static TheoryData<string> Names => [.. Targets.Select(target => target.Name)];

    [Theory]
    [MemberData(nameof(Names))]
    public void A_mutated_file_is_read_or_refused_with_a_reason(string name) =>
        Assert.InRange(Fuzzer.Run(Targets.Single(target => target.Name == name), seed: 1, Count), 1, Count - 1);

    [Fact]
    [Trait("Category", "Soak")]
    public void Thirty_minutes_on_new_seeds()
    {
        var (first, rounds, accepted) = (Random.Shared.Next(int.MaxValue / 2), 0, new int[Targets.Length]);
        var failures = new List<string>();
        for (var watch = Stopwatch.StartNew(); watch.Elapsed < TimeSpan.FromMinutes(30) && failures.Count == 0; rounds++)
        {
            failures.AddRange(Targets.Select((target, index) =>
                Record.Exception(() => accepted[index] += Fuzzer.Run(target, first + rounds, Count))?.Message).OfType<string>());
        }
        output.WriteLine($"seeds {first} to {first + rounds - 1}");
        foreach (var (target, count) in Targets.Zip(accepted))
            output.WriteLine($"{target.Name}: {rounds * Count} inputs, {count} accepted");
        Assert.True(failures.Count == 0, string.Join('\n', failures));
        Assert.All(accepted, count => Assert.InRange(count, 5, (rounds * Count) - 5));
    }
}
