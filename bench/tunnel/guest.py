"""Makes the ways between two nodes, and sends one TCP stream whenever host.py says so. Arguments: the shared folder, the turns."""
import json
import secrets
import sys
from pathlib import Path

from measure import cluster, inside, until


def ours(made, network, number, *options):
    made.nodes[0].cli("network", "create", "--subnet", f"10.{number}.0.0/24", *options, network)
    ends = [made.container(f"{network}{node.number}") for node in made.nodes]
    for node, end in zip(made.nodes, ends):
        node.cli("attach", "--network", network, "--netns", end, "--ip", f"10.{number}.0.1{node.number}")
    return *ends, f"10.{number}.0.12"


def wireguard(made):
    keys = {node: inside(node.namespace, "wg genkey") for node in made.nodes}
    for node, other in (made.nodes, made.nodes[::-1]):
        inside(node.namespace, f"""
            ip link add wg0 mtu 1440 type wireguard
            umask 077; echo {keys[node]} >{made.directory}/key
            wg set wg0 listen-port 51820 private-key {made.directory}/key \\
                peer $(echo {keys[other]} | wg pubkey) endpoint {other.address}:51820 allowed-ips fd99::{other.number}
            ip address add fd99::{node.number}/64 dev wg0; ip link set wg0 up""")
    return *(node.namespace for node in made.nodes), "fd99::2"


def esp(made, port):
    """As Swarm has it: AES-GCM in transport mode around the VXLAN port."""
    for node, other in (made.nodes, made.nodes[::-1]):
        pair, key = f"src {node.address} dst {other.address}", secrets.token_hex(20)
        for end, direction in ((node, "out"), (other, "in")):
            inside(end.namespace, f"""
                ip xfrm state add {pair} proto esp spi 0x70{node.number} mode transport aead 'rfc4106(gcm(aes))' 0x{key} 128
                ip xfrm policy add {pair} proto udp dport {port} dir {direction} tmpl proto esp mode transport""")


def vxlan(made, number, port, mtu, underlay):
    """The least there can be: the device is in the container itself, without a bridge."""
    ends = [made.container(f"v{number}{node.number}") for node in made.nodes]
    for node, end in zip(made.nodes, ends):
        inside(node.namespace, f"ip link add vx netns {Path(end).name} mtu {mtu} type vxlan id {number} dstport {port} "
                               f"local {underlay}{node.number} remote {underlay}{3 - node.number} udp6zerocsumtx udp6zerocsumrx")
        inside(end, f"ip address add 10.{number}.0.{node.number}/24 dev vx; ip link set vx up")
    return *ends, f"10.{number}.0.2"


def main():
    share, *turns = sys.argv[1:]
    with cluster("tun", 2) as made:
        made.await_keys()
        esp(made, 4801)
        ways = {"ours": ours(made, "secret", 1, "--encrypted"), "ours, not encrypted": ours(made, "clear", 2),
                "WireGuard without VXLAN": wireguard(made), "VXLAN in bare WireGuard": vxlan(made, 3, 4800, 1370, "fd99::"),
                "VXLAN in ESP": vxlan(made, 4, 4801, 1410, "192.0.2.")}
        for client, server, address in ways.values():
            made.spawn(server, "iperf3 -s")
            until(address, lambda: "receiver" in inside(client, f"iperf3 -c {address} -n 1M --connect-timeout 2000 2>&1 || true"))
        Path(share, "ready").write_text("ready")
        for number, way in enumerate(turns):
            until("the host's word", Path(share, f"go{number}").exists)
            client, _, address = ways[way]
            got = json.loads(inside(client, f"iperf3 -J -c {address} -n 60M"))["end"]["sum_received"]
            Path(share, f"done{number}").write_text(f"{got['bytes']} {got['seconds']}")


main()
