using System.Diagnostics;
using System.Text;
using OverlayNet.Contracts;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Api;

/// <summary>A connection to a node's daemon: the standard streams of <c>ssh NODE overlaynet dial-stdio</c>.</summary>
internal sealed class SshConnection : SequentialStream
{
    private const int NotFound = 127;
    private static readonly TimeSpan ErrorTimeout = TimeSpan.FromSeconds(2);

    private static readonly string[] Options =
        ["-T", "-o", "ConnectTimeout=30", "-o", "ServerAliveInterval=15", "-o", "ClearAllForwardings=yes", "-o", "RemoteCommand=none"];

    private readonly Process _ssh;
    private readonly Stream _fromNode, _toNode;
    private int _isDisposed;

    private SshConnection(Process ssh) => (_ssh, _fromNode, _toNode) = (ssh, ssh.StandardOutput.BaseStream, ssh.StandardInput.BaseStream);

    public override bool CanWrite => true;

    /// <exception cref="CommandFailure">ssh or the command on the node failed.</exception>
    /// <exception cref="DaemonUnreachable">The node's daemon is not running.</exception>
    public static async ValueTask<Stream> OpenAsync(SshHost host, CancellationToken cancellation)
    {
        var command = $"overlaynet {DialStdio.Name}{(host.Socket is null ? "" : $" --socket {PosixShell.Quote(host.Socket)}")}";
        var ssh = UserPrograms.Start(["ssh", .. Options, .. host.Destination, command], pipes: true);
        var connection = new SshConnection(ssh);
        try
        {
            var errors = ssh.StandardError.ReadToEndAsync(CancellationToken.None);
            if (await connection.SkipGreetingAsync(cancellation))
                return connection;
            await ssh.WaitForExitAsync(cancellation);
            // A ProxyCommand or a control master may keep the pipe open.
            var isComplete = await Task.WhenAny(errors, Task.Delay(ErrorTimeout, cancellation)) == errors;
            throw Failure(host, ssh.ExitCode, isComplete ? (await errors).Trim().ReplaceLineEndings("\n") : "");
        }
        catch
        {
            await connection.DisposeAsync();
            throw;
        }
    }

    public override int Read(byte[] buffer, int offset, int count) => _fromNode.Read(buffer, offset, count);

    public override ValueTask<int> ReadAsync(Memory<byte> buffer, CancellationToken cancellationToken = default) =>
        _fromNode.ReadAsync(buffer, cancellationToken);

    public override void Write(byte[] buffer, int offset, int count) => _toNode.Write(buffer, offset, count);

    public override ValueTask WriteAsync(ReadOnlyMemory<byte> buffer, CancellationToken cancellationToken = default) =>
        _toNode.WriteAsync(buffer, cancellationToken);

    public override void Flush() => _toNode.Flush();

    protected override void Dispose(bool disposing)
    {
        if (disposing && Interlocked.Exchange(ref _isDisposed, 1) == 0)
        {
            // The end of its input ends the command on the node, and then ssh. Killing ssh would cut other sessions that share it.
            _toNode.Dispose();
            _fromNode.Dispose();
            _ssh.Dispose();
        }
        base.Dispose(disposing);
    }

    /// <summary>Reads past whatever the login scripts print.</summary>
    /// <returns>False: the output ended before the node had connected to its daemon.</returns>
    private async Task<bool> SkipGreetingAsync(CancellationToken cancellation)
    {
        var greeting = Encoding.ASCII.GetBytes(DialStdio.Greeting);
        var window = new byte[greeting.Length];
        while (!window.AsSpan().SequenceEqual(greeting))
        {
            window.AsSpan(1).CopyTo(window);
            if (await _fromNode.ReadAsync(window.AsMemory(^1), cancellation) == 0)
                return false;
        }
        return true;
    }

    private static Exception Failure(SshHost host, int exitCode, string error) => exitCode switch
    {
        DialStdio.DaemonDown => new DaemonUnreachable(host.Url, error.Split('\n')[^1]) { IsRemote = true },
        ExitCodes.BadInput when error.Contains("there is no command", StringComparison.Ordinal) => new CommandFailure(ExitCodes.Failed,
            $"{host.Url} runs a release of OverlayNet that does not support --host", "upgrade that node"),
        _ => new CommandFailure(ExitCodes.Failed, $"cannot connect to {host.Url}: {(error.Length > 0 ? error : $"exit code {exitCode}")}",
            exitCode switch
            {
                NotFound => "install OpenSSH's client on this host, and OverlayNet on the node",
                DialStdio.Denied =>
                    $"log in as root, or let the user run 'sudo overlaynet {DialStdio.Name}' without a password",
                _ => $"check that this command works: ssh {string.Join(' ', host.Destination)} overlaynet version",
            }),
    };
}
