# SPDX-License-Identifier: MIT
"""Locks under contention: order, cost, threads, mappings and shared memory."""
import collections
import errno
import fcntl
import mmap
import os
import signal
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from cluster import PATIENCE_S
from dirty_pages import launder
from locking import applied, enqueue, finish, holder, is_free, opened, python, release
from restarts import restart

# Takes turns at appending its pid until the log has so many lines. It keeps the lock until the others
# sleep: one that is waiting for a processor has not asked yet, and is owed no turn.
TURNS = """
import fcntl, os, pathlib, sys, time
path, how, lines = sys.argv[1:]
lock = getattr(fcntl, how)
fd = os.open(path, os.O_RDWR | os.O_APPEND)
while True:
    lock(fd, fcntl.LOCK_EX)
    turns = [int(pid) for pid in os.pread(fd, 65536, 0).split()]
    if len(turns) >= int(lines):
        break
    os.write(fd, b"%d\\n" % os.getpid())
    for pid in set(turns) - {os.getpid()}:
        while "State:\\tS" not in pathlib.Path(f"/proc/{pid}/status").read_text():
            time.sleep(0.001)
    lock(fd, fcntl.LOCK_UN)
"""

# Appends its pid under the lock, beside a timer that interrupts every wait.
SIGNALLED = """
import fcntl, os, signal, sys
path, how = sys.argv[1:]
fd = os.open(path, os.O_RDWR | os.O_APPEND)
signal.signal(signal.SIGALRM, lambda *_: None)
signal.setitimer(signal.ITIMER_REAL, 0.005, 0.005)
for _ in range(2):
    getattr(fcntl, how)(fd, fcntl.LOCK_EX)
    os.write(fd, b"%d\\n" % os.getpid())
    getattr(fcntl, how)(fd, fcntl.LOCK_UN)
signal.setitimer(signal.ITIMER_REAL, 0)
"""

# Takes the lock again and again, until a file appears.
PATIENT = """
import fcntl, os, sys
path, how, stop = sys.argv[1:]
fd = os.open(path, os.O_RDWR)
while not os.path.exists(stop):
    getattr(fcntl, how)(fd, fcntl.LOCK_EX)
    getattr(fcntl, how)(fd, fcntl.LOCK_UN)
"""

MAPPED = """
import fcntl, mmap, os, sys
data, lock_path, how, rounds = sys.argv[1:]
pages = mmap.mmap(os.open(data, os.O_RDWR), 0)
fd = os.open(lock_path, os.O_RDWR)
lock = fcntl.lockf if how == "lockf" else fcntl.flock
for _ in range(int(rounds)):
    lock(fd, fcntl.LOCK_EX)
    pages[0] += 1
    if how == "close":
        os.close(fd)
        fd = os.open(lock_path, os.O_RDWR)
    else:
        lock(fd, fcntl.LOCK_UN)
"""

LMDB = """
import lmdb, sys
try:
    env = lmdb.open(sys.argv[1], subdir=sys.argv[2] == "True", map_size=1 << 20)
except lmdb.Error as e:
    sys.exit(print(e))
with env.begin(write=True) as txn:
    count = int(txn.get(b"count", b"0")) + 1
    txn.put(b"count", b"%d" % count)
print(count, flush=True)
sys.stdin.readline()
"""


@pytest.fixture
def nodes(three):
    for node in three.nodes:
        node.wait_level()
    return three.nodes


@pytest.mark.parametrize("how", ["flock", "lockf"])
def test_contenders_on_all_nodes_take_turns(nodes, how):
    nodes[0].write("log", "")
    with holder(nodes[0].path("log"), how):
        workers = [enqueue(node, lambda: python(TURNS, node.path("log"), how, 120)) for node in nodes * 2]
    for worker in workers:
        finish(worker)
    turns = nodes[0].read("log").split()
    assert list(dict.fromkeys(turns)) == [str(worker.pid) for worker in workers]
    counts = collections.Counter(turns)
    assert 2 * min(counts.values()) >= max(counts.values()), counts


@pytest.mark.long
@pytest.mark.members_only("it delays the links between members")
@pytest.mark.parametrize("how, patient_count", [("lockf", 0), ("flock", 3)])
def test_waiters_get_the_lock_although_signals_come_faster_than_commits(cluster, links, tmp_path, how,
                                                                        patient_count):
    links(3, 20)
    cluster.start_all()
    for node in cluster.nodes:
        node.wait_level()
    first, stop = cluster.leader(), tmp_path / "stop"
    first.write("log", "")
    workers = []
    try:
        with holder(first.path("log"), how):
            for node in cluster.nodes[:patient_count]:
                workers.append(enqueue(node, lambda: python(PATIENT, node.path("log"), how, stop)))
            for node in cluster.nodes * 2:
                workers.append(enqueue(node, lambda: python(SIGNALLED, node.path("log"), how)))
        signalled = workers[patient_count:]
        for worker in signalled:
            finish(worker)
    finally:
        stop.touch()
        for worker in workers:
            worker.kill()
            worker.communicate()
    assert sorted(first.read("log").split()) == sorted(str(worker.pid) for worker in signalled * 2)


@pytest.mark.long
@pytest.mark.repeats
@pytest.mark.parametrize("count", [30, 300])
def test_waiters_cost_at_most_four_commands_each(nodes, count):
    """Three as a rule: to queue, to take and to release. None while other files are locked."""
    first = nodes[0]
    for name in "f", "other", "other-shm":
        first.write(name, "")

    def take(i):
        with opened(nodes[i % 3].path("f"), os.O_RDONLY) as fd:
            fcntl.flock(fd, fcntl.LOCK_SH if i % 2 else fcntl.LOCK_EX)
            fcntl.flock(fd, fcntl.LOCK_UN)
            done.append(i)

    done = []
    threads = [threading.Thread(target=take, args=(i,), daemon=True) for i in range(count)]
    with opened(first.path("f")) as fd:
        fcntl.flock(fd, fcntl.LOCK_EX)
        start = applied(first)
        for thread in threads:
            thread.start()
        first.member.wait("all of them", lambda s: int(s["applied_index"]) >= start + count)
        for name in "other", "other-shm":
            with opened(first.path(name)) as other:
                assert all(is_free(other, lock) for lock in (fcntl.flock, fcntl.lockf) * 5)
        assert not done
    for thread in threads:
        thread.join(PATIENCE_S)
    assert len(done) == count
    os.listdir(first.mount)
    assert applied(first) - start - 40 <= 4 * count


@pytest.mark.long
@pytest.mark.on_clients
def test_readers_do_not_overtake_a_writer_unless_they_would_deadlock(nodes):
    a, b, c = nodes
    a.write("f", "")

    def flock(node, mode):
        return enqueue(node, lambda: subprocess.Popen(["flock", mode, node.path("f"), "true"]))

    with opened(a.path("f")) as outer:
        fcntl.flock(outer, fcntl.LOCK_SH)
        writer = flock(b, "-x")
        before = applied(b)
        assert flock(c, "-s").wait(PATIENCE_S) == 0  # as if nested in the outer one
        c.member.wait("its wait, its lock and its unlock", lambda s: int(s["applied_index"]) >= before + 3)
        assert writer.poll() is None
    assert writer.wait(PATIENCE_S) == 0


@pytest.mark.parametrize("fault", ["signal", "kill", "stop"])
def test_a_waiter_that_is_gone_does_not_keep_its_turn(cluster, fault):
    cluster.start(3, ("-o", "lock_lease=3"))
    leader = cluster.leader()
    gone, last = cluster.others(leader)
    gone.wait_level()
    last.wait_level()
    leader.write("f", "")
    with holder(leader.path("f")):
        waiters = [enqueue(node, lambda: subprocess.Popen(["flock", node.path("f"), "true"]))
                   for node in (gone, last)]
        {"signal": waiters[0].terminate, "kill": gone.kill, "stop": gone.stop}[fault]()
        assert waiters[0].wait(PATIENCE_S) != 0
    assert waiters[1].wait(PATIENCE_S) == 0


def test_a_waiter_on_a_node_that_stops_gets_a_real_errno(nodes):
    a, b, _ = nodes
    a.write("f", "")
    with holder(a.path("f")):
        waiter = enqueue(b, lambda: subprocess.Popen(["flock", b.path("f"), "true"], text=True,
                                                     stderr=subprocess.PIPE))
        b.stop()
        said = waiter.communicate(timeout=PATIENCE_S)[1]
    assert os.strerror(errno.ENOTCONN) in said or os.strerror(errno.ECONNABORTED) in said, said


@pytest.mark.long
def test_a_waiter_outlives_its_nodes_lease_and_a_snapshot(cluster):
    cluster.start(3, ("-o", "lock_lease=3,snapshot=20"))
    leader = cluster.leader()
    away, last = cluster.others(leader)
    away.wait_level()
    last.wait_level()
    leader.write("f", "")
    with holder(leader.path("f")):
        waiters = [enqueue(node, lambda: subprocess.Popen(["flock", node.path("f"), "true"]))
                   for node in (away, last)]
        away.pause()
    assert waiters[1].wait(PATIENCE_S) == 0
    for i in range(200):
        leader.write("k", str(i))
    away.resume()
    assert waiters[0].wait(PATIENCE_S) == 0


@pytest.mark.long
def test_threads_share_an_owner_but_not_their_refusals(nodes):
    a, b, _ = nodes
    errors = collections.Counter()

    def lock_own_range(start):
        for _ in range(100):
            try:
                fcntl.lockf(mine, fcntl.LOCK_EX | fcntl.LOCK_NB, 1, start)
                fcntl.lockf(mine, fcntl.LOCK_UN, *((1, start) if start == 2 else ()))
            except OSError as e:
                errors[start, e.errno] += 1

    with opened(a.path("f")) as mine, opened(b.path("f")) as other:
        fcntl.lockf(other, fcntl.LOCK_EX, 1, 0)
        threads = [threading.Thread(target=lock_own_range, args=(start,)) for start in (0, 2, 4)]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        assert errors == {(0, errno.EAGAIN): 100}
        fcntl.lockf(other, fcntl.LOCK_EX | fcntl.LOCK_NB)


@pytest.mark.parametrize("name", ["f", ".status"])
def test_a_wait_times_out_and_can_be_killed(nodes, name):
    node = nodes[0]
    node.write("f", "")
    with opened(node.path(name), os.O_RDONLY) as fd:
        fcntl.flock(fd, fcntl.LOCK_EX)
        command = ["flock", node.path(name), "true"]
        assert subprocess.run(["flock", "-w", "0.2", *command[1:]], timeout=PATIENCE_S).returncode == 1
        killed = subprocess.run(["timeout", "--foreground", "-sKILL", "0.2", *command], timeout=PATIENCE_S)
        assert killed.returncode == 128 + signal.SIGKILL
    assert subprocess.run(command, timeout=PATIENCE_S).returncode == 0


@pytest.mark.long
@pytest.mark.parametrize("consistency", ["linearizable", "local"])
def test_a_counter_in_a_shared_mapping_loses_nothing(cluster, consistency):
    cluster.start(3, ("-o", f"consistency={consistency}"))
    first = cluster.nodes[0]
    for how in "flock", "lockf", "close":
        for lock in "data", "lock":
            first.write("data", "\0")
            first.write("lock", "")
            cluster.wait_equal()
            for worker in [python(MAPPED, node.path("data"), node.path(lock), how, 15)
                           for node in cluster.nodes]:
                finish(worker)
            cluster.wait_equal()
            assert ord(first.read("data")) == 45, (how, lock)


@pytest.mark.parametrize("cause", ["unlock", *(pytest.param(cause, marks=pytest.mark.long)
                                               for cause in ("open", "restart", "client"))])
def test_a_dirty_mapping_is_not_committed_page_by_page(fleet, cause):
    """The kernel does so when it drops the pages (src/fuse/pages/flusher.h)."""
    pages = 4096
    member = fleet.add()
    fleet.start_all(["-o", "timeout=30"])
    key = fleet.volume("v", "rw")
    node = fleet.client(key, options=["-o", "timeout=30"]) if cause == "client" else member
    prefix = "v/" if node is member else ""
    content = b"".join(b"%04d" % page * 1024 for page in range(pages))
    for name in "data", "lock":
        node.write(prefix + name, "")
    with opened(node.path(prefix + "data")) as fd, opened(node.path(prefix + "lock")) as lock:
        os.ftruncate(fd, len(content))
        fcntl.flock(lock, fcntl.LOCK_EX)
        with mmap.mmap(fd, 0) as mapping:
            mapping[:] = content
            before = applied(member)
            if cause == "open":
                launder(node.path(prefix + "data"))
            with ThreadPoolExecutor(1) as pool:
                unlocked = pool.submit(fcntl.flock, lock, fcntl.LOCK_UN)
                if cause == "restart":
                    restart(node)
                unlocked.result()
            assert applied(member) - before < pages // 4  # about 50, unless the child lacks a processor
            with open(member.path(".raft/local/v/data"), "rb") as f:  # which has pages of its own
                assert f.read() == content


@pytest.mark.parametrize("subdir", [True, False])
def test_only_one_node_at_a_time_can_open_lmdb(nodes, subdir):
    a, b, _ = nodes

    def start(node):
        process = python(LMDB, node.path("db"), subdir, stdin=subprocess.PIPE)
        return process, process.stdout.readline().strip()

    count = 0
    for here, elsewhere in (a, b), (b, a), (a, b):
        users = [start(here), start(here)]
        assert [said for _, said in users] == [str(count + 1), str(count + 2)]
        count += 2
        refused, said = start(elsewhere)
        assert os.strerror(errno.EAGAIN) in said
        finish(refused)
        for process, _ in users:
            release(process)
            finish(process)
