"""Runs other programs."""
import subprocess
from concurrent.futures import ThreadPoolExecutor

from .errors import HarnessError

COMMAND_TIMEOUT = 120
MAX_CONCURRENT_PROGRAMS = 8


def run(*words, environment=None):
    """Runs a program to its end. A timeout is returned as a failure."""
    words = [str(word) for word in words]
    try:
        return subprocess.run(words, capture_output=True, text=True, timeout=COMMAND_TIMEOUT, stdin=subprocess.DEVNULL, env=environment)
    except subprocess.TimeoutExpired:
        return subprocess.CompletedProcess(words, -1, '', f'no result within {COMMAND_TIMEOUT} s')


def concurrently(function, items):
    """Maps each item to `function(item)`, for functions that wait for a program."""
    items = list(items)
    with ThreadPoolExecutor(MAX_CONCURRENT_PROGRAMS) as pool:
        return dict(zip(items, pool.map(function, items)))


def require(result):
    if result.returncode:
        raise HarnessError(f'{" ".join(result.args)}: {result.stderr.strip()}')
    return result.stdout
