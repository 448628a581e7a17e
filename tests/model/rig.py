# SPDX-License-Identifier: MIT
"""rig.py - the system under test: three mounted nodes and a pool of worker processes."""
import collections
import contextlib
import itertools
import os
import shutil
import stat
import tempfile
from collections.abc import Callable, Sequence

from cluster import DELEGATE, RARE, Cluster, until_done
from commands import ctl_ok
from lingering import remove_tree
from syscalls import opened
from waiting import happens
from watchdog import abort_mounts, watchdog
from workers import Worker

NODES = 3


def empty_directory(path: str) -> None:
    for entry in list(os.scandir(path)):
        shutil.rmtree(entry) if entry.is_dir(follow_symlinks=False) else os.unlink(entry)


class Rig:
    def __init__(self, options: str, patience: float, rare_seed: int | None, stretched: bool,
                 volume_flags: Sequence[str] = ()) -> None:
        """
        Each node forces other rare paths (src/base/rare.h), unless `rare_seed` is None. With flags, each
        new directory is a volume that has them.
        """
        self.volume_flags = volume_flags
        self.rare_seed = rare_seed
        self.stretched = stretched
        self.local_content = "consistency=local" in options
        self.local = self.local_content or "--cached" in volume_flags  # other nodes may lag
        self.lingers = "linger=" in options
        self.patience = patience
        self.top = tempfile.mkdtemp(prefix="raftfs-model-")
        os.chmod(self.top, 0o755)  # for the other user
        self.cluster = Cluster(self.top)
        self.pool: list[Worker] = []
        self.guests: list[Worker] = []
        self.cleanups = contextlib.ExitStack()  # for when the nodes have ended
        self.numbers = itertools.count()
        self.counts: collections.Counter[str] = collections.Counter()  # for the summary
        try:
            self.start(options)
        except BaseException:
            self.discard()
            raise

    def add_nodes(self) -> None:
        for _ in range(NODES):
            self.cluster.add().environment[DELEGATE] = "1"

    def start(self, options: str) -> None:
        self.add_nodes()
        for i, node in enumerate(self.cluster.nodes):
            node.environment[RARE] = "" if self.rare_seed is None else str(self.rare_seed + i)
        self.cluster.start_all(["-o", options])
        for node in self.cluster.nodes:
            node.wait_level()

    def workers(self, count: int) -> list[Worker]:
        """They are ready for work: on a slow machine, a fault would otherwise come before their jobs."""
        started = [Worker() for _ in range(count - len(self.pool))]
        self.pool += started
        for worker in started:
            worker.call(os.getpid)
        return self.pool[:count]

    def guest(self) -> Worker:
        """A new process, which lasts until it is dismissed."""
        self.guests.append(Worker())
        return self.guests[-1]

    def dismiss_guests(self) -> None:
        while self.guests:
            self.guests.pop().close()

    def guard(self, what: str, extra: float = 0) -> contextlib.AbstractContextManager[None]:
        """Every call on a mount is made under this."""
        return watchdog(self.cluster, self.patience + extra, what)

    def eventually(self, condition: Callable[[], bool]) -> bool:
        """For what the contract promises only 'a moment later'. No event announces it."""
        return happens(condition, patience_s=self.patience / 3)

    def new_directory(self, mode: int = 0o755) -> list[str]:
        """An empty directory, by its path on each node."""
        name = f"run{next(self.numbers)}"
        paths = [node.path(name) for node in self.cluster.nodes]
        with self.guard("mkdir"):
            until_done(lambda: os.makedirs(paths[0], exist_ok=True))
            until_done(lambda: os.chmod(paths[0], mode))
            if self.volume_flags:
                ctl_ok(self.cluster.nodes[0], "volume", "create", name, *self.volume_flags)
            assert self.eventually(lambda: all(os.path.isdir(path) and until_done(
                lambda: stat.S_IMODE(os.stat(path).st_mode)) == mode for path in paths))
        return paths

    def remove_directory(self, path: str, ignore_errors: bool = False) -> None:
        """A volume stays, empty. It keeps no queue, since the last node stops without a quorum."""
        with contextlib.suppress(*[OSError] * ignore_errors):
            empty_directory(path)
            if not self.volume_flags:
                os.rmdir(path)
            elif "--buffered" in self.volume_flags:
                with opened(path, "RDONLY") as fd:
                    os.fsync(fd)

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
        for worker in self.pool + self.guests:
            worker.close()
        for node in self.cluster.nodes:
            if node.process:
                node.process.kill()
                node.process.wait()
                node.process = None
        with self.cleanups:
            self.cluster.close()
        remove_tree(self.top)
