# SPDX-License-Identifier: MIT
"""faults.py - a node whose disk stands still, or fails to sync, when a test says so.

tests/faults/disk_faults.c, loaded into that node's process, asks for files in a directory that
belongs to the test.
"""
import contextlib
import os
import pathlib
import subprocess
import time

import costs
from cluster import PATIENCE_S, RAFTFS, Timeout, write_until_done
from preload import preload


class WrongClock:
    """The real time of a node that has not been started yet (tests/faults/wrong_clock.c)."""

    def __init__(self, node):
        self.link = f"{node.data}.clock"
        preload(node, "wrong_clock", WRONG_CLOCK=self.link)

    def set(self, offset_s):
        os.symlink(str(offset_s), f"{self.link}.new")
        os.rename(f"{self.link}.new", self.link)


class WrongCheckpoint:
    """For a node that has not been started yet (tests/faults/wrong_checkpoint.c)."""

    def __init__(self, node):
        self.switch = pathlib.Path(f"{node.data}.checkpoint")
        preload(node, "wrong_checkpoint", WRONG_CHECKPOINT=str(self.switch))

    def provoke(self, writer, key):
        """Writes until the node has made a checkpoint, which finds its WAL index corrupt."""
        self.switch.touch()
        end = time.monotonic() + PATIENCE_S
        while self.switch.exists():
            if time.monotonic() > end:
                raise Timeout("no checkpoint is made")
            write_until_done(writer, key, os.urandom(250000).hex())


@contextlib.contextmanager
def delayed_calls(node, call, seconds, paths=(), thread=None):
    """System calls on these paths, or by this thread. Gives a function: whether one has begun."""
    log = pathlib.Path(f"{node.data}.{call}")
    target = ["-p", costs.threads(node, thread)[0].name] if thread else ["-fp", str(node.process.pid)]
    argv = ["strace", "--quiet=path-resolution", "-o", log, *target, *(f"-P{path}" for path in paths),
            "-e", f"trace={call}", "-e", f"inject={call}:delay_enter={int(seconds * 1e6)}"]
    with subprocess.Popen(argv, stderr=subprocess.PIPE, text=True) as strace:
        try:
            assert "attached" in strace.stderr.readline()
            yield lambda: f"{call}(" in log.read_text()
        finally:
            strace.kill()


class FaultyDisk:
    """Of a node that has not been started yet; only files whose path begins so are concerned."""

    def __init__(self, node, paths=""):
        self.switches = f"{node.data}.faults"
        os.makedirs(self.switches)
        node.program = RAFTFS  # with its sanitizers: memory faults hide in error paths
        preload(node, "disk_faults", DISK_FAULTS=self.switches,
                DISK_FAULTS_PATHS=f"{os.path.realpath(node.data)}/{paths}")

    def make(self, switch):
        with open(f"{self.switches}/{switch}", "x"):
            pass

    def remove(self, switch):
        with contextlib.suppress(FileNotFoundError):
            os.unlink(f"{self.switches}/{switch}")

    def fail_once(self):
        self.make("fail")

    @contextlib.contextmanager
    def stall(self, what="stall"):
        """From its next sync on (stall-read: its next read), until the end."""
        self.make(what)
        try:
            yield
        finally:
            self.remove(what)
            self.remove("stalled")

    def wait_stalled(self):
        """Until a sync, or a read, has been caught."""
        end = time.monotonic() + PATIENCE_S
        while not os.path.exists(f"{self.switches}/stalled"):
            if time.monotonic() > end:
                raise Timeout("nothing is synced, or read")
            time.sleep(0.001)
