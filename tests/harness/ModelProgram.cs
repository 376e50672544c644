namespace OverlayNet.TestHarness;

/// <summary>The model-based test in tests/model; see docs/develop/internals/model-test.md.</summary>
public static class ModelProgram
{
    public static CommandResult Run(TimeSpan timeout, params string[] arguments) => Commands.Run(timeout, PathOf("run"), arguments);

    /// <summary>Runs a written sequence of tests/model/sequences. Its Docker steps need <c>--profile docker</c>.</summary>
    public static CommandResult Replay(TimeSpan timeout, string sequence, params string[] arguments) =>
        Run(timeout, ["--replay", PathOf($"sequences/{sequence}.jsonl"), .. arguments]);

    /// <summary>With two peered clusters.</summary>
    public static CommandResult RunPeered(TimeSpan timeout, params string[] arguments) =>
        Commands.Run(timeout, PathOf("run-peered"), arguments);

    private static string PathOf(string file) => Path.Combine(Tree.Root, "tests", "model", file);
}
