"""Reads the state of a network namespace with iproute2 and nft."""
import re
from pathlib import Path
from typing import NamedTuple

from .programs import run
from .errors import HarnessError

_SEPARATOR = '==='
_COMMANDS = ('ip -br link', 'ip -br addr', 'ip route show table all', 'ip rule; ip -6 rule', 'ip neigh show nud permanent',
             'bridge fdb', 'nft -s list ruleset')
# Sets that packets fill, such as those for affinity. Their elements expire by themselves.
_DYNAMIC_SET = re.compile(r'^\t(?:set|map) [^\n]*\{\n(?:\t\t[^\n]*\n)*?\t\tflags [^\n]*(?:dynamic|timeout).*?^\t\}', re.M | re.S)


class Namespace(NamedTuple):
    """Each field is a list of lines."""
    links: list[str]
    addresses: list[str]
    routes: list[str]
    rules: list[str]
    neighbours: list[str]
    fdb: list[str]
    ruleset: list[str]

    def macs_by_link(self):
        return {line.split()[0].split('@')[0]: line.split()[2] for line in self.links}

    def lines(self):
        return [line for section in self for line in section]


def read_namespace(name):
    result = run('nsenter', f'--net=/run/netns/{name}', 'sh', '-c', f'; echo {_SEPARATOR}; '.join(_COMMANDS))
    sections = _DYNAMIC_SET.sub('', result.stdout).split(f'{_SEPARATOR}\n')
    if len(sections) != len(_COMMANDS):
        raise HarnessError(f'cannot read the namespace {name}: {result.stderr.strip()}')
    return Namespace(*([' '.join(line.split()) for line in section.splitlines() if line.strip()] for section in sections))


def network_namespaces(short_id):
    """Maps the name of each network that a node has built to the name of its namespace."""
    prefix = f'on-{short_id}-'
    return {path.name.removeprefix(prefix): path.name for path in Path('/run/netns').glob(f'{prefix}*')}
