"""Three networks side by side on two nodes."""
import os
import re
import signal
import subprocess

import measure
from load import Load, Path

# By network: the published port, and the service's options. The first becomes the data path of release 0.3.
NETWORKS = {"earlier": (8080, []), "masqueraded": (8081, []), "kept": (8082, ["--keep-client-address"])}


def remove_return_path(namespace: str) -> None:
    """Also removes the rule that 0.4 has added to the forward chain."""
    shell = ["ip", "netns", "exec", namespace, "sh", "-ec"]
    rules = subprocess.check_output([*shell, "nft -a list chain inet overlaynet-egress forward"], text=True)
    first = re.findall(r"stays in the network.*# handle (\d+)", rules)[0]
    subprocess.run([*shell, "nft delete table inet overlaynet-return; nft delete table netdev overlaynet-return; ip rule del pref 90;"
                    f" nft delete rule inet overlaynet-egress forward handle {first}"], check=True)


def main() -> None:
    with measure.cluster("onca", 2) as cluster:
        load, (entry, holder) = Load(cluster.directory), cluster.nodes
        for name, (port, options) in NETWORKS.items():
            entry.cli("network", "create", name)
            entry.cli("service", "create", "--network", name, "--port", f"{port}:80", *options, name)
            backend = cluster.container(name)
            holder.cli("attach", "--network", name, "--service", name, "--netns", backend, "--name", f"{name}1")
            cluster.spawn(backend, load.server())
        paths = {name: Path(f"/run/netns/{cluster.prefix}out", "192.0.2.1", port) for name, (port, _) in NETWORKS.items()}
        load.wait_for(paths)
        try:
            for node in cluster.nodes:
                os.kill(node.pid, signal.SIGSTOP)
            for node_id in cluster.ids.values():
                remove_return_path(f"on-{node_id[:6]}-earlier")
            figures = load.ratios(paths)
        finally:
            for node in cluster.nodes:
                os.kill(node.pid, signal.SIGCONT)
    measure.report("client-address", figures)


main()
