"""Waits until a cluster has recovered. The only changes that it makes are the commands that `status` prints."""
import re
import shlex
import time
from typing import NamedTuple

from . import registry
from .checks.routing import failed_attempts
from .errors import Violation
from .programs import concurrently
from .routes import container_routes, egress_routes
from .state import node_address, node_name

HEAL_TIMEOUT = 120
# How long `status` must keep printing a command before the test runs it. The cluster may recover without it.
REPAIR_DELAY = 10
POLL_INTERVAL = 0.5


class Repair(NamedTuple):
    node: int
    words: tuple[str, ...]
    # The role whose join token replaces the word TOKEN.
    role: str | None

    @property
    def identity(self):
        """`join` names whichever manager answered last, and any of them will do."""
        return self.node, self.words[:-1] if self.words[0] == 'join' else self.words


def printed_repairs(node, status, gone):
    """Leaves out commands that give up a node, unless that node is among those that are `gone`."""
    for part in status.get('parts', []):
        text = part.get('lastError') or ''
        command = re.fullmatch(r'.*run: overlaynet (.+)', text, re.S)
        if part['ok'] or not command:
            continue
        words = tuple(shlex.split(command[1]))
        if words[0] == 'converge':
            # Of the two choices that `status` prints, the model expects the managers' state.
            words = ('converge', '--keep')
        named = {word for word in words if re.fullmatch(r'node\d+', word)}
        if words[0] not in ('node', 'recover') or named <= set(map(node_name, gone)):
            role = re.search(r'overlaynet token show (worker|manager)', text)
            yield Repair(node, words, role and role[1])


def require_traffic(cluster, model):
    """Running containers keep their network, whatever state the managers are in."""
    if failures := list(failed_attempts(cluster.traffic, [*container_routes(model), *egress_routes(model)])):
        raise Violation('live-containers', failures)


def heal(cluster, model, managers=None, gone=()):
    """`managers` overrides the model's during a replacement. The nodes in `gone` are destroyed, and may still be members."""
    nodes = [node for node in model.nodes if node not in gone]
    managers = [node for node in managers or model.managers if node not in gone]
    deadline, printed_since, attempts = time.monotonic() + HEAL_TIMEOUT, {}, []
    while True:
        now = time.monotonic()
        require_traffic(cluster, model)
        statuses = concurrently(cluster.status, nodes)
        problems = [*_status_problems(statuses, managers), *_registry_problems(cluster, model, nodes)]
        problems = problems or list(_manager_problems(cluster, managers))
        if not problems:
            return
        if now > deadline:
            raise Violation('healing', [*dict.fromkeys(attempts), *problems])
        printed = [repair for node, status in statuses.items() for repair in printed_repairs(node, status, gone)]
        printed_since = {repair.identity: printed_since.get(repair.identity, now) for repair in printed}
        # One at a time, since it may make the others unnecessary.
        if due := next((repair for repair in printed if now - printed_since[repair.identity] >= REPAIR_DELAY), None):
            attempts.append(_run(cluster, due, nodes))
            del printed_since[due.identity]
        time.sleep(POLL_INTERVAL)


def _run(cluster, repair, nodes):
    """Returns a line for the report of a violation."""
    title = f'node{repair.node}: overlaynet {shlex.join(repair.words)}'
    placeholders = {'FILE': cluster.backup_file}
    if 'TOKEN' in repair.words:
        host = next((node for node in nodes if repair.words[-1].split(':')[0] == node_address(node)), None)
        if host is None or repair.role is None:
            return f'{title}: names no running node, or no token'
        placeholders['TOKEN'] = cluster.text(host, 'token', 'show', '--quiet', repair.role).strip()
    result = cluster.try_cli(repair.node, *(placeholders.get(word, word) for word in repair.words))
    cluster.repairs.append(title + (' (failed)' if result.returncode else ''))
    return f'{title}: exit code {result.returncode} {" ".join(result.stderr.split())}'


def _status_problems(statuses, managers):
    for node, status in statuses.items():
        if not status:
            yield f'node{node}: the daemon does not answer'
            continue
        yield from (f'node{node}: {part["name"]} failed: {part.get("lastError") or part["detail"]}'
                    for part in status.get('parts', []) if not part['ok'])
        if not status.get('managersReachable'):
            yield f'node{node} reaches no manager'
        elif status['appliedRevision'] != status['registryRevision']:
            yield f'node{node} has applied revision {status["appliedRevision"]} of {status["registryRevision"]}'
        if status.get('role') != ('manager' if node in managers else 'worker'):
            yield f'node{node} has the role {status.get("role")}'


def _registry_problems(cluster, model, nodes):
    copies = {node: cluster.registry(node) for node in nodes}
    yield from registry.differing_copies(copies)
    copy = copies[nodes[0]]
    states = {record['name']: record['state'] for record in copy.get('nodes', [])}
    yield from (f'{name} is {states.get(name, "not a member")}' for name in map(node_name, nodes) if states.get(name) != 'ready')
    # A destroyed node cannot report that its containers have ended.
    gone = {record['id'] for record in copy.get('nodes', []) if record['name'] not in map(node_name, nodes)}
    found = {(record['name'], record['mac'], *registry.addresses(record, 'address').values())
             for record in registry.containers(copy) if record['nodeId'] not in gone}
    live = {(e.container.name, e.mac, *e.addresses.values()) for e in model.endpoints.values()}
    yield from (f'the registry lacks the live container {" ".join(endpoint)}' for endpoint in sorted(live - found))
    yield from (f'the registry has the ended or detached container {" ".join(endpoint)}' for endpoint in sorted(found - live))


def _manager_problems(cluster, managers):
    try:
        for node in managers:
            store = cluster.cli(node, 'node', 'ls', '--managers')
            if not store['writable'] or not store['voters'] == store['reachable'] == len(managers):
                yield f'node{node}: expected {len(managers)} working managers, got "{store["summary"]}"'
                yield from (f'{row["name"]}: {row["trouble"]}' for row in store['managers'] if row['trouble'])
        ca = cluster.cli(managers[0], 'ca', 'show')
        if ca['phase'] != 'stable':
            yield f'the CA rotation is in the phase {ca["phase"]}, and waits for {ca["waitsFor"]}'
    except Violation as refusal:
        yield from refusal.details
