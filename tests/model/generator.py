"""Makes sequences of steps from a seed and the model alone, so that timing cannot change them."""
import random
from collections import Counter

from .catalog import LIFECYCLE, OPERATIONS, PREPARED_BY
from .sequence import CHECK, Step
from .state import Model

DRAWS_PER_OPERATION = 20
MAX_OPERATIONS_TRIED = 1000
# With a minimum count, an operation is overdue unless it has run once for every so many steps.
STEPS_PER_RUN = 70
# The least and the most ordinary steps between two lifecycle operations.
STEPS_BETWEEN = (2, 6)
# Power losses end containers faster than the ordinary steps attach them.
MIN_CONTAINERS = 4


def advance(model, step):
    """Applies an allowed step to the model, and returns the subject for the operation's `execute`."""
    subject = OPERATIONS[step.operation].operation.apply(model, **step.arguments)
    model.settled = step == CHECK
    return subject


def generate(seed, operations, min_count=0):
    """Yields steps with the named operations until none is possible any more. Prefers rare ones until they have run `min_count` times."""
    rng, model, counts = random.Random(seed), Model(), Counter()
    names = [name for name in OPERATIONS if name in operations and name not in LIFECYCLE]
    while names:
        overdue = [name for name in names if counts[name] < min(min_count, counts.total() // STEPS_PER_RUN)]
        step = _catch_up(rng, model, names, overdue) or _draw(rng, model, names)
        if step is None:
            return
        advance(model, step)
        counts[step.operation] += 1
        yield step


def generate_lifecycle(seed, operations, managers):
    """Yields ordinary steps and one of the least used lifecycle operations by turns, with a check before and after the latter."""
    model = Model(managers)
    for step in filter(None, _lifecycle_steps(random.Random(seed), model, operations)):
        advance(model, step)
        yield step


def _lifecycle_steps(rng, model, operations):
    """The caller applies each step to the model. None stands for a step that is not possible."""
    ordinary = [name for name in OPERATIONS if name in operations and name not in {*LIFECYCLE, 'check'}]
    counts = {name: 0 for name in LIFECYCLE if name in operations}
    while True:
        for _ in range(rng.randint(*STEPS_BETWEEN) if ordinary else 0):
            yield _draw(rng, model, ordinary)
        for _ in range(MIN_CONTAINERS - len(model.attached_containers())):
            yield _first_allowed(rng, model, [name for name in ('attach', 'connect', 'network-create') if name in ordinary])
        yield None if model.settled else CHECK
        due = sorted(rng.sample(list(counts), len(counts)), key=counts.get)
        step = _first_allowed(rng, model, [name for wanted in due for name in (wanted, PREPARED_BY.get(wanted)) if name in counts])
        if step is None:
            return
        counts[step.operation] += 1
        yield from (step, CHECK)


def _catch_up(rng, model, names, overdue):
    """Leaves most steps to the ordinary draw, so that checks still come between the overdue operations."""
    if not overdue or rng.random() < 0.5:
        return None
    overdue = rng.sample(overdue, len(overdue))
    preparing = [PREPARED_BY[name] for name in overdue if PREPARED_BY.get(name) in names and rng.random() < 0.3]
    return _first_allowed(rng, model, overdue + preparing)


def _draw(rng, model, names):
    return _first_allowed(rng, model, rng.choices(names, [OPERATIONS[name].frequency for name in names], k=MAX_OPERATIONS_TRIED))


def _first_allowed(rng, model, names):
    return first_allowed(rng, model, ((name, OPERATIONS[name].operation) for name in names))


def first_allowed(rng, model, operations):
    """A step with the first of the (name, operation) pairs for which allowed arguments are drawn, or None."""
    for name, operation in operations:
        for _ in range(DRAWS_PER_OPERATION):
            arguments = operation.draw(model, rng)
            if operation.allowed(model, **arguments):
                return Step(name, arguments)
    return None


def until_enough(steps, is_due, wanted, is_overdue):
    """Yields steps until the time is up and the `wanted` counts are reached, which takes longer on a slow machine."""
    counts = Counter()
    for step in steps:
        if is_overdue() or (is_due() and counts >= wanted):
            return
        counts[step.operation] += 1
        yield step


def with_cleanup(steps, managers=1):
    """Yields the steps, then those that check the final state, remove every network and check again."""
    model = Model(managers)
    for step in steps:
        advance(model, step)
        yield step
    if not model.settled:
        yield CHECK
    if model.networks or model.floating_vips:
        yield from (Step('egress-remove', {'network': network, 'container': container}) for network, container in model.egress_rules)
        yield from (Step('floating-remove', {'vip': vip}) for vip in model.floating_vips)
        yield from (Step('detach', {'container': container, 'network': network}) for container, network in model.endpoints)
        yield from (Step('network-remove', {'network': network}) for network in model.networks)
        yield CHECK


def runnable(steps, managers=1):
    """Returns the steps whose preconditions hold, ending with a check."""
    model, kept = Model(managers), []
    for step in [*steps, CHECK]:
        operation = OPERATIONS[step.operation].operation
        arguments = step.arguments | operation.adapt(model, **step.arguments)
        if operation.allowed(model, **arguments):
            kept.append(Step(step.operation, arguments))
            advance(model, kept[-1])
    return kept
