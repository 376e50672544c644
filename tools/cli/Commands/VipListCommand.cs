using System.CommandLine;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Tools.Api;
using OverlayNet.Tools.Output;
using OverlayNet.Tools.Parsing;

namespace OverlayNet.Tools.Commands;

/// <summary><c>overlaynet vip ls</c>.</summary>
internal static class VipListCommand
{
    public static Command Create(Shell shell)
    {
        var options = new ListOptions(shell, "ID", "NAME", "ADDRESSES", "VRID", "INTERFACE", "MODE", "HOLDER", "EPOCH", "TAKEOVER");
        var command = new CliCommand("ls", "List floating VIPs and the node that holds each.", "vip ls", "vip ls --json",
            "vip ls --format '{{.Name}} {{.Holder}}'");
        options.AddTo(command);
        command.Aliases.Add("list");
        shell.Action(command, async (parsed, api, cancellation) =>
        {
            var body = await api.SendAsync(VipsApi.List, cancellation);
            if (shell.WantsJson(parsed))
            {
                Shell.WriteJson(parsed.InvocationConfiguration.Output, body);
                return;
            }
            var nodes = await api.CallAsync(NodesApi.List, cancellation);
            var leases = (await api.CallAsync(VipsApi.Holders, cancellation))
                .ToDictionary(holder => holder.Set);
            var explained = await ExplainAsync(api, cancellation);
            var (list, warnings) = (options.List(), new List<string>());
            foreach (var vip in ApiClient.Parse(body, OverlayNetJson.Default.ListFloatingVip))
            {
                var (lease, here) = (leases.GetValueOrDefault(vip.LeaseSet), explained.Find(one => one.Id == vip.Id));
                var stored = VipOwnership.Of(vip, nodes, lease);
                // A daemon of an earlier release knows only the master that it hears.
                var seen = here is null ? stored : here.Ownership ?? new() { Holders = here.Holder is { } heard ? [heard] : null };
                list.Add(vip.Id, vip.Name, string.Join(", ", vip.AllAddresses), Text.Number(vip.Vrid), here?.Interface ?? vip.Interface,
                    Text.Word(vip.Mode), Holders(vip.Mode == FloatingVipMode.Fenced ? stored : seen),
                    lease is null ? "-" : VipCommands.Epoch(lease.Incarnation, lease.Epoch),
                    seen.TakeoverFailures.Count > 0 ? "failing" : "-");
                warnings.AddRange(seen.TakeoverFailures.Select(failure => $"overlaynet: warning: floating VIP {vip.Name}: {failure}"));
            }
            options.Write(parsed, list);
            warnings.ForEach(parsed.InvocationConfiguration.Error.WriteLine);
        });
        return command;
    }

    public static string Holders(VipOwnership ownership) => ownership.Holders switch
    {
        null => "unknown",
        [] => "nobody",
        var holders => string.Join(", ", holders),
    };

    /// <returns>Empty where this node's own view is refused, as it is for another data centre (--dc).</returns>
    private static async Task<List<VipExplanation>> ExplainAsync(ApiClient api, CancellationToken cancellation)
    {
        try
        {
            return await api.CallAsync(VipsApi.Explain, cancellation);
        }
        catch (CommandFailure)
        {
            return [];
        }
    }
}
