"""Changing a network's policy."""
from ..policy import ANY, HOST, INTERNET, groups
from ..state import MANAGER, PROTOCOLS, PUBLISHED_PORTS, SERVICES, TARGET_PORTS, Rule
from .base import Operation, pick, sometimes


def _names(model, network):
    return sorted({*SERVICES, *(name for e in model.endpoints.values() if e.network.name == network for name in groups(e))})


class Allow(Operation):
    def draw(self, model, rng):
        network = pick(rng, model.networks)
        source, is_outside = pick(rng, [*_names(model, network), ANY, HOST]), rng.random() < 0.3
        return {'network': network, 'source': source,
                'destination': pick(rng, [INTERNET, HOST] if is_outside else [*_names(model, network), ANY]),
                'ports': sometimes(rng, 0.7, [f'{port}/{protocol}' for port in (*TARGET_PORTS, PUBLISHED_PORTS[0])
                                              for protocol in PROTOCOLS])}

    def allowed(self, model, network, source, destination, ports):
        return network in model.networks and not (source == HOST and destination in (HOST, INTERNET))

    def apply(self, model, network, **rule):
        model.networks[network].rules.add(Rule(**rule))
        return Rule(**rule)

    def execute(self, cluster, subject, network, **_):
        cluster.cli(MANAGER, 'policy', 'allow', '--network', network, *subject.words)


class Remove(Operation):
    def draw(self, model, rng):
        network = pick(rng, model.networks)
        rule = pick(rng, sorted(model.networks[network].rules, key=str) if network else []) or Rule(None, None, None)
        return {'network': network, **rule._asdict()}

    def allowed(self, model, network, **rule):
        return network in model.networks and Rule(**rule) in model.networks[network].rules

    def apply(self, model, network, **rule):
        model.networks[network].rules.remove(Rule(**rule))
        return Rule(**rule)

    def execute(self, cluster, subject, network, **_):
        cluster.cli(MANAGER, 'policy', 'rm', '--force', '--network', network, *subject.words)


class SetMode(Operation):
    def __init__(self, direction):
        self.direction = direction

    def draw(self, model, rng):
        network = pick(rng, model.networks)
        return {'network': network, 'group': sometimes(rng, 0.4, _names(model, network)),
                'mode': pick(rng, ['open', 'audit', 'enforce', 'enforce', 'enforce', 'inherit'])}

    def allowed(self, model, network, group, mode):
        return network in model.networks and (group is not None or mode != 'inherit')

    def apply(self, model, network, group, mode):
        modes = getattr(model.networks[network], self.direction)
        modes[group or ''] = mode
        if mode == 'inherit':
            del modes[group]

    def execute(self, cluster, subject, network, group, mode):
        cluster.cli(MANAGER, 'policy', 'mode', '--force', '--network', network, f'--{self.direction}', mode, *filter(None, [group]))
