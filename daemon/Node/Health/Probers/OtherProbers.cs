using System.Diagnostics;
using System.Net;
using System.Net.Sockets;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Kernel;

namespace OverlayNet.Daemon.Health.Probers;

/// <summary>A datagram and its answer.</summary>
internal static class UdpProber
{
    /// <inheritdoc cref="StreamProbers.RunAsync"/>
    public static async Task<ProbeResult?> RunAsync(PlannedCheck plan, Socket socket, CancellationToken cancellation)
    {
        // Connected, so that an ICMP error comes back as one.
        await socket.ConnectAsync(new IPEndPoint(plan.Address, plan.Port), cancellation);
        return await ExchangeAsync(plan.Check, socket, cancellation);
    }

    /// <param name="socket">Connected.</param>
    public static async Task<ProbeResult?> ExchangeAsync(HealthCheck check, Socket socket, CancellationToken cancellation)
    {
        await socket.SendAsync(HealthSpecs.Bytes(check.Send), cancellation);
        var buffer = new byte[2048];
        try
        {
            var length = await socket.ReceiveAsync(buffer, cancellation);
            return check.Expect is not { } expect || buffer.AsSpan(0, length).IndexOf(HealthSpecs.Bytes(expect)) >= 0
                ? ProbeResult.Pass
                : ProbeResult.Bad($"the UDP response of {length} bytes does not contain '{expect}'");
        }
        catch (OperationCanceledException) when (check.Expect is null)
        {
            return ProbeResult.Pass;
        }
    }
}

/// <summary>A program inside the endpoint's network namespace, with the node's files.</summary>
internal static class ExecProber
{
    private const int MaxReason = 200, MaxOutput = 4096;

    public static async Task<ProbeResult?> RunAsync(PlannedCheck plan, CancellationToken cancellation)
    {
        try
        {
            var (code, output) = await ExecuteAsync(plan.Check.Command!, plan.TaskNetns, cancellation);
            var reason = output.Trim() is { Length: > 0 } text ? $": {text[..Math.Min(text.Length, MaxReason)]}" : "";
            return code == 0 ? ProbeResult.Pass : ProbeResult.Bad($"the check command failed with exit code {code}{reason}");
        }
        catch (IOException e)
        {
            return ProbeResult.Bad($"the check command could not be started: {e.Message}");
        }
        catch (OperationCanceledException)
        {
            // The program is on this node, so no other node needs to confirm the timeout.
            return ProbeResult.Bad($"the check command did not exit within {plan.Check.TimeoutMs} ms");
        }
    }

    /// <param name="netnsPath">Null: the host's namespace.</param>
    /// <param name="cancellation">Kills the command and its children.</param>
    public static async Task<(int Code, string Output)> ExecuteAsync(string command, string? netnsPath, CancellationToken cancellation)
    {
        using var process = Start(command, netnsPath);
        process.StandardInput.Close();
        try
        {
            var (output, error) = (HeadAsync(process.StandardOutput, cancellation), HeadAsync(process.StandardError, cancellation));
            await process.WaitForExitAsync(cancellation);
            return (process.ExitCode, await error + await output);
        }
        catch (OperationCanceledException)
        {
            process.Kill(entireProcessTree: true);
            throw;
        }
    }

    private static Process Start(string command, string? netnsPath)
    {
        using var netns = netnsPath is null ? NetworkNamespace.OpenHost() : NetworkNamespace.Open(netnsPath);
        // A child starts in the namespace of the thread that creates it.
        return netns.Run(() => Launcher.StartUserProgram(Tool.Shell.Locate(), ["-c", command], pipes: true));
    }

    private static async Task<string> HeadAsync(StreamReader pipe, CancellationToken cancellation)
    {
        using var _ = pipe;
        var head = new char[MaxOutput];
        var length = await pipe.ReadBlockAsync(head, cancellation);
        await pipe.BaseStream.CopyToAsync(Stream.Null, cancellation);
        return new string(head, 0, length);
    }
}
