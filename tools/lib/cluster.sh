#!/usr/bin/env bash
# Clusters made of network namespaces on one machine: the one layout that quick start, tests and benchmarks share.
# Run it (cluster.sh VERB ...) or source it (cluster_VERB ...).
#
#   up DIR PREFIX NODES [--owner PID] [--underlay 4|6] [--profile NAME]...
#                                                underlay, outside host and nodes; daemons are not started.
#                                                Profiles: public-nic, default-drop, docker, no-ipv6, hardened (host-profiles.sh)
#   node DIR N                                   one more node, without profiles
#   start DIR N | stop DIR N | kill DIR N        node N's daemon: start and wait for its socket, end with TERM, with KILL
#   power-off DIR N                              kill node N's processes and remove its kernel state; its state directory stays.
#                                                The caller removes the node's containers
#   power-on DIR N                               node N's network again, with the same MAC; without profiles, daemon not started
#   save-disk DIR N... | revert-disk DIR N       snapshot state directories at one moment; put one back while its node is off
#   form DIR                                     init on node 1, join on the others
#   container DIR NAME                           a namespace PREFIX+NAME with its loopback up
#   spawn DIR NAME NAMESPACE CMD...              a process inside a namespace, ended by 'down' or 'reap DIR NAME'
#   reap DIR NAME
#   down DIR                                     everything the cluster made, daemons and their namespaces included
#   sweep                                        down for every cluster whose owner is dead
#
# Namespaces (all links are made inside them, nothing is named in the host's):
#   PREFIXlan     bridge br0, the underlay's switch
#   PREFIXnN      node N: eth0 192.0.2.N/24 and 2001:db8:2::N/64, default route to the outside host
#   PREFIXout     the outside host: eth0 192.0.2.254 and 2001:db8:2::fe, beyond it 198.51.100.1 and 2001:db8:51::1 (on lo)
#   PREFIXNAME    containers
# Files: DIR/prefix, DIR/owner (pid and start time, or '-'), DIR/underlay, DIR/nodes/N/{config.yaml,api.sock,state/,daemon.log,daemon.pid},
#   DIR/nodes/N/environment (variables of the daemon, NAME=VALUE a line; optional), DIR/nodes/N/programs (where its daemon is, when
#   it is another release; optional), DIR/nodes/N/mac (while it is off), DIR/nodes/N/saved-disk/,
#   DIR/processes/NAME.{pid,log}, DIR/containers.
# OVERLAYNET_OUT is where overlaynetd and overlaynet are (default: out/ of this tree). OVERLAYNET_DAEMON_ENVIRONMENT has variables for
# every daemon: NAME=VALUE, separated by spaces.
# Daemons run with the umask, capabilities and environment of the package's unit (unit-exec). PATH is systemd's, or the caller's when
# this file is sourced.

CLUSTER_ROOT=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)
CLUSTER_OUT=${OVERLAYNET_OUT:-$CLUSTER_ROOT/out}
CLUSTER_RUNS=/run/overlaynet-clusters
. "$CLUSTER_ROOT/tools/lib/host-profiles.sh"

cluster_prefix() { cat "$1/prefix"; }
cluster_socket() { echo "$1/nodes/$2/api.sock"; }
cluster_cli() { local dir=$1 node=$2; shift 2; "$CLUSTER_OUT/overlaynet" --socket "$(cluster_socket "$dir" "$node")" "$@"; }

# The address of node N on the underlay family that the cluster's VTEPs use.
cluster_address() { if [ "$(cat "$1/underlay")" = 6 ]; then echo "2001:db8:2::$2"; else echo "192.0.2.$2"; fi; }

# Field 22 of /proc/PID/stat: with the pid it names one process for ever.
cluster_start_time() { sed 's/.*) //' "/proc/$1/stat" 2>/dev/null | cut -d' ' -f20; }

# Writes a pid file, and beside it what tells that process from a later one with its pid.
cluster_note_process() {
    echo "$1 $(cluster_start_time "$1")" >"$2.start"
    echo "$1" >"$2"
}

cluster_up() {
    local dir=$1 prefix=$2 nodes=$3 owner=- underlay=4 profiles=() n
    shift 3
    while [ $# -gt 0 ]; do
        case $1 in
            --owner) owner="$2 $(cluster_start_time "$2")" ;;
            --underlay) underlay=$2 ;;
            --profile) profiles+=("${2:-}") ;;
            *) echo "cluster.sh: up: unknown option $1" >&2; return 2 ;;
        esac
        shift 2 || break
    done
    cluster_check_profiles "$underlay" "${profiles[@]}" || return
    [ ! -e "$dir" ] || { echo "cluster.sh: $dir exists: 'down' it first" >&2; return 1; }
    # All at once: a sweep must never find a cluster without its owner and prefix.
    rm -rf "$dir.new"
    mkdir -p "$dir.new/nodes" "$dir.new/processes"
    echo "$prefix" >"$dir.new/prefix"
    echo "$owner" >"$dir.new/owner"
    echo "$underlay" >"$dir.new/underlay"
    : >"$dir.new/containers"
    mv "$dir.new" "$dir" || return 1

    # Another cluster has the prefix: what is called so is not this one's to take down.
    ip netns add "${prefix}lan" || { rm -rf "$dir"; return 1; }
    ip -n "${prefix}lan" -batch - <<BATCH || return 1
link set lo up
link add br0 type bridge mcast_snooping 0
link set br0 up
BATCH
    cluster_plug "$prefix" out 254 fe || return 1
    cluster_ip "${prefix}out" <<BATCH || return 1
addr add 198.51.100.1/32 dev lo
addr add 2001:db8:51::1/128 dev lo nodad
BATCH
    for n in $(seq "$nodes"); do
        cluster_node "$dir" "$n" || return 1
        cluster_apply_profiles "$dir" "$n" "${profiles[@]}" || return 1
    done
}

cluster_node() { cluster_plug_node "$1" "$2" && cluster_configure "$1" "$2"; }

cluster_plug_node() {
    local dir=$1 n=$2 mac=${3:-} prefix
    prefix=$(cluster_prefix "$dir")
    cluster_plug "$prefix" "n$n" "$n" "$n" "$mac" || return 1
    cluster_ip "${prefix}n$n" <<BATCH
route add default via 192.0.2.254
route add default via 2001:db8:2::fe
BATCH
}

# Runs ip's commands from standard input in a new namespace; those for IPv6 only if the kernel was booted with it.
cluster_ip() {
    if grep -qE 'ipv6\.disable(_ipv6)?=1' /proc/cmdline; then grep -v ::; else cat; fi | ip -n "$1" -batch -
}

# A namespace with eth0 on the underlay's switch.
cluster_plug() {
    local prefix=$1 name=$2 host4=$3 host6=$4 mac=${5:-}
    ip netns add "$prefix$name" || return 1
    # Router advertisements and address detection have no place on a wire of our own, and cost a second each.
    ip netns exec "$prefix$name" sysctl -e -q -w net.ipv6.conf.default.accept_dad=0 net.ipv6.conf.default.accept_ra=0 || return 1
    ip -n "${prefix}lan" -batch - <<BATCH || return 1
link add $name type veth peer name eth0 ${mac:+address $mac} netns $prefix$name
link set $name master br0
link set $name up
BATCH
    cluster_ip "$prefix$name" <<BATCH
link set lo up
addr add 192.0.2.$host4/24 dev eth0
addr add 2001:db8:2::$host6/64 dev eth0 nodad
link set eth0 up
BATCH
}

cluster_configure() {
    local dir=$1 n=$2 node=$1/nodes/$2
    mkdir -p "$node/state"
    cat >"$node/config.yaml" <<YAML
state: $node/state
socket: $node/api.sock
node:
  name: node$n
  address: $(cluster_address "$dir" "$n")
dns:
  upstreams: [198.51.100.1]
docker:
  plugin: $node/docker/plugins/overlaynet.sock
  socket: $node/docker/docker.sock
log:
  level: information
YAML
}

cluster_start() {
    local dir=$1 n=$2 node=$1/nodes/$2 out=$CLUSTER_OUT prefix environment=() weight=()
    # The version tests start a JIT-compiled daemon, which needs about 7 s of processor time, beside other tests.
    local deadline=$((SECONDS + 120))
    prefix=$(cluster_prefix "$dir")
    rm -f "$node/api.sock"
    read -ra environment <<<"${OVERLAYNET_DAEMON_ENVIRONMENT:-}"
    [ ! -e "$node/environment" ] || mapfile -t -O ${#environment[@]} environment <"$node/environment"
    if [ -e "$node/programs" ]; then
        out=$(cat "$node/programs")
        # About the unit's CPUWeight, with or without the scheduler's autogroups.
        # shellcheck disable=SC2016
        weight=(nice -n -10 sh -c 'echo -10 2>/dev/null >/proc/self/autogroup; exec "$@"' -)
    fi
    # nsenter, not 'ip netns exec': the daemon needs the host's mounts to pin namespaces in.
    setsid "${weight[@]}" nsenter --net="/run/netns/${prefix}n$n" \
        "$CLUSTER_ROOT/tools/lib/unit-exec" "$CLUSTER_ROOT/tools/packaging/overlaynetd.service" \
        "${environment[@]}" "$(realpath "$out")/overlaynetd" --config "$node/config.yaml" >>"$node/daemon.log" 2>&1 </dev/null &
    cluster_note_process $! "$node/daemon.pid"
    # Its end is nothing for the shell to report.
    disown $!
    while [ $SECONDS -lt $deadline ]; do
        if [ -S "$node/api.sock" ] && curl -s -o /dev/null --max-time 2 --unix-socket "$node/api.sock" http://localhost/v1/status; then
            return 0
        fi
        if ! kill -0 "$(cat "$node/daemon.pid")" 2>/dev/null; then
            echo "cluster.sh: the daemon of node $n ended at once:" >&2
            tail -n 5 "$node/daemon.log" >&2
            return 1
        fi
        sleep 0.05
    done
    echo "cluster.sh: the daemon of node $n does not answer on $node/api.sock" >&2
    return 1
}

cluster_form() {
    local dir=$1 n token
    cluster_cli "$dir" 1 init --address "$(cluster_address "$dir" 1)" --name node1 >/dev/null || return 1
    token=$(cluster_cli "$dir" 1 token show --quiet worker) || return 1
    for n in $(cd "$dir/nodes" && ls | sort -n | tail -n +2); do
        cluster_cli "$dir" "$n" join --token "$token" --address "$(cluster_address "$dir" "$n")" --name "node$n" "$(cluster_host "$dir" 1)" >/dev/null || return 1
    done
}

cluster_host() { if [ "$(cat "$1/underlay")" = 6 ]; then echo "[$(cluster_address "$1" "$2")]"; else cluster_address "$1" "$2"; fi; }

# Ends the process of a pid file with a signal and waits until it is gone; the pid file goes too.
cluster_end() {
    local file=$1 signal=$2 pid noted start i
    pid=$(cat "$file" 2>/dev/null) || return 0
    read -r noted start 2>/dev/null <"$file.start" || noted=
    rm -f "$file" "$file.start"
    # It may have ended long ago, and on a busy machine its pid is somebody else's within a minute.
    [ "$noted" != "$pid" ] || [ "$(cluster_start_time "$pid")" = "$start" ] || return 0
    kill "-$signal" "$pid" 2>/dev/null || return 0
    for i in $(seq 200); do
        # A zombie whose other threads have not ended yet still holds its sockets.
        ! awk '/^State:/ { zombie = $2 == "Z" } /^Threads:/ { threads = $2 } END { exit !(NR && !(zombie && threads <= 1)) }' "/proc/$pid/status" 2>/dev/null && return 0
        sleep 0.05
    done
    kill -KILL "$pid" 2>/dev/null
    return 0
}

cluster_stop() { cluster_end "$1/nodes/$2/daemon.pid" TERM; }
cluster_kill() { cluster_end "$1/nodes/$2/daemon.pid" KILL; }

cluster_container() {
    local dir=$1 name=$2 prefix
    prefix=$(cluster_prefix "$dir")
    # Noted before it is there, so that nobody who dies in between leaves it behind.
    grep -qx "$name" "$dir/containers" || echo "$name" >>"$dir/containers"
    ip netns add "$prefix$name" || return 1
    # As in Docker's containers, every user may bind low ports and ping.
    ip netns exec "$prefix$name" sh -c 'ip link set lo up && cd /proc/sys/net/ipv4 && echo 0 >ip_unprivileged_port_start && echo 0 65535 >ping_group_range'
}

cluster_spawn() {
    local dir=$1 name=$2 namespace=$3
    shift 3
    setsid ip netns exec "$namespace" "$@" >>"$dir/processes/$name.log" 2>&1 </dev/null &
    cluster_note_process $! "$dir/processes/$name.pid"
    disown $!
}

cluster_reap() { cluster_end "$1/processes/$2.pid" TERM; }

# Removes a namespace by name: ends what runs inside, which would keep it alive.
cluster_remove_namespace() {
    local name=$1 pids
    [ -e "/run/netns/$name" ] || return 0
    pids=$(ip netns pids "$name" 2>/dev/null) && [ -n "$pids" ] && kill -KILL $pids 2>/dev/null
    ip netns del "$name" 2>/dev/null || rm -f "/run/netns/$name"
    rm -rf "/etc/netns/$name"
}

# Removes node N's namespace with its processes, and the namespaces and BPF pins that its daemon made.
cluster_remove_kernel_state() {
    local dir=$1 n=$2 id name
    # What the node's daemon made carries the beginning of its id.
    for id in $(grep -ohE '"nodeId": *"[^"]+"' "$dir/nodes/$n/state/identity/node.json" 2>/dev/null | cut -d'"' -f4); do
        for name in $(ls /run/netns 2>/dev/null | grep "^on-${id:0:6}-"); do cluster_remove_namespace "$name"; done
        # The last pin of a BPF link detaches it.
        rm -rf "/sys/fs/bpf/overlaynet/${id:0:6}" /sys/fs/bpf/overlaynet-vip/"${id:0:6}"-*
    done
    cluster_remove_namespace "$(cluster_prefix "$dir")n$n"
}

cluster_power_off() {
    local dir=$1 n=$2 node=$1/nodes/$2 prefix pid
    prefix=$(cluster_prefix "$dir")
    [ -e "/run/netns/${prefix}n$n" ] || { echo "cluster.sh: power-off: node $n is not on" >&2; return 1; }
    ip -n "${prefix}n$n" -brief link show eth0 | awk '{ print $3 }' >"$node/mac"
    # Unplugged first: a host that loses power does not close its connections.
    ip -n "${prefix}lan" link set "n$n" nomaster || return 1
    cluster_kill "$dir" "$n"
    # Waits for each, so that nothing writes to the state directory afterwards.
    for pid in $(ip netns pids "${prefix}n$n"); do
        cluster_note_process "$pid" "$node/ending.pid"
        cluster_end "$node/ending.pid" KILL
    done
    # The kernel frees a namespace's links some time after its removal, and power-on needs the name.
    ip -n "${prefix}lan" link del "n$n" || return 1
    # On a real host this file is in /run.
    rm -f "$node/api.sock.snapshot.json"
    cluster_remove_kernel_state "$dir" "$n"
}

cluster_power_on() {
    local mac=$1/nodes/$2/mac
    [ -e "$mac" ] || { echo "cluster.sh: power-on: node $2 is not off" >&2; return 1; }
    cluster_plug_node "$1" "$2" "$(cat "$mac")" && rm "$mac"
}

# The node's processes are paused during the copy, so that all files are from one moment, as in a snapshot of a virtual machine.
cluster_save_disk() {
    local dir=$1 n pids status=0
    shift
    mapfile -t pids < <(for n; do ip netns pids "$(cluster_prefix "$dir")n$n" 2>/dev/null; done)
    kill -STOP "${pids[@]}" 2>/dev/null || true
    for n; do
        rm -rf "$dir/nodes/$n/saved-disk"
        cp -a --sparse=always "$dir/nodes/$n/state" "$dir/nodes/$n/saved-disk" || status=1
    done
    kill -CONT "${pids[@]}" 2>/dev/null || true
    return $status
}

cluster_revert_disk() {
    local node=$1/nodes/$2
    [ -d "$node/saved-disk" ] || { echo "cluster.sh: revert-disk: node $2 has no saved disk; run 'save-disk' first" >&2; return 1; }
    [ -e "$node/mac" ] || { echo "cluster.sh: revert-disk: node $2 is on; run 'power-off' first" >&2; return 1; }
    # The directory itself may be a mount point.
    find "$node/state" -mindepth 1 -delete && cp -a "$node/saved-disk/." "$node/state"
}

# Ends what a test's container runtimes left behind and unmounts what they mounted: their programs name the cluster's
# directory, and the root file systems of their containers lie in it.
cluster_end_runtimes() {
    local dir=$1 file
    ls "$dir"/nodes/*/docker/dockerd.log >/dev/null 2>&1 || return 0
    for file in $(grep -lsF "$dir/nodes/" /proc/[0-9]*/cmdline; grep -lsE "^[0-9]+ [0-9]+ [^ ]+ [^ ]+ / .*upperdir=$dir/" /proc/[0-9]*/mountinfo); do
        file=${file#/proc/}
        [ "${file%%/*}" = $$ ] || kill -KILL "${file%%/*}" 2>/dev/null
    done
    awk '{ print $5 }' /proc/self/mountinfo | grep -F "$dir/" | sort -r | xargs -r -n 1 umount -l
    return 0
}

# What is mounted below its nodes' directories; nothing is no failure, also where 'set -e -o pipefail' is on.
cluster_mounts() { awk -v below="$1/nodes/" 'index($5, below) == 1 { print $5 }' /proc/self/mountinfo; }

cluster_down() {
    local dir=$1 prefix n name file
    [ -d "$dir" ] || return 0
    prefix=$(cluster_prefix "$dir")
    # A frozen file system would hold everything that follows.
    cluster_mounts "$dir" | awk '/\/state$/' | xargs -r -n 1 fsfreeze --unfreeze 2>/dev/null || true
    for file in "$dir"/processes/*.pid; do [ -e "$file" ] && cluster_end "$file" KILL; done
    for n in $(ls "$dir/nodes"); do cluster_kill "$dir" "$n"; done
    cluster_end_runtimes "$dir"
    for name in $(cat "$dir/containers"); do cluster_remove_namespace "$prefix$name"; done
    for n in $(ls "$dir/nodes"); do cluster_remove_kernel_state "$dir" "$n"; done
    cluster_remove_namespace "${prefix}out"
    cluster_remove_namespace "${prefix}lan"
    cluster_mounts "$dir" | sort -r | xargs -r -n 1 umount -l || true
    rm -rf "$dir"
}

cluster_sweep() {
    local dir pid start
    for dir in "$CLUSTER_RUNS"/*/; do
        dir=${dir%/}
        # Half laid: nothing is made before it has its name.
        case $dir in *.new) [ -z "$(find "$dir" -maxdepth 0 -mmin +1)" ] || rm -rf "$dir"; continue ;; esac
        [ -f "$dir/owner" ] || continue
        read -r pid start <"$dir/owner"
        # '-' is nobody's: such a cluster stays until it is taken down.
        [ "$pid" != - ] && [ "$(cluster_start_time "$pid")" != "$start" ] && cluster_down "$dir"
    done
    return 0
}

if [ "${BASH_SOURCE[0]}" = "$0" ]; then
    set -uo pipefail
    PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
    verb=${1:-}
    case $verb in
        up | node | start | stop | kill | form | container | spawn | reap | down | sweep) shift; "cluster_$verb" "$@" ;;
        power-off | power-on | save-disk | revert-disk) shift; "cluster_${verb/-/_}" "$@" ;;
        -h | --help) sed -n '2,/^$/s/^# \{0,1\}//p' "$0" ;;
        *) echo "cluster.sh: unknown verb '$verb'; see --help" >&2; exit 2 ;;
    esac
fi
