"""Three networks side by side on two nodes. Client and servers share one processor, so the time of a request is its CPU time."""
import os
import re
import signal
import statistics
import subprocess
import sys

import measure

ROUNDS, SECONDS = (20 if "--quick" in sys.argv else 100), "0.1"
# By network: the published port, and the service's options. The first becomes the data path of release 0.3.
NETWORKS = {"earlier": (8080, []), "masqueraded": (8081, []), "kept": (8082, ["--keep-client-address"])}


def remove_return_path(namespace: str) -> None:
    """Also removes the rule that 0.4 has added to the forward chain."""
    shell = ["ip", "netns", "exec", namespace, "sh", "-ec"]
    rules = subprocess.check_output([*shell, "nft -a list chain inet overlaynet-egress forward"], text=True)
    first = re.findall(r"stays in the network.*# handle (\d+)", rules)[0]
    subprocess.run([*shell, "nft delete table inet overlaynet-return; nft delete table netdev overlaynet-return; ip rule del pref 90;"
                    f" nft delete rule inet overlaynet-egress forward handle {first}"], check=True)


def microseconds(cluster: measure.Cluster, load: str, kind: str, port: int) -> float:
    """For one request or connection; 0: some failed."""
    command = ["ip", "netns", "exec", f"{cluster.prefix}out", "taskset", "-c", "0", load, kind, "192.0.2.1", str(port), SECONDS]
    said = subprocess.run(command, capture_output=True, text=True, check=False).stdout.split()
    return float(said[1]) / int(said[0]) * 1e6 if said and said[5] == "0" else 0


def main() -> None:
    with measure.cluster("onca", 2) as cluster:
        load, (entry, holder) = f"{cluster.directory}/load", cluster.nodes
        subprocess.run(["gcc", "-O2", "-o", load, "bench/vip/load.c"], check=True)
        for name, (port, options) in NETWORKS.items():
            entry.cli("network", "create", name)
            entry.cli("service", "create", "--network", name, "--port", f"{port}:80", *options, name)
            backend = cluster.container(name)
            holder.cli("attach", "--network", name, "--service", name, "--netns", backend, "--name", f"{name}1")
            cluster.spawn(backend, f"taskset -c 0 {load} server 0.0.0.0 80")
        if not any(all(microseconds(cluster, load, "req", port) for port, _ in NETWORKS.values()) for _ in range(100)):
            sys.exit("bench: a port does not answer")
        try:
            for node in cluster.nodes:
                os.kill(node.pid, signal.SIGSTOP)
            for node_id in cluster.ids.values():
                remove_return_path(f"on-{node_id[:6]}-earlier")
            rounds = {what: [{name: microseconds(cluster, load, kind, port) for name, (port, _) in NETWORKS.items()} for _ in range(ROUNDS)]
                      for what, kind in (("request", "req"), ("connection", "conn"))}
        finally:
            for node in cluster.nodes:
                os.kill(node.pid, signal.SIGCONT)
    figures = {}
    for what, taken in rounds.items():
        if not all(all(one.values()) for one in taken):
            sys.exit(f"bench: a {what} failed")
        figures[f"{what} without a return path, µs"] = statistics.median(one["earlier"] for one in taken)
        for name in list(NETWORKS)[1:]:
            figures[f"{what}, {name}, ratio"] = statistics.median(one[name] / one["earlier"] for one in taken)
    measure.report("client-address", figures)


main()
