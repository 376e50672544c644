"""Truthfulness: the health summary shows an object as serving if and only if real traffic gets an answer."""
from ..programs import concurrently, run
from ..routes import vip_routes
from ..state import MANAGER, OUTSIDE, TARGET_PORTS, Disruption, node_name
from ..traffic import ANSWER_TIMEOUT, SILENCE_TIMEOUT, Call, parse_answer, sample_call
from .base import Check


def is_serving(entry):
    return entry['state'] in ('ok', 'degraded') and not entry['idle']


class HealthSummary(Check):
    def __init__(self, cluster, model):
        super().__init__(cluster, model)
        # By service: the backends that were in service after the last step, and the states that it may have without any.
        self._in_service = {}
        self._empty_states = {}

    def after_step(self, subject, was_settled):
        model, before = self.model, self._in_service
        self._in_service = {}
        for name, service in model.services.items():
            members = {e.container.namespace: e.weight > 0 and not e.drained for e in model.members(service)}
            self._in_service[name] = {member for member, in_service in members.items() if in_service} | set(service.external)
            if name not in before:
                self._empty_states[name] = {'ok'}
            elif isinstance(subject, Disruption) or (before[name] and not was_settled):
                # A rollback loses history, and the managers may learn of unsettled steps in another order.
                self._empty_states[name] = {'ok', 'down'}
            elif before[name]:
                self._empty_states[name] = {'ok' if member in members else 'down' for member in before[name]}
        return ()

    def differences(self):
        model = self.model
        statuses = concurrently(self.cluster.status, model.nodes)
        summaries = {node: status.get('health') for node, status in statuses.items()}
        if wrong := [node for node, summary in summaries.items() if not summary or summary['stale'] or summary != summaries[MANAGER]]:
            yield from (f'node{node} has the summary {summaries[node]}' for node in {MANAGER, *wrong})
            return
        entries = {(entry['kind'], entry['name']): entry for entry in summaries[MANAGER]['entries']}
        yield from (f'expected ok: {entry}' for node in model.managers if (entry := entries['manager', node_name(node)])['state'] != 'ok')
        # The check `convergence` decides which parts may have failed.
        for node, status in statuses.items():
            expected = 'ok' if all(part['ok'] for part in status['parts']) else 'degraded'
            if (entry := entries['node', node_name(node)])['state'] != expected:
                yield f'expected {expected}: {entry}'
        for name, service in model.services.items():
            yield from self._service(service, entries['service', name])
        for name, vip in model.floating_vips.items():
            ping = run('nsenter', f'--net=/run/netns/{self.cluster.prefix}{OUTSIDE}', 'ping', '-c', '1', '-W', '1', vip.address)
            if entries['vip', name]['state'] not in (('down',) if ping.returncode else ('ok', 'degraded')):
                yield f'{vip.address} {"does not answer" if ping.returncode else "answers"}, but the summary has {entries["vip", name]}'

    def _service(self, service, entry):
        answers = self._answers(service, ANSWER_TIMEOUT if is_serving(entry) else SILENCE_TIMEOUT)
        states = {'ok'} if answers else {'down'} if self._in_service[service.name] else self._empty_states[service.name]
        if answers != is_serving(entry) or entry['state'] not in states:
            yield f'{service.name} {"answers" if answers else "does not answer"}, so expected one of {sorted(states)}, got {entry}'

    def _answers(self, service, timeout):
        calls = [sample_call(route, timeout) for route in vip_routes(self.model) if route.service is service and ':' not in route.address
                 and not route.denied
                 and (not service.ports or any((port.target, port.protocol) == (route.port, route.protocol) for port in service.ports))]
        if not calls:
            # Without a VIP that somebody may use, clients go to the addresses in DNS, which the check `names` has compared with these.
            backends = [(e.container.namespace, e.addresses[4]) for e in self.model.members(service) if e.eligible]
            calls = [Call(client, 'sample', dict(address=address, port=TARGET_PORTS[0], protocol='tcp', timeout=timeout))
                     for client, address in backends + [(OUTSIDE, address) for address in service.external]]
        return any(parse_answer(outcome) for outcomes in self.traffic.run(calls[:1]) for outcome in outcomes)
