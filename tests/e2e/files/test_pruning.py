# SPDX-License-Identifier: MIT
"""The kernel's cache of inodes stays bounded, and pruning it disturbs nothing that is in use."""
import contextlib
import os

import pytest

from cluster import run
from file_handles import by_handle, handle_of
from inotify import Watcher
from surroundings import KERNEL
from transactions import commit
from waiting import eventually

pytestmark = pytest.mark.long

KEPT = 16 * 1024 + 128  # PRUNE_KEPT, and those for which no batch is due yet
DIRS, FILES = 24, 998


def walk_many(node):
    for d in range(DIRS):
        commit(node.mount, f"mkdir d{d}", *(f"put d{d}/k{k} v" for k in range(FILES)))
        for entry in os.scandir(node.path(f"d{d}")):
            assert entry.stat().st_size == 1


@pytest.mark.skipif(KERNEL < (6, 18), reason="FUSE_NOTIFY_PRUNE needs Linux 6.18")
@pytest.mark.common_paths
def test_only_unused_inodes_are_pruned(cluster):
    cluster.start(2)
    here, there = cluster.nodes
    here.shell("mkdir cwd; for f in open held covered watched source unused; do echo $f >$f; done")
    outside = f"{cluster.top}/outside"
    with open(outside, "w"), contextlib.ExitStack() as stack:
        held = {name: os.open(here.path(name), flags)
                for name, flags in (("open", os.O_RDONLY), ("held", os.O_PATH), ("cwd", os.O_PATH))}
        for fd in held.values():
            stack.callback(os.close, fd)
        for source, target in (here.path("source"), outside), (outside, here.path("covered")):
            run("mount", "--bind", source, target)
            stack.callback(run, "umount", "-l", target, check=False)
        watcher = stack.enter_context(Watcher(here.path("watched")))
        handle = handle_of(here.path("unused"))

        walk_many(here)
        # Nothing announces a FORGET.
        eventually("pruning", lambda: here.metric("kernel_inodes"), lambda count: count <= KEPT, pause_s=0.01)
        assert here.metric("kernel_inodes") > KEPT / 2

        for name, fd in held.items():
            assert os.readlink(f"/proc/self/fd/{fd}") == here.path(name)
        assert here.read("covered") == "source\n"
        assert here.read("d0/k0") == "v"
        with by_handle(here, handle) as fd:
            assert os.read(fd, 100) == b"unused\n"
        there.shell("echo more >>watched; rm open held source")
        watcher.wait(("modify", ""))
        there.shell("rm watched")
        watcher.wait(("delete_self", ""))
        assert os.read(held["open"], 100) == b"open\n"
        assert os.fstat(held["held"]).st_size == len("held\n")
        assert run("cat", outside).stdout == "source\n"
