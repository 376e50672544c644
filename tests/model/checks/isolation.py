"""Isolation: a container reaches nothing on networks that it is not on, and nothing outside from an internal network.
No node routes for other hosts."""
from ..cluster import concurrently, require, run
from ..routes import Route
from ..state import OUTSIDE, OUTSIDE_ADDRESSES, PROTOCOLS, TARGET_PORTS, node_address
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


class NotARouter(Check):
    """A neighbour uses each node as its gateway to the outside host."""
    eventual = False

    def __init__(self, cluster, model):
        super().__init__(cluster, model)
        self._neighbour = cluster.prefix + 'neighbour'
        self._routes = []

    def differences(self):
        self._routes = self._routes or list(self._set_up())
        results = concurrently(lambda route: run('ip', 'netns', 'exec', self._neighbour, 'ping', '-c1', '-W0.3', route[1]), self._routes)
        return [f'node{route[0]} routes to {route[1]}' for route, result in results.items() if result.returncode == 0]

    def _set_up(self):
        outside = self.cluster.prefix + OUTSIDE
        self.cluster.add_namespace('neighbour')
        commands = ['sysctl -qw net.ipv4.conf.all.accept_redirects=0 net.ipv4.conf.default.accept_redirects=0',
                    'sysctl -qw net.ipv6.conf.default.accept_redirects=0 net.ipv6.conf.default.accept_dad=0',
                    f'ip link add eth0 up type veth peer name neighbour netns {self.cluster.prefix}lan',
                    f'ip -n {self.cluster.prefix}lan link set neighbour master br0 up',
                    'ip addr add 192.0.2.200/24 dev eth0', 'ip addr add 2001:db8:2::200/64 dev eth0']
        for node in self.model.nodes:
            for family, address in ((4, f'198.51.100.{20 + node}'), (6, f'2001:db8:51::{20 + node}')):
                commands += [f'ip -n {outside} addr add {address} dev lo', f'ip route add {address} via {node_address(node, family)}']
                yield node, address
        require(run('nsenter', f'--net=/run/netns/{self._neighbour}', 'sh', '-ec', '; '.join(commands)))
