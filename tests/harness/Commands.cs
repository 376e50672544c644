using System.Diagnostics;
using System.Globalization;

namespace OverlayNet.TestHarness;

/// <summary>What a program said and how it ended.</summary>
public sealed record CommandResult(string Command, int Code, string Output, string Error)
{
    /// <summary>Output without surrounding white space.</summary>
    public string Text => Output.Trim();

    public IReadOnlyList<string> Lines => Output.Split('\n', StringSplitOptions.RemoveEmptyEntries);

    /// <exception cref="InvalidOperationException">The program failed; the message has all it said.</exception>
    public CommandResult Succeeded() => Code == 0 ? this : throw new InvalidOperationException(ToString());

    /// <summary>The error comes first: a run's summary shows only the first lines of a failure.</summary>
    public override string ToString() => string.Create(CultureInfo.InvariantCulture, $"{Command}: exit code {Code}\n{Error}{Output}");
}

/// <summary>Programs run to their end.</summary>
public static class Commands
{
    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(60);

    /// <exception cref="TimeoutException">It did not end within a minute (it is killed).</exception>
    public static CommandResult Run(string program, params IEnumerable<string> arguments) => Run(Timeout, program, arguments);

    /// <exception cref="TimeoutException">It did not end in time (it is killed).</exception>
    public static CommandResult Run(TimeSpan timeout, string program, params IEnumerable<string> arguments) =>
        RunWithInput("", timeout, program, arguments);

    /// <exception cref="TimeoutException">It did not end in time (it is killed).</exception>
    public static CommandResult RunWithInput(string input, TimeSpan timeout, string program, params IEnumerable<string> arguments)
    {
        var start = new ProcessStartInfo(program)
        {
            UseShellExecute = false,
            RedirectStandardInput = true,
            RedirectStandardOutput = true,
            RedirectStandardError = true,
        };
        foreach (var argument in arguments)
            start.ArgumentList.Add(argument);
        start.Environment["OVERLAYNET_OUT"] = Tree.Out;
        var command = $"{program} {string.Join(' ', start.ArgumentList)}";
        using var process = Process.Start(start)!;
        var output = process.StandardOutput.ReadToEndAsync();
        var error = process.StandardError.ReadToEndAsync();
        process.StandardInput.Write(input);
        process.StandardInput.Close();
        // Not until the pipes close: a child that goes on in the background would hold them.
        if (!process.WaitForExit(timeout))
        {
            process.Kill(entireProcessTree: true);
            throw new TimeoutException($"{command}: did not end within {timeout.TotalSeconds:0} s");
        }
        return new CommandResult(command, process.ExitCode, output.GetAwaiter().GetResult(), error.GetAwaiter().GetResult());
    }

    /// <summary>Inside a named namespace, with the resolv.conf that is its own. Clients run as <see cref="ClientUser"/>.</summary>
    public static CommandResult In(string netns, string program, params IEnumerable<string> arguments) =>
        Run("ip", ["netns", "exec", netns, .. ClientUser.Command(program, arguments)]);

    /// <summary>For a client that needs root: one that reads a node's keys, opens its API socket or sends raw packets.</summary>
    public static CommandResult AsRootIn(string netns, string program, params IEnumerable<string> arguments) =>
        Run("ip", ["netns", "exec", netns, program, .. arguments]);
}
