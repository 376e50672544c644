using OverlayNet.Contracts.Input;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Files;

/// <summary>Prints the errors in a command's files, after any pasted characters that may be their cause.</summary>
internal static class ProblemList
{
    // The wrong file can have an error in every line.
    public const int MaxShown = 100;

    public static void Write(TextWriter output, IReadOnlyList<Problem> problems, InputReader input)
    {
        foreach (var problem in input.CausesOf(problems.Take(MaxShown)).Union(problems.Take(MaxShown)))
            output.WriteLine(problem);
        if (problems.Count > MaxShown)
            output.WriteLine($"{Text.Number(problems.Count - MaxShown)} more errors are not shown");
    }
}
