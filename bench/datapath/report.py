"""Turns the output of load.c into ratios. A path is named TRAFFIC/LAYOUT, and OverlayNet is compared with each other layout."""
import collections
import json
import statistics
import sys

SUBJECT = "overlaynet"


def read_times() -> dict[str, dict[str, list[float]]]:
    """Nanoseconds by path and operation, one for each round."""
    times: dict[str, dict[str, list[float]]] = collections.defaultdict(lambda: collections.defaultdict(list))
    for line in sys.stdin:
        operation, path, nanoseconds = line.split()
        times[path][operation].append(float(nanoseconds))
    return times


def quartiles(ours: list[float], theirs: list[float]) -> list[float]:
    return [round(value, 3) for value in statistics.quantiles(a / b for a, b in zip(ours, theirs))]


def main() -> None:
    times = read_times()
    ratios = {
        path: {operation: quartiles(times[f"{path.split('/')[0]}/{SUBJECT}"][operation], rounds) for operation, rounds in peer.items()}
        for path, peer in sorted(times.items()) if not path.endswith(SUBJECT)}
    microseconds = {
        path: {operation: round(statistics.median(rounds) / 1000, 1) for operation, rounds in operations.items()}
        for path, operations in sorted(times.items())}
    if "--json" in sys.argv:
        print(json.dumps({"benchmark": "datapath", "ratioQuartiles": ratios, "cpuMicroseconds": microseconds}))
        return
    heading = "".join(f"{operation:>20}" for operation in next(iter(times.values()), {}))
    print(f"{'OverlayNet / peer, median [quartiles]':40}{heading}")
    for path, row in ratios.items():
        print(f"{path:40}" + "".join(f"   {median:.2f} [{low:.2f}, {high:.2f}]" for low, median, high in row.values()))
    print(f"\n{'CPU time in microseconds':40}{heading}")
    for path, medians in microseconds.items():
        print(f"{path:40}" + "".join(f"{value:20.1f}" for value in medians.values()))


if __name__ == "__main__":
    main()
