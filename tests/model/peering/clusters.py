"""The two clusters under test, and the network between them."""
import time

from ..cluster import Cluster
from ..errors import Violation
from ..programs import concurrently, require, run
from ..state import node_address, node_name, node_namespace
from .state import ENCRYPTED, NETWORKS, PORT, SERVICES, Vip, address

POLL_INTERVAL = 0.3
NARROW_MTU = 1400
BALANCERS = {'dc1': 'auto', 'dc2': 'nft'}


class Clusters(Cluster):
    def __init__(self, programs, prefix, model, settle_timeout):
        super().__init__(programs, prefix, [])
        self.model = model
        self._settle_timeout = settle_timeout

    def form(self):
        # The setting has no effect on a kernel with WireGuard.
        self.start_nodes(self.model.nodes, 'tunnel:\n  userspace: true\n')
        concurrently(lambda name: self._form_site(self.model.sites[name]), self.model.sites)
        self.peer(*self.model.sites.values())

    def _form_site(self, site):
        self.cli(site.manager, 'init', '--dc', site.name)
        token = self.cli(site.manager, 'token', 'show', 'worker')['worker']
        for node in site.nodes[1:]:
            self.cli(node, 'join', '--token', token, node_address(site.manager))
        self.eventually('keys', lambda: [f'{node["name"]} has no key' for node in self.cli(site.manager, 'node', 'ls')
                                         if not node.get('tunnel')])
        for node in site.gateways:
            self.cli(site.manager, 'node', 'update', '--label-add', 'overlaynet.gateway=true', node_name(node))
        for network in NETWORKS:
            subnet4, subnet6 = address(network, 4, 0), address(network, 6, 0)
            self.cli(site.manager, 'network', 'create', '--subnet', f'{subnet4}/24', '--ip-range', f'{subnet4}/26',
                     '--subnet6', f'{subnet6}/64', *['--encrypted'] * (network == ENCRYPTED), network)
        for service in SERVICES:
            self.create_service(site, Vip(service, False), '--port', PORT, '--port', f'{PORT}/udp')

    def create_service(self, site, vip, *options):
        self.cli(site.manager, 'service', 'create', '--network', vip.network, '--vip', vip.address(4), '--vip6', vip.address(6), *options,
                 '--balancer', BALANCERS[site.name], vip.name)

    def create_import(self, site, service):
        self.create_service(site, Vip(service, True), '--import', f'{self.model.other(site).name}:{SERVICES[service]}/{service}')

    def peer(self, inviting, joining):
        token = self.cli(inviting.manager, 'peer', 'token', 'create', '--name', joining.name)['token']
        self.cli(joining.manager, 'peer', 'add', '--name', inviting.name, token, node_address(inviting.manager))

    def eventually(self, check, differences, extra_time=0):
        deadline = time.monotonic() + self._settle_timeout + extra_time
        while True:
            # The attempt that decides starts after the deadline, however slow the machine is.
            last = time.monotonic() > deadline
            if not (found := list(differences())):
                return
            if last:
                raise Violation(check, found)
            time.sleep(POLL_INTERVAL)

    def await_manager(self, site):
        """Changes are refused until the running daemons have reached their manager."""
        if site.manager not in self.model.stopped:
            self.eventually('convergence', lambda: [f'node{node} reaches no manager' for node in site.nodes
                                                    if node not in self.model.stopped and not self.status(node).get('managersReachable')])

    def set_wireguard(self, node, available):
        """On any kernel, a daemon that can neither read nor replace its key file starts without WireGuard. Stop the daemon first."""
        keys, empty = self.node_file(node, 'state/tunnel.json'), self.node_file(node, 'empty')
        empty.touch()
        require(run('umount', keys) if available else run('mount', '--bind', empty, keys))

    def plug(self, node, is_plugged):
        port = ['master', 'br0'] if is_plugged else ['nomaster']
        require(run('ip', '-n', f'{self.prefix}lan', 'link', 'set', node_namespace(node), *port))

    def set_wan(self, blocked, narrow):
        """Each node drops what the network between the sites would. No ICMP tells the sender."""
        def apply(node):
            site = self.model.site_of(node)
            other = self.model.other(site)
            rules = [f'ip saddr {_address_set(other.hosts)} ip protocol udp drop'] * (blocked and node in site.hosts)
            rules += [f'ip saddr {_address_set(other.nodes)} ip protocol udp {match} drop'
                      for match in (f'ip length > {NARROW_MTU}', 'ip frag-off & 0x3fff != 0') if narrow]
            self.nft(self.prefix + node_namespace(node), 'add table ip wan; delete table ip wan; '
                     f'table ip wan {{ chain in {{ type filter hook prerouting priority -450; {"".join(f"{r}; " for r in rules)}}}; }}')
        concurrently(apply, self.model.nodes)

    def nft(self, namespace, script):
        return require(run('nsenter', f'--net=/run/netns/{namespace}', 'nft', script))


def _address_set(nodes):
    return f'{{ {", ".join(map(node_address, nodes))} }}'
