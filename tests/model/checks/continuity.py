"""Continuity: a TCP connection survives every operation that does not remove one of its ends or its port."""
import itertools
from typing import NamedTuple

from ..routes import Route, all_routes
from ..state import Disruption
from ..traffic import ANSWER_TIMEOUT, Call, parse_answer
from .base import Check
from .routing import failed_attempts


class Connection(NamedTuple):
    handle: int
    route: Route
    # The first answer, which every later one repeats.
    outcome: str
    publish: str | None


def _publish_mode(route):
    return route.service.publish if route.kind == 'published port' else None


class WithoutDaemon(Check):
    """When a daemon of a settled cluster has ended, the kernel still serves every route."""

    def after_step(self, subject, was_settled):
        return failed_attempts(self.traffic, all_routes(self.model)) if was_settled and self.model.stopped_nodes else ()


class HeldConnections(Check):
    """Keeps one connection open on every TCP route, and uses it at each check."""
    eventual = False

    def __init__(self, cluster, model):
        super().__init__(cluster, model)
        self._held = {}
        self._handles = itertools.count()

    def after_step(self, subject, was_settled):
        routes = {route.key: route for route in all_routes(self.model)}
        if isinstance(subject, Disruption):
            routes = {key: route for key, route in routes.items() if not subject.interrupts(route)}
        ended = [self._held.pop(key) for key, held in list(self._held.items()) if not self._must_survive(held, routes.get(key))]
        self.traffic.run(Call(held.route.client, 'close_connection', {'handle': held.handle})
                         for held in ended if self.traffic.has_agent(held.route.client))
        return ()

    @staticmethod
    def _must_survive(held, route):
        return (route is not None and route.service is held.route.service and route.target == held.route.target
                and route.source == held.route.source and route.uplink is held.route.uplink and _publish_mode(route) == held.publish
                and parse_answer(held.outcome).server in route.members)

    def differences(self):
        connections = list(self._held.values())
        outcomes = self.traffic.run(Call(held.route.client, 'use_connection', {'handle': held.handle}) for held in connections)
        for held, outcome in zip(connections, outcomes):
            if outcome != held.outcome:
                yield f'{held.route}: the open connection to "{held.outcome}" got "{outcome}"'
        yield from self._open_missing()

    def _open_missing(self):
        routes = {next(self._handles): route for route in all_routes(self.model)
                  if route.protocol == 'tcp' and route.backends and route.key not in self._held}
        calls = (Call(route.client, 'open_connection', dict(handle=handle, address=route.address, port=route.port, timeout=ANSWER_TIMEOUT))
                 for handle, route in routes.items())
        for (handle, route), outcome in zip(routes.items(), self.traffic.run(calls)):
            if parse_answer(outcome):
                self._held[route.key] = Connection(handle, route, outcome, _publish_mode(route))
            else:
                yield f'{route}: a new connection on a settled cluster got "{outcome}"'
