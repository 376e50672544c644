"""Runs bench/vip/load.c. Clients and servers share one processor, so the time of a request is its CPU time."""
import statistics
import subprocess
import sys
from typing import NamedTuple

ROUNDS, SECONDS = (20 if "--quick" in sys.argv else 100), "0.1"


class Path(NamedTuple):
    """From a client's namespace, given by its file, to a server."""
    client: str
    address: str
    port: int = 80


class Load:
    def __init__(self, directory: str) -> None:
        self._program = f"{directory}/load"
        subprocess.run(["gcc", "-O2", "-o", self._program, "bench/vip/load.c"], check=True)

    def server(self, address: str = "0.0.0.0") -> str:
        """The command of a server on port 80."""
        return f"taskset -c 0 {self._program} server {address} 80"

    def wait_for(self, paths: dict[str, Path]) -> None:
        if not any(all(self._microseconds("req", path) for path in paths.values()) for _ in range(300)):
            sys.exit("bench: a server does not answer")

    def ratios(self, paths: dict[str, Path]) -> dict[str, float]:
        """The paths take turns. Each figure is the median ratio to the first of them."""
        (baseline, *others), figures = paths, {}
        for what, kind in (("request", "req"), ("connection", "conn")):
            rounds = [{name: self._microseconds(kind, path) for name, path in paths.items()} for _ in range(ROUNDS)]
            if not all(all(one.values()) for one in rounds):
                sys.exit(f"bench: a {what} failed")
            figures[f"{what}, {baseline}, µs"] = statistics.median(one[baseline] for one in rounds)
            figures |= {f"{what}, {name}, ratio": statistics.median(one[name] / one[baseline] for one in rounds) for name in others}
        return figures

    def _microseconds(self, kind: str, path: Path) -> float:
        """For one request or connection; 0: some failed."""
        command = ["nsenter", f"--net={path.client}", "taskset", "-c", "0", self._program, kind, path.address, str(path.port), SECONDS]
        said = subprocess.run(command, capture_output=True, text=True, check=False).stdout.split()
        return float(said[1]) / int(said[0]) * 1e6 if said and said[5] == "0" else 0
