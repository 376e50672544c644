namespace OverlayNet.TestHarness;

/// <summary>Test programs in C, linked statically with musl: they start in a millisecond and run in any container.</summary>
public static class StaticProgram
{
    /// <param name="source">Path below the tree's root.</param>
    /// <returns>Path of the program.</returns>
    public static string Build(string source)
    {
        // Beside the tests' own folder, which another test process may be copying.
        var directory = Directory.CreateDirectory(Path.Combine(AppContext.BaseDirectory, "..", "programs")).FullName;
        var program = Path.Combine(directory, Path.GetFileNameWithoutExtension(source));
        // Another test process may be running it.
        var fresh = $"{program}.{Cluster.Number(Environment.ProcessId)}";
        Commands.Run("musl-gcc", "-static", "-O2", "-Wall", "-Wextra", "-Werror", "-o", fresh, Path.Combine(Tree.Root, source)).Succeeded();
        File.Move(fresh, program, overwrite: true);
        return program;
    }
}
