"""Has the guest send over each way in turn. CPU is counted out here: the guest's own clock goes on while the host does other work."""
import collections
import contextlib
import os
import statistics
import subprocess
import sys
import tempfile
from pathlib import Path

from measure import report, until

WAYS = ["ours", "VXLAN in bare WireGuard", "WireGuard without VXLAN", "VXLAN in ESP", "ours, not encrypted"]


def tree_seconds(root):
    """CPU seconds of a process and all below it, ended or not."""
    children, ticks = collections.defaultdict(list), {}
    for file in Path("/proc").glob("[0-9]*/stat"):
        with contextlib.suppress(OSError):
            fields, pid = file.read_text().rpartition(")")[2].split(), int(file.parent.name)
            children[int(fields[1])].append(pid)
            ticks[pid] = sum(map(int, fields[11:15]))

    def below(pid):
        return ticks[pid] + sum(map(below, children[pid]))
    return below(root) / os.sysconf("SC_CLK_TCK")


def main():
    turns = WAYS * (3 if "--quick" in sys.argv else 9)
    cpu, speed = collections.defaultdict(list), collections.defaultdict(list)
    with tempfile.TemporaryDirectory() as share, subprocess.Popen([
            "tools/guest-run", "--timeout", "1200", "--share", share, "--env", "PYTHONPATH=bench/lib", "--",
            "python3", "-B", "bench/tunnel/guest.py", share, *turns]) as guest:
        def answer(name):
            file = Path(share, name)
            until(name, lambda: guest.poll() is not None or file.exists() and file.read_text(), 600)
            return file.read_text()

        answer("ready")
        for number, way in enumerate(turns):
            before = tree_seconds(guest.pid)
            Path(share, f"go{number}").touch()
            octets, seconds = map(float, answer(f"done{number}").split())
            cpu[way].append((tree_seconds(guest.pid) - before) / (octets / 1e9))
            speed[way].append(8 * octets / seconds / 1e6)
    report("tunnel", {
        **{f"CPU per GB, ours / {way}": statistics.median(ours / other for ours, other in zip(cpu["ours"], cpu[way])) for way in WAYS[1:]},
        **{f"CPU seconds per GB, {way}": statistics.median(cpu[way]) for way in WAYS},
        **{f"Mbit/s, {way}": statistics.median(speed[way]) for way in WAYS}})


main()
