"""The command: runs the steps of each seed on two new clusters."""
import argparse
import itertools
import json
import random
import sys
import tempfile
import time
from collections import Counter
from pathlib import Path

from ..arguments import add_environment, number, validate_environment
from ..cli import MAX_DETAILS, PASSED, VIOLATED, guarded
from ..errors import HarnessError, Violation
from ..generator import until_enough
from ..sequence import CHECK
from .capture import Capture
from .checks import Invariants
from .clusters import Clusters
from .state import Model
from .steps import OPERATIONS, advance, generate, settle

# Lets the answers to the last private probes arrive before their network stops being private.
DRAIN_SECONDS = 1


def main(words):
    options = _parse(words)
    return guarded(lambda: _run_seeds(options))


def _parse(words):
    parser = argparse.ArgumentParser(
        prog='tests/model/run-peered', allow_abbrev=False, epilog=f'operations: {", ".join(OPERATIONS)}',
        description='Runs random operations on two peered clusters, with a capture on the network between their hosts. Needs root.')
    add, length = parser.add_argument, parser.add_mutually_exclusive_group().add_argument
    add('--seed', type=number(int, 0), action='append', help='generate steps from this seed (repeatable; default: a new seed)')
    length('--steps', type=number(int, 1), default=60, help='steps for each seed (default: 60)')
    length('--duration', type=number(float, 1), metavar='SECONDS', help='generate steps for this long, or up to twice as long')
    add('--min-count', type=number(int, 1), default=0, metavar='N', help='fail unless every operation ran N times, over all seeds')
    add('--remove-guard', action='store_true', help='also remove the rules that keep private traffic on a host, which must fail the run')
    add('--settle', type=number(float, 1), default=45, metavar='SECONDS', help='how long a check may keep failing (default: 45)')
    add_environment(parser)
    options = parser.parse_args(words)
    try:
        validate_environment(options)
    except ValueError as error:
        parser.error(str(error))
    options.operations = [name for name in OPERATIONS if name != 'remove-guard' or options.remove_guard]
    return options


def _run_seeds(options):
    counts = Counter()
    passed = [_run_seed(options, seed, counts) for seed in options.seed or [random.randrange(1_000_000_000)]]
    print('Operations:', *(f'{counts[name]:6} {name}' for name in options.operations), sep='\n')
    if all(passed) and (rare := [name for name in options.operations if counts[name] < options.min_count]):
        print(f'FAILED: fewer than {options.min_count} of {", ".join(rare)}; add steps or seeds', file=sys.stderr)
        return VIOLATED
    return PASSED if all(passed) else VIOLATED


def _steps(options, seed):
    steps = generate(seed, options.operations)
    if options.duration is None:
        yield from itertools.islice(steps, options.steps)
    else:
        end, wanted = time.monotonic() + options.duration, Counter(dict.fromkeys(options.operations, options.min_count))
        yield from until_enough(steps, lambda: time.monotonic() >= end, wanted, lambda: time.monotonic() >= end + options.duration)
    yield CHECK


def _run_seed(options, seed, counts):
    print(f'Seed {seed}')
    clusters = Clusters(options.programs, options.prefix, Model(), options.settle)
    capture, invariants, position = None, None, 0
    try:
        clusters.form()
        capture = Capture(f'{clusters.prefix}lan')
        invariants = Invariants(clusters, capture)
        for position, step in enumerate(_steps(options, seed), 1):
            if not options.quiet:
                print(f'{position:4} {step}')
            counts[step.operation] += 1
            _run_step(clusters, invariants, step)
        capture.close()
        if capture.readable:
            raise Violation('readable', dict.fromkeys(capture.readable))
        if capture.counts['missed']:
            raise HarnessError(f'the capture missed {capture.counts["missed"]} packets')
    except Violation as violation:
        _report(options, clusters, violation, f'seed {seed}, step {position}')
        return False
    finally:
        clusters.down()
    print(f'PASSED: seed {seed}, {position} steps; packets: {_listed(capture.counts)}; probes: {_listed(invariants.counts)}')
    return True


def _run_step(clusters, invariants, step):
    model = clusters.model
    before = [site.known_private.copy() for site in model.sites.values()]
    subject = advance(model, step)
    invariants.verify()
    if before != [site.known_private for site in model.sites.values()]:
        time.sleep(DRAIN_SECONDS)
    OPERATIONS[step.operation].operation.execute(clusters, subject, **step.arguments)
    if step == CHECK:
        settle(model)
    invariants.verify()


def _listed(counts):
    return ', '.join(f'{count} {name}' for name, count in counts.items())


def _report(options, clusters, violation, title):
    directory = Path(tempfile.mkdtemp(prefix='overlaynet-model-peered-', dir=options.output)).resolve()
    for node in clusters.model.nodes:
        (directory / f'node{node}.log').write_text(clusters.daemon_log(node), encoding='utf-8')
        (directory / f'node{node}.registry.json').write_text(json.dumps(clusters.registry(node), indent=1), encoding='utf-8')
    print(f'FAILED: {title} violates "{violation.check}"', *(f'  {line}' for line in violation.details[:MAX_DETAILS]),
          f'Daemon logs: {directory}', sep='\n', file=sys.stderr)
