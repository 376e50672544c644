"""Derives from the model what each container's DNS queries must return. It does no I/O."""
from dataclasses import dataclass
from ipaddress import ip_address

from .state import (
    CONTAINER_ALIASES, CONTAINERS, DOCKER_RESOLVER, FIXED_HOSTS, NETWORKS, SERVICE_ALIASES, SERVICES, Container, node_address)

DOMAIN = 'overlay.internal'
RESOLVER = '169.254.53.53'
ADDRESS_TYPES = {4: 'A', 6: 'AAAA'}
EXISTS, ABSENT, EITHER = ('NOERROR',), ('NXDOMAIN',), ('NOERROR', 'NXDOMAIN')


@dataclass
class Lookup:
    client: Container
    name: str
    kind: str
    answers: list[str]
    codes: tuple[str, ...] = EXISTS
    # None for the container's usual server.
    server: str | None = None
    protocol: str = 'udp'

    def accepts(self, code, answers):
        return code in self.codes and self._comparable(answers) == self._comparable(self.answers)

    def _comparable(self, answers):
        """Of a name only the first label counts, and of SRV weights only their ratio."""
        if self.kind in ('PTR', 'SRV'):
            answers = [answer.split('.')[0] for answer in answers]
        if self.kind == 'SRV':
            records = [(int(weight), rest) for weight, rest in (answer.split(' ', 1) for answer in answers)]
            unit = min((weight for weight, _ in records), default=0) or 1
            return sorted((round(weight / unit), rest) for weight, rest in records)
        return sorted(answers)


def usual_server(model, container):
    """The resolver's fixed address needs a default route, and so does the upstream of Docker's resolver. The gateway does not."""
    if not model.has_egress(container):
        return model.networks_of(container)[0].gateway()
    return DOCKER_RESOLVER if container.docker else RESOLVER


def backend_addresses(model, service, family):
    external = list(service.external) if family == 4 else []
    return [e.addresses[family] for e in model.members(service) if e.eligible and family in e.addresses] + external


def zone(model, network):
    """Maps each name of a network to its addresses by family."""
    names = {}
    for endpoint in model.endpoints_on(network):
        container = endpoint.container.name
        for name in filter(None, [container, endpoint.alias, *(f'{container}.{service}' for service in sorted(endpoint.services))]):
            names[name] = {family: [address] for family, address in endpoint.addresses.items()}
    for alias in SERVICES:
        if sharing := [e for e in model.endpoints_on(network) if alias in e.docker_aliases]:
            preferred = [e for e in sharing if e.container.ready and not e.drained] or sharing
            names[alias] = {family: [e.addresses[family] for e in preferred] for family in network.families}
    for service in model.services_on(network):
        backends = {family: backend_addresses(model, service, family) for family in network.families}
        vips = {family: [vip] for family, vip in service.addresses.items() if backends[family] or not any(backends.values())}
        for name in filter(None, [service.name, service.alias]):
            names[name] = vips if service.mode == 'vip' else backends
            names[f'tasks.{name}'] = backends
    return names


def _address_lookups(client, name, addresses, **options):
    if addresses is None:
        return [Lookup(client, name, kind, [], ABSENT, **options) for kind in ADDRESS_TYPES.values()]
    codes = EXISTS if any(addresses.values()) else EITHER
    return [Lookup(client, name, kind, addresses.get(family, []), codes, **options) for family, kind in ADDRESS_TYPES.items()]


def forward_lookups(model, client):
    """Every name that exists or could have existed: short, and qualified with each network."""
    zones = {network.name: zone(model, network) for network in model.networks_of(client)}
    labels = [*CONTAINERS, *CONTAINER_ALIASES, *SERVICES, *SERVICE_ALIASES, *(f'tasks.{name}' for name in SERVICES + SERVICE_ALIASES)]
    for label in labels:
        found = [names[label] for names in zones.values() if label in names]
        # The manual does not say which network wins if several have the name.
        if len(found) < 2:
            yield from _address_lookups(client, label, found[0] if found else None)
    for network in model.networks_of(client):
        names = zones[network.name]
        members = [f'{e.container.name}.{s.name}' for e in model.endpoints_on(network) for s in model.services_on(network)]
        gateway = network.gateway(network.families[-1])
        for label in dict.fromkeys([*CONTAINERS, *SERVICES, *names, *members]):
            yield from _address_lookups(client, f'{label}.{network.name}.{DOMAIN}', names.get(label), server=gateway)
        for service in model.services_on(network):
            yield from _address_lookups(client, f'{service.name}.{network.name}', names[service.name], protocol='tcp')
    for name in NETWORKS:
        if name not in zones:
            yield from (Lookup(client, f'{label}.{name}.{DOMAIN}', 'A', [], ABSENT) for label in CONTAINERS + SERVICES)
    yield from (Lookup(client, f'node{node}.node.{DOMAIN}', 'A', [node_address(node)]) for node in model.nodes)


def reverse_lookups(model, container):
    for network in model.networks_of(container):
        owners = {network.address(host, family): [] for host in FIXED_HOSTS for family in network.families}
        # A container has one record for each of its services.
        owners |= {address: [e.container.name] * max(len(e.services), 1)
                   for e in model.endpoints_on(network) for address in e.addresses.values()}
        owners |= {address: [s.name] for s in model.services_on(network) for address in s.addresses.values()}
        for address, names in owners.items():
            yield Lookup(container, ip_address(address).reverse_pointer, 'PTR', names, EXISTS if names else EITHER)


def srv_lookups(model, container):
    for network in model.networks_of(container):
        # The manual does not say what the records of external backends are called.
        for service in (s for s in model.services_on(network) if not s.external):
            for port in service.ports:
                answers = [f'{e.weight} {port.target} {e.container.name}' for e in model.members(service) if e.eligible]
                yield Lookup(container, f'_{port.name}._{port.protocol}.{service.name}.{network.name}.{DOMAIN}', 'SRV', answers,
                             EXISTS if answers else EITHER)
