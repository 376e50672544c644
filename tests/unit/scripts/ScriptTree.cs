using OverlayNet.TestHarness;

namespace OverlayNet.UnitTests.Scripts;

/// <summary>A temporary source tree with copies of some of our scripts, and stand-ins for the programs that they call.</summary>
internal sealed class ScriptTree : IDisposable
{
    private readonly TempDirectory _root = new();

    /// <param name="copied">Paths in our own tree.</param>
    public ScriptTree(params string[] copied)
    {
        foreach (var file in copied)
            Write(file, File.ReadAllText(Path.Combine(Tree.Root, file)));
        Write("calls", "");
    }

    /// <summary>The name and arguments of each stand-in that ran.</summary>
    public string[] Calls => File.ReadAllLines(PathOf("calls"));

    public string PathOf(string file) => _root.File(file);

    /// <summary>The file is executable.</summary>
    public void Write(string file, string text)
    {
        Directory.CreateDirectory(Path.GetDirectoryName(PathOf(file))!);
        // Not from this process: a child that another test forks would inherit the open file, and keep it from being executed.
        Commands.Run("sh", "-c", """printf %s "$1" >"$0" && chmod +x "$0" """, PathOf(file), text).Succeeded();
    }

    /// <summary>A program that records its call and then runs these shell commands. The folder <c>path</c> comes first in PATH.</summary>
    public void StandIn(string file, string commands = "") =>
        Write(file, $"#!/bin/sh\necho \"{Path.GetFileName(file)} $*\" >>'{PathOf("calls")}'\n{commands}\n");

    /// <summary>In an environment without the variables of the run that started this test.</summary>
    public CommandResult Run(string script, params string[] arguments) =>
        Commands.Run("env", ["-i", $"PATH={PathOf("path")}:{Tree.SystemPath}", PathOf(script), .. arguments]);

    public void Dispose() => _root.Dispose();
}
