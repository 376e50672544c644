"""Routing: a container's address, a service VIP or a published port reaches exactly the eligible backends, in proportion."""
import math
from collections import Counter
from ipaddress import ip_address, ip_network

from ..routes import floating_routes, published_routes, vip_routes
from ..state import OUTSIDE
from ..traffic import ANSWER_TIMEOUT, SILENCE_TIMEOUT, Call, parse_answer, sample_call
from .base import Check

# More than the MTU, so that a path that drops full-sized packets is noticed.
LARGE_REQUEST = 4000
WEIGHT_SAMPLES = 150


def wrong_answers(route, outcomes):
    """Yields what is wrong with each of the outcomes of new connections on a route that has backends."""
    for outcome in outcomes:
        answer = parse_answer(outcome)
        if answer is None or answer.server not in route.backends or answer.port != route.target:
            yield f'{route}: expected one of {sorted(route.backends)} at port {route.target}, got "{outcome}"'
        elif _sees_client(route, answer.server) and answer.source != route.source:
            yield f'{route}: {answer.server} saw the client as {answer.source} instead of {route.source}'


def wrong_sources(route, outcomes):
    for answer in map(parse_answer, outcomes):
        if answer.server in route.seen_as and ip_address(answer.source) not in ip_network(route.seen_as[answer.server]):
            yield f'{route}: {answer.server} saw the client as {answer.source} instead of {route.seen_as[answer.server]}'


def failed_attempts(traffic, routes):
    """Opens one connection on each route that has backends."""
    routes = [route for route in routes if route.backends]
    for route, outcomes in zip(routes, traffic.run(map(sample_call, routes))):
        yield from wrong_answers(route, outcomes)


def unexpected_answers(traffic, routes):
    """Tries routes on which nobody may answer."""
    for route, outcomes in zip(routes, traffic.run(sample_call(route, SILENCE_TIMEOUT) for route in routes)):
        yield from (f'{route}: answered by "{outcome}"' for outcome in outcomes if parse_answer(outcome))


def _sees_client(route, server):
    translated = route.service is not None and (server == route.client or server in route.service.external)
    return route.source is not None and not translated


def _connections_by_server(outcomes):
    counts = Counter()
    for outcome, count in outcomes.items():
        counts[parse_answer(outcome).server] += count
    return counts


class Reachability(Check):
    """Tries every route that `routes_of(model)` yields."""

    def __init__(self, cluster, model, routes_of):
        super().__init__(cluster, model)
        self._routes_of = routes_of

    def differences(self):
        routes = list(self._routes_of(self.model))
        for route, outcomes in zip(routes, self.traffic.run(map(self._call, routes))):
            yield from self._judge(route, outcomes)

    @staticmethod
    def _must_refuse(route):
        # ICMP errors are rate-limited, and a host's firewall may drop what is not published.
        return (route.kind == 'VIP' or route.denied) and route.protocol == 'tcp'

    def _call(self, route):
        if not route.backends:
            return sample_call(route) if self._must_refuse(route) else sample_call(route, SILENCE_TIMEOUT)
        if route.service is None:
            return sample_call(route, size=LARGE_REQUEST if route.protocol == 'tcp' else 1)
        # Enough for a backend that should get nothing to have its turn; more only while a backend has not been seen.
        total = sum(route.backends.values())
        return sample_call(route, count=total + 5, servers=1 if route.sticky else len(route.backends), limit=20 * total)

    def _judge(self, route, outcomes):
        if not route.backends:
            outcome, = outcomes
            if parse_answer(outcome) or (self._must_refuse(route) and outcome == '!timeout'):
                yield f'{route}: expected a refusal, got "{outcome}"'
        elif wrong := list(wrong_answers(route, outcomes)) or list(wrong_sources(route, outcomes)):
            yield from wrong
        else:
            servers = sorted(_connections_by_server(outcomes))
            if route.sticky and len(servers) > 1:
                yield f'{route}: the client should stay on one backend, but reached {servers}'
            elif not route.sticky and servers != sorted(route.backends):
                yield f'{route}: reached only {servers} of {sorted(route.backends)}'


class OneClientPort(Check):
    """With --keep-client-address, a backend gets the same addresses and ports twice if a client uses one port towards two nodes."""

    # Several of the connections reach the same backend only by chance, so a repetition could hide a conflict.
    eventual = False

    def differences(self):
        groups = {}
        for route in [*published_routes(self.model), *floating_routes(self.model)]:
            if route.client == OUTSIDE and route.backends and route.service.keeps_client_address:
                groups.setdefault((route.port, route.protocol, ':' in route.address), []).append(route)
        calls = [Call(OUTSIDE, 'sample_from_one_port',
                      dict(addresses=[route.address for route in routes], port=port, protocol=protocol, timeout=ANSWER_TIMEOUT))
                 for (port, protocol, _), routes in groups.items()]
        for routes, results in zip(groups.values(), self.traffic.run(calls)):
            for route, outcomes in zip(routes, results):
                yield from list(wrong_answers(route, outcomes)) or wrong_sources(route, outcomes)


class RemovedVips(Check):
    """A VIP that no service has any more leads nowhere."""

    def __init__(self, cluster, model):
        super().__init__(cluster, model)
        self._previous = []

    def differences(self):
        in_use = {address for holder in [*self.model.endpoints.values(), *self.model.services.values()]
                  for address in holder.addresses.values()}
        removed = [route for route in self._previous if route.address not in in_use and self.traffic.has_agent(route.client)]
        answers = list(unexpected_answers(self.traffic, removed))
        if not answers:
            self._previous = [route for route in vip_routes(self.model) if route.backends]
        return answers


class Weights(Check):
    """Samples two routes for each service, kind of route and node."""

    def __init__(self, cluster, model, scheduler):
        super().__init__(cluster, model)
        self._scheduler = scheduler

    def differences(self):
        groups = {}
        for route in [*vip_routes(self.model), *published_routes(self.model)]:
            if len(route.backends) > 1 and not route.sticky and route.service.scheduler == self._scheduler:
                groups.setdefault((route.service.name, route.kind, route.node), []).append(route)
        routes = list({route.key: route for group in groups.values() for route in (group[0], group[-1])}.values())
        for route, outcomes in zip(routes, self.traffic.run(sample_call(route, count=WEIGHT_SAMPLES) for route in routes)):
            if wrong := list(wrong_answers(route, outcomes)):
                yield from wrong
            elif not proportional(counts := _connections_by_server(outcomes), shares := self._shares(route)):
                yield f'{route}: the shares are {shares}, but the connections went to {dict(counts)}'

    def _shares(self, route):
        # As in IPVS, only `wrr` is weighted.
        return dict.fromkeys(route.backends, 1) if self._scheduler == 'rr' else route.backends


def proportional(counts, weights):
    """Allows three standard deviations of a random choice, plus the tenth by which a balancer may round a share.

    A correct balancer exceeds that in less than one sample of a hundred, and only a failure of every repetition is a violation.
    """
    samples, total = sum(counts.values()), sum(weights.values())
    for server, weight in weights.items():
        share = weight / total
        if abs(counts.get(server, 0) - samples * share) > 3 * math.sqrt(samples * share * (1 - share)) + samples * share / 10:
            return False
    return True
