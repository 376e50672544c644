"""Readiness: when `attach` returns on a settled cluster, the container's first packet to anything works."""
from ..names import DOMAIN, Lookup, zone
from ..routes import container_routes, egress_routes, vip_routes
from ..state import Endpoint
from .base import Check
from .dns import outside_lookups, wrong_lookups
from .routing import failed_attempts


class FirstPacket(Check):
    def after_step(self, subject, was_settled):
        attached = isinstance(subject, Endpoint) and any(subject is endpoint for endpoint in self.model.endpoints.values())
        if not (attached and was_settled):
            return
        # Whichever goes first hides a delay of the other, so containers alternate.
        probes = [self._connections(subject), self._queries(subject)]
        for probe in probes if self.model.containers_created % 2 else reversed(probes):
            yield from probe

    def _connections(self, endpoint):
        routes = [route for routes_of in (vip_routes, container_routes, egress_routes) for route in routes_of(self.model)]
        yield from failed_attempts(self.traffic, (route for route in routes if route.client == endpoint.container.namespace))

    def _queries(self, endpoint):
        network = endpoint.network
        lookups = [Lookup(endpoint.container, f'{name}.{network.name}.{DOMAIN}', 'A', addresses[4])
                   for name, addresses in zone(self.model, network).items() if addresses[4]]
        yield from wrong_lookups(self.traffic, self.model, [*lookups, *outside_lookups(self.model, endpoint.container)])
