"""Ownership: a floating VIP is on the eligible node with the highest priority, and on no other."""
import re

from ..programs import concurrently, run
from ..state import MANAGER, NODES, OUTSIDE, node_namespace
from .base import Check

_ADDRESS = re.compile(r'\b192\.0\.2\.1\d\d\b')


class Holders(Check):
    def differences(self):
        model = self.model
        if not model.floating_vips_created:
            return
        for node, found in concurrently(self._addresses, NODES).items():
            expected = sorted(vip.address for vip in model.floating_vips.values() if model.holder(vip) == node)
            if found != expected:
                yield f'node{node}: expected the floating VIPs {expected}, got {found}'
        rows = {row[1]: row for row in map(str.split, self.cluster.text(MANAGER, 'vip', 'ls').splitlines()[1:])}
        for name, vip in model.floating_vips.items():
            holder = model.holder(vip)
            if [word for word in rows[name] if word.startswith('node')] != ([f'node{holder}'] if holder else []):
                yield f'vip ls: expected the holder {holder}, got "{" ".join(rows[name])}"'
            if holder and self._in(OUTSIDE, 'ping', '-c', '1', '-W', '1', vip.address).returncode:
                yield f'{vip.address} does not answer a ping'

    def _addresses(self, node):
        return sorted(_ADDRESS.findall(self._in(node_namespace(node), 'ip', '-br', 'addr').stdout))

    def _in(self, namespace, *words):
        return run('nsenter', f'--net=/run/netns/{self.cluster.prefix}{namespace}', *words)
