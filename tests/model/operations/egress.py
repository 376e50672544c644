"""Egress rules. Each selects one container by the group of its name, for the outside host's IPv4 address."""
from ..policy import groups
from ..state import MANAGER, OUTSIDE_ADDRESSES
from .base import Operation, pick


def change_rule(cluster, verb, vip, network, container):
    cluster.cli(MANAGER, 'egress', verb, '--network', network, '--from', container, '--to', OUTSIDE_ADDRESSES[4], '--vip', vip)


class Add(Operation):
    def draw(self, model, rng):
        container, network = pick(rng, list(model.endpoints)) or (None, None)
        return {'vip': pick(rng, model.floating_vips), 'network': network, 'container': container}

    def allowed(self, model, vip, network, container):
        endpoint = model.endpoints.get((container, network))
        return (endpoint is not None and vip in model.floating_vips and model.floating_vips[vip].mode == 'fenced'
                and model.settled and not endpoint.container.docker and groups(endpoint) == {container}
                and model.uplinks(endpoint.container) == [endpoint] and (network, container) not in model.egress_rules
                and all(other == vip for (used, _), other in model.egress_rules.items() if used == network))

    def apply(self, model, vip, network, container):
        model.egress_rules[network, container] = vip

    def execute(self, cluster, subject, **rule):
        change_rule(cluster, 'add', **rule)


class Remove(Operation):
    def draw(self, model, rng):
        network, container = pick(rng, list(model.egress_rules)) or (None, None)
        return {'network': network, 'container': container}

    def allowed(self, model, network, container):
        return (network, container) in model.egress_rules

    def apply(self, model, network, container):
        return model.egress_rules.pop((network, container))

    def execute(self, cluster, subject, **rule):
        change_rule(cluster, 'rm', subject, **rule)
