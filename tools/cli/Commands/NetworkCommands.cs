using System.CommandLine;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Tools.Api;
using OverlayNet.Tools.Lists;
using OverlayNet.Tools.Output;
using OverlayNet.Tools.Parsing;

namespace OverlayNet.Tools.Commands;

/// <summary><c>overlaynet network</c>.</summary>
internal static class NetworkCommands
{
    public static Command Create(Shell shell) =>
        new CliCommand("network", "Manage overlay networks.", "network create --subnet 10.10.0.0/24 app", "network ls")
        {
            Make(shell),
            List(shell),
            Objects.Inspect(shell, "network", NetworksApi.List, NetworksApi.Show, "network inspect app"),
            Objects.Remove(shell, "network", NetworksApi.Objects, "Remove networks that have no endpoints or services.", "network rm app"),
            Prune(shell),
            Update(shell),
        };

    private static CliCommand Make(Shell shell)
    {
        var command = Objects.Create(shell,
            new CliCommand("create", "Create an overlay network.", "network create app",
                "network create --subnet 10.10.0.0/24 --subnet6 fd00:10::/64 app", "network create --internal --mtu 1400 backend"),
            "Name of the network: a single DNS label, unique in the cluster.", NetworksApi.Create, NetworkOptions.Set,
            name => new NetworkCreateRequest { Name = name }, network => network.Id);
        command.Validators.Add(result =>
        {
            var given = command.Options.Where(option => option.Name is "--subnet" or "--subnet6")
                .SelectMany(option => result.GetResult(option)?.Tokens ?? []).Select(token => token.Value);
            foreach (var family in given.GroupBy(prefix => prefix.Contains(':')).Where(family => family.Count() > 1))
                result.AddError(Inputs.Complaint($"--subnet is given twice for one address family: {string.Join(" and ", family)}",
                    "give at most one IPv4 and one IPv6 subnet, or create a second network"));
        });
        return command;
    }

    // Without --label: replacing the labels would cut a network off from the Docker network that they name.
    // The policy has commands of its own, which show what a change would break.
    private static CliCommand Update(Shell shell) => Objects.RequireChange(Objects.Update(shell,
        new CliCommand("update", "Change a network's encryption, multicast or labels.", "network update --encrypted app",
            "network update --label-add team=shop app"),
        "network", NetworksApi.Objects, NetworksApi.Update, NetworkOptions.Set.All.Where(option => option.Type == OptionType.Switch),
        ObjectLists.OfNetworks(), network => network.Id),
        "give --encrypted or --encrypted=false, --multicast, --label-add or --label-rm");

    private static CliCommand List(Shell shell)
    {
        var command = new CliCommand("ls", "List networks.", "network ls", "network ls --filter label=team=shop",
            "network ls --format '{{.Name}} {{.Subnets}}'");
        var options = new ListOptions(shell, command, hasLabels: true,
            "NETWORK ID", "NAME", "VNI", "SUBNETS", "GATEWAYS", "MTU", "INTERNAL", "AGE", "ENCRYPTED");
        shell.Action(command, async (parsed, api, cancellation) =>
        {
            var body = await api.SendAsync(NetworksApi.List, cancellation);
            await options.WriteAsync(parsed, body,
                () => ApiClient.Parse(body, OverlayNetJson.Default.ListNetwork).OrderBy(one => one.Name, StringComparer.Ordinal)
                    .Select(Row));
        });
        return command;
    }

    private static ListRow Row(Network network) => new(network.Labels,
        network.Id, network.Name, Text.Number(network.Vni), Text.Or(Text.Join(network.Subnet4, network.Subnet6)),
        Text.Or(Text.Join(network.Gateway4, network.Gateway6)), network.Mtu == 0 ? "auto" : Text.Number(network.Mtu),
        network.Internal ? "true" : "false", Text.Age(network.CreatedAtUnixMs, DateTimeOffset.UtcNow),
            network.Encrypted ? "true" : "false");

    private static CliCommand Prune(Shell shell)
    {
        var force = new Option<bool>("--force", "-f") { Description = "Do not ask for confirmation." };
        var command = new CliCommand("prune", "Remove all networks that have no endpoints or services.", "network prune --force") { force };
        shell.Action(command, async (parsed, api, cancellation) =>
        {
            var output = parsed.InvocationConfiguration.Output;
            if (!parsed.GetValue(force) && !Confirmed(output))
                return;
            var body = await api.SendAsync(NetworksApi.Prune, cancellation);
            if (shell.WantsJson(parsed))
            {
                Shell.WriteJson(output, body);
                return;
            }
            foreach (var network in ApiClient.Parse(body, OverlayNetJson.Default.ListNetwork))
                output.WriteLine(network.Name);
        });
        return command;
    }

    private static bool Confirmed(TextWriter output)
    {
        output.Write("This removes all networks that have no endpoints or services. Continue? [y/N] ");
        return Console.In.ReadLine()?.Trim().ToLowerInvariant() is "y" or "yes";
    }
}
