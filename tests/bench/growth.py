#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""What each raftfsctl command, HTTP route and file operation costs, at two sizes a factor of ten apart.

A node of size N has N files in one directory, N links to one file, N changes of one key, a file of N KiB,
and N/10 each of volumes, credentials, sessions and locks. growth_rows.py has the operations, and says which
of their counts may grow with N: FUSE requests, Raft commands or SQL steps. Those may grow 15 times, and the
others 1.5 times. The exit status is 1 if one grows more.

Periodic work, such as the sweep of sessions, adds to any operation. So each figure is the least of its
rounds, and rounds are added while a count is too high: a scan is there in each. The CPU time is that of
the daemon, raftfsctl and raftfs-http together. It depends on the machine, so it is only printed.

$RAFTFS is a daemon without sanitizers, in its build directory. Needs root.
"""
import argparse
import contextlib
import os
import pathlib
import resource
import signal
import struct
import sys
import tempfile
from collections.abc import Generator, Iterator

from three_nodes import cpu_s

import costs
from cluster import PATIENCE_S, PLAIN, Cluster
from growth_rows import ROWS, Row, Scene
from web import Server

Cost = dict[str, float]
LIBRARIES = pathlib.Path(PLAIN).resolve().parents[1] / "tests/bench"
# What chance may add, for each added thing. A scan takes over two SQL steps for each, and opening
# each of a tenth of them more requests than this.
SLACK = {"requests": 0.3, "commands": 0.01, "steps": 2}
LEAST_ROUNDS = 2  # the first pays for what is done once


class Meter:
    """Starts a node, and reads its counts."""

    def __init__(self, cluster: Cluster) -> None:
        self.node = cluster.add()
        self.sql, self.requests = pathlib.Path(cluster.top, "sql"), pathlib.Path(cluster.top, "requests")
        self.sql.write_bytes(bytes(16))
        self.requests.write_bytes(bytes(8))
        self.node.program = PLAIN
        self.node.environment = {"LD_PRELOAD": f"{LIBRARIES}/sql_count.so {LIBRARIES}/request_count.so",
                                 "SQL_COUNT_FILE": str(self.sql), "REQUEST_COUNT_FILE": str(self.requests)}
        self.node.start(options=["-o", f"timeout={PATIENCE_S}"])
        self.node.wait_level()

    def stored(self) -> Cost:
        costs.flush_history(self.node, "none")
        return {"commands": int(self.node.status()["applied_index"]),
                "steps": struct.unpack("QQ", self.sql.read_bytes())[1]}

    def served(self, server: Server) -> Cost:
        children = resource.getrusage(resource.RUSAGE_CHILDREN)
        return {"requests": struct.unpack("Q", self.requests.read_bytes())[0],
                "CPU ms": 1000 * (cpu_s([self.node.process.pid, server.process.pid]) +
                                  children.ru_utime + children.ru_stime)}

    def measure(self, row: Row, scene: Scene) -> Cost:
        row.prepare(scene)
        before = self.stored() | self.served(scene.server)
        row.run(scene)
        after = self.served(scene.server) | self.stored()
        return {unit: after[unit] - before[unit] for unit in after}


def least_costs(size: int) -> Generator[dict[str, Cost], None, None]:
    """By row, after each further round."""
    least: dict[str, Cost] = {}
    with tempfile.TemporaryDirectory(prefix="raftfs-growth-") as top, \
            contextlib.closing(Cluster(top)) as cluster:
        meter = Meter(cluster)
        with Server(top, meter.node.mount, program=f"{os.path.dirname(PLAIN)}/http/raftfs-http") as server, \
                contextlib.closing(Scene(cluster, server, size)) as scene:
            while True:
                for row in ROWS:
                    cost = meter.measure(row, scene)
                    least[row.name] = {u: min(cost[u], least.get(row.name, cost)[u]) for u in cost}
                yield least


def excesses(row: Row, small: Cost, large: Cost, size: int) -> Iterator[str]:
    for unit, slack in SLACK.items():
        if large[unit] > (15 if unit in row.grows.split() else 1.5) * small[unit] + slack * 9 * size:
            yield f"{row.name}: {unit} grow from {small[unit]} to {large[unit]}"


def main() -> int:
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # to unmount
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--size", type=int, default=500, help="the smaller one")
    parser.add_argument("--rounds", type=int, default=12, help="at most")
    parser.add_argument("--list", action="store_true", help="only print the names of the rows")
    args = parser.parse_args()
    if args.list:
        print(*(row.name for row in ROWS), sep="\n")
        return 0
    if args.size < 50 or args.rounds < 1:
        parser.error("--size must be at least 50, and --rounds at least 1")
    with contextlib.closing(least_costs(args.size)) as smalls, \
            contextlib.closing(least_costs(10 * args.size)) as larges:
        for rounds, small, large in zip(range(1, args.rounds + 1), smalls, larges):
            found = [line for r in ROWS for line in excesses(r, small[r.name], large[r.name], args.size)]
            if rounds >= LEAST_ROUNDS and not found:
                break
    units = [*SLACK, "CPU ms"]
    width, title = max(map(len, small)), f"sizes {args.size} and {10 * args.size}, {rounds} rounds"
    print(title.ljust(width) + "".join(f"{unit:>18}" for unit in units))
    for name in small:
        print(name.ljust(width) + "".join(f"{small[name][u]:9.0f}{large[name][u]:9.0f}" for u in units))
    for line in found:
        print(line, file=sys.stderr)
    return 1 if found else 0


if __name__ == "__main__":
    sys.exit(main())
