"""Attaching, changing and removing containers and their endpoints."""
from ..state import CONTAINER_ALIASES, CONTAINERS, FIXED_HOSTS, MANAGER, Container, Endpoint
from .base import Operation, fixed_address_options, option, pick, sometimes


class Attach(Operation):
    """Starts a container and attaches it. With `reuse` it asks for a fixed address, often with another MAC than its last owner's."""

    def __init__(self, reuse=False):
        self.reuse = reuse

    def draw(self, model, rng):
        return {'container': pick(rng, CONTAINERS), 'node': pick(rng, model.nodes), **self.draw_endpoint(model, rng)}

    def draw_endpoint(self, model, rng):
        network = pick(rng, model.networks)
        services = [s.name for s in model.services.values() if s.network.name == network and rng.random() < 0.7]
        return {'network': network, 'services': services, 'weight': pick(rng, [1, 1, 1, 4]),
                'alias': sometimes(rng, 0.3, CONTAINER_ALIASES), 'host': pick(rng, FIXED_HOSTS) if self.reuse else None,
                'own_mac': self.reuse and rng.random() < 0.6}

    def adapt(self, model, network, services, **others):
        present = [name for name in services if name in model.services and model.services[name].network.name == network]
        return {**others, 'network': network, 'services': present}

    def allowed(self, model, container, node, **endpoint):
        return container not in model.containers and node not in model.stopped_nodes and self.endpoint_allowed(model, container, **endpoint)

    def endpoint_allowed(self, model, container, network, alias, host, **_):
        return (network in model.networks and (container, network) not in model.endpoints
                and all(e.container.name != container for e in model.departing)
                and (alias is None or all(e.alias != alias for e in [*model.endpoints.values(), *model.departing]))
                and model.host_is_free(model.networks[network], host))

    def apply(self, model, container, node, **endpoint):
        model.containers[container] = Container(container, node, model.new_namespace(container))
        return self.add_endpoint(model, container, **endpoint)

    def add_endpoint(self, model, container, network, services, weight, alias, host, own_mac):
        endpoint = Endpoint(model.containers[container], model.networks[network], set(services), weight, alias, host)
        if own_mac:
            endpoint.mac = f'0a:00:00:00:{model.containers_created // 256 % 256:02x}:{model.containers_created % 256:02x}'
        if host is not None:
            model.reserved_for[endpoint.network.subnet, host] = endpoint.container.node
        model.endpoints[container, network] = endpoint
        return endpoint

    def execute(self, cluster, subject, **_):
        cluster.start_container(subject.container.namespace)
        self.attach(cluster, subject)

    def attach(self, cluster, endpoint):
        container, network = endpoint.container, endpoint.network
        output = cluster.cli(
            container.node, 'attach', '--network', network.name, '--netns', cluster.prefix + container.namespace, '--name', container.name,
            '--interface', f'e{network.name}', '--resolv-conf', '--weight', endpoint.weight, *option('--alias', endpoint.alias),
            *option('--mac', endpoint.mac or None), *fixed_address_options(network, endpoint.fixed_host, '--ip'),
            *(word for service in sorted(endpoint.services) for word in ('--service', service)))['endpoint']
        endpoint.addresses = {family: output.get(f'address{family}') for family in network.families}
        endpoint.mac = endpoint.mac or output['mac']


class Connect(Attach):
    """Attaches a running container, which may be on another network already."""

    def draw(self, model, rng):
        return {'container': pick(rng, model.containers), **self.draw_endpoint(model, rng)}

    def allowed(self, model, container, **endpoint):
        return (container in model.containers and model.containers[container].node not in model.stopped_nodes
                and not model.has_egress_rule(container)
                and not model.containers[container].docker and self.endpoint_allowed(model, container, **endpoint))

    def apply(self, model, container, **endpoint):
        return self.add_endpoint(model, container, **endpoint)

    def execute(self, cluster, subject, **_):
        self.attach(cluster, subject)


class Kill(Operation):
    """The container's process and namespace end, and nobody tells the daemon."""

    def draw(self, model, rng):
        return {'container': pick(rng, model.containers)}

    def allowed(self, model, container):
        # Docker waits for its network driver.
        found = model.containers.get(container)
        return found is not None and not (found.docker and found.node in model.stopped_nodes)

    def apply(self, model, container):
        killed = model.containers.pop(container)
        model.departing += [model.remove_endpoint(container, e.network.name) for e in model.endpoints_of(killed)]
        return killed

    def execute(self, cluster, subject, **_):
        cluster.kill_container(subject.namespace)
        if subject.docker:
            cluster.docker.command(subject.node, 'rm', '--force', subject.name)


class EndpointOperation(Operation):
    """Base of the operations on one existing endpoint."""

    def draw_change(self, rng):
        return {}

    def accepts(self, model, endpoint, **change):
        raise NotImplementedError

    def draw(self, model, rng):
        container, network = pick(rng, model.endpoints) or (None, None)
        return {'container': container, 'network': network, **self.draw_change(rng)}

    def allowed(self, model, container, network, **change):
        return (container, network) in model.endpoints and self.accepts(model, model.endpoints[container, network], **change)


class Detach(EndpointOperation):
    def accepts(self, model, endpoint):
        return endpoint.container.node not in model.stopped_nodes

    def apply(self, model, container, network):
        return model.remove_endpoint(container, network)

    def execute(self, cluster, subject, **_):
        cluster.detach(subject)


class RemoveEndpoint(EndpointOperation):
    """`endpoint rm` on the manager, while the daemon of the endpoint's node runs or (`offline`) does not."""

    def __init__(self, offline):
        self.offline = offline

    def accepts(self, model, endpoint):
        # The daemon registers a Docker container again.
        return (endpoint.container.node in model.stopped_nodes) == self.offline and not endpoint.container.docker

    def apply(self, model, container, network):
        model.departing.append(model.remove_endpoint(container, network))

    def execute(self, cluster, subject, container, network):
        cluster.cli(MANAGER, 'endpoint', 'rm', '--network', network, container)


class SetDrained(EndpointOperation):
    def __init__(self, drained):
        self.drained = drained

    def accepts(self, model, endpoint):
        return endpoint.drained != self.drained and bool(endpoint.services)

    def apply(self, model, container, network):
        model.endpoints[container, network].drained = self.drained

    def execute(self, cluster, subject, container, network):
        cluster.cli(MANAGER, 'endpoint', *(['drain', '--detach'] if self.drained else ['activate']), '--network', network, container)


class SetWeight(EndpointOperation):
    def draw_change(self, rng):
        return {'weight': pick(rng, [0, 1, 4, 4])}

    def accepts(self, model, endpoint, weight):
        return endpoint.weight != weight and bool(endpoint.services)

    def apply(self, model, container, network, weight):
        model.endpoints[container, network].weight = weight

    def execute(self, cluster, subject, container, network, weight):
        cluster.cli(MANAGER, 'endpoint', 'set-weight', '--network', network, container, weight)
