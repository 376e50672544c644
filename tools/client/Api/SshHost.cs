using System.Net;
using System.Text.RegularExpressions;
using OverlayNet.Contracts;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Api;

/// <summary>A node that is reached with ssh. What the URL leaves out is up to ssh's configuration, and to the node.</summary>
/// <param name="Host">A name, an alias of ssh_config, or an address without brackets.</param>
internal sealed partial record SshHost(string Url, string? User, string Host, int? Port, string? Socket)
{
    /// <summary>The arguments of ssh that select this node.</summary>
    public IEnumerable<string> Destination =>
        [.. Port is { } port ? ["-p", Text.Number(port)] : Array.Empty<string>(), User is null ? Host : $"{User}@{Host}"];

    /// <param name="source">The flag or variable that has the URL.</param>
    /// <exception cref="CommandFailure">The URL is malformed.</exception>
    public static SshHost Parse(string source, string url)
    {
        if (Password().IsMatch(url))
            throw new CommandFailure(ExitCodes.BadInput, $"{source}: the URL must not contain a password", "use an SSH key or ssh-agent");
        var match = Syntax().Match(url);
        string? Part(string name) => match.Groups[name] is { Success: true } group ? Uri.UnescapeDataString(group.Value) : null;
        var port = Part("port") is { } text ? PortSyntax.Number(text) ?? 0 : (int?)null;
        return match.Success && port != 0 && (Part("ipv6") is not { } address || IPAddress.TryParse(address.Split('%')[0], out _))
            ? new SshHost(url, Part("user"), Part("ipv6") ?? Part("name")!, port, Part("socket"))
            : throw new CommandFailure(ExitCodes.BadInput, $"{source} '{url}' is not a valid URL of a node",
                "use ssh://[USER@]HOST[:PORT][/SOCKET], with an IPv6 address in brackets, or unix:///SOCKET");
    }

    // Neither user nor host can start with '-' or contain shell syntax: ssh puts both into a ProxyCommand.
    [GeneratedRegex(@"^ssh://((?<user>\w([\w.@+-]|%40)*)@)?((?<name>\w[\w.-]*)|\[(?<ipv6>[0-9A-Fa-f:.]+(%25[\w.-]+)?)\])" +
        @"(:(?<port>[0-9]+))?(/|(?<socket>/[^?#\n]+))?\z")]
    private static partial Regex Syntax();

    [GeneratedRegex(@"^\w+://[^/\[]*:[^/]*@")]
    private static partial Regex Password();
}
