"""Runs a sequence of steps on a new cluster, and compares the cluster with the model."""
import time
from dataclasses import dataclass, field
from pathlib import Path

from .catalog import CHECKS, OPERATIONS
from .cluster import Cluster
from .errors import Violation
from .generator import advance
from .healing import heal
from .sequence import CHECK, Step
from .state import MANAGER, Model, node_name

POLL_INTERVAL = 0.3


@dataclass
class Settings:
    programs: Path
    prefix: str
    profiles: list[str]
    checks: list[str]
    settle_timeout: float
    # The number of managers in a run with lifecycle operations.
    lifecycle: int | None


@dataclass
class Result:
    # The steps that were started. After a violation, the last one is where it was found.
    steps: list[Step] = field(default_factory=list)
    violation: Violation | None = None
    daemon_logs: dict[int, str] = field(default_factory=dict)
    registries: dict[int, dict] = field(default_factory=dict)
    # The commands that `status` asked for.
    repairs: list[str] = field(default_factory=list)


def run_steps(settings, steps, on_step=None):
    """Stops at the first violation. `on_step(number, step)` is called before each step. Raises HarnessError."""
    model = Model(settings.lifecycle or 1)
    cluster = Cluster(settings.programs, settings.prefix, settings.profiles, settings.settle_timeout)
    result = Result(repairs=cluster.repairs)
    checks = {name: create(cluster, model) for name, create in CHECKS.items() if name in settings.checks}
    try:
        cluster.up(model.nodes, short_timeouts=bool(settings.lifecycle))
        if model.manager_count > 1:
            cluster.cli(MANAGER, 'node', 'promote', *map(node_name, model.managers[1:]))
            heal(cluster, model)
        _compare(checks, settings.settle_timeout)
        for step in steps:
            result.steps.append(step)
            if on_step:
                on_step(len(result.steps), step)
            was_settled = model.settled
            subject = advance(model, step)
            OPERATIONS[step.operation].operation.execute(cluster, subject, **step.arguments)
            if step == CHECK:
                _compare(checks, settings.settle_timeout)
            else:
                for name, check in checks.items():
                    if differences := list(check.after_step(subject, was_settled)):
                        raise Violation(name, differences)
    except Violation as violation:
        result.violation = violation
        result.daemon_logs = {node: cluster.daemon_log(node) for node in model.nodes}
        result.registries = {node: cluster.registry(node) for node in model.nodes}
    finally:
        cluster.down()
    return result


def _compare(checks, settle_timeout):
    for name, check in checks.items():
        deadline = time.monotonic() + settle_timeout + check.extra_time
        while True:
            # The attempt that decides starts after the deadline, however slow the machine is.
            last = not check.eventual or time.monotonic() > deadline
            differences = list(check.differences())
            if not differences:
                break
            if last:
                raise Violation(name, differences)
            time.sleep(POLL_INTERVAL)
