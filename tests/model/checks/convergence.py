"""Convergence: when faults end, all nodes apply the same registry."""
import re

from ..programs import concurrently
from ..registry import differing_copies
from ..state import MANAGER
from .base import Check


class Recovery(Check):
    """Endpoints may become unreachable while their daemon is down. They return with a share that grows for 30 s."""
    extra_time = 45

    def differences(self):
        for endpoint in self.cluster.cli(MANAGER, 'endpoint', 'ls'):
            if endpoint['state'] in ('unreachable', 'recovering'):
                yield f'endpoint {endpoint["name"]} is still {endpoint["state"]}'


class Registries(Check):
    """Equal revisions prove nothing after a rollback, so this compares the content of each node's own copy."""

    def differences(self):
        return differing_copies({node: self.cluster.registry(node) for node in self.model.nodes})


class Convergence(Check):
    def differences(self):
        statuses = concurrently(self.cluster.status, self.model.nodes)
        revision = statuses[MANAGER].get('registryRevision')
        for node, status in statuses.items():
            if not status:
                yield f'node{node}: the daemon does not answer'
            elif status['appliedRevision'] != revision:
                yield f'node{node} has applied revision {status["appliedRevision"]}, and the registry is at {revision}'
            else:
                yield from (f'node{node}: {part["name"]} failed: {part.get("lastError") or part["detail"]}'
                            for part in status['parts']
                            if not (part['ok'] or self._is_about_missing_service(node, part) or self._is_about_unheld_vip(part)))

    def _is_about_unheld_vip(self, part):
        """`status` rightly reports a floating VIP for which no node is eligible."""
        named = re.match(r'(\w+): no node holds this floating VIP', part.get('lastError') or '')
        vip = self.model.floating_vips.get(named[1]) if named else None
        return vip is not None and not self.model.holder(vip)

    def _is_about_missing_service(self, node, part):
        """`status` rightly reports a container whose label names a service that none of its networks has."""
        named = re.match(r"container (\w+): .* no service '(\w+)'", part.get('lastError') or '')
        container = self.model.containers.get(named[1]) if named else None
        return (container is not None and container.node == node
                and all(named[2] not in endpoint.services for endpoint in self.model.endpoints_of(container)))
