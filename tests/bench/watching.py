#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""watching.py RAFTFS [ROUNDS] - how soon inotify tells of another node's write, and what that costs.

Two clusters of three nodes, as pairs.py starts them. In one of them inotifywait (inotify-tools) watches a
directory of NAMES files on every node. Printed: the time from the start of a write on the leader to its
event on a follower, on an idle cluster; and what 64 writers outside that directory do, in turns on both.
"""
import contextlib
import pathlib
import re
import statistics
import subprocess
import sys
import tempfile
import time
from typing import IO

import pairs

NAMES = 20000
WRITES = 100


def watch(directory: pathlib.Path, end: contextlib.ExitStack) -> IO[str]:
    """A line for each file that was written."""
    watcher = end.enter_context(subprocess.Popen(["inotifywait", "-m", "-e", "close_write", directory],
                                                 stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True))
    end.callback(watcher.terminate)
    assert watcher.stdout and watcher.stderr
    if not any("Watches established" in line for line in watcher.stderr):
        sys.exit(f"watching.py: inotifywait cannot watch {directory}")
    return watcher.stdout


def told_ms(file: pathlib.Path, events: IO[str]) -> float:
    since_s = time.monotonic()
    file.write_text("value\n")
    next(line for line in events if line.endswith(f" {file.name}\n"))
    return (time.monotonic() - since_s) * 1000


def resident_mb(cluster: pairs.Cluster) -> float:
    """Of its largest node."""
    statuses = "".join(pathlib.Path(f"/proc/{p.pid}/status").read_text() for p in cluster.processes)
    return max(map(int, re.findall(r"VmRSS:\s*(\d+)", statuses))) / 1000


def main() -> int:
    if len(sys.argv) not in (2, 3):
        print(__doc__, file=sys.stderr)
        return 2
    with tempfile.TemporaryDirectory(prefix="raftfs-watching-") as work, contextlib.ExitStack() as end:
        clusters = []
        for name in "unwatched", "watched":
            clusters.append(pairs.Cluster(sys.argv[1], pathlib.Path(work) / name))
            end.callback(clusters[-1].close)
            (clusters[-1].leader / "dir").mkdir()
            pairs.bench("fill", NAMES, ["--keys", str(NAMES), "-c", "16"], clusters[-1].leader / "dir")
        watched = clusters[1]
        time.sleep(2)  # the nodes come to rest
        events = {mount: watch(mount / "dir", end) for mount in watched.mounts}
        took_ms = []
        for i in range(WRITES + 1):
            took_ms.append(told_ms(watched.leader / f"dir/told{i % 10}", events[watched.follower]))
            time.sleep(0.1)
        print(f"event after, ms: the first {took_ms.pop(0):.1f}, then median "
              f"{statistics.median(took_ms):.1f}, slowest {max(took_ms):.1f}")
        print(f"{'':34}{'unwatched':>10}{'watched':>10}{'ratio':>9}")
        for _ in range(2):
            pairs.compare(clusters, "64 writers", int(sys.argv[2]) if len(sys.argv) == 3 else 9)
            print(f"{'resident then':26}{'MB':8}", *(f"{resident_mb(c):10.0f}" for c in clusters), sep="")
    return 0


if __name__ == "__main__":
    sys.exit(main())
