"""Compares the CPU time of requests in two equal clusters, one with the filters and one without, which swap roles after each phase."""
# bench/lib has no annotations.
# mypy: allow-untyped-calls
import collections
import re
import statistics
import subprocess
import sys

import measure

# Short rounds that alternate, since a machine's speed drifts by more than what is measured.
PHASES, ROUNDS, SECONDS = 2 if '--quick' in sys.argv else 20, 40, 0.025
SERVER = '10.20.0.10'
CLIENT_PROCESSORS = {1: 'a processor for each node', 0: 'both nodes on one processor'}


def nft(namespace: str, script: str) -> None:
    subprocess.run(['nsenter', f'--net={namespace}', 'nft', '-f', '-'], input=script, text=True, check=True)


def without_checks(ruleset: str) -> str:
    """What is left on the path of a VXLAN packet is what release a08996e has there."""
    kept = '\n'.join(line for line in ruleset.splitlines() if not re.search(r'jump vxlan_in|goto vxlan_out|@dns_clients drop', line))
    # That release has an input chain for the two rules about loopback addresses.
    released, count = re.subn(r'(udp dport \d+) .*"VXLAN from a member.*',
                              r'\1 notrack\n}\nchain input {\ntype filter hook input priority filter;', kept)
    if count != 1:
        sys.exit('bench: the ruleset has no rule for VXLAN from a member')
    return released


class Pair:
    """A client and a server on two nodes, whose daemons are stopped so that they do not repair the rules."""

    def __init__(self, cluster: measure.Cluster) -> None:
        first, second = cluster.nodes
        self._load = f'{cluster.directory}/load'
        subprocess.run(['gcc', '-O2', '-o', self._load, 'bench/vip/load.c'], check=True)
        first.cli('network', 'create', '--subnet', '10.20.0.0/24', 'net')
        server, self._client = cluster.container('server'), cluster.container('client')
        first.cli('attach', '--network', 'net', '--netns', server, '--ip', SERVER)
        second.cli('attach', '--network', 'net', '--netns', self._client)
        cluster.spawn(server, f'taskset -c 0 {self._load} server {SERVER} 80')
        measure.until('the server listens', lambda: measure.inside(server, 'ss -Hltn'))
        self._server_pid = int(subprocess.check_output(['ip', 'netns', 'pids', server.rsplit('/', 1)[1]]))
        self._hosts = {node.namespace: measure.inside(node.namespace, 'nft list ruleset') for node in cluster.nodes}
        self._networks = [f'/run/netns/on-{node_id[:6]}-net' for node_id in cluster.ids.values()]
        for node in reversed(cluster.nodes):
            cluster.shell(f'cluster_stop {cluster.directory} {node.number}')

    def set_filters(self, on: bool) -> None:
        for host, ruleset in self._hosts.items():
            nft(host, f'flush ruleset\n{ruleset if on else without_checks(ruleset)}\n')
        for network in self._networks:
            nft(network, f'add table netdev overlaynet-addresses {"" if on else "{ flags dormant; }"}\n')

    def cpu_per_request(self, processor: int) -> float:
        """Microseconds of client and server together, with the kernel's work for their packets. The server runs on processor 0."""
        before = measure.spent(self._server_pid)
        command = f'taskset -c {processor} {self._load} req {SERVER} 80 {SECONDS}'
        count, _, client_ns, *_, errors = measure.inside(self._client, command).split()
        if int(errors):
            sys.exit(f'bench: {errors} of {count} requests failed')
        return float(int(client_ns) / 1e3 + (measure.spent(self._server_pid) - before) * 1e6) / int(count)


def main() -> None:
    samples: dict[tuple[int, bool], list[float]] = collections.defaultdict(list)
    with measure.cluster('onfa', 2) as one, measure.cluster('onfb', 2) as other:
        pairs = Pair(one), Pair(other)
        for phase in range(PHASES):
            roles = list(zip(pairs, (True, False) if phase % 2 else (False, True)))
            for pair, on in roles:
                pair.set_filters(on)
            for processor in CLIENT_PROCESSORS:
                for pair, on in roles * ROUNDS:
                    samples[processor, on].append(pair.cpu_per_request(processor))
    figures = {}
    for processor, where in CLIENT_PROCESSORS.items():
        filtered, plain = samples[processor, True], samples[processor, False]
        ratio = statistics.median(a / b for a, b in zip(filtered, plain))
        figures[f'{where}: more CPU per request with the filters, %'] = 100 * (ratio - 1)
        figures[f'{where}: CPU per request without, µs'] = statistics.median(plain)
    measure.report('firewall', figures)


main()
