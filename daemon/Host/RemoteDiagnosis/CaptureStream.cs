using System.Buffers;
using System.Diagnostics;
using System.Globalization;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Daemon.Agent;
using OverlayNet.Daemon.Http;
using OverlayNet.Daemon.Registry;
using OverlayNet.Kernel;

namespace OverlayNet.Daemon.RemoteDiagnosis;

/// <summary>
/// A capture on this node for a manager: <c>overlaynet capture</c> as a process of its own, whose pcapng goes to the caller as it comes. It
/// ends with the caller, at its limit of time or octets, or with the daemon, whose pipe it writes to.
/// </summary>
/// <param name="socket">The daemon's own, by which the program knows this node's objects.</param>
/// <param name="state">The daemon's state directory.</param>
internal sealed class CaptureStream(string socket, string state)
{
    /// <summary>The most at once, of all callers.</summary>
    public const int Max = 4;
    public const int DefaultMegabytes = 256, MaxMegabytes = 4096;
    private const int LongestFrame = 262144, MinSnap = 64, LongestText = 2000, Chunk = 1 << 16;
    private static readonly DurationRange Duration = new("1s", "1h") { WholeSeconds = true };
    private readonly SemaphoreSlim _places = new(Max, Max);

    /// <exception cref="RegistryException">400: a value that is none; 409: too many captures, or the program refused.</exception>
    public async Task AnswerAsync(ApiCall call, NodeContext local)
    {
        var arguments = Arguments(call.Query);
        var max = Limit("megabytes", call.Query("megabytes"), 1, MaxMegabytes, DefaultMegabytes) * 1_000_000L;
        if (!await _places.WaitAsync(TimeSpan.Zero, call.Aborted))
            throw Refuse.Conflict("too-many-captures", "node", local.Membership.NodeName,
                string.Create(CultureInfo.InvariantCulture, $"{Max} packet captures are already running on this node"),
                "stop one of the running captures");
        try
        {
            using var ends = call.BeginStream();
            using var process = Start(arguments);
            try
            {
                local.Events.Append("capture", "start", local.Membership.NodeName,
                    $"packet capture started for {call.By} from {call.From}: {string.Join(' ', arguments)}");
                await PassAsync(process, call.Context.Response, max, local.Membership.NodeName, ends.Token);
            }
            finally
            {
                process.Kill();
                await process.WaitForExitAsync(CancellationToken.None);
                local.Events.Append("capture", "end", local.Membership.NodeName, $"packet capture for {call.By} ended");
            }
        }
        catch (OperationCanceledException)
        {
            // The caller has gone, or the daemon stops.
        }
        finally
        {
            _places.Release();
        }
    }

    /// <summary>What is asked for as the program's options. Pure: the caller's words become values of known options, and nothing
    /// else.</summary>
    /// <exception cref="RegistryException">400: a value that is none.</exception>
    internal static List<string> Arguments(Func<string, string?> query)
    {
        var duration = Duration.Parse(query("seconds") ?? "1h")
            ?? throw Refuse.Invalid("invalid-query", "seconds", query("seconds"), "the value is out of range", Duration.Remedy);
        List<string> arguments =
        [
            $"--duration={Text((int)duration.TotalSeconds)}",
            $"--snap={Text(Limit("snap", query("snap"), MinSnap, LongestFrame, LongestFrame))}",
        ];
        foreach (var name in (string[])[.. QueryParameter.CaptureTargets, "filter"])
        {
            if (query(name) is not { } value)
                continue;
            if (value.Length > LongestText || value.Any(char.IsControl))
                throw Refuse.Invalid("invalid-query", name, null, "the value is too long or has control characters",
                    string.Create(CultureInfo.InvariantCulture, $"give at most {LongestText} characters"));
            arguments.Add($"--{name}={value}");
        }
        return arguments;
    }

    private static int Limit(string name, string? text, int min, int max, int otherwise) => text is null ? otherwise
        : int.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out var number) && number >= min && number <= max ? number
        : throw Refuse.Invalid("invalid-query", name, text, "the value is out of range",
            string.Create(CultureInfo.InvariantCulture, $"give a number from {min} to {max}"));

    private Process Start(List<string> arguments)
    {
        var program = Path.Combine(AppContext.BaseDirectory, "overlaynet");
        try
        {
            // Its own port is left out: what is sent to the caller would be captured in turn.
            return Launcher.Start(Tool.Own(program),
                ["--socket", socket, "capture", "--state", state, "--write", "-", "--quiet", "--without-api", "--wait", .. arguments]);
        }
        catch (IOException e)
        {
            throw Refuse.Conflict("no-program", "node", null, $"{program} cannot be started: {e.Message}",
                "install overlaynet in the same directory as overlaynetd");
        }
    }

    private static async Task PassAsync(Process process, HttpResponse response, long max, string node, CancellationToken cancel)
    {
        process.StandardInput.Close();
        var said = process.StandardError.ReadToEndAsync(cancel);
        var output = process.StandardOutput.BaseStream;
        var buffer = ArrayPool<byte>.Shared.Rent(Chunk);
        try
        {
            long sent = 0;
            int read;
            while ((read = await output.ReadAsync(buffer, cancel)) > 0 && sent + read <= max)
            {
                if (sent == 0)
                    response.ContentType = ContentTypes.Pcapng;
                await response.Body.WriteAsync(buffer.AsMemory(0, read), cancel);
                sent += read;
            }
            // Before the first octet a refusal can still be said.
            if (sent == 0)
                throw Refused(node, await said);
        }
        finally
        {
            ArrayPool<byte>.Shared.Return(buffer);
        }
    }

    /// <summary>The program's complaint: <c>overlaynet: what is wrong</c>, then <c>remedy: what to do</c>.</summary>
    private static RegistryException Refused(string node, string said)
    {
        var lines = said.Split('\n', StringSplitOptions.RemoveEmptyEntries | StringSplitOptions.TrimEntries);
        string? Line(string start) => lines.FirstOrDefault(line => line.StartsWith(start, StringComparison.Ordinal))?[start.Length..];
        return Refuse.Conflict("capture-refused", "node", node,
            Line("overlaynet: ") ?? lines.FirstOrDefault()
                ?? "the packet capture on the node exited immediately", Line("remedy: ") ?? "run 'overlaynet capture' on that node");
    }

    private static string Text(int value) => value.ToString(CultureInfo.InvariantCulture);
}
