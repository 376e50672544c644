"""Partitions of the overlay alone: VXLAN is dropped between some nodes, and everything else passes."""
import time

from ..errors import Violation
from ..routes import published_routes, vip_routes
from ..traffic import parse_answer, sample_call
from .base import Operation, pick

# The manual promises 10 s.
REROUTE_TIME = 15
HEAL_TIMEOUT = 30


class Partition(Operation):
    """`node` gets no VXLAN from `other`, or from any node if that is None. With `two_way`, they get none from it either."""

    def __init__(self, with_quorum):
        self._with_quorum = with_quorum

    def draw(self, model, rng):
        return {'node': pick(rng, model.nodes), 'other': pick(rng, [None, *model.nodes]), 'two_way': pick(rng, [False, True])}

    def allowed(self, model, node, other, two_way):
        return model.settled and node != other and any(
            0 < len(_reachable(model, route, _pairs(model, node, other))) < len(route.backends) for route in self._routes(model))

    def apply(self, model, node, other, two_way):
        return model

    def execute(self, cluster, subject, node, other, two_way):
        model, pairs = subject, _pairs(subject, node, other)
        stopped = () if self._with_quorum else model.managers
        for manager in stopped:
            cluster.stop_daemon(manager, 'kill')
        for receiver in model.nodes:
            if two_way or receiver == node:
                cluster.drop_vxlan(receiver, [sender for sender in model.nodes if {sender, receiver} in pairs])
        time.sleep(REROUTE_TIME)
        failures = list(self._failures(cluster, model, pairs))
        for receiver in model.nodes:
            cluster.drop_vxlan(receiver, [])
        if failures:
            raise Violation('partition', failures)
        for manager in stopped:
            cluster.launch_daemon(manager)
        _await_healing(cluster, model)

    def _routes(self, model):
        """A node whose daemon is stopped cannot change its routes."""
        return [route for route in [*vip_routes(model), *published_routes(model)] if self._with_quorum or route.node not in model.managers]

    def _failures(self, cluster, model, pairs):
        """Every client that can reach some backend gets only answers."""
        routes = [route for route in self._routes(model) if _reachable(model, route, pairs)]
        calls = (sample_call(route, count=sum(route.backends.values()) + 5) for route in routes)
        for route, outcomes in zip(routes, cluster.traffic.run(calls)):
            yield from (f'{route}: got "{outcome}" {REROUTE_TIME} s after the fault' for outcome in outcomes if not parse_answer(outcome))


def _pairs(model, node, other):
    return [{node, end} for end in model.nodes if end != node and other in (None, end)]


def _reachable(model, route, pairs):
    nodes = {container.namespace: container.node for container in model.containers.values()}
    return [backend for backend in route.backends if {route.node, nodes.get(backend)} not in pairs]


def _await_healing(cluster, model):
    """The next step may be one that gets a single attempt."""
    deadline = time.monotonic() + HEAL_TIMEOUT
    while late := [node for node in model.nodes
                   if (status := cluster.status(node)).get('brokenPaths') or not status.get('managersReachable')]:
        if time.monotonic() > deadline:
            raise Violation('partition', [f'node{node} has not recovered after {HEAL_TIMEOUT} s' for node in late])
        time.sleep(0.3)
