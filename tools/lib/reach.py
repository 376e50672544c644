#!/usr/bin/env python3
"""Finds out what gets through a firewall, also in one direction only.

  reach.py serve PORT...   prints each line that arrives by TCP or UDP, over IPv4 or IPv6
  reach.py send PROBE...   sends all probes at once, each a single time. A probe is one of
      TAG,port,ADDRESS,PORT                       TAG by UDP and by TCP
      TAG,from,SOURCE,ADDRESS,PORT                TAG by UDP from any source address
      TAG,vxlan,SOURCE,NODE,VNI,MAC,ADDRESS,PORT  TAG by UDP inside VXLAN; an empty SOURCE is this host's own
"""
import contextlib
import os
import socket
import struct
import sys
import threading
from collections.abc import Callable

CONNECT_TIMEOUT, VXLAN_PORT = 2.5, 4789


def family(address: str) -> socket.AddressFamily:
    return socket.AF_INET6 if ':' in address else socket.AF_INET


def serve_udp(server: socket.socket) -> None:
    while True:
        os.write(1, server.recv(200) + b'\n')


def serve_tcp(server: socket.socket) -> None:
    while True:
        connection, _ = server.accept()
        with connection, contextlib.suppress(OSError):
            connection.settimeout(CONNECT_TIMEOUT)
            os.write(1, connection.recv(200) + b'\n')


def serve(ports: list[str]) -> None:
    for port in map(int, ports):
        udp = socket.socket(socket.AF_INET6, socket.SOCK_DGRAM)
        udp.bind(('::', port))
        tcp = socket.create_server(('::', port), family=socket.AF_INET6, dualstack_ipv6=True, backlog=256)
        threading.Thread(target=serve_udp, args=(udp,)).start()
        threading.Thread(target=serve_tcp, args=(tcp,)).start()
    print('running', flush=True)


def send_from(tag: bytes, source: str, address: str, port: str | int) -> None:
    with socket.socket(family(address), socket.SOCK_DGRAM) as client:
        if source:
            client.setsockopt(socket.SOL_IP, socket.IP_TRANSPARENT, 1)
            client.bind((source, 0))
        client.sendto(tag, (address, int(port)))


def send_port(tag: bytes, address: str, port: str) -> None:
    with contextlib.suppress(OSError):
        send_from(tag, '', address, port)
    with socket.create_connection((address, int(port)), CONNECT_TIMEOUT) as client:
        client.sendall(tag)


def send_vxlan(tag: bytes, source: str, node: str, vni: str, mac: str, address: str, port: str) -> None:
    udp = struct.pack('!4H', 9, int(port), 8 + len(tag), 0) + tag
    destination = socket.inet_aton(address)
    header = struct.pack('!2B3H2BH', 0x45, 0, 20 + len(udp), 0, 0, 64, socket.IPPROTO_UDP, 0) + destination[:3] + b'\xfa' + destination
    checksum = 0xffff - sum(struct.unpack('!10H', header)) % 0xffff
    frame = bytes.fromhex(mac.replace(':', '') + '0200000000fa0800') + header[:10] + struct.pack('!H', checksum) + header[12:] + udp
    send_from(struct.pack('!2I', 0x08000000, int(vni) << 8) + frame, source, node, VXLAN_PORT)


def send(probe: str) -> None:
    tag, kind, *arguments = probe.split(',')
    senders: dict[str, Callable[..., None]] = {'port': send_port, 'from': send_from, 'vxlan': send_vxlan}
    # Refused, unreachable or timed out: the server then prints nothing.
    with contextlib.suppress(OSError):
        senders[kind](tag.encode(), *arguments)


if sys.argv[1:2] == ['serve']:
    serve(sys.argv[2:])
elif sys.argv[1:2] == ['send']:
    for one in sys.argv[2:]:
        threading.Thread(target=send, args=(one,)).start()
else:
    sys.exit(__doc__)
