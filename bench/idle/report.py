"""Three nodes with ten networks. Each network has three services, with one container on each node."""
# bench/lib/measure.py has no annotations.
# mypy: allow-untyped-calls
import os
import shutil
import statistics
import sys
import time
from pathlib import Path

import measure

NETWORKS = 10
# A whole round of resyncs takes 45 s. The first one follows the set-up, and is faster.
ROUND_SECONDS = 45


def family(pid: int) -> list[int]:
    """A process and its descendants."""
    children = [int(child) for file in Path(f"/proc/{pid}/task").glob("*/children") for child in file.read_text().split()]
    return [pid, *(one for child in children for one in family(child))]


def megabytes(pids: list[int], field: str) -> float:
    """The sum of one field of the processes' status."""
    lines = [line for pid in pids for line in Path(f"/proc/{pid}/status").read_text().splitlines()]
    return sum(int(line.split()[1]) for line in lines if line.startswith(f"{field}:")) / 1024


def start_peer(cluster: measure.Cluster, name: str, command: str) -> int:
    """Runs a program in a namespace that has only a loopback interface, and returns its process id."""
    namespace = Path(cluster.container(name)).name
    cluster.shell(f"cluster_spawn {cluster.directory} {name} {namespace} {command}")
    return int(Path(f"{cluster.directory}/processes/{name}.pid").read_text().split()[0])


def fill(cluster: measure.Cluster) -> None:
    manager = cluster.nodes[0]
    for number in range(NETWORKS):
        manager.post("/v1/networks", {"name": f"net{number}"})
        for node in cluster.nodes:
            name = f"s{number}n{node.number}"
            manager.post("/v1/services", {"name": name, "network": f"net{number}", "ports": ["80"]})
            node.post("/v1/attach", {"network": f"net{number}", "netns": cluster.container(name), "service": name})


def percent_of_a_core(subjects: dict[str, list[int]]) -> dict[str, float]:
    def spent() -> dict[str, float]:
        return {name: sum(measure.spent(pid) for pid in pids) for name, pids in subjects.items()}

    before = spent()
    time.sleep(ROUND_SECONDS)
    return {name: 100 * (seconds - before[name]) / ROUND_SECONDS for name, seconds in spent().items()}


def main() -> None:
    with measure.cluster("onid", 3) as cluster:
        docker = f"{cluster.directory}/docker"
        # The mounts of 'ip netns exec' hide the cgroups.
        dockerd = f"nsenter --target {os.getpid()} --mount unshare --mount {shutil.which('dockerd')}"
        roots = {
            "Consul agent": start_peer(cluster, "consul", f"{shutil.which('consul')} agent -server -bootstrap -bind 127.0.0.1 "
                                       f"-data-dir {cluster.directory}/consul"),
            "dockerd": start_peer(cluster, "dockerd", f"{dockerd} --data-root {docker}/data --exec-root {docker}/exec "
                                  f"--pidfile {docker}.pid -H unix://{docker}.sock --storage-driver vfs"),
            "worker": cluster.nodes[1].pid,
            "manager": cluster.nodes[0].pid,
        }
        fill(cluster)
        time.sleep(ROUND_SECONDS)
        subjects = {name: family(pid) for name, pid in roots.items()}
        rounds = [percent_of_a_core(subjects) for _ in range(1 if "--quick" in sys.argv else 3)]
        figures: dict[str, float] = {}
        for name, pids in subjects.items():
            cpu = [one[name] for one in rounds]
            figures |= {
                f"{name}: CPU relative to the Consul agent": statistics.median(one[name] / one["Consul agent"] for one in rounds),
                f"{name}: % of a core, median": statistics.median(cpu),
                f"{name}: % of a core, lowest": min(cpu),
                f"{name}: % of a core, highest": max(cpu),
                f"{name}: resident MB": megabytes(pids, "VmRSS"),
                f"{name}: resident MB, without mapped files": megabytes(pids, "RssAnon"),
            }
    measure.report("idle", figures)


main()
