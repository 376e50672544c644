"""Reloading a host's firewall."""
from .base import Operation, pick


class Reload(Operation):
    """Flushes a node's ruleset. With `stale`, it then loads the copy that the node's previous reload has saved, or else a current one."""

    def draw(self, model, rng):
        return {'node': pick(rng, model.nodes), 'stale': pick(rng, [False, True])}

    def allowed(self, model, node, stale):
        return node not in model.stopped_nodes

    def apply(self, model, node, stale):
        return None

    def execute(self, cluster, subject, node, stale):
        cluster.reload_firewall(node, stale)
