namespace OverlayNet.ClusterTests.FloatingVip;

/// <summary>
/// The keepalived configuration of two hosts, A and B, for <see cref="KeepalivedDifferentialTests"/>. Parameters: DIR is the host's
/// directory, which holds the scripts <c>check</c> and <c>record</c>; SERVER is the name of its server process; LINK is its second
/// interface on the LAN; PEER is the other host's address. On a failing host, DIR/ok and "DIR/ok, really" are missing, DIR/level is 1
/// instead of 0, the interface <c>wan</c> is down and the server does not run.
/// Lines that begin with <c>@A</c> or <c>@B</c> are for one host.
/// </summary>
/// <param name="Owners">The host that has the address after each of <see cref="KeepalivedDifferentialTests.Events"/>.</param>
/// <param name="Definitions">Top-level blocks.</param>
/// <param name="Instance">Lines of the instance VI_1, after its defaults.</param>
public sealed record KeepalivedScenario(string Owners, string Definitions, string Instance)
{
    public const string Address = "192.0.2.100";

    private const string FailsOver = "BBABABABA", IgnoresCheck = "BAAAABABA", Tracked = "track_script {\nalive\n}";

    public static IReadOnlyDictionary<string, KeepalivedScenario> All { get; } = new Dictionary<string, KeepalivedScenario>
    {
        ["script"] = Script("${DIR}/check"),
        ["rise-fall-init-fail"] = Script("${DIR}/check", "rise 2\nfall 3\ninit_fail"),
        ["negative-weight"] = Script("${DIR}/check", "weight -60"),
        ["positive-weight"] = Script("${DIR}/check", "weight 60"),
        ["small-weight"] = Script("${DIR}/check", "weight -20") with { Owners = IgnoresCheck },
        ["reverse"] = Script("/usr/bin/test ! -e ${DIR}/ok", "weight 0 reverse"),
        ["reverse-weight"] = Script("/usr/bin/test ! -e ${DIR}/ok", "weight 60 reverse"),
        ["quoting"] = Script("""/bin/sh -c 'test $1 = x && test -e \"$0\"' '${DIR}/ok, really' \\x78"""),
        ["killall"] = Script("killall -q -0 ${SERVER}"),
        ["pgrep"] = Script("/usr/bin/pgrep -f '^${DIR}/srv.* [0-9]+$'"),
        ["pidof"] = Script("pidof ${SERVER}"),
        ["missing-script"] = Script("${DIR}/missing") with { Owners = IgnoresCheck },
        ["users"] = new(FailsOver,
            "global_defs {\nscript_user nobody\nenable_script_security\n}\n"
            + Definition("/bin/sh -c 'id | grep -q daemon.*nogroup && ${DIR}/check'", "user daemon nogroup"),
            $"{Tracked}\nnotify_master \"${{DIR}}/record master\" daemon\nnotify_stop \"${{DIR}}/record stop\" root nogroup"),
        ["state-scripts"] = Script("${DIR}/check") with
        {
            Instance = $$"""
                {{Tracked}}
                notify_master "${DIR}/record master 'two words' a,b"
                notify_backup "${DIR}/record backup ${LINK}"
                notify_fault "${DIR}/record fault"
                notify_stop "${DIR}/record stop"
                """,
        },
        ["nopreempt"] = Script("${DIR}/check") with { Owners = "BBBBBBBBB", Instance = $"{Tracked}\nnopreempt" },
        ["nopreempt-as-master"] = Script("${DIR}/check") with { Instance = $"{Tracked}\n@A state MASTER\n@A nopreempt" },
        ["equal-priorities"] = Script("${DIR}/check") with { Owners = "BBBBBBBBB", Instance = $"{Tracked}\n@A priority 100" },
        ["check-on-one-host"] = Script("${DIR}/check") with { Owners = IgnoresCheck, Instance = "track_script {\n@B alive\n}" },
        ["interface"] = new(FailsOver, "", "version 3\ntrack_interface {\nwan\n}"),
        ["interface-weight"] = new(FailsOver, "", "track_interface {\nwan weight -60\n}"),
        ["interface-names"] = Script("${DIR}/check") with { Instance = $"{Tracked}\ninterface ${{LINK}}" },
        ["file"] = new(FailsOver, "track_file level {\nfile ${DIR}/level\n}", "track_file {\nlevel weight -254\n}"),
        ["file-default-weight"] = new(IgnoresCheck, "track_file level {\nfile ${DIR}/level\n}", "track_file {\nlevel\n}"),
        ["unicast"] = Script("${DIR}/check") with
        {
            Instance = $"{Tracked}\nunicast_peer {{\n${{PEER}}/24\n}}\nauthentication {{\nauth_type PASS\nauth_pass longer-than-8\n}}",
        },
        ["sync-group"] = new(FailsOver, Definition("${DIR}/check") + SyncGroup, Tracked),
        ["sync-group-ignores-weight"] = new(IgnoresCheck, Definition("${DIR}/check", "weight -60") + SyncGroup, Tracked),
    };

    private static string SyncGroup => """
        vrrp_sync_group Pair_1 {
        group {
        VI_1
        VI_2
        }
        notify "${DIR}/record all"
        notify_master "${DIR}/record group-master"
        }

        """ + InstanceOf(2, "");

    public string Text => $"{Definitions}\n{InstanceOf(1, Instance)}";

    private static KeepalivedScenario Script(string command, string more = "") => new(FailsOver, Definition(command, more), Tracked);

    private static string Definition(string command, string more = "") =>
        $"vrrp_script alive {{\nscript \"{command}\"\ntimeout 5\n{more}\n}}\n";

    private static string InstanceOf(int number, string more) => $$"""
        vrrp_instance VI_{{number}} {
        {{(more.Contains("\ninterface ", StringComparison.Ordinal) ? "" : "interface eth0")}}
        virtual_router_id {{50 + number}}
        @A priority 150
        @B priority 100
        virtual_ipaddress {
        192.0.2.{{99 + number}}/32
        }
        notify "${DIR}/record all"
        {{more}}
        }

        """;
}
