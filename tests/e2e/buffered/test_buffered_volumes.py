# SPDX-License-Identifier: MIT
"""In a buffered volume a change returns before its commit, and every reader still sees it.

A change is buffered only if the rows that it needs are in memory, and its batch may leave at any
time. So each test repeats a change until one is buffered, and holds whenever its batch leaves.
"""
import json
import os
from collections.abc import Callable

import pytest

from buffering import LONG, Start, buffer_one, is_applied, paused, start
from cluster import Cluster, Node
from commands import ctl, ctl_ok
from file_handles import by_handle, handle_of
from fleets import refused
from restarts import restart
from transactions import attempt
from waiting import eventually


@pytest.fixture(autouse=True)
def delegate_at_once(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("RAFTFS_DELEGATE", "1")


@pytest.fixture
def lazy(monkeypatch: pytest.MonkeyPatch) -> None:
    """No timer then does what a call has failed to."""
    monkeypatch.setenv("RAFTFS_DELEGATE", "lazy")


def shell(node: Node, script: str) -> str:
    done = node.shell(f"set -e; cd web; {script}")
    assert done.returncode == 0, done
    return str(done.stdout)


def index(node: Node) -> int:
    return int(node.status()["applied_index"])


def wait_writable(node: Node) -> None:
    """A process that starts in the clock tick of a loss counts as older than that."""
    eventually("a new process that can write", lambda: node.shell("touch web/new").returncode == 0)


def test_the_flag(cluster: Cluster, program: Start) -> None:
    node, = start(cluster, 1)
    assert "buffered=yes" in node.read(".raft/volumes")
    assert json.loads(ctl_ok(node, "volume", "list", "-o", "json"))[0]["buffered"]
    refused(node, "volume set web --buffered=perhaps", 2, "yes or no")
    writer = program(node)
    for i, command in enumerate(["set web --files 100000", "set web --buffered=no"]):
        name = buffer_one(node, writer, f"{i}-")
        ctl_ok(node, "volume", *command.split())
        assert is_applied(node, f"web/{name}")
    writer.do("mkdir('plain')")
    assert is_applied(node, "web/plain")
    assert "buffered" not in node.read(".raft/volumes")


@pytest.mark.common_paths
def test_several_volumes_take_few_commits(cluster: Cluster, program: Start) -> None:
    node, = start(cluster, 1)
    ctl_ok(node, "volume", "create", "db", "--buffered", "--cached")
    writer = program(node)

    def is_cheap() -> bool:
        before = index(node)
        writer.do("names = [f'../{v}/{urandom(8).hex()}' for _ in range(50) for v in ('web', 'db')]")
        writer.do("[(fd := open(n, O_WRONLY | O_CREAT), write(fd, n.encode()), close(fd)) for n in names]")
        assert writer("all(cat(n) == n.encode() for n in names)")
        return index(node) - before < 25
    eventually("100 files in few commits", is_cheap)


def test_values_of_one_file_take_no_delegation(cluster: Cluster, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("RAFTFS_DELEGATE")
    node, = start(cluster, 1)
    shell(node, "for i in 1 2 3 4 5 6 7 8; do echo $i > key; done; mkdir plain")
    assert is_applied(node, "web/plain")


@pytest.mark.usefixtures("lazy")
def test_what_makes_it_durable(cluster: Cluster, program: Start) -> None:
    node, = start(cluster, 1)
    writer = program(node)
    writer.do("file = open('file', O_RDWR | O_CREAT); lock = open('../lock', O_RDWR | O_CREAT)")
    writer.do("fcntl.flock(lock, fcntl.LOCK_EX); mkdir('../source'); mknod('../a')")
    calls = ["fsync(file)", "fsync(open('.', O_RDONLY))", "fcntl.flock(lock, fcntl.LOCK_UN)",
             "rmdir('../source')", "rename('../a', '../b')", "unlink('../b')",
             "write(open('file', O_WRONLY | O_DSYNC), b'x')"]
    for i, call in enumerate(calls):
        name = buffer_one(node, writer, f"{i}-")
        writer.do(call)
        assert is_applied(node, f"web/{name}"), call


@pytest.mark.usefixtures("lazy")
def test_errors_come_from_their_own_call(cluster: Cluster, program: Start) -> None:
    node, = start(cluster, 1, LONG, "--quota", "10K", "--files", "5")
    writer = program(node)
    writer.do("mkdir('a'); mkdir('a/b'); fd = open('file', O_WRONLY | O_CREAT); mkdir('../outside')")
    assert writer("rmdir('a')") == "ENOTEMPTY"
    assert [writer("write(fd, bytes(4096))") for _ in range(3)] == [4096, 4096, "EDQUOT"]
    writer.do("mkdir('c')")
    assert writer("rename('../outside', 'c/d')") == "EXDEV"
    assert [writer(f"mkdir('c/{i}')") for i in range(2)] == [None, "EDQUOT"]
    assert writer("statvfs('c/0').f_files") == 5
    writer.do("fsync(fd)")


@pytest.mark.usefixtures("lazy")
def test_history_has_each_value(cluster: Cluster) -> None:
    node, = start(cluster, 1)
    shell(node, "echo old > key; echo new > next; mv next key; echo only > gone; rm gone; sync .")
    for key, value in ("key", "old\n"), ("gone", "only\n"):
        ctl_ok(node, "undo", node.path(f"web/{key}"))
        assert node.read(f"web/{key}") == value


@pytest.mark.usefixtures("lazy")
def test_every_look_finds_a_buffered_change(cluster: Cluster, program: Start) -> None:
    here, there = start(cluster, 2)
    writer, reader = program(here), program(there)

    def opens_by_handle(name: str) -> bool:
        try:
            with by_handle(there, handle_of(here.path(f"web/{name}"))):
                return is_applied(there, f"web/{name}")
        except OSError as e:
            pytest.fail(f"an open by handle: {e}")

    looks: list[Callable[[str], object]] = [
        lambda name: reader(f"path.isdir('{name}')"),
        lambda name: reader(f"'{name}' in listdir()"),
        lambda name: reader(f"mkdir('{name}')") == "EEXIST",
        opens_by_handle,
        lambda name: not attempt(there.mount, f"if web/{name} exists").error,
        lambda name: not attempt(here.mount, f"if web/{name} exists").error,
        lambda name: not attempt(there.mount, f"if web/{name} exists", "put key x").error,
        lambda name: not attempt(here.mount, f"put web/{name}/key x").error]
    for i, look in enumerate(looks):
        assert look(buffer_one(here, writer, f"{i}-")), i

    writer.do("fd = open('file', O_RDWR | O_CREAT); write(fd, b'ab'); fsync(fd)")
    reader.do("fd = open('file', O_RDWR)")
    buffer_one(here, writer, "read-")
    writer.do("pwrite(fd, b'c', 1)")
    cluster.wait_equal()  # a read through a descriptor has no barrier
    assert reader("pread(fd, 1, 1)") == b"c"
    for call in "fcntl.flock(fd, fcntl.LOCK_EX)", "pwrite(fd, b'd', 0)":
        name = buffer_one(here, writer, call[:2])
        reader.do(call)
        assert is_applied(there, f"web/{name}"), call
    reader.do("fcntl.flock(fd, fcntl.LOCK_UN); fsync(fd)")  # the last node stops without a quorum


@pytest.mark.common_paths
def test_a_lock_elsewhere_shows_changes_in_a_cached_volume(cluster: Cluster, program: Start) -> None:
    """The kernel keeps an answer for a second, so only a round that is faster could fail."""
    here, there = start(cluster, 2, LONG, "--cached")
    writer, reader = program(here), program(there)
    writer.do("fd = open('file', O_WRONLY | O_CREAT | O_APPEND); fsync(fd)")
    reader.do("lock = open('../lock', O_RDWR | O_CREAT)")
    for size in range(3):
        assert reader("[stat('file').st_size for _ in range(3)]") == [size] * 3
        buffer_one(here, writer, f"{size}-")
        writer.do("write(fd, b'x')")
        reader.do("fcntl.flock(lock, fcntl.LOCK_EX)")
        assert reader("stat('file').st_size") == size + 1
        reader.do("fcntl.flock(lock, fcntl.LOCK_UN)")
    writer.do("fsync(fd)")  # the last node stops without a quorum


@pytest.mark.long
def test_only_requests_in_the_volume_wait_for_its_holder(cluster: Cluster, program: Start) -> None:
    """With stretched deadlines, the holder is not silent for long enough to lose anything."""
    here, there, _ = start(cluster, 3)
    writer, reader = program(here), program(there)
    name = buffer_one(here, writer, "a")
    with paused(here):
        assert os.listdir(there.mount) == ["web"]
        assert os.statvfs(there.path("web")).f_files == 100000
        os.listdir(there.path(".raft/local/web"))
        there.write("outside", "x")
        reader.start(f"path.isdir('{name}')")
    assert reader.result()
    writer.do("fsync(open('.', O_RDONLY))")


@pytest.mark.long
def test_a_restart_a_stop_and_a_new_client_lose_nothing(cluster: Cluster, program: Start) -> None:
    node, = start(cluster, 1)
    writer = program(node)
    names = [buffer_one(node, writer, "restart-")]
    restart(node)
    writer.do("fsync(open('.', O_RDONLY))")
    names.append(buffer_one(node, writer, "stop-"))
    node.stop()
    node.restart()
    writer = program(node)
    names.append(buffer_one(node, writer, "client-"))
    assert "buffers no changes" in ctl(node, "client", "add", "c", "web", "ro").stderr
    writer.do("mkdir('plain')")
    assert all(is_applied(node, f"web/{name}") for name in [*names, "plain"])


@pytest.mark.long
def test_a_queue_outlasts_an_outage(cluster: Cluster, program: Start) -> None:
    here, there = start(cluster, 2)
    writer = program(here)
    name = buffer_one(here, writer, "a")
    there.kill()
    here.wait("the loss of the leader", lambda status: status["leader"] == "-")
    writer.start("fsync(open('.', O_RDONLY))")
    there.restart()
    assert writer.result() is None
    assert os.path.isdir(there.path(f"web/{name}"))


@pytest.mark.long
@pytest.mark.real_deadlines
@pytest.mark.usefixtures("lazy")
def test_silence_ends_a_recalled_delegation(cluster: Cluster, program: Start) -> None:
    here, there, _ = start(cluster, 3)
    writer = program(here)
    writer.do("top = open('.', O_RDONLY)")
    name = buffer_one(here, writer, "a")
    with paused(here):
        assert not os.path.isdir(there.path(f"web/{name}"))
    assert [writer(call) for call in ("fsync(top)", "mkdir('b')")] == ["EIO", "EIO"]
    here.hear("may be lost")
    wait_writable(here)
    assert os.path.exists(there.path("web/new"))
