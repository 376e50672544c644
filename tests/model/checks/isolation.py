"""Isolation: a container reaches nothing on networks that it is not on, and nothing outside from an internal network."""
from ..routes import Route
from ..state import OUTSIDE_ADDRESSES, PROTOCOLS, TARGET_PORTS
from .base import Check
from .routing import unexpected_answers


class Isolation(Check):
    eventual = False

    def differences(self):
        routes = [Route('forbidden', container.namespace, address, TARGET_PORTS[0], protocol, TARGET_PORTS[0])
                  for container in self.model.containers.values() for address in self._forbidden(container) for protocol in PROTOCOLS]
        return unexpected_answers(self.traffic, routes)

    def _forbidden(self, container):
        own = self.model.networks_of(container)
        for holder in [*self.model.endpoints.values(), *self.model.services.values()]:
            if holder.network not in own:
                yield from holder.addresses.values()
        if not self.model.has_egress(container):
            yield from OUTSIDE_ADDRESSES.values()
