"""Routing of running UDP flows: a client that keeps its socket is answered by a current member of the service."""
from ..routes import published_routes, vip_routes
from ..state import Disruption, node_namespace
from ..traffic import ANSWER_TIMEOUT, Call, parse_answer
from .base import Check


class Senders(Check):
    """Starts a sender on every UDP route of a service. It sends until its container ends, whatever becomes of the service."""

    def __init__(self, cluster, model):
        super().__init__(cluster, model)
        self._started = {}

    def _routes(self):
        return {route.key: route for route in [*vip_routes(self.model), *published_routes(self.model)] if route.protocol == 'udp'}

    def _call(self, method, route, **arguments):
        return Call(route.client, method, {'handle': f'{type(self).__name__} {route.address} {route.port}', **arguments})

    def after_step(self, subject, was_settled):
        if isinstance(subject, Disruption):
            ended = set(map(node_namespace, subject.nodes))
            self._started = {key: route for key, route in self._started.items() if route.client not in ended}
        return ()

    def differences(self):
        routes = [route for route in self._routes().values() if route.backends]
        new = {route.key: route for route in routes if route.key not in self._started}
        self.traffic.run(self._call('start_sender', route, address=route.address, port=route.port) for route in new.values())
        self._started |= new
        for route, outcome in zip(routes, self.traffic.run(self._call('await_sender', route, timeout=ANSWER_TIMEOUT) for route in routes)):
            answer = parse_answer(outcome)
            if answer is None or answer.server not in route.members or answer.port != route.target:
                yield f'{route}: a running sender expected one of {sorted(route.members)} at port {route.target}, got "{outcome}"'


class Failover(Senders):
    """Senders that must only follow eligible backends that come and go while every daemon runs. Other changes replace them."""

    def __init__(self, cluster, model):
        super().__init__(cluster, model)
        self._settings = {}

    def _settings_of(self, route):
        service = route.service
        node_is_on_network = any(endpoint.container.node == route.node for endpoint in self.model.endpoints_on(service.network))
        ineligible = route.members - set(route.backends)
        return service.name, service.balancer, service.publish, route.target, route.source, node_is_on_network, ineligible

    def after_step(self, subject, was_settled):
        super().after_step(subject, was_settled)
        routes, before = self._routes(), self._settings
        self._settings = {key: self._settings_of(route) for key, route in routes.items() if route.backends and not self.model.stopped_nodes}
        ended = [self._started.pop(key) for key in list(self._started) if key not in before or before[key] != self._settings.get(key)]
        self.traffic.run(self._call('stop_sender', route) for route in ended if self.traffic.has_agent(route.client))
        return ()
