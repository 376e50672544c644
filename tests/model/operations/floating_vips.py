"""Creating, changing and removing floating VIPs, and the check that they track."""
from ..programs import require, run
from ..state import FLOATING_VIPS, MANAGER, NODES, FloatingVip, node_namespace
from .base import Operation, pick

# The nodes share their files, so the tracked script reads a harmless sysctl of the node's namespace.
HEALTH_FLAG = 'net/ipv4/tcp_ecn_fallback'
# A removed address cannot be used again at once.
NUMBERS = range(100, 200)


def _draw_priorities(rng):
    return rng.sample([0, 0, 50, 100, 150, 200], len(NODES))


def _priority_options(vip):
    return [word for node, priority in vip.priorities.items() if priority for word in ('--priority', f'node{node}={priority}')]


class Create(Operation):
    def __init__(self, mode):
        self.mode = mode

    def draw(self, model, rng):
        return {'vip': pick(rng, FLOATING_VIPS), 'priorities': _draw_priorities(rng), 'unicast': rng.random() < 0.3,
                'macvlan': rng.random() < 0.3}

    def allowed(self, model, vip, **_):
        return vip not in model.floating_vips and all(other.number != self._number(model) for other in model.floating_vips.values())

    def apply(self, model, vip, priorities, unicast, macvlan):
        model.floating_vips[vip] = FloatingVip(vip, self._number(model), self.mode, dict(zip(NODES, priorities)), unicast)
        model.floating_vips_created += 1
        return model.floating_vips[vip]

    def execute(self, cluster, subject, vip, unicast, macvlan, **_):
        cluster.cli(MANAGER, 'vip', 'create', '--mode', self.mode, '--address', f'{subject.address}/24', '--vrid', subject.number,
                    '--interface', 'eth0', '--track', f'script:/bin/grep -qx 1 /proc/sys/{HEALTH_FLAG}', *_priority_options(subject),
                    *['--unicast'] * unicast, *['--macvlan'] * macvlan, vip)

    @staticmethod
    def _number(model):
        return NUMBERS[model.floating_vips_created % len(NUMBERS)]


class OnExisting(Operation):
    def draw(self, model, rng):
        return {'vip': pick(rng, model.floating_vips)}

    def allowed(self, model, vip, **_):
        return vip in model.floating_vips


class Remove(OnExisting):
    def allowed(self, model, vip):
        return vip in model.floating_vips and vip not in model.egress_rules.values()

    def apply(self, model, vip):
        return model.floating_vips.pop(vip)

    def execute(self, cluster, subject, vip):
        cluster.cli(MANAGER, 'vip', 'rm', vip)


class SetPriorities(OnExisting):
    def draw(self, model, rng):
        return {'vip': pick(rng, model.floating_vips), 'priorities': _draw_priorities(rng)}

    def apply(self, model, vip, priorities):
        model.floating_vips[vip].priorities = dict(zip(NODES, priorities))
        return model.floating_vips[vip]

    def execute(self, cluster, subject, vip, **_):
        cluster.cli(MANAGER, 'vip', 'update', *_priority_options(subject), vip)


class Convert(OnExisting):
    """Like the next operation, it is refused while a member is unreachable."""

    def allowed(self, model, vip):
        return model.settled and vip in model.floating_vips and model.floating_vips[vip].mode == 'vrrp'

    def apply(self, model, vip):
        model.floating_vips[vip].mode = 'fenced'

    def execute(self, cluster, subject, vip):
        cluster.cli(MANAGER, 'vip', 'update', '--mode', 'fenced', vip)


class ToggleUnicast(OnExisting):
    def allowed(self, model, vip):
        return model.settled and vip in model.floating_vips

    def apply(self, model, vip):
        model.floating_vips[vip].unicast = not model.floating_vips[vip].unicast
        return model.floating_vips[vip]

    def execute(self, cluster, subject, vip):
        cluster.cli(MANAGER, 'vip', 'update', f'--unicast={str(subject.unicast).lower()}', vip)


class SetCheck(Operation):
    def __init__(self, passes):
        self.passes = passes

    def draw(self, model, rng):
        return {'node': pick(rng, NODES)}

    def allowed(self, model, node):
        return (node in model.failing_nodes) == self.passes

    def apply(self, model, node):
        model.failing_nodes ^= {node}

    def execute(self, cluster, subject, node):
        require(run('nsenter', f'--net=/run/netns/{cluster.prefix}{node_namespace(node)}',
                    'sysctl', '-qw', f'{HEALTH_FLAG}={int(self.passes)}'))
