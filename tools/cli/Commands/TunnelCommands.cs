using System.CommandLine;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Tools.Api;
using OverlayNet.Tools.Output;
using OverlayNet.Tools.Parsing;

namespace OverlayNet.Tools.Commands;

/// <summary><c>overlaynet tunnel</c>.</summary>
internal static class TunnelCommands
{
    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(45), Look = TimeSpan.FromMilliseconds(250);

    public static Command Create(Shell shell) => new CliCommand("tunnel", "Manage the WireGuard tunnels between nodes.", "tunnel ls")
    {
        List(shell),
        Rotate(shell),
    };

    private static CliCommand List(Shell shell)
    {
        var command = new CliCommand("ls", "List this node's WireGuard peers.", "tunnel ls");
        var options = new ListOptions(shell, command, hasLabels: false, "NODE", "ENDPOINT", "HANDSHAKE", "RECEIVED", "SENT", "KEY")
        { JsonRows = ("peers", "node") };
        shell.Action(command, async (parsed, api, cancellation) =>
        {
            var body = await api.SendAsync(DaemonApi.Tunnel, cancellation);
            await options.WriteAsync(parsed, body, () => ApiClient.Parse(body, OverlayNetJson.Default.TunnelReport).Peers.Select(Row));
        });
        return command;
    }

    private static ListRow Row(TunnelPeerReport peer) => new(null, peer.Node, peer.Endpoint,
        peer.HandshakeAgeSeconds is { } age ? $"{Text.Number(age)} s ago" : "never", Text.Number(peer.ReceivedBytes),
        Text.Number(peer.SentBytes), peer.PublicKey);

    private static CliCommand Rotate(Shell shell)
    {
        var name = new Argument<string?>("NODE")
        {
            Description = "Node whose WireGuard key is replaced. Default: the local node.",
            Arity = ArgumentArity.ZeroOrOne,
        };
        var all = new Option<bool>("--all") { Description = "Replace the WireGuard keys of all nodes." };
        var detach = new Option<bool>("--detach", "-d")
        {
            Description = "Return immediately instead of waiting until the new keys are in use.",
        };
        var command = new CliCommand("rotate",
            "Replace a node's WireGuard key.", "tunnel rotate node2", "tunnel rotate --all") { all, detach, name };
        shell.Action(command, async (parsed, api, cancellation) =>
        {
            if (parsed.GetValue(all) && parsed.GetValue(name) is { } both)
                throw new CommandFailure(ExitCodes.BadInput, $"NODE '{both}' and --all cannot be used together",
                    "give either a node or --all");
            var nodes = await api.CallAsync(NodesApi.List, cancellation);
            var chosen = nodes.Where(node => parsed.GetValue(all) && NodeTunnel.Of(node) is not null).Select(node => node.Id).ToList();
            if (chosen.Count == 0)
                chosen.Add(parsed.GetValue(name)
                    ?? (await api.CallAsync(DaemonApi.Status, cancellation)).NodeId!);
            var asked = new HashSet<string>();
            foreach (var node in chosen)
            {
                var answer = await api.SendAsync(NodesApi.RotateKey.For(node), cancellation);
                asked.Add(ApiClient.Parse(answer, OverlayNetJson.Default.Node).Id);
            }
            if (!parsed.GetValue(detach))
                await WaitAsync(api, asked, parsed.InvocationConfiguration.Output, cancellation);
        });
        return command;
    }

    private static async Task WaitAsync(ApiClient api, HashSet<string> ids, TextWriter output, CancellationToken cancellation)
    {
        for (var waited = TimeSpan.Zero; ; waited += Look)
        {
            var nodes = (await api.CallAsync(NodesApi.List, cancellation))
                .FindAll(node => ids.Contains(node.Id));
            foreach (var node in nodes.Where(node => IsDone(node) || node.State != NodeState.Ready))
            {
                ids.Remove(node.Id);
                output.WriteLine(IsDone(node)
                    ? $"{node.Name}: key rotation finished; WireGuard key number {Text.Number(node.Tunnel!.Active.Generation)} is in use"
                    : $"{node.Name}: unreachable; the node will replace its WireGuard key when it reconnects");
            }
            if (nodes.Find(node => ids.Contains(node.Id)) is not { } slow)
                return;
            if (waited >= Timeout)
                throw new CommandFailure(ExitCodes.Failed,
                    $"{slow.Name} still keeps its old WireGuard key, because another node has not switched to the new key yet",
                    $"wait for the key rotation to finish in the background; 'overlaynet status' on {slow.Name} shows which nodes have " +
                        "not switched");
            await Task.Delay(Look, cancellation);
        }
    }

    private static bool IsDone(Node node) => node.Tunnel?.Keys().All(key => key.PublicKey != node.RetiredKey) == true;
}
