namespace OverlayNet.TestHarness;

/// <summary>The model-based test in tests/model; see docs/develop/internals/model-test.md.</summary>
public static class ModelProgram
{
    public static CommandResult Run(TimeSpan timeout, params string[] arguments) => Commands.Run(timeout, PathOf("run"), arguments);

    /// <summary>With two peered clusters.</summary>
    public static CommandResult RunPeered(TimeSpan timeout, params string[] arguments) =>
        Commands.Run(timeout, PathOf("run-peered"), arguments);

    private static string PathOf(string program) => Path.Combine(Tree.Root, "tests", "model", program);
}
