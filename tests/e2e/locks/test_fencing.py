# SPDX-License-Identifier: MIT
"""A holder that has lost its lock changes nothing, and hinders nobody."""
import contextlib
import errno
import os
import signal
import subprocess
import sys

import pytest

from cluster import PATIENCE_S, until_done
from locking import opened, release, wait_free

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
        if job.poll() is None:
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

    def lose(lock, keys):
        cluster.cut(lost) if request.param == "partition" else lost.pause()
        with opened(other.path(lock)) as fd:
            wait_free(fd)
        for key in keys:
            other.write(key, "newer\n")
        cluster.mend(lost) if request.param == "partition" else lost.resume()
        cluster.wait_whole()
        until_done(lambda: lost.write("unrelated", "this process has lost nothing"))
    return lost, other, lose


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
        lose("itself", keys)
        names = sorted(os.listdir(other.mount))
        for job in started:
            release(job)
        for job in started:
            status, _, err = finish(job)
            assert status != 0, (job.args, err)
    assert sorted(os.listdir(other.mount)) == names
    assert {key: other.read(key) for key in keys} == dict.fromkeys(keys, "newer\n")


def test_the_next_job_on_that_node_works_while_the_old_one_lives(scene):
    lost, other, lose = scene
    with Jobs(lost) as jobs:
        old = jobs.locked("lock", "echo stale > data")
        again = jobs.start("bash", "-c", "exec 9> mine; flock 9; echo ready; read line;"
                           "echo stale > data && exit 1;"
                           "exec 9> mine; flock 9 && echo again > reacquired")
        lose("lock", ["data"])
        new = jobs.locked("lock", "echo child > data && sh -c 'echo grandchild >> data'")
        assert finish(old)[0] != 0, "a sound descriptor of the same file must not excuse it"
        assert finish(again)[0] == 0
        assert other.read("data") == "newer\n"
        assert finish(new) == (0, "", "")
    assert other.read("data") == "child\ngrandchild\n"
    assert other.read("reacquired") == "again\n"


def test_the_next_job_works_before_the_old_one_has_ended(scene):
    lost, other, lose = scene
    with Jobs(lost) as jobs, opened(other.path("lock"), os.O_RDONLY | os.O_CREAT):
        jobs.locked("lock", "true")
        lose("lock", [])
        lost.write("data", "the same inode on another mount is another descriptor")
        for shell in "sh", "bash":
            job = jobs.locked("lock", f"exec 8<&3; echo {shell} > data; /bin/echo child >> data", shell)
            assert finish(job) == (0, "", "")
            assert other.read("data") == f"{shell}\nchild\n"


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
        lose(keys[0], keys)
        for job, (_, _, end) in zip(started, cases):
            status, out, err = finish(job)
            failed = out == f"{errno.EIO}\n" or f"[Errno {errno.EIO}]" in err
            assert failed if end == "msync" else status == 0, (job.args[3:], out, err)
        assert finish(innocent) == (0, "", "")
    for node in lost, other:
        assert {key: node.read(key) for key in keys} == dict.fromkeys(keys, "newer\n")
    assert other.read("innocent") == "sound\n"


def test_a_child_without_the_descriptor_is_free_once_it_has_the_lock(scene):
    lost, other, lose = scene
    with Jobs(lost) as jobs:
        job = jobs.start("flock", "-o", "lock", "sh", "-c", "echo ready; read line;"
                         "echo stale > data || flock lock sh -c 'echo fresh >> data'")
        lose("lock", ["data"])
        assert finish(job)[0] == 0
    assert other.read("data") == "newer\nfresh\n"
