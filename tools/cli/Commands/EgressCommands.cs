using System.CommandLine;
using System.Net.Sockets;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Tools.Api;
using OverlayNet.Tools.Files;
using OverlayNet.Tools.Output;
using OverlayNet.Tools.Parsing;

namespace OverlayNet.Tools.Commands;

/// <summary><c>overlaynet egress</c>: the rules by which containers' traffic leaves from a floating VIP.</summary>
internal static class EgressCommands
{
    private const string Example = "--network app --from billing --to 198.51.100.0/24 --vip partner";

    public static Command Create(Shell shell) =>
        new CliCommand("egress", "Give containers' outgoing traffic a fixed address that fails over.", $"egress add {Example}", "egress ls")
        {
            Changing(shell, new("add", "Make traffic leave from a floating VIP. Its open connections end.", $"egress add {Example}",
                "egress add --network app --to internet --vip exit"), rules => new(Add: rules)),
            Changing(shell, new("rm", "Make traffic leave from its node's address again. Its open connections end.", $"egress rm {Example}")
                { Aliases = { "remove" } }, rules => new(Remove: rules)),
            List(shell),
        };

    private static CliCommand Changing(Shell shell, CliCommand command, Func<List<string>, EgressChange> change)
    {
        var networks = Repeatable("--network", "NETWORK", "Network of the containers.", required: true);
        var sources = Repeatable("--from", "GROUP", "Service or group, as in a policy. Default: any, the whole network.", required: false);
        var destinations = Repeatable("--to", "DESTINATION", "Outside address, subnet, or internet.", required: true);
        var vip = Objects.ReferenceOption("--vip", "Fenced floating VIP to leave from.", VipsApi.List, shell);
        vip.Required = true;
        foreach (var option in (Option[])[networks, sources, destinations, vip])
            command.Options.Add(option);
        shell.Action(command, async (parsed, api, cancellation) =>
        {
            var groups = parsed.GetValue(sources) is [_, ..] named ? named : [PolicyNames.Any];
            List<string> rules =
            [
                .. from network in parsed.GetValue(networks)!
                   from source in groups
                   from destination in parsed.GetValue(destinations)!
                   select $"{network} {source} {destination}",
            ];
            var body = await api.SendAsync(VipsApi.ChangeEgress.For(parsed.GetValue(vip)!), change(rules), cancellation);
            if (change(rules).Add is not null)
                await EmptyGroups.WarnAsync(parsed.InvocationConfiguration.Error, api,
                    [ApiClient.Parse(body, VipsApi.ChangeEgress.Response!).Name], cancellation);
            foreach (var network in parsed.GetValue(networks)!)
                await PolicyPreview.AwaitNodesAsync(parsed, api, await api.CallAsync(NetworksApi.Show.For(network), cancellation),
                    cancellation);
            shell.WriteId(parsed, body, VipsApi.ChangeEgress.Response!, changed => changed.Name);
        });
        return command;
    }

    private static CliCommand List(Shell shell)
    {
        var command = new CliCommand("ls", "List the rules, with the node that their traffic leaves through.", "egress ls")
        { Aliases = { "list" } };
        shell.Action(command, async (parsed, api, cancellation) =>
        {
            var (snapshot, output) = (await api.CallAsync(ClusterApi.Snapshot, cancellation), parsed.InvocationConfiguration.Output);
            var vips = snapshot.Vips.Where(vip => vip.Egress is not null).OrderBy(vip => vip.Name, StringComparer.Ordinal).ToList();
            if (shell.WantsJson(parsed))
            {
                Shell.WriteJson(output, System.Text.Json.JsonSerializer.SerializeToUtf8Bytes(vips, VipsApi.List.Response!));
                return;
            }
            var table = new Table("NETWORK", "FROM", "TO", "FLOATING VIP", "ADDRESSES", "HOLDER");
            foreach (var network in snapshot.Networks.OrderBy(network => network.Name, StringComparer.Ordinal))
            {
                foreach (var (vip, rule) in EgressRule.Of(vips, network.Id))
                    table.Add(network.Name, rule.From, rule.To, vip.Name,
                        Text.Join(EgressRule.SourceOf(vip, AddressFamily.InterNetwork),
                            EgressRule.SourceOf(vip, AddressFamily.InterNetworkV6)),
                        Text.Or(Diagnosis.Trace.EgressHops.HolderOf(snapshot, vip)));
            }
            table.Write(output);
        });
        return command;
    }

    private static Option<string[]> Repeatable(string flag, string value, string help, bool required) =>
        new(flag) { HelpName = value, Description = $"{help} Repeatable.", Required = required };
}
