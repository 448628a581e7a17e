#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""locks.py PROGRAM [ROUNDS] - what it takes to hand a lock to a waiter, beside a write.

Six contenders on three nodes take one flock in turns and do nothing under it, so the time from one
grant to the next is one handover. In between, in the same run, one process overwrites a key on each of
the nodes in turn.
"""
import fcntl
import itertools
import multiprocessing
import os
import pathlib
import statistics
import sys
import tempfile
import time

from pairs import Cluster

TURNS = 200


def contend(path: pathlib.Path) -> list[float]:
    granted = []
    with open(path) as f:
        for _ in range(TURNS):
            fcntl.flock(f, fcntl.LOCK_EX)
            granted.append(time.monotonic())
            fcntl.flock(f, fcntl.LOCK_UN)
    return granted


def handovers(cluster: Cluster) -> list[float]:
    """Only while all six contend."""
    with multiprocessing.Pool(6) as pool:
        grants = pool.map(contend, [mount / "lock" for mount in cluster.mounts * 2], chunksize=1)
    start, end = max(g[0] for g in grants), min(g[-1] for g in grants)
    return [b - a for a, b in itertools.pairwise(sorted(itertools.chain(*grants))) if start <= a < end]


def writes(mount: pathlib.Path) -> list[float]:
    took = []
    for i in range(TURNS):
        began = time.monotonic()
        fd = os.open(mount / "key", os.O_WRONLY | os.O_CREAT | os.O_TRUNC)
        os.write(fd, b"%16d" % i)
        os.close(fd)
        took.append(time.monotonic() - began)
    return took


def main() -> int:
    if not 2 <= len(sys.argv) <= 3 or not all(word.isdigit() and int(word) for word in sys.argv[2:]):
        print(__doc__, file=sys.stderr)
        return 2
    figures: dict[str, list[float]] = {"handover": [], "write": []}
    with tempfile.TemporaryDirectory(prefix="raftfs-locks-") as work:
        cluster = Cluster(sys.argv[1], pathlib.Path(work))
        try:
            (cluster.leader / "lock").touch()
            for _ in range(int(sys.argv[2]) if len(sys.argv) > 2 else 5):
                figures["handover"] += handovers(cluster)
                for mount in cluster.mounts:
                    figures["write"] += writes(mount)
        finally:
            cluster.close()
    print(f"{'':10}{'count':>8}{'mean us':>10}{'median':>10}{'p99':>10}")
    for name, took in figures.items():
        print(f"{name:10}{len(took):8}{statistics.mean(took) * 1e6:10.0f}"
              f"{statistics.median(took) * 1e6:10.0f}{sorted(took)[len(took) * 99 // 100] * 1e6:10.0f}")
    print(f"a handover takes {statistics.mean(figures['handover']) / statistics.mean(figures['write']):.2f}"
          " writes' time (means)")
    return 0


if __name__ == "__main__":
    sys.exit(main())
