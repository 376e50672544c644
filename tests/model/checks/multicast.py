"""Routing: a broadcast reaches each container of its network once, on other nodes only if the network carries multicast."""
import itertools
import time
from collections import Counter

from ..traffic import Call
from .base import Check

ARRIVAL_SECONDS = 0.3


class Broadcasts(Check):
    def __init__(self, cluster, model):
        super().__init__(cluster, model)
        self._rounds = itertools.count()

    def differences(self):
        endpoints = [e for e in self.model.endpoints.values() if e.network.multicast is not None and not e.network.is_enforced]
        if not endpoints:
            return
        listeners, number = sorted({e.container.namespace for e in endpoints}), next(self._rounds)

        def text(sender):
            return f'{number} {sender.network.name} {sender.container.name}'

        self.traffic.run(Call(namespace, 'broadcasts', {}) for namespace in listeners)
        self.traffic.run(Call(e.container.namespace, 'broadcast', {'address': e.network.address(255), 'text': text(e)}) for e in endpoints)
        time.sleep(ARRIVAL_SECONDS)
        received = dict(zip(listeners, map(Counter, self.traffic.run(Call(namespace, 'broadcasts', {}) for namespace in listeners))))
        for sender, receiver in itertools.permutations(endpoints, 2):
            if sender.network is receiver.network:
                expected = int(sender.network.multicast or sender.container.node == receiver.container.node)
                if (copies := received[receiver.container.namespace][text(sender)]) != expected:
                    yield f'{receiver.container.name} got {copies} copies of the broadcast "{text(sender)}" instead of {expected}'
