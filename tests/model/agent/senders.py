"""UDP clients that send from one socket for as long as they live, as a syslog or statsd client does."""
import contextlib
import select
import socket
import threading
import time

from .server import open_socket

MIN_PAUSE = 0.1
# Well below the time that a check waits for an answer.
MAX_PAUSE = 1
# A dozen agents and the daemons may share one slow processor, and a datagram costs its server as much as its sender.
PAUSE_PER_SECOND_OF_SENDING = 30


def pause_after(round_seconds):
    """Slows the senders where sending is expensive. At a fixed rate they would starve the servers, and other checks would time out."""
    return min(max(MIN_PAUSE, round_seconds * PAUSE_PER_SECOND_OF_SENDING), MAX_PAUSE)


def _receive(sender):
    # A socket is also readable when it has an error, or a datagram with a bad checksum.
    try:
        return sender.recv(256).decode()
    except OSError:
        return None


class Senders:
    """One thread sends a datagram from every socket in each round, whether or not anybody answers."""

    def __init__(self):
        self._senders = {}
        self._lock = threading.Lock()
        threading.Thread(target=self._send, daemon=True).start()

    def start(self, handle, address, port):
        sender = open_socket(address, 'udp')
        sender.setblocking(False)
        # Answers are read only during a check. The smallest buffer leaves few old ones to discard.
        sender.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 0)
        with self._lock:
            self._senders[handle] = sender, (address, port)

    def stop(self, handle):
        with self._lock:
            self._senders.pop(handle)[0].close()

    def next_answer(self, handle, timeout):
        """The first answer that arrives from now on, or None."""
        sender, _ = self._senders[handle]
        deadline = time.monotonic() + timeout
        readable = select.poll()
        readable.register(sender, select.POLLIN)
        while readable.poll(0):
            _receive(sender)
        while readable.poll(max(0, deadline - time.monotonic()) * 1000):
            if answer := _receive(sender):
                return answer
        return None

    def _send(self):
        while True:
            with self._lock:
                started = time.monotonic()
                for sender, destination in self._senders.values():
                    with contextlib.suppress(OSError):
                        sender.sendto(b'\n', destination)
                elapsed = time.monotonic() - started
            time.sleep(pause_after(elapsed))
