#!/usr/bin/env python3
"""Many backends in one process, each answering with its own address and port, over HTTP, HTTPS and UDP.

  real_servers.py serve PEM ADDRESS:PORT...      PEM: a file with key and certificate
  real_servers.py ask tcp|udp ADDRESS:PORT...    prints who answered each
"""
import contextlib
import select
import socket
import ssl
import sys

KINDS = {"tcp": socket.SOCK_STREAM, "udp": socket.SOCK_DGRAM}
TLS_HANDSHAKE = b"\x16"


def socket_for(place, kind):
    host, _, port = place.rpartition(":")
    made = socket.socket(socket.AF_INET6 if ":" in host else socket.AF_INET, kind)
    made.settimeout(5)
    return made, (host.strip("[]"), int(port))


def serve(pem, places):
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(pem)
    answers = {}
    for place in places:
        for kind in KINDS.values():
            server, address = socket_for(place, kind)
            server.bind(address)
            if kind == socket.SOCK_STREAM:
                server.listen()
            answers[server] = f"HTTP/1.0 200 OK\r\n\r\n{place}".encode()
    print("running", flush=True)
    while True:
        for server in select.select(answers, [], [])[0]:
            # Health checks reset their connections.
            with contextlib.suppress(OSError):
                if server.type == socket.SOCK_DGRAM:
                    server.sendto(answers[server], server.recvfrom(1500)[1])
                    continue
                client = server.accept()[0]
                client.settimeout(5)
                if client.recv(1, socket.MSG_PEEK) == TLS_HANDSHAKE:
                    client = tls.wrap_socket(client, server_side=True)
                with client:
                    client.recv(4096)
                    client.sendall(answers[server])


def ask(kind, places):
    for place in places:
        client, address = socket_for(place, kind)
        client.connect(address)
        client.send(b"GET / HTTP/1.0\r\n\r\n")
        print(client.recv(1500).split()[-1].decode())


if sys.argv[1] == "serve":
    serve(sys.argv[2], sys.argv[3:])
else:
    ask(KINDS[sys.argv[2]], sys.argv[3:])
