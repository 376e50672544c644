"""Makes sequences of steps from a seed and the model alone, so that timing cannot change them."""
import random

from .catalog import OPERATIONS
from .sequence import CHECK, Step
from .state import Model

DRAWS_PER_OPERATION = 20
MAX_OPERATIONS_TRIED = 1000


def advance(model, step):
    """Applies an allowed step to the model, and returns the subject for the operation's `execute`."""
    subject = OPERATIONS[step.operation].operation.apply(model, **step.arguments)
    model.settled = step == CHECK
    return subject


def generate(seed, operations):
    """Yields steps with the named operations until none of them is possible any more."""
    rng, model = random.Random(seed), Model()
    names = [name for name in OPERATIONS if name in operations]
    while names and (step := _draw(rng, model, names)):
        advance(model, step)
        yield step


def _draw(rng, model, names):
    for name in rng.choices(names, [OPERATIONS[name].frequency for name in names], k=MAX_OPERATIONS_TRIED):
        operation = OPERATIONS[name].operation
        for _ in range(DRAWS_PER_OPERATION):
            arguments = operation.draw(model, rng)
            if operation.allowed(model, **arguments):
                return Step(name, arguments)
    return None


def with_cleanup(steps):
    """Yields the steps, then those that check the final state, remove every network and check again."""
    model = Model()
    for step in steps:
        advance(model, step)
        yield step
    if not model.settled:
        yield CHECK
    if model.networks:
        yield from (Step('detach', {'container': container, 'network': network}) for container, network in model.endpoints)
        yield from (Step('network-remove', {'network': network}) for network in model.networks)
        yield CHECK


def runnable(steps):
    """Returns the steps whose preconditions hold, ending with a check."""
    model, kept = Model(), []
    for step in [*steps, CHECK]:
        operation = OPERATIONS[step.operation].operation
        arguments = step.arguments | operation.adapt(model, **step.arguments)
        if operation.allowed(model, **arguments):
            kept.append(Step(step.operation, arguments))
            advance(model, kept[-1])
    return kept
