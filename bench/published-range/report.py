"""Publishes one port and two kinds of range in turn, on a cluster of one node."""
import statistics
import subprocess
import sys
import time

import measure

ROUNDS = 3 if "--quick" in sys.argv else 11
# The mapping, and the published port that leads to the backend's port 19999.
MAPPINGS = {
    "one port": ("19999:19999", 19999),
    "range": ("10000-19999:10000-19999", 19999),
    "range with other numbers": ("20000-29999:10000-19999", 29999),
}
# Reads a port, and answers when a connection to it succeeds.
CLIENT = """
import socket, sys, time
for port in sys.stdin:
    while True:
        with socket.socket() as client:
            client.settimeout(0.02)
            if client.connect_ex(("192.0.2.1", int(port))) == 0:
                break
        time.sleep(0.001)
    print(flush=True)
"""


def publish(node: measure.Node, client: "subprocess.Popen[str]", mapping: str, port: int) -> tuple[float, float]:
    """Milliseconds of CPU, and milliseconds until the port answers."""
    assert client.stdout
    node.patch("/v1/services/web", {"ports": ["19999"]})
    time.sleep(0.4)
    before, began = node.spent(), time.monotonic()
    node.patch("/v1/services/web", {"ports": [mapping]})
    print(port, file=client.stdin, flush=True)
    client.stdout.readline()
    took = time.monotonic() - began
    time.sleep(0.3)
    return 1000 * (node.spent() - before), 1000 * took


def main() -> None:
    with measure.cluster("onpr", 1) as cluster:
        node = cluster.nodes[0]
        node.cli("network", "create", "app")
        node.cli("service", "create", "--network", "app", "--port", "19999", "web")
        backend = cluster.container("web1")
        node.cli("attach", "--network", "app", "--service", "web", "--netns", backend, "--name", "web1")
        cluster.spawn(backend, "python3 -m http.server -d /nonexistent 19999")
        command = ["ip", "netns", "exec", f"{cluster.prefix}out", "python3", "-c", CLIENT]
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as client:
            rounds = [{name: publish(node, client, *MAPPINGS[name]) for name in MAPPINGS} for _ in range(ROUNDS + 1)][1:]
    figures = {}
    for index, what in enumerate(["CPU", "time until it answers"]):
        figures[f"one port: {what}, ms"] = statistics.median(one["one port"][index] for one in rounds)
        for name in list(MAPPINGS)[1:]:
            figures[f"{name}: {what}, ratio"] = statistics.median(one[name][index] / one["one port"][index] for one in rounds)
    measure.report("published-range", figures)


main()
