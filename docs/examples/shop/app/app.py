"""Answers each request with its version, its host name and the time from the database."""
import os
import signal
import socket
import threading
from contextlib import closing
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import psycopg2  # type: ignore[import]


class Handler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        if self.path == '/healthz':
            self.answer(200, 'ok')
            return
        try:
            # The PG... variables of the environment say where the database is.
            with closing(psycopg2.connect(connect_timeout=5)) as database, database.cursor() as cursor:
                cursor.execute('SELECT localtime(0)')
                self.answer(200, f'version {os.environ["VERSION"]} on {socket.gethostname()} at {cursor.fetchone()[0]}')
        except psycopg2.Error as error:
            self.answer(503, str(error))

    def answer(self, status: int, text: str) -> None:
        self.send_response(status)
        self.end_headers()
        self.wfile.write(f'{text}\n'.encode())


class Server(ThreadingHTTPServer):
    # Closing the server then waits for the requests in progress.
    daemon_threads = False
    request_queue_size = 128


with Server(('', 8000), Handler) as server:
    signal.signal(signal.SIGTERM, lambda *_: threading.Thread(target=server.shutdown).start())
    server.serve_forever(poll_interval=0.05)
