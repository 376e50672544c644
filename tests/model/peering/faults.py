"""Outages, rotations, restores and faults of the network between the sites."""
import time

from ..kernel import network_namespaces
from ..operations.base import Operation, pick
from ..programs import concurrently
from ..state import node_name, node_namespace
from . import checks
from .changes import SiteOperation
from .state import EXPORTABLE, FAILING_OVER, SWITCHED, Vip

# Seconds in which a container's probes get through all their targets.
PROBE_CYCLE = 4


class Check(Operation):
    """Ends the outages, and compares the clusters with the model."""

    def draw(self, model, rng):
        return {}

    def allowed(self, model):
        return not model.settled

    def apply(self, model):
        faults = sorted(model.stopped), sorted(model.without_wireguard)
        model.stopped, model.without_wireguard = set(), set()
        return faults

    def execute(self, cluster, subject):
        stopped, without_wireguard = subject
        if stopped or without_wireguard:
            time.sleep(PROBE_CYCLE)
        for node in without_wireguard:
            if node not in stopped:
                cluster.stop_daemon(node, 'stop')
            cluster.set_wireguard(node, available=True)
        concurrently(cluster.launch_daemon, {*stopped, *without_wireguard})
        for site in cluster.model.sites.values():
            cluster.await_manager(site)
        for name, differences in checks.SETTLED.items():
            cluster.eventually(name, lambda differences=differences: differences(cluster), checks.EXTRA_TIME.get(name, 0))


class Restart(Operation):
    """`how` is `stop` for SIGTERM and `kill` for SIGKILL."""

    def draw(self, model, rng):
        return {'node': pick(rng, model.nodes), 'how': pick(rng, ['stop', 'kill'])}

    def allowed(self, model, node, how):
        return node not in model.stopped

    def apply(self, model, node, how):
        return model.site_of(node)

    def execute(self, cluster, subject, node, how):
        cluster.stop_daemon(node, how)
        cluster.launch_daemon(node)
        cluster.await_manager(subject)


class Outage(Restart):
    """The daemon of a worker or a manager stays down until the next check."""

    def apply(self, model, node, how):
        model.stopped.add(node)

    def execute(self, cluster, subject, node, how):
        cluster.stop_daemon(node, how)


class LoseWireGuard(SiteOperation):
    """Until the next check, a host's daemon runs without WireGuard. Its containers lose their encrypted networks, and keep the others."""

    def draw_for(self, site, rng):
        return {'node': pick(rng, site.hosts)}

    def accepts(self, model, site, node):
        return node not in model.stopped | model.without_wireguard

    def change(self, model, site, node):
        model.without_wireguard.add(node)

    def run(self, clusters, site, result, node):
        clusters.stop_daemon(node, 'stop')
        clusters.set_wireguard(node, available=False)
        clusters.launch_daemon(node)
        clusters.await_manager(site)


class RemoveGuard(LoseWireGuard):
    """Shows that the test finds a leak: a node loses WireGuard, and then its rules that keep private traffic on the host."""

    def change(self, model, site, node):
        model.without_wireguard.add(node)
        model.stopped.add(node)

    def run(self, clusters, site, result, node):
        clusters.stop_daemon(node, 'stop')
        clusters.set_wireguard(node, available=False)
        clusters.launch_daemon(node)
        short_id = clusters.short_id(node)
        clusters.eventually('convergence', lambda: {'_tunnel'} & set(network_namespaces(short_id)))
        clusters.stop_daemon(node, 'stop')
        clusters.nft(clusters.prefix + node_namespace(node), f'flush chain inet overlaynet-{short_id} tunnel_only')
        for namespace in network_namespaces(short_id).values():
            clusters.nft(namespace, 'flush chain inet overlaynet-egress tunnel_only')


class ToggleWan(Operation):
    def __init__(self, fault):
        self.fault = fault

    def draw(self, model, rng):
        return {'on': pick(rng, [False, True])}

    def allowed(self, model, on):
        return model.wan[self.fault] != on

    def apply(self, model, on):
        model.wan[self.fault] = on

    def execute(self, cluster, subject, on):
        cluster.set_wan(**cluster.model.wan)


class LoseGateway(SiteOperation):
    """While the direct routes are blocked, one of two gateways is unplugged. All traffic must recover without it."""

    needs_settled = True

    def draw_for(self, site, rng):
        return {'node': pick(rng, site.gateways)}

    def accepts(self, model, site, node):
        return node is not None and model.is_peered and (site.imports or model.other(site).imports)

    def run(self, clusters, site, result, node):
        clusters.set_wan(**clusters.model.wan | {'blocked': True})
        clusters.eventually('routing', lambda: checks.routing(clusters))
        clusters.plug(node, False)
        clusters.eventually('routing', lambda: checks.routing(clusters))
        clusters.plug(node, True)
        clusters.set_wan(**clusters.model.wan)


class RotateKeys(SiteOperation):
    def accepts(self, model, site):
        return not model.without_wireguard.intersection(site.nodes)

    def run(self, clusters, site, result):
        clusters.cli(site.manager, 'tunnel', 'rotate', '--all', '--detach')


class RotateCa(SiteOperation):
    def accepts(self, model, site):
        return not site.is_rotating_ca and not model.stopped.intersection(site.nodes)

    def change(self, model, site):
        # A rollback to another CA needs repairs, which the lifecycle runs of the one-cluster model cover.
        site.is_rotating_ca, site.disk = True, None

    def run(self, clusters, site, result):
        clusters.cli(site.manager, 'ca', 'rotate')


class Save(SiteOperation):
    """Makes a backup, and a snapshot of the manager's disk."""

    needs_settled = True

    def change(self, model, site):
        site.backup = site.disk = site.saved()

    def run(self, clusters, site, result):
        backup = clusters.node_file(site.manager, 'backup')
        backup.unlink(missing_ok=True)
        clusters.cli(site.manager, 'backup', '--output', backup)
        clusters.save_disk(site.manager)


class Restore(SiteOperation):
    needs_settled = True

    def accepts(self, model, site):
        return site.backup and (site.backup.secret or not site.secret)

    def change(self, model, site):
        _lose_changes(model, site, site.backup)

    def run(self, clusters, site, result):
        generation = clusters.registry(site.manager)['incarnation']
        clusters.cli(site.manager, 'restore', '--force', clusters.node_file(site.manager, 'backup'))
        _repeat_changes(clusters, site, generation)


class RollBack(SiteOperation):
    """The manager boots from its disk snapshot."""

    needs_settled = True

    def accepts(self, model, site):
        return site.disk and site.secret in (None, site.disk.secret)

    def change(self, model, site):
        _lose_changes(model, site, site.disk)
        model.rolled_back.add(site.manager)
        return [site.containers.pop(name) for name, container in list(site.containers.items()) if container.node == site.manager]

    def run(self, clusters, site, result):
        generation = clusters.registry(site.manager)['incarnation']
        # Only a node with a change that the snapshot lacks reveals the rollback.
        clusters.cli(site.manager, 'node', 'update', '--label-add', f'changed={time.monotonic_ns()}', node_name(site.manager))
        clusters.eventually('convergence', lambda: checks.convergence(clusters))
        clusters.power_off(site.manager)
        for container in result:
            clusters.kill_container(container.name)
        clusters.revert_disk(site.manager)
        clusters.boot(site.manager)
        clusters.set_wan(**clusters.model.wan)
        _repeat_changes(clusters, site, generation)


def _lose_changes(model, site, saved):
    """Imports and failovers are not made again if their export is gone, since the command would be refused."""
    offered = model.other(site).exports if model.is_peered else set()
    site.imports &= offered
    site.failovers &= offered
    site.known_private -= {Vip(service, True) for service in site.imports - saved.imports}


def _repeat_changes(clusters, site, old_generation):
    """Makes the lost changes again, except for those that must hold by themselves."""
    def differing_generations():
        found = {clusters.registry(node).get('incarnation') for node in site.nodes}
        return [] if len(found) == 1 and old_generation not in found else [f'the nodes of {site.name} have the generations {found}']
    clusters.await_manager(site)
    clusters.eventually('convergence', differing_generations)
    clusters.eventually('protections', lambda: checks.protections(clusters))
    clusters.eventually('convergence', lambda: checks.convergence(clusters))
    if SWITCHED not in site.encrypted:
        clusters.cli(site.manager, 'network', 'update', '--encrypted=false', SWITCHED)
    peer = clusters.model.other(site).name
    for service in EXPORTABLE:
        clusters.cli(site.manager, 'service', 'export', '--to', peer if service in site.exports else '', service)
    clusters.eventually('offers', lambda: checks.offers(clusters))
    present = {service['name'] for service in clusters.cli(site.manager, 'service', 'ls')}
    for service in EXPORTABLE:
        name = Vip(service, True).name
        if service in site.imports and name not in present:
            clusters.create_import(site, service)
        elif service not in site.imports and name in present:
            clusters.cli(site.manager, 'service', 'rm', name)
    for service in FAILING_OVER:
        clusters.cli(site.manager, 'service', 'update', '--failover', peer if service in site.failovers else '', service)
