#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""delays.py reach|watch|bulk OLD NEW [ROUNDS] - the same figure of two builds of raftfs, side by side.

    reach   from the start of a write on the leader until one client shows it; each round's median of 30
    watch   from the start of a write on the leader until the first event of a new watch on a follower,
            after 3 s of changes that are not watched
    bulk    a write of 1 MiB with no other writer; each round's median of 16

Each build gets a cluster of three nodes. Both stay up, and are measured in turns for ROUNDS (5). Prints
the median and the longest of each build in ms, and the median of the rounds' ratios NEW / OLD. Run it as
root, with RAFTFS set to a daemon that has ctl/raftfsctl beside it.
"""
import contextlib
import os
import statistics
import sys
import tempfile
import time

sys.path.insert(0, f"{os.path.dirname(os.path.abspath(__file__))}/../e2e/support")

from clients import Fleet  # noqa: E402
from cluster import PATIENCE_S, Cluster  # noqa: E402
from costs import MIB, put  # noqa: E402
from inotify import Watcher  # noqa: E402


def reach_s(fleet: Fleet, turn: int) -> float:
    leader = fleet.leader()
    if not fleet.clients:
        fleet.new_client(fleet.volume("v"), [leader]).program = leader.program
        leader.write("v/key", "first")
        fleet.clients[0].start()
        fleet.clients[0].wait_value("key", "first")
    took_s = []
    for k in range(30):
        time.sleep(0.03)
        since_s = time.monotonic()
        leader.write("v/key", f"{turn} {k}")
        while fleet.clients[0].read("key") != f"{turn} {k}":
            assert time.monotonic() < since_s + PATIENCE_S
            time.sleep(0.0002)
        took_s.append(time.monotonic() - since_s)
    return statistics.median(took_s)


def watch_s(fleet: Fleet, turn: int) -> float:
    leader = fleet.leader()
    os.mkdir(leader.path(f"dir{turn}"))
    until_s = time.monotonic() + 3
    while time.monotonic() < until_s:
        leader.write("unwatched", "value")
    with Watcher(fleet.others(leader)[0].path(f"dir{turn}")) as watcher:
        since_s = time.monotonic()
        leader.write(f"dir{turn}/key", "value")
        watcher.wait(("create", "key"))
        return time.monotonic() - since_s


def bulk_s(fleet: Fleet, _turn: int) -> float:
    path, took_s = fleet.leader().path("large"), []
    for _ in range(16):
        value, since_s = os.urandom(MIB), time.monotonic()
        put(path, value)
        took_s.append(time.monotonic() - since_s)
    return statistics.median(took_s)


FIGURES = {"reach": reach_s, "watch": watch_s, "bulk": bulk_s}


def start(program: str, end: contextlib.ExitStack) -> Fleet:
    fleet = Fleet(end.enter_context(tempfile.TemporaryDirectory(prefix="raftfs-delays-")))
    end.callback(fleet.close)
    for _ in range(3):
        fleet.add().program = os.path.abspath(program)
    Cluster.start_all(fleet)  # a Fleet would wait for this version's feature level
    for node in fleet.nodes:
        node.wait_serving_level()
    return fleet


def main() -> int:
    rounds = sys.argv[4] if sys.argv[4:] else "5"
    if len(sys.argv) not in (4, 5) or sys.argv[1] not in FIGURES or not rounds.isdigit() or int(rounds) < 1:
        print(__doc__, file=sys.stderr)
        return 2
    took_ms: list[list[float]] = [[], []]
    with contextlib.ExitStack() as end:
        fleets = [start(program, end) for program in sys.argv[2:4]]
        for turn in range(int(rounds)):
            for k in (0, 1) if turn % 2 else (1, 0):
                took_ms[k].append(FIGURES[sys.argv[1]](fleets[k], turn) * 1000)
    for name, ms in zip(("old", "new"), took_ms):
        print(f"{name}: median {statistics.median(ms):.1f} ms, longest {max(ms):.1f} ms")
    print(f"new / old: {statistics.median(new / old for old, new in zip(*took_ms)):.2f}")
    return 0


if __name__ == "__main__":
    sys.exit(main())
