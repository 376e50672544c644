using OverlayNet.Contracts;
using OverlayNet.Kernel.Tracing;

namespace OverlayNet.Tools.Diagnosis.Probing;

/// <summary>The kernel's drop reasons (include/net/dropreason-core.h) for operators. Pure.</summary>
internal static class DropReasons
{
    /// <summary>False for the copies that sockets discard, and for the original of an echo reply that a raw socket has taken.</summary>
    public static bool IsLoss(DroppedPacket drop, ProbeProtocol protocol) =>
        drop.Reason is not ("QUEUE_PURGE" or "SOCKET_CLOSE" or "PACKET_SOCK_ERROR" or "SKB_CONSUMED" or "SKB_NOT_DROPPED_YET")
        && (drop.Reason, protocol) is not ("NO_SOCKET", ProbeProtocol.Icmp);

    public static ProbeCause Explain(DroppedPacket drop, ProbeNamespace place)
    {
        var device = drop.Device;
        string Run(string command) => $"'{place.Enter}{command}'";
        var (meaning, remedy) = drop.Reason switch
        {
            "TC_INGRESS" => ("a tc filter", $"inspect {Run($"tc filter show dev {device} ingress")} and {Run("bpftool net")}"),
            "TC_EGRESS" => ("a tc filter", $"inspect {Run($"tc filter show dev {device} egress")} and {Run("bpftool net")}"),
            "XDP" => ("an XDP program", $"inspect {Run($"ip link show {device}")}"),
            "BPF_CGROUP_EGRESS" or "SOCKET_FILTER" => ("a cgroup or socket filter", "inspect 'bpftool cgroup tree' and IPAddressDeny="),
            "IP_RPFILTER" => ("the reverse path filter", $"route the packet's source through {device}, or set rp_filter to 2 there"),
            "IP_INADDRERRORS" => ("the forwarding check", $"check that forwarding is on: {Run("sysctl -a -r forwarding")}"),
            "IP_INNOROUTES" or "IP_OUTNOROUTES" => ("routing", $"inspect {Run("ip rule")} and {Run("ip route show table all")}"),
            "IP_INHDR" => ("the check of its TTL and IP header", "look for a routing loop, or a rule or sysctl that lowers the TTL"),
            "IPV6DISABLED" => ("the disabled IPv6 stack", $"set disable_ipv6 to 0 for {device}"),
            "PKT_TOO_BIG" => ("the MTU check", $"compare the MTUs in {Run("ip link")} and {Run("ip route show table all")}"),
            "XFRM_POLICY" => ("an IPsec policy", $"inspect {Run("ip xfrm policy")}"),
            "OTHERHOST" => ("the MAC address check", $"compare {Run($"ip link show {device}")} with the sender's neighbour entry"),
            "NO_SOCKET" => ("the kernel, because nothing listens on that port", $"compare the listeners in {Run("ss -lntup")}"),
            "TCP_LISTEN_OVERFLOW" => ("a server whose accept queue is full", $"inspect the server in {Run("ss -lntp")}"),
            "SOCKET_RCVBUFF" or "PROTO_MEM" => ("a socket whose buffer is full", $"inspect the receiver in {Run("ss -antump")}"),
            "NETFILTER_DROP" => ("netfilter, but by no rule that could be traced",
                $"check for a full conntrack table or exhausted NAT ports with {Run("conntrack -S")}, and inspect {Run("bpftool net")}"),
            var other when other.StartsWith("QDISC_", StringComparison.Ordinal) =>
                ("the queueing discipline", $"inspect {Run($"tc -s qdisc show dev {device}")}"),
            var other when other.StartsWith("NEIGH_", StringComparison.Ordinal) =>
                ("neighbour resolution", $"inspect {Run($"ip neigh show dev {device}")}"),
            var other when other.EndsWith("_CSUM", StringComparison.Ordinal) =>
                ("the checksum check", "turn off checksum offload on the sender's interface with 'ethtool -K INTERFACE tx off'"),
            _ => ("the kernel", $"inspect {Run("nstat")} and {Run($"ip -s -d link show {device}".TrimEnd())}"),
        };
        return new ProbeCause($"dropped{(device.Length > 0 ? $" on {device}" : "")} by {meaning} (drop reason {drop.Reason})", remedy)
        {
            IsBareReason = true,
        };
    }
}
