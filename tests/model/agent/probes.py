"""Datagrams that are sent all the time, whether or not anybody may answer them."""
import contextlib
import itertools
import select
import socket
import threading
import time
from collections import Counter, deque

from .senders import pause_after
from .server import open_socket

TARGETS_PER_ROUND = 2
# How many of the sockets that are used once stay open for their answers.
MAX_SINGLE_USE = 32


class Probes:
    """Each target in turn gets a datagram of an old flow and one of a new flow. A target is [address, port, source or None, text]."""

    def __init__(self):
        self._targets = iter(())
        self._lasting = {}
        self._single_use = deque()
        self._answers = Counter()
        self._lock = threading.Lock()
        self._thread = None

    def replace(self, targets):
        with self._lock:
            self._targets = itertools.cycle(targets)
            answers, self._answers = self._answers, Counter()
        if self._thread is None:
            self._thread = threading.Thread(target=self._run, daemon=True)
            self._thread.start()
        return answers

    def _run(self):
        while True:
            with self._lock:
                started = time.thread_time()
                for target in itertools.islice(self._targets, TARGETS_PER_ROUND):
                    # The route or the source address may be gone, and a guard refuses the host's own packets.
                    with contextlib.suppress(OSError):
                        self._send(*target)
                self._receive()
                elapsed = time.thread_time() - started
            time.sleep(2 * pause_after(elapsed))

    def _send(self, address, port, source, text):
        key = (':' in address, source)
        if key not in self._lasting:
            self._lasting[key] = _open(address, source)
        self._single_use.append(_open(address, source))
        if len(self._single_use) > MAX_SINGLE_USE:
            self._single_use.popleft().close()
        for sender in (self._lasting[key], self._single_use[-1]):
            sender.sendto(text.encode(), (address, port))

    def _receive(self):
        for sender in select.select([*self._lasting.values(), *self._single_use], [], [], 0)[0]:
            with contextlib.suppress(OSError):
                while True:
                    self._answers[sender.recv(256, socket.MSG_DONTWAIT).decode()] += 1


def _open(address, source):
    sender = open_socket(address, 'udp')
    try:
        sender.setblocking(False)
        sender.bind((source or '', 0))
    except OSError:
        sender.close()
        raise
    return sender
