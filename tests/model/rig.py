# SPDX-License-Identifier: MIT
"""rig.py - the system under test: three mounted nodes and a pool of worker processes."""
import collections
import contextlib
import itertools
import os
import stat
import tempfile
import time
from collections.abc import Callable

from cluster import RARE, Cluster, until_done
from lingering import remove_tree
from watchdog import abort_mounts, watchdog
from workers import Worker

NODES = 3


class Rig:
    def __init__(self, options: str, patience: float, rare_seed: int | None, level: int,
                 stretched: bool) -> None:
        """Each node forces other rare paths (src/base/rare.h), unless `rare_seed` is None."""
        self.rare_seed = rare_seed
        self.stretched = stretched
        self.local = "consistency=local" in options
        self.lingers = "linger=" in options
        self.patience = patience
        self.top = tempfile.mkdtemp(prefix="raftfs-model-")
        os.chmod(self.top, 0o755)  # for the other user
        self.cluster = Cluster(self.top)
        self.pool: list[Worker] = []
        self.numbers = itertools.count()
        self.counts: collections.Counter[str] = collections.Counter()  # for the summary
        try:
            for i in range(NODES):
                self.cluster.add().environment[RARE] = "" if rare_seed is None else str(rare_seed + i)
            self.cluster.start_all(["-o", options])
            for node in self.cluster.nodes:
                node.wait_level(level)
        except BaseException:
            self.discard()
            raise

    def workers(self, count: int) -> list[Worker]:
        """They are ready for work: on a slow machine, a fault would otherwise come before their jobs."""
        started = [Worker() for _ in range(count - len(self.pool))]
        self.pool += started
        for worker in started:
            worker.call(os.getpid)
        return self.pool[:count]

    def guard(self, what: str, extra: float = 0) -> contextlib.AbstractContextManager[None]:
        """Every call on a mount is made under this."""
        return watchdog(self.cluster, self.patience + extra, what)

    def eventually(self, condition: Callable[[], bool]) -> bool:
        """For what the contract promises only 'a moment later'. No event announces it."""
        end = time.monotonic() + self.patience / 3
        while not condition():
            if time.monotonic() > end:
                return False
            time.sleep(0.005)
        return True

    def new_directory(self, mode: int = 0o755) -> list[str]:
        """An empty directory, by its path on each node."""
        name = f"run{next(self.numbers)}"
        paths = [node.path(name) for node in self.cluster.nodes]
        with self.guard("mkdir"):
            until_done(lambda: os.makedirs(paths[0], exist_ok=True))
            until_done(lambda: os.chmod(paths[0], mode))
            assert self.eventually(lambda: all(os.path.isdir(path) and until_done(
                lambda: stat.S_IMODE(os.stat(path).st_mode)) == mode for path in paths))
        return paths

    def close(self) -> None:
        """Fails unless the replicas are equal and every node exits cleanly."""
        try:
            with self.guard("stopping the cluster", self.patience):
                self.cluster.wait_equal()
                self.cluster.close()
        finally:
            self.discard()

    def discard(self) -> None:
        """Works in any state."""
        abort_mounts(self.cluster)
        for worker in self.pool:
            worker.close()
        for node in self.cluster.nodes:
            if node.process:
                node.process.kill()
                node.process.wait()
                node.process = None
        self.cluster.close()
        remove_tree(self.top)
