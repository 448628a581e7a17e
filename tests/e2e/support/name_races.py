# SPDX-License-Identifier: MIT
"""name_races.py - programs on several nodes that change the same names (lingering.Program).

Each loop is a function that such a program gets. Any error that it does not expect ends it, and
is then the program's result.
"""
import contextlib
import glob
import os
import signal
from collections.abc import Callable, Iterator, Sequence
from typing import Any

from cluster import PATIENCE_S, Cluster, Node
from commands import ctl_ok
from inotify import children
from lingering import Program
from restarts import proc_text
from transactions import commit
from waiting import eventually

LOOPS = """
import contextlib, random, threading, time
from inotify import exchange

def take(jobs, source, target):
    '''As the readers of a Maildir do. Returns the jobs that it has got.'''
    taken = []
    for job in range(jobs):
        path.exists(target % job)  # the kernel asks twice about a name that it knows
        time.sleep(random.random() ** 2 / 200)
        with contextlib.suppress(FileNotFoundError):
            rename(source % job, target % job)
            taken.append(job)
    return taken

def take_watched(jobs):
    '''From new to cur, while other threads look for the same job.'''
    taken, job, new = [], 0, open('new', O_RDONLY)
    def watch():
        while job < jobs - 1:
            access(str(job), F_OK, dir_fd=new)
    for _ in range(6):
        threading.Thread(target=watch, daemon=True).start()
    nice(15)  # this thread alone, so that the others get between its two lookups
    for job in range(jobs):
        time.sleep(random.random() ** 2 / 200)
        with contextlib.suppress(FileNotFoundError):
            rename('new/%d' % job, 'cur/%d' % job)
            taken.append(job)
    return taken

def count(times, lock, unlock):
    '''As git does, it trusts what it has read before if stat shows the same file.'''
    seen = value = None
    while times:
        try:
            lock('lock')
        except FileExistsError:
            time.sleep(random.random() / 100)
            stat('value')
            continue
        if stat('value').st_ino != seen:
            value = int(cat('value'))
        value += 1
        fd = open('next', O_WRONLY | O_CREAT | O_TRUNC)
        write(fd, b'%d' % value)
        seen = fstat(fd).st_ino
        close(fd)
        rename('next', 'value')
        unlock('lock')
        times -= 1

def churn():
    '''Until the next line arrives.'''
    while not select.select([0], [], [], 0.002)[0]:
        close(open('shared', O_WRONLY | O_CREAT | O_APPEND))
        close(open(own := 'tmp%d' % getpid(), O_RDWR | O_CREAT | O_EXCL))
        listdir()
        unlink(own)
        with contextlib.suppress(FileNotFoundError):
            unlink('shared')
"""
DEFINE = f"exec({LOOPS!r})"

# Each with what releases it.
LOCKS = {"excl": "lambda name: close(open(name, O_RDWR | O_CREAT | O_EXCL)), unlink",
         "mkdir": "mkdir, rmdir",
         "link": "lambda name: link('holder', name), unlink",
         "symlink": "lambda name: symlink('holder', name), unlink"}

Start = Callable[[str, str], Program]


@contextlib.contextmanager
def unseeing_pair(cluster: Cluster, mode: str, bystanders: int = 0) -> Iterator[tuple[Node, Node]]:
    """The second node has its own PID namespace, so its callers have no thread ID. `v` is a volume."""
    options = ["-o", f"timeout={PATIENCE_S}" + ",consistency=local" * (mode == "local")]
    there, here = cluster.add(), cluster.add()
    there.start(options=options)
    here.start_argv = ["unshare", "--pid", "--fork", "--kill-child", *here.argv(there.address, options)]
    here.restart()
    (daemon,) = children(here.process.pid)
    try:
        for _ in range(bystanders):
            cluster.add().start(there.address, options)
        cluster.wait_whole()
        there.wait_level()
        ctl_ok(there, "volume", "create", "v", f"--cached={mode == 'cached'}")
        cluster.wait_equal()
        yield there, here
    finally:
        os.kill(daemon, signal.SIGTERM)
        here.reap()


@contextlib.contextmanager
def paused_in_namespace(node: Node) -> Iterator[None]:
    """Of unseeing_pair(), whose process is unshare(1). A thread in state D stops as it wakes up."""
    (daemon,) = children(node.process.pid)

    def states() -> set[str]:
        stats = (proc_text(path) for path in glob.glob(f"/proc/{daemon}/task/*/stat"))
        return {stat.rpartition(")")[2].split()[0] for stat in stats if stat}

    os.kill(daemon, signal.SIGSTOP)
    try:
        eventually("its stop", states, lambda found: found in ({"T"}, {"T", "D"}))
        yield
    finally:
        os.kill(daemon, signal.SIGCONT)


def race(start: Start, directories: Sequence[str], line: str) -> list[Any]:
    programs = [start(directory, DEFINE) for directory in directories]
    for program in programs:
        program.start(line)
    return [program.result() for program in programs]


def check_jobs(start: Start, directories: Sequence[str], jobs: int, source: str, target: str) -> None:
    results = race(start, directories, f"take({jobs}, {source!r}, {target!r})")
    assert all(isinstance(taken, list) for taken in results), results
    assert sorted(job for taken in results for job in taken) == list(range(jobs))


def check_counter(start: Start, nodes: Sequence[Node], key: str, lock: str, times: int) -> None:
    commit(nodes[0].mount, f"put {key}/value 0", f"put {key}/holder x")
    results = race(start, [node.path(key) for node in nodes], f"count({times}, {LOCKS[lock]})")
    assert results == [None] * len(nodes)
    assert nodes[0].read(f"{key}/value") == str(times * len(nodes))


@contextlib.contextmanager
def temporary_files(start: Start, directories: Sequence[str]) -> Iterator[None]:
    """They come and go meanwhile, and none of their calls may fail."""
    programs = [start(directory, DEFINE) for directory in directories]
    for program in programs:
        program.start("churn()")
    yield
    for program in programs:
        assert program("pass") is None
    assert not [name for name in os.listdir(directories[0]) if name.startswith("tmp")]
