# SPDX-License-Identifier: MIT
"""When a holder must not accept a change or answer a read, and when the leader must not revoke.

Batches are lazy here, so a queue stays until a call needs it. A sleep only lets a deadline pass, and
a call that must wait cannot return at any speed.
"""
import os
import time
from collections.abc import Callable, Iterator

import pytest

from buffering import LONG, buffer_one, control, is_applied, paused, stalled, start
from cluster import DELEGATE, STRETCH, Cluster, Node, readable, until_done
from commands import ctl_ok
from disks import small_disks
from faults import WrongClock
from lingering import LINGER, Program, Programs, crash, drain_requests, wait_keeper
from waiting import eventually

Start = Callable[[Node, str], Program]
TRUST_S, SILENCE_S, DAY_S = 1, 4, 24 * 3600


@pytest.fixture(autouse=True)
def be_lazy(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv(DELEGATE, "lazy")


@pytest.fixture
def program(cluster: Cluster) -> Iterator[Start]:
    """In the volume. Its `fd` is a new file of that name. Some nodes have a short timeout."""
    programs = Programs()

    def start_program(node: Node, name: str) -> Program:
        started: Program = until_done(lambda: programs(node.path("web")))
        line = f"fd = open('{name}', O_RDWR | O_CREAT); fsync(fd); pass"
        error = eventually("the open", lambda: started(line), lambda e: e not in ("ETIMEDOUT", "EROFS"))
        assert error is None
        return started
    yield start_program
    programs.close(cluster.nodes)


def waits(node: Node, caller: Program, call: str, wait_s: float = 0.3) -> bool:
    caller.start(call)
    eventually("a request", lambda: caller.waits() or readable(caller.process.stdout, 0))
    drain_requests(node)
    return not readable(caller.process.stdout, wait_s)


@pytest.mark.long
@pytest.mark.common_paths  # on rare ones the read may wait even while the holder trusts
def test_trust_ends_before_the_leader_could_revoke(cluster: Cluster, program: Start,
                                                   monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv(STRETCH, "2")
    monkeypatch.setenv(DELEGATE, "1")  # a lazy holder's trust has no deadline
    here, there = start(cluster, 2)
    reader, writer = program(here, "read"), program(here, "written")
    os.getxattr(here.path(".status"), "trusted.raftfs.keep")
    buffer_one(here, writer, "a")
    with paused(there):
        time.sleep(2 * TRUST_S)
        assert waits(here, reader, "fstat(fd).st_size")
        assert waits(here, writer, "write(fd, b'x')")
    assert (reader.result(), writer.result()) == (0, 1)
    writer.do("fsync(fd)")


@pytest.mark.long
def test_nothing_overtakes_a_change_that_is_not_buffered(cluster: Cluster, program: Start) -> None:
    here, there = start(cluster, 2)
    first, second = program(here, "first"), program(here, "second")
    buffer_one(here, first, "a")
    first.do("fsync(fd); fd = open('first', O_WRONLY | O_DSYNC)")
    with paused(there):
        assert waits(here, first, "write(fd, b'x')")
        assert waits(here, second, "write(fd, b'x')")
    assert (first.result(), second.result()) == (1, 1)
    second.do("fsync(fd)")


def has_parked(node: Node) -> bool:
    return control(node, "state") > 0


@pytest.mark.long
def test_a_rewrite_waits_for_a_turn_that_another_node_has_not_used_yet(
        cluster: Cluster, program: Start, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv(STRETCH, "1000")  # no rewrite ends by time
    monkeypatch.delenv(DELEGATE)  # or the node that is paused would ask for the volume too
    slow, here, leader = start(cluster, 3)
    first, second, third = (program(node, "key") for node in (leader, slow, here))
    first.do("ftruncate(fd, 0); write(fd, b'first')")
    second.do("fstat(fd)")  # recalls, so that only its turn is left to wait for
    second.start("ftruncate(fd, 0); write(fd, b'second'); close(fd)")
    eventually("a queued claim", lambda: has_parked(slow))
    with paused(slow):
        os.mkdir(leader.path("later"))  # than any repetition of that claim
        first.do("close(fd)")
        assert here.read("web/key") == "first"
        third.do("for i in range(8): mkdir(str(i))")  # enough to ask for the volume
        third.start("ftruncate(fd, 0)")
        eventually("a truncation", lambda: readable(third.process.stdout, 0) or has_parked(here))
        assert leader.read("web/key") == "first"
    assert (second.result(), third.result()) == (None, None)
    third.do("write(fd, b'third'); close(fd)")
    assert leader.read("web/key") == "third"


@pytest.mark.parametrize("path", ["key", "../key"], ids=["buffered", "plain"])
def test_a_waiting_read_gets_the_last_change_of_a_rewrite(cluster: Cluster, program: Start, path: str,
                                                          monkeypatch: pytest.MonkeyPatch) -> None:
    """The file has two descriptors, so its first write is never buffered. A poll may hide a wrong result."""
    monkeypatch.setenv(STRETCH, "1000")  # no rewrite ends by time
    (node,) = start(cluster, 1)
    writer, reader = program(node, "other"), program(node, path)
    endings = {"write(fd, b'second')": b"first,second", "ftruncate(fd, 5)": b"first",
               "posix_fallocate(fd, 0, 7)": b"first,\0", "pwrite(plain, b'F', 0)": b"First,"}
    writer.do(f"plain = open('{path}', O_WRONLY)")
    for i in range(3):
        values = {}
        for number, ending in enumerate(endings):
            if path == "key":
                buffer_one(node, writer, f"{i}-{number}-")
            writer.do(f"fd = open('{path}', O_WRONLY | O_TRUNC); write(fd, b'first,')")
            reader.put_in_flight(node, "pread(fd, 100, 0)")
            writer.do(f"{ending}; close(fd)")
            values[ending] = reader.result()
        assert values == endings


@pytest.mark.long
@pytest.mark.parametrize("opening", ["fd = open('key', O_RDWR | O_TRUNC)",
                                     "fd = open('key', O_WRONLY); ftruncate(fd, 0)",
                                     "unlink('key'); fd = open('key', O_RDWR | O_CREAT | O_TRUNC)"],
                         ids=["O_TRUNC", "ftruncate", "O_CREAT"])
def test_a_first_write_keeps_a_range_that_another_node_has_written_since_the_truncation(
        cluster: Cluster, program: Start, opening: str) -> None:
    here, there = start(cluster, 2)
    writer, other = program(here, "key"), program(there, "../unrelated")
    writer.do("write(fd, b'old'); fsync(fd); close(fd)")
    buffer_one(here, writer, "a")
    writer.do(opening)
    other.do("mkdir('../overtakes')")
    other.do("fd = open('key', O_WRONLY); pwrite(fd, b'BBBB', 4); fsync(fd); close(fd)")
    writer.do("pwrite(fd, b'AAAA', 0); fsync(fd); close(fd)")
    assert there.read("web/key") == "AAAABBBB"


@pytest.mark.long
@pytest.mark.common_paths  # on rare ones a change may not be buffered
def test_a_revision_is_never_that_of_another_file(cluster: Cluster, program: Start) -> None:
    here, there = start(cluster, 2)
    writer, reader = program(here, "key"), program(here, "other")
    revision = "getxattr('{}', 'user.raftfs.revision')".format
    writer.do("other = open('other', O_WRONLY)")
    buffer_one(here, writer, "a")
    writer.do("fsync(fd); write(other, b'1'); write(fd, b'1')")
    with paused(there):
        reader.put_in_flight(here, revision("key"))
        eventually("the query's wait", lambda: has_parked(here))
        writer.do("write(fd, b'2')")
    assert reader.result() != reader(revision("other"))


def test_a_buffered_file_can_be_copied_in_pieces(cluster: Cluster, program: Start) -> None:
    (node,) = start(cluster, 1)
    writer = program(node, "copy")
    buffer_one(node, writer, "a")
    writer.do("new = open('new', O_WRONLY | O_CREAT | O_TRUNC); write(new, bytes(10000)); close(new)")
    writer.do("mkdir('../overtakes'); source = open('new', O_RDONLY)")
    assert writer("[copy_file_range(source, fd, 4096) for _ in range(4)]") == [4096, 4096, 1808, 0]


@pytest.mark.long
@pytest.mark.parametrize("ending, value", [("pwrite(fd, b'BBBB', 4); close(fd)", "AAAABBBB"),
                                           ("close(fd)", "AAAA")], ids=["range", "close"])
def test_a_deferred_truncation_spares_a_later_value_that_another_node_has_buffered(
        cluster: Cluster, program: Start, ending: str, value: str) -> None:
    here, there = start(cluster, 2)
    early = program(there, "key")
    early.do("ftruncate(fd, 0); write(fd, b'old'); fsync(fd); close(fd)")
    writer = program(here, "other")
    early.do("fd = open('key', O_WRONLY | O_TRUNC)")
    buffer_one(here, writer, "a")
    writer.do("fd = open('key', O_WRONLY | O_TRUNC); write(fd, b'AAAA'); close(fd)")
    early.do(ending)
    assert there.read("web/key") == value


@pytest.mark.long
def test_a_first_write_keeps_a_range_that_another_node_has_buffered(cluster: Cluster, program: Start) -> None:
    here, there = start(cluster, 2)
    early = program(there, "key")
    early.do("ftruncate(fd, 0); write(fd, b'old'); fsync(fd); close(fd)")
    writer = program(here, "other")
    early.do("fd = open('key', O_WRONLY | O_TRUNC)")
    os.getxattr(there.path(".status"), "trusted.raftfs.deadline")
    eventually("the truncation", lambda: writer("stat('key').st_size") == 0)
    os.getxattr(there.path(".status"), "trusted.raftfs.idle")
    buffer_one(here, writer, "a")
    writer.do("fd = open('key', O_WRONLY); pwrite(fd, b'BBBB', 4)")
    early.do("pwrite(fd, b'AAAA', 0); close(fd)")
    writer.do("fsync(fd)")
    assert there.read("web/key") == "AAAABBBB"


@pytest.mark.long
@pytest.mark.common_paths  # on rare ones a queue may land early
@pytest.mark.parametrize("call, repeats", [
    ("pwrite(fd, b'BBBB', 4)", False), ("copy_file_range(source, fd, 4, 0, 4)", False),
    ("pwrite(fd, b'BBBB', 4)", True)], ids=["write", "copy", "repeated"])
def test_a_first_write_that_cannot_recall_leaves_the_value(cluster: Cluster, program: Start, call: str,
                                                           repeats: bool) -> None:
    (here,) = start(cluster, 1)
    here.write("source", "BBBB")
    there = cluster.add()
    there.start(here.address, ["-o", "timeout=2"])
    eventually("the volume", lambda: is_applied(there, "web"))
    until_done(lambda: os.listdir(there.mount))
    writer = program(here, "key")
    writer.do("ftruncate(fd, 0); write(fd, b'old value'); fsync(fd); close(fd)")
    early = program(there, "../source")
    opens = "source = open('../source', O_RDONLY); fd = open('key', O_WRONLY | O_TRUNC)"
    eventually("the opens", lambda: early(opens) is None)
    buffer_one(here, writer, "a")
    if repeats:
        writer.do("fd = open('key', O_WRONLY | O_TRUNC); write(fd, b'AAAA'); close(fd)")
    with stalled(here):
        assert early(call) == "EROFS"
    if repeats:
        eventually("the write", lambda: early(call) == 4)
    early.do("close(fd)")
    assert until_done(lambda: there.read("web/key")) == ("AAAABBBB" if repeats else "old value")


@pytest.mark.long
def test_a_truncation_waits_for_a_first_write_that_recalls(cluster: Cluster, program: Start) -> None:
    """At level 8. From level 9 on, the write is sent at once, and has taken the truncation along."""
    here, there = start(cluster, 2, f"{LONG},max_level=8", level=8)
    early = program(there, "key")
    early.do("ftruncate(fd, 0); write(fd, b'old'); fsync(fd); close(fd)")
    writer = program(here, "other")
    early.do("fd = open('key', O_WRONLY | O_TRUNC)")
    buffer_one(here, writer, "a")
    with stalled(here):
        assert waits(there, early, "pwrite(fd, b'BBBB', 4)")
        status, only_the_write = there.path(".status"), b"1 1"  # runs, and is parked
        eventually("the recall", lambda: os.getxattr(status, "trusted.raftfs.state") == only_the_write)
        assert os.getxattr(status, "trusted.raftfs.deadline") == only_the_write
    assert early.result() == 4
    assert there.read("web/key") == "\0\0\0\0BBBB"


@pytest.mark.long
@pytest.mark.common_paths  # on rare ones a queue may land early
def test_a_copy_waits_for_no_change_of_its_target(cluster: Cluster, program: Start) -> None:
    (node,) = start(cluster, 1)
    node.write("source", "x")
    writer = program(node, "file")
    writer.do("source = open('../source', O_RDONLY)")
    name = buffer_one(node, writer, "a")
    writer.do("target = open('new', O_WRONLY | O_CREAT | O_TRUNC)")
    os.getxattr(node.path(".status"), "trusted.raftfs.deadline")
    assert writer("copy_file_range(source, target, 1)") == 1
    assert not is_applied(node, f"web/{name}")
    writer.do("fsync(fd)")


@pytest.mark.long
def test_an_unknown_outcome_ends_the_trust(cluster: Cluster) -> None:
    there, here = cluster.add(), cluster.add()
    there.own_options, here.own_options = ["-o", LONG], ["-o", "timeout=2"]
    cluster.start_all()
    there.wait_level()
    ctl_ok(there, "volume", "create", "web", "--buffered")
    programs = Programs()
    try:
        writer = until_done(lambda: programs(here.mount))
        for line in ["synced = open('web/synced', O_WRONLY | O_CREAT | O_DSYNC); fsync(synced)",
                     "fd = open('web/file', O_WRONLY | O_CREAT); fsync(fd); pwrite(fd, b'x', 0); fsync(fd)"]:
            eventually("calls without a timeout", lambda: writer(line) is None)
        with paused(there):
            assert writer("write(synced, b'x')") in ("ETIMEDOUT", "EROFS")
            assert writer("write(fd, b'x')") in ("ETIMEDOUT", "EROFS")
    finally:
        programs.close(cluster.nodes)


@pytest.mark.long
def test_nothing_is_accepted_under_a_lock_that_may_be_lost(cluster: Cluster, program: Start) -> None:
    here, there = start(cluster, 2, f"{LONG},lock_lease=3")
    holder = program(here, "file")
    holder.do("fcntl.flock(fd, fcntl.LOCK_EX)")
    buffer_one(here, holder, "a")
    with paused(there):
        here.wait("the loss of the leader", lambda status: status["leader"] == "-")
        time.sleep(3)
        assert waits(here, holder, "write(fd, b'x')")
    assert holder.result() == 1
    holder.do("fcntl.flock(fd, fcntl.LOCK_UN)")


@pytest.mark.long
def test_a_fenced_process_adds_nothing_to_the_queue(cluster: Cluster, program: Start) -> None:
    node, = start(cluster, 1, f"{LONG},{LINGER}")
    wait_keeper(node, "own")
    holder, neighbour = program(node, "locked"), program(node, "other")
    holder.do("fcntl.flock(fd, fcntl.LOCK_EX)")
    crash(node)
    name = buffer_one(node, neighbour, "a")
    assert holder("mkdir('late')") == "EIO"
    neighbour.do("fsync(fd)")
    assert is_applied(node, f"web/{name}") and not is_applied(node, "web/late")


@pytest.mark.long
def test_a_slow_holder_keeps_its_delegation(cluster: Cluster, program: Start,
                                            monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv(STRETCH, "4")
    here, there = start(cluster, 2)
    reader, writer = program(there, "read"), program(here, "written")
    name = buffer_one(here, writer, "a")
    with stalled(here):
        assert waits(there, reader, f"path.isdir('{name}')", 4 * SILENCE_S + 1)
    assert reader.result()
    writer.do("fsync(fd)")


@pytest.mark.long
def test_a_reader_waits_for_a_slow_holder_only_until_its_timeout(cluster: Cluster, program: Start) -> None:
    here, there = start(cluster, 2)
    writer = program(here, "written")
    impatient = cluster.add()
    impatient.start(there.address, ["-o", "timeout=2"])
    eventually("the volume", lambda: is_applied(impatient, "web/written"))
    until_done(lambda: os.listdir(impatient.mount))
    name = buffer_one(here, writer, "a")
    with stalled(here), pytest.raises(TimeoutError):
        os.stat(impatient.path(f"web/{name}"))
    writer.do("fsync(fd)")
    assert os.path.isdir(there.path(f"web/{name}"))


@pytest.mark.long
def test_a_new_leader_counts_the_silence_from_its_election(cluster: Cluster, program: Start) -> None:
    here, there, _ = start(cluster, 3)
    reader, writer = program(there, "read"), program(here, "written")
    name = buffer_one(here, writer, "a")
    with paused(here):
        assert waits(there, reader, f"path.isdir('{name}')")
        ctl_ok(there, "lead", there.name)
        there.write("outside", "x")
        assert not readable(reader.process.stdout, 0.5)
    assert reader.result()
    writer.do("fsync(fd)")


def test_quotas_count_what_has_landed(cluster: Cluster, program: Start) -> None:
    node, = start(cluster, 1, LONG, "--quota", "10K")
    writer = program(node, "file")
    buffer_one(node, writer, "a")
    for name in "second", "third":  # a single file would exceed the quota by its size alone
        writer.do(f"write(fd, bytes(4096)); fsync(fd); fd = open('{name}', O_WRONLY | O_CREAT)")
    result = writer("write(fd, bytes(4096))")
    node.kill()  # a wrong prediction would abort its stop
    assert result == "EDQUOT"


def test_the_holder_reads_its_own_changes(cluster: Cluster, program: Start) -> None:
    node, = start(cluster, 1)
    writer = program(node, "file")
    for i in range(3):
        buffer_one(node, writer, f"{i}-")
        writer.do(f"pwrite(fd, b'{i}', 100000)")
        assert writer("pread(fd, 1, 100000)") == b"%d" % i
        assert buffer_one(node, writer, f"listed{i}-") in writer("listdir()")


@pytest.mark.long
def test_nothing_is_buffered_on_a_disk_that_is_nearly_full(cluster: Cluster, program: Start) -> None:
    with small_disks(cluster, [cluster.add()], 256) as (disk,):
        node, = start(cluster, 0)
        disk.fill(left_mib=60)
        writer = program(node, "file")
        for i in range(10):
            writer.do(f"mkdir('{i}')")
            assert is_applied(node, f"web/{i}")
        disk.make_room()
        buffer_one(node, writer, "a")


def test_a_local_read_recalls_only_under_a_lock(cluster: Cluster, program: Start) -> None:
    here, there = start(cluster, 2, f"{LONG},consistency=local")
    reader, writer = program(there, "read"), program(here, "written")
    reader.do("lock = open('../lock', O_RDWR | O_CREAT)")
    for holds in False, True:
        reader.do(f"fcntl.flock(lock, fcntl.{'LOCK_EX' if holds else 'LOCK_UN'})")
        name = buffer_one(here, writer, f"{holds}-")
        there.write("outside", "x")  # its replica now has the delegation
        assert reader(f"path.isdir('{name}')") == holds
    reader.do("fcntl.flock(lock, fcntl.LOCK_UN)")


@pytest.mark.long
def test_a_holder_stamps_by_the_leaders_clock(cluster: Cluster, program: Start) -> None:
    """On a busy machine the holder may be elected, and its clock then counts."""
    clocks = {node: WrongClock(node) for node in (cluster.add(), cluster.add())}
    here, there = start(cluster, 0)
    before = here.status()
    clocks[here].set(3 * DAY_S)
    writer = program(here, "file")
    name = buffer_one(here, writer, "a")
    shown = writer(f"stat('{name}').st_mtime_ns")
    assert os.stat(there.path(f"web/{name}")).st_mtime_ns == shown
    may_have_led = before["leader"] != there.name or here.status()["term"] != before["term"]
    assert shown < time.time_ns() + DAY_S * 10 ** 9 or may_have_led


def test_a_synchronous_write_is_durable_when_it_returns(cluster: Cluster, program: Start) -> None:
    """The kernel sends no FSYNC for these. A WRITE has the call's flags, and a copy has none."""
    node, = start(cluster, 1)
    node.write("source", "x")
    writer = program(node, "file")
    writer.do("source = open('../source', O_RDONLY); synced = open('file', O_WRONLY | O_SYNC)")
    calls = ["pwrite(synced, b'x', {})", "pwritev(fd, [b'x'], {}, RWF_DSYNC)",
             "pwritev(fd, [b'x'], {}, RWF_SYNC)", "copy_file_range(source, synced, 1, 0, {})"]
    for offset, call in enumerate(calls):
        name = buffer_one(node, writer, f"{offset}-")
        assert writer(call.format(offset)) == 1
        assert os.stat(node.path(".raft/local/web/file")).st_size == offset + 1, call
        assert is_applied(node, f"web/{name}"), call


def test_closing_the_status_sends_no_flush(cluster: Cluster, program: Start) -> None:
    """Linux 6.1 takes the inode's lock for a FLUSH, and an fsync of .status holds that while it waits."""
    node, = start(cluster, 1)
    reader = program(node, "file")
    reader.do("status = open('../.status', O_RDONLY)")
    with paused(node):
        reader.do("close(status)")
