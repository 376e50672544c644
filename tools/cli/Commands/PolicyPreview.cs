using System.CommandLine;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Tools.Api;
using OverlayNet.Tools.Output;
using OverlayNet.Tools.Parsing;

namespace OverlayNet.Tools.Commands;

/// <summary>Shows which recorded flows a change of a policy would break, before it is made.</summary>
internal static class PolicyPreview
{
    /// <summary>The policy that the manager will make of a change.</summary>
    /// <exception cref="CommandFailure">A rule or mode is invalid.</exception>
    public static NetworkPolicy? Apply(Network network, PolicyChange change)
    {
        try
        {
            return PolicySyntax.Apply(network, change, nowUnixMs: 0);
        }
        catch (PolicyException e)
        {
            throw new CommandFailure(ExitCodes.BadInput, $"{e.Field} '{e.Value}': {e.Message}", e.Remedy);
        }
    }

    /// <returns>Whether the change is to be made.</returns>
    /// <exception cref="CommandFailure">It would break flows, and is not forced.</exception>
    public static async Task<bool> ConfirmAsync(Shell shell, ParseResult parsed, ApiClient api, Network network, NetworkPolicy? after,
        bool force, bool isDryRun, TimeSpan? since, CancellationToken cancellation)
    {
        var broken = PolicyFlowCommands.Within(await BrokenAsync(parsed, api, network, after, cancellation), since);
        if (isDryRun)
            PolicyFlowCommands.Write(shell, parsed, [broken]);
        else if (broken.Flows.Count > 0)
            PolicyFlowCommands.TableOf([broken]).Write(parsed.InvocationConfiguration.Error);
        if (force || isDryRun)
            return !isDryRun;
        if (broken.Flows.Count > 0)
            throw new CommandFailure(ExitCodes.Failed,
                $"this would refuse {Text.Count(broken.Flows.Count, "recorded flow")} of network {network.Name}, so nothing was changed",
                "allow what is needed, as 'overlaynet policy suggest' proposes; or leave old flows out with --since; or add --force");
        return !broken.LacksNodes ? true : throw new CommandFailure(ExitCodes.Failed,
            "it is not known which flows this would refuse, so nothing was changed", "wait until every node answers, or add --force");
    }

    /// <summary>Waits until the network's nodes have applied the registry, and warns about those that take too long.</summary>
    public static async Task AwaitNodesAsync(ParseResult parsed, ApiClient api, Network network, CancellationToken cancellation)
    {
        if ((await api.CallAsync(NetworksApi.Propagation.For(network.Id), cancellation)).Behind is [_, ..] behind)
            await parsed.InvocationConfiguration.Error.WriteLineAsync(
                $"overlaynet: warning: not applied yet on {string.Join(", ", behind)}");
    }

    /// <summary>A file states what is wanted, so it is applied all the same.</summary>
    public static async Task WarnAsync(ParseResult parsed, ApiClient api, ApplyRequest request, CancellationToken cancellation)
    {
        var wanted = request.Objects.Select(item => item.Network).OfType<NetworkCreateRequest>()
            .Where(network => network is not { Allow: null, Ingress: null, Egress: null }).ToLookup(network => network.Name);
        foreach (var network in wanted.Count == 0 ? [] : await api.CallAsync(NetworksApi.List, cancellation))
        {
            try
            {
                var after = wanted[network.Name].FirstOrDefault() is { } spec ? PolicySyntax.Replace(network, spec, 0) : network.Policy;
                if (await BrokenAsync(parsed, api, network, after, cancellation) is not { Flows: [_, ..] } broken)
                    continue;
                PolicyFlowCommands.Warn(parsed, broken with { Gaps = ["the file's policy refuses these recorded flows:"] });
                PolicyFlowCommands.TableOf([broken]).Write(parsed.InvocationConfiguration.Error);
            }
            catch (PolicyException)
            {
                // The manager refuses the file, and the refusal names the line.
            }
        }
    }

    /// <summary>Also warns if the record may be incomplete.</summary>
    private static async Task<NetworkFlows> BrokenAsync(ParseResult parsed, ApiClient api, Network network, NetworkPolicy? after,
        CancellationToken cancellation)
    {
        if (after?.Strictest() != PolicyMode.Enforce || NetworkPolicy.AreSame(network.Policy, after))
            return new(network.Name, [], []);
        var (before, rules) = (PolicyRules.Of(network.Policy), PolicyRules.Of(after));
        var recorded = (await api.CallAsync(PolicyApi.Flows.With(("network", network.Id)), cancellation))[0];
        var isUnrecorded = network.Policy?.Strictest() is null or PolicyMode.Open
            || (rules.StrictestEgress == PolicyMode.Enforce && before.StrictestEgress == PolicyMode.Open);
        string[] gaps = isUnrecorded ? ["the mode was open, so flows were not recorded; audit records them"] : [];
        PolicyFlowCommands.Warn(parsed, recorded with { Gaps = [.. recorded.Gaps, .. gaps] });
        return recorded with
        {
            Flows =
            [
                .. recorded.Flows.Where(flow => !flow.Denied && before.Judge(flow).Allowed && !rules.Judge(flow).Allowed)
                    .Select(flow => flow with { Verdict = rules.Judge(flow) }),
            ],
        };
    }
}
