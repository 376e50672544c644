"""TCP and UDP servers that answer each line with 'NAME PORT CLIENT-ADDRESS' and the line's text, and the upstream name server."""
import contextlib
import selectors
import socket
import threading
from functools import partial

from . import dnswire

UDP_QUEUE_BYTES = 4 << 20


def outside_address(name):
    """The upstream's zone: hostN.example.com exists for every number N, and nothing else does."""
    number = name.removeprefix('host').removesuffix('.example.com')
    return f'203.0.113.{int(number) % 256}' if number.isdigit() and name == f'host{number}.example.com' else None


def open_socket(address, protocol):
    return socket.socket(socket.AF_INET6 if ':' in address else socket.AF_INET,
                         socket.SOCK_STREAM if protocol == 'tcp' else socket.SOCK_DGRAM)


class Server:
    def __init__(self):
        self._selector = selectors.DefaultSelector()

    def listen(self, name, address, ports):
        for port in ports:
            self._bind(address, port, 'tcp', partial(self._accept, f'{name} {port}')).listen(256)
            self._bind(address, port, 'udp', partial(self._answer_datagram, f'{name} {port}'))

    def listen_dns(self, address):
        self._bind(address, 53, 'udp', self._answer_query)

    def start(self):
        threading.Thread(target=self._serve, daemon=True).start()

    def _bind(self, address, port, protocol, handler):
        listener = open_socket(address, protocol)
        if protocol == 'udp':
            # Running senders must not fill the queue, and cost another client its datagram, while this process waits for a processor.
            listener.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, UDP_QUEUE_BYTES)
        listener.bind((address, port))
        self._watch(listener, handler)
        return listener

    def _watch(self, watched, handler):
        watched.setblocking(False)
        self._selector.register(watched, selectors.EVENT_READ, handler)

    def _serve(self):
        while True:
            for key, _ in self._selector.select():
                # Clients and their routes disappear at any time.
                with contextlib.suppress(OSError):
                    key.data(key.fileobj)

    def _accept(self, identity, listener):
        # Ends with BlockingIOError when the queue is empty. A connection left there would wait for another batch of datagrams.
        while True:
            connection, peer = listener.accept()
            self._watch(connection, partial(self._answer_stream, _answer(identity, peer)))

    def _answer_stream(self, answer, connection):
        with contextlib.suppress(OSError):
            if data := connection.recv(65536):
                if data.endswith(b'\n'):
                    connection.send(_with_text(answer, data))
                return
        self._selector.unregister(connection)
        connection.close()

    def _answer_datagram(self, identity, listener):
        # Ends with BlockingIOError when the queue is empty.
        for _ in range(100):
            data, peer = listener.recvfrom(65536)
            listener.sendto(_with_text(_answer(identity, peer), data), peer)

    def _answer_query(self, listener):
        query, peer = listener.recvfrom(4096)
        listener.sendto(dnswire.encode_response(query, outside_address), peer)


def _with_text(answer, line):
    return b' '.join([answer, *line.split()])


def _answer(identity, peer):
    return f'{identity} {peer[0].removeprefix("::ffff:")}'.encode()
