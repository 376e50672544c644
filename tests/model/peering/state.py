"""What the two clusters should contain, and who should answer a request. It does no I/O."""
from dataclasses import dataclass, field
from typing import NamedTuple

PORT = 80
# Both clusters have the same subnets, services and ports, so a request that goes astray finds a server.
NETWORKS = ('app', 'side', 'secret', 'spare')
ENCRYPTED, SWITCHED = 'secret', 'spare'
SERVICES = {'web': 'app', 'db': 'app', 'vault': ENCRYPTED, 'cache': SWITCHED}
EXPORTABLE = ('web', 'db', 'vault')
FAILING_OVER = ('web', 'vault')
# Requests that must not be readable on the underlay carry this word, and so do their answers.
PRIVATE, PUBLIC = 'CONFIDENTIAL', 'PUBLIC'


def address(network, family, host):
    number = NETWORKS.index(network) + 1
    return f'10.77.{number}.{host}' if family == 4 else f'fd00:77:{number}::{host and 0xf000 + host:x}'


class Vip(NamedTuple):
    """A service of a cluster, or its import of the other cluster's."""
    service: str
    imported: bool

    @property
    def name(self):
        return f'{self.service}-far' if self.imported else self.service

    @property
    def network(self):
        return SERVICES[self.service]

    def address(self, family):
        return address(self.network, family, (210 if self.imported else 200) + list(SERVICES).index(self.service))


@dataclass
class Container:
    """Its name, which its server answers with, is SITE-SERVICE-NUMBER. The first network has the default route."""
    name: str
    node: int
    service: str | None
    networks: list[str]
    # By network, as `attach` printed them.
    addresses: dict[str, dict[int, str]] = field(default_factory=dict)


class Saved(NamedTuple):
    """What a backup or a disk snapshot has."""
    secret: int | None
    imports: frozenset[str]


@dataclass
class Site:
    name: str
    # The first is the manager.
    hosts: tuple[int, ...]
    gateways: tuple[int, ...] = ()
    containers: dict[str, Container] = field(default_factory=dict)
    # Counts the peering's secrets. None: this cluster has removed its peer.
    secret: int | None = 1
    exports: set[str] = field(default_factory=set)
    imports: set[str] = field(default_factory=set)
    failovers: set[str] = field(default_factory=set)
    encrypted: set[str] = field(default_factory=lambda: {ENCRYPTED})
    # The VIPs that were private at the last check, when every node had learnt of that, and have been since.
    known_private: set[Vip] = field(default_factory=set)
    # Likewise the exports that the other cluster knows of.
    known_exports: set[str] = field(default_factory=set)
    backup: Saved | None = None
    disk: Saved | None = None
    is_rotating_ca: bool = False

    @property
    def manager(self):
        return self.hosts[0]

    @property
    def nodes(self):
        return self.hosts + self.gateways

    def vips(self):
        return [Vip(name, False) for name in SERVICES] + [Vip(name, True) for name in sorted(self.imports)]

    def is_private(self, vip):
        return vip.imported or vip.network in self.encrypted

    def backends(self, service):
        return {container.name for container in self.containers.values() if container.service == service}

    def saved(self):
        return Saved(self.secret, frozenset(self.imports))


class Model:
    def __init__(self):
        self.sites = {site.name: site for site in (Site('dc1', (1, 2), gateways=(3, 4)), Site('dc2', (5, 6)))}
        self.nodes = tuple(node for site in self.sites.values() for node in site.nodes)
        self.settled = False
        self.last_number = 1
        # These faults end at the next check.
        self.stopped = set()
        self.without_wireguard = set()
        # A host that booted from an old disk cannot know what has been encrypted since, so it sends no probes.
        self.rolled_back = set()
        # These last: the hosts of the two sites reach each other only through gateways, and only with small packets.
        self.wan = {'blocked': False, 'narrow': False}

    @property
    def is_peered(self):
        return all(site.secret for site in self.sites.values())

    def other(self, site):
        return next(other for other in self.sites.values() if other is not site)

    def site_of(self, node):
        return next(site for site in self.sites.values() if node in site.nodes)

    def next_number(self):
        self.last_number += 1
        return self.last_number

    def eligible(self, site, vip):
        """The containers that may answer a new connection in a settled state."""
        other = self.other(site)
        remote = other.backends(vip.service) if self.is_peered and vip.service in other.exports else set()
        if vip.imported:
            return remote
        return site.backends(vip.service) or (remote if vip.service in site.failovers else set())

    def text(self, site, vip):
        """A request's text: whether it is private, and how the names of all servers that it may ever reach begin."""
        sites = [self.other(site)] if vip.imported else self.sites.values() if vip.service in FAILING_OVER else [site]
        return ' '.join([PRIVATE if vip in site.known_private else PUBLIC, *(f'{one.name}-{vip.service}-' for one in sites)])
