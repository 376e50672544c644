"""Reads every packet on the underlay's switch."""
import socket
import struct
import subprocess
import threading
import time
from collections import Counter

from ..errors import HarnessError
from .state import PRIVATE, PUBLIC

FILE_HEADER, RECORD_HEADER, ETHERNET = 24, 16, 14
WIREGUARD_PORTS, WIREGUARD_DATA = (7374, 7375), 4
BUFFER_KIB = 65536


class Capture:
    """`counts` has the packets that are encrypted, public and readable. The first two show that the capture sees the traffic."""

    def __init__(self, namespace):
        self.counts = Counter(encrypted=0, public=0, readable=0)
        self.readable = []
        self._tcpdump = subprocess.Popen(
            ['nsenter', f'--net=/run/netns/{namespace}', 'tcpdump', '-n', '-U', '-Z', 'root', '-B', str(BUFFER_KIB), '-i', 'br0', '-w', '-',
             'not tcp port 7373'], stdout=subprocess.PIPE, stderr=subprocess.PIPE, start_new_session=True)
        if b'listening on' not in (line := self._tcpdump.stderr.readline()):
            raise HarnessError(f'tcpdump: {line.decode().strip()}')
        self._reader = threading.Thread(target=self._read, daemon=True)
        self._reader.start()

    def is_running(self):
        return self._reader.is_alive()

    def close(self):
        """Also counts the packets that the capture missed."""
        self._tcpdump.terminate()
        self._reader.join()
        summary = self._tcpdump.communicate()[1].decode().splitlines()
        self.counts['missed'] = sum(int(line.split()[0]) for line in summary if 'dropped by kernel' in line)

    def _read(self):
        stream = self._tcpdump.stdout
        stream.read(FILE_HEADER)
        while len(header := stream.read(RECORD_HEADER)) == RECORD_HEADER:
            packet = stream.read(struct.unpack('=4I', header)[2])[ETHERNET:]
            if (start := packet.find(PRIVATE.encode())) >= 0:
                self.counts['readable'] += 1
                self.readable.append(f'{_addresses(packet)}: {packet[start:].decode(errors="replace").strip()}')
            elif PUBLIC.encode() in packet:
                self.counts['public'] += 1
            elif int.from_bytes(packet[22:24]) in WIREGUARD_PORTS and packet[28:29] == bytes([WIREGUARD_DATA]):
                self.counts['encrypted'] += 1


def _addresses(packet):
    family, protocol, start, size = (socket.AF_INET, 9, 12, 4) if packet[0] >> 4 == 4 else (socket.AF_INET6, 6, 8, 16)
    addresses = ' > '.join(socket.inet_ntop(family, packet[at:at + size]) for at in (start, start + size))
    return f'{time.strftime("%H:%M:%S", time.gmtime())} {addresses}, IP protocol {packet[protocol]}'
