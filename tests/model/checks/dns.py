"""Routing by name and Resolution: the cluster's names give the model's addresses, and outside names the upstream's."""
import itertools
from dataclasses import replace

from ..agent.server import outside_address
from ..programs import concurrently, run
from ..names import ABSENT, DOMAIN, RESOLVER, Lookup, forward_lookups, reverse_lookups, srv_lookups, usual_server
from ..traffic import ANSWER_TIMEOUT, Call
from .base import Check

UNPRIVILEGED = ('setpriv', '--reuid', '65534', '--regid', '65534', '--clear-groups')
# The resolver has not cached these names yet.
_unused_host_numbers = itertools.count(1)


def wrong_lookups(traffic, model, lookups):
    """Sends each query once, and yields the answers that differ."""
    lookups = [replace(lookup, server=lookup.server or usual_server(model, lookup.client)) for lookup in lookups]
    calls = (Call(q.client.namespace, 'resolve',
                  dict(server=q.server, name=q.name, kind=q.kind, protocol=q.protocol, timeout=ANSWER_TIMEOUT)) for q in lookups)
    for lookup, (code, answers) in zip(lookups, traffic.run(calls)):
        if not lookup.accepts(code, answers):
            yield (f'{lookup.client.namespace}: {lookup.kind} {lookup.name} at {lookup.server} over {lookup.protocol}: '
                   f'expected {" or ".join(lookup.codes)} {sorted(lookup.answers)}, got {code} {answers}')


def outside_lookups(model, client):
    for name in ('host0.example.com', f'host{next(_unused_host_numbers)}.example.com'):
        yield Lookup(client, name, 'A', [outside_address(name)]) if model.has_egress(client) else Lookup(client, name, 'A', [], ABSENT)
    yield Lookup(client, 'missing.example.com', 'A', [], ABSENT)


class ClusterNames(Check):
    def differences(self):
        lookups = (lookup for container in self.model.attached_containers()
                   for lookups_of in (forward_lookups, reverse_lookups, srv_lookups) for lookup in lookups_of(self.model, container))
        return wrong_lookups(self.traffic, self.model, lookups)


class OutsideNames(Check):
    def differences(self):
        lookups = (lookup for container in self.model.attached_containers() for lookup in outside_lookups(self.model, container))
        return wrong_lookups(self.traffic, self.model, lookups)


class FixedResolverAddress(Check):
    """Every container can use the address that the manual tells users to put into resolv.conf."""

    def differences(self):
        lookups = (Lookup(e.container, f'{e.container.name}.{e.network.name}.{DOMAIN}', 'A', [e.addresses[4]], server=RESOLVER)
                   for e in self.model.endpoints.values())
        return wrong_lookups(self.traffic, self.model, lookups)


class LibcResolver(Check):
    """An unprivileged program resolves its container's name with the resolv.conf that `attach --resolv-conf` wrote."""

    def differences(self):
        names = [c.name for c in self.model.attached_containers()]
        for name, found in concurrently(self._resolve_own_name, names).items():
            own = {endpoint.addresses[4] for endpoint in self.model.endpoints_of(self.model.containers[name])}
            if not found or not found <= own:
                yield f'{name}: getent ahostsv4 {name}: expected one of {sorted(own)}, got {sorted(found)}'

    def _resolve_own_name(self, name):
        namespace = self.cluster.prefix + self.model.containers[name].namespace
        result = run('ip', 'netns', 'exec', namespace, *UNPRIVILEGED, 'getent', 'ahostsv4', name)
        return {line.split()[0] for line in result.stdout.splitlines()}
