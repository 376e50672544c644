using System.CommandLine;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Tools.Api;
using OverlayNet.Tools.Output;
using OverlayNet.Tools.Parsing;

namespace OverlayNet.Tools.Commands;

/// <summary><c>overlaynet floating-vip ls</c>.</summary>
internal static class VipListCommand
{
    public static Command Create(Shell shell)
    {
        var command = new CliCommand("ls", "List floating VIPs and the node that holds each.", "floating-vip ls",
            "floating-vip ls --filter holder=node1",
            "floating-vip ls --format '{{.Name}} {{.Holder}}'");
        var options = new ListOptions(shell, command, hasLabels: true,
            "ID", "NAME", "ADDRESSES", "VRID", "INTERFACE", "MODE", "HOLDER", "EPOCH", "TAKEOVER");
        shell.Action(command, async (parsed, api, cancellation) =>
        {
            var (body, warnings) = (await api.SendAsync(VipsApi.List, cancellation), new List<string>());
            await options.WriteAsync(parsed, body,
                () => RowsAsync(api, ApiClient.Parse(body, VipsApi.List.Response!), warnings, cancellation));
            warnings.ForEach(parsed.InvocationConfiguration.Error.WriteLine);
        });
        return command;
    }

    private static async Task<IEnumerable<ListRow>> RowsAsync(ApiClient api, List<FloatingVip> vips, List<string> warnings,
        CancellationToken cancellation)
    {
        var nodes = await api.CallAsync(NodesApi.List, cancellation);
        var leases = (await api.CallAsync(VipsApi.Holders, cancellation)).ToDictionary(holder => holder.Set);
        var explained = await ExplainAsync(api, cancellation);
        var rows = new List<ListRow>();
        foreach (var vip in vips)
        {
            var (lease, here) = (leases.GetValueOrDefault(vip.LeaseSet), explained.Find(one => one.Id == vip.Id));
            var stored = VipOwnership.Of(vip, nodes, lease);
            // A daemon of an earlier release knows only the master that it hears.
            var seen = here is null ? stored : here.Ownership ?? new() { Holders = here.Holder is { } heard ? [heard] : null };
            rows.Add(new(vip.Labels, vip.Id, vip.Name, string.Join(", ", vip.AllAddresses), Text.Number(vip.Vrid),
                here?.Interface ?? vip.Interface, Text.Word(vip.Mode), Holders(vip.Mode == FloatingVipMode.Fenced ? stored : seen),
                lease is null ? "-" : VipCommands.Epoch(lease.Incarnation, lease.Epoch),
                    seen.TakeoverFailures.Count > 0 ? "failing" : "-"));
            warnings.AddRange(seen.TakeoverFailures.Select(failure => $"overlaynet: warning: floating VIP {vip.Name}: {failure}"));
        }
        return rows;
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
