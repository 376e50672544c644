"""Truthfulness: what the product reports agrees with the model, which the other checks compare with real traffic."""
from ..programs import concurrently
from ..names import backend_addresses
from ..state import MANAGER
from .base import Check


class Reports(Check):
    def differences(self):
        model = self.model
        commands = ['network ls', 'service ls', 'endpoint ls', *(f'service backends {name}' for name in model.services)]
        reports = concurrently(lambda command: self.cluster.cli(MANAGER, *command.split()), commands)
        yield from _compare('network ls', [row['name'] for row in reports['network ls']], model.networks)
        yield from _compare('service ls', [row['name'] for row in reports['service ls']], model.services)
        yield from _compare('endpoint ls (name, address, weight, healthy)',
                            [(row['name'], row['address4'], row['weight'], row['state'] == 'healthy')
                             for row in reports['endpoint ls'] if row['kind'] == 'container'],
                            [(e.container.name, e.addresses[4], e.weight, not e.drained) for e in model.endpoints.values()])
        for name, service in model.services.items():
            yield from _compare(f'service backends {name} (addresses with a share)',
                                [row['address4'] for row in reports[f'service backends {name}'] if row['share']],
                                backend_addresses(model, service, 4))


def _compare(report, reported, expected):
    if sorted(reported) != sorted(expected):
        yield f'{report}: expected {sorted(expected)}, got {sorted(reported)}'
