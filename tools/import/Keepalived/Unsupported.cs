using OverlayNet.Tools.Files;

namespace OverlayNet.Tools.Import.Keepalived;

/// <summary>Reports every directive that no converter has read, with what to do instead.</summary>
internal static class Unsupported
{
    public static void Report(Statement block, Imported into)
    {
        // A file with nothing to import is probably the wrong one.
        foreach (var statement in block.Block.TakeWhile(_ => into.Objects.Count > 0 || into.Notes.Count < ProblemList.MaxShown))
        {
            if (statement.IsRead)
                Report(statement, into);
            else
                into.Note(statement.Place, $"'{statement.Keyword}' is not imported", Instead(statement.Keyword, block.Keyword));
        }
    }

    private static string Instead(string keyword, string block) => keyword switch
    {
        "vrrp_script" or "vrrp_track_process" or "vrrp_track_file" or "track_file" or "track_process" or "virtual_server_group"
            or "script_user" or "enable_script_security" => "nothing that is imported uses it",
        "notify" or "notify_master" or "notify_backup" or "notify_fault" or "notify_stop" =>
            "only the first of its kind in an imported instance or sync group counts, as in keepalived",
        "router_id" or "debug" or "snmp_name" or "ip_family" or "native_ipv6" or "max_auto_priority"
            or "kernel_rx_buf_size" or "vmac_xmit_base" or "linkbeat_use_polling" => "it is not needed",
        "static_ipaddress" or "static_routes" or "static_rules" or "track_group" =>
            "put static addresses, routes and rules in the host's network configuration",
        "bfd_instance" or "track_bfd" => "add a script that queries the BFD daemon to 'tracks'",
        "interface_up_down_delays" or "linkbeat_interfaces" => "use 'tracks: [\"interface:NAME,rise=N,fall=N\"]'",
        "promote_secondaries" => "the daemon always sets this sysctl on a floating VIP's interface",
        "net_namespace" => "floating VIPs are in the daemon's network namespace",
        "notify_deleted" => "the notify scripts for the state STOP run when a floating VIP is removed",
        "notify_master_rx_lower_pri" or "notify_priority_changes" or "notify_fifo" or "vrrp_notify_fifo" or "notify_fifo_script"
            or "vrrp_notify_fifo_script" => "use 'notify-scripts' for state changes, or 'overlaynet events --follow'",
        "dont_track_primary" => "a floating VIP always tracks its own interface",
        "check_unicast_src" or "vrrp_check_unicast_src" => "restrict the senders of VRRP (IP protocol 112) in the host's firewall",
        "lvs_sync_daemon" or "lvs_sync_daemon_interface" => "connection state is not synchronized between nodes",
        "mcast_dst_ip" or "vrrp_mcast_group4" or "vrrp_mcast_group6" =>
            "the multicast group is always 224.0.0.18 or ff02::12; use 'unicast: true' to avoid multicast",
        "down_timer_adverts" or "vrrp_down_timer_adverts" => "a backup always takes over after three missed advertisements, as in RFC 9568",
        "old_unicast_checksum" => "set 'checksum: message' to compute the VRRPv3 checksum without the IP pseudo-header",
        "sorry_server" => "when all backends fail, traffic still goes to all of them; serve the error page from a backend, " +
            "or give clients a fallback service",
        "quorum" or "hysteresis" => "use 'health-options: [panic=PERCENT]' " +
            "to send traffic to all backends when fewer than PERCENT of them are healthy",
        "quorum_up" or "quorum_down" or "notify_up" or "notify_down" => "use 'overlaynet events --follow' to watch backend state changes",
        "inhibit_on_failure" => "a failed backend gets no new connections, but its established connections are not closed at once",
        "uthreshold" or "lthreshold" => "use 'scheduler: lc' to send new connections to the backend with the fewest connections",
        "delay_before_retry" or "warmup" => "health checks always run at 'health-interval'",
        "persistence_granularity" or "persistence_engine" => "session affinity ('affinity') always uses the client's full IP address",
        "ops" => "OverlayNet has no one-packet scheduling: all datagrams of a UDP flow go to the same backend",
        _ when keyword.StartsWith("smtp_", StringComparison.Ordinal)
            || keyword.StartsWith("notification_email", StringComparison.Ordinal) =>
            "use the metrics and alerting rules in docs/reference/metrics.md",
        _ when keyword.Contains("garp", StringComparison.Ordinal) || keyword.Contains("gna_", StringComparison.Ordinal) =>
            "use 'announce-every' to repeat gratuitous ARP",
        _ when block == "vrrp_sync_group" => "list the sync group's instances in 'group { }'",
        _ => "OverlayNet has no equivalent setting",
    };
}
