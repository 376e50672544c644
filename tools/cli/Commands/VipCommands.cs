using System.CommandLine;
using System.Globalization;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Kernel.Loops;
using OverlayNet.Tools.Api;
using OverlayNet.Tools.Lists;
using OverlayNet.Tools.Output;
using OverlayNet.Tools.Parsing;

namespace OverlayNet.Tools.Commands;

/// <summary><c>overlaynet floating-vip</c>: floating VIPs.</summary>
internal static class VipCommands
{
    private static readonly TimeSpan MoveTimeout = TimeSpan.FromSeconds(15), ConversionTimeout = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(100);

    public static Command Create(Shell shell) => new CliCommand(
        "floating-vip", "Manage floating VIPs: IP addresses that fail over between nodes.",
        "floating-vip create --address 192.0.2.100/24 --vrid 51 --interface eth0 front", "floating-vip explain front",
            "floating-vip move front node2")
    {
        Aliases = { "vip" },
        Subcommands =
        {
            Make(shell),
            Update(shell),
            VipListCommand.Create(shell),
            Objects.Inspect(shell, "floating VIP", VipsApi.List, VipsApi.Show, "floating-vip inspect front"),
            Explain(shell),
            Move(shell),
            Objects.Remove(shell, "floating VIP", VipsApi.Objects, "Remove floating VIPs and release their addresses.",
                "floating-vip rm front"),
        },
    };

    private static CliCommand Make(Shell shell) => Objects.Create(shell,
        new CliCommand("create", "Create a floating VIP.",
            "floating-vip create --address 192.0.2.100/24 --vrid 51 --interface eth0 front",
            "floating-vip create --address 192.0.2.100/24 --address 2001:db8::100/64 --vrid 51 --interface eth0 " +
                "--priority node1=150 --priority node2=100 front",
            "floating-vip create --address 192.0.2.100/24 --vrid 52 --interface eth0 --service web --port 80 --profile fast web",
            "floating-vip create --address 192.0.2.101/24 --vrid 53 --interface eth0 --mode vrrp --priority node1=150 " +
                "--priority node2=100 --advert 100 plain"),
        "Name of the floating VIP (a single DNS label).", VipsApi.Create, VipOptions.Set,
        name => new VipCreateRequest { Name = name, Vrid = 0, Interface = "" }, vip => vip.Id, then: WarnOfRisksAsync);

    private static CliCommand Update(Shell shell) => Objects.Update(shell,
        new CliCommand("update",
            "Update a floating VIP without moving it. Omitted options keep their current values; an empty value ('') clears a setting.",
            "floating-vip update --priority node1=100 --priority node2=150 front",
            "floating-vip update --address-add 192.0.2.101/24 front", "floating-vip update --track process:haproxy --notify '' front"),
        "floating VIP", VipsApi.Objects, VipsApi.Update, VipOptions.Set.All, ObjectLists.OfFloatingVips(), vip => vip.Id,
        then: async (parsed, api, vip, cancellation) =>
        {
            if (vip.Converted)
                await AwaitConversionAsync(parsed.InvocationConfiguration.Error, api, vip, cancellation);
            await WarnOfRisksAsync(parsed, api, vip, cancellation);
        });

    private static async Task AwaitConversionAsync(TextWriter error, ApiClient api, FloatingVip vip, CancellationToken cancellation)
    {
        using var timeout = new CancellationTokenSource(ConversionTimeout);
        while (true)
        {
            var nodes = await api.CallAsync(NodesApi.List, cancellation);
            var unconverted = VipOwnership.Of(vip, nodes, null).Unconverted;
            if (unconverted.Count == 0 || timeout.IsCancellationRequested)
            {
                foreach (var node in unconverted)
                    await error.WriteLineAsync($"overlaynet: warning: {node}\nremedy: {VipUnconvertedNode.Remedy}");
                return;
            }
            await Task.Delay(PollInterval, cancellation);
        }
    }

    private static async Task WarnOfRisksAsync(ParseResult parsed, ApiClient api, FloatingVip vip, CancellationToken cancellation)
    {
        var error = parsed.InvocationConfiguration.Error;
        try
        {
            foreach (var risk in await api.CallAsync(VipsApi.Risks.For(vip.Id), cancellation))
                await error.WriteLineAsync($"overlaynet: warning: {risk.Message}\nremedy: {risk.Remedy}");
        }
        catch (CommandFailure e)
        {
            // The change has been made, so the command succeeds.
            if (!e.IsUnknownRoute)
                await error.WriteLineAsync($"overlaynet: warning: could not check for single points of failure: {e.Message}");
        }
    }

    private static CliCommand Explain(Shell shell)
    {
        var reference = Objects.Reference("VIP", "floating VIP", VipsApi.List, shell);
        reference.Arity = ArgumentArity.ZeroOrOne;
        reference.Description += " Default: all floating VIPs.";
        var command = new CliCommand("explain", "Explain why this node does or does not hold a floating VIP.", "floating-vip explain front",
            "floating-vip explain --json") { reference };
        shell.Read(command, parsed => VipsApi.Explain.With(("vip", parsed.GetValue(reference))), (parsed, body) =>
        {
            foreach (var vip in ApiClient.Parse(body, OverlayNetJson.Default.ListVipExplanation))
                Write(parsed.InvocationConfiguration.Output, vip);
        });
        return command;
    }

    private static CliCommand Move(Shell shell)
    {
        var reference = Objects.Reference("VIP", "floating VIP", VipsApi.List, shell);
        var node = Objects.Reference("NODE", "node", NodesApi.List, shell);
        var command = new CliCommand("move", "Move a floating VIP to a node, which then keeps it regardless of priorities.",
            "floating-vip move front node2") { reference, node };
        shell.Action(command, async (parsed, api, cancellation) =>
        {
            var target = await api.CallAsync(NodesApi.Show.For(parsed.GetValue(node)!), cancellation);
            var body =
                await api.SendAsync(VipsApi.Move.For(parsed.GetValue(reference)!), new VipMoveRequest { Node = target.Id }, cancellation);
            var vip = ApiClient.Parse(body, OverlayNetJson.Default.FloatingVip);
            using var timeout = cancellation.WithTimeout(MoveTimeout);
            while (true)
            {
                var holder = (await api.CallAsync(VipsApi.Holders, cancellation)).FirstOrDefault(
                    holder => holder.Set == vip.LeaseSet);
                if (holder?.NodeId == target.Id)
                {
                    parsed.InvocationConfiguration.Output.WriteLine(
                        $"{vip.Name} is now held by node {target.Name} (lease number {Epoch(holder.Incarnation, holder.Epoch)})");
                    return;
                }
                if (timeout.IsCancellationRequested)
                    throw new CommandFailure(ExitCodes.Failed,
                        $"node {target.Name} did not take over floating VIP {vip.Name} within {MoveTimeout.TotalSeconds:0} s",
                        $"run 'overlaynet floating-vip explain {vip.Name}' on {target.Name} and on the current holder");
                await Task.Delay(PollInterval, cancellation);
            }
        });
        return command;
    }

    private static void Write(TextWriter output, VipExplanation vip)
    {
        void Line(string label, string text) => output.WriteLine($"{label,-12}{text}");
        output.WriteLine($"{vip.Name} ({string.Join(", ", vip.Addresses)}), VRID {Text.Number(vip.Vrid)} on {vip.Interface}");
        Line("node", $"{vip.Node}: {vip.State}{(vip.SecondsInState is { } seconds ? $" for {Text.Seconds(seconds)}" : "")}");
        Line("because", vip.Reason);
        Line("holder", vip is { Mode: FloatingVipMode.Vrrp, Ownership: { } ownership } ? VipListCommand.Holders(ownership)
            : vip.Holder is null ? "nobody"
            : vip.Mode == FloatingVipMode.Vrrp ? vip.Holder : $"{vip.Holder}, lease number {Epoch(vip.Incarnation, vip.Epoch)}");
        if (vip.Mode == FloatingVipMode.Fenced)
        {
            Line("lease", vip.LeaseLeftMs is { } lease ? $"{Milliseconds(lease)} left"
                : vip.Holder is null ? "not held by any node"
                : "remaining time not known on this node");
            Line("gate", vip.GateLeftMs is { } gate
                ? $"open for {Milliseconds(gate)} more; unless the lease is renewed, a packet filter ({vip.Gate}) then blocks the address"
                : $"closed: this node does not answer for the address{(vip.Gate.Length > 0 ? $" (filter: {vip.Gate})" : "")}");
            Line("policy",
                $"profile {Text.Word(vip.Profile)}; action if the managers are unreachable (--store-loss): " +
                    $"{(vip.StoreLoss == StoreLoss.HoldAll ? "hold-all" : Text.Word(vip.StoreLoss))}");
        }
        Line("priority", $"{Text.Number(vip.Priority)}: {Text.Or(vip.PriorityReason)}");
        if (vip.EqualPriorities)
            Line("priorities", "nodes may have the same priority (--equal-priorities)");
        if (vip.NodeInterfaces.Count > 0)
            Line("interfaces", string.Join(", ", vip.NodeInterfaces));
        if (vip.OnTakeover is { } program)
            Line("on takeover", program);
        if (vip.SyncGroup is { } group)
            Line("sync group", group);
        if (vip.Service is { } service)
            Line("service", service);
        foreach (var peer in vip.Peers)
            Line("heard",
                $"{peer.Address}{(peer.Node is { } name ? $" ({name})" : "")}: " +
                    $"priority {Text.Number(peer.Priority)}, sends a VRRP advertisement every {Text.Number(peer.AdvertMs)} ms, " +
                    $"last received {Text.Seconds(peer.SecondsAgo)} ago");
        foreach (var failure in (vip.Ownership?.TakeoverFailures ?? []).Select(one => one.ToString()).Prepend(vip.Failure).Distinct())
        {
            if (failure is not null)
                Line("failure", failure);
        }
        foreach (var alarm in vip.Alarms)
            Line(vip.Remarks.Contains(alarm) ? "remark" : "alarm", alarm);
        output.WriteLine();
    }

    public static string Epoch(long incarnation, long epoch) => string.Create(CultureInfo.InvariantCulture, $"{incarnation}.{epoch}");

    private static string Milliseconds(double value) => string.Create(CultureInfo.InvariantCulture, $"{value:0} ms");
}
