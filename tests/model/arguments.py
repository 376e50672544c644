"""Parses and validates the command line. Every error exits with code 2 before anything is started."""
import argparse
import math
import os
import random
import re
import tempfile
import textwrap
from pathlib import Path

from .catalog import (
    CHECKS, FLOATING, LIFECYCLE, NEED_DOCKER, NEED_IPVS, NEED_THREE_MANAGERS, NEW_OPTIONS, OFF_BY_PROFILE, OPERATIONS, PARTITIONS,
    POLICY)
from .cluster import TREE
from .generator import runnable
from .sequence import Recording

DEFAULT_STEPS = 60
MANAGER_COUNTS = (1, 3)
DESCRIPTION = 'Runs random operations on a small cluster, and checks it against a model by real traffic. Needs root.'
EXIT_CODES = 'exit codes: 0 no violation, 1 violation (with --reduce: reduced), 2 bad arguments, 3 the test itself could not run'


def number(convert, minimum):
    def parse(text):
        try:
            if minimum <= convert(text) < math.inf:
                return convert(text)
        except ValueError:
            pass
        raise argparse.ArgumentTypeError(f'expected a {"whole " if convert is int else ""}number of at least {minimum}, got "{text}"')
    return parse


def _epilog():
    paragraphs = [f'operations: {", ".join(OPERATIONS)}', f'checks: {", ".join(CHECKS)}', EXIT_CODES]
    return '\n'.join(textwrap.fill(text, 120, subsequent_indent='  ', break_on_hyphens=False) for text in paragraphs)


def _parser():
    parser = argparse.ArgumentParser(prog='tests/model/run', description=DESCRIPTION, epilog=_epilog(), allow_abbrev=False,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    source = parser.add_mutually_exclusive_group().add_argument
    source('--seed', type=number(int, 0), action='append', help='generate steps from this seed (repeatable; default: a new seed)')
    source('--replay', type=Path, metavar='FILE', help='run the steps that a failing run wrote')
    source('--reduce', type=Path, metavar='FILE', help='shorten those steps while they violate the same check')
    length = parser.add_mutually_exclusive_group().add_argument
    length('--steps', type=number(int, 1), help=f'steps for each seed, before the final cleanup (default: {DEFAULT_STEPS})')
    length('--duration', type=number(float, 1), metavar='SECONDS', help='generate steps for this long, and print the count of each')
    add = parser.add_argument
    add('--min-count', type=number(int, 1), metavar='N', help='fail unless every enabled operation ran N times, over all seeds')
    add('--enable', action='append', default=[], metavar='NAME', help='switch an operation or check on (repeatable)')
    add('--disable', action='append', default=[], metavar='NAME', help='switch an operation or check off (repeatable)')
    add('--floating-vips', action='store_true', help='switch the operations on floating VIPs on')
    add('--policy', action='store_true', help='switch the operations on network policies on')
    add('--lifecycle', type=int, choices=MANAGER_COUNTS, metavar='MANAGERS',
        help='add outages, rollbacks, restores and CA rotations, with 1 or 3 managers; --min-count then applies only to these')
    add('--profile', action='append', default=[], choices=OFF_BY_PROFILE, help='host profile of tools/lib/cluster.sh (repeatable)')
    add('--settle', type=number(float, 1), default=15, metavar='SECONDS', help='how long a check may keep failing (default: 15)')
    add('--time-limit', type=number(float, 1), default=900, metavar='SECONDS', help='--reduce starts no run after this (default: 900)')
    add_environment(parser)
    return parser


def add_environment(parser):
    """Adds the options that `validate_environment` checks."""
    add = parser.add_argument
    add('--programs', type=Path, default=os.environ.get('OVERLAYNET_OUT') or TREE / 'out', metavar='DIR',
        help='where overlaynet and overlaynetd are (default: OVERLAYNET_OUT, else out/)')
    add('--output', type=Path, default=Path(tempfile.gettempdir()), metavar='DIR',
        help='where a failing run creates a directory for its steps and logs (default: the temporary directory)')
    add('--prefix', default='model', help='start of the names of namespaces (default: model)')
    add('--quiet', action='store_true', help='do not print each step')


def parse(words):
    """Returns the options, with `seeds`, `managers`, `recording`, `operations`, `checks` and `profiles` added."""
    parser = _parser()
    options = parser.parse_args(words)
    try:
        options.recording = _load(options)
        _select(options)
        validate_environment(options)
    except ValueError as error:
        parser.error(str(error))
    options.seeds = options.seed or [random.randrange(1_000_000_000)]
    options.managers = options.lifecycle or 1
    options.steps = options.steps or DEFAULT_STEPS
    return options


def _load(options):
    path = options.replay or options.reduce
    if path is None:
        return None
    if options.steps or options.duration or options.min_count:
        raise ValueError('--steps, --duration and --min-count cannot be used with --replay or --reduce')
    try:
        recording = Recording.load(path)
        if unknown := ({step.operation for step in recording.steps} - set(OPERATIONS)) | (set(recording.checks) - set(CHECKS)):
            raise ValueError(f'unknown operation or check "{min(unknown)}"')
        if recording.lifecycle not in (None, *MANAGER_COUNTS):
            raise ValueError('"lifecycle" must be 1, 3 or null')
        runnable(recording.steps, recording.lifecycle or 1)
    except (OSError, ValueError) as error:
        raise ValueError(f'{path}: {error}') from error
    except TypeError as error:
        raise ValueError(f'{path}: a step has wrong arguments ({error})') from error
    return recording


def _select(options):
    known = {*OPERATIONS, *CHECKS}
    if unknown := {*options.enable, *options.disable} - known:
        raise ValueError(f'unknown operation or check "{min(unknown)}"; --help lists them')
    if both := set(options.enable) & set(options.disable):
        raise ValueError(f'"{min(both)}" is both enabled and disabled')
    recording = options.recording
    options.profiles = list(dict.fromkeys([*(recording.profiles if recording else []), *options.profile]))
    enabled = {*OPERATIONS, *recording.checks} if recording else known - NEED_IPVS - PARTITIONS - NEW_OPTIONS
    for flag, is_given, operations in (('--floating-vips', options.floating_vips, FLOATING), ('--policy', options.policy, POLICY)):
        if is_given and recording:
            raise ValueError(f'{flag} has no effect on recorded steps')
        if not is_given and not recording:
            enabled -= operations
    enabled = enabled.difference(*(OFF_BY_PROFILE.get(profile, ()) for profile in options.profiles))
    if 'docker' not in options.profiles:
        if wanted := NEED_DOCKER & set(options.enable):
            raise ValueError(f'"{min(wanted)}" needs --profile docker')
        enabled -= NEED_DOCKER
    enabled -= _select_lifecycle(options)
    enabled = (enabled | set(options.enable)) - set(options.disable)
    options.operations = [name for name in OPERATIONS if name in enabled]
    options.checks = [name for name in CHECKS if name in enabled]


def _select_lifecycle(options):
    """Returns the operations and checks that the number of managers, or the lack of --lifecycle, turns off."""
    if options.recording:
        if options.lifecycle:
            raise ValueError('--lifecycle has no effect on recorded steps')
        options.lifecycle = options.recording.lifecycle
    if options.lifecycle and (options.profiles or options.floating_vips or options.policy or (FLOATING | POLICY) & set(options.enable)):
        raise ValueError('--lifecycle cannot be used with host profiles, floating VIPs or policies')
    off = {None: {*LIFECYCLE, 'registries'}, 1: NEED_THREE_MANAGERS, 3: set()}[options.lifecycle]
    if wanted := off & set(options.enable):
        raise ValueError(f'"{min(wanted)}" needs --lifecycle{" 3" if min(wanted) in NEED_THREE_MANAGERS else ""}')
    return off


def validate_environment(options):
    if not re.fullmatch(r'[a-z][a-z0-9-]{0,19}', options.prefix):
        raise ValueError('--prefix must be a lower-case letter and up to 19 more letters, digits or hyphens')
    if not options.output.is_dir():
        raise ValueError(f'--output: {options.output} is not a directory')
    options.programs = options.programs.resolve()
    for program in ('overlaynet', 'overlaynetd'):
        if not os.access(options.programs / program, os.X_OK):
            raise ValueError(f'{options.programs} has no {program}; run tools/build, or pass --programs DIR')
    if os.geteuid() != 0:
        raise ValueError('the test creates network namespaces and must run as root')
