#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""pairs.py OLD NEW [ROUNDS [FIGURE...]] - two builds of raftfs, or two ways to start it, side by side.

OLD and NEW are raftfs programs, each with options of its own if they stand in the same quotes, such
as "build/none/src/raftfs -key /etc/raftfs/key". Each gets a cluster of three nodes; both stay up, and
are measured in turns, the first of a round second in the next one. So what the machine does meanwhile
meets both. Printed for each figure: the median of each, and the median of the rounds' ratios NEW / OLD.
A FIGURE, such as "64 writers", picks those that have it in their names.
$BENCH is raftfs-bench (build/none/tests/bench/raftfs-bench).
"""
import contextlib
import ctypes
import json
import os
import pathlib
import shlex
import socket
import statistics
import subprocess
import sys
import tempfile
import time

BENCH = os.environ.get("BENCH", "build/none/tests/bench/raftfs-bench")
NODES = 3


def free_address() -> str:
    with socket.socket() as s:
        s.bind(("127.0.0.1", 0))
        return f"127.0.0.1:{s.getsockname()[1]}"


class Cluster:
    """With a round trip, the nodes reach each other through raftfs-link, which is beside $BENCH."""

    def __init__(self, program: str, top: pathlib.Path, round_trip_ms: float = 0) -> None:
        self.mounts = [top / f"node{i}" for i in range(1, NODES + 1)]
        self.processes: list[subprocess.Popen[str]] = []
        self.links: list[subprocess.Popen[str]] = []
        first = ""
        for mount in self.mounts:
            mount.mkdir(parents=True)
            address = free_address()
            argv = [*shlex.split(program), "-f", "-id", mount.name, "-addr", address,
                    "-data", f"{mount}.data"]
            argv += ["-advertise", self.link_to(address, round_trip_ms)] if round_trip_ms else []
            argv += ["-join", first] if first else []
            first = first or address
            process = subprocess.Popen([*argv, str(mount)], stderr=subprocess.PIPE, text=True)
            self.processes.append(process)
            assert process.stderr
            for line in process.stderr:
                if "serves" in line:
                    break
        self.wait_for_voters()
        leader = (self.mounts[0] / ".leader").read_text().split()[0]
        self.leader = next(m for m in self.mounts if m.name == leader)
        self.follower = next(m for m in self.mounts if m.name != leader)

    def link_to(self, address: str, round_trip_ms: float) -> str:
        proxy = free_address()
        ports = ":".join(a.partition(":")[2] for a in (proxy, address))
        link = subprocess.Popen([pathlib.Path(BENCH).with_name("raftfs-link"), "--round-trip-ms",
                                 str(round_trip_ms), ports], stdout=subprocess.PIPE, text=True)
        self.links.append(link)
        assert link.stdout and link.stdout.readline() == "ready\n"
        return proxy

    def wait_for_voters(self) -> None:
        end_s = time.monotonic() + 60
        while f"quorum: yes {NODES}/{NODES}" not in (self.mounts[0] / ".status").read_text():
            if time.monotonic() > end_s:
                raise TimeoutError("the nodes did not all become voters")
            time.sleep(0.02)

    def cpu_s(self) -> float:
        """Processor time of all its nodes. /proc counts in ticks, too coarse for a short round."""
        total_s = 0.0
        for process in self.processes:
            clock = ctypes.c_int()
            if ctypes.CDLL(None).clock_getcpuclockid(process.pid, ctypes.byref(clock)) != 0:
                raise ProcessLookupError(f"{process.args!r} has ended")
            total_s += time.clock_gettime(clock.value)
        return total_s

    def close(self) -> None:
        for processes in self.processes, self.links:
            for process in processes:
                process.terminate()
            for process in processes:
                process.wait()


# Figure: operations, on the leader or a follower, further options.
FIGURES: dict[str, tuple[str, int, bool, list[str]]] = {
    "write on the leader": ("put", 400, True, []),
    "write of a new key": ("put", 400, True, ["--new"]),
    "write through a follower": ("put", 400, False, []),
    "read on a follower": ("get", 1000, False, []),
    "64 writers": ("put", 12000, True, ["-c", "64"]),
}


def bench(command: str, ops: int, options: list[str], mount: pathlib.Path) -> dict[str, float]:
    result = json.loads(subprocess.check_output([BENCH, command, "-n", str(ops), "--json", *options,
                                                 str(mount)]))
    return {"p50_us": result["p50_us"], "p99_us": result["p99_us"], "per_s": result["ops_per_s"]}


def measure(cluster: Cluster, figure: str) -> dict[str, float]:
    command, ops, leads, options = FIGURES[figure]
    target = cluster.leader if leads else cluster.follower
    before_s = cluster.cpu_s()
    result = bench(command, ops, options, target)
    return {**result, "cpu_us": (cluster.cpu_s() - before_s) * 1e6 / ops}


def in_turns(clusters: list[Cluster], figure: str, rounds: int) -> list[list[dict[str, float]]]:
    taken: list[list[dict[str, float]]] = [[], []]
    for n in range(rounds):
        for k in (0, 1) if n % 2 else (1, 0):
            taken[k].append(measure(clusters[k], figure))
    return taken


def compare(clusters: list[Cluster], figure: str, rounds: int) -> None:
    taken = in_turns(clusters, figure, rounds)
    for unit in taken[0][0]:
        old, new = ([m[unit] for m in side] for side in taken)
        ratio = statistics.median(b / a for a, b in zip(old, new) if a)
        print(f"{figure:26}{unit:8}{statistics.median(old):10.0f}{statistics.median(new):10.0f}"
              f"{ratio:9.2f}", flush=True)


def main() -> int:
    figures = [name for name in FIGURES if any(part in name for part in sys.argv[4:] or [""])]
    if len(sys.argv) < 3 or not figures:
        print(__doc__, "Figures:", *FIGURES, sep="\n", file=sys.stderr)
        return 2
    rounds = int(sys.argv[3]) if len(sys.argv) > 3 else 9
    with tempfile.TemporaryDirectory(prefix="raftfs-pairs-") as work, contextlib.ExitStack() as end:
        clusters = []
        for name, program in zip(("old", "new"), sys.argv[1:3]):
            clusters.append(Cluster(program, pathlib.Path(work) / name))
            end.callback(clusters[-1].close)
        print(f"{'':26}{'':8}{'old':>10}{'new':>10}{'new/old':>9}")
        for figure in figures:
            compare(clusters, figure, rounds)
    return 0


if __name__ == "__main__":
    sys.exit(main())
