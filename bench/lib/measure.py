"""What benchmarks of whole daemons share: clusters of tools/lib/cluster.sh, requests to a node's socket, and the CPU clock of its daemon."""
import concurrent.futures
import contextlib
import http.client
import json
import os
import secrets
import select
import shlex
import socket
import statistics
import subprocess
import sys
import threading
import time

RUNS = "/run/overlaynet-clusters"


def report(benchmark: str, figures: dict[str, float]) -> None:
    """Prints figures by their names."""
    if "--json" in sys.argv:
        print(json.dumps({"benchmark": benchmark, **figures}))
        return
    for name, value in figures.items():
        print(f"{name:70} {value:9.2f}")


def until(what, condition, patience=120):
    """Seconds until the condition holds."""
    began = time.monotonic()
    while not condition():
        if time.monotonic() - began > patience:
            raise RuntimeError(f"not within {patience} s: {what}")
        time.sleep(0.05)
    return time.monotonic() - began


def spent(pid):
    """CPU seconds that a process has used: the kernel's clock of it (CPUCLOCK_SCHED)."""
    return time.clock_gettime((~pid << 3) | 2)


def inside(namespace, command):
    """What a shell's command prints in a network namespace, given by its path."""
    return subprocess.check_output(["nsenter", f"--net={namespace}", "bash", "-ec", command], text=True).strip()


class Table:
    """One table: rows by name, a value for each size."""

    def __init__(self, title, what, sizes):
        self.title, self.what, self.sizes, self.rows = title, what, sizes, {}

    def add(self, name, size, value, aim=None):
        self.rows.setdefault(name, {"values": {}, "aim": aim})["values"][size] = round(value, 3)


class _Connection(http.client.HTTPConnection):
    def __init__(self, path):
        super().__init__("localhost", timeout=120)
        self._path = path

    def connect(self):
        self.sock = socket.socket(socket.AF_UNIX)
        self.sock.settimeout(self.timeout)
        self.sock.connect(self._path)


class Node:
    """A daemon of a cluster."""

    def __init__(self, cluster, number):
        self.cluster, self.number = cluster, number
        self.namespace, self.address = f"/run/netns/{cluster.prefix}n{number}", f"192.0.2.{number}"
        self._local = threading.local()

    def request(self, method, path, body=None):
        if not hasattr(self._local, "connection"):
            self._local.connection = _Connection(f"{self.cluster.directory}/nodes/{self.number}/api.sock")
        connection = self._local.connection
        # Readable between requests: the daemon has closed it, as it does with idle ones.
        if connection.sock and select.select([connection.sock], [], [], 0)[0]:
            connection.close()
        text = body if body is None or isinstance(body, str) else json.dumps(body)
        connection.request(method, path, text, {} if text is None else {"Content-Type": "application/json"})
        answer = connection.getresponse()
        content = answer.read()
        if answer.status >= 300:
            raise RuntimeError(f"{method} {path}: {answer.status} {content[:400]}")
        return json.loads(content) if "json" in answer.getheader("Content-Type", "") else content

    def get(self, path):
        return self.request("GET", path)

    def post(self, path, body):
        return self.request("POST", path, body)

    def patch(self, path: str, body: object) -> object:
        return self.request("PATCH", path, body)

    def weights(self, endpoint):
        """Five changes of an endpoint's weight, for cost()."""
        return [lambda weight=weight: self.patch(f"/v1/endpoints/{endpoint}", {"weight": weight}) for weight in (2, 3, 4, 5, 6)]

    def all(self, requests, workers=8):
        """Many requests, several at a time; the answers in their order."""
        with concurrent.futures.ThreadPoolExecutor(workers) as pool:
            return list(pool.map(lambda request: self.request(*request), requests))

    @property
    def pid(self):
        with open(f"{self.cluster.directory}/nodes/{self.number}/daemon.pid") as file:
            return int(file.read())

    def spent(self) -> float:
        return spent(self.pid)

    def cli(self, *words):
        return self.cluster.shell(f"cluster_cli {self.cluster.directory} {self.number} {shlex.join(words)}")

    def settle(self, timeout: float = 120) -> None:
        """Waits until the node has applied all that the registry has."""
        deadline = time.monotonic() + timeout
        while True:
            status = self.get("/v1/status")
            if status["appliedRevision"] >= status["registryRevision"]:
                return
            if time.monotonic() > deadline:
                raise RuntimeError(f"node {self.number} has not applied the registry in {timeout} s")
            time.sleep(0.1)

    def restart(self):
        self.cluster.shell(f"cluster_stop {self.cluster.directory} {self.number}; cluster_start {self.cluster.directory} {self.number}")
        self._local = threading.local()

    def rest(self, seconds):
        """Per cent of a core at rest."""
        before, began = self.spent(), time.monotonic()
        time.sleep(seconds)
        return 100 * (self.spent() - before) / (time.monotonic() - began)

    def cost(self, actions, idle, pause=0.4):
        """Milliseconds of CPU of one action, with what it leads to afterwards and without what the daemon uses at rest. The median."""
        costs = []
        for action in actions:
            before, began = self.spent(), time.monotonic()
            action()
            time.sleep(pause)
            costs.append(1000 * (self.spent() - before - idle / 100 * (time.monotonic() - began)))
        return max(0, statistics.median(costs))


class Cluster:
    """Nodes made of namespaces; node 1 is the manager. With apart, each is a cluster of its own: dc1, dc2, ..."""

    def __init__(self, name, nodes, apart):
        self.prefix = f"{name}{os.getpid()}"
        self.directory = f"{RUNS}/{self.prefix}"
        os.makedirs(RUNS, exist_ok=True)
        self.shell(f"cluster_up {self.directory} {self.prefix} {nodes} --owner {os.getpid()}")
        self.nodes = [Node(self, node) for node in range(1, nodes + 1)]
        for node in self.nodes:
            if apart:
                with open(f"{self.directory}/nodes/{node.number}/config.yaml", "a") as file:
                    file.write(f"node.dc: dc{node.number}\ntunnel.userspace: true\n")
            self.shell(f"cluster_start {self.directory} {node.number}")
            if apart:
                node.cli("init")
        if not apart:
            self.shell(f"cluster_form {self.directory}")
        self.ids = {node["name"]: node["id"] for node in self.nodes[0].get("/v1/nodes")}

    def shell(self, command):
        done = subprocess.run(["bash", "-c", f". tools/lib/cluster.sh; {command}"], capture_output=True, text=True)
        if done.returncode:
            raise RuntimeError(f"{command}: {done.stderr[-600:]}{done.stdout[-300:]}")
        return done.stdout.strip()

    def spawn(self, namespace, command):
        """A program that ends with the cluster."""
        self.shell(f"cluster_spawn {self.directory} {secrets.token_hex(4)} {os.path.basename(namespace)} {command}")

    def await_keys(self):
        until("every node has a tunnel key", lambda: all(one.get("tunnel") for node in self.nodes for one in node.get("/v1/nodes")))

    def container(self, name):
        """A namespace without a program. Its path."""
        self.shell(f"cluster_container {self.directory} {name}")
        return f"/run/netns/{self.prefix}{name}"

    def endpoints(self, node, network, services, each):
        """Healthy endpoints without a namespace on another node, some for each service."""
        made = self.nodes[0].all([("POST", "/v1/endpoints", {
            "id": secrets.token_hex(8), "name": f"{service}-{number}", "nodeId": self.ids[f"node{node}"], "network": network, "service": service,
        }) for service in services for number in range(each)])
        self.nodes[0].all([("PATCH", f"/v1/endpoints/{endpoint['id']}", {"state": "healthy"}) for endpoint in made])
        return [endpoint["id"] for endpoint in made]


@contextlib.contextmanager
def cluster(name, nodes, apart=False):
    made = Cluster(name, nodes, apart)
    try:
        yield made
    finally:
        made.shell(f"cluster_down {made.directory}")
