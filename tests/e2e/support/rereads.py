# SPDX-License-Identifier: MIT
"""rereads.py - nodes with a conf file, for raftfsctl restart --reread."""
import contextlib
import os
import shlex

from cluster import PATIENCE_S, until_done
from locking import holder, is_free, opened
from restarts import try_restart

CALM = f"-o timeout={PATIENCE_S} -o lock_lease=60"


class ConfFile:
    """Has what follows -f on the command line of a node, which is yet to start."""

    def __init__(self, node, more, join=None):
        self.node, self.path = node, f"{node.data}.conf"
        if "-key" in shlex.split(more):
            node.key_file = None
        argv = node.argv(join)
        self.options = shlex.join(argv[argv.index("-f") + 1:-1])
        self.edit(more)
        node.environment.update(RAFTFS_UNIT_CONF=self.path, OPTIONS=f"{self.options} {more}")

    def write(self, text):
        with open(f"{self.path}.new", "w") as f:
            f.write(text)
        os.rename(f"{self.path}.new", self.path)

    def edit(self, more, lines=""):
        self.write(f"OPTIONS={self.options} {more}\nMOUNTPOINT={self.node.mount}\n{lines}")

    def replace(self, old, new):
        assert old in self.options
        self.options = self.options.replace(old, new)

    def reread(self, more=CALM):
        self.edit(more)
        r = try_restart(self.node.mount, "--reread")
        assert r.returncode == 0 and r.stdout.startswith("restarted ") and not r.stderr, r
        status = self.node.status()
        assert shlex.split(status["options"]) == shlex.split(f"-f {self.options} {more} {self.node.mount}")
        return status

    def fails(self, words, restarts=0):
        before = self.node.status()
        r = try_restart(self.node.mount, "--reread")
        assert r.returncode == 1 and words in r.stderr and not r.stdout, r
        after = self.node.status()
        assert (after["options"], after["rereads"]) == (before["options"], before["rereads"])
        assert int(after["restarts"]) == int(before["restarts"]) + restarts
        return r.stderr


class Unit(ConfFile):
    """Runs a node as the unit does."""

    def __init__(self, node, more=CALM, join=None):
        super().__init__(node, more, join)
        node.start(join, shlex.split(more))


@contextlib.contextmanager
def undisturbed(node, other=None):
    """A lock, an open file and a removed one last through the block."""
    until_done(lambda: node.write("lock", ""))
    with holder(node.path("lock")), opened(node.path("log")) as log, opened(node.path("removed")) as removed:
        os.write(log, b"before ")
        os.unlink(node.path("removed"))
        os.pwrite(removed, b"new" * 100_000, 0)
        yield
        os.write(log, b"after")
        assert os.pread(removed, 400_000, 0) == b"new" * 100_000
        with opened((other or node).path("lock")) as fd:
            assert not is_free(fd)
    assert (other or node).read("log") == "before after"
