"""Runs each input of shapes.py at two sizes, and reports how CPU time and peak memory grow."""
import os
import re
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from typing import NamedTuple

import measure
import shapes

PROGRAM = os.path.abspath(os.environ.get("OVERLAYNET_OUT", "out")) + "/overlaynet"
SIZES, ROUNDS = (300, 3000), 1 if "--quick" in sys.argv else 5


class Cost(NamedTuple):
    milliseconds: float
    megabytes: float


def run(command: str, files: dict[str, str], code: int = 0, socket: str = "absent", rounds: int = ROUNDS) -> Cost:
    """The median run of the CLI. GNU time reports the memory, because a direct child would inherit this program's peak."""
    costs = []
    with tempfile.TemporaryDirectory() as directory:
        for name, text in files.items():
            Path(directory, name).write_text(text)
        words = ["/usr/bin/time", "-f", "%M", PROGRAM, "--socket", socket, *command.split(), *(["input"] if files else [])]
        for _ in range(rounds):
            with open(f"{directory}/errors", "w") as errors:
                child = subprocess.Popen(words, cwd=directory, stdout=subprocess.DEVNULL, stderr=errors,
                                         env={"DOCKER_HOST": "unix://absent"})
                _, status, usage = os.wait4(child.pid, 0)
            said = Path(directory, "errors").read_text()
            if os.waitstatus_to_exitcode(status) != code or (code == 2 and "the limit of" not in said):
                raise RuntimeError(f"{command}: {said[-600:]}")
            costs.append(Cost(1000 * (usage.ru_utime + usage.ru_stime), int(said.split()[-1]) / 1024))
    return sorted(costs)[rounds // 2]


def step(cluster: measure.Cluster, command: str, content: str, code: int) -> tuple[Cost, Cost]:
    """What one command costs the CLI and the manager."""
    node = cluster.nodes[0]
    time.sleep(1)
    before = node.spent()
    cli = run(command, {"input": content} if content else {}, code, f"{cluster.directory}/nodes/1/api.sock", 1)
    node.settle()
    peak = re.findall(r"VmHWM:\s*(\d+)", Path(f"/proc/{node.pid}/status").read_text())[0]
    return cli, Cost(1000 * (node.spent() - before), int(peak) / 1024)


def with_manager(text: str) -> dict[str, Cost]:
    """Takes a cluster file through its life on a new manager. The manager's time includes programming its own node."""
    steps = [("apply --dry-run", "apply --dry-run -f", text, 3), ("apply", "apply -f", text, 0), ("apply again", "apply -f", text, 0),
             ("apply changes", "apply -f", text.replace("}\n", ", labels: [a=b]}\n"), 0),
             ("export", "export", "", 0), ("apply --prune", "apply --prune -f", "name: big", 0)]
    costs: dict[str, Cost] = {}
    with measure.cluster("onf", 1) as cluster:
        for name, command, content, code in steps:
            # The steps that change nothing are short, so one garbage collection or resync would distort a single run.
            rounds = ROUNDS if name in ("apply again", "export") else 1
            cli, manager = zip(*(step(cluster, command, content, code) for _ in range(rounds)))
            costs |= {f"{name}, CLI": sorted(cli)[rounds // 2], f"{name}, manager": sorted(manager)[rounds // 2]}
    return costs


def costs_at(count: int) -> dict[str, Cost]:
    costs = {name: run(*case) for name, case in shapes.readers(count).items()}
    for kind, text in shapes.cluster_files(count).items():
        costs |= {f"{kind}, {name}": cost for name, cost in with_manager(text).items()}
    return costs


def main() -> None:
    small, large = map(costs_at, SIZES)
    figures = {f"{name}: CPU ratio": cost.milliseconds / small[name].milliseconds for name, cost in large.items()}
    figures |= {f"{name}: memory ratio": cost.megabytes / small[name].megabytes for name, cost in large.items()}
    figures |= {f"{name}: CPU ms for {SIZES[1]}": cost.milliseconds for name, cost in large.items()}
    figures |= {f"refusal, {name}: CPU ms": run(*case, code=2).milliseconds for name, case in shapes.oversized().items()}
    measure.report("files", figures)


if __name__ == "__main__":
    main()
