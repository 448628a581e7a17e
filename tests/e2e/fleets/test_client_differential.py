# SPDX-License-Identifier: MIT
"""Random operations on members, with faults: each local client must follow them.

A round has operations on one member, also on files that it is rewriting, and perhaps one fault.
Afterwards each client is compared with the members:

    tree     all that a program can see of it
    order    a file that was closed shows no later than the marker that was made after the close
    events   a watcher has heard of each name whose value differs from the previous round's
"""
import contextlib
import errno
import os
import random
import stat
import subprocess

import pytest

from clients import PATIENT, forget_records, random_command, restore, tree
from cluster import PATIENCE_S, STRETCH, until_done
from inotify import Watcher, exchange
from restarts import restart
from transactions import commit

LOCAL = [*PATIENT, "-o", "consistency=local"]
NAMES = "ABCFG"  # random_command() uses the first three too
REFUSALS = errno.ENOENT, errno.EEXIST, errno.EISDIR, errno.ENOTDIR, errno.ENOTEMPTY, errno.EPERM, errno.EINVAL
NEW_VALUE = {"modify", "close_write", "create", "moved_to", "attrib"}


@contextlib.contextmanager
def unless_refused():
    try:
        yield
    except OSError as e:
        if e.errno not in REFUSALS:
            raise


def top_values(found):
    return {path: seen[-1] for path, seen in found.items()
            if path and "/" not in path and not stat.S_ISDIR(seen[1])}


class Follower:
    """A client, with a watcher of its root and a reader of its events."""

    def __init__(self, client, stack):
        self.client = client
        self.linked = set()  # inodes with several names that it has written itself
        self.watcher = stack.enter_context(Watcher(client.mount))
        self.events = os.open(client.path(".raft/events"), os.O_RDONLY | os.O_NONBLOCK)
        stack.callback(os.close, self.events)

    def catch_up(self):
        self.client.wait_healthy()
        until_done(lambda: os.getxattr(self.client.path(".status"), "trusted.raftfs.current"))

    def check_order(self, closed_before):
        """By the lines since the last call. What a copy brings has none."""
        text = b""
        with contextlib.suppress(BlockingIOError):
            while piece := os.read(self.events, 1 << 16):
                text += piece
        lines = [line.split() for line in text.decode().splitlines()]
        shown = {words[-1]: int(words[0]) for words in reversed(lines) if words[0].isdigit()}
        if any("compacted" in words for words in lines):
            closed_before = [pair for pair in closed_before if set(pair) <= set(shown)]
        assert [(name, marker) for name, marker in closed_before if shown[name] > shown[marker]] == []

    def check_events(self, inodes):
        """By name. As on a local disk, its own write is reported only under the name that it used."""
        names = {name for name, inode in inodes.items() if inode not in self.linked}
        self.linked.clear()
        while missing := names - {name for what, name in self.watcher.told() if what in NEW_VALUE}:
            assert self.watcher.take(PATIENCE_S), f"no event for {missing}: {self.watcher.events}"


class Run:
    def __init__(self, fleet, seed, stack):
        self.fleet, self.rng = fleet, random.Random(seed)
        self.member = fleet.nodes[0]
        self.open = []  # descriptors of rewrites
        self.closed_before = []  # (file, marker)
        self.count = 0
        fleet.ctl("volume", "create", "v")
        commit(self.member.mount, "mkdir v/ordered", "put v/A first", "put v/F first")
        keys = fleet.credential("client1", "v", "ro"), fleet.credential("client2", "v", "rw")
        self.followers = [Follower(fleet.client(key, options=LOCAL), stack) for key in keys]
        fleet.ctl("backup", f"{fleet.top}/backup.db")
        stack.callback(self.close_all)

    def path(self, name=None):
        if name is None:
            name = self.rng.choice(NAMES)
            print(name, end=" ")
        return self.member.path(f"v/{name}")

    def unique(self):
        self.count += 1
        return str(self.count)

    def close_all(self):
        while self.open:
            with contextlib.suppress(OSError):  # the member may be dead
                os.close(self.open.pop())

    # ---- Operations ----

    def begin(self):
        path = self.path()
        if os.path.islink(path) or any(os.path.exists(path) and os.path.samestat(os.stat(path), os.fstat(fd))
                                       for fd in self.open):
            return
        self.open.append(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o644))
        os.write(self.open[-1], self.unique().encode())

    def write(self):
        if self.open:
            os.write(self.rng.choice(self.open), self.unique().encode())

    def close(self):
        if self.open:
            os.close(self.open.pop(self.rng.randrange(len(self.open))))

    def rename(self):
        self.rng.choice([os.rename, exchange, os.link])(self.path(), self.path())

    def unlink(self):
        os.unlink(self.path())

    def chmod(self):
        os.chmod(self.path(), self.rng.choice([0o600, 0o644, 0o755]))

    def program(self):
        """It would wait for this process's rewrites."""
        self.close_all()
        line = random_command(self.rng, self.member.path(".raft/txn"), "v/")
        print(line, end="")
        subprocess.run(line, shell=True, cwd=self.path(""), capture_output=True, timeout=PATIENCE_S)

    def release(self):
        marker = f"ordered/{self.unique()}"
        files = [f"{marker}.{i}" for i in range(self.rng.randint(2, 4))]
        with contextlib.ExitStack() as stack:
            for name in files:
                stack.enter_context(open(self.path(name), "wb", 0)).write(b"value")
        os.symlink("nowhere", self.path(marker))
        self.closed_before += [(f"/{name}", f"/{marker}") for name in files]

    def append_on_client(self):
        path, line = self.path(), f"<{self.unique()}>".encode()
        if os.path.islink(path) or not os.path.isfile(path):
            return
        writer = self.followers[1]
        writer.catch_up()
        with open(writer.client.path(os.path.basename(path)), "ab", 0) as f:
            f.write(line)
        st = os.stat(path)  # which also lets this member catch up
        if st.st_nlink > 1:
            writer.linked.add(st.st_ino)
        with open(self.member.path(f".raft/local/v/{os.path.basename(path)}"), "rb") as f:
            assert f.read().endswith(line)

    def operate(self, operations):
        for _ in range(self.rng.randint(4, 12)):
            with unless_refused():
                operation = self.rng.choice(operations)
                print(f"\n{self.member.name}: {operation.__name__}", end=" ")
                operation()

    # ---- Faults ----

    def kill(self):
        self.member.kill()
        self.close_all()
        self.member.restart()
        until_done(lambda: os.listdir(self.path("")))

    def copy(self):
        """The clients miss the end of this round's rewrites, and further changes."""
        for follower in self.followers:
            follower.catch_up()
            follower.client.pause()
        self.kill()
        self.operate([self.rename, self.program, self.unlink])
        for node in self.fleet.nodes:
            forget_records(node)
        for follower in self.followers:
            follower.client.resume()

    def restore(self):
        self.close_all()
        self.closed_before.clear()  # the names may be those of other files now
        copies = [follower.client.count("copies") for follower in self.followers]
        restore(self.fleet, self.member)
        for follower, before in zip(self.followers, copies):
            follower.client.wait("a copy", lambda s, before=before: int(s["copies_received"]) > before)

    def restart_client(self):
        restart(self.rng.choice(self.followers).client)

    # ---- Comparing ----

    def settle(self):
        """Returns the members' tree, once the clients have it and their earlier events are told."""
        self.close_all()
        until_done(lambda: os.listdir(self.path("")))
        expected = tree(self.path(""))
        for follower in self.followers:
            follower.catch_up()
            follower.client.wait_tree(expected)
        return expected

    def forget_events(self):
        """Events come in order, so none of an earlier round follows that of a new directory."""
        name = f"round{self.unique()}"
        os.mkdir(self.path(name))
        for follower in self.followers:
            follower.watcher.wait(("create dir", name))
            follower.watcher.events.clear()
        os.rmdir(self.path(name))

    def play(self, fault):
        print(f"\n\na round with the fault {fault}", end="")
        self.forget_events()
        before = top_values(self.settle())
        self.member = self.rng.choice(self.fleet.nodes)
        self.operate([self.begin, self.begin, self.begin, self.write, self.close, self.rename, self.rename,
                      self.unlink, self.chmod, self.program, self.release, self.append_on_client])
        if fault:
            getattr(self, fault)()
        found = self.settle()
        after = top_values(found)
        print("\ninodes:", {name: found[name][0] for name in after}, end="")
        for follower in self.followers:
            follower.check_order(self.closed_before)
            follower.check_events({name: found[name][0] for name in after if after[name] != before.get(name)})
        self.closed_before.clear()


def check(fleet, seed, members, faults):
    for _ in range(members):
        fleet.add().environment[STRETCH] = "1000"  # no rewrite ends by time
    fleet.start_all(PATIENT)
    with contextlib.ExitStack() as stack:
        run = Run(fleet, seed, stack)
        for fault in run.rng.sample(faults, len(faults)):
            run.play(fault)


@pytest.mark.long
def test_clients_follow_random_operations(fleet):
    check(fleet, 1, 1, [None] * 6 + ["kill", "copy", "restore"])


@pytest.mark.release
@pytest.mark.parametrize("seed", range(2, 14))
def test_clients_follow_more_random_operations(fleet, seed):
    """A restore makes a cluster of one."""
    members = 3 if seed % 3 == 0 else 1
    faults = ["kill", "copy", "restart_client"] + ["restore"] * (members == 1)
    check(fleet, seed, members, [None] * 12 + faults * 2)
