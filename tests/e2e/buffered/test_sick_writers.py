# SPDX-License-Identifier: MIT
"""A writer whose store fails or lags blocks no volume and loses nothing. A blocked volume is named.

Batches are lazy here, so a queue stays until the fault. The leader hears the writer throughout.
"""
import contextlib
import os
from collections.abc import Iterator

import pytest

from buffering import LONG, Start, buffer_one, is_applied, stalled, start
from cluster import DELEGATE, STRETCH, Cluster, Node, readable, until_done
from commands import ctl, ctl_ok
from faults import FaultyDisk
from lingering import Program
from locking import opened, wait_free
from snapshots import OFTEN, first_index, put_many
from waiting import PATIENCE_S, eventually

pytestmark = [pytest.mark.long, pytest.mark.common_paths]  # a miss in the cache sends the queue
LAG_S = 6  # when it is stretched
DISCLAIMED = "lags and has no changes to send"


@pytest.fixture(autouse=True)
def be_lazy(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv(DELEGATE, "lazy")
    monkeypatch.setenv(STRETCH, "3")


def start_with_faulty_disk(cluster: Cluster, paths: str, *options: str) -> tuple[Node, Node, FaultyDisk]:
    """The writer, a sound voter, and the writer's disk. The writer has no vote, so it never leads."""
    sound, = start(cluster, 1, f"{LONG},lock_lease=300,{OFTEN[1]}")
    writer = cluster.add()
    disk = FaultyDisk(writer, paths)
    writer.start(sound.address, ["-o", LONG, "-nonvoter", *options])
    eventually("the volume", lambda: is_applied(writer, "web"))
    until_done(lambda: os.listdir(writer.path("web")))
    return writer, sound, disk


@contextlib.contextmanager
def failing_store(node: Node, sound: Node, disk: FaultyDisk) -> Iterator[None]:
    disk.make("unwritable")
    try:
        sound.write("large", "x" * 500000)
        node.hear("changes cannot be written")
        yield
    finally:
        disk.remove("unwritable")


def queue_three_batches(node: Node, writer: Program) -> str:
    """Returns the name of their file, which stays open as `fd`."""
    def attempt() -> str | None:
        name = os.urandom(4).hex()
        error = writer(f"fd = open('{name}', O_WRONLY | O_CREAT); "
                       "[write(fd, b'x' * 900000) for _ in range(3)]; pass")
        return None if error or is_applied(node, f"web/{name}") else name
    return eventually("a queue", attempt)


@pytest.mark.parametrize("has_timed_out", [False, True], ids=["patient", "timed-out"])
def test_a_writer_with_a_failing_store_lands_its_queue(cluster: Cluster, program: Start,
                                                       has_timed_out: bool) -> None:
    """After a timeout, a node refuses its callers' changes at once."""
    here, there, disk = start_with_faulty_disk(cluster, "store.db-wal", *["-o", "timeout=4"] * has_timed_out)
    writer, outsider = (until_done(lambda: program(here)) for _ in range(2))
    until_done(lambda: here.write("outside", "x"))
    eventually("the open", lambda: outsider("fd = open('../outside', O_WRONLY)") is None)
    name = queue_three_batches(here, writer)
    with failing_store(here, there, disk):
        if has_timed_out:
            assert outsider("write(fd, b'y')") in ("ETIMEDOUT", "EROFS")
        assert program(there)(f"stat('{name}').st_size") == 2700000
        there.write("web/later", "x")
    eventually("the fsync", lambda: writer("fsync(fd)") is None)
    assert until_done(lambda: here.read("web/later")) == "x"
    assert here.metric("buffered_losses_total") == 0


def test_a_writer_with_a_failing_store_releases_its_locks(cluster: Cluster, program: Start) -> None:
    """The first unlock waits before the writer sends its queue, and the second comes afterwards."""
    here, there, disk = start_with_faulty_disk(cluster, "store.db-wal")
    holders = {name: program(here, f"fcntl.flock(fd := open('../{name}', O_RDWR | O_CREAT), fcntl.LOCK_EX)")
               for name in ("first", "second")}
    name = queue_three_batches(here, program(here))
    with failing_store(here, there, disk):
        for lock, holder in holders.items():
            holder.start("fcntl.flock(fd, fcntl.LOCK_UN)")
            with opened(there.path(lock)) as fd:
                wait_free(fd)
            assert os.stat(there.path(f".raft/local/web/{name}")).st_size == 2700000
    assert [holder.result() for holder in holders.values()] == [None, None]


def test_a_delegation_its_writer_has_never_seen_blocks_nothing(cluster: Cluster, program: Start) -> None:
    here, there, disk = start_with_faulty_disk(cluster, "store.db-wal")
    writer, reader = program(here, "fd = open('file', O_WRONLY | O_CREAT); fsync(fd)"), program(there)
    assert reader("stat('file').st_size") == 0
    cluster.wait_equal()  # the writer knows of its return
    with failing_store(here, there, disk):
        here.wait("the stall", lambda status: "applying" in status["stalled"])
        writer.start("write(fd, b'x')")
        eventually("the revocation", lambda: reader("stat('file').st_size") == 0 and
                   any(DISCLAIMED in line for line in there.lines))
    assert writer.result() == 1
    writer.do("fsync(fd)")
    assert reader("stat('file').st_size") == 1
    assert here.metric("buffered_losses_total") == 0


def test_a_crashed_writer_that_waits_for_a_snapshot_blocks_nothing(cluster: Cluster, program: Start) -> None:
    here, there, disk = start_with_faulty_disk(cluster, "snapshots")
    name = buffer_one(here, program(here), "a")
    here.kill()
    reached = int(there.status()["applied_index"])
    while first_index(there) <= reached + 1:  # a snapshot that is ordered would recall the delegation
        put_many(there, 40)
        there.write("after", "x" * 500000)
    with disk.stall():
        here.restart()
        disk.wait_stalled()
        assert program(there)(f"path.exists('{name}')") is False
        there.hear(DISCLAIMED)
    here.hear("ended while it was buffering the volume with id=1 ")


def test_every_member_names_a_volume_that_stays_blocked(cluster: Cluster, program: Start) -> None:
    here, there = start(cluster, 2, f"{LONG},lock_lease=300")
    impatient = cluster.add()
    impatient.start(there.address, ["-o", "timeout=2"])
    eventually("the volume", lambda: is_applied(impatient, "web"))
    until_done(lambda: os.listdir(impatient.mount))
    writer = program(here)
    buffer_one(here, writer, "a")
    blocked = f"volume blocked: {here.name} has not committed its buffered changes in volume 1 "
    with stalled(here):
        listed = eventually("a list", lambda: (r := ctl(impatient, "volume", status=None)).stdout and r)
        assert listed.returncode == 1 and listed.stdout.endswith(" web\n")
        assert "has not committed its buffered changes" in listed.stderr and "quorum" not in listed.stderr
        for node in cluster.nodes:
            node.wait("the warning", lambda status: status["health"].startswith(blocked))
    for node in cluster.nodes:
        node.wait("its end", lambda status: "volume blocked" not in status["health"])
    ctl_ok(there, "volume", "list")


def test_a_queue_that_cannot_be_sent_is_not_disclaimed(cluster: Cluster, program: Start) -> None:
    here, there, disk = start_with_faulty_disk(cluster, "store.db-wal")
    writer, reader = program(here), program(there)
    name = buffer_one(here, writer, "a")
    with stalled(here), failing_store(here, there, disk):
        reader.block(f"path.isdir('{name}')")
        has_waited = not readable(reader.process.stdout, 2 * LAG_S)
    assert (writer("fsync(open('.', O_RDONLY))"), has_waited, reader.result()) == (None, True, True)


@pytest.mark.parametrize("lingers", [False, True], ids=["unmounts", "lingers"])
def test_a_writer_that_stops_with_a_failing_store_lands_its_queue(cluster: Cluster, program: Start,
                                                                  lingers: bool) -> None:
    """The stop begins before the node has noticed its lag."""
    options = f"timeout={3 * LAG_S}" + ",linger=300,stop=linger" * lingers
    here, there, disk = start_with_faulty_disk(cluster, "store.db-wal", "-o", options)
    name = queue_three_batches(here, program(here))
    with failing_store(here, there, disk):
        here.process.terminate()
        assert program(there)(f"stat('{name}').st_size") == 2700000
        status = here.reap(3 * PATIENCE_S)
    assert status == (0 if lingers else 1)
    assert lingers or any("the stop cannot confirm" in line for line in here.lines), here.lines
    here.restart()
    assert until_done(lambda: os.stat(here.path(f"web/{name}")).st_size) == 2700000
