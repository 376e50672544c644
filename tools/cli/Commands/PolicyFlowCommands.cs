using System.CommandLine;
using System.Text.Json;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Tools.Api;
using OverlayNet.Tools.Files;
using OverlayNet.Tools.Output;
using OverlayNet.Tools.Parsing;

namespace OverlayNet.Tools.Commands;

/// <summary>The commands of <c>overlaynet policy</c> that read the recorded flows.</summary>
internal static class PolicyFlowCommands
{
    private delegate Task<List<NetworkFlows>> FlowReader(ParseResult parsed, ApiClient api, CancellationToken cancellation);

    public static CliCommand Flows(Shell shell) => Listing(shell, denied: false,
        new("flows", "List who has connected to whom, and what the policy says about that now.", "policy flows",
            "policy flows --since 1h"));

    public static CliCommand Denied(Shell shell) => Listing(shell, denied: true,
        new("denied", "List the connections that the policy has refused.", "policy denied", "policy denied --network app --since 10m"));

    public static CliCommand Suggest(Shell shell)
    {
        var addresses = new Option<bool>("--addresses") { Description = "Name single outside addresses instead of 'internet' and 'host'." };
        var command = new CliCommand("suggest", "Print a file for 'overlaynet apply' that also allows every recorded flow.",
            "policy suggest --network app > policy.yaml") { addresses };
        var read = Reader(shell, command, denied: false);
        shell.Action(command, async (parsed, api, cancellation) =>
        {
            var flows = (await read(parsed, api, cancellation)).ToDictionary(one => one.Network, one => one.Flows);
            List<WantedObject> networks =
            [
                .. from exported in (await api.CallAsync(ClusterApi.Export, cancellation)).Objects
                   where exported.Network is { Name: var name } && flows.ContainsKey(name)
                   let network = exported.Network!
                   select new WantedObject { Network = WithRules(network, flows[network.Name], parsed.GetValue(addresses)) },
            ];
            var output = parsed.InvocationConfiguration.Output;
            if (shell.WantsJson(parsed))
                Shell.WriteJson(output,
                    JsonSerializer.SerializeToUtf8Bytes(new() { Objects = networks }, OverlayNetJson.Default.ApplyRequest));
            else
                ClusterFileWriter.Write(output, networks);
        });
        return command;
    }

    public static void Write(Shell shell, ParseResult parsed, List<NetworkFlows> networks)
    {
        if (shell.WantsJson(parsed))
            Shell.WriteJson(parsed.InvocationConfiguration.Output,
                JsonSerializer.SerializeToUtf8Bytes(networks, PolicyApi.Flows.Response!));
        else
            TableOf(networks).Write(parsed.InvocationConfiguration.Output);
    }

    public static Table TableOf(List<NetworkFlows> networks)
    {
        var (table, now) = (new Table("NETWORK", "FROM", "TO", "FIRST SEEN", "LAST SEEN", "VERDICT", "RULE"), DateTimeOffset.UtcNow);
        foreach (var network in networks)
        {
            foreach (var flow in network.Flows)
                table.Add([network.Network, .. Ends(flow), Text.Age(flow.FirstSeenUnixMs, now), Text.Age(flow.LastSeenUnixMs, now),
                    Describe(flow.Verdict!), Text.Or(flow.Verdict!.Rule)]);
        }
        return table;
    }

    /// <summary>As a rule would name them.</summary>
    public static string[] Ends(PolicyFlow flow) => PolicyRule.For(flow, namesAddresses: true) is var rule && rule.Ports.IsAll
        ? [rule.From, $"{rule.To} (protocol {Text.Number(flow.Protocol)})"]
        : [rule.From, rule.Destination()];

    public static string Describe(PolicyVerdict verdict) =>
        verdict.Rule is not null ? "allowed" : verdict.Allowed ? $"no rule ({Text.Word(verdict.Mode)})" : "denied";

    public static DurationOption SinceOption() =>
        new("--since", new("1s", "90d"), "Consider only flows that were seen within this time. Default: all.");

    public static NetworkFlows Within(NetworkFlows network, TimeSpan? since) =>
        (DateTimeOffset.UtcNow - since)?.ToUnixTimeMilliseconds() is { } oldest
            ? network with { Flows = [.. network.Flows.Where(flow => flow.LastSeenUnixMs >= oldest)] }
            : network;

    public static void Warn(ParseResult parsed, NetworkFlows network)
    {
        foreach (var gap in network.Gaps)
            parsed.InvocationConfiguration.Error.WriteLine($"overlaynet: warning: network {network.Network}: {gap}");
    }

    /// <summary>
    /// Without the modes, so that applying the file later does not set them back. A flow that is denied by now was meant to be.
    /// </summary>
    internal static NetworkCreateRequest WithRules(NetworkCreateRequest network, IEnumerable<RecordedFlow> flows, bool namesAddresses)
    {
        var rules = flows.Where(flow => flow.Verdict is { Rule: null, Mode: PolicyMode.Audit })
            .Select(flow => PolicyRule.For(flow, namesAddresses)).Distinct().ToList();
        // Every rule allows ping.
        var needed = rules.GroupBy(rule => (rule.From, rule.To))
            .SelectMany(pair => pair.Where(rule => rule.Ports.Protocol != PolicyPorts.Icmp).DefaultIfEmpty(pair.First()));
        return network with
        {
            Allow = [.. needed.Select(rule => $"{rule}").Union(network.Allow ?? []).Order(StringComparer.Ordinal)],
            Ingress = null,
            Egress = null,
        };
    }

    private static CliCommand Listing(Shell shell, bool denied, CliCommand command)
    {
        var read = Reader(shell, command, denied);
        shell.Action(command, async (parsed, api, cancellation) => Write(shell, parsed, await read(parsed, api, cancellation)));
        return command;
    }

    /// <summary>Adds the options that select flows.</summary>
    private static FlowReader Reader(Shell shell, Command command, bool denied)
    {
        var reference = Objects.ReferenceOption("--network", "Only this network. Default: all that have a policy.", NetworksApi.List,
            shell);
        var since = SinceOption();
        command.Options.Add(reference);
        command.Options.Add(since);
        return async (parsed, api, cancellation) =>
        {
            var networks = await api.CallAsync(PolicyApi.Flows.With(("network", parsed.GetValue(reference))), cancellation);
            networks.ForEach(network => Warn(parsed, network));
            return networks.ConvertAll(network =>
                Within(network with { Flows = [.. network.Flows.Where(flow => flow.Denied == denied)] }, since.ValueIn(parsed)));
        };
    }
}
