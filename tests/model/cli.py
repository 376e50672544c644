"""The commands: run a seed, replay a file, reduce a file."""
import itertools
import json
import shlex
import signal
import sys
import tempfile
import time
from collections import Counter
from dataclasses import replace
from pathlib import Path

from . import arguments
from .catalog import LIFECYCLE
from .driver import Settings, run_steps
from .errors import HarnessError
from .generator import generate, generate_lifecycle, runnable, until_enough, with_cleanup
from .reducer import Reducer
from .sequence import Recording

PASSED, VIOLATED, HARNESS_FAILED = 0, 1, 3
MAX_DETAILS = 10
REPRODUCE_ATTEMPTS = 3


def main(words):
    options = arguments.parse(words)
    settings = Settings(options.programs, options.prefix, options.profiles, options.checks, options.settle, options.lifecycle)
    return guarded(lambda: (_reduce if options.reduce else _replay if options.replay else _run_seeds)(options, settings))


def guarded(command):
    """Runs a command, and returns the exit code."""
    sys.stdout.reconfigure(line_buffering=True)
    # Leave by an exception, so that the cluster is taken down.
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, lambda received, _: sys.exit(128 + received))
    try:
        return command()
    except HarnessError as error:
        print(f'The test could not run: {error}', file=sys.stderr)
        return HARNESS_FAILED


def _run_seeds(options, settings):
    counts, repairs, code = Counter(), Counter(), PASSED
    for seed in options.seeds:
        print(f'Seed {seed}')
        steps = with_cleanup(_generated_steps(options, seed), options.managers)
        result = run_steps(settings, steps, None if options.quiet else _print_step)
        counts.update(step.operation for step in result.steps)
        repairs.update(result.repairs)
        code = max(code, _report(options, settings, result, f'seed {seed}'))
    if options.duration or options.min_count:
        print('Operations:', *(f'{counts[name]:6} {name}' for name in options.operations), sep='\n')
    if options.lifecycle:
        print(f'Repairs that status asked for: {repairs.total()}', *(f'{count:6} {name}' for name, count in repairs.items()), sep='\n')
    required = [name for name in options.operations if name in LIFECYCLE or not options.lifecycle]
    rare = [name for name in required if counts[name] < (options.min_count or 0)]
    if rare and code == PASSED:
        print(f'FAILED: fewer than {options.min_count} of {", ".join(rare)}; add steps or seeds', file=sys.stderr)
        return VIOLATED
    return code


def _generated_steps(options, seed):
    if options.lifecycle:
        steps = generate_lifecycle(seed, options.operations, options.managers)
    else:
        steps = generate(seed, options.operations, (options.min_count or 0) if options.duration else 0)
    if options.duration is None:
        return itertools.islice(steps, options.steps)
    deadline = time.monotonic() + options.duration
    wanted = Counter({name: options.min_count or 0 for name in LIFECYCLE if options.lifecycle and name in options.operations})
    return until_enough(steps, lambda: time.monotonic() >= deadline, wanted, lambda: time.monotonic() >= deadline + options.duration)


def _recorded_steps(options):
    steps = runnable((step for step in options.recording.steps if step.operation in options.operations), options.managers)
    if len(steps) < len(options.recording.steps):
        print(f'Skipping {len(options.recording.steps) - len(steps)} steps that are disabled or whose preconditions do not hold')
    return steps


def _replay(options, settings):
    return _report(options, settings, run_steps(settings, _recorded_steps(options), None if options.quiet else _print_step), 'replay')


def _reduce(options, settings):
    violated, deadline = options.recording.violated, time.monotonic() + options.time_limit
    path = options.reduce.with_suffix('.reduced.jsonl')
    failures = []

    def attempt(steps):
        result = run_steps(settings, steps)
        found = result.violation.check if result.violation else None
        print(f'{len(steps):4} steps: {f"{found} violated at step {len(result.steps)}" if found else "no violation"}')
        if found != violated:
            return None
        failures.append(result)
        replace(options.recording, checks=settings.checks, profiles=settings.profiles, steps=result.steps).save(path)
        return result.steps

    recorded = _recorded_steps(options)
    steps = next(filter(None, (attempt(recorded) for _ in range(REPRODUCE_ATTEMPTS))), None)
    if steps is None:
        print(f'Cannot reduce: {REPRODUCE_ATTEMPTS} runs of the steps did not violate "{violated}"', file=sys.stderr)
        return HARNESS_FAILED
    steps = Reducer(steps, attempt, lambda: time.monotonic() > deadline, options.managers).reduce()
    limited = ' when the time limit was reached' if time.monotonic() > deadline else ''
    print(f'Reduced from {len(options.recording.steps)} to {len(steps)} steps{limited}:')
    for number, step in enumerate(steps, 1):
        _print_step(number, step)
    print(*_details(failures[-1].violation), f'Replay: {_command(options, "--replay", path)}', sep='\n')
    return VIOLATED


def _report(options, settings, result, title):
    if result.violation is None:
        print(f'PASSED: {title}, {len(result.steps)} steps')
        return PASSED
    directory = Path(tempfile.mkdtemp(prefix=f'overlaynet-model-{title.replace(" ", "-")}-', dir=options.output)).resolve()
    path = directory / 'steps.jsonl'
    Recording(result.violation.check, settings.checks, settings.profiles, result.steps, settings.lifecycle).save(path)
    for node, log in result.daemon_logs.items():
        (directory / f'node{node}.log').write_text(log, encoding='utf-8')
        (directory / f'node{node}.registry.json').write_text(json.dumps(result.registries[node], indent=1), encoding='utf-8')
    print(f'FAILED: {title}, step {len(result.steps)} violates "{result.violation.check}"', *_details(result.violation),
          f'Daemon logs: {directory}', f'Replay: {_command(options, "--replay", path)}', f'Reduce: {_command(options, "--reduce", path)}',
          sep='\n', file=sys.stderr)
    return VIOLATED


def _details(violation):
    omitted = len(violation.details) - MAX_DETAILS
    return [f'  {line}' for line in violation.details[:MAX_DETAILS]] + ([f'  and {omitted} more'] if omitted > 0 else [])


def _command(options, flag, path):
    words = ['sudo', Path(__file__).with_name('run'), '--programs', options.programs, '--prefix', options.prefix,
             '--settle', f'{options.settle:g}', flag, path]
    return shlex.join(map(str, words))


def _print_step(number, step):
    print(f'{number:4} {step}')
