#!/usr/bin/python3 -S
"""A backend: answers each HTTP GET request with its own name and the client's address, and prints that line too.

usage: echo_server.py NAME PORT ADDRESS...     bound to these addresses only, as a careful server would be

It does not use http.server, which needs several times the CPU time to start and to answer.
"""
import os
import socket
import sys
import threading

HEAD = b"HTTP/1.1 200 OK\r\nContent-Type: text/plain\r\nContent-Length: %d\r\n\r\n"
REFUSAL = b"HTTP/1.1 501 Not Implemented\r\nConnection: close\r\nContent-Length: 0\r\n\r\n"


def answer(connection: socket.socket, body: bytes) -> None:
    with connection, connection.makefile("rb") as lines:
        try:
            while request := lines.readline().split():
                if len(request) != 3 or request[0] != b"GET":
                    connection.sendall(REFUSAL)
                    return
                keep_alive = request[2] == b"HTTP/1.1"
                while header := lines.readline().strip().lower():
                    if header.startswith(b"connection:"):
                        keep_alive = b"close" not in header
                connection.sendall(HEAD % len(body) + body)
                # One write: print() makes two, and the lines of several threads would mix.
                os.write(sys.stdout.fileno(), body)
                if not keep_alive:
                    return
        except ConnectionError:
            # TCP health checks end with a reset.
            pass


def serve(listener: socket.socket, name: str) -> None:
    while True:
        connection, client = listener.accept()
        threading.Thread(target=answer, args=(connection, f"{name} {client[0]}\n".encode()), daemon=True).start()


def listen(address: str, port: int) -> socket.socket:
    listener = socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET)
    listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    listener.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    listener.bind((address, port))
    listener.listen(1024)
    return listener


def main() -> None:
    if len(sys.argv) < 4:
        sys.exit(__doc__)
    name, port, addresses = sys.argv[1], int(sys.argv[2]), sys.argv[3:]
    threads = [threading.Thread(target=serve, args=(listen(address, port), name)) for address in addresses]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()


main()
