"""Convergence: when faults end, all nodes apply the same registry."""
from ..programs import concurrently
from ..state import MANAGER, NODES
from .base import Check


class Recovery(Check):
    """Endpoints may become unreachable while their daemon is down. They return with a share that grows for 30 s."""
    extra_time = 45

    def differences(self):
        for endpoint in self.cluster.cli(MANAGER, 'endpoint', 'ls'):
            if endpoint['state'] in ('unreachable', 'recovering'):
                yield f'endpoint {endpoint["name"]} is still {endpoint["state"]}'


class Convergence(Check):
    def differences(self):
        statuses = concurrently(self.cluster.status, NODES)
        revision = statuses[MANAGER].get('registryRevision')
        for node, status in statuses.items():
            if not status:
                yield f'node{node}: the daemon does not answer'
            elif status['appliedRevision'] != revision:
                yield f'node{node} has applied revision {status["appliedRevision"]}, and the registry is at {revision}'
            else:
                yield from (f'node{node}: {part["name"]} failed: {part.get("lastError") or part["detail"]}'
                            for part in status['parts'] if not part['ok'])
