using System.Diagnostics;
using OverlayNet.TestHarness;
using static OverlayNet.ClusterTests.FloatingVip.KeepalivedScenario;

namespace OverlayNet.ClusterTests.FloatingVip;

/// <summary>
/// Two hosts run a configuration under keepalived, and two nodes on another LAN run its import. Both pairs go through the same events.
/// After each one, the same host owns the address, and the notify scripts were called with the same arguments as the same users.
/// </summary>
public sealed class KeepalivedDifferentialTests(ITestOutputHelper output)
{
    private const string Check = "${DIR}/check", Level = "track_file level {\nfile ${DIR}/level\n}";

    // An event that should not move the address is watched for longer than a takeover would need.
    private static readonly TimeSpan Watch = TimeSpan.FromSeconds(6), Timeout = TimeSpan.FromSeconds(60);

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

    [Fact]
    public void A_check_and_notify_scripts_for_each_state() => Compare(With("""
        notify_master "${DIR}/record master 'two words' a,b"
        notify_backup "${DIR}/record backup ${LINK}"
        notify_fault "${DIR}/record fault"
        notify_stop "${DIR}/record stop"
        """));

    [Fact]
    public void Rise_fall_and_init_fail() => Compare(Script(Check, "rise 2\nfall 3\ninit_fail"));

    [Fact]
    public void A_negative_weight() => Compare(Script(Check, "weight -60"));

    [Fact]
    public void A_positive_weight() => Compare(Script(Check, "weight 60"));

    [Fact]
    public void A_weight_too_small_to_fail_over() => Compare(Script(Check, "weight -20") with { Owners = IgnoresCheck });

    [Fact]
    public void A_reversed_script() => Compare(Script("/usr/bin/test ! -e ${DIR}/ok", "weight 0 reverse"));

    [Fact]
    public void A_reversed_weight() => Compare(Script("/usr/bin/test ! -e ${DIR}/ok", "weight 60 reverse"));

    [Fact]
    public void Quotes_and_escapes() => Compare(Script("""/bin/sh -c 'test \"$1\" = x && test -e \"$0\"' '${DIR}/ok, really' \\x78"""));

    [Fact]
    public void Killall_with_signal_0() => Compare(Script("killall -q -0 ${SERVER}"));

    [Fact]
    public void Pgrep_with_a_pattern() => Compare(Script("/usr/bin/pgrep -f '^${DIR}/srv.* [0-9]+$'"));

    // Debian's keepalived 2.2.7 never sees pidof succeed unless a shell starts it.
    [Fact]
    public void Pidof() => Compare(Script("/bin/sh -c 'pidof ${SERVER}'"));

    [Fact]
    public void A_tracked_process() => Compare(TrackedProcess("process ${SERVER}"));

    [Fact]
    public void A_tracked_command_line_with_a_weight() =>
        Compare(TrackedProcess("process ${DIR}/${SERVER} 36\nparam_match initial\nweight -60"));

    [Fact]
    public void A_missing_script() => Compare(Script("${DIR}/missing") with { Owners = IgnoresCheck });

    [Fact]
    public void Users_and_groups() => Compare(new(FailsOver,
        "global_defs {\nscript_user nobody\nenable_script_security\n}\n"
        + Definition("/bin/sh -c 'id | grep -q daemon.*nogroup && ${DIR}/check'", "user daemon nogroup"),
        Tracked + "\nnotify_master \"${DIR}/record master\" daemon\nnotify_stop \"${DIR}/record stop\" root nogroup"));

    [Fact]
    public void Nopreempt() => Compare(With("nopreempt") with { Owners = StaysOnB });

    [Fact]
    public void Nopreempt_with_state_MASTER() => Compare(With("@A state MASTER\n@A nopreempt"));

    [Fact]
    public void Equal_priorities() => Compare(With("@A priority 100") with { Owners = StaysOnB });

    [Fact]
    public void A_check_on_one_host_only() => Compare(new(IgnoresCheck, Definition(Check), "track_script {\n@B alive\n}"));

    [Fact]
    public void A_tracked_interface_with_version_3() => Compare(new(FailsOver, "", "version 3\ntrack_interface {\nwan\n}"));

    [Fact]
    public void A_weighted_interface() => Compare(new(FailsOver, "", "track_interface {\nwan weight -60\n}"));

    [Fact]
    public void Different_interface_names() => Compare(With("interface ${LINK}"));

    [Fact]
    public void A_file_that_causes_a_fault() => Compare(new(FailsOver, Level, "track_file {\nlevel weight -254\n}"));

    [Fact]
    public void A_file_with_the_default_weight() => Compare(new(IgnoresCheck, Level, "track_file {\nlevel\n}"));

    [Fact]
    public void Unicast_peers_with_a_prefix_length_and_a_password() =>
        Compare(With("unicast_peer {\n${PEER}/24\n}\nauthentication {\nauth_type PASS\nauth_pass longer-than-8\n}"));

    [Fact]
    public void A_sync_group() => Compare(new(FailsOver, Definition(Check) + SyncGroup, Tracked)
    {
        // keepalived puts the other member into FAULT at the start without telling its scripts.
        // docs/reference/imports.md lists the difference.
        ExtraCallOnA = "all|INSTANCE|VI_2|FAULT|150 as root root",
    });

    [Fact]
    public void A_sync_group_ignores_a_weighted_script() =>
        Compare(new(IgnoresCheck, Definition(Check, "weight -60") + SyncGroup, Tracked));

    private static KeepalivedScenario With(string lines) => new(FailsOver, Definition(Check), $"{Tracked}\n{lines}");

    private static KeepalivedScenario TrackedProcess(string lines) =>
        new(FailsOver, $"vrrp_track_process server {{\n{lines}\n}}", "track_process {\nserver\n}");

    private void Compare(KeepalivedScenario scenario)
    {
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
            Wait.Until($"after '{happening}', {owner} owns the address and the notify calls agree",
                () => since.Elapsed >= watch && State(theirA, theirB) is var theirs
                    && theirs.StartsWith($"owner {owner}\n", StringComparison.Ordinal) && theirs == Ours()
                    // The owner has the address before its script has run, and the next event's script could overtake that one.
                    && new[] { theirA, theirB }.Where(host => host.HasAddress).All(host =>
                        host.Calls.LastOrDefault(call => call.StartsWith("all|INSTANCE|VI_1|"))?.Contains("|MASTER|") == true),
                Timeout, () => $"keepalived: {State(theirA, theirB)}\n\nOverlayNet: {State(ourA, ourB)}\n\n{theirA.Log}\n\n{ourA.Log}");
        }
        Assert.Contains(ourA.Calls, call => call.StartsWith("all|INSTANCE|VI_1|STOP|", StringComparison.Ordinal));
        output.WriteLine(State(ourA, ourB));

        string? Ours()
        {
            var lines = State(ourA, ourB).Split('\n').ToList();
            return scenario.ExtraCallOnA is not { } extra || !ourA.Calls.Any() || lines.Remove($"A: {extra}")
                ? string.Join('\n', lines)
                : null;
        }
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
