"""Truthfulness: what the product reports agrees with the model, which the other checks compare with real traffic."""
from ..state import MANAGER
from .base import Check


class Reports(Check):
    def differences(self):
        model = self.model
        yield from _compare('network ls', [n['name'] for n in self._list('network')], model.networks)
        yield from _compare('service ls', [s['name'] for s in self._list('service')], model.services)
        yield from _compare(
            'endpoint ls (name, address, weight, healthy)',
            [(e['name'], e['address4'], e['weight'], e['state'] == 'healthy') for e in self._list('endpoint') if e['kind'] == 'container'],
            [(e.container.name, e.addresses[4], e.weight, not e.drained) for e in model.endpoints.values()])
        for service in model.services.values():
            rows = self.cluster.cli(MANAGER, 'service', 'backends', service.name)
            yield from _compare(f'service backends {service.name} (addresses with a share)', [r['address4'] for r in rows if r['share']],
                                [e.addresses[4] for e in model.members(service) if e.eligible] + list(service.external))

    def _list(self, noun):
        return self.cluster.cli(MANAGER, noun, 'ls')


def _compare(report, reported, expected):
    if sorted(reported) != sorted(expected):
        yield f'{report}: expected {sorted(expected)}, got {sorted(reported)}'
