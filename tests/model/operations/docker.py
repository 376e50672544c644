"""What users do with Docker. `kill` and `detach` are `docker rm --force` and `docker network disconnect` for these containers."""
from dataclasses import replace

from ..state import CONTAINERS, MANAGER, NODES, SERVICES, Container, DockerContainer, Endpoint
from .base import Operation, pick


def _add_endpoint(model, container, network, aliases=()):
    endpoint = Endpoint(container, model.networks[network], set(), container.docker.weight, None, None, docker_aliases=aliases)
    model.endpoints[container.name, network] = endpoint
    model.join_labelled_services()
    # In a tuple, since the check `readiness` is for `attach`: labels take effect a moment after Docker returns.
    return (endpoint,)


def _name_is_free(model, container):
    return all(endpoint.container.name != container for endpoint in model.departing)


class Run(Operation):
    def draw(self, model, rng):
        return {'container': pick(rng, CONTAINERS), 'node': pick(rng, NODES), 'network': pick(rng, model.networks),
                'services': [name for name in SERVICES if rng.random() < 0.6], 'weight': pick(rng, [1, 1, 4]),
                'compose_aliases': rng.random() < 0.6}

    def allowed(self, model, container, node, network, **_):
        return (container not in model.containers and node not in model.stopped_nodes and network in model.networks
                and _name_is_free(model, container))

    def apply(self, model, container, node, network, services, weight, compose_aliases):
        labels = DockerContainer(frozenset(services), weight)
        model.containers[container] = Container(container, node, model.new_namespace(container), docker=labels)
        return _add_endpoint(model, model.containers[container], network, tuple(services) if compose_aliases else ())

    def execute(self, cluster, subject, **_):
        cluster.docker.run(*subject)


class ContainerOperation(Operation):
    """Base of the operations on a Docker container whose node has a running daemon."""

    def draw(self, model, rng):
        return {'container': pick(rng, (name for name, container in model.containers.items() if container.docker))}

    def accepts(self, model, container, **change):
        raise NotImplementedError

    def allowed(self, model, container, **change):
        found = model.containers.get(container)
        return bool(found and found.docker) and found.node not in model.stopped_nodes and self.accepts(model, found, **change)


class Connect(ContainerOperation):
    def draw(self, model, rng):
        return super().draw(model, rng) | {'network': pick(rng, model.networks)}

    def accepts(self, model, container, network):
        return network in model.networks and (container.name, network) not in model.endpoints and _name_is_free(model, container.name)

    def apply(self, model, container, network):
        return _add_endpoint(model, model.containers[container], network)

    def execute(self, cluster, subject, container, network):
        node = subject[0].container.node
        cluster.docker.await_network(node, network)
        cluster.docker.command(node, 'network', 'connect', network, container)
        cluster.docker.await_endpoint(*subject)


class Restart(ContainerOperation):
    """With `without_manager`, the manager's daemon is down while a worker's container stops and starts."""

    def __init__(self, without_manager):
        self.without_manager = without_manager

    def accepts(self, model, container):
        # Docker does not define which of several networks gets the default route at a start.
        return (len(model.endpoints_of(container)) == 1 and not container.docker.paused
                and not (self.without_manager and container.node == MANAGER))

    def apply(self, model, container):
        before = model.containers[container]
        [endpoint] = model.endpoints_of(before)
        model.remove_endpoint(container, endpoint.network.name)
        after = replace(before, namespace=model.new_namespace(container), docker=replace(before.docker, stopping=False))
        model.containers[container] = after
        return before, *_add_endpoint(model, after, endpoint.network.name, endpoint.docker_aliases)

    def execute(self, cluster, subject, container):
        before, endpoint = subject
        cluster.kill_container(before.namespace)
        if self.without_manager:
            cluster.stop_daemon(MANAGER, 'kill')
        cluster.docker.command(before.node, 'restart', '--time', 0, container)
        cluster.docker.enter(endpoint.container)
        if self.without_manager:
            cluster.start_daemon(MANAGER)
        cluster.docker.await_endpoint(endpoint)


class SetPaused(ContainerOperation):
    def __init__(self, paused):
        self.paused = paused

    def accepts(self, model, container):
        return container.docker.paused != self.paused

    def apply(self, model, container):
        model.containers[container].docker.paused = self.paused
        return model.containers[container]

    def execute(self, cluster, subject, container):
        cluster.docker.command(subject.node, 'pause' if self.paused else 'unpause', container)


class Signal(ContainerOperation):
    """SIGTERM is the stop signal, and takes the container out of its services. SIGHUP changes nothing."""

    def __init__(self, signal):
        self.signal = signal

    def accepts(self, model, container):
        return container.ready

    def apply(self, model, container):
        model.containers[container].docker.stopping = self.signal == 'TERM'
        return model.containers[container]

    def execute(self, cluster, subject, container):
        cluster.docker.command(subject.node, 'kill', '--signal', self.signal, container)


class Prune(Operation):
    """Docker removes the networks that have no container on a node, and the daemon puts them back."""

    def draw(self, model, rng):
        return {'node': pick(rng, NODES)}

    def allowed(self, model, node):
        return bool(model.networks) and node not in model.stopped_nodes

    def apply(self, model, node):
        return list(model.networks)

    def execute(self, cluster, subject, node):
        cluster.docker.command(node, 'network', 'prune', '--force')
        for network in subject:
            cluster.docker.await_network(node, network)
