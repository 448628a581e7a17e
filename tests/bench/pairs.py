#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""pairs.py OLD NEW [ROUNDS [FIGURE...]] - two builds of raftfs, or two ways to start it, side by side.

OLD and NEW are raftfs programs, each with options of its own if they stand in the same quotes, such
as "build/none/src/raftfs -o lease=off". Each gets a cluster of three nodes; both stay up, and
are measured in turns, the first of a round second in the next one. So what the machine does meanwhile
meets both. Printed for each figure: the median of each, and the median of the rounds' ratios NEW / OLD
with its 95 % confidence interval, which takes at least six rounds.
OLD may also be the word etcd, for etcd 3.5 (etcd_nodes.py).
The figures marked "aged" come last, after 140,000 small changes have filled the nodes' history.
A FIGURE, such as "64 writers", picks those that have it in their names.
$BENCH is raftfs-bench (build/none/tests/bench/raftfs-bench).
"""
import contextlib
import fcntl
import json
import math
import pathlib
import signal
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Sequence

from etcd_nodes import EtcdNodes
from three_nodes import BENCH, ThreeNodes
from transactions import commit

Nodes = ThreeNodes | EtcdNodes

# Figure: operations, on the leader or a follower, further options.
FIGURES: dict[str, tuple[str, int, bool, list[str]]] = {
    "write on the leader": ("put", 400, True, []),
    "write of a new key": ("put", 400, True, ["--new"]),
    "write through a follower": ("put", 400, False, []),
    "read on the leader": ("get", 1000, True, []),
    "read on a follower": ("get", 1000, False, []),
    "64 writers": ("put", 12000, True, ["-c", "64"]),
    "1,000 writers": ("put", 12000, True, ["-c", "1000", "-w", "2"]),
    "value of 1 MiB": ("put", 20, True, ["-b", "1048576", "-w", "2"]),
    "lock on the leader": ("lock", 20, True, []),
    "lock through a follower": ("lock", 20, False, []),
}
AGED = ", aged"
FIGURES.update({name + AGED: FIGURES[name]
                for name in ("write on the leader", "64 writers", "value of 1 MiB")})


def age(cluster: Nodes) -> None:
    """Costs that grow with a full history or a large tree do not show on a new cluster."""
    for d in range(200):
        commit(str(cluster.leader), f"mkdir d{d}", *(f"put d{d}/f{i} {i:0100}" for i in range(700)))


def lock(ops: int, target: pathlib.Path | str) -> dict[str, float]:
    """An uncontended flock(2) and its release."""
    took_us = []
    with open(f"{target}/lock", "a+") as file:
        for _ in range(ops):
            began_s = time.monotonic()
            fcntl.flock(file, fcntl.LOCK_EX)
            fcntl.flock(file, fcntl.LOCK_UN)
            took_us.append((time.monotonic() - began_s) * 1e6)
    return {"p50_us": statistics.median(took_us), "mean_us": statistics.mean(took_us)}


def bench(command: str, ops: int, options: list[str], target: pathlib.Path | str) -> dict[str, float]:
    result = json.loads(subprocess.check_output([BENCH, command, "-n", str(ops), "--json", *options,
                                                 str(target)]))
    if result["errors"]:
        sys.exit(f"pairs.py: {result['errors']} operations have failed on {target}")
    return {**{unit: result[unit] for unit in ("p50_us", "mean_us", "p99_us")}, "per_s": result["ops_per_s"]}


def measure(cluster: Nodes, figure: str) -> dict[str, float]:
    command, ops, leads, options = FIGURES[figure]
    target = cluster.leader if leads else cluster.follower
    before_s = cluster.cpu_s()
    result = lock(ops, target) if command == "lock" else bench(command, ops, options, target)
    return {**result, "cpu_us": (cluster.cpu_s() - before_s) * 1e6 / ops}


def in_turns(clusters: Sequence[Nodes], figure: str, rounds: int) -> list[list[dict[str, float]]]:
    taken: list[list[dict[str, float]]] = [[], []]
    for n in range(rounds):
        for k in (0, 1) if n % 2 else (1, 0):
            taken[k].append(measure(clusters[k], figure))
    return taken


def interval(ratios: list[float]) -> str:
    """Of their median, by the sign test."""
    ordered, rank = sorted(ratios), int((len(ratios) + 1) / 2 - 0.98 * math.sqrt(len(ratios)))
    return f"  {ordered[rank - 1]:.3f} to {ordered[-rank]:.3f}" if rank > 0 else ""


def compare(clusters: Sequence[Nodes], figure: str, rounds: int) -> None:
    taken = in_turns(clusters, figure, rounds)
    for unit in taken[0][0]:
        old, new = ([m[unit] for m in side] for side in taken)
        ratios = [b / a for a, b in zip(old, new) if a]
        print(f"{figure:27}{unit:8}{statistics.median(old):10.0f}{statistics.median(new):10.0f}"
              f"{statistics.median(ratios):9.3f}{interval(ratios)}", flush=True)


def main() -> int:
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # to unmount
    figures = [name for name in FIGURES if any(part in name for part in sys.argv[4:] or [""])]
    if "etcd" in sys.argv[1:3]:
        figures = [name for name in figures if FIGURES[name][0] != "lock" and AGED not in name]
    if len(sys.argv) < 3 or not figures:
        print(__doc__, "Figures:", *FIGURES, sep="\n", file=sys.stderr)
        return 2
    rounds = int(sys.argv[3]) if len(sys.argv) > 3 else 9
    with tempfile.TemporaryDirectory(prefix="raftfs-pairs-") as work, contextlib.ExitStack() as end:
        clusters: list[Nodes] = []
        for name, program in zip(("old", "new"), sys.argv[1:3]):
            top = pathlib.Path(work) / name
            clusters.append(EtcdNodes(top) if program == "etcd" else ThreeNodes(program, top))
            end.callback(clusters[-1].close)
        print(f"{'':27}{'':8}{'old':>10}{'new':>10}{'new/old':>9}")
        first_aged = next((figure for figure in figures if AGED in figure), None)
        for figure in figures:
            if figure == first_aged:
                for cluster in clusters:
                    age(cluster)
            compare(clusters, figure, rounds)
    return 0


if __name__ == "__main__":
    sys.exit(main())
