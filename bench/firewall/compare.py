"""Switches the filters on and off in one cluster, with its daemons stopped, and compares the CPU time of requests round by round."""
import re
import statistics
import subprocess
import sys

import measure

ROUNDS, SECONDS = (20, 0.2) if '--quick' in sys.argv else (150, 0.2)
SERVER = '10.20.0.10'


def nft(namespace: str, script: str) -> None:
    subprocess.run(['nsenter', f'--net={namespace}', 'nft', '-f', '-'], input=script, text=True, check=True)


def without_checks(ruleset: str) -> str:
    """What is left on the path of a VXLAN packet is what release a08996e has there."""
    kept = [line for line in ruleset.splitlines() if not re.search(r'VXLAN from a member|goto vxlan_|@dns_clients drop', line)]
    return re.sub(r'ip daddr \S+ (udp dport \d+ notrack)', r'\1', '\n'.join(kept))


def cpu_per_request(client: str, load: str, server_pid: int) -> float:
    """Microseconds of client and server together. Both run on one processor, so that all kernel work is charged to them."""
    before = measure.spent(server_pid)
    count, _, client_ns, *_, errors = measure.inside(client, f'taskset -c 0 {load} req {SERVER} 80 {SECONDS}').split()
    if int(errors):
        sys.exit(f'bench: {errors} of {count} requests failed')
    return float(int(client_ns) / 1e3 + (measure.spent(server_pid) - before) * 1e6) / int(count)


def main() -> None:
    with measure.cluster('onf', 2) as cluster:
        first, second = cluster.nodes
        load = f'{cluster.directory}/load'
        subprocess.run(['gcc', '-O2', '-o', load, 'bench/vip/load.c'], check=True)
        first.cli('network', 'create', '--subnet', '10.20.0.0/24', 'net')
        server, client = cluster.container('server'), cluster.container('client')
        first.cli('attach', '--network', 'net', '--netns', server, '--ip', SERVER)
        second.cli('attach', '--network', 'net', '--netns', client)
        cluster.spawn(server, f'taskset -c 0 {load} server {SERVER} 80')
        measure.until('the server listens', lambda: measure.inside(server, 'ss -Hltn'))
        server_pid = int(subprocess.check_output(['ip', 'netns', 'pids', server.rsplit('/', 1)[1]]))
        hosts = {node.namespace: measure.inside(node.namespace, 'nft list ruleset') for node in cluster.nodes}
        networks = [f'/run/netns/on-{node_id[:6]}-net' for node_id in cluster.ids.values()]
        for node in reversed(cluster.nodes):
            cluster.shell(f'cluster_stop {cluster.directory} {node.number}')

        samples: dict[bool, list[float]] = {True: [], False: []}
        for number in range(ROUNDS):
            for filtered in (True, False) if number % 2 else (False, True):
                for host, ruleset in hosts.items():
                    nft(host, f'flush ruleset\n{ruleset if filtered else without_checks(ruleset)}\n')
                for network in networks:
                    nft(network, f'add table netdev overlaynet-addresses {"" if filtered else "{ flags dormant; }"}\n')
                samples[filtered].append(cpu_per_request(client, load, server_pid))
    low, median, high = statistics.quantiles([100 * (on / off - 1) for on, off in zip(samples[True], samples[False])], n=4)
    measure.report('firewall', {
        'more CPU per request with the filters, median of the rounds, %': median,
        'lower quartile, %': low,
        'upper quartile, %': high,
        'CPU per request with the filters, µs': statistics.median(samples[True]),
        'CPU per request without, µs': statistics.median(samples[False]),
    })


main()
