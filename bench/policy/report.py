"""Networks side by side on three nodes. Client and servers share one processor, so the time of a request is its CPU time."""
# bench/lib has no annotations.
# mypy: allow-untyped-calls
import ctypes
import socket
import statistics
import subprocess
import sys
import time

import measure

ROUNDS, CHANGES, SECONDS = (20, 100, "0.1") if "--quick" in sys.argv else (100, 500, "0.1")
# By network: its rules. The first is open.
RULES = {"open": 0, "few": 10, "many": 10_000}
CLONE_NEWNET = 0x40000000


def add_container(cluster: measure.Cluster, node: measure.Node, network: str, group: str) -> tuple[str, str]:
    """Its namespace and its address."""
    name = f"{network}-{group}{node.number}"
    namespace = cluster.container(name)
    node.cli("attach", "--network", network, "--group", group, "--netns", namespace, "--name", name)
    return namespace, node.get(f"/v1/endpoints/{name}")["address4"]


def microseconds(load: str, kind: str, client: str, server: str) -> float:
    """For one request or connection; 0: some failed."""
    command = ["nsenter", f"--net={client}", "taskset", "-c", "0", load, kind, server, "80", SECONDS]
    said = subprocess.run(command, capture_output=True, text=True, check=False).stdout.split()
    return float(said[1]) / int(said[0]) * 1e6 if said and said[5] == "0" else 0


def cpu_ratios(cluster: measure.Cluster, load: str) -> dict[str, float]:
    first, second, _ = cluster.nodes
    paths = {}
    for network, count in RULES.items():
        # Every rule names groups that have containers, so it has elements in the kernel.
        rules = [f"web db:{80 + number}" for number in range(count)]
        first.post("/v1/networks", {"name": network, "allow": rules, "ingress": ["enforce"] if rules else []})
        server, address = add_container(cluster, second, network, "db")
        cluster.spawn(server, f"taskset -c 0 {load} server 0.0.0.0 80")
        paths[network] = add_container(cluster, first, network, "web")[0], address
    measure.until("all servers answer", lambda: all(microseconds(load, "req", *path) for path in paths.values()))
    figures = {}
    for what, kind in (("request", "req"), ("connection", "conn")):
        rounds = [{network: microseconds(load, kind, *path) for network, path in paths.items()} for _ in range(ROUNDS)]
        if not all(all(one.values()) for one in rounds):
            sys.exit(f"bench: a {what} failed")
        figures[f"{what} on an open network, µs"] = statistics.median(one["open"] for one in rounds)
        for network, count in list(RULES.items())[1:]:
            figures[f"{what} with {count} rules, ratio"] = statistics.median(one[network] / one["open"] for one in rounds)
    return figures


def connects(client: str, server: str) -> bool:
    """Leaves this thread in the client's namespace."""
    with open(client, "rb") as namespace:
        if ctypes.CDLL(None).setns(namespace.fileno(), CLONE_NEWNET):
            sys.exit(f"bench: cannot enter {client}")
    with socket.socket() as connection:
        return connection.connect_ex((server, 80)) == 0


def rule_delays(cluster: measure.Cluster, load: str) -> dict[str, float]:
    """From before the request until a client on each node has connected to a server on the next."""
    manager = cluster.nodes[0]
    manager.post("/v1/networks", {"name": "ring", "ingress": ["enforce"]})
    clients = [add_container(cluster, node, "ring", "web")[0] for node in cluster.nodes]
    servers = [add_container(cluster, node, "ring", "db") for node in cluster.nodes]
    for namespace, _ in servers:
        cluster.spawn(namespace, f"{load} server 0.0.0.0 80")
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
        load = f"{cluster.directory}/load"
        subprocess.run(["gcc", "-O2", "-o", load, "bench/vip/load.c"], check=True)
        figures = cpu_ratios(cluster, load) | rule_delays(cluster, load)
    measure.report("policy", figures)


main()
