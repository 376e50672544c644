# shellcheck shell=bash
# Host profiles for 'cluster.sh up --profile NAME': what real hosts have and bare namespaces lack. Sourced by cluster.sh.
# Each function takes the cluster's directory and a node's number, and runs before that node's daemon starts.

CLUSTER_PROFILES=(public-nic default-drop docker no-ipv6 hardened)

# Checks names before anything is created.
cluster_check_profiles() {
    local underlay=$1 profile
    shift
    for profile in "$@"; do
        if [[ " ${CLUSTER_PROFILES[*]} " != *" $profile "* || $profile == *' '* ]]; then
            echo "cluster.sh: up: --profile '$profile' is unknown; use one of: ${CLUSTER_PROFILES[*]}" >&2
            return 2
        elif [ "$profile" = no-ipv6 ] && [ "$underlay" = 6 ]; then
            echo "cluster.sh: up: --profile no-ipv6 conflicts with --underlay 6; leave one of them out" >&2
            return 2
        elif [ "$profile" = docker ] && ! command -v dockerd >/dev/null; then
            echo "cluster.sh: up: --profile docker needs dockerd; install the package docker.io" >&2
            return 2
        fi
    done
}

# Applies the named profiles to node N, in the order of CLUSTER_PROFILES.
cluster_apply_profiles() {
    local dir=$1 n=$2 profile
    shift 2
    for profile in "${CLUSTER_PROFILES[@]}"; do
        [[ " $* " != *" $profile "* ]] || "cluster_profile_${profile//-/_}" "$dir" "$n" || return 1
    done
}

# eth1, 203.0.113.N/24 and 2001:db8:113::N/64, has the default route. Its router is the untrusted host PREFIXpub (203.0.113.254,
# 2001:db8:113::fe), which also has 198.18.0.1 and 2001:db8:18::1. The outside host's addresses stay behind eth0.
cluster_profile_public_nic() {
    local dir=$1 n=$2 prefix
    prefix=$(cluster_prefix "$dir")
    if [ ! -e "/run/netns/${prefix}pub" ]; then
        cluster_container "$dir" pub || return 1
        ip -n "${prefix}pub" -batch - <<BATCH || return 1
link add eth0 up type bridge mcast_snooping 0
addr add 203.0.113.254/24 dev eth0
addr add 2001:db8:113::fe/64 dev eth0 nodad
addr add 198.18.0.1/32 dev lo
addr add 2001:db8:18::1/128 dev lo nodad
BATCH
    fi
    ip -n "${prefix}pub" link add "n$n" master eth0 up type veth peer name eth1 netns "${prefix}n$n" || return 1
    ip -n "${prefix}n$n" -batch - <<BATCH
addr add 203.0.113.$n/24 dev eth1
addr add 2001:db8:113::$n/64 dev eth1 nodad
link set eth1 up
route add 198.51.100.0/24 via 192.0.2.254
route add 2001:db8:51::/64 via 2001:db8:2::fe
route replace default via 203.0.113.254
route replace default via 2001:db8:113::fe
BATCH
}

# An nftables.conf that drops by default, opened on eth0 for the ports in docs/operate/security.md.
cluster_profile_default_drop() {
    ip netns exec "$(cluster_prefix "$1")n$2" nft -f - <<'RULES'
table inet operator {
    chain input {
        type filter hook input priority filter; policy drop;
        ct state established,related accept
        iifname "lo" accept
        icmpv6 type { nd-neighbor-solicit, nd-neighbor-advert } accept
        iifname "eth0" udp dport { 4789, 7374, 7375 } accept
        iifname "eth0" tcp dport { 7373, 7374, 7379, 7380 } accept
        iifname "eth0" meta l4proto 112 accept
    }
    chain forward {
        type filter hook forward priority filter; policy drop;
    }
}
RULES
}

# A dockerd with its bridge and its iptables rules, on DIR/nodes/N/docker/docker.sock. In a mount namespace of its own it finds only
# this node's plugin; what it mounts below its directory reaches the node's daemon, as on a real host.
cluster_profile_docker() {
    local dir=$1 n=$2 docker=$1/nodes/$2/docker _
    mkdir -p "$docker/plugins" /run/docker/plugins
    mount --bind "$docker" "$docker" && mount --make-shared "$docker" || return 1
    # shellcheck disable=SC2016  # expanded by the inner shell
    setsid nsenter --net="/run/netns/$(cluster_prefix "$dir")n$n" unshare --mount --propagation unchanged sh -c '
        mount --make-private / 2>/dev/null; mount --make-private /run 2>/dev/null
        mount --bind "$0/plugins" /run/docker/plugins && exec dockerd "$@"' "$docker" \
        --data-root "$docker/data" --exec-root "$docker/exec" --pidfile "$docker/docker.pid" -H "unix://$docker/docker.sock" \
        --log-level warn >>"$docker/dockerd.log" 2>&1 </dev/null &
    cluster_note_process $! "$dir/processes/dockerd$n.pid"
    disown $!
    for _ in $(seq 600); do
        curl -sf -o /dev/null --max-time 30 --unix-socket "$docker/docker.sock" http://localhost/_ping && return 0
        kill -0 "$(cat "$dir/processes/dockerd$n.pid")" 2>/dev/null || break
        sleep 0.1
    done
    echo "cluster.sh: dockerd of node $n does not start: $(tail -n 3 "$docker/dockerd.log")" >&2
    return 1
}

# IPv6 disabled by sysctl. The boot parameter ipv6.disable=1 needs a kernel of its own.
cluster_profile_no_ipv6() {
    ip netns exec "$(cluster_prefix "$1")n$2" sysctl -q -w net.ipv6.conf.all.disable_ipv6=1 net.ipv6.conf.default.disable_ipv6=1
}

# The network sysctls of the usual hardening guides. The links that exist have them too, as after a boot.
cluster_profile_hardened() {
    local link setting settings=()
    for link in $(ip netns exec "$(cluster_prefix "$1")n$2" ls /proc/sys/net/ipv4/conf | grep -E '^(all|default|eth.)$'); do
        for setting in rp_filter=1 arp_filter=1 arp_ignore=2 arp_announce=2 accept_redirects=0 secure_redirects=0 send_redirects=0 \
            accept_source_route=0 shared_media=0 log_martians=1; do
            settings+=("net.ipv4.conf.$link.$setting")
        done
        settings+=("net.ipv6.conf.$link."{accept_ra,accept_redirects,accept_source_route}"=0")
    done
    ip netns exec "$(cluster_prefix "$1")n$2" sysctl -q -w "${settings[@]}" net.ipv4.icmp_echo_ignore_broadcasts=1 \
        net.ipv4.tcp_syncookies=1 net.ipv4.tcp_rfc1337=1
}
