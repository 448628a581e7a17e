# SPDX-License-Identifier: MIT
"""Which calls of a build need no commit, where a batch has to end, and how users learn what is not buffered.

Batches are lazy here, so each commit is one that a call has needed.
"""
import os
import random
import re

import pytest

from buffering import LONG, Start, buffer_one, control, is_applied, start
from cluster import DELEGATE, STRETCH, Cluster, Node, readable
from commands import ctl, ctl_ok
from lingering import LINGER, Program, crash, wait_keeper
from restarts import restart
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


def test_new_files_of_one_write_are_buffered(cluster: Cluster, monkeypatch: pytest.MonkeyPatch) -> None:
    """The node decides by itself when to take the volume. Unbuffered, each file has at least two entries."""
    monkeypatch.delenv(DELEGATE)
    node, = start(cluster, 1)
    files, before = 1000, applied_index(node)
    for first in range(0, files, 100):  # a shell's time is limited
        script = f"for ((i = {first}; i < {first + 100}; i++)); do echo $i > web/new$i; done"
        assert node.shell(script).returncode == 0
    assert node.read(f"web/new{files - 1}") == f"{files - 1}\n"
    assert applied_index(node) - before < files


def read_in_pieces(path: str, piece_bytes: int) -> bytes:
    with open(path, "rb", buffering=0) as file:
        return b"".join(iter(lambda: file.read(piece_bytes), b""))


def change_and_read(seed: int, directory: str) -> list[bytes]:
    """Each change has a descriptor of its own. `kept` stays open across them."""
    rng, seen = random.Random(seed), []
    for number in range(30):
        path = f"{directory}/{number}"
        with open(path, rng.choice(["wb", "xb", "ab", "w+b"]), buffering=0) as file:
            for _ in range(rng.randrange(3)):
                file.write(rng.randbytes(rng.randrange(1, 9000)))
        with open(path, "rb", buffering=0) as kept:
            for _ in range(4):
                seen.append(read_in_pieces(path, rng.choice([3000, 20000, 200000])))
                fd = os.open(path, rng.choice([os.O_WRONLY, os.O_RDWR, os.O_WRONLY | os.O_APPEND]))
                change_at_random(rng, [fd])
                os.close(fd)
                seen.append(os.pread(kept.fileno(), rng.randrange(1, 50000), rng.randrange(1, 9000)))
        with open(path, "rb") as source, open(f"{path}.copy", "wb") as target:
            while os.copy_file_range(source.fileno(), target.fileno(), 30000):
                pass
        seen.append(read_in_pieces(f"{path}.copy", 20000))
    return seen


@pytest.mark.parametrize("seed", range(3))
def test_other_descriptors_read_what_a_local_file_has(cluster: Cluster, top: str, seed: int) -> None:
    node, = start(cluster, 1)
    before, expected = applied_index(node), change_and_read(seed, top)
    for step, seen in enumerate(change_and_read(seed, node.path("web"))):
        assert seen == expected[step], step
    assert applied_index(node) - before < len(expected) / 3


def test_reading_new_files_takes_no_commits(cluster: Cluster) -> None:
    node, = start(cluster, 1)
    before = applied_index(node)
    for number in range(100):
        node.write(f"web/{number}", f"value {number}")
        assert read_in_pieces(node.path(f"web/{number}"), 4) == b"value %d" % number
    assert applied_index(node) - before < 25


def begin_to_read_queued(node: Node, writer: Program, reader: Program, value: str = "b'old value'") -> str:
    """The reader has got 4 bytes through `fd`, of a file that is only in the queue. Returns its name."""
    def attempt() -> str | None:
        name = os.urandom(4).hex()
        writer.do(f"name = '{name}'; fd = open(name, O_WRONLY | O_CREAT); write(fd, {value}); close(fd)")
        assert reader(f"read(fd := open('{name}', O_RDONLY), 4)") == b"old "
        return None if is_applied(node, f"web/{name}") else name
    return str(eventually("a read from the queue", attempt))


@pytest.mark.parametrize("event", ["none", "commit", "restart", "crash"])
def test_a_reader_of_the_queue_sees_one_version(cluster: Cluster, program: Start, event: str) -> None:
    """The two values have the same size, and the log has given neither a version."""
    node, = start(cluster, 1, f"{LONG},{LINGER}")
    wait_keeper(node, "own")
    writer, reader, second = program(node), program(node), program(node)
    name = begin_to_read_queued(node, writer, reader)
    writer.do("fd = open(name, O_WRONLY); write(fd, b'new VALUE')")
    assert second(f"read(fd := open('{name}', O_RDONLY), 4)") == b"new "
    if event == "commit":
        writer.do("fsync(fd)")
    elif event == "restart":
        restart(node)
    elif event == "crash":
        crash(node)
    assert reader("read(fd, 100)") == ("ESTALE" if event == "crash" else b"value")
    assert second("read(fd, 100)") == ("ESTALE" if event == "crash" else b"VALUE")
    assert reader("pread(fd, 100, 0)") == b"new VALUE"


def test_a_reader_of_the_queue_sees_its_own_transaction(cluster: Cluster, program: Start) -> None:
    node, = start(cluster, 1)
    reader = program(node)
    name = begin_to_read_queued(node, program(node), reader)
    reader.do(f"write(open('../.raft/txn', O_WRONLY), b'put web/{name} new VALUE\\ncommit\\n')")
    assert reader("read(fd, 100)") == b"VALUE"


def test_readers_of_the_queue_get_no_error_beyond_the_room_for_copies(cluster: Cluster,
                                                                      program: Start) -> None:
    """Each has its own copy, and there is room for 64 MiB."""
    node, = start(cluster, 1)
    reader = program(node)
    name = begin_to_read_queued(node, program(node), reader, "b'old value'.ljust(800000)")
    reader.do(f"fds = [open('{name}', O_RDONLY) for _ in range(100)]")
    assert reader("{read(fd, 4) for fd in fds}") == {b"old "}
    assert reader("{read(fd, 5) for fd in fds}") == {b"value"}


def test_a_read_that_checks_for_revoked_access_waits(cluster: Cluster, program: Start) -> None:
    """It has to know whether the file was written since the open, which takes the log's version."""
    node, = start(cluster, 1, f"{LONG},consistency=local")
    name = begin_to_read_queued(node, program(node), program(node))
    assert program(node, "setuid(65534)")(f"cat('{name}')") == b"old value"
    assert is_applied(node, f"web/{name}")


def test_the_queue_shows_no_part_of_another_descriptors_value(cluster: Cluster, program: Start,
                                                              monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv(STRETCH, "1000")  # no rewrite ends by time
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
