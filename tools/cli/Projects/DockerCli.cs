using System.Diagnostics;
using System.Text.Json.Nodes;
using OverlayNet.Kernel;
using OverlayNet.Tools.Api;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Projects;

/// <summary>The operator's own <c>docker</c> program, pointed at one host.</summary>
/// <param name="Name">Of the host, for messages.</param>
/// <param name="Url">As <c>docker --host</c> takes it; null: the Docker that the program uses by default.</param>
internal sealed record DockerCli(string Name, string? Url)
{
    private const int NotFound = 127, MaxErrorLines = 5;

    public static DockerCli Local { get; } = new("this host", null);

    /// <summary>The command as an operator would type it.</summary>
    public string Typed => Url is null ? "docker" : $"docker --host {Url}";

    /// <returns>Its standard output.</returns>
    /// <exception cref="CommandFailure">It failed.</exception>
    public async Task<string> RunAsync(IReadOnlyList<string> arguments, CancellationToken cancellation) =>
        await TryRunAsync(arguments, cancellation) is var result && result.ExitCode == 0
            ? result.Output
            : throw new CommandFailure(ExitCodes.Failed, $"'docker {arguments[0]}' failed on {Name}: {Reason(result)}");

    /// <exception cref="CommandFailure">The program is not installed.</exception>
    public async Task<ToolResult> TryRunAsync(IReadOnlyList<string> arguments, CancellationToken cancellation)
    {
        cancellation.ThrowIfCancellationRequested();
        using var process = Start(arguments, pipes: true);
        process.StandardInput.Close();
        return await FinishAsync(process, process.StandardOutput.ReadToEndAsync(cancellation), cancellation);
    }

    /// <returns>The objects that exist.</returns>
    public async Task<List<JsonNode>> InspectAsync(string kind, IReadOnlyCollection<string> names, CancellationToken cancellation)
    {
        if (names.Count == 0)
            return [];
        var result = await TryRunAsync([kind, "inspect", "--", .. names], cancellation);
        // It exits with 1 if any is missing, and lists the others all the same.
        return result.ExitCode == 0 || Lines(result.Error).All(IsAboutMissingObject)
            ? [.. JsonNode.Parse(Text.Or(result.Output.Trim(), "[]"))!.AsArray().OfType<JsonNode>()]
            : throw new CommandFailure(ExitCodes.Failed, $"'docker {kind} inspect' failed on {Name}: {Reason(result)}");
    }

    /// <summary>Runs it with this program's terminal.</summary>
    public async Task<bool> ShowAsync(IReadOnlyList<string> arguments, CancellationToken cancellation)
    {
        using var process = Start(arguments, pipes: false);
        using var ending = cancellation.Register(process.Kill);
        await process.WaitForExitAsync(cancellation);
        return process.ExitCode == 0;
    }

    /// <summary>In one stream, so that layers that the images share are sent once.</summary>
    public async Task CopyImagesAsync(IReadOnlyList<string> images, DockerCli target, CancellationToken cancellation)
    {
        using Process save = Start(["save", .. images], pipes: true), load = target.Start(["load", "--quiet"], pipes: true);
        var results = await Task.WhenAll(FinishAsync(load, load.StandardOutput.ReadToEndAsync(cancellation), cancellation),
            FinishAsync(save, PipeAsync(), cancellation));
        if (results.Where(result => result.ExitCode != 0).Select(Reason).ToList() is [_, ..] reasons)
            throw new CommandFailure(ExitCodes.Failed,
                $"cannot copy {string.Join(", ", images)} to {target.Name}: {string.Join("; ", reasons)}");

        async Task<string> PipeAsync()
        {
            try
            {
                await save.StandardOutput.BaseStream.CopyToAsync(load.StandardInput.BaseStream, cancellation);
                load.StandardInput.Close();
            }
            catch (IOException)
            {
                // The receiver has ended, and says why.
                save.Kill();
            }
            return "";
        }
    }

    public static string Reason(ToolResult result) =>
        Text.Or(string.Join("\n  ", Lines(result.Error).TakeLast(MaxErrorLines)), $"exit code {Text.Number(result.ExitCode)}");

    private static bool IsAboutMissingObject(string line) => line.Contains("no such", StringComparison.OrdinalIgnoreCase)
        ? !line.Contains("no such file", StringComparison.OrdinalIgnoreCase) && !line.Contains("no such host", StringComparison.Ordinal)
        : line.StartsWith("Error", StringComparison.Ordinal) && line.EndsWith(" not found", StringComparison.Ordinal);

    private static string[] Lines(string text) => text.Split('\n', StringSplitOptions.TrimEntries | StringSplitOptions.RemoveEmptyEntries);

    private static async Task<ToolResult> FinishAsync(Process process, Task<string> output, CancellationToken cancellation)
    {
        using var ending = cancellation.Register(process.Kill);
        var streams = await Task.WhenAll(output, process.StandardError.ReadToEndAsync(cancellation));
        await process.WaitForExitAsync(cancellation);
        return process.ExitCode != NotFound ? new ToolResult(process.ExitCode, streams[0], streams[1])
            : throw new CommandFailure(ExitCodes.Failed, "the program 'docker' is not installed", "install Docker's client and Compose");
    }

    private Process Start(IEnumerable<string> arguments, bool pipes) =>
        UserPrograms.Start(["docker", .. Url is null ? Array.Empty<string>() : ["--host", Url], .. arguments], pipes);
}
