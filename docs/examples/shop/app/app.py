"""Answers each request with its version, its host name and the time from the database. /download is a slow response."""
import os
import signal
import socket
import threading
import time
from contextlib import closing
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import psycopg2  # type: ignore[import]

DOWNLOAD_SECONDS = 45
stopping = threading.Event()


class Handler(BaseHTTPRequestHandler):
    protocol_version = 'HTTP/1.1'
    # An idle keep-alive connection must not hold up a stop.
    timeout = 10

    def do_GET(self) -> None:
        if self.path == '/healthz':
            self.answer(200, 'ok')
        elif self.path == '/download':
            self.begin(200, DOWNLOAD_SECONDS)
            for _ in range(DOWNLOAD_SECONDS):
                self.wfile.write(b'.')
                time.sleep(1)
        else:
            self.ask_database()

    def ask_database(self) -> None:
        try:
            # The PG... variables of the environment say where the database is.
            with closing(psycopg2.connect(connect_timeout=5)) as database, database.cursor() as cursor:
                cursor.execute('SELECT localtime(0)')
                self.answer(200, f'version {os.environ["VERSION"]} on {socket.gethostname()} at {cursor.fetchone()[0]}')
        except psycopg2.Error as error:
            self.answer(503, str(error))

    def answer(self, status: int, text: str) -> None:
        body = f'{text}\n'.encode()
        self.begin(status, len(body))
        self.wfile.write(body)

    def begin(self, status: int, length: int) -> None:
        self.send_response(status)
        self.send_header('Content-Length', str(length))
        # The client's next request then opens a connection to another container.
        if stopping.is_set():
            self.send_header('Connection', 'close')
        self.end_headers()


class Server(ThreadingHTTPServer):
    # Closing the server then waits for the requests in progress.
    daemon_threads = False
    request_queue_size = 128


def stop(*_: object) -> None:
    stopping.set()
    threading.Thread(target=server.shutdown).start()


with Server(('', int(os.environ['PORT'])), Handler) as server:
    signal.signal(signal.SIGTERM, stop)
    server.serve_forever(poll_interval=0.05)
