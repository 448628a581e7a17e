# SPDX-License-Identifier: MIT
"""A holder that has lost its lock changes nothing, and blocks no other process."""
import contextlib
import errno
import fcntl
import glob
import os
import signal
import struct
import subprocess
import sys

import pytest

from cluster import PATIENCE_S, until_done
from commands import CTL, ctl_json
from locking import holder, opened, release, wait_free
from restarts import restart
from waiting import eventually

LEASE = ("-o", "lock_lease=3")

# Maps `data`, dirties it under the lock, and later writes it back in the way that it is told.
DIRTY = """
import fcntl, mmap, os, sys
data = os.open(sys.argv[1], os.O_RDWR)
pages = mmap.mmap(data, 0)
lock = os.open(sys.argv[2], os.O_RDWR)
fcntl.flock(lock, fcntl.LOCK_EX)
pages[:5] = b"stale"
print("ready", flush=True)
sys.stdin.readline()
pages[:5] = b"STALE"
if sys.argv[3] == "exit":
    os._exit(0)
os.close(lock)
try:
    pages.flush()
except OSError as e:
    print(e.errno)
"""

INNOCENT = """
import mmap, os, sys
pages = mmap.mmap(os.open(sys.argv[1], os.O_RDWR), 0)
pages[:1] = b"x"
pages.flush()
print("ready", flush=True)
sys.stdin.readline()
pages[:5] = b"sound"
pages.flush()
"""

# Only a mapping keeps its lock open (Python's mmap module would keep a descriptor too). Prints the
# errno of a write while it is mapped, and of one afterwards. An orphan has only inherited it.
MAPPED = """
import ctypes, fcntl, mmap, os, sys
libc = ctypes.CDLL(None)
libc.mmap.restype = ctypes.c_void_p
lock = os.open(sys.argv[1], os.O_RDONLY)
if sys.argv[3] != "unlocked":
    fcntl.flock(lock, fcntl.LOCK_EX)
address = libc.mmap(None, 1, mmap.PROT_READ, mmap.MAP_PRIVATE, lock, 0)
os.close(lock)
if sys.argv[3] == "orphan" and os.fork():
    os._exit(0)
def append(text):
    try:
        with open(sys.argv[2], "a") as f:
            f.write(text)
        return 0
    except OSError as e:
        return e.errno
print("ready", flush=True)
sys.stdin.readline()
first = append("mapped\\n")
libc.munmap(ctypes.c_void_p(address), 1)
print(first, append("unmapped\\n"))
"""


class Jobs(contextlib.ExitStack):
    """Processes on one node, each of which says "ready" and then waits for a line."""

    def __init__(self, node):
        super().__init__()
        self.node = node

    def start(self, *argv):
        job = subprocess.Popen(argv, cwd=self.node.mount, text=True, start_new_session=True,
                               stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE)
        self.callback(self.kill, job)
        assert job.stdout.readline() == "ready\n"
        return job

    def locked(self, lock, script, shell="sh"):
        return self.start("flock", lock, shell, "-c", f"echo ready; read line; {script}")

    @staticmethod
    def kill(job):
        if not job.stdout.closed:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(job.pid, signal.SIGKILL)
            job.communicate()


def finish(job):
    out, err = job.communicate("\n", PATIENCE_S)
    return job.returncode, out, err


@pytest.fixture(params=["partition", "pause"])
def scene(request, cluster):
    """A node that is to lose its locks, another one, and the function that makes it so."""
    cluster.add_namespaces(3)
    cluster.start_all(LEASE)
    lost = cluster.others(cluster.leader())[0]
    other = cluster.others(lost)[0]
    lost.wait_level()

    def lose(keys=()):
        cluster.cut(lost) if request.param == "partition" else lost.pause()
        for lock in until_done(lambda: ctl_json(other.mount, "locks")):
            with opened(other.mount + lock["path"]) as fd:
                wait_free(fd, fcntl.flock if lock["kind"] == "flock" else fcntl.lockf)
        for key in keys:
            other.write(key, "newer\n")
        cluster.mend(lost) if request.param == "partition" else lost.resume()
        cluster.wait_whole()
        until_done(lambda: lost.write("unrelated", "this process has lost nothing"))
    return lost, other, lose


@pytest.mark.real_deadlines
def test_a_job_that_has_lost_its_lock_changes_nothing(scene):
    lost, other, lose = scene
    scripts = {
        "slow": "(sleep 1.2; echo stale) > slow",  # later than a truncation is deferred
        "emptied": ": > emptied",
        "appended": "echo stale >> appended",
        "read-write": "echo stale 1<> read-write",
        "truncated": "truncate -s 0 truncated",
        "renamed": "mv renamed elsewhere",
        "removed": "rm removed",
        "created": "touch new-file",
        "child": "sh -c 'sh -c \"echo stale > child\"'",
    }
    keys = [*scripts, "closed", "other.lock", "itself", "itself-slow", "itself-same-mode"]
    for key in keys:
        other.write(key, "older\n")
    with Jobs(lost) as jobs:
        started = [jobs.locked(f"{key}.lock", script) for key, script in scripts.items()]
        started += [
            jobs.start("flock", "-o", "closed.lock", "sh", "-c",
                       "echo ready; read line; echo stale > closed || flock other.lock rm closed"),
            jobs.locked("itself", "echo stale > itself"),
            jobs.locked("itself-slow", "(sleep 1.2; echo stale) > itself-slow"),
            jobs.start("bash", "-c", "exec 9<> itself-same-mode; flock 9; echo ready; read line;"
                       "echo stale 1<> itself-same-mode")]
        lose(keys)
        names = sorted(os.listdir(other.mount))
        for job in started:
            release(job)
        for job in started:
            status, _, err = finish(job)
            assert status != 0, (job.args, err)
    assert sorted(os.listdir(other.mount)) == names
    assert {key: other.read(key) for key in keys} == dict.fromkeys(keys, "newer\n")


@pytest.mark.long
def test_the_next_job_on_that_node_works_while_the_old_one_lives(scene):
    lost, other, lose = scene
    with Jobs(lost) as jobs:
        old = jobs.locked("lock", "echo stale > data")
        again = jobs.start("bash", "-c", "exec 9> mine; flock 9; echo ready; read line;"
                           "echo stale > data && exit 1;"
                           "exec 9> mine; flock 9 && echo again > reacquired")
        lose(["data"])
        new = jobs.locked("lock", "echo child > data && sh -c 'echo grandchild >> data'")
        assert finish(old)[0] != 0, "a sound descriptor of the same file must not excuse it"
        assert finish(again)[0] == 0
        assert other.read("data") == "newer\n"
        assert finish(new) == (0, "", "")
    assert other.read("data") == "child\ngrandchild\n"
    assert other.read("reacquired") == "again\n"


@pytest.mark.long
def test_the_next_job_works_before_the_old_one_has_ended(scene):
    lost, other, lose = scene
    with Jobs(lost) as jobs, opened(other.path("lock"), os.O_RDONLY | os.O_CREAT):
        jobs.locked("lock", "true")
        lose()
        lost.write("data", "the same inode on another mount is another descriptor")
        for shell in "sh", "bash":
            job = jobs.locked("lock", f"exec 8<&3; echo {shell} > data; /bin/echo child >> data", shell)
            assert finish(job) == (0, "", "")
            assert other.read("data") == f"{shell}\nchild\n"


@pytest.mark.long
def test_mapped_pages_of_a_lost_lock_are_never_written(scene):
    lost, other, lose = scene
    cases = [(f"{where}-{end}", where, end) for where in ("own", "other") for end in ("exit", "msync")]
    keys = [key for key, _, _ in cases]
    for key in *keys, *(f"{key}.lock" for key in keys), "innocent":
        other.write(key, "older\n")
    with Jobs(lost) as jobs:
        started = [jobs.start(sys.executable, "-c", DIRTY, key,
                              key if where == "own" else f"{key}.lock", end)
                   for key, where, end in cases]
        innocent = jobs.start(sys.executable, "-c", INNOCENT, "innocent")
        lose(keys)
        for job, (_, _, end) in zip(started, cases):
            status, out, err = finish(job)
            failed = out == f"{errno.EIO}\n" or f"[Errno {errno.EIO}]" in err
            assert failed if end == "msync" else status == 0, (job.args[3:], out, err)
        assert finish(innocent) == (0, "", "")
    for node in lost, other:
        assert {key: node.read(key) for key in keys} == dict.fromkeys(keys, "newer\n")
    assert other.read("innocent") == "sound\n"


@pytest.mark.long
def test_a_child_without_the_descriptor_is_free_once_it_has_the_lock(scene):
    lost, other, lose = scene
    with Jobs(lost) as jobs:
        job = jobs.start("flock", "-o", "lock", "sh", "-c", "echo ready; read line;"
                         "echo stale > data || flock lock sh -c 'echo fresh >> data'")
        lose(["data"])
        assert finish(job)[0] == 0
    assert other.read("data") == "newer\nfresh\n"


def start_mapped(jobs):
    """The last one has no lock, but looks like an heir of the first one's mapping."""
    node = jobs.node
    for key in "holder.lock", "orphan.lock":
        node.write(key, "x")
    cases = [("holder.lock", "holder"), ("orphan.lock", "orphan"), ("holder.lock", "unlocked")]
    started = [jobs.start(sys.executable, "-c", MAPPED, node.path(lock), node.path(how), how)
               for lock, how in cases]
    assert started[1].wait(PATIENCE_S) == 0
    return started


def check_mapped(node, started):
    assert [finish(job)[1] for job in reversed(started)] == [f"{errno.EIO} 0\n"] * 3
    assert node.read("holder") == node.read("orphan") == "unmapped\n"


@pytest.mark.long
@pytest.mark.parametrize("scene", ["pause"], indirect=True)
def test_a_lock_that_only_a_mapping_keeps_open(scene):
    lost, other, lose = scene
    with Jobs(lost) as jobs:
        started = start_mapped(jobs)
        lose()
        check_mapped(other, started)


@pytest.mark.parametrize("ends", [["kill"], ["stop"], ["kill", "stop"], ["in-place", "kill", "in-place"]],
                         ids="-".join)
def test_a_job_that_outlives_its_daemon_changes_nothing(cluster, ends):
    cluster.start(1)
    node = cluster.nodes[0]
    node.wait_level()
    wait = f"echo ready; read line; cd {node.mount} || exit 0;"
    lockf = "import fcntl, os, sys; fcntl.lockf(9, fcntl.LOCK_EX); os.system(sys.argv[1]) and exit(1)"
    with Jobs(node) as jobs:
        stale = [
            jobs.start("flock", "a", "sh", "-c", wait + "echo stale > data"),
            jobs.start("flock", "-o", "b", "sh", "-c", wait + "rm data || mkdir new || : > data"),
            jobs.start("flock", "c", "sh", "-c", wait + "echo stale > c"),
            jobs.start("flock", "d", "sh", "-c", wait + f"{CTL} put data stale"),
            jobs.start("sh", "-c", 'exec "$@" 9<> e', "-", sys.executable, "-c", lockf,
                       wait + "echo stale >> data")]
        orphan = jobs.start("flock", "f", "sh", "-c", f"exec 8<&0; ({wait} rm data; echo $?) <&8 &")
        assert orphan.wait(PATIENCE_S) == 0
        sound = [
            jobs.start("sh", "-c", "exec 9>> a;" + wait + "echo 1 > bystander"),
            jobs.start("sh", "-c", "exec 9< a;" + wait + "(echo stale > data) && exit 1;"
                       "exec 9<&-; echo 1 > lookalike"),
            jobs.start("sh", "-c", "exec 9> g; flock 9; flock -u 9;" + wait + "echo 1 > released"),
            jobs.start("bash", "-c", "exec 9> h; flock 9;" + wait + "echo stale > data && exit 1;"
                       "exec 9> h; flock 9 && echo 1 > reopened"),
            jobs.start("flock", "j", "sh", "-c", wait + f"{CTL} get data"),
            jobs.start("flock", "-o", "i", "sh", "-c", wait + "flock i sh -c 'echo 1 > child'")]
        mapped = start_mapped(jobs)
        for end in ends:
            if end == "in-place":
                node.process.send_signal(signal.SIGUSR2)
                node.wait("the restart", lambda s: s["restarts"] == "1")
                continue
            getattr(node, end)()
            node.restart()
            node.wait_quorum(1)
        for key in "data", "c":
            node.write(key, "newer\n")
        node.hear("lost a lock when the previous daemon exited")
        assert finish(jobs.locked("a", "echo 1 > next")) == (0, "", "")
        for job in sound:
            assert finish(job)[0] == 0, job.args
        check_mapped(node, mapped)
        for job in stale:
            assert finish(job)[0] != 0, job.args
        assert finish(orphan)[1] == "1\n"
    assert node.read("data") == node.read("c") == "newer\n" and not os.path.exists(node.path("new"))
    for key in "bystander", "lookalike", "released", "reopened", "child", "next":
        assert node.read(key) == "1\n"

    def has_noticed(_):
        node.write("data", "changes make it look for holders")
        return any("lock holders are gone" in line for line in node.lines)
    node.wait("the end of fencing", has_noticed)


@pytest.mark.long
@pytest.mark.parametrize("scene", ["pause"], indirect=True)
def test_a_job_that_lost_its_lock_stays_fenced_on_a_replaced_node(scene, cluster):
    lost, other, lose = scene
    with Jobs(lost) as jobs:
        job = jobs.locked("lock", f"echo stale > {lost.path('data')}")
        lose(["data"])
        lost.kill()
        os.rename(lost.data, f"{lost.data}.old")
        lost.start(join=other.address, options=LEASE)
        until_done(lambda: lost.write("unrelated", "the new node serves"))
        status, _, err = finish(job)
        assert status != 0 and "Input/output error" in err
    assert other.read("data") == "newer\n"


def test_a_node_that_stops_without_holders_leaves_no_record(cluster):
    cluster.start(1)
    node = cluster.nodes[0]
    node.write("lock", "")
    with holder(node.path("lock"), "lockf"):
        record, = glob.glob(f"/dev/shm/raftfs-locks.{os.stat(node.mount).st_dev}.*")
        assert os.stat(record).st_mode & 0o777 == 0o600
    node.stop()
    assert not os.path.exists(record)


# Holds no lock any more, after a restart in place too.
UNLOCKED = """
import fcntl, os, sys
fd = os.open("ranges", os.O_RDWR | os.O_CREAT)
fcntl.lockf(fd, fcntl.LOCK_EX, 20, 0)
fcntl.lockf(fd, fcntl.LOCK_UN, 10, 0)
print("ready", flush=True)
sys.stdin.readline()
fcntl.lockf(fd, fcntl.LOCK_UN, int(sys.argv[1]), 10)
print("unlocked", flush=True)
sys.stdin.readline()
os.write(fd, b"x")
"""

OPENED_BY_THREAD = """
import os, sys, threading, time
thread = threading.Thread(target=os.open, args=("lock", os.O_RDONLY))
thread.start()
thread.join()
while len(os.listdir("/proc/self/task")) > 1:
    time.sleep(0.01)
print("ready", flush=True)
sys.stdin.readline()
os.mkdir("innocent")
"""


def is_recorded(node, key):
    """As locked, doubted or lost (src/fuse/fence/lock_record.h)."""
    file = os.stat(node.path(key))
    record, = glob.glob(f"/dev/shm/raftfs-locks.{file.st_dev}.*")
    with open(record, "rb") as f:
        return any(ino == file.st_ino for _, ino, _, _ in struct.iter_unpack("QQIi", f.read()))


@pytest.mark.long
@pytest.mark.parametrize("scene", ["pause"], indirect=True)
@pytest.mark.parametrize("last_bytes", [10, 9])
def test_only_former_lock_holders_are_fenced(scene, last_bytes):
    lost, _, lose = scene
    with Jobs(lost) as jobs:
        jobs.locked("lock", "true")
        unlocked = jobs.start(sys.executable, "-c", UNLOCKED, str(last_bytes))
        restart(lost)
        release(unlocked)
        assert unlocked.stdout.readline() == "unlocked\n"
        eventually("the end of the restart's doubt", lambda: is_recorded(lost, "ranges") == (last_bytes < 10))
        lose()
        assert finish(jobs.start(sys.executable, "-c", OPENED_BY_THREAD)) == (0, "", "")
        status, _, error = finish(unlocked)
        assert (status, "Input/output error" in error) == ((0, False) if last_bytes == 10 else (1, True))


@pytest.mark.long
def test_a_lock_taken_in_the_local_tree_is_fenced_too(scene):
    """There /proc shows another inode number than the kernel's requests have."""
    lost, other, lose = scene
    other.write("local.lock", "")
    assert lost.read("local.lock") == ""
    with Jobs(lost) as jobs:
        job = jobs.start("bash", "-c", "exec 9< .raft/local/local.lock; flock 9; echo ready; read line;"
                         "echo stale > data")
        lose(["data"])
        assert finish(job)[0] != 0
    assert other.read("data") == "newer\n"
