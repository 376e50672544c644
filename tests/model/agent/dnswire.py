"""As much of the DNS wire format (RFC 1035) as the test's client and upstream server need."""
import socket
import struct

TYPES = {'A': 1, 'PTR': 12, 'AAAA': 28, 'SRV': 33}
RCODES = {0: 'NOERROR', 2: 'SERVFAIL', 3: 'NXDOMAIN', 5: 'REFUSED'}
HEADER = struct.Struct('>6H')
RECORD = struct.Struct('>HHIH')
RECURSION_DESIRED = 0x0100
RESPONSE_FLAGS = 0x8180
NXDOMAIN = 3
EDNS_RECORD = b'\0' + RECORD.pack(41, 1232, 0, 0)
POINTER = 0xc0


def encode_query(identifier, name, kind):
    labels = b''.join(bytes([len(label)]) + label.encode() for label in name.split('.'))
    return HEADER.pack(identifier, RECURSION_DESIRED, 1, 0, 0, 1) + labels + struct.pack('>BHH', 0, TYPES[kind], 1) + EDNS_RECORD


def decode_response(message):
    """Returns the response code and the sorted answers as text. An SRV record is 'WEIGHT PORT TARGET'."""
    _, flags, _, count, _, _ = HEADER.unpack_from(message)
    offset = _read_name(message, HEADER.size)[1] + 4
    answers = []
    for _ in range(count):
        offset = _read_name(message, offset)[1]
        kind, _, _, length = RECORD.unpack_from(message, offset)
        offset += RECORD.size
        answers.append(_record_text(message, kind, offset, length))
        offset += length
    return RCODES.get(flags & 15, str(flags & 15)), sorted(answers)


def encode_response(query, lookup):
    """`lookup(name)` gives an IPv4 address, or None for a name that does not exist."""
    name, end = _read_name(query, HEADER.size)
    address = lookup(name)
    answer = b''
    if address and struct.unpack_from('>H', query, end)[0] == TYPES['A']:
        answer = bytes([POINTER, HEADER.size]) + RECORD.pack(TYPES['A'], 1, 300, 4) + socket.inet_aton(address)
    header = HEADER.pack(HEADER.unpack_from(query)[0], RESPONSE_FLAGS | (0 if address else NXDOMAIN), 1, 1 if answer else 0, 0, 0)
    return header + query[HEADER.size:end + 4] + answer


def _record_text(message, kind, offset, length):
    if kind in (TYPES['A'], TYPES['AAAA']):
        return socket.inet_ntop(socket.AF_INET if kind == TYPES['A'] else socket.AF_INET6, message[offset:offset + length])
    if kind == TYPES['PTR']:
        return _read_name(message, offset)[0]
    if kind == TYPES['SRV']:
        weight, port = struct.unpack_from('>HH', message, offset + 2)
        return f'{weight} {port} {_read_name(message, offset + 6)[0]}'
    return f'record of type {kind}'


def _read_name(message, offset):
    """Returns the name in lower case and the offset after it."""
    labels = []
    while 0 < message[offset] < POINTER:
        labels.append(message[offset + 1:offset + 1 + message[offset]].decode().lower())
        offset += 1 + message[offset]
    if message[offset] == 0:
        return '.'.join(labels), offset + 1
    suffix, _ = _read_name(message, struct.unpack_from('>H', message, offset)[0] & 0x3fff)
    return '.'.join([*labels, suffix]), offset + 2
