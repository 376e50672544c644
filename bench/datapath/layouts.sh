# shellcheck shell=bash
# The layouts that the benchmark compares. Each function builds one in the cluster directory DIR, and prints its paths for load.c.
# Containers a and c are on the first host, and b is on the second.

in_namespace() { nsenter --net="/run/netns/$1" "${@:2}"; }

# overlaynet_layout DIR NAME PROGRAMS
overlaynet_layout() {
    local dir=$1 name=$2 p=${1##*/} container
    # shellcheck disable=SC2034  # cluster.sh reads it
    local CLUSTER_OUT=$3
    {
        cluster_up "$dir" "$p" 2 --owner $$
        in_namespace "${p}lan" sysctl -qew net.bridge.bridge-nf-call-iptables=0
        cluster_start "$dir" 1
        cluster_start "$dir" 2
        cluster_form "$dir"
        cluster_cli "$dir" 1 network create --subnet 10.10.0.0/24 app
        cluster_cli "$dir" 1 service create --network app --port 8080:80 web
        attach "$dir" 1 c 13 --service web
        attach "$dir" 1 a 11
        attach "$dir" 2 b 12
        attach "$dir" 1 docker-a 21
        attach "$dir" 2 docker-b 22
    } >/dev/null
    # Docker puts NAT rules for its resolver into every container, and they turn connection tracking on.
    for container in docker-a docker-b; do
        in_namespace "$p$container" nft 'table ip nat { chain output { type nat hook output priority -100;
            ip daddr 127.0.0.11 udp dport 53 dnat to 127.0.0.11:5353; }; }'
    done
    echo "one-node/$name ${p}a ${p}c 10.10.0.13 7000 7000"
    echo "between-nodes/$name ${p}a ${p}b 10.10.0.12 7000 7000"
    echo "between-nodes-with-docker-nat/$name ${p}docker-a ${p}docker-b 10.10.0.22 7000 7000"
    echo "egress/$name ${p}a ${p}out 192.0.2.254 7000 7000"
    echo "published/$name ${p}out ${p}c 192.0.2.1 8080 80"
}

# attach DIR NODE NAME HOST-NUMBER [OPTION...]
attach() {
    cluster_container "$1" "$3"
    cluster_cli "$1" "$2" attach --network app --netns "${1##*/}$3" --name "$3" --ip "10.10.0.$4" "${@:5}"
}

# Two hosts without netfilter.
underlay_layout() {
    local p=${1##*/}
    cluster_node "$1" 11
    cluster_node "$1" 12
    echo "between-nodes/underlay ${p}n11 ${p}n12 192.0.2.12 7000 7000"
}

# As flannel builds it: a bridge and a routed VXLAN device on each host, with a single NAT for egress and published ports.
flannel_layout() {
    local dir=$1 p=${1##*/} n other
    for n in 1 2; do
        other=$((3 - n))
        cluster_node "$dir" "2$n"
        in_namespace "${p}n2$n" sysctl -qew net.ipv4.ip_forward=1 net.bridge.bridge-nf-call-iptables=0
        ip -n "${p}n2$n" -batch - <<BATCH
link add br0 up type bridge
link add vx0 address 02:00:00:00:00:0$n mtu 1450 up type vxlan id 1 dstport 4789 local 192.0.2.2$n remote 192.0.2.2$other nolearning
address add 10.20.$n.1/24 dev br0
address add 10.20.$n.0/32 dev vx0
route add 10.20.$other.0/24 via 10.20.$other.0 dev vx0 onlink
neighbour add 10.20.$other.0 lladdr 02:00:00:00:00:0$other dev vx0
BATCH
        in_namespace "${p}n2$n" nft "table ip nat {
            chain egress { type nat hook postrouting priority 100; ip saddr 10.20.0.0/16 ip daddr != 10.20.0.0/16 masquerade; }
            chain published { type nat hook prerouting priority -100; tcp dport 8080 dnat to 10.20.1.13:80; }
        }"
    done
    flannel_container "$dir" 1 flannel-a 11
    flannel_container "$dir" 2 flannel-b 12
    flannel_container "$dir" 1 flannel-c 13
    echo "one-node/flannel ${p}flannel-a ${p}flannel-c 10.20.1.13 7000 7000"
    echo "between-nodes/flannel ${p}flannel-a ${p}flannel-b 10.20.2.12 7000 7000"
    echo "egress/single-nat ${p}flannel-a ${p}out 192.0.2.254 7001 7001"
    echo "published/single-nat ${p}out ${p}flannel-c 192.0.2.21 8080 80"
}

# flannel_container DIR HOST NAME HOST-NUMBER
flannel_container() {
    local p=${1##*/}
    cluster_container "$1" "$3"
    ip -n "${p}n2$2" link add "$3" mtu 1450 master br0 up type veth peer name eth0 mtu 1450 netns "$p$3"
    ip -n "$p$3" -batch - <<BATCH
link set eth0 up
address add 10.20.$2.$4/24 dev eth0
route add default via 10.20.$2.1
BATCH
}
