using System.Diagnostics;
using System.Text.Json.Nodes;

namespace OverlayNet.TestHarness;

/// <summary><see cref="Commands"/> for the command lines of the kernel's own tools, which are split at spaces.</summary>
public static class Shell
{
    /// <returns>The output.</returns>
    /// <exception cref="InvalidOperationException">It ended with an error.</exception>
    public static string Run(string commandLine) => TryRun(commandLine).Succeeded().Output;

    public static CommandResult TryRun(string commandLine)
    {
        var parts = commandLine.Split(' ', StringSplitOptions.RemoveEmptyEntries);
        return Commands.Run(parts[0], parts[1..]);
    }

    /// <summary>Runs a command line whose output is a JSON array; no output is an empty one.</summary>
    public static JsonArray Json(string commandLine)
    {
        var text = Run(commandLine);
        return string.IsNullOrWhiteSpace(text) ? [] : JsonNode.Parse(text)!.AsArray();
    }

    /// <summary>Starts a command that goes on; the caller ends it.</summary>
    public static Process Start(params string[] parts) =>
        Process.Start(new ProcessStartInfo(parts[0], parts[1..]) { RedirectStandardOutput = true, RedirectStandardError = true })!;
}
