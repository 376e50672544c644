"""Creating and removing networks."""
from ..state import MANAGER, NETWORKS, SUBNETS, Network
from .base import Operation, pick


class Create(Operation):
    def __init__(self, families=(4,), internal=False):
        self.families = families
        self.internal = internal

    def draw(self, model, rng):
        return {'network': pick(rng, NETWORKS), 'subnet': pick(rng, SUBNETS)}

    def allowed(self, model, network, subnet):
        # Two networks at a time keep enough containers and services on each.
        return len(model.networks) < 2 and network not in model.networks and all(n.subnet != subnet for n in model.networks.values())

    def apply(self, model, network, subnet):
        model.networks[network] = Network(network, subnet, self.families, self.internal)
        return model.networks[network]

    def execute(self, cluster, subject, **_):
        # The upper half of the subnet is left to fixed addresses.
        words = ['--subnet', f'{subject.address(0)}/24', '--ip-range', f'{subject.address(0)}/25']
        if 6 in subject.families:
            words += ['--subnet6', f'{subject.address(0, 6)}/64']
        if subject.internal:
            words.append('--internal')
        cluster.cli(MANAGER, 'network', 'create', *words, subject.name)


class Remove(Operation):
    """Removes the network's services and endpoints, then the network."""

    def draw(self, model, rng):
        return {'network': pick(rng, model.networks)}

    def allowed(self, model, network):
        return network in model.networks and not model.stopped_nodes and not model.departing and all(
            used != network for used, _ in model.egress_rules)

    def apply(self, model, network):
        removed = model.networks.pop(network)
        services = [model.remove_service(service.name) for service in model.services_on(removed)]
        return services, [model.remove_endpoint(e.container.name, network) for e in model.endpoints_on(removed)]

    def execute(self, cluster, subject, network):
        services, endpoints = subject
        if services:
            cluster.cli(MANAGER, 'service', 'rm', '--force', *(service.name for service in services))
        for endpoint in endpoints:
            cluster.detach(endpoint)
        cluster.cli(MANAGER, 'network', 'rm', network)


class SetMulticast(Operation):
    def draw(self, model, rng):
        return {'network': pick(rng, model.networks), 'on': rng.random() < 0.7}

    def allowed(self, model, network, on):
        return network in model.networks

    def apply(self, model, network, on):
        model.networks[network].multicast = on

    def execute(self, cluster, subject, network, on):
        cluster.cli(MANAGER, 'network', 'update', f'--multicast={str(on).lower()}', network)
