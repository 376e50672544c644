"""The client side of an agent. An outcome is a server's answer, or a text that starts with '!' and says why there was none."""
import contextlib
import errno
import itertools
import os
import socket
import struct
from collections import Counter

from . import dnswire
from .probes import Probes
from .senders import Senders
from .server import open_socket

# Below the kernel's ephemeral ports.
SOURCE_PORTS = range(10000, 32000)
BROADCAST_PORT = 7000


def _failure(error):
    return '!timeout' if isinstance(error, TimeoutError) else f'!{errno.errorcode.get(error.errno, error)}'


def _exchange(connection, size=1, text=''):
    try:
        connection.sendall(f'{text}\n'.encode().rjust(size))
        return connection.recv(256).decode() or '!closed'
    except OSError as error:
        return _failure(error)


class Client:
    def __init__(self):
        self._connections = {}
        self._broadcasts = None
        self._senders = Senders()
        self._probes = Probes()
        self._counter = itertools.count(os.getpid() * 997)

    def _next_port(self):
        return SOURCE_PORTS[next(self._counter) % len(SOURCE_PORTS)]

    def _connect(self, address, port, protocol, timeout, shared_port=None):
        connection = open_socket(address, protocol)
        try:
            connection.settimeout(timeout)
            if protocol == 'tcp':
                # A reset leaves no socket in TIME_WAIT.
                connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack('ii', 1, 0))
            if shared_port:
                connection.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
                connection.bind(('', shared_port))
            elif protocol == 'udp':
                # A random port would sometimes continue a tracked flow instead of starting a new one.
                connection.bind(('', self._next_port()))
            connection.connect((address, port))
        except OSError:
            connection.close()
            raise
        return connection

    def sample(self, address, port, protocol, timeout, count=1, servers=0, limit=0, size=1, text=''):
        """Counts the outcomes of `count` new connections, or up to `limit` until `servers` have answered. Stops at a failure."""
        outcomes = Counter()
        while outcomes.total() < count or (outcomes.total() < limit and len({o.split()[0] for o in outcomes}) < servers):
            try:
                with self._connect(address, port, protocol, timeout) as connection:
                    outcome = _exchange(connection, size, text)
            except OSError as error:
                outcome = _failure(error)
            outcomes[outcome] += 1
            if outcome.startswith('!'):
                break
        return outcomes

    def sample_from_one_port(self, addresses, port, protocol, timeout):
        """Connects one source port to all addresses, and uses each connection twice. Returns the outcomes for each address."""
        shared_port = self._next_port()
        with contextlib.ExitStack() as stack:
            try:
                connections = [stack.enter_context(self._connect(address, port, protocol, timeout, shared_port)) for address in addresses]
            except OSError as error:
                return [[_failure(error)] for _ in addresses]
            first = [_exchange(connection) for connection in connections]
            return list(zip(first, map(_exchange, connections)))

    def broadcast(self, address, text):
        with open_socket(address, 'udp') as sender:
            sender.setsockopt(socket.SOL_SOCKET, socket.SO_BROADCAST, 1)
            sender.sendto(text.encode(), (address, BROADCAST_PORT))

    def broadcasts(self):
        """The texts that have arrived since the last call."""
        if self._broadcasts is None:
            # In both families, or a service without ports would take this container for an IPv4-only backend.
            self._broadcasts = open_socket('::', 'udp')
            self._broadcasts.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 0)
            self._broadcasts.bind(('', BROADCAST_PORT))
        texts = []
        with contextlib.suppress(BlockingIOError):
            while True:
                texts.append(self._broadcasts.recv(256, socket.MSG_DONTWAIT).decode())
        return texts

    def resolve(self, server, name, kind, protocol, timeout):
        """Sends one query, and returns the response code and the answers."""
        query = dnswire.encode_query(next(self._counter) % 65536, name, kind)
        try:
            with self._connect(server, 53, protocol, timeout) as connection:
                if protocol == 'udp':
                    connection.send(query)
                    return dnswire.decode_response(connection.recv(4096))
                connection.sendall(struct.pack('>H', len(query)) + query)
                with connection.makefile('rb') as stream:
                    return dnswire.decode_response(stream.read(int.from_bytes(stream.read(2))))
        except OSError as error:
            return _failure(error), []
        except (IndexError, ValueError, struct.error):
            return '!malformed', []

    def open_connection(self, handle, address, port, timeout):
        try:
            self._connections[handle] = self._connect(address, port, 'tcp', timeout)
        except OSError as error:
            return _failure(error)
        return self.use_connection(handle)

    def use_connection(self, handle):
        return _exchange(self._connections[handle])

    def close_connection(self, handle):
        # The agent of a node that lost power has none of its predecessor's connections.
        if handle in self._connections:
            self._connections.pop(handle).close()

    def start_sender(self, handle, address, port):
        self._senders.start(handle, address, port)

    def await_sender(self, handle, timeout):
        """Returns the next answer that the sender receives."""
        return self._senders.next_answer(handle, timeout) or '!timeout'

    def stop_sender(self, handle):
        self._senders.stop(handle)

    def probe(self, targets):
        """Replaces the targets of the probes, and counts the answers since the last call."""
        return self._probes.replace(targets)
