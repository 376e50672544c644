"""Opens the servers described by the JSON argument, drops privileges, and executes batches of calls from standard input.

Each input line is a list of [method of Client, arguments]. The calls run concurrently, and one output line has their results.
"""
import encodings.idna
import json
import os
import sys
from concurrent.futures import ThreadPoolExecutor

from .client import Client
from .server import Server

NOBODY = 65534
MAX_CONCURRENT_CALLS = 48


def main():
    settings = json.loads(sys.argv[1])
    server = Server()
    for name, address in settings['servers'].items():
        server.listen(name, address, settings['ports'])
    if settings['upstream']:
        server.listen_dns(settings['upstream'])
    # Sockets load this codec on first use, when Python's own files may no longer be readable.
    encodings.idna.getregentry()
    os.setgroups([])
    os.setgid(NOBODY)
    os.setuid(NOBODY)
    server.start()
    client = Client()
    print('[]', flush=True)
    with ThreadPoolExecutor(MAX_CONCURRENT_CALLS) as pool:
        for line in sys.stdin:
            results = pool.map(lambda call: getattr(client, call[0])(**call[1]), json.loads(line))
            print(json.dumps(list(results)), flush=True)


main()
