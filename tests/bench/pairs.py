#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""pairs.py - two builds of raftfs, or two ways to start it, side by side.

OLD and NEW are raftfs programs, each with options of its own if they stand in the same quotes, such
as "build/none/src/raftfs -o lease=off". OLD may also be the word etcd, for etcd 3.5 (etcd_nodes.py).
Each gets a cluster of three nodes, with TLS between them; both stay up, and are measured in turns,
the first of a round second in the next one. So what the machine does meanwhile meets both.
Two clusters of one program can still differ by a tenth for large values, so check such a
difference with OLD and NEW swapped.

Printed for each figure: the median of each, and the median of the rounds' ratios NEW / OLD with its
95 % confidence interval, which takes at least six rounds. cpu_us is the CPU time of all nodes for one
operation, and leader_us the leader's part, which limits a cluster on three machines.

"Random" keys are out of 100,000, which are made first. The figures marked "aged" come last, after
140,000 small changes have filled the nodes' history.
$BENCH is raftfs-bench (build/none/tests/bench/raftfs-bench).
"""
import argparse
import concurrent.futures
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
from collections.abc import Callable, Sequence
from typing import Any, NamedTuple

from etcd_nodes import EtcdNodes
from three_nodes import BENCH, ThreeNodes, cpu_s
from transactions import commit

Nodes = ThreeNodes | EtcdNodes
Target = pathlib.Path | str
Result = dict[str, float]

KEYS = 100_000
RANDOM = "--keys", str(KEYS)
READERS = 10  # one would take too few samples for a p99


def fill(cluster: Nodes) -> None:
    """raftfs-bench's set. By transactions, since the kernel creates one file at a time in a directory."""
    if isinstance(cluster, EtcdNodes):
        bench("fill", KEYS, [*RANDOM, "-c", "256"], cluster.leader)
        return
    for first in range(0, KEYS, 500):
        commit(str(cluster.leader), *(f"put k{i:07} {i:016}" for i in range(first, first + 500)))


def age(cluster: Nodes) -> None:
    """Costs that grow with a full history or a large tree do not show on a new cluster."""
    for d in range(200):
        commit(str(cluster.leader), f"mkdir d{d}", *(f"put d{d}/f{i} {i:0100}" for i in range(700)))


class Figure(NamedTuple):
    command: str  # of raftfs-bench, or: lock, read-beside
    ops: int  # 0: it runs for a time
    options: Sequence[str] = ()
    on_leader: bool = True
    preparation: Callable[[Nodes], None] | None = None  # runs once, before the first figure that has it


FIGURES = {
    "write on the leader": Figure("put", 400),
    "write of a new key": Figure("put", 400, ["--new"]),
    "write through a follower": Figure("put", 400, on_leader=False),
    "read on the leader": Figure("get", 1000),
    "read on a follower": Figure("get", 1000, on_leader=False),
    "64 writers": Figure("put", 9600, ["-c", "64", "-w", "5"]),
    "1,000 writers": Figure("put", 12000, ["-c", "1000", "-w", "2"]),
    "compare-and-set, 16 writers": Figure("cas", 3200, ["-c", "16", "-w", "5"]),
    "100 keys, 16 writers": Figure("txn", 640, ["-c", "16", "-w", "2"]),
    "read beside 1,000 writers": Figure("read-beside", 0, ["-c", "1000", "-w", "1"]),
    "value of 1 MiB": Figure("put", 20, ["-b", "1048576", "-w", "2"]),
    "lock on the leader": Figure("lock", 20),
    "lock through a follower": Figure("lock", 20, on_leader=False),
    "new keys, 64 writers": Figure("put", 960, ["--new", "-c", "64", "-w", "0"]),
    "random keys, 64 writers": Figure("put", 6400, [*RANDOM, "-c", "64", "-w", "2"], preparation=fill),
    "100 random keys, 16 writers": Figure("txn", 192, [*RANDOM, "-c", "16", "-w", "1"], preparation=fill),
}
FIGURES |= {f"{name}, aged": FIGURES[name]._replace(preparation=age)
            for name in ("write on the leader", "64 writers", "value of 1 MiB")}


def lock(cluster: Nodes, ops: int, target: Target) -> Result:
    """An uncontended flock(2) and its release."""
    took_us = []
    before_s = cpu_s(cluster.pids())
    with open(f"{target}/lock", "a+") as file:
        for _ in range(ops):
            began_s = time.monotonic()
            fcntl.flock(file, fcntl.LOCK_EX)
            fcntl.flock(file, fcntl.LOCK_UN)
            took_us.append((time.monotonic() - began_s) * 1e6)
    return {"p50_us": statistics.median(took_us), "mean_us": statistics.mean(took_us),
            "cpu_us": (cpu_s(cluster.pids()) - before_s) * 1e6 / ops}


def bench(command: str, ops: int, options: Sequence[str], target: Target) -> Any:
    """Its line of JSON. It fails if an operation does."""
    return json.loads(subprocess.check_output([BENCH, command, "-n", str(ops), "--json", *options,
                                               str(target)]))


def load(cluster: Nodes, figure: Figure, target: Target) -> Result:
    pids = ",".join(map(str, cluster.pids()))
    result = bench(figure.command, figure.ops, [*figure.options, "--pids", pids], target)
    cpu_us = {process["pid"]: process["cpu_us_per_op"] for process in result["processes"]}
    return {**{unit: result[unit] for unit in ("p50_us", "mean_us", "p99_us")}, "per_s": result["ops_per_s"],
            "cpu_us": sum(cpu_us.values()), "leader_us": cpu_us[cluster.leader_pid]}


def samples(command: str, ops: int, options: Sequence[str], target: Target) -> list[list[float]]:
    """The start of each operation in seconds, and its microseconds; in that order."""
    with tempfile.NamedTemporaryFile("r") as file:
        bench(command, ops, [*options, "--samples", file.name], target)
        return [[float(word) for word in line.split()] for line in file]


def read_beside(figure: Figure, target: Target) -> Result:
    """Of a key that nobody writes. Only the reads count that begin while all writers are at work."""
    bench("fill", 1, ["--keys", "1"], target)
    reads = []
    with concurrent.futures.ThreadPoolExecutor() as pool:
        writing = pool.submit(samples, "put", 0, [*figure.options, "-t", "2"], target)
        while not writing.done():
            reads += samples("get", 0, ["--keys", "1", "-c", str(READERS), "-w", "0", "-t", "0.5"], target)
        writes = writing.result()
    took_us = [us for start_s, us in reads if writes[0][0] <= start_s <= writes[-1][0]]
    return {"p99_us": statistics.quantiles(took_us, n=100)[-1], "max_us": max(took_us)}


def measure(cluster: Nodes, name: str) -> Result:
    figure = FIGURES[name]
    target = cluster.leader if figure.on_leader else cluster.follower
    match figure.command:
        case "lock":
            return lock(cluster, figure.ops, target)
        case "read-beside":
            return read_beside(figure, target)
    return load(cluster, figure, target)


def in_turns(clusters: Sequence[Nodes], name: str, rounds: int) -> list[list[Result]]:
    taken: list[list[Result]] = [[], []]
    for n in range(rounds):
        for k in (0, 1) if n % 2 else (1, 0):
            taken[k].append(measure(clusters[k], name))
    return taken


def interval(ratios: list[float]) -> str:
    """Of their median, by the sign test."""
    ordered, rank = sorted(ratios), int((len(ratios) + 1) / 2 - 0.98 * math.sqrt(len(ratios)))
    return f"  {ordered[rank - 1]:.3f} to {ordered[-rank]:.3f}" if rank > 0 else ""


def compare(clusters: Sequence[Nodes], name: str, rounds: int) -> None:
    taken = in_turns(clusters, name, rounds)
    for unit in taken[0][0]:
        old, new = ([m[unit] for m in side] for side in taken)
        ratios = [b / a for a, b in zip(old, new) if a]
        print(f"{name:29}{unit:10}{statistics.median(old):10.0f}{statistics.median(new):10.0f}"
              f"{statistics.median(ratios):9.3f}{interval(ratios)}", flush=True)


def parse() -> tuple[argparse.Namespace, list[str]]:
    """The arguments, and the names of the figures that they pick."""
    parser = argparse.ArgumentParser(description=__doc__, epilog="\n  ".join(["figures:", *FIGURES]),
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--round-trip-ms", type=float, default=0, help="between the nodes (0)")
    parser.add_argument("old", metavar="OLD")
    parser.add_argument("new", metavar="NEW")
    parser.add_argument("rounds", metavar="ROUNDS", type=int, nargs="?", default=9, help="(9)")
    parser.add_argument("figures", metavar="FIGURE", nargs="*", default=[""],
                        help="the figure with this name, or else all that have it in their names")
    args = parser.parse_args()
    names = [name for name in FIGURES
             if any(part == name if part in FIGURES else part in name for part in args.figures)]
    if "etcd" in (args.old, args.new):
        names = [name for name in names
                 if FIGURES[name].command != "lock" and FIGURES[name].preparation is not age]
    if not names:
        parser.error("no such figure; --help lists them")
    return args, names


def main() -> int:
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # to unmount
    args, names = parse()
    with tempfile.TemporaryDirectory(prefix="raftfs-pairs-") as work, contextlib.ExitStack() as end:
        clusters: list[Nodes] = []
        for side, program in ("old", args.old), ("new", args.new):
            top = pathlib.Path(work) / side
            clusters.append(EtcdNodes(top, args.round_trip_ms) if program == "etcd"
                            else ThreeNodes(program, top, args.round_trip_ms))
            end.callback(clusters[-1].close)
        print(f"{'':39}{'old':>10}{'new':>10}{'new/old':>9}")
        prepared = set()
        for name in names:
            if (preparation := FIGURES[name].preparation) and preparation not in prepared:
                prepared.add(preparation)
                for cluster in clusters:
                    preparation(cluster)
            compare(clusters, name, args.rounds)
    return 0


if __name__ == "__main__":
    sys.exit(main())
