"""Runs containers in the dockerd that the host profile `docker` starts on each node."""
import shutil
import tempfile
import time
from pathlib import Path

from .errors import Violation
from .programs import require, run
from .state import DOCKER_RESOLVER, MANAGER, OUTSIDE_ADDRESSES

CLIENT = '/usr/bin/docker'
IMAGE = 'model'
TIMEOUT = 30
# The process survives every signal but SIGKILL, so a container that got its stop signal stays as it is.
COMMAND = ('/busybox', 'sh', '-c', 'trap "" TERM HUP; exec /busybox sleep 1d')


class Docker:
    """The traffic agent of a container runs beside it, in its network namespace."""

    def __init__(self, cluster):
        self._cluster = cluster
        self._with_image = set()
        self._entered = []

    def command(self, node, *words):
        """Runs a command that the model holds valid, once."""
        result = self._try(node, *words)
        if result.returncode:
            raise Violation('command', [f'node{node}: docker {" ".join(map(str, words))}: exit code {result.returncode}',
                                        *result.stderr.splitlines()])
        return result.stdout.strip()

    def run(self, endpoint):
        container, labels = endpoint.container, endpoint.container.docker
        self._import_image(container.node)
        self.await_network(container.node, endpoint.network.name)
        self.command(
            container.node, 'run', '--detach', '--name', container.name, '--network', endpoint.network.name, '--stop-timeout', 3600,
            '--dns', OUTSIDE_ADDRESSES[4], '--label', f'overlaynet.service={",".join(sorted(labels.services))}',
            '--label', f'overlaynet.weight={labels.weight}', *(f'--network-alias={alias}' for alias in endpoint.docker_aliases),
            IMAGE, *COMMAND)
        self.enter(container)
        self.await_endpoint(endpoint)

    def enter(self, container):
        """Names the container's network namespace, and starts the agent in it."""
        name = self._cluster.prefix + container.namespace
        require(run('ip', 'netns', 'attach', name, self.command(container.node, 'inspect', '--format', '{{.State.Pid}}', container.name)))
        self._entered.append(name)
        Path('/etc/netns', name).mkdir(parents=True)
        Path('/etc/netns', name, 'resolv.conf').write_text(f'nameserver {DOCKER_RESOLVER}\n', encoding='utf-8')
        self._cluster.traffic.start_agent(container.namespace, {container.namespace: '::'})

    def close(self):
        """Removes the names that `enter` has given to namespaces."""
        for name in self._entered:
            run('ip', 'netns', 'del', name)
            shutil.rmtree(Path('/etc/netns', name), ignore_errors=True)

    def await_network(self, node, network):
        self._await(f'network {network} is not in the Docker of node{node}',
                    lambda: self._try(node, 'network', 'inspect', '--format', '{{index .Options "overlaynet.network"}}', network)
                    .stdout.strip() == self._cluster.cli(MANAGER, 'network', 'inspect', network)[0]['id'])

    def await_endpoint(self, endpoint):
        """Waits until the daemon has read the container's name and labels, and takes the addresses that Docker reports."""
        container, network = endpoint.container, endpoint.network
        fields = ' '.join(f'{{{{.{field}}}}}' for field in ('MacAddress', 'IPAddress', 'GlobalIPv6Address'))
        endpoint.mac, *addresses = self.command(
            container.node, 'inspect', '--format', f'{{{{with index .NetworkSettings.Networks "{network.name}"}}}}{fields}{{{{end}}}}',
            container.name).split()
        endpoint.addresses = dict(zip(network.families, addresses))
        self._await(f'the manager has no healthy endpoint {container.name} at {addresses[0]}', lambda: any(
            (row['name'], row['address4'], row['state']) == (container.name, addresses[0], 'healthy')
            for row in self._cluster.cli(MANAGER, 'endpoint', 'ls')))

    def _import_image(self, node):
        if node not in self._with_image:
            with tempfile.TemporaryDirectory() as work:
                shutil.copy(shutil.which('busybox'), work)
                require(run('tar', '-C', work, '-cf', f'{work}/image.tar', 'busybox'))
                self.command(node, 'import', f'{work}/image.tar', IMAGE)
            self._with_image.add(node)

    def _try(self, node, *words):
        return run(CLIENT, '-H', f'unix://{self._cluster.node_file(node, "docker/docker.sock")}', *words)

    @staticmethod
    def _await(failure, condition):
        deadline = time.monotonic() + TIMEOUT
        while not condition():
            if time.monotonic() > deadline:
                raise Violation('convergence', [failure])
            time.sleep(0.1)
