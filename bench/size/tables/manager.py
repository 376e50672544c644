"""What a manager spends by the objects in its registry, and a node by the endpoints of one service."""
import time

from measure import Table, cluster


def tables(quick):
    yield endpoints([10, 100, 1000])
    yield registry([1000, 3000, 10000] if quick else [1000, 10000, 50000], 6 if quick else 12)


def endpoints(sizes):
    table = Table("Endpoints of one service, on another node", "endpoints", sizes)
    with cluster("sze", 2) as made:
        manager, node = made.nodes
        for size in sizes:
            name = f"n{size}"
            manager.post("/v1/networks", {"name": name, "subnet": f"10.{40 + sizes.index(size)}.0.0/16"})
            manager.post("/v1/services", {"name": "web", "network": name, "ports": ["80"]})
            endpoint = made.endpoints(1, name, ["web"], size)[0]
            node.post("/v1/attach", {"network": name, "netns": made.container(name)})
            table.add("weight of one, CPU ms", size, node.cost(manager.weights(endpoint), 0))
    return table


def registry(sizes, rest):
    table = Table("Registry: a tenth services, the rest endpoints of another node", "objects", sizes)
    with cluster("szr", 2) as made:
        manager = made.nodes[0]
        for network in range(10):
            manager.post("/v1/networks", {"name": f"n{network}", "subnet": f"10.{40 + network}.0.0/16"})
        have = 0
        for size in sizes:
            for network in range(10):
                new = [f"s{number}" for number in range(have // 100, size // 100)]
                manager.all([("POST", "/v1/services", {"name": name, "network": f"n{network}", "ports": ["80"]}) for name in new])
                endpoint = made.endpoints(2, f"n{network}", new, 9)[0]
            have = size
            manager.settle()
            # The snapshot is saved some seconds after the last change.
            time.sleep(1 + size / 5000)
            idle = manager.rest(rest)
            table.add("at rest, % of a core", size, idle, "3")
            table.add("/metrics, CPU ms", size, manager.cost([lambda: manager.get("/metrics")] * 3, idle))
            table.add("backup, CPU ms", size, manager.cost([lambda: made.shell(f"cluster_cli {made.directory} 1 backup")], idle))
            table.add("one change, CPU ms", size, manager.cost(manager.weights(endpoint), idle))
            manager.restart()
            made.shell(f"for _ in $(seq 600); do cluster_cli {made.directory} 1 token ls && exit; sleep 0.1; done; exit 1")
            table.add("start, CPU ms", size, 1000 * manager.spent())
    return table
