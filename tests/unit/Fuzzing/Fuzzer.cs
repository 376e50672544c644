using System.Text;

namespace OverlayNet.UnitTests.Fuzzing;

/// <param name="Parse">Gets the input and a scratch directory. It returns whether it accepted the input, and throws for a bug.</param>
internal sealed record FuzzTarget(string Name, IReadOnlyList<byte[]> Samples, Func<byte[], TempDirectory, bool> Parse);

/// <summary>Feeds a parser mutations of its samples. An exception, a hang or too much memory is a failure.</summary>
internal static class Fuzzer
{
    // Everything that a parser allocates for one input, garbage included. An input may expand up to the limits.
    private const long MaxAllocated = 2L << 30;
    private const int MaxLength = 1 << 16;
    private static readonly TimeSpan Hang = TimeSpan.FromMinutes(2);

    private static readonly byte[][] Tokens =
    [
        .. ("{|}|[|]|(|)|,|:|: |- |\n|\n  |\r|\t| |\"|'|\\|#|=|$|${|*a|&a |<<: |!reset |!override |? |---\n|null|~|0|-1|65536|2147483647|" +
            "9223372036854775807|1e999|::|/0|/|..|%|@|\u00a0|\ufeff|\u2028|\U0001F600|\\ud800|\\0|\\U99999999|```|\"\"|[]|{}")
            .Split('|').Select(Encoding.UTF8.GetBytes),
        [0], [0xff, 0xfe], [0xff, 0xff, 0xff, 0x7f], [0, 0, 0, 0],
    ];

    /// <returns>How many of the inputs were accepted.</returns>
    public static int Run(FuzzTarget target, int seed, int count)
    {
        using var directory = new TempDirectory();
        var (random, input, accepted, done) = (new Random(seed), Array.Empty<byte>(), 0, 0);
        var run = Task.Factory.StartNew(() =>
        {
            Assert.All(target.Samples, sample => Assert.True(target.Parse(input = sample, directory), "a sample is refused"));
            for (; done < count; done++)
            {
                input = Mutate(target.Samples[random.Next(target.Samples.Count)], random);
                var before = GC.GetAllocatedBytesForCurrentThread();
                accepted += target.Parse(input, directory) ? 1 : 0;
                Assert.InRange(GC.GetAllocatedBytesForCurrentThread() - before, 0, MaxAllocated);
            }
        }, TaskCreationOptions.LongRunning);
        for (var seen = 0; Task.WaitAny([run], Hang) < 0; seen = done)
            Assert.True(done > seen, Describe("it hangs"));
        if (run.Exception?.InnerException is { } failure)
            Assert.Fail(Describe(failure.ToString()));
        return accepted;

        string Describe(string what) => $"{target.Name}, seed {seed}, input {done}: {what}\nbase64: {Convert.ToBase64String(input)}";
    }

    private static byte[] Mutate(byte[] bytes, Random random)
    {
        for (var edits = random.Next(1, 4); edits > 0 && bytes.Length is > 0 and < MaxLength; edits--)
        {
            var (part, token) = (Part(bytes, random), Tokens[random.Next(Tokens.Length)]);
            byte[] replacement = random.Next(9) switch
            {
                0 or 1 => [],
                2 or 3 => token,
                4 => [.. token, .. bytes[part]],
                5 or 6 => bytes[Part(bytes, random)],
                7 => [(byte)random.Next(256)],
                _ => [.. Enumerable.Repeat(random.Next(2) == 0 ? token : bytes[part], 2 << random.Next(8)).SelectMany(one => one)],
            };
            bytes = [.. bytes[..part.Start], .. replacement, .. random.Next(40) == 0 ? [] : bytes[part.End..]];
        }
        return bytes;
    }

    /// <summary>A byte, a word or a line. The last two often leave the syntax valid, and so reach the code behind the parser.</summary>
    private static Range Part(byte[] bytes, Random random)
    {
        var (at, kind) = (random.Next(bytes.Length), random.Next(4));
        var ends = kind == 1 ? "\n"u8 : " \n\",:=[]{}\0"u8;
        var end = bytes.AsSpan(at).IndexOfAny(ends) is >= 0 and var next ? at + next + (kind == 1 ? 1 : 0) : bytes.Length;
        return kind == 0 ? at..(at + 1) : (bytes.AsSpan(0, at).LastIndexOfAny(ends) + 1)..end;
    }
}
