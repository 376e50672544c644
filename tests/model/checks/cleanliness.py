"""Cleanliness: removing an object removes its namespaces, links, FDB and neighbour entries, routes and rules."""
import re

from ..programs import concurrently, run
from ..kernel import network_namespaces, read_namespace
from ..state import EXTERNAL_BACKENDS, node_address, node_namespace
from .base import Check

# Any address in a subnet of the test, or of an external backend.
_ADDRESS = re.compile(r'\b(?:10\.77\.\d+\.\d+|fd00:77:[0-9a-f:]+|' + '|'.join(map(re.escape, EXTERNAL_BACKENDS)) + ')')
_PUBLISHED_PORT = re.compile(r'\b(tcp|udp) \. (80\d\d)\b')
# A policy's rules name ports that nobody publishes, and its record of flows expires by itself.
_POLICY_ELEMENT = re.compile(r'0x\w{8} \. (?:\w+:\w+ \. |.* expires )')
_REMOTE_FDB_ENTRY = re.compile(r'(\S+) dev vx0 (?:dst (\S+)|master br0 static)')
# Each node's link for published ports. Other nodes know its MAC whether or not the node has built the network.
_INGRESS_MAC_PREFIX = '0e:6f:'
_FLOOD_MAC = '00:00:00:00:00:00'


class Leftovers(Check):
    """Looks for anything in the kernel that refers to an object that the model does not have."""

    def differences(self):
        model, prefix = self.model, self.cluster.prefix
        built = {(node, network): name for node in model.nodes
                 for network, name in network_namespaces(self.cluster.short_id(node)).items()}
        if unneeded := [(node, network) for node, network in built if not self._needs(node, network)]:
            yield from (f'node{node} still has the namespace of network {network}' for node, network in unneeded)
            return
        own = [*map(node_namespace, self.model.nodes), *(container.namespace for container in model.containers.values())]
        namespaces = concurrently(read_namespace, [*built.values(), *(prefix + name for name in own)])
        overlays = {key: namespaces[name] for key, name in built.items()}
        known = self._known_addresses(overlays)
        for (node, network), namespace in overlays.items():
            where = f'network {network} on node{node}'
            yield from self._stale_references(where, namespace, known)
            yield from (f'{where}: {text}' for text in self._stale_bridge_entries(node, model.networks[network], overlays))
        for node in self.model.nodes:
            yield from self._stale_references(f'node{node}', namespaces[prefix + node_namespace(node)], known)
        for container in model.containers.values():
            yield from self._stale_in_container(container, namespaces[prefix + container.namespace], known)

    def _needs(self, node, name):
        network = self.model.networks.get(name)
        endpoints = list(self.model.endpoints_on(network))
        exits = [self.model.floating_vips[vip] for (used, _), vip in self.model.egress_rules.items() if used == name]
        return (any(endpoint.container.node == node for endpoint in endpoints) or any(vip.priorities[node] for vip in exits)
                or (bool(endpoints or list(self.model.services_on(network))) and self.model.has_host_access(network)))

    def _known_addresses(self, overlays):
        model = self.model
        known = {n.address(host, family) for n in model.networks.values() for host in (0, 1, 255) for family in n.families}
        known |= {address for holder in [*model.endpoints.values(), *model.services.values()] for address in holder.addresses.values()}
        known |= {address for service in model.services.values() for address in service.external}
        # No command prints the address that a node takes for itself.
        known |= {address for namespace in overlays.values() for line in namespace.addresses if line.startswith('node0@')
                  for address in _ADDRESS.findall(line)}
        return known

    def _stale_references(self, where, namespace, known):
        published = {(port.protocol, str(port.published)) for service in self.model.services.values() for port in service.published}
        for line in namespace.lines():
            if line.startswith(('broadcast ', 'anycast ')) or _POLICY_ELEMENT.search(line):
                continue
            for stale in [*(set(_ADDRESS.findall(line)) - known), *map(' '.join, set(_PUBLISHED_PORT.findall(line)) - published)]:
                yield f'{where}: {stale} is left in "{line}"'

    def _stale_bridge_entries(self, node, network, overlays):
        namespace, endpoints = overlays[node, network.name], self.model.endpoints_on(network)
        ports = [link for link in namespace.macs_by_link() if link.startswith('ve')]
        local = [endpoint for endpoint in endpoints if endpoint.container.node == node]
        if len(ports) != len(local):
            yield f'{len(local)} containers have the bridge ports {ports}'
        homes = {endpoint.mac: endpoint.container.node for endpoint in endpoints}
        homes |= {other.macs_by_link().get('node0'): home for (home, name), other in overlays.items() if name == network.name}
        for entry in filter(None, map(_REMOTE_FDB_ENTRY.match, namespace.fdb)):
            mac, destination = entry.groups()
            if mac == _FLOOD_MAC:
                if not network.multicast or destination not in {node_address(home) for home in homes.values() if home != node}:
                    yield f'stale flood entry "{entry.string}"'
            elif not mac.startswith(_INGRESS_MAC_PREFIX):
                if homes.get(mac, node) == node or destination not in (None, node_address(homes[mac])):
                    yield f'stale FDB entry "{entry.string}"'

    def _stale_in_container(self, container, namespace, known):
        networks = self.model.networks_of(container)
        yield from self._stale_references(container.namespace, namespace, known)
        removed = [link for link in namespace.macs_by_link() if link.startswith('en') and link[1:] not in (n.name for n in networks)]
        yield from (f'{container.namespace}: the link {link} is left' for link in removed)
        # Docker has rules of its own there.
        rules = [line for line in namespace.ruleset if not container.docker or 'overlaynet' in line]
        if not networks and rules:
            yield f'{container.namespace} is on no network, but has the rules "{rules[0]}"'


class HostsRestored(Check):
    """Without networks and floating VIPs, the nodes have nothing that they did not have in the new cluster."""

    def __init__(self, cluster, model):
        super().__init__(cluster, model)
        self._initial = None

    def differences(self):
        if self.model.networks or self.model.floating_vips:
            return
        current = concurrently(self._read, self.model.nodes)
        self._initial = self._initial or current
        for node in self.model.nodes:
            yield from (f'node{node}: "{line}" is left' for line in sorted(current[node] - self._initial[node]))

    def _read(self, node):
        name = self.cluster.prefix + node_namespace(node)
        sysctls = run('nsenter', f'--net=/run/netns/{name}', 'sysctl', '-a', '-r', r'\.forwarding$|\.accept_ra$|\.arp_ignore$|ip_forward$')
        # A link's peer has another index after a power loss, and a replaced node may have another id.
        varying = re.compile(rf'@if\d+|-{self.cluster.short_id(node)}')
        return {varying.sub('', line) for line in [*read_namespace(name).lines(), *sysctls.stdout.splitlines()]}
