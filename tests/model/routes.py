"""Derives from the model who must answer each client at each address and port. It does no I/O."""
from dataclasses import dataclass, field, replace

from . import policy
from .state import (
    OUTSIDE, OUTSIDE_ADDRESSES, OUTSIDE_SOURCES, PROTOCOLS, PUBLISHED_PORTS, TARGET_PORTS, Endpoint, Network, Service, node_address,
    node_namespace)


@dataclass
class Route:
    """Servers and clients are named by their namespaces; servers on the outside host by their addresses."""
    kind: str
    client: str
    address: str
    port: int
    protocol: str
    # The port at which the server receives the traffic.
    target: int
    # Weights of the servers that take new connections. Without any, nobody may answer.
    backends: dict[str, int] = field(default_factory=dict)
    # Servers that may keep existing connections: drained ones too.
    members: frozenset[str] = frozenset()
    service: Service | None = None
    # The node whose kernel chooses the backend.
    node: int | None = None
    # The client's address as a container on its network sees it, where the manual promises one.
    source: str | None = None
    # The client's endpoint that has the default route, if the traffic follows it. Its connections end with that endpoint.
    uplink: Endpoint | None = None
    # Behind a published port: the prefix in which each container must see the source of a new connection.
    seen_as: dict[str, str] = field(default_factory=dict)
    # The network whose policy applies, and whether that refuses the connection.
    network: Network | None = None
    denied: bool = False

    def under_policy(self, network, is_allowed):
        if is_allowed:
            return replace(self, network=network)
        return replace(self, network=network, denied=True, backends={}, members=frozenset())

    @property
    def key(self):
        return self.client, self.address, self.port, self.protocol

    @property
    def sticky(self):
        return self.service is not None and self.service.sticky

    def __str__(self):
        what = f'{self.kind} {self.service.name}' if self.service else self.kind
        return f'{self.client} -> {self.address} {self.port}/{self.protocol} ({what})'


def _pool(model, service, family, only_node=None):
    endpoints = [e for e in model.members(service) if only_node in (None, e.container.node)]
    external = service.external if family == 4 else {}
    backends = {e.container.namespace: e.weight for e in endpoints if e.eligible} | external
    return backends, frozenset([e.container.namespace for e in endpoints] + list(external))


def _direct(kind, client, address, protocol, server, source):
    port = TARGET_PORTS[0]
    return Route(kind, client.namespace, address, port, protocol, port, {server: 1}, frozenset([server]), source=source)


def container_routes(model):
    for client in model.endpoints.values():
        for server in model.endpoints_on(client.network):
            if server is client:
                continue
            for family, address in server.addresses.items():
                for protocol in PROTOCOLS:
                    route = _direct('container', client.container, address, protocol, server.container.namespace, client.addresses[family])
                    is_allowed = policy.allows(client.network, client, [policy.groups(server)], route.port, protocol)
                    yield route.under_policy(client.network, is_allowed)


def egress_routes(model):
    for container in model.containers.values():
        for family, address in OUTSIDE_ADDRESSES.items():
            if model.has_egress(container, family) and not (family == 4 and model.has_egress_rule(container.name)):
                for protocol in PROTOCOLS:
                    route = _direct('egress', container, address, protocol, address, node_address(container.node, family))
                    yield _leaving(route, model.uplinks(container, family)[0], policy.INTERNET)


def fixed_egress_routes(model):
    for (network, container), name in model.egress_rules.items():
        if endpoint := model.endpoints.get((container, network)):
            vip, address = model.floating_vips[name], OUTSIDE_ADDRESSES[4]
            for protocol in PROTOCOLS:
                route = _direct('fixed egress', endpoint.container, address, protocol, address, vip.address)
                yield _leaving(route if model.holder(vip) else replace(route, backends={}), endpoint, policy.INTERNET)


def _leaving(route, uplink, destination):
    return route.under_policy(uplink.network, policy.allows_egress(uplink, destination, route.port, route.protocol))


def vip_routes(model):
    for service in model.services.values():
        served = {(port.target, port.protocol) for port in service.ports}
        clients = [(client.container.namespace, client.container.node, client.addresses, client)
                   for client in model.endpoints_on(service.network)]
        if model.has_host_access(service.network):
            clients += [(node_namespace(node), node, {}, policy.HOST) for node in model.nodes]
        for namespace, node, sources, client in clients:
            for family, address in service.addresses.items():
                for port in TARGET_PORTS:
                    for protocol in PROTOCOLS:
                        pool = _pool(model, service, family) if not served or (port, protocol) in served else ({}, frozenset())
                        route = Route('VIP', namespace, address, port, protocol, port, *pool, service, node, sources.get(family))
                        if (verdict := policy.vip_verdict(model, service, client, port, protocol)) is not None:
                            yield route.under_policy(service.network, verdict)


def published_routes(model):
    owners = {(port.published, port.protocol): (service, port) for service in model.services.values() for port in service.published}
    for node in model.nodes:
        for number in PUBLISHED_PORTS:
            for protocol in PROTOCOLS:
                if (number, protocol) in owners:
                    yield from _published_port(model, node, *owners[number, protocol])
                else:
                    yield Route('unpublished port', OUTSIDE, node_address(node), number, protocol, number)


def _published_port(model, node, service, port):
    entrances = [(OUTSIDE, None, node_address(node, family), family) for family in service.network.families]
    entrances.append((node_namespace(node), node, '127.0.0.1', 4))
    uplinks = {c.namespace: model.uplinks(c)[0] for c in model.containers.values() if model.has_egress(c)}
    entrances += [(namespace, uplink.container.node, node_address(node), 4) for namespace, uplink in uplinks.items()]
    if service.keeps_client_address:
        entrances += [(node_namespace(other), other, node_address(node), 4) for other in model.nodes if other != node]
    for client, client_node, address, family in entrances:
        # The node's own clients are masqueraded, so any backend can answer them.
        if port.protocol == 'udp' and client_node != node and any(
                e.container.node == node and _must_choose_udp_source(model, e, family) for e in model.members(service)):
            continue
        pool = _pool(model, service, family, None if service.publish == 'ingress' else node)
        source = None if client_node == node else OUTSIDE_SOURCES[family] if client == OUTSIDE else node_address(client_node)
        route = Route('published port', client, address, port.published, port.protocol, port.target, *pool, service, node,
                      seen_as=dict(_sources_seen(model, service, node, port.protocol, family, source)))
        yield _leaving(route, uplinks[client], policy.HOST) if client in uplinks else route


def _sources_seen(model, service, entry, protocol, family, source):
    """`source` is None for the entry node's own clients, which are always masqueraded."""
    for backend in model.members(service):
        is_misrouted = protocol == 'udp' and model.uplinks(backend.container, family)[:1] != [backend]
        is_kept = source and not is_misrouted and (service.keeps_client_address or backend.container.node == entry)
        yield backend.container.namespace, source if is_kept else service.network.prefix(family)


def floating_routes(model):
    """Published ports also answer on the floating VIPs of a node."""
    for route in published_routes(model):
        for vip in model.floating_vips.values():
            if route.client == OUTSIDE and route.address == node_address(model.holder(vip)):
                yield replace(route, address=vip.address)


def _must_choose_udp_source(model, backend, family):
    """Whether the manual requires this backend to answer from the address at which it received a request, which the agent does not do."""
    services = [model.services[name] for name in backend.services]
    return (model.uplinks(backend.container, family)[0] is not backend
            and any(s.publish == 'local' and port.protocol == 'udp' for s in services for port in s.published))


def all_routes(model):
    clients = {container.namespace: container for container in model.containers.values()}
    outward = [replace(route, uplink=model.uplinks(clients[route.client], 6 if ':' in route.address else 4)[0])
               if route.client in clients and route.kind != 'unpublished port' else route
               for route in [*egress_routes(model), *published_routes(model)]]
    return [*container_routes(model), *vip_routes(model), *outward]
