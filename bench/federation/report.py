"""Three clusters of one node each. dc2 is a peer of both others."""
import statistics
import sys
import time
from pathlib import Path

from measure import cluster, inside, report, until

QUICK = "--quick" in sys.argv


def offers(importer):
    return sum(len(peer["offers"]) for peer in importer.get("/v1/peering"))


def failover(made):
    """dc2 has no server of its own. dc3 serves it, until all its packets are dropped."""
    first, home, third = made.nodes
    for node in made.nodes:
        node.cli("network", "create", "--subnet", "10.40.0.0/16", "app")
        node.cli("service", "create", "--network", "app", "--port", "80", "web")
    for node in (first, third):
        name = f"dc{node.number}"
        home.cli("peer", "add", "--name", name, node.cli("peer", "token", "create", "--name", "dc2", "--quiet"), node.address)
        server, folder = made.container(name), Path(made.directory, name)
        folder.mkdir()
        (folder / "index.html").write_text(name)
        made.spawn(server, f"busybox httpd -f -h {folder}")
        node.cli("attach", "--network", "app", "--netns", server, "--service", "web")
        node.cli("service", "export", "--to", "dc2", "web")
    until("both offer web", lambda: offers(home) == 2)
    home.cli("service", "update", "--failover", "dc3,dc1", "web")
    client, vip = made.container("client"), home.get("/v1/services/web")["vip4"]
    home.cli("attach", "--network", "app", "--netns", client)

    def answered(by):
        return until(f"{by} answers", lambda: inside(client, f"curl -s -m 0.2 http://{vip}/ || true") == by)

    answered("dc3")
    away, back = [], []
    for _ in range(3 if QUICK else 9):
        inside(third.namespace, "nft 'add table ip cut; add chain ip cut in { type filter hook input priority 0; policy drop; }'")
        away.append(answered("dc1"))
        inside(third.namespace, "nft delete table ip cut")
        back.append(answered("dc3"))
    return {"a site is cut off: seconds until the next answers, median (aim: 4)": statistics.median(away),
            "the same, most": max(away), "it is back: seconds until it answers, median": statistics.median(back)}


def change(nodes, endpoints, weight):
    """Ten weights a second on the first node: the median ms of one, and each node's per cent of a core."""
    before, began, took = [node.spent() for node in nodes], time.monotonic(), []
    for endpoint in endpoints[::100 if QUICK else 40]:
        asked = time.monotonic()
        nodes[0].patch(f"/v1/endpoints/{endpoint}", {"weight": weight})
        took.append(time.monotonic() - asked)
        time.sleep(max(0, 0.1 - took[-1]))
    return 1000 * statistics.median(took), *(100 * (node.spent() - was) / (time.monotonic() - began) for node, was in zip(nodes, before))


def exports(made):
    exporter, importer, _ = made.nodes
    names = [f"s{number}" for number in range(100)]
    exporter.all([("POST", "/v1/services", {"name": name, "network": "app", "ports": ["80"]}) for name in names])
    endpoints = made.endpoints(1, "app", names, 100)
    exporter.settle()
    alone = change([exporter, importer], endpoints, 2)
    for name in names:
        exporter.cli("service", "export", "--to", "dc2", name)
    until("all are offered", lambda: offers(importer) == 2 + len(names))
    for name in names:
        importer.cli("service", "import", f"dc1:app/{name}")
    importer.settle()
    shared = change([exporter, importer], endpoints, 3)
    rows = ["a local change, ms", "exporter, % of a core", "importer, % of a core"]
    return {"10,000 endpoints: a local change, exported / not": shared[0] / alone[0],
            **{f"{how}: {row}": value for how, values in (("not exported", alone), ("exported", shared)) for row, value in zip(rows, values)}}


with cluster("fed", 3, apart=True) as sites:
    sites.await_keys()
    report("federation", failover(sites) | exports(sites))
