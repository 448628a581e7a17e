# SPDX-License-Identifier: MIT
"""A listing ends, and has each name once that exists throughout."""
import itertools
import os

import pytest

from cluster import RAFTFS
from listings import Stream, libc
from released import LEVELS, PREVIOUS, released
from restarts import install, restart
from transactions import commit

NAMES = [f"key{i}" for i in range(12)]
RENAME_EXCHANGE, AT_FDCWD = 2, -100


def fill(node, top):
    commit(node.mount, f"mkdir {top}", *(f"put {top}/{name} old" for name in NAMES))


def save_by_rename(node, path):
    node.write(f"{path}.tmp", "new")
    os.rename(node.path(f"{path}.tmp"), node.path(path))


def exchange(node, path):
    paths = node.path(path).encode(), node.path(f"{os.path.dirname(path)}/{NAMES[-1]}").encode()
    assert libc.renameat2(AT_FDCWD, paths[0], AT_FDCWD, paths[1], RENAME_EXCHANGE) == 0


def keep_backup(node, path):
    commit(node.mount, f"rename {path} {path}~", f"put {path} new")


def copy(node, path):
    os.mknod(node.path(f"{path}+"))


@pytest.fixture
def pair(cluster):
    cluster.start(2, ["-o", "timeout=30"])
    for node in cluster.nodes:
        node.wait_level()
    return cluster.nodes


def test_a_loop_that_changes_each_name_ends(pair):
    here, there = pair
    for change, changer, tree in ((save_by_rename, here, ""), (exchange, there, ""), (keep_backup, there, ""),
                                  (copy, here, ".raft/local/")):
        top, seen = change.__name__, []
        fill(here, top)
        with os.scandir(here.path(tree + top)) as listing:
            for entry in itertools.islice(listing, len(NAMES) + 1):
                seen.append(entry.name)
                change(changer, f"{top}/{entry.name}")
        assert seen == NAMES, top


def test_find_with_sed_edits_each_file_once(pair):
    here, there = pair
    fill(here, "d")
    # Without the limit on the runs, a failure would never end.
    done = here.shell("busybox find d -type f -exec sed -i s/^/+/ {} ';' -print | head -n 20")
    assert done.stdout.split() == [f"d/{name}" for name in NAMES], done.stderr
    assert {there.read(f"d/{name}") for name in NAMES} == {"+old"}


def test_names_ahead_of_a_listing_are_replaced(pair):
    here, there = pair
    fill(here, "d")
    with Stream(here.path("d")) as stream:
        first = next(stream)
        save_by_rename(there, f"d/{NAMES[-2]}")
        keep_backup(there, f"d/{NAMES[-3]}")
        exchange(there, f"d/{NAMES[0]}")
        assert os.path.exists(here.path(f"d/{NAMES[-3]}~"))
        assert [first, *stream] == NAMES


def test_each_stream_has_its_own_end_until_it_is_rewound(pair):
    here, there = pair
    fill(here, "d")
    with Stream(here.path("d")) as early, Stream(here.path("d")) as late:
        assert next(early) == NAMES[0]
        position = early.tell()
        there.write("d/second", "")
        assert next(late) == NAMES[0]
        there.write("d/third", "")
        assert os.listdir(here.path("d")) == [*NAMES, "second", "third"]
        restart(here)
        assert list(early) == NAMES[1:]
        assert list(late) == [*NAMES[1:], "second"]
        early.seek(position)
        assert list(early) == NAMES[1:]
        early.rewind()
        assert list(early) == [*NAMES, "second", "third"]
    with Stream(here.path("d")) as fresh:  # as an NFS server continues a client's listing
        fresh.seek(position)
        assert list(fresh) == [*NAMES[1:], "second", "third"]


@pytest.mark.release
def test_directories_that_the_last_release_has_opened(cluster):
    """No name is missed, and their listings end."""
    for _ in range(2):
        node = cluster.add()
        node.program = f"{cluster.top}/{node.name}.raftfs"
        install(node.program, released(PREVIOUS))
    cluster.start_all(["-o", "timeout=30"])
    here, there = cluster.nodes
    here.wait_level(LEVELS[PREVIOUS])
    fill(here, "d")
    with Stream(here.path("d")) as begun, Stream(here.path("d")) as unread:
        assert next(begun) == NAMES[0]
        install(here.program, RAFTFS)
        restart(here)
        with Stream(here.path("d")) as mixed:
            assert next(mixed) == NAMES[0]
            save_by_rename(here, f"d/{NAMES[-2]}")
            assert list(mixed) == NAMES[1:]
        cluster.wait_equal()
        install(there.program, RAFTFS)
        restart(there)
        here.wait_level()
        here.write("applied", "the store has the new level")
        assert next(unread) == NAMES[0]
        save_by_rename(here, f"d/{NAMES[-1]}")
        here.write("d/new", "")
        assert list(begun) == list(unread) == NAMES[1:]
        begun.rewind()
        assert list(begun) == [*NAMES, "new"]
    cluster.wait_equal()
