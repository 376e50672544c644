using System.CommandLine;
using System.CommandLine.Parsing;
using OverlayNet.Tools.Api;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Parsing;

/// <summary><c>--host</c> and its variable. Flags override variables, so <c>--socket</c> alone always means this host.</summary>
internal sealed class HostOption : Option<string?>
{
    public const string Variable = "OVERLAYNET_HOST";
    private const string Unix = "unix://";
    private readonly Option<string> _socket;

    public HostOption(Option<string> socket) : base("--host", "-H")
    {
        _socket = socket;
        Description = "Node to connect to: ssh://[USER@]HOST[:PORT][/SOCKET] or unix:///SOCKET. " +
            $"Default: ${Variable} unless --socket is given, otherwise this host.";
        HelpName = "URL";
        Recursive = true;
    }

    private static string? Inherited => Environment.GetEnvironmentVariable(Variable) is { Length: > 0 } url ? url : null;

    /// <summary>The path in a unix:// URL, as the default of <c>--socket</c>.</summary>
    public string? LocalSocket(SymbolResult result) => UnixPath(Given(result.GetResult(this)) ?? Inherited);

    /// <returns>Null: the command is for this host.</returns>
    /// <exception cref="CommandFailure">The URL is malformed, or contradicts <c>--socket</c>.</exception>
    public SshHost? RemoteIn(ParseResult parsed)
    {
        var (flag, socket) = (Given(parsed.GetResult(this)), Given(parsed.GetResult(_socket)));
        // sshd and podman start these, with whatever environment they have.
        var isPlumbing = ParseComplaint.PathOf(parsed.CommandResult.Command).Split(' ') is [_, DialStdio.Name or "netavark", ..];
        if ((flag ?? (socket is null && !isPlumbing ? Inherited : null)) is not { } url)
            return null;
        var host = UnixPath(url) is null ? SshHost.Parse(flag is null ? Variable : Name, url) : null;
        return socket is null ? host
            : host is { Socket: null } ? host with { Socket = socket }
            : throw new CommandFailure(ExitCodes.BadInput, $"--host '{url}' and --socket '{socket}' both name a socket", "give only one");
    }

    private static string? Given(OptionResult? result) => result is { Tokens: [.., var last] } ? last.Value : null;

    private static string? UnixPath(string? url) =>
        url?.StartsWith(Unix + "/", StringComparison.Ordinal) == true ? url[Unix.Length..] : null;
}
