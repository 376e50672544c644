"""Two networks side by side on two nodes, of which one has an egress rule."""
# bench/lib/measure.py has no annotations.
# mypy: allow-untyped-calls
import measure
from load import Load, Path

SERVER = "198.51.100.1"
# Each client's network, group and node. The first node holds the floating VIP.
CLIENTS = {"without a rule": ("plain", "other", 0), "not selected": ("pay", "other", 0), "selected, on the holder": ("pay", "billing", 0),
           "selected, on another node": ("pay", "billing", 1)}


def main() -> None:
    with measure.cluster("oneg", 2) as cluster:
        load, manager, paths = Load(cluster.directory), cluster.nodes[0], {}
        cluster.spawn(f"{cluster.prefix}out", load.server(SERVER))
        for network in ("plain", "pay"):
            manager.cli("network", "create", network)
        manager.cli("vip", "create", "--address", "192.0.2.100/24", "--vrid", "60", "--interface", "eth0", "--priority", "node1=150",
                    "--egress", "pay billing 198.51.100.0/24", "partner")
        for number, (name, (network, group, node)) in enumerate(CLIENTS.items()):
            paths[name] = Path(cluster.container(f"c{number}"), SERVER)
            cluster.nodes[node].cli("attach", "--network", network, "--group", group, "--netns", paths[name].client)
        load.wait_for(paths)
        figures = load.ratios(paths)
    measure.report("egress", figures)


main()
