using System.CommandLine;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Tools.Api;
using OverlayNet.Tools.Files;
using OverlayNet.Tools.Output;
using OverlayNet.Tools.Parsing;

namespace OverlayNet.Tools.Commands;

/// <summary><c>overlaynet policy</c>: a network's rules and modes.</summary>
internal static class PolicyCommands
{
    public static Command Create(Shell shell) => new CliCommand("policy", "See who connects to whom in a network, and limit it.",
        "policy mode --network app --ingress audit", "policy allow --network app web db:5432", "policy flows")
    {
        Allow(shell), Remove(shell), Mode(shell), List(shell), Check(shell),
        PolicyFlowCommands.Flows(shell), PolicyFlowCommands.Denied(shell), PolicyFlowCommands.Suggest(shell),
    };

    private static CliCommand Allow(Shell shell)
    {
        var command = new CliCommand("allow", "Allow connections from one group to others.", "policy allow --network app web db:5432",
            "policy allow --network app proxy any", "policy allow --network app web internet:443 dns:53/udp");
        var rules = RuleArguments(command);
        return Changing(shell, command, canBreak: false, parsed => new() { Allow = rules(parsed) });
    }

    private static CliCommand Remove(Shell shell)
    {
        var command = new CliCommand("rm", "Remove rules. Where the policy is enforced, their connections end.",
            "policy rm --network app web db:5432")
        { Aliases = { "remove" } };
        var rules = RuleArguments(command);
        return Changing(shell, command, canBreak: true, parsed => new() { Remove = rules(parsed) });
    }

    private static CliCommand Mode(Shell shell)
    {
        string[] modes = ["open", "audit", "enforce", PolicySyntax.Inherit];
        const string help = "Without a rule they pass (open), pass and are recorded (audit), or are refused (enforce). " +
            "With inherit, a group has the network's mode again. Default: unchanged.";
        var ingress = Inputs.Word("--ingress", $"Mode of connections to containers. {help}", modes);
        var egress = Inputs.Word("--egress", $"Mode of connections that leave the network. {help}", modes);
        var groups = new Argument<string[]>("GROUP") { Description = "Services or groups to set the mode of. Default: the network." };
        var command = new CliCommand("mode", "Set what happens to connections that no rule allows.",
            "policy mode --network app --ingress audit --egress audit", "policy mode --network app --ingress enforce db")
        { ingress, egress, groups };
        List<string>? Entries(ParseResult parsed, Option<string?> mode) => parsed.GetValue(mode)?.ToLowerInvariant() is not { } word ? null
            : parsed.GetValue(groups) is [_, ..] named ? [.. named.Select(group => $"{group}={word}")]
            : [word];
        return Changing(shell, command, canBreak: true, parsed => (parsed.GetValue(ingress) ?? parsed.GetValue(egress)) is null
            ? throw new CommandFailure(ExitCodes.BadInput, "no mode to set is given", "give --ingress or --egress")
            : new() { Ingress = Entries(parsed, ingress), Egress = Entries(parsed, egress) });
    }

    private static Func<ParseResult, List<string>> RuleArguments(Command command)
    {
        var from = new Argument<string>("FROM") { Description = "A service or group, GROUP/routed, host or any." };
        var to = new Argument<string[]>("TO")
        {
            Description = "A service or group, GROUP/routed, any, multicast, host, internet, or an outside address or subnet. " +
                "Add :PORT, :FIRST-LAST, :PORT/udp or :icmp to allow only that.",
            Arity = ArgumentArity.OneOrMore,
        };
        command.Arguments.Add(from);
        command.Arguments.Add(to);
        return parsed => [.. parsed.GetValue(to)!.Select(destination => $"{parsed.GetValue(from)} {destination}")];
    }

    /// <param name="canBreak">The change may refuse connections that work now, so the recorded flows are checked first.</param>
    private static CliCommand Changing(Shell shell, CliCommand command, bool canBreak, Func<ParseResult, PolicyChange> read)
    {
        var reference = Objects.ReferenceOption("--network", "Network whose policy to change.", NetworksApi.List, shell);
        reference.Required = true;
        var force = new Option<bool>("--force", "-f") { Description = "Make the change although it breaks recorded flows." };
        var dryRun = new Option<bool>("--dry-run") { Description = "Only show the recorded flows that the change would break." };
        var since = PolicyFlowCommands.SinceOption();
        foreach (var option in (Option[])[reference, .. canBreak ? (Option[])[force, dryRun, since] : []])
            command.Options.Add(option);
        shell.Action(command, async (parsed, api, cancellation) =>
        {
            var (change, error) = (read(parsed), parsed.InvocationConfiguration.Error);
            var network = await api.CallAsync(NetworksApi.Show.For(parsed.GetValue(reference)!), cancellation);
            var after = PolicyPreview.Apply(network, change);
            var added = PolicyRules.Of(PolicyPreview.Apply(network with { Policy = null }, change with { Remove = null }));
            EmptyGroups.Warn(error, await api.CallAsync(ClusterApi.Snapshot, cancellation), network,
                added.All.SelectMany(rule => new[] { rule.From, rule.To }).Concat(added.GroupsWithModes));
            if (canBreak && !await PolicyPreview.ConfirmAsync(shell, parsed, api, network, after, parsed.GetValue(force),
                parsed.GetValue(dryRun), since.ValueIn(parsed), cancellation))
                return;
            var body = await api.SendAsync(PolicyApi.Change.For(network.Id), change, cancellation);
            if (!NetworkPolicy.AreSame(network.Policy, after))
                await PolicyPreview.AwaitNodesAsync(parsed, api, network, cancellation);
            if (change.Allow is not null && after?.Strictest() is null or PolicyMode.Open)
                await error.WriteLineAsync("overlaynet: warning: rules have no effect in the mode open; see 'overlaynet policy mode'");
            shell.WriteId(parsed, body, PolicyApi.Change.Response!, changed => changed.Name);
        });
        return command;
    }

    private static CliCommand List(Shell shell)
    {
        var reference = Objects.ReferenceOption("--network", "List only this network. Default: all that have a policy.", NetworksApi.List,
            shell);
        var command = new CliCommand("ls", "List the modes and rules.", "policy ls", "policy ls --network app") { reference };
        command.Aliases.Add("list");
        shell.Action(command, async (parsed, api, cancellation) =>
        {
            var output = parsed.InvocationConfiguration.Output;
            var networks = parsed.GetValue(reference) is { } name ? [await api.CallAsync(NetworksApi.Show.For(name), cancellation)]
                : (await api.CallAsync(NetworksApi.List, cancellation)).FindAll(network => network.Policy is not null);
            if (shell.WantsJson(parsed))
            {
                Shell.WriteJson(output, System.Text.Json.JsonSerializer.SerializeToUtf8Bytes(networks, OverlayNetJson.Default.ListNetwork));
                return;
            }
            var (modes, rules) = (new Table("NETWORK", "GROUP", "INGRESS", "EGRESS"), new Table("NETWORK", "FROM", "TO"));
            foreach (var network in networks)
            {
                var policy = PolicyRules.Of(network.Policy);
                foreach (var group in policy.GroupsWithModes.Prepend(""))
                    modes.Add(network.Name, Text.Or(group, "(default)"), Text.Word(policy.IngressOf([group])),
                        Text.Word(policy.EgressOf([group])));
                foreach (var rule in policy.All)
                    rules.Add(network.Name, rule.From, rule.Destination());
            }
            modes.Write(output);
            await output.WriteLineAsync();
            rules.Write(output);
        });
        return command;
    }

    private static CliCommand Check(Shell shell)
    {
        var reference = Objects.ReferenceOption("--network", "Network to ask about. Default: all that have both ends.", NetworksApi.List,
            shell);
        var from = new Argument<string>("FROM") { Description = "A container, service or group, or host." };
        var to = new Argument<string>("TO") { Description = "A service, container, group or address, with :PORT, :PORT/udp or :icmp." };
        var command = new CliCommand("check", "Say whether a connection is allowed, and by which rule. Exits with 1 if it is denied.",
            "policy check web1 db:5432", "policy check web 198.51.100.1:443") { reference, from, to };
        command.SetAction(async (parsed, cancellation) =>
        {
            using var api = shell.Connect(parsed);
            var body = await api.SendAsync(PolicyApi.Check.With(
                ("network", parsed.GetValue(reference)), ("from", parsed.GetValue(from)), ("to", parsed.GetValue(to))), cancellation);
            var (answers, output) = (ApiClient.Parse(body, PolicyApi.Check.Response!), parsed.InvocationConfiguration.Output);
            var table = new Table("NETWORK", "FROM", "TO", "VERDICT", "RULE");
            // Replicas may differ in their further groups.
            foreach (var (network, flow, verdict) in answers)
                table.Add(network, answers.Count > 1 ? string.Join(',', flow.From) : flow.From[0], PolicyFlowCommands.Ends(flow)[1],
                    PolicyFlowCommands.Describe(verdict), Text.Or(verdict.Rule));
            if (shell.WantsJson(parsed))
                Shell.WriteJson(output, body);
            else
                table.Write(output);
            return answers.TrueForAll(answer => answer.Verdict.Allowed) ? ExitCodes.Ok : ExitCodes.Failed;
        });
        return command;
    }
}
