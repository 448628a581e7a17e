# SPDX-License-Identifier: MIT
"""three_nodes.py - the end-to-end tests' cluster (tests/e2e/support/cluster.py), as benchmarks use it.

$BENCH is raftfs-bench (build/none/tests/bench/raftfs-bench); raftfs-link is beside it.
"""
import ctypes
import os
import pathlib
import re
import shlex
import sys
import time

sys.path.insert(1, str(pathlib.Path(__file__).resolve().parents[1] / "e2e/support"))

from cluster import Cluster  # noqa: E402
from links import Links  # noqa: E402

BENCH = os.environ.get("BENCH", "build/none/tests/bench/raftfs-bench")
PROXY = os.path.join(os.path.dirname(BENCH), "raftfs-link")
NODES = 3


def cpu_s(pids: list[int]) -> float:
    """Processor time of all of them. /proc counts in ticks, too coarse for a short round."""
    total_s = 0.0
    for pid in pids:
        clock = ctypes.c_int()
        if ctypes.CDLL(None).clock_getcpuclockid(pid, ctypes.byref(clock)) != 0:
            raise ProcessLookupError(f"the node with process ID {pid} has exited")
        total_s += time.clock_gettime(clock.value)
    return total_s


class ThreeNodes:
    """
    `program` is a daemon, followed by its options. The nodes have a cluster key. With a round trip,
    they reach each other through raftfs-link. `leader` and `follower` are mount points.
    """

    def __init__(self, program: str, top: pathlib.Path, round_trip_ms: float = 0,
                 environment: dict[str, str] | None = None) -> None:
        top.mkdir(parents=True, exist_ok=True)
        self.cluster = Cluster(top)
        self.links = Links(self.cluster, NODES, round_trip_ms, proxy=PROXY) if round_trip_ms else None
        self.nodes = self.cluster.nodes if self.links else [self.cluster.add() for _ in range(NODES)]
        self.mounts = [pathlib.Path(node.mount) for node in self.nodes]
        daemon, *options = shlex.split(program)
        for node in self.nodes:
            node.program = daemon
            node.environment.update(environment or {})
        try:
            self.cluster.start_all(options)
            self.leader = pathlib.Path(self.cluster.leader().mount)
        except BaseException:
            self.close()
            raise
        self.follower = next(mount for mount in self.mounts if mount != self.leader)

    def pids(self) -> list[int]:
        """In the order of `mounts`."""
        return [node.process.pid for node in self.nodes]

    @property
    def leader_pid(self) -> int:
        return self.pids()[self.mounts.index(self.leader)]

    def cpu_s(self) -> float:
        return cpu_s(self.pids())

    def memory_mb(self, field: str) -> list[float]:
        """That field of each node's status in /proc."""
        texts = (pathlib.Path(f"/proc/{pid}/status").read_text() for pid in self.pids())
        return [int(re.findall(rf"{field}:\s*(\d+)", text)[0]) / 1000 for text in texts]

    def close(self) -> None:
        try:
            self.cluster.close()
        finally:
            if self.links:
                self.links.close()
