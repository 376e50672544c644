"""The model: what the cluster should contain. It does no I/O.

Operations decide everything here except the addresses that the product allocates. Those are copied from the output of the
command that allocated them, stay empty while a sequence is generated, and never influence which operation comes next.
"""
from dataclasses import dataclass, field
from typing import NamedTuple

# Small pools make names, ports and addresses collide and return often.
NODES = (1, 2, 3)
MANAGER = 1
NETWORKS = ('na', 'nb', 'nc')
SUBNETS = (1, 2, 3)
SERVICES = ('s0', 's1', 's2', 's3')
SERVICE_ALIASES = ('www', 'api', 'db')
CONTAINERS = ('c0', 'c1', 'c2', 'c3', 'c4', 'c5', 'c6')
CONTAINER_ALIASES = ('blue', 'green')
FIXED_HOSTS = (200, 201)
PROTOCOLS = ('tcp', 'udp')
TARGET_PORTS = (80, 81)
PUBLISHED_PORTS = (8080, 8081, 8082)
FLOATING_VIPS = ('f0', 'f1')
DOCKER_RESOLVER = '127.0.0.11'
EXTERNAL_BACKENDS = ('198.51.100.11', '198.51.100.12')

# The layout of tools/lib/cluster.sh.
OUTSIDE = 'out'
OUTSIDE_ADDRESSES = {4: '198.51.100.1', 6: '2001:db8:51::1'}
# Its source towards the nodes.
OUTSIDE_SOURCES = {4: '192.0.2.254', 6: '2001:db8:2::fe'}


def node_address(node, family=4):
    return f'192.0.2.{node}' if family == 4 else f'2001:db8:2::{node}'


def node_name(node):
    return f'node{node}'


def node_namespace(node):
    return f'n{node}'


class Port(NamedTuple):
    published: int | None
    target: int
    protocol: str

    @property
    def name(self):
        return f'{self.protocol}{self.target}'


class Rule(NamedTuple):
    source: str
    destination: str
    # PORT/PROTOCOL, or None for all.
    ports: str | None

    @property
    def words(self):
        return self.source, f'{self.destination}:{self.ports}' if self.ports else self.destination


@dataclass
class Network:
    name: str
    subnet: int
    families: tuple[int, ...]
    internal: bool
    rules: set[Rule] = field(default_factory=set)
    # Modes by group; the network's own is under ''.
    ingress: dict[str, str] = field(default_factory=dict)
    egress: dict[str, str] = field(default_factory=dict)
    # None until a step has set it.
    multicast: bool | None = None

    @property
    def is_enforced(self):
        return 'enforce' in [*self.ingress.values(), *self.egress.values()]

    def address(self, host, family=4):
        return f'10.77.{self.subnet}.{host}' if family == 4 else f'fd00:77:{self.subnet}::{host or ""}'

    def prefix(self, family=4):
        return f'{self.address(0, family)}/{24 if family == 4 else 64}'

    def gateway(self, family=4):
        return self.address(1, family)


@dataclass
class Service:
    name: str
    network: Network
    mode: str
    ports: list[Port]
    alias: str | None
    fixed_host: int | None
    balancer: str
    scheduler: str = 'wrr'
    affinity: int = 0
    publish: str = 'ingress'
    keeps_client_address: bool = False
    external: dict[str, int] = field(default_factory=dict)
    addresses: dict[int, str] = field(default_factory=dict)

    @property
    def sticky(self):
        return self.scheduler in ('sh', 'mh') or self.affinity > 0

    @property
    def published(self):
        return [port for port in self.ports if port.published]


@dataclass
class DockerContainer:
    # From its labels. The services need not exist, and may be on any network.
    services: frozenset[str]
    weight: int
    paused: bool = False
    stopping: bool = False


@dataclass
class Container:
    name: str
    node: int
    namespace: str
    docker: DockerContainer | None = None

    @property
    def ready(self):
        return not (self.docker and (self.docker.paused or self.docker.stopping))


@dataclass
class Endpoint:
    container: Container
    network: Network
    services: set[str]
    weight: int
    alias: str | None
    fixed_host: int | None
    drained: bool = False
    addresses: dict[int, str] = field(default_factory=dict)
    mac: str = ''
    # Names of services that the container also has as aliases, as under Compose.
    docker_aliases: tuple[str, ...] = ()

    @property
    def eligible(self):
        return self.weight > 0 and not self.drained and self.container.ready


@dataclass
class FloatingVip:
    name: str
    # Its VRID, and the last part of its address.
    number: int
    mode: str
    # By node; 0: the node does not take part.
    priorities: dict[int, int]
    unicast: bool

    @property
    def address(self):
        return node_address(self.number)


@dataclass
class Model:
    manager_count: int = 1
    networks: dict[str, Network] = field(default_factory=dict)
    services: dict[str, Service] = field(default_factory=dict)
    containers: dict[str, Container] = field(default_factory=dict)
    endpoints: dict[tuple[str, str], Endpoint] = field(default_factory=dict)
    floating_vips: dict[str, FloatingVip] = field(default_factory=dict)
    # The floating VIP, by network and container.
    egress_rules: dict[tuple[str, str], str] = field(default_factory=dict)
    containers_created: int = 0
    floating_vips_created: int = 0
    # Nodes on which the script that the floating VIPs track fails.
    failing_nodes: set[int] = field(default_factory=set)
    stopped_nodes: set[int] = field(default_factory=set)
    # Endpoints whose removal no command has waited for. Their names and addresses count as taken until the next check.
    departing: list[Endpoint] = field(default_factory=list)
    # The node of the last container with a fixed address, by subnet and host. The address may still be reserved for that node.
    reserved_for: dict[tuple[int, int], int] = field(default_factory=dict)
    # Whether the last step was a check.
    settled: bool = True
    # Nodes that have a disk snapshot to return to.
    saved_disks: set[int] = field(default_factory=set)
    has_backup: bool = False

    @property
    def nodes(self):
        """There is always a worker, so that some containers outlive the loss of every manager."""
        return tuple(range(1, max(len(NODES), self.manager_count + 1) + 1))

    @property
    def managers(self):
        return self.nodes[:self.manager_count]

    @property
    def workers(self):
        return self.nodes[self.manager_count:]

    def endpoints_of(self, container):
        return [e for e in self.endpoints.values() if e.container is container]

    def endpoints_on(self, network):
        return [e for e in self.endpoints.values() if e.network is network]

    def services_on(self, network):
        return [s for s in self.services.values() if s.network is network]

    def members(self, service):
        return [e for e in self.endpoints.values() if service.name in e.services]

    def networks_of(self, container):
        return [e.network for e in self.endpoints_of(container)]

    def attached_containers(self):
        return [c for c in self.containers.values() if self.endpoints_of(c)]

    def uplinks(self, container, family=4):
        """The container's endpoints that lead outside. The first has the default route."""
        return [e for e in self.endpoints_of(container) if not e.network.internal and family in e.network.families]

    @staticmethod
    def has_host_access(network):
        return not network.internal

    def has_egress(self, container, family=4):
        return bool(self.uplinks(container, family))

    def has_egress_rule(self, container):
        """Such a container cannot join another network."""
        return any(name == container for _, name in self.egress_rules)

    def holder(self, vip):
        """None if no node is eligible."""
        return max((node for node in NODES if vip.priorities[node] and node not in self.failing_nodes),
                   key=vip.priorities.get, default=None)

    def host_is_free(self, network, host):
        # Only a running daemon releases a reserved address.
        if self.reserved_for.get((network.subnet, host)) in self.stopped_nodes:
            return False
        owners = [*self.endpoints.values(), *self.departing, *self.services.values()]
        return host is None or not any(o.network is network and o.fixed_host == host for o in owners)

    def new_namespace(self, container):
        self.containers_created += 1
        return f'{container}-{self.containers_created}'

    def join_labelled_services(self):
        for endpoint in self.endpoints.values():
            if endpoint.container.docker:
                endpoint.services = {s.name for s in self.services_on(endpoint.network)} & endpoint.container.docker.services

    def remove_endpoint(self, container, network):
        return self.endpoints.pop((container, network))

    def remove_service(self, name):
        for endpoint in self.endpoints.values():
            endpoint.services.discard(name)
        return self.services.pop(name)


@dataclass
class Disruption:
    """The subject of a lifecycle operation. `model` is the state after it."""
    model: Model
    # The nodes that lose power, and the containers that end with them.
    nodes: tuple[int, ...]
    containers: list[Container]
    # Whether the registry returns to an earlier state.
    reverts: bool

    def interrupts(self, route):
        return route.node in self.nodes or (self.reverts and route.service is not None)
