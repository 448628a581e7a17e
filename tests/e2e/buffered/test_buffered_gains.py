# SPDX-License-Identifier: MIT
"""Which calls of a build need no commit, where a batch has to end, and how users learn what is not buffered.

Batches are lazy here, so each commit is one that a call has needed.
"""
import os
import random
import re

import pytest

from buffering import Start, buffer_one, control, is_applied, start
from cluster import DELEGATE, Cluster, Node, readable
from commands import ctl, ctl_ok
from waiting import eventually

pytestmark = pytest.mark.common_paths  # a miss in the cache sends the queue


@pytest.fixture(autouse=True)
def be_lazy(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv(DELEGATE, "lazy")


def applied_index(node: Node) -> int:
    return int(node.status()["applied_index"])


def change_at_random(rng: random.Random, fds: list[int]) -> None:
    dice, offset = rng.random(), rng.choice([0, rng.randrange(40000)])
    data = rng.randbytes(rng.randrange(1, 9000))
    for fd in fds:
        if dice < 0.15:
            os.ftruncate(fd, offset + 1)
        elif dice < 0.2:
            os.posix_fallocate(fd, offset, len(data))
        elif dice < 0.23:
            os.fsync(fd)
        else:
            os.pwrite(fd, data, offset)


@pytest.mark.parametrize("flags", [os.O_TRUNC, os.O_APPEND, 0], ids=["rewrite", "append", "plain"])
def test_a_writer_reads_back_what_it_wrote_without_commits(cluster: Cluster, top: str, flags: int) -> None:
    """As assemblers and linkers do. After an fsync, the content is partly in the store."""
    node, = start(cluster, 1)
    rng, reads, before = random.Random(flags), 400, applied_index(node)
    fds = [os.open(path, os.O_RDWR | os.O_CREAT | flags) for path in (node.path("web/file"), f"{top}/file")]
    try:
        for step in range(reads):
            change_at_random(rng, fds)
            count = rng.randrange(1, 50000)
            offset = rng.choice([0, rng.randrange(os.fstat(fds[1]).st_size + 9)])
            assert os.pread(fds[0], count, offset) == os.pread(fds[1], count, offset), step
        os.fsync(fds[0])
    finally:
        for fd in fds:
            os.close(fd)
    assert applied_index(node) - before < reads / 4


def test_the_queue_shows_no_part_of_another_descriptors_value(cluster: Cluster, program: Start) -> None:
    node, = start(cluster, 1)
    reader, writer = program(node, "fd = open('key', O_RDWR | O_CREAT); fsync(fd)"), program(node)
    writer.do("fd = open('key', O_WRONLY | O_TRUNC); write(fd, b'first,')")
    buffer_one(node, writer, "a")
    writer.do("write(fd, b'second,')")
    reader.start("pread(fd, 100, 0)")
    eventually("the read", lambda: readable(reader.process.stdout, 0) or control(node, "state") > 0)
    writer.do("write(fd, b'third'); close(fd)")
    assert reader.result() == b"first,second,third"
    reader.do("fsync(fd)")


def test_emptying_an_empty_file_is_buffered_and_spares_later_writes(cluster: Cluster, program: Start) -> None:
    """Node's copyFile truncates each new file. Its first write must not take that for another's doing."""
    here, there = start(cluster, 2)
    writer, other = program(here), program(there)
    writer.do("fd = open('first', O_WRONLY | O_CREAT)")

    def empty_new_file() -> str | None:
        name = os.urandom(4).hex()
        writer.do(f"close(fd); fd = open('{name}', O_WRONLY | O_CREAT); ftruncate(fd, 0)")
        return None if is_applied(here, f"web/{name}") else name
    name = eventually("a buffered truncation", empty_new_file)
    other.do(f"fd = open('{name}', O_WRONLY); pwrite(fd, b'BBBB', 4); fsync(fd); close(fd)")
    writer.do("pwrite(fd, b'AAAA', 0); fsync(fd); close(fd)")
    assert there.read(f"web/{name}") == "AAAABBBB"


@pytest.mark.long
@pytest.mark.parametrize("destroy", [
    "unlink(f)", "close(open('new', O_WRONLY | O_CREAT)); rename('new', f)",
    "fd = open(f, O_WRONLY | O_TRUNC); write(fd, b'x'); close(fd)",
    "fd = open(f, O_WRONLY); write(fd, b'x'); close(fd)"],
    ids=["unlink", "rename", "rewrite", "overwrite"])
def test_no_commit_destroys_more_than_history_takes(cluster: Cluster, program: Start, destroy: str) -> None:
    """History is sure to copy 5 MiB. So few bytes in all fit its queue, however slow its thread is."""
    node, = start(cluster, 1)
    values = {f"tree/{i}": os.urandom(500000).hex() for i in range(16)}
    os.mkdir(node.path("web/tree"))
    for name, value in values.items():
        node.write(f"web/{name}", value)
    writer = program(node, "top = open('.', O_RDONLY); fsync(top)")
    before = applied_index(node)
    buffer_one(node, writer, "a")
    for name in values:
        writer.do(f"f = '{name}'; {destroy}")
    writer.do("fsync(top)")
    indexes = [int(ctl_ok(node, "log", node.path(f"web/{name}")).split()[0]) for name in values]
    assert min(indexes) > before and max(map(indexes.count, indexes)) <= 5
    ctl(node, "undo", node.path("web/tree"), "--to", before, "--yes")
    writer.do("fsync(top)")
    assert [name for name, value in values.items() if node.read(f"web/{name}") != value] == []


def count_unbuffered(node: Node, cause: str) -> int:
    series = rf'raftfs_unbuffered_changes_total{{.*cause="{cause}"}} (\d+)'
    count, = re.findall(series, node.read(".raft/metrics"))
    return int(count)


def test_a_credential_that_ends_buffering_says_so(cluster: Cluster) -> None:
    node, = start(cluster, 1)
    warning = "the volume web buffers no changes while it has a client credential"
    ctl_ok(node, "volume", "create", "a web")
    ctl_ok(node, "client", "add", "web", "a web", "ro")
    ctl_ok(node, "volume", "set", "web", "--buffered")
    assert warning in ctl(node, "client", "add", "viewer", "web", "ro").stderr
    ctl_ok(node, "volume", "set", "web", "--buffered=no")
    os.mkdir(node.path("web/plain"))
    assert warning in ctl(node, "volume", "set", "web", "--buffered").stderr
    assert "the volume a web buffers no" in ctl(node, "volume", "set", "a web", "--buffered").stderr
    os.mkdir(node.path("web/counted"))
    assert count_unbuffered(node, "credential") == 1


def test_a_metric_counts_unbuffered_changes_by_cause(cluster: Cluster, program: Start) -> None:
    node, = start(cluster, 1)
    writer = program(node, "fd = open('file', O_WRONLY | O_CREAT); fsync(fd)")
    calls = {"caller": "pwritev(fd, [b'x'], 0, RWF_DSYNC)", "unpredicted": "chmod('.', 0o700)",
             "file_in_use": "second = open('file', O_WRONLY); ftruncate(second, 0); close(second)"}
    for cause, call in calls.items():
        before = count_unbuffered(node, cause)
        buffer_one(node, writer, cause)
        writer.do(call)
        assert count_unbuffered(node, cause) > before, cause
    writer.do("fsync(fd)")
    assert count_unbuffered(node, "credential") == 0
