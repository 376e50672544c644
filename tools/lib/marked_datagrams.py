#!/usr/bin/env python3
"""Datagrams with a text that a capture can look for, and a count of those that are lost.

  marked_datagrams.py serve            sends back what comes to UDP 7
  marked_datagrams.py send ADDRESS     one each 10 ms until interrupted, or for an hour; then prints "sent N lost N"
  marked_datagrams.py once ADDRESS N   one of N bytes; exit code 0 if it comes back within a second
"""
import select
import signal
import socket
import sys
import time

MARK, PORT = b"readable-payload", 7


def serve():
    server = socket.socket(socket.AF_INET6, socket.SOCK_DGRAM)
    server.bind(("::", PORT))
    print("running", flush=True)
    while True:
        server.sendto(*server.recvfrom(65535))


def send(client, address):
    interrupted, waiting, sent = [], set(), 0
    signal.signal(signal.SIGINT, lambda *_: interrupted.append(True))
    print("running", flush=True)
    while not interrupted and sent < 360_000:
        sent += 1
        waiting.add(datagram := b"%s %d" % (MARK, sent))
        client.sendto(datagram, address)
        time.sleep(0.01)
        while select.select([client], [], [], 0)[0]:
            waiting.discard(client.recv(100))
    while waiting and select.select([client], [], [], 3)[0]:
        waiting.discard(client.recv(100))
    print(f"sent {sent} lost {len(waiting)}")


def once(client, address, size):
    client.sendto(datagram := MARK.ljust(size), address)
    sys.exit(0 if select.select([client], [], [], 1)[0] and client.recv(65535) == datagram else 1)


if sys.argv[1] == "serve":
    serve()
target = (sys.argv[2], PORT)
sender = socket.socket(socket.AF_INET6 if ":" in target[0] else socket.AF_INET, socket.SOCK_DGRAM)
if sys.argv[1] == "send":
    send(sender, target)
else:
    once(sender, target, int(sys.argv[3]))
