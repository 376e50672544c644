"""What a node spends by the floating VIPs that it holds."""
# bench/lib/measure.py has no annotations.
# mypy: allow-untyped-calls
from collections.abc import Iterator
from functools import partial

from measure import Node, Table, cluster, until

SAMPLES = 5


def tables(quick: bool) -> Iterator[Table]:
    sizes = [10, 30, 90] if quick else [20, 60, 200]
    table = Table("Fenced floating VIPs that a node holds", "floating VIPs", sizes)
    with cluster("szf", 2) as made:
        manager, node = made.nodes
        have = 0
        for size in sizes:
            for number in range(have, size):
                create(manager, number)
            until("the node holds all", lambda: held(node) == size)
            idle = node.rest(6 if quick else 20)
            table.add("at rest, % of a core", size, idle)
            have = size + SAMPLES
            starts = [partial(create, manager, number) for number in range(size, have)]
            table.add("a floating VIP starts, CPU ms", size, node.cost(starts, idle, pause=1))
    yield table


def create(manager: Node, number: int) -> None:
    manager.post("/v1/vips", {
        "name": f"v{number}", "interface": "eth0", "vrid": number + 1, "addresses": [f"192.0.2.{number + 10}/24"],
        "priorities": ["node2=150"],
    })


def held(node: Node) -> int:
    return sum(holder.get("nodeId") is not None for holder in node.get("/v1/vip-holders"))
