"""Inputs of a given size. Each is a command, which gets the file "input" as its last argument, and the files by name."""
import json
from string import Template

Case = tuple[str, dict[str, str]]
COMPOSE, KEEPALIVED = "import compose -p shop", "import keepalived --firewall /dev/null"


def each(count: int, text: str) -> str:
    """Repeats a text with its number ($n), the one before ($before), a port, and the number as two octets ($ip)."""
    return "".join(Template(text).safe_substitute(n=n, before=n - 1, port=10000 + n, ip=f"{n // 250}.{n % 250 + 1}")
                   for n in range(1, count + 1))


def readers(count: int) -> dict[str, Case]:
    def one(command: str, head: str, item: str, tail: str = "") -> Case:
        return command, {"input": head + each(count, item) + tail}

    service = {"ID": "i$n", "Spec": {"Name": "s$n", "TaskTemplate": {"Networks": [{"Target": "n$n"}, {"Target": "n1", "Aliases": ["a$n"]}]},
                                     "EndpointSpec": {"Ports": [{"TargetPort": 80, "PublishedPort": "$port"}]}}}
    network = {"Name": "net$n", "Id": "n$n", "Driver": "overlay", "IPAM": {"Config": [{"Subnet": "10.$ip.0/24"}]}}
    numbers = range(1, count + 1)
    return {
        "Compose, services": one(COMPOSE, "services:\n", "  s$n: {ports: ['$port:80'], healthcheck: {test: nc s$before 80}}\n"),
        "Compose, networks": one(COMPOSE, "", "---\nservices: {s$n: {networks: [n$n]}, proxy: {networks: [n$n]}}\n"
                                              "networks: {n$n: {ipam: {config: [subnet: 10.$ip.0/24]}}}\n"),
        "Compose, extends": one(COMPOSE, "services:\n  s0: {expose: [80]}\n", "  s$n: {extends: {file: input, service: s$before}}\n"),
        "Compose, includes and .env": (COMPOSE, {
            "input": "include:\n" + each(count, "  - $n.yaml\n"), ".env": each(count, "P$n=$port\n"),
            **{f"{n}.yaml": f"services:\n  s{n}:\n    expose: [$P{n}]\n" for n in numbers}}),
        "Compose, one list of hosts": one(COMPOSE, "services:\n  a:\n    environment:\n      NO_PROXY: ", "host$n.example,"),
        "Swarm": one("import swarm", "", json.dumps([network, service], indent=4)),
        "Consul, HCL": one("import consul --address 192.0.2.31", "",
                           'service {\n name = "s$n"\n port = 80\n check { tcp = "localhost:80" notes = <<E\ntext\nE\n}\n}\n'),
        "Consul, JSON": one("import consul", '{"services": [', '{"name": "web", "id": "w$n", "address": "10.1.$ip", "port": 80},', "]}"),
        "keepalived, instances of two hosts": one(
            f"{KEEPALIVED} other=input", "",
            "vrrp_script c$n { script /bin/true }\nvrrp_sync_group g$n { group { VI_$n } }\nvrrp_instance VI_$n {\n interface eth$n\n"
            " virtual_router_id 1\n virtual_ipaddress { 10.1.$ip }\n track_script { c$n }\n}\n"
            "virtual_server 10.1.$ip 80 { real_server 10.2.$ip 80 }\n"),
        "keepalived, real servers": one(KEEPALIVED, "virtual_server 10.1.0.1 80 {\n", "real_server 10.2.$ip 80 { TCP_CHECK }\n", "}"),
        "keepalived, includes": (KEEPALIVED, {
            "input": "include *.conf", **{f"{n}.conf": f"virtual_server 10.1.0.1 {n} {{ real_server 10.2.0.1 80 }}" for n in numbers}}),
        "keepalived, a firewall rule for each server": ("import keepalived --firewall rules", {
            "input": each(count, "virtual_server 10.1.$ip 80 { real_server 10.2.$ip 80 }\n"),
            "rules": "*filter\n:INPUT DROP\n" + each(count, "-A INPUT -s 10.3.$ip -d 10.1.$ip -p tcp --dport 80 -j ACCEPT\n") + "COMMIT"}),
        "keepalived, a blocklist and as many servers": ("import keepalived --firewall rules", {
            "input": each(count, "virtual_server 10.1.$ip 80 { real_server 10.2.$ip 80 }\n"),
            "rules": "*filter\n:INPUT DROP\n" + each(count, "-A INPUT -s 10.$ip.9 -j DROP\n")
                     + "-A INPUT -s 192.0.2.0/24 -j ACCEPT\nCOMMIT"}),
        "daemon configuration": one("config check", "dns:\n  domains:\n", "    - d$n.example=10.1.$ip\n"),
    }


def cluster_files(count: int) -> dict[str, str]:
    head = "name: big\nnetworks:\n  big: {subnet: 10.64.0.0/16}\nservices:\n"
    return {
        "services": head + each(count, "  s$n: {network: big, ports: ['80'], aliases: [a$n]}\n"),
        "published services": head + each(count, "  s$n: {network: big, ports: ['$port:80']}\n"),
        "external backends": head + each(count, "  s$n: {network: big, ports: ['80'], backends: ['10.2.$ip:80']}\n"),
        "floating VIPs of other nodes": head + "  s: {network: big}\nvips:\n" + each(
            count, "  v$n: {addresses: [10.3.$ip/16], interface: vlan$n, vrid: 1, node-labels: [edge=yes], service: s, ports: [80-89]}\n"),
        "floating VIPs of the manager": "name: big\nvips:\n" + each(
            count, "  v$n: {addresses: [10.3.$ip/16], interface: vlan$n, vrid: 1, mode: vrrp}\n"),
        "services behind one floating VIP": head + each(count, "  s$n: {network: big, ports: ['$port']}\n")
        + "vips:\n  v: {addresses: [10.3.0.1/16], interface: eth0, vrid: 1, node-labels: [edge=yes], ports: ["
        + each(count, "$port@s$n, ") + "]}\n",
        "networks": "name: big\nnetworks:\n" + each(count, "  n$n: {subnet: 10.$ip.0/24}\n"),
    }


def oversized() -> dict[str, Case]:
    return {
        "size": ("import swarm", {"input": " " * (65 << 20)}),
        "lines": ("apply -f", {"input": each(600_000, "k$n: [a]\n")}),
        "objects": ("apply -f", {"input": cluster_files(100_000)["services"]}),
        "nesting": (COMPOSE, {"input": "[" * 1_000_000}),
        "nesting after 9 MB": (COMPOSE, {"input": "services:\n" + each(400_000, "  s$n:\n    image: x\n") + "x: " + "[" * 70}),
        "aliases": (COMPOSE, {"input": "x-0: &a0 a\n" + each(30, "x-$n: &a$n [*a$before, *a$before]\n")}),
        "variables": (COMPOSE, {"input": "", ".env": "A=a\n" + "A=$A$A\n" * 60}),
        "extends": (COMPOSE, {"input": "services:\n  s0: {}\n" + each(3000, "  s$n: {extends: s$before, labels: {l$n: a}}\n")}),
        "includes": (COMPOSE, {"input": "include: ['30']", "0": "", **{f"{n + 1}": f"include: ['{n}', '{n}']" for n in range(30)}}),
        "sequences": (KEEPALIVED, {"input": "~SEQ(A, 999) ~SEQ(B, 999) ~SEQ(C, 999) line ${C}"}),
    }
