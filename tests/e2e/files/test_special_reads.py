# SPDX-License-Identifier: MIT
"""Special files are read whole by programs that try sendfile(2) or splice(2) first, as BusyBox does."""
import errno
import mmap
import os
import re
import shutil
import subprocess

import pytest

from cluster import PATIENCE_S, run
from splicing import splices_by_pages

TEXTS = [".status", ".leader", ".raft/metrics", ".raft/members/node1", ".raft/scrub", ".raft/snapshot"]
STREAMS = [".raft/events", ".raft/updates", ".raft/events@0"]


@pytest.fixture
def node(cluster):
    cluster.start(1)
    cluster.nodes[0].wait_level()
    cluster.nodes[0].write(".raft/snapshot", "now")
    return cluster.nodes[0]


def check_refusals(node):
    reading, writing = os.pipe()
    for name in TEXTS + STREAMS:
        with open(node.path(name), "rb") as f:
            for copy in (lambda: os.sendfile(writing, f.fileno(), None, 1 << 15),
                         lambda: os.splice(f.fileno(), writing, 1 << 15)):
                with pytest.raises(OSError) as e:
                    copy()
                assert e.value.errno == errno.EINVAL, name
    os.close(reading)
    os.close(writing)


def labels(text):
    """Each line without its value, which may change between two reads."""
    return [re.split(r": | (?=\S*$)", line)[0] for line in text.split("\n")]


def check_direct_copies(node):
    """The kernel sends ordinary READs, so the whole text arrives, and so does each event."""
    reading, writing = os.pipe()
    for copy in (lambda fd: os.sendfile(writing, fd, None, 1 << 15),
                 lambda fd: os.splice(fd, writing, 1 << 15)):
        for name in TEXTS:
            with open(node.path(name), "rb") as f:
                text = ""
                while count := copy(f.fileno()):
                    text += os.read(reading, count).decode()
            assert labels(text) == labels(node.read(name)), name
        with open(node.path(".raft/events"), "rb") as spliced, open(node.path(".raft/events"), "rb") as read:
            os.mkdir(node.path(f"after {node.status()['applied_index']}"))
            assert os.read(reading, copy(spliced.fileno())) == os.read(read.fileno(), 1 << 15)
    os.close(reading)
    os.close(writing)


def check_splices(node):
    check = check_refusals if splices_by_pages(node) else check_direct_copies
    check(node)


@pytest.mark.old_kernel
def test_the_page_cache_is_refused_so_that_programs_read(node, tmp_path):
    check_splices(node)
    for name in ".leader", ".raft/members/node1", ".raft/scrub", ".raft/snapshot":
        os.close(os.open(node.path(name), os.O_WRONLY | os.O_TRUNC))  # the kernel takes it for empty
    check_splices(node)
    shutil.copyfile(node.path(".raft/metrics"), tmp_path / "copy")
    node.shell("cat .raft/metrics > cat; cp .raft/metrics cp")
    for copy in (tmp_path / "copy").read_text(), node.read("cat"), node.read("cp"):
        assert len(copy) > 8192 and copy.endswith("\n")


def test_a_mapping_shows_the_first_page(node):
    for name in TEXTS + STREAMS:
        with open(node.path(name), "rb") as f, mmap.mmap(f.fileno(), 0, mmap.MAP_PRIVATE) as pages:
            text = pages[:].rstrip(b"\0").decode()
        assert text[:8] == ("" if name in STREAMS else node.read(name)[:8])
    check_splices(node)


def test_cat_copies_events_into_a_file_of_the_mount(node):
    """There it tries copy_file_range(2), which would stop at the file's size."""
    names = [f"{i:0200}" for i in range(40)]
    os.mkdir(node.path("d"))
    with open(node.path(".raft/events")) as events, open(node.path("copy"), "w") as copy:
        for name in names:
            os.mkdir(node.path(f"d/{name}"))
        with subprocess.Popen(["cat"], stdin=events, stdout=copy) as cat:
            try:
                node.wait("the last event", lambda _: names[-1] in node.read("copy"))
            finally:
                cat.kill()
                cat.wait(PATIENCE_S)


def test_tail_finds_the_end_of_a_long_text(node):
    for name in ".raft/metrics", ".raft/members/node1":
        last = run("tail", "-n", "1", node.path(name)).stdout
        assert last.endswith("\n") and node.read(name).splitlines()[-1].startswith(last[:12])
        assert os.path.getsize(node.path(name)) == 4096
