# SPDX-License-Identifier: MIT
"""inotify(7) for tests: what a program that watches a directory is told."""
import contextlib
import ctypes
import os
import select
import signal
import struct
import time

PATIENCE_S = 60
FLAGS = {0x2: "modify", 0x4: "attrib", 0x8: "close_write", 0x10: "close_nowrite", 0x40: "moved_from",
         0x80: "moved_to", 0x100: "create", 0x200: "delete", 0x400: "delete_self", 0x800: "move_self",
         0x4000: "overflow", 0x8000: "ignored", 0x40000000: "dir"}
ALL = 0xfff & ~(0x1 | 0x10 | 0x20)  # but for reading, opening and closing what was read

libc = ctypes.CDLL(None, use_errno=True)


def exchange(one, other):
    at_cwd, rename_exchange = -100, 2
    if libc.renameat2(at_cwd, os.fsencode(one), at_cwd, os.fsencode(other), rename_exchange) < 0:
        raise OSError(ctypes.get_errno(), one)


class Watcher:
    """Events as (what, name, cookie), e.g. ("create dir", "sub", 0)."""

    def __init__(self, *paths):
        self.fd = libc.inotify_init1(os.O_NONBLOCK | os.O_CLOEXEC)
        self.events = []
        for path in paths:
            self.add(path)

    def add(self, path, mask=ALL):
        if libc.inotify_add_watch(self.fd, os.fsencode(path), mask) < 0:
            raise OSError(ctypes.get_errno(), path)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        os.close(self.fd)

    def take(self, wait_s=0):
        """Reads what is there, or what comes within that time."""
        poll = select.poll()  # not cluster.readable(): tests copy this file alone
        poll.register(self.fd, select.POLLIN)
        if not poll.poll(wait_s * 1000):
            return False
        data = os.read(self.fd, 65536)
        while data:
            _, mask, cookie, size = struct.unpack_from("iIII", data)
            name = data[16:16 + size].rstrip(b"\0").decode()
            what = " ".join(text for bit, text in FLAGS.items() if mask & bit)
            self.events.append((what, name, cookie))
            data = data[16 + size:]
        return True

    def told(self):
        return [(what, name) for what, name, _ in self.events]

    def wait(self, *wanted):
        """Until these have come, in this order, others between them or not; forgets up to there."""
        until = time.monotonic() + PATIENCE_S
        at = 0
        for event in wanted:
            while event not in self.told()[at:]:
                if not self.take(max(0, until - time.monotonic())):
                    raise AssertionError(f"{event} of {wanted} has not come: {self.events}")
            at = self.told().index(event, at) + 1
        seen = self.events[:at]
        self.events = self.events[at:]
        return seen


def children(pid):
    """Except the shell that guards the FUSE connection."""
    with open(f"/proc/{pid}/task/{pid}/children") as f:
        main = f.read().split()
    for task in os.listdir(f"/proc/{pid}/task"):
        with contextlib.suppress(FileNotFoundError), open(f"/proc/{pid}/task/{task}/children") as f:
            main += f.read().split()
    return {int(child) for child in main if not is_guard(child)}


def is_guard(pid):
    with contextlib.suppress(FileNotFoundError, ProcessLookupError), open(f"/proc/{pid}/cmdline") as f:
        return f.read().startswith("fuse-guard")
    return False


def wait_applied(here, there):
    index = int(there.status()["applied_index"])
    here.wait("the other's changes", lambda s: int(s["applied_index"]) >= index)


@contextlib.contextmanager
def told_afterwards(here, there, watcher):
    """What is changed meanwhile is told only when all of it is done. `dir` is watched."""
    wait_applied(there, here)
    there.shell("mkdir dir/first")
    watcher.wait(("create dir", "first"))
    (repeater,) = children(here.process.pid)
    os.kill(repeater, signal.SIGSTOP)
    try:
        there.shell("rmdir dir/first")
        yield
        wait_applied(here, there)
    finally:
        os.kill(repeater, signal.SIGCONT)
