"""The cluster under test: namespaces and daemons made by tools/lib/cluster.sh, and the product's CLI."""
import json
import os
import shutil
import time
from pathlib import Path

from .docker import Docker
from .errors import Violation
from .programs import concurrently, require, run
from .state import EXTERNAL_BACKENDS, OUTSIDE, OUTSIDE_ADDRESSES, node_address, node_namespace
from .traffic import Traffic

TREE = Path(__file__).resolve().parents[2]
CLUSTERS = Path('/run/overlaynet-clusters')
RECONNECT_TIMEOUT = 60
# The periodic resync would repair what a missed update left behind, and so hide the bug.
NODE_SETTINGS = 'agent:\n  resync: 3600\n'
SHORT_TIMEOUTS = 'manager:\n  unmanagedAfter: 8s\n  deadAfter: 10s\n'


class Cluster:
    def __init__(self, programs, prefix, profiles, settle=0):
        self._reconnect_timeout = max(RECONNECT_TIMEOUT, settle)
        self.prefix = f'{prefix}{os.getpid()}-'
        self.profiles = profiles
        self.traffic = Traffic(self.prefix)
        self.docker = Docker(self)
        self._programs = programs
        self._directory = CLUSTERS / self.prefix.rstrip('-')
        self._running = set()
        self._saved_rules = {}
        self.backup_file = self._directory / 'registry.backup'
        # The registry as it was at the last backup, and at the last disk snapshot.
        self.registry_in_backup = self.registry_on_disks = None
        self.repairs = []

    def up(self, nodes, short_timeouts):
        self.start_nodes(nodes, SHORT_TIMEOUTS if short_timeouts else '')
        require(self._script('form'))

    def start_nodes(self, nodes, settings):
        """Starts daemons that are not members of a cluster yet."""
        CLUSTERS.mkdir(exist_ok=True)
        profiles = [word for profile in self.profiles for word in ('--profile', profile)]
        require(self._script('up', self.prefix, len(nodes), '--owner', os.getpid(), *profiles))
        self._start_outside_host()
        concurrently(lambda node: self._start_node(node, NODE_SETTINGS + settings), nodes)

    def _start_node(self, node, settings):
        with open(self.node_file(node, 'config.yaml'), 'a', encoding='utf-8') as config:
            config.write(settings)
        require(self._script('start', node))
        self._running.add(node)
        self.traffic.start_agent(node_namespace(node), {})

    def _start_outside_host(self):
        for address in EXTERNAL_BACKENDS:
            require(run('ip', '-n', self.prefix + OUTSIDE, 'addr', 'add', f'{address}/32', 'dev', 'lo'))
        addresses = [*EXTERNAL_BACKENDS, OUTSIDE_ADDRESSES[4]] + ([] if 'no-ipv6' in self.profiles else [OUTSIDE_ADDRESSES[6]])
        self.traffic.start_agent(OUTSIDE, {address: address for address in addresses}, upstream=OUTSIDE_ADDRESSES[4])

    def down(self):
        self.traffic.close()
        self.docker.close()
        require(self._script('down'))

    def try_cli(self, node, *words):
        return run(self._programs / 'overlaynet', '--socket', self.node_file(node, 'api.sock'), *words, '--json')

    def text(self, node, *words):
        return run(self._programs / 'overlaynet', '--socket', self.node_file(node, 'api.sock'), *words).stdout

    def cli(self, node, *words):
        """Runs a command that the model holds valid, once, and returns its JSON output."""
        result = self.try_cli(node, *words)
        if result.returncode:
            command = ' '.join(map(str, words))
            raise Violation('command', [f'node{node}: overlaynet {command}: exit code {result.returncode}', *result.stderr.splitlines()])
        return json.loads(result.stdout) if result.stdout.lstrip().startswith(('{', '[')) else None

    def status(self, node):
        """Empty if the daemon does not answer."""
        result = self.try_cli(node, 'status', '--state', self.node_file(node, 'state'))
        status = json.loads(result.stdout) if result.stdout.startswith('{') else {}
        return status if status.get('daemon') == 'running' else {}

    def detach(self, endpoint):
        container = endpoint.container
        if container.docker:
            self.docker.command(container.node, 'network', 'disconnect', endpoint.network.name, container.name)
        else:
            self.cli(container.node, 'detach', '--network', endpoint.network.name, '--netns', self.prefix + container.namespace)

    def stop_daemon(self, node, how):
        require(self._script(how, node))
        self._running.remove(node)

    def launch_daemon(self, node):
        result = self._script('start', node)
        if result.returncode:
            raise Violation('command', result.stderr.splitlines())
        self._running.add(node)

    def start_daemon(self, node):
        """Returns when every running daemon has reached the manager, since changes are refused until then."""
        self.launch_daemon(node)
        deadline = time.monotonic() + self._reconnect_timeout
        for running in sorted(self._running):
            while not self.status(running).get('managersReachable'):
                if time.monotonic() > deadline:
                    raise Violation('convergence', [f'node{running} does not reach the manager after the start of node{node}'])
                time.sleep(0.1)

    def power_off(self, node):
        require(self._script('power-off', node))
        self._running.remove(node)
        self._saved_rules.pop(node, None)
        self.traffic.stop_agent(node_namespace(node))

    def boot(self, node):
        require(self._script('power-on', node))
        self.traffic.start_agent(node_namespace(node), {})
        self.launch_daemon(node)

    def save_disk(self, node):
        require(self._script('save-disk', node))

    def revert_disk(self, node):
        require(self._script('revert-disk', node))

    def wipe_disk(self, node):
        shutil.rmtree(self.node_file(node, 'state'))
        self.node_file(node, 'state').mkdir()

    def registry(self, node):
        """The node's own copy of the registry. Empty if it has none."""
        try:
            return json.loads(self.node_file(node, 'state/snapshot.json').read_text(encoding='utf-8'))
        except FileNotFoundError:
            return {}

    def reload_firewall(self, node, stale):
        """Returns when the daemon has put its table back, since it may be stopped next."""
        nft = ('nsenter', f'--net=/run/netns/{self.prefix}{node_namespace(node)}', 'nft')
        current = require(run(*nft, 'list', 'ruleset'))
        file = self.node_file(node, 'nftables.conf')
        file.write_text('flush ruleset\n' + (self._saved_rules.get(node, current) if stale else ''), encoding='utf-8')
        self._saved_rules[node] = current
        result = run(*nft, '-f', file)
        if result.returncode:
            raise Violation('saved-rules', result.stderr.splitlines())
        deadline = time.monotonic() + self._reconnect_timeout
        while any(finding['check'].startswith('desired-state') for finding in self._own_findings(node)):
            if time.monotonic() > deadline:
                raise Violation('saved-rules', [f'node{node} does not repair its rules after a reload'])
            time.sleep(0.05)

    def drop_vxlan(self, node, senders):
        """Replaces the list of nodes whose VXLAN packets a node drops."""
        rules = ''.join(f'ip saddr {node_address(sender)} udp dport 4789 drop; ' for sender in senders)
        table = f'table ip partition {{ chain in {{ type filter hook prerouting priority -400; {rules}}}; }}' if senders else ''
        require(run('nsenter', f'--net=/run/netns/{self.prefix}{node_namespace(node)}', 'nft',
                    f'add table ip partition; delete table ip partition; {table}'))

    def _own_findings(self, node):
        answer = run('curl', '-sSf', '--unix-socket', self.node_file(node, 'api.sock'), 'http://localhost/v1/doctor')
        return json.loads(require(answer))['findings']

    def add_namespace(self, namespace):
        require(self._script('container', namespace))

    def start_container(self, namespace):
        self.add_namespace(namespace)
        self.traffic.start_agent(namespace, {namespace: '::'})

    def kill_container(self, namespace):
        self.traffic.stop_agent(namespace)
        require(run('ip', 'netns', 'del', self.prefix + namespace))
        shutil.rmtree(f'/etc/netns/{self.prefix}{namespace}', ignore_errors=True)

    def short_id(self, node):
        """The part of the node's id that the names of its namespaces contain."""
        return json.loads(self.node_file(node, 'state/identity/node.json').read_text(encoding='utf-8'))['nodeId'][:6]

    def daemon_log(self, node):
        return self.node_file(node, 'daemon.log').read_text(encoding='utf-8', errors='replace')

    def node_file(self, node, name):
        return self._directory / 'nodes' / str(node) / name

    def _script(self, verb, *words):
        return run('bash', TREE / 'tools/lib/cluster.sh', verb, self._directory, *words,
                   environment=os.environ | {'OVERLAYNET_OUT': str(self._programs)})
