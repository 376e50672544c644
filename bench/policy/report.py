"""Networks side by side on three nodes."""
# bench/lib/measure.py has no annotations.
# mypy: allow-untyped-calls
import ctypes
import os
import socket
import statistics
import sys
import time

import measure
from load import Load, Path

CHANGES = 100 if "--quick" in sys.argv else 300
# By network: its rules. The first is open.
RULES = {"open": 0, "few": 10, "many": 10_000}
CLONE_NEWNET = 0x40000000


def add_container(cluster: measure.Cluster, node: measure.Node, network: str, group: str) -> tuple[str, str]:
    """Its namespace and its address."""
    name = f"{network}-{group}{node.number}"
    namespace = cluster.container(name)
    node.cli("attach", "--network", network, "--group", group, "--netns", namespace, "--name", name)
    return namespace, node.get(f"/v1/endpoints/{name}")["address4"]


def cpu_ratios(cluster: measure.Cluster, load: Load) -> dict[str, float]:
    first, second, _ = cluster.nodes
    paths = {}
    for network, count in RULES.items():
        # Every rule names groups that have containers, so it has elements in the kernel.
        rules = [f"web db:{80 + number}" for number in range(count)]
        first.post("/v1/networks", {"name": network, "allow": rules, "ingress": ["enforce"] if rules else []})
        server, address = add_container(cluster, second, network, "db")
        cluster.spawn(server, load.server())
        paths[f"{count} rules" if rules else "open"] = Path(add_container(cluster, first, network, "web")[0], address)
    load.wait_for(paths)
    return load.ratios(paths)


def enter(namespace: str) -> None:
    with open(namespace, "rb") as file:
        if ctypes.CDLL(None).setns(file.fileno(), CLONE_NEWNET):
            sys.exit(f"bench: cannot enter {namespace}")


def connects(client: str, server: str) -> bool:
    enter(client)
    with socket.socket() as connection:
        # The end of the cluster ends every process in its namespaces.
        enter(f"/proc/{os.getppid()}/ns/net")
        return connection.connect_ex((server, 80)) == 0


def rule_delays(cluster: measure.Cluster, load: Load) -> dict[str, float]:
    """From before the request until a client on each node has connected to a server on the next."""
    manager = cluster.nodes[0]
    manager.post("/v1/networks", {"name": "ring", "ingress": ["enforce"]})
    clients = [add_container(cluster, node, "ring", "web")[0] for node in cluster.nodes]
    servers = [add_container(cluster, node, "ring", "db") for node in cluster.nodes]
    for namespace, _ in servers:
        cluster.spawn(namespace, load.server())
    paths = [(client, servers[(number + 1) % len(servers)][1]) for number, client in enumerate(clients)]

    def change(field: str) -> float:
        began = time.monotonic()
        manager.patch("/v1/networks/ring/policy", {field: ["web db:80"]})
        for path in paths:
            while connects(*path) != (field == "allow"):
                if time.monotonic() - began > 60:
                    sys.exit(f"bench: '{field}' has no effect")
                time.sleep(0.001)
        delay = time.monotonic() - began
        time.sleep(0.1)
        return delay * 1000

    delays = [(change("allow"), change("remove")) for _ in range(CHANGES + 1)][1:]
    return {f"{what} a rule, p{percent}, ms": statistics.quantiles(samples, n=100)[percent - 1]
            for what, samples in zip(("adding", "removing"), zip(*delays)) for percent in (50, 99)}


def main() -> None:
    with measure.cluster("onpo", 3) as cluster:
        load = Load(cluster.directory)
        figures = rule_delays(cluster, load) | cpu_ratios(cluster, load)
    measure.report("policy", figures)


main()
