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

    public const string FailsOver = "BBABABABA", IgnoresCheck = "BAAAABABA", StaysOnB = "BBBBBBBBB";

    /// <summary>Tracks the script of <see cref="Definition"/>.</summary>
    public const string Tracked = "track_script {\nalive\n}";

    /// <summary>A second instance, and a sync group of both.</summary>
    public static string SyncGroup => """
        vrrp_sync_group Pair_1 {
        group {
        VI_1
        VI_2
        }
        notify "${DIR}/record all"
        notify_master "${DIR}/record group-master"
        }

        """ + InstanceOf(2, "");

    /// <summary>A notify call that only OverlayNet makes, once, when A has started.</summary>
    public string? ExtraCallOnA { get; init; }

    public string Text => $"{Definitions}\n{InstanceOf(1, Instance)}";

    public static KeepalivedScenario Script(string command, string more = "") => new(FailsOver, Definition(command, more), Tracked);

    public static string Definition(string command, string more = "") =>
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
