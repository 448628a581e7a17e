#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""What writes cost in commands, requests, SQL statements, system calls, bytes and instructions.

Each PROGRAM is a raftfs daemon without sanitizers, and gets a column and a cluster of three nodes. The work
is done on the leader. Batching depends on timing, so run it on a quiet machine;
tests/e2e/tools/test_counts.py asserts the bounds that hold under any load.

`instructions` instead runs a single node under callgrind, and counts its event loop without timers. A read
or a write includes its open and close. Runs differ by about 2 %. Compare only release builds.

Needs root, strace and valgrind.
"""
import argparse
import contextlib
import os
import pathlib
import re
import shlex
import shutil
import signal
import statistics
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator

from three_nodes import BENCH, ThreeNodes

import costs
from cluster import Cluster, Node

SMALL_WRITES = 4096  # fill one segment of the log, so that its zeroing counts once
LARGE_WRITES = 16
FILES = 200
COUNTED_CALLS = 300

Rows = Iterator[tuple[str, float]]


def bench(node: Node, *argv: object) -> None:
    subprocess.run([BENCH, "-w", "0", *map(str, argv), "put", node.mount], check=True,
                   stdout=subprocess.DEVNULL)


def copy(nodes: ThreeNodes, leader: Node) -> Rows:
    source = pathlib.Path(nodes.cluster.top, "source")
    source.write_bytes(os.urandom(25 * costs.MIB))
    before = costs.commands(leader)
    subprocess.run(["cp", source, leader.path("copy")], check=True)
    yield "commands for cp of 25 MiB", costs.commands(leader) - before


def small(nodes: ThreeNodes, leader: Node) -> Rows:
    def totals() -> list[float]:
        statements = pathlib.Path(nodes.cluster.top, "statements").read_bytes()
        return [int.from_bytes(statements[:8], sys.byteorder),
                costs.commands(leader) * len(nodes.nodes),
                sum(costs.io(node, "wchar", *costs.DISK_THREADS) for node in nodes.nodes) / 1000,
                sum(costs.io(node, "wchar", "apply") for node in nodes.nodes) / 1000]

    def put() -> None:
        costs.put(leader.path("key"), b"value")

    before = totals()
    bench(leader, "-n", SMALL_WRITES)
    each = [(b - a) / SMALL_WRITES / len(nodes.nodes) for a, b in zip(before, totals())]
    yield from zip(("SQL statements per small write and node", "commands per small write",
                    "kB to disk per small write and node", "kB to the store's WAL for the same"), each)
    put()
    yield "FUSE requests per small write", costs.requests_of(leader, put).total()
    yield "system calls for the same, without waits", statistics.median(costs.system_calls(leader, put, 50))


def many(nodes: ThreeNodes, leader: Node) -> Rows:
    before = costs.commands(leader)
    bench(leader, "-c", 64, "-n", 6400)
    yield "commands per write, 64 writers", (costs.commands(leader) - before) / 6400


def listing(nodes: ThreeNodes, leader: Node) -> Rows:
    leader.shell(f"mkdir flat && cd flat && touch $(seq {FILES})").check_returncode()
    asked = costs.requests_of(leader, lambda: leader.shell("ls -l flat").check_returncode())
    yield "FUSE requests per file for ls -l", asked.total() / FILES


def large(nodes: ThreeNodes, leader: Node) -> Rows:
    def totals() -> list[float]:
        nodes.cluster.wait_equal()
        for node in nodes.nodes:
            costs.flush_history(node, "large")
        return [sum(costs.io(node, "syscw") for node in nodes.nodes),
                sum(costs.io(node, "wchar") for node in nodes.nodes) / 1e6,
                sum(map(costs.page_faults, nodes.nodes))]

    costs.put(leader.path("large"), os.urandom(costs.MIB))
    before = totals()
    for _ in range(LARGE_WRITES):
        costs.put(leader.path("large"), os.urandom(costs.MIB))
    each = [(b - a) / LARGE_WRITES / len(nodes.nodes) for a, b in zip(before, totals())]
    yield from zip(("write calls per value of 1 MiB and node", "MB written for the same, with sockets",
                    "page faults for the same"), each)


# Large writes come last: their checkpoints would count for the work that follows.
WORK: dict[str, Callable[[ThreeNodes, Node], Rows]] = {
    work.__name__: work for work in (small, many, listing, large, copy)}


def instructions(program: str) -> Rows:
    def write() -> None:
        costs.put(node.path("key"), b"value")

    def read() -> None:
        fd = os.open(node.path("key"), os.O_RDONLY)
        os.read(fd, 4096)
        os.close(fd)

    def count(call: Callable[[], None], times: int) -> float:
        for _ in range(times):
            call()
        os.statvfs(node.mount)  # callgrind then writes what it has counted since the last one
        newest = max(pathlib.Path(top).glob("callgrind.*"), key=lambda path: int(path.suffix[1:]))
        (total,) = re.findall(r"^totals: (\d+)", newest.read_text(), re.M)
        assert int(total), "callgrind has not found the event loop by its name"
        return int(total) / times

    with tempfile.TemporaryDirectory(prefix="raftfs-counts-") as top, \
            contextlib.closing(Cluster(top)) as cluster:
        node = cluster.add()
        node.program, *options = shlex.split(program)
        node.start_argv = [
            "valgrind", "--tool=callgrind", "--quiet", "--vgdb=no", "--fair-sched=yes",
            f"--callgrind-out-file={top}/callgrind", "--dump-before=op_statfs",
            # Link-time optimization adds a suffix to a name that two files use.
            "--toggle-collect=run_loop*", "--toggle-collect=on_alarm",
            *node.argv(options=["-o", "timeout=60", *options])]
        node.restart()
        node.wait_serving_level()
        for call in write, read:
            count(call, COUNTED_CALLS // 10)  # to warm up
            yield f"loop's instructions per small {call.__name__}", count(call, COUNTED_CALLS)


def measure(program: str, names: list[str]) -> dict[str, float]:
    rows = on_three_nodes(program, names) if WORK.keys() & names else {}
    return rows | dict(instructions(program) if "instructions" in names else ())


def on_three_nodes(program: str, names: list[str]) -> dict[str, float]:
    with tempfile.TemporaryDirectory(prefix="raftfs-counts-") as top:
        pathlib.Path(top, "statements").write_bytes(bytes(16))
        counting = {"LD_PRELOAD": str(pathlib.Path(BENCH).resolve().with_name("sql_count.so")),
                    "SQL_COUNT_FILE": f"{top}/statements"}
        with contextlib.closing(ThreeNodes(program, pathlib.Path(top), environment=counting)) as nodes:
            leader = nodes.cluster.leader()
            leader.wait_serving_level()
            return dict(row for name, work in WORK.items() if name in names for row in work(nodes, leader))


def main() -> None:
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # to unmount
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("programs", nargs="+", metavar="PROGRAM")
    parts = [*WORK, "instructions"]
    parser.add_argument("--only", nargs="+", choices=parts, default=parts)
    args = parser.parse_args()
    if "instructions" in args.only and not shutil.which("valgrind"):
        parser.error("valgrind is missing: install it, or leave `instructions` out with --only")
    columns = [measure(program, args.only) for program in args.programs]
    for row in columns[0]:
        print(f"{row:42}" + "".join(f"{column[row]:10.2f}" for column in columns))


if __name__ == "__main__":
    main()
