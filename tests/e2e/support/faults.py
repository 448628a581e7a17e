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
from cluster import PATIENCE_S, PLAIN, Timeout

MODULE = os.path.abspath(f"{os.path.dirname(PLAIN)}/../tests/faults/disk_faults.so")


class WrongClock:
    """The real time of a node that has not been started yet (tests/faults/wrong_clock.c)."""

    def __init__(self, node):
        module = f"{os.path.dirname(MODULE)}/wrong_clock.so"
        assert os.path.exists(module), f"{module} is not built"
        self.link = f"{node.data}.clock"
        node.program = PLAIN  # nothing can be loaded before ASan's runtime
        preload = f"{node.environment.get('LD_PRELOAD', '')} {module}".strip()
        node.environment = {**node.environment, "LD_PRELOAD": preload, "WRONG_CLOCK": self.link}

    def set(self, offset_s):
        os.symlink(str(offset_s), f"{self.link}.new")
        os.rename(f"{self.link}.new", self.link)


class SlowDisk:
    """Of a node that has not been started yet (tests/faults/slow_disk.c). It is fast at first."""

    def __init__(self, node):
        module = f"{os.path.dirname(MODULE)}/slow_disk.so"
        assert os.path.exists(module), f"{module} is not built"
        self.link = f"{node.data}.rate"
        node.program = PLAIN  # nothing can be loaded before ASan's runtime
        node.environment = {"LD_PRELOAD": module, "SLOW_DISK": self.link,
                            "SLOW_DISK_UNCACHED": f"{node.data}/store.db"}

    @contextlib.contextmanager
    def limited(self, mb_per_s, seek_ms=0):
        """With a seek time, no page of store.db is cached at first."""
        with contextlib.ExitStack() as stack:
            for link, value in (self.link, mb_per_s), (f"{self.link}.seek", seek_ms):
                os.symlink(str(value), link)
                stack.callback(os.unlink, link)
            yield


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
        assert os.path.exists(MODULE), f"{MODULE} is not built"
        self.switches = f"{node.data}.faults"
        os.makedirs(self.switches)
        node.program = PLAIN  # nothing can be loaded before ASan's runtime
        node.environment = {"LD_PRELOAD": MODULE, "DISK_FAULTS": self.switches,
                            "DISK_FAULTS_PATHS": f"{os.path.realpath(node.data)}/{paths}"}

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
