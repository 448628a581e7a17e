# SPDX-License-Identifier: MIT
"""What a command has written survives a power cut once it has returned. strace shows the order of the calls.

tests/unit has the crashes at each step, for the log, the store and the identity.
"""
import os
import pathlib
import re
import subprocess

import pytest

from cluster import PATIENCE_S, RAFTFS
from commands import CTL, ctl
from key_files import new_key, put_keys

CALLS = "/^(openat|mkdir|rename|p?write|ftruncate$|copy_file_range|f(data)?sync)"
NO_LEAK_CHECK = {"ASAN_OPTIONS": "abort_on_error=1:detect_leaks=0"}  # it fails under strace


class Trace:
    """Of the files under `top`. Only a sync of its directory makes a name durable."""

    def __init__(self, top):
        self.top = pathlib.Path(top).resolve()
        self.old = set(self.top.iterdir())
        self.log = self.top / "calls"
        self.argv = ["strace", "-DD", "-f", "--seccomp-bpf", "--successful-only", "-qq", "-y", "-s0",
                     "-e", f"trace={CALLS}", "-o", str(self.log)]

    def run(self, *argv):
        """strace holds the pipes until it has written all."""
        r = subprocess.run([*self.argv, *argv], cwd=self.top, env=os.environ | NO_LEAK_CHECK,
                           capture_output=True, timeout=PATIENCE_S)
        assert r.returncode == 0, r

    def check(self, *paths, is_in_use=False):
        """Each was synced before it got its name, and so is that name. A file in use may have newer data."""
        known, written, unsynced, new_names, renamed_early = set(self.old), set(), set(), set(), set()
        for call, arguments in re.findall(r"^\d+ +(\w+)\((.*)\n", self.log.read_text(), re.MULTILINE):
            named = [self.top / name for name in re.findall(r'"(.+?)"', arguments)]
            opened = [pathlib.Path(name) for name in re.findall(r"\d<(.+?)>", arguments)]
            if call.endswith("sync"):
                unsynced.discard(opened[0])
                new_names = {name for name in new_names if name.parent != opened[0]}
            elif call.startswith("rename"):
                for group in known, written, unsynced:
                    group.discard(named[1])
                    if named[0] in group:
                        group ^= set(named)
                renamed_early |= unsynced & {named[1]}
                new_names.add(named[1])
            elif call.startswith("mkdir"):
                new_names.add(named[0])
            elif call != "openat":
                written.add(opened[-1])
                unsynced.add(opened[-1])
            elif "O_CREAT" in arguments and opened[-1] not in known:
                known.add(opened[-1])
                new_names.add(opened[-1])
        for path in (self.top / path for path in paths):
            assert path in written, f"{path} was not written"
            assert path not in renamed_early, f"{path} got its name before it was synced"
            assert is_in_use or path not in unsynced, f"{path} is not synced"
            for name in path, *path.parents:
                assert name not in new_names, f"the name {name} is not synced"


@pytest.fixture
def node(cluster):
    cluster.start(1)
    cluster.nodes[0].write("key", "value")
    return cluster.nodes[0]


def test_a_backup(node, top):
    os.mkdir(f"{top}/backups")
    for path in f"{top}/backups/new", f"{top}/backups/new", "backups/relative", "here":
        trace = Trace(top)
        trace.run(CTL, "-m", node.mount, "backup", path)
        trace.check(path)


@pytest.mark.long
def test_a_backup_to_an_open_file(node, top):
    pathlib.Path(top, "backup").touch()
    trace = Trace(top)
    trace.run("sh", "-c", 'exec "$0" -m "$1" backup /dev/stdout 1<>backup', CTL, node.mount)
    trace.check("backup")


@pytest.mark.long
def test_a_restored_directory(node, top):
    ctl(node, "backup", f"{top}/backup")
    trace = Trace(top)
    trace.run(RAFTFS, "--restore", "backup", "-id", "new", "-addr", node.address, "-data", f"{top}/a/b",
              *put_keys(node, new_key()))
    trace.check("a/b/identity", "a/b/store.db", "a/b/keyed", *pathlib.Path(top).glob("a/b/log/*.seg"))


@pytest.mark.long
def test_a_new_node_its_snapshot_and_its_history(cluster, top):
    node, trace = cluster.add(), Trace(top)
    node.environment |= NO_LEAK_CHECK
    node.start_argv = trace.argv + node.argv()
    node.restart()
    node.write("key", "value")
    ctl(node, "backup", "/dev/null")
    trace.check(re.search("^file: (.*)", node.read(".raft/snapshot"), re.M)[1])
    node.wait_level()
    node.write("secret", "value")
    os.unlink(node.path("secret"))
    ctl(node, "forget", "secret")
    trace.check(f"{node.data}/history.db", is_in_use=True)
