using System.CommandLine;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Tools.Api;
using OverlayNet.Tools.Diagnosis.Firewall;
using OverlayNet.Tools.Diagnosis.Readings;
using OverlayNet.Tools.Import.Keepalived;
using OverlayNet.Tools.Output;
using OverlayNet.Tools.Parsing;

namespace OverlayNet.Tools.Commands;

/// <summary><c>overlaynet import keepalived</c>.</summary>
internal static class ImportKeepalivedCommand
{
    private static readonly TimeSpan StatusTimeout = TimeSpan.FromSeconds(5);

    private static string HostName => Environment.MachineName.Split('.')[0];

    public static CliCommand Create(Shell shell)
    {
        var files = new Argument<string[]>("[NODE=]FILE")
        {
            Description = "A host's keepalived.conf, optionally prefixed with the host's node name (the local host name if omitted). " +
                "Give the files of all hosts that share the addresses.",
            Arity = ArgumentArity.OneOrMore,
        };
        var firewall = new Option<string[]>("--firewall")
        {
            Description = "A host's firewall, as printed by iptables-save, ip6tables-save or 'nft -j list ruleset'. Virtual servers " +
                "admit only the clients that it admits. Repeatable. Default: the local host's current rules.",
            HelpName = "[NODE=]FILE",
        };
        var network = ImportCommand.NetworkOption(shell, VirtualServers.OwnNetwork);
        var command = new CliCommand(
            "keepalived", "Convert keepalived VRRP instances into floating VIPs, and virtual servers into services.",
            "import keepalived /etc/keepalived/keepalived.conf > cluster.yaml",
            "import keepalived node1=one.conf node2=two.conf > cluster.yaml")
        {
            network, firewall, files,
        };
        command.SetAction(async (parsed, cancellation) =>
        {
            var hosts = parsed.GetValue(files)!.Select(NodeAndFile).ToList();
            var saved = (parsed.GetValue(firewall) ?? []).Select(NodeAndFile).ToLookup(one => one.Node, one => one.File);
            var nodes = hosts.ConvertAll(host => host.Node);
            if (saved.FirstOrDefault(node => !nodes.Contains(node.Key)) is { } unknown)
                throw new CommandFailure(ExitCodes.BadInput,
                    $"--firewall '{unknown.First()}': no keepalived.conf was given for node '{unknown.Key}'",
                    $"write --firewall NODE=FILE with one of {string.Join(", ", nodes)}");
            var local = await ReadLocalAsync(nodes.FindAll(node => !saved.Contains(node)), parsed.GetValue(shell.Socket)!, cancellation);
            return ImportCommand.Write(parsed, (into, problems) =>
            {
                var import = new KeepalivedImport(into);
                foreach (var (node, file) in hosts)
                    import.Read(node, file, into.Input.Read(file), problems);
                import.Finish(parsed.GetValue(network), [.. local, .. saved.SelectMany(
                    node => HostFirewall.Parse(node.Key, node.Select(file => (file, into.Input.Read(file))), problems))]);
            });
        });
        return command;
    }

    private static (string Node, string File) NodeAndFile(string argument) =>
        argument.Split('=', 2) is [{ Length: > 0 } node, var file] && !File.Exists(argument) ? (node, file) : (HostName, argument);

    /// <returns>Empty: this host is none of the nodes, or its rules cannot be read.</returns>
    private static async Task<List<HostFirewall>> ReadLocalAsync(List<string> nodes, string socket, CancellationToken cancellation)
    {
        if (!Environment.IsPrivilegedProcess)
            return [];
        StatusReport? status = null;
        try
        {
            using var api = new ApiClient(socket, StatusTimeout);
            status = await api.CallAsync(DaemonApi.Status, cancellation);
        }
        catch (Exception e) when (e is DaemonUnreachable or CommandFailure)
        {
            // The import needs no daemon. Without one, the host name is the node name.
        }
        if (nodes.Find(name => name == status?.NodeName || name == HostName) is not { } node)
            return [];
        using var host = NodeView.HostOf(status?.Pid);
        return Ruleset.Read(host) is { } ruleset ? HostFirewall.OfLocal(node, ruleset) : [];
    }
}
