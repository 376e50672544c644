using System.CommandLine;
using OverlayNet.Contracts;
using OverlayNet.Tools.Api;
using OverlayNet.Tools.Cli;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Commands;

/// <summary><c>overlaynet tunnel</c>.</summary>
internal static class TunnelCommands
{
    private const string Nodes = "/v1/nodes";
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(45), Look = TimeSpan.FromMilliseconds(250);

    public static Command Create(Shell shell) => new CliCommand("tunnel", "WireGuard between nodes", "tunnel ls")
    {
        List(shell),
        Rotate(shell),
    };

    private static CliCommand List(Shell shell)
    {
        var command = new CliCommand("ls", "List this node's WireGuard peers", "tunnel ls") { Aliases = { "list" } };
        shell.Read(command, _ => "/v1/tunnel", (parsed, body) =>
        {
            var table = new Table("NODE", "ENDPOINT", "HANDSHAKE", "RECEIVED", "SENT", "KEY");
            foreach (var peer in ApiClient.Parse(body, OverlayNetJson.Default.TunnelReport).Peers)
                table.Add(peer.Node, peer.Endpoint, peer.HandshakeAgeSeconds is { } age ? $"{Text.Number(age)} s ago" : "never",
                    Text.Number(peer.ReceivedBytes), Text.Number(peer.SentBytes), peer.PublicKey);
            table.Write(parsed.InvocationConfiguration.Output);
        });
        return command;
    }

    private static CliCommand Rotate(Shell shell)
    {
        var name = new Argument<string?>("NODE") { Description = "Default: this one", Arity = ArgumentArity.ZeroOrOne };
        var all = new Option<bool>("--all") { Description = "Every node" };
        var detach = new Option<bool>("--detach", "-d") { Description = "Do not wait" };
        var command = new CliCommand("rotate", "Replace a node's key", "tunnel rotate node2", "tunnel rotate --all") { all, detach, name };
        shell.Action(command, async (parsed, api, cancellation) =>
        {
            if (parsed.GetValue(all) && parsed.GetValue(name) is { } both)
                throw new CommandFailure(ExitCodes.BadInput, $"NODE '{both}' and --all exclude each other", "leave one of them out");
            var nodes = await api.GetAsync(Nodes, OverlayNetJson.Default.ListNode, cancellation);
            var chosen = nodes.Where(node => parsed.GetValue(all) && NodeTunnel.Of(node) is not null).Select(node => node.Id).ToList();
            if (chosen.Count == 0)
                chosen.Add(parsed.GetValue(name)
                    ?? (await api.GetAsync("/v1/status", OverlayNetJson.Default.StatusReport, cancellation)).NodeId!);
            var asked = new HashSet<string>();
            foreach (var node in chosen)
            {
                var answer = await api.PostAsync($"{Nodes}/{Text.Escape(node)}/tunnel/rotate", cancellation);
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
            var nodes = (await api.GetAsync(Nodes, OverlayNetJson.Default.ListNode, cancellation))
                .FindAll(node => ids.Contains(node.Id));
            foreach (var node in nodes.Where(node => IsDone(node) || node.State != NodeState.Ready))
            {
                ids.Remove(node.Id);
                output.WriteLine(IsDone(node)
                    ? $"{node.Name}: key {Text.Number(node.Tunnel!.Active.Generation)} is in use"
                    : $"{node.Name}: is away, and replaces its key when it returns");
            }
            if (nodes.Find(node => ids.Contains(node.Id)) is not { } slow)
                return;
            if (waited >= Patience)
                throw new CommandFailure(ExitCodes.Failed, $"{slow.Name} keeps its old key for a node that would lose packets without it",
                    $"the rotation goes on by itself; 'overlaynet status' on {slow.Name} says whom it waits for");
            await Task.Delay(Look, cancellation);
        }
    }

    private static bool IsDone(Node node) => node.Tunnel?.Keys().All(key => key.PublicKey != node.RetiredKey) == true;
}
