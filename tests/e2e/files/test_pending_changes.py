# SPDX-License-Identifier: MIT
"""What open(2) has done precedes later changes of its node. The calls that tests/sequences lacks."""
import concurrent.futures
import contextlib
import errno
import fcntl
import mmap
import os
import shutil
import subprocess
import threading
import time

import pytest

from cluster import PATIENCE_S, STRETCH, STRETCH_FACTOR, until_done, write_until_done
from faults import FaultyDisk
from lingering import Programs
from locking import finish, opened, python
from transactions import commit
from waiting import eventually

pytestmark = pytest.mark.long

REWRITE = os.O_WRONLY | os.O_CREAT | os.O_TRUNC
SLOW_BARRIER_S = 0.25


@pytest.fixture
def node(cluster):
    cluster.start(1, ["-o", "consistency=local"])
    cluster.nodes[0].wait_level()
    return cluster.nodes[0]


@pytest.fixture
def pair(cluster):
    """No deadline passes by itself."""
    for _ in range(2):
        cluster.add().environment[STRETCH] = "1000"
    cluster.start_all()
    cluster.nodes[0].wait_level()
    cluster.nodes[0].write("lock", "")
    cluster.nodes[0].write("old", "value")
    return cluster.nodes


@pytest.mark.parametrize("lines", [["put f new"], ["rename f g", "put g new", "rename g f"]],
                         ids=["put", "rename"])
def test_a_transaction_follows_a_truncation(node, lines):
    node.write("f", "value")
    fd = os.open(node.path("f"), REWRITE)
    commit(node.mount, *lines)
    os.close(fd)
    assert node.read("f") == "new"


def test_a_transaction_that_closes_a_directory_follows_a_creation(node):
    os.chmod(node.mount, 0o777)
    os.chmod(os.path.dirname(node.mount), 0o755)
    script = r"mkdir d; exec 3> d/f; printf 'chmod d 555\ncommit' > .raft/txn && echo value >&3"
    subprocess.run(["bash", "-c", script], cwd=node.mount, user=65534, group=65534, check=True)
    assert node.read("d/f") == "value\n"


RELEASES = {
    "close": lambda lock: lock.close(),
    "range": lambda lock: fcntl.lockf(lock, fcntl.LOCK_UN, 1),
    "downgrade": lambda lock: fcntl.lockf(lock, fcntl.LOCK_SH),
}


@pytest.mark.parametrize("release", RELEASES)
def test_an_unlock_commits_deferred_changes(pair, release):
    first, second = pair
    with open(first.path("lock"), "r+") as lock, open(second.path("lock")) as next_lock:
        fcntl.lockf(lock, fcntl.LOCK_EX)
        fds = [os.open(first.path(name), REWRITE) for name in ("old", "new")]
        RELEASES[release](lock)
        fcntl.lockf(next_lock, fcntl.LOCK_SH, 1)
        assert second.shell("test ! -s old && test -e new && echo a >> old && echo b >> new").returncode == 0
    for fd in fds:
        os.close(fd)
    assert (second.read("old"), second.read("new")) == ("a\n", "b\n")


def test_a_refused_upgrade_commits_deferred_changes(pair):
    """flock(2) has released the shared lock by then."""
    first, second = pair
    with open(first.path("lock")) as lock, open(second.path("lock")) as next_lock:
        fcntl.flock(lock, fcntl.LOCK_SH)
        fcntl.flock(next_lock, fcntl.LOCK_SH)
        with open(first.path("old"), "w"), open(first.path("new"), "w"):
            with pytest.raises(BlockingIOError):
                fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            fcntl.flock(next_lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            assert second.shell("test ! -s old && test -e new").returncode == 0


def test_a_lock_is_free_on_its_node_after_the_close(pair):
    node = pair[0]
    with open(node.path("lock")) as lock, open(node.path("lock")) as next_lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        with open(node.path("old"), "w"):
            lock.close()
            fcntl.flock(next_lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            assert pair[1].shell("test ! -s old").returncode == 0


def test_a_creation_finds_the_file_of_another_node_with_an_acl(pair):
    first, second = pair
    os.mkdir(first.path("d"))
    subprocess.run(["setfacl", "-d", "-m", "u:7:rw", first.path("d")], check=True)
    for name in (f"d/{i}" for i in range(5)):
        fd = os.open(first.path(name), os.O_WRONLY | os.O_CREAT)
        second.write(name, "value")
        os.close(fd)
        assert first.read(name) == "value"


def test_a_range_follows_the_truncation_of_another_node(cluster):
    """Its node has not applied that yet when the write comes."""
    for _ in range(3):
        cluster.add().environment[STRETCH] = "1000"
    cluster.start_all(["-o", f"lease=off,timeout={PATIENCE_S}"])
    first = cluster.leader()
    first.wait_level()
    second = cluster.others(first)[0]
    first.write("f", "the old value")
    with open(second.path("f"), "wb", buffering=0) as late:
        second.pause()
        first.write("f", "aaa")
        threading.Timer(0.1, second.resume).start()
        os.pwrite(late.fileno(), b"bbb", 3)
    assert first.read("f") == "aaabbb"


def with_faulty_follower(cluster, *options, stretch=1000):
    """The leader, a follower, and the disk of that one's store. No deadline passes soon by itself."""
    disks = {}
    for _ in range(3):
        node = cluster.add()
        node.environment[STRETCH] = str(stretch)
        disks[node.name] = FaultyDisk(node, "store.db-wal")
    cluster.start_all(["-o", "lease=off,timeout=2", *options])
    first = cluster.leader()
    first.wait_level()
    second = cluster.others(first)[0]
    return first, second, disks[second.name]


@contextlib.contextmanager
def lagging(first, second, disk):
    with disk.stall("unwritable"):
        write_until_done(first, "other", "")
        second.wait("the stall", lambda s: s["stalled"] == "applying")
        yield


def create(node, name):
    """The open is repeated, since a busy machine may miss a short timeout."""
    return until_done(lambda: open(node.path(name), "wb", buffering=0))


def test_a_range_that_times_out_destroys_no_later_value(cluster):
    first, second, disk = with_faulty_follower(cluster)
    write_until_done(first, "f", "the old value")
    with create(second, "f") as late:
        with lagging(first, second, disk):
            write_until_done(first, "f", "aaa")
            with pytest.raises(OSError) as e:
                os.pwrite(late.fileno(), b"bbb", 3)
        cluster.wait_equal()
    assert (until_done(lambda: first.read("f")), e.value.errno) == ("aaa", errno.ETIMEDOUT)


@pytest.mark.parametrize("call, size", [("fstat(fd).st_size", 0), ("len(cat('source'))", 1)],
                         ids=["fstat", "source"])
def test_a_truncation_waits_while_its_program_waits_for_the_cluster(cluster, call, size):
    """As in `cat source > f`. The node still has its leader, as it has just after the quorum is lost."""
    first, second, disk = with_faulty_follower(cluster, "-o", "timeout=600", stretch=STRETCH_FACTOR)
    commit(first.mount, "put f old", "put source x", "put log x")
    with contextlib.ExitStack() as stack:
        programs = Programs()
        stack.callback(programs.close, cluster.nodes)
        logger = programs(second.mount, "fd = open('log', O_WRONLY | O_APPEND)")
        writer = programs(second.mount, "fd = open('f', O_WRONLY | O_TRUNC)")
        with lagging(first, second, disk):
            first.write("unapplied", "")
            writer.put_in_flight(second, call)
            time.sleep(STRETCH_FACTOR * SLOW_BARRIER_S)
            os.getxattr(second.path(".status"), "trusted.raftfs.deadline")
            logger.start("write(fd, b'y')")
            eventually("a later change of that node", lambda: first.read("log") == "xy")
            assert first.read("f") == "old"
        assert (writer.result(), logger.result()) == (size, 1)
        writer.do("write(fd, b'new'); close(fd)")
    assert first.read("f") == "new"


@pytest.mark.release
def test_slow_readers_do_not_put_off_a_truncation_for_ever(cluster):
    """A barrier takes as long as two deadlines, so no two in a row find only a young one."""
    def read(done):
        while not done.is_set():
            with contextlib.suppress(TimeoutError):
                os.stat(second.path("f"))

    first, second, disk = with_faulty_follower(cluster, "-o", "timeout=16", stretch=8)
    first.write("f", "old")
    done = threading.Event()
    with create(second, "f"), concurrent.futures.ThreadPoolExecutor() as pool, lagging(first, second, disk):
        first.write("unapplied", "")
        reader = pool.submit(read, done)
        try:
            eventually("the truncation", lambda: os.stat(first.path("f")).st_size == 0)
        finally:
            done.set()
    reader.result()


def test_a_new_file_shows_the_attributes_that_another_node_has_set(cluster):
    """Its own node has not yet applied the creation."""
    first, second, disk = with_faulty_follower(cluster)
    with create(second, "new") as file:
        fd = file.fileno()
        with lagging(first, second, disk):
            os.getxattr(second.path(".status"), "trusted.raftfs.idle")
            eventually("the file", lambda: os.path.exists(first.path("new")))
            until_done(lambda: os.setxattr(first.path("new"), "user.colour", b"red"))
            with pytest.raises(TimeoutError):
                os.listxattr(fd)
        assert until_done(lambda: os.listxattr(fd)) == ["user.colour"]
        until_done(lambda: os.fsync(fd))


def test_a_local_query_of_attributes_waits_for_no_creation(cluster):
    first, second, disk = with_faulty_follower(cluster, "-o", "consistency=local,timeout=600")
    with opened(second.path("new"), REWRITE) as fd:
        with concurrent.futures.ThreadPoolExecutor() as pool, lagging(first, second, disk):
            os.getxattr(second.path(".status"), "trusted.raftfs.idle")
            eventually("the file", lambda: "new" in os.listdir(first.mount))
            assert pool.submit(os.listxattr, fd).result(PATIENCE_S) == []


def test_a_quick_request_does_not_put_off_the_deadline_of_a_truncation(pair):
    """In some rounds the deadline finds a request of the descriptor in flight.

    The file is empty, since SEEK_END would commit the truncation of one with content.
    """
    def seek(fd, done):
        while not done.is_set():
            os.lseek(fd, 0, os.SEEK_END)

    with concurrent.futures.ThreadPoolExecutor() as pool:
        for here, there in [pair, pair[::-1]] * 25:
            here.write("old", "")
            os.utime(here.path("old"), (0, 0))
            done = threading.Event()
            with opened(here.path("old"), REWRITE) as fd:
                seeker = pool.submit(seek, fd, done)
                try:
                    os.getxattr(here.path(".status"), "trusted.raftfs.deadline")
                    eventually("the truncation", lambda: os.stat(there.path("old")).st_mtime > 0)
                finally:
                    done.set()
                    seeker.result()


def test_a_running_rewrite_follows_a_truncation(node):
    with open(node.path("f"), "wb", buffering=0) as first:
        first.write(b"aa")
        with open(node.path("f"), "wb"):
            first.write(b"bb")
    assert node.read("f") == "\0\0bb"


def test_a_store_to_a_mapping_follows_a_truncation(pair):
    """Another process still finds the old value, and can map it."""
    script = "import sys; f = open(sys.argv[1], 'w'); print(flush=True); sys.stdin.readline(); f.close()"
    job = python(script, pair[0].path("old"), stdin=subprocess.PIPE)
    job.stdout.readline()
    with opened(pair[0].path("old")) as fd, mmap.mmap(fd, 0) as mapping:
        mapping[:] = b"later"
        mapping.flush()
    finish(job)
    assert pair[1].read("old") == "later"


def test_a_running_program_is_not_emptied(node):
    program = shutil.copy("/bin/cat", node.path("cat"))
    with subprocess.Popen([program], stdin=subprocess.PIPE), pytest.raises(OSError) as e:
        os.open(program, os.O_RDONLY | os.O_TRUNC)
    assert e.value.errno == errno.ETXTBSY
    assert os.path.getsize(program) == os.path.getsize("/bin/cat")
    os.close(os.open(program, os.O_RDONLY | os.O_TRUNC))
    assert node.read("cat") == ""
