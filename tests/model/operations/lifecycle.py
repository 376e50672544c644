"""Long outages, disk rollbacks, replaced hosts, restores and CA rotations. Each starts on a settled cluster and waits until it heals."""
import time

from .. import reverting
from ..healing import heal, require_traffic
from ..programs import concurrently
from ..state import MANAGER, Disruption, node_address, node_name
from .base import Operation, pick

# All exceed the timeouts in cluster.SHORT_TIMEOUTS. The last also exceeds the address quarantine, which has no setting.
OUTAGE_SECONDS = (25, 25, 65)
# How long a reverted registry gets to pass the revision of the workers that return late.
OVERTAKE_TIMEOUT = 20
# Until the node timeout has passed, the managers may take a new host for a copy of the old one.
REINSTALL_SECONDS = 10


def _disrupt(model, nodes=(), reverts=False):
    ended = [model.containers.pop(name) for name, container in list(model.containers.items()) if container.node in nodes]
    model.departing += [model.remove_endpoint(c.name, e.network.name) for c in ended for e in model.endpoints_of(c)]
    return Disruption(model, tuple(nodes), ended, reverts)


def _power_off(cluster, disruption):
    concurrently(cluster.power_off, disruption.nodes)
    for container in disruption.containers:
        cluster.kill_container(container.namespace)


def _join(cluster, node, role, manager):
    token = cluster.cli(manager, 'token', 'show', role)[role]
    cluster.cli(node, 'join', '--token', token, '--address', node_address(node), '--name', node_name(node), node_address(manager))


def _harmless_change(manager):
    return 'node', 'update', '--label-add', f'changed={time.monotonic_ns()}', node_name(manager)


class LifecycleOperation(Operation):
    def draw(self, model, rng):
        return {}

    def accepts(self, model):
        return True

    def allowed(self, model, **arguments):
        return self.accepts(model, **arguments) and model.settled

    def apply(self, model, **_):
        return _disrupt(model)


class NodeOff(LifecycleOperation):
    """A node is off for longer than the timeouts. If managers remain, they must still accept a change at the end of that time."""

    def draw(self, model, rng):
        return {'node': pick(rng, model.nodes), 'seconds': pick(rng, OUTAGE_SECONDS)}

    def accepts(self, model, node, seconds):
        return node in model.nodes

    def apply(self, model, node, seconds):
        return _disrupt(model, [node])

    def execute(self, cluster, subject, node, seconds):
        _power_off(cluster, subject)
        deadline = time.monotonic() + seconds
        while time.monotonic() < deadline:
            require_traffic(cluster, subject.model)
            time.sleep(1)
        for manager in subject.model.managers:
            if manager != node:
                cluster.cli(manager, *_harmless_change(manager))
        cluster.boot(node)
        heal(cluster, subject.model)


class PowerLoss(LifecycleOperation):
    """All nodes lose power at once, and boot one after the other."""

    def draw(self, model, rng):
        return {'order': rng.sample(model.nodes, len(model.nodes))}

    def accepts(self, model, order):
        return tuple(sorted(order)) == model.nodes

    def apply(self, model, order):
        return _disrupt(model, order)

    def execute(self, cluster, subject, order):
        _power_off(cluster, subject)
        for node in order:
            cluster.boot(node)
        heal(cluster, subject.model)


class RotateCa(LifecycleOperation):
    def execute(self, cluster, subject):
        cluster.cli(MANAGER, 'ca', 'rotate')
        heal(cluster, subject.model)


class SnapshotDisks(LifecycleOperation):
    def apply(self, model):
        model.saved_disks = set(model.nodes)
        return _disrupt(model)

    def execute(self, cluster, subject):
        cluster.registry_on_disks = cluster.registry(MANAGER)
        concurrently(cluster.save_disk, subject.model.nodes)
        heal(cluster, subject.model)


class Backup(LifecycleOperation):
    def apply(self, model):
        model.has_backup = True

    def execute(self, cluster, subject):
        cluster.registry_in_backup = cluster.registry(MANAGER)
        cluster.backup_file.unlink(missing_ok=True)
        cluster.cli(MANAGER, 'backup', '--output', cluster.backup_file)


class RoleOperation(LifecycleOperation):
    """Base of the operations on one `manager` or one `worker`."""

    def __init__(self, role):
        self.role = role

    def candidates(self, model):
        return model.managers if self.role == 'manager' else model.workers


class RollBackNode(RoleOperation):
    """A worker or one of three managers boots from its disk snapshot. The registry loses nothing."""

    def draw(self, model, rng):
        return {'node': pick(rng, self.candidates(model))}

    def accepts(self, model, node):
        return node in self.candidates(model) and node in model.saved_disks and model.managers != (node,)

    def apply(self, model, node):
        return _disrupt(model, [node])

    def execute(self, cluster, subject, node):
        _power_off(cluster, subject)
        cluster.revert_disk(node)
        cluster.boot(node)
        heal(cluster, subject.model)


class Replace(RoleOperation):
    """A host with an empty disk joins under a node's name and address. With `remove` the old node is removed first.

    The other nodes are managers while a sole manager is replaced, which moves the registry into etcd.
    """

    def draw(self, model, rng):
        return {'node': pick(rng, self.candidates(model)), 'remove': pick(rng, [False, True])}

    def accepts(self, model, node, remove):
        return node in self.candidates(model)

    def apply(self, model, node, remove):
        model.saved_disks.discard(node)
        return _disrupt(model, [node])

    def execute(self, cluster, subject, node, remove):
        model = subject.model
        promoted = model.workers if model.managers == (node,) else ()
        managers = [*model.managers, *promoted]
        if promoted:
            # They end early, since `heal` expects the registry to have only the model's containers.
            while subject.containers:
                cluster.kill_container(subject.containers.pop().namespace)
            cluster.cli(node, 'node', 'promote', *map(node_name, promoted))
            heal(cluster, model, managers)
        _power_off(cluster, subject)
        cluster.wipe_disk(node)
        time.sleep(REINSTALL_SECONDS)
        cluster.boot(node)
        other = next(manager for manager in managers if manager != node)
        if remove:
            cluster.cli(other, 'node', 'rm', '--force', node_name(node))
        _join(cluster, node, self.role, other)
        heal(cluster, model, managers)
        for manager in promoted:
            cluster.cli(node, 'node', 'demote', node_name(manager))
            managers.remove(manager)
            heal(cluster, model, managers)


class Revert(LifecycleOperation):
    """Base of the operations that return the registry to an earlier state.

    With `late` the workers' daemons are down until the registry has passed their revision, so that a lower revision cannot tell them.
    """

    def draw(self, model, rng):
        return {'late': rng.random() < 0.4}

    def revert(self, cluster, subject, **arguments):
        """Returns the registry as it was in that earlier state."""
        raise NotImplementedError

    def recover(self, cluster, model):
        heal(cluster, model)

    def execute(self, cluster, subject, late, **arguments):
        model, before = subject.model, cluster.registry(MANAGER)
        if late:
            concurrently(lambda node: cluster.stop_daemon(node, 'stop'), model.workers)
        saved = self.revert(cluster, subject, **arguments)
        if late:
            deadline = time.monotonic() + OVERTAKE_TIMEOUT
            while cluster.registry(MANAGER).get('revision', 0) <= before['revision'] and time.monotonic() < deadline:
                cluster.try_cli(MANAGER, *_harmless_change(MANAGER))
            concurrently(cluster.launch_daemon, model.workers)
        self.recover(cluster, model)
        reverting.verify(cluster, model, saved, before)
        reverting.repeat_lost_changes(cluster, model, before)


class RollBackManagers(Revert):
    """The sole manager, or all three, boot from their disk snapshots."""

    def accepts(self, model, late):
        return model.saved_disks >= set(model.managers)

    def apply(self, model, late):
        return _disrupt(model, model.managers, reverts=True)

    def revert(self, cluster, subject):
        _power_off(cluster, subject)
        concurrently(cluster.revert_disk, subject.nodes)
        concurrently(cluster.boot, subject.nodes)
        return cluster.registry_on_disks


class Restore(Revert):
    def draw(self, model, rng):
        return {'node': pick(rng, model.managers), **super().draw(model, rng)}

    def accepts(self, model, node, late):
        return model.has_backup and node in model.managers

    def apply(self, model, node, late):
        return _disrupt(model, reverts=True)

    def revert(self, cluster, subject, node):
        cluster.cli(node, 'restore', '--force', cluster.backup_file)
        return cluster.registry_in_backup


class RestoreOnNewHost(Revert):
    """Every manager is destroyed. One new host restores the backup, and the others join it when the cluster has healed."""

    def accepts(self, model, late):
        return model.has_backup

    def apply(self, model, late):
        model.saved_disks -= set(model.managers)
        return _disrupt(model, model.managers, reverts=True)

    def revert(self, cluster, subject):
        _power_off(cluster, subject)
        concurrently(cluster.wipe_disk, subject.nodes)
        cluster.boot(MANAGER)
        cluster.cli(MANAGER, 'restore', '--name', node_name(MANAGER), cluster.backup_file)
        return cluster.registry_in_backup

    def recover(self, cluster, model):
        others = model.managers[1:]
        heal(cluster, model, gone=others)
        for node in others:
            cluster.boot(node)
            _join(cluster, node, 'manager', MANAGER)
        heal(cluster, model)
