using System.Text.RegularExpressions;

namespace OverlayNet.TestHarness;

/// <summary><c>overlaynet capture</c> on a node, from the moment at which it says that it is capturing.</summary>
public sealed partial class RunningCapture : IDisposable
{
    private readonly BackgroundProcess _process;

    public RunningCapture(ClusterNode node, params IEnumerable<string> arguments)
    {
        _process = BackgroundProcess.In(node.Netns, Program, ["--socket", node.Socket, "capture", "--state", node.State, .. arguments]);
        try
        {
            _process.Says("capturing at");
        }
        catch
        {
            _process.Dispose();
            throw;
        }
    }

    public static string Program { get; } = Path.Combine(Tree.Out, "overlaynet");

    public int Pid => _process.Pid;

    /// <summary>Standard output and standard error.</summary>
    public string Output => _process.Output;

    public IReadOnlyList<string> Packets => [.. Output.Split('\n').Where(line => PacketLine().IsMatch(line))];

    /// <summary>Everything but the packets.</summary>
    public string Messages => string.Join('\n', Output.Split('\n').Where(line => !PacketLine().IsMatch(line)));

    /// <summary>Runs a shell script on a node, in which <c>capture</c> is the command.</summary>
    public static CommandResult Shell(ClusterNode node, string script) => Commands.In(node.Netns, "bash", "-c",
        $"capture() {{ {Program} --socket {node.Socket} capture \"$@\"; }}; cd {node.Directory}; {script}");

    public RunningCapture Says(string text)
    {
        _process.Says(text);
        return this;
    }

    /// <returns>The exit code.</returns>
    public int End(string signal = "INT")
    {
        _process.End(signal);
        return _process.ExitCode;
    }

    public void EndHealthy()
    {
        if (End() != 0 || !Messages.Contains(" 0 dropped by the kernel, 0 errors, 0 warnings", StringComparison.Ordinal))
            throw new InvalidOperationException(Messages);
    }

    /// <summary>The capture points that have shown a packet with this text.</summary>
    public IReadOnlyList<string> PointsOf(string text) =>
        [.. Packets.Where(line => line.Contains(text, StringComparison.Ordinal)).Select(line => line.Split("  ")[1]).Distinct()];

    public void Dispose() => _process.Dispose();

    [GeneratedRegex(@"^\d\d:\d\d:\d\d\.")]
    private static partial Regex PacketLine();
}
