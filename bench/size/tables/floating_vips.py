"""What a node spends by the floating VIPs that it holds."""
# bench/lib/measure.py has no annotations.
# mypy: allow-untyped-calls
import time
from collections.abc import Iterator
from functools import partial

from measure import Node, Table, cluster, until

# One start is lost in the variation of the idle use, so a series is measured as a whole.
STARTS = 20
PAUSE = 0.3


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
            have = size + STARTS
            series = node.cost([partial(start, manager, range(size, have))], idle, pause=1)
            table.add("a floating VIP starts, CPU ms", size, series / STARTS)
    yield table


def start(manager: Node, numbers: range) -> None:
    for number in numbers:
        create(manager, number)
        time.sleep(PAUSE)


def create(manager: Node, number: int) -> None:
    manager.post("/v1/vips", {
        "name": f"v{number}", "interface": "eth0", "vrid": number + 1, "addresses": [f"192.0.2.{number + 10}/24"],
        "priorities": ["node2=150"],
    })


def held(node: Node) -> int:
    return sum(holder.get("nodeId") is not None for holder in node.get("/v1/vip-holders"))
