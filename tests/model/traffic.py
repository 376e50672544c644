"""Starts an agent in each namespace, and has the agents send real traffic."""
import contextlib
import json
import subprocess
import sys
from pathlib import Path
from typing import NamedTuple

from .errors import HarnessError
from .state import TARGET_PORTS

# Generous, because no check asserts on speed. It passes in full only when something is wrong.
ANSWER_TIMEOUT = 4
# How long to listen where nobody may answer. A slow machine can only make such a check miss a fault.
SILENCE_TIMEOUT = 0.15


class Call(NamedTuple):
    """A method of agent.client.Client, to be called in a namespace."""
    namespace: str
    method: str
    arguments: dict


class Answer(NamedTuple):
    server: str
    port: int
    source: str


def parse_answer(outcome):
    """None if the outcome is a failure."""
    if outcome.startswith('!'):
        return None
    server, port, source = outcome.split()
    return Answer(server, int(port), source)


def sample_call(route, timeout=ANSWER_TIMEOUT, **options):
    return Call(route.client, 'sample', dict(address=route.address, port=route.port, protocol=route.protocol, timeout=timeout, **options))


class Traffic:
    def __init__(self, prefix):
        self._prefix = prefix
        self._agents = {}

    def start_agent(self, namespace, servers, upstream=None):
        """`servers` maps the names to answer with to the addresses to listen on."""
        settings = json.dumps({'servers': servers, 'ports': TARGET_PORTS, 'upstream': upstream})
        self._agents[namespace] = subprocess.Popen(
            ['nsenter', f'--net=/run/netns/{self._prefix}{namespace}', sys.executable, '-BS', '-m', 'agent', settings],
            cwd=Path(__file__).parent, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, start_new_session=True)
        self._receive(namespace)

    def stop_agent(self, namespace):
        agent = self._agents.pop(namespace)
        agent.kill()
        agent.wait()
        agent.stdout.close()
        with contextlib.suppress(BrokenPipeError):
            agent.stdin.close()

    def close(self):
        for namespace in list(self._agents):
            self.stop_agent(namespace)

    def has_agent(self, namespace):
        return namespace in self._agents

    def run(self, calls):
        """Runs the calls concurrently, and returns their results in the same order."""
        calls, batches = list(calls), {}
        for call in calls:
            batches.setdefault(call.namespace, []).append([call.method, call.arguments])
        for namespace, batch in batches.items():
            # Reading the result reports an agent that has exited.
            with contextlib.suppress(BrokenPipeError):
                print(json.dumps(batch), file=self._agents[namespace].stdin, flush=True)
        results = {namespace: iter(self._receive(namespace)) for namespace in batches}
        return [next(results[call.namespace]) for call in calls]

    def _receive(self, namespace):
        line = self._agents[namespace].stdout.readline()
        if not line:
            raise HarnessError(f'the traffic agent in {namespace} exited')
        return json.loads(line)
