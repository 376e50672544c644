using System.Diagnostics;
using OverlayNet.ClusterTests.Harness;
using Xunit.Abstractions;

namespace OverlayNet.ClusterTests.FloatingVip;

/// <summary>
/// Two hosts run a configuration under keepalived, and two nodes on another LAN run its import. Both pairs go through the same events.
/// After each one, the same host owns the address, and the notify scripts were called with the same arguments as the same users.
/// </summary>
public sealed class KeepalivedDifferentialTests(ITestOutputHelper output)
{
    // An event that should not move the address is watched for longer than a takeover would need.
    private static readonly TimeSpan Watch = TimeSpan.FromSeconds(6), Patience = TimeSpan.FromSeconds(60);

    internal static readonly (string Name, Action<ScenarioHost, ScenarioHost> Happen)[] Events =
    [
        ("B starts", (_, b) => b.Start()),
        ("A starts while its check fails", (a, _) =>
        {
            a.SetHealthy(false);
            a.Start();
        }),
        ("A's check passes", (a, _) => a.SetHealthy(true)),
        ("A's check fails", (a, _) => a.SetHealthy(false)),
        ("A's check recovers", (a, _) => a.SetHealthy(true)),
        ("A's link goes down", (a, _) => a.SetLink(false)),
        ("A's link comes up", (a, _) => a.SetLink(true)),
        ("A stops", (a, _) => a.Stop()),
        ("A starts again", (a, _) => a.Start()),
    ];

    public static TheoryData<string> Scenarios() => [.. KeepalivedScenario.All.Keys.Except(["state-scripts"])];

    [Fact]
    public void A_check_and_notify_scripts_behave_as_under_keepalived() => Compare("state-scripts");

    [Theory]
    [MemberData(nameof(Scenarios))]
    public void An_import_behaves_as_keepalived_does(string scenario) => Compare(scenario);

    private void Compare(string name)
    {
        var scenario = KeepalivedScenario.All[name];
        using var lan = Cluster.Lay(2);
        using var cluster = Cluster.Start(3);
        using var theirA = new ScenarioHost("A", lan.Nodes[0], lan.Nodes[1], scenario, runsKeepalived: true);
        using var theirB = new ScenarioHost("B", lan.Nodes[1], lan.Nodes[0], scenario, runsKeepalived: true);
        using var ourA = new ScenarioHost("A", cluster.Nodes[1], cluster.Nodes[2], scenario, runsKeepalived: false);
        using var ourB = new ScenarioHost("B", cluster.Nodes[2], cluster.Nodes[1], scenario, runsKeepalived: false);
        Import(cluster.Nodes[0], ourA, ourB);

        foreach (var (index, (happening, happen)) in Events.Index())
        {
            happen(theirA, theirB);
            happen(ourA, ourB);
            var owner = scenario.Owners[index];
            var since = Stopwatch.StartNew();
            var watch = index > 0 && owner == scenario.Owners[index - 1] ? Watch : TimeSpan.Zero;
            Wait.Until($"{name}: after '{happening}', {owner} owns the address and the notify calls agree",
                () => since.Elapsed >= watch && State(theirA, theirB) is var theirs
                    && theirs.StartsWith($"owner {owner}\n", StringComparison.Ordinal) && theirs == State(ourA, ourB),
                Patience, () => $"keepalived: {State(theirA, theirB)}\n\nOverlayNet: {State(ourA, ourB)}\n\n{theirA.Log}\n\n{ourA.Log}");
        }
        Assert.Contains(ourA.Calls, call => call.StartsWith("all|INSTANCE|VI_1|STOP|", StringComparison.Ordinal));
        output.WriteLine(State(ourA, ourB));
    }

    /// <summary>Applies the import while the hosts' daemons are stopped, so that each starts as keepalived does.</summary>
    private void Import(ClusterNode manager, params ScenarioHost[] hosts)
    {
        Array.ForEach(hosts, host => host.Stop());
        var imported = manager.Cli(["import", "keepalived", .. hosts.Select(host => $"{host.Node.Name}={host.Configuration}")]);
        output.WriteLine(imported.Error + imported.Output);
        File.WriteAllText($"{manager.Directory}/imported.yaml", imported.Output);
        manager.Cli("apply", "-f", $"{manager.Directory}/imported.yaml");
    }

    private static string State(params ScenarioHost[] hosts) =>
        $"owner {string.Concat(hosts.Where(host => host.HasAddress).Select(host => host.Name))}\n"
        + string.Join('\n', hosts.SelectMany(host => host.Calls.Select(call => $"{host.Name}: {call}")));
}
