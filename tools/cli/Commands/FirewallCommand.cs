using System.CommandLine;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Tools.Api;
using OverlayNet.Tools.Diagnosis.Firewall;
using OverlayNet.Tools.Diagnosis.Readings;
using OverlayNet.Tools.Output;
using OverlayNet.Tools.Parsing;

namespace OverlayNet.Tools.Commands;

/// <summary><c>overlaynet firewall</c>.</summary>
internal static class FirewallCommand
{
    private const string Formats = "nft, ufw or firewalld";

    public static Command Create(Shell shell) => new CliCommand("firewall",
        "Show the host firewall rules that OverlayNet needs.", "firewall show") { Show(shell) };

    private static CliCommand Show(Shell shell)
    {
        var format = new Option<string?>("--format")
        {
            Description = $"Print rules for this firewall: {Formats}. Default: a table of the ports.",
            HelpName = "FIREWALL",
        };
        var from = new Option<string[]>("--from")
        {
            Description = $"With --format, open the cluster's ports only to these sources: {ClusterSources.Syntax}. " +
                "Default: any source. Repeatable.",
            HelpName = "SOURCE",
        };
        var command = new CliCommand("show",
            "Print the ports or rules that the host's firewall must allow. Does not change the firewall.", "firewall show",
            "firewall show --format nft --from subnet", "firewall show --format ufw --from members | sh") { format, from };
        shell.Action(command, async (parsed, api, cancellation) =>
        {
            var (chosen, output) = (parsed.GetValue(format), parsed.InvocationConfiguration.Output);
            if (chosen is not (null or "nft" or "ufw" or "firewalld"))
                throw new CommandFailure(ExitCodes.BadInput, $"--format '{chosen}': unknown firewall", $"use {Formats}");
            if (chosen is not null && shell.WantsJson(parsed))
                throw new CommandFailure(ExitCodes.BadInput,
                    $"--format '{chosen}' and --json cannot be used together", "use only one of the two options");
            if (chosen is null && parsed.GetValue(from) is [var first, ..])
                throw new CommandFailure(ExitCodes.BadInput, $"--from '{first}': this option applies only to rules",
                    $"add --format with {Formats}");
            var body = await api.SendAsync(DaemonApi.Firewall, cancellation);
            var needs = ApiClient.Parse(body, FirewallJson.Default.FirewallReport);
            var sources = ClusterSources.Parse(parsed.GetValue(from) ?? [], needs);
            if (chosen is not null && sources.Count == 0)
                parsed.InvocationConfiguration.Error.WriteLine("warning: these rules open the cluster's ports to everybody on " +
                    $"{needs.ClusterInterface ?? "every interface"}; limit them with '--from subnet' or '--from members'");
            if (shell.WantsJson(parsed))
                Shell.WriteJson(output, body);
            else if (chosen is null)
                WriteTable(needs, output);
            else
                output.WriteLine(string.Join('\n', chosen switch
                {
                    "nft" => NeededRules.Nft(needs, sources, await ReadRulesetAsync(api, cancellation)),
                    "ufw" => NeededRules.Ufw(needs, sources),
                    _ => NeededRules.Firewalld(needs, sources),
                }));
        });
        return command;
    }

    private static async Task<Ruleset?> ReadRulesetAsync(ApiClient api, CancellationToken cancellation)
    {
        using var host = NodeView.HostOf((await api.CallAsync(DaemonApi.Status, cancellation)).Pid);
        return Ruleset.Read(host);
    }

    private static void WriteTable(FirewallReport needs, TextWriter output)
    {
        var table = new Table("PROTOCOL", "PORT", "INTERFACE", "PURPOSE");
        foreach (var port in needs.Ports)
            table.Add(port.Protocol, Text.Number(port.Port), (port.ClusterOnly ? needs.ClusterInterface : null) ?? "any", port.Purpose);
        table.Add("vrrp", "-", "any", "floating VIPs");
        table.Write(output);
    }
}
