"""Stopping and starting daemons."""
from .base import Operation, pick


class Restart(Operation):
    """`how` is `stop` for SIGTERM and `kill` for SIGKILL."""

    def draw(self, model, rng):
        return {'node': pick(rng, model.nodes), 'how': pick(rng, ['stop', 'kill'])}

    def allowed(self, model, node, how):
        return node not in model.stopped_nodes

    def apply(self, model, node, how):
        return None

    def execute(self, cluster, subject, node, how):
        cluster.stop_daemon(node, how)
        cluster.start_daemon(node)


class Outage(Restart):
    """A worker's daemon stays down until the next check, and so misses changes."""

    def allowed(self, model, node, how):
        return node not in model.managers and node not in model.stopped_nodes

    def apply(self, model, node, how):
        model.stopped_nodes.add(node)

    def execute(self, cluster, subject, node, how):
        cluster.stop_daemon(node, how)


class EndFaults(Operation):
    """The `check` step: starts the daemons that are down. The driver then compares the cluster with the model."""

    def draw(self, model, rng):
        return {}

    def allowed(self, model):
        return not model.settled

    def apply(self, model):
        stopped = sorted(model.stopped_nodes)
        model.stopped_nodes.clear()
        model.departing.clear()
        return stopped

    def execute(self, cluster, subject):
        for node in subject:
            cluster.start_daemon(node)
