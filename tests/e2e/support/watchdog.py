# SPDX-License-Identifier: MIT
"""watchdog.py - turns a request that never returns into a failure, and cleans up after it.

A process that waits for a FUSE reply cannot be killed. Aborting the mount's connection in fusectl
fails its request instead. Only connections that are mounted on the cluster's mount points are
aborted.
"""
import contextlib
import ctypes
import glob
import os
import sys
import tempfile
import threading
import traceback
from collections.abc import Iterator

from cluster import Cluster

FUSECTL = "/sys/fs/fuse/connections"
LIBC = ctypes.CDLL(None, use_errno=True)


class Hang(AssertionError):
    pass


def connections(cluster: Cluster) -> dict[str, str]:
    """Connection numbers by mount point. Sends no request to the mounts."""
    points = {node.mount for node in cluster.nodes}
    with open("/proc/self/mountinfo") as f:
        mounts = [line.split() for line in f]
    return {m[4]: m[2].partition(":")[2] for m in mounts
            if m[4] in points and m[m.index("-") + 1].startswith("fuse")}


def check(result: int, path: str) -> None:
    if result != 0:
        error = ctypes.get_errno()
        raise OSError(error, os.strerror(error), path)


@contextlib.contextmanager
def fusectl() -> Iterator[str]:
    """Starts no process: a child would close our descriptors of a stuck mount, and wait for its FLUSH."""
    if os.path.ismount(FUSECTL):
        yield FUSECTL
        return
    path = tempfile.mkdtemp(prefix="raftfs-fusectl-")
    try:
        check(LIBC.mount(b"fusectl", os.fsencode(path), b"fusectl", ctypes.c_ulong(0), None), path)
        try:
            yield path
        finally:
            check(LIBC.umount(os.fsencode(path)), path)
    finally:
        os.rmdir(path)


def blocked_threads(pid: int) -> list[str]:
    """The kernel functions in which its threads sleep uninterruptibly."""
    found = []
    for task in glob.glob(f"/proc/{pid}/task/*"):
        with contextlib.suppress(OSError), open(f"{task}/stat") as stat, open(f"{task}/wchan") as wchan:
            if stat.read().rpartition(")")[2].split()[0] == "D":
                found.append(wchan.read())
    return found


def abort_mounts(cluster: Cluster) -> list[str]:
    """Returns what was stuck, one line for each mount and daemon."""
    report = [f"{node.name}: threads in state D: {blocked}" for node in cluster.nodes
              if (process := node.process) and (blocked := blocked_threads(process.pid))]
    with fusectl() as top:
        for point, number in connections(cluster).items():
            with contextlib.suppress(FileNotFoundError):  # unmounted meanwhile
                with open(f"{top}/{number}/waiting") as f:
                    report.append(f"{os.path.basename(point)}: {f.read().strip()} requests unanswered")
                with open(f"{top}/{number}/abort", "w") as f:
                    f.write("1")
    return report


@contextlib.contextmanager
def watchdog(cluster: Cluster, seconds: float, what: str) -> Iterator[None]:
    """Raises Hang if the block takes longer; the cluster's mounts are then unusable."""
    report: list[str] = []
    caller = threading.get_ident()

    def expire() -> None:
        report.append(f"{what} did not return within {seconds:.0f} s")
        stack = traceback.extract_stack(sys._current_frames()[caller], limit=8)
        report.append("in " + " > ".join(f"{frame.name}:{frame.lineno}" for frame in stack))
        report.extend(abort_mounts(cluster))

    timer = threading.Timer(seconds, expire)
    timer.start()
    try:
        yield
    finally:
        timer.cancel()
        timer.join()
        if report:
            raise Hang("; ".join(report))
