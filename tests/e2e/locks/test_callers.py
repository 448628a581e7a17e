# SPDX-License-Identifier: MIT
"""The daemon tells processes apart, at a cost that does not grow with what they have open."""
import errno
import fcntl
import itertools
import os
import re
import resource
import signal
import subprocess
import sys
import threading

import pytest

from cluster import PATIENCE_S, STRETCH, readable, until_done
from locking import opened, release, wait_free

FEW, MANY = 200, 2000
pytestmark = pytest.mark.common_paths

# Evaluates each line that it is sent, and prints the result or the errno. The first argument is
# the number of its idle descriptors and mappings.
WORKER = """
import fcntl, mmap, os, resource, sys
from os import *
resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
idle = [(open("/dev/null", O_RDONLY), mmap.mmap(-1, 1)) for _ in range(int(sys.argv[1]))]
def append(path):
    fd = open(path, O_WRONLY | O_APPEND)
    try:
        return write(fd, b".")
    finally:
        close(fd)
def cat(path):
    fd = open(path, O_RDONLY)
    try:
        return read(fd, 100).decode()
    finally:
        close(fd)
for line in sys.stdin:
    try:
        print(eval(line), flush=True)
    except OSError as e:
        print("errno", e.errno, flush=True)
"""
FENCED = f"errno {errno.EIO}"


class Worker:
    def __init__(self, node, idle):
        self.process = subprocess.Popen([sys.executable, "-S", "-c", WORKER, str(idle)], cwd=node.mount,
                                        text=True, stdin=subprocess.PIPE, stdout=subprocess.PIPE)

    def send(self, expression):
        self.process.stdin.write(expression + "\n")
        self.process.stdin.flush()

    def result(self):
        return self.process.stdout.readline().rstrip("\n")

    def __call__(self, expression):
        self.send(expression)
        return self.result()


@pytest.fixture
def worker(cluster):
    started = []

    def start(node, idle=0):
        started.append(Worker(node, idle))
        assert started[-1]("1") == "1"
        return started[-1]
    yield start
    for one in started:
        one.process.kill()
        one.process.communicate()


@pytest.fixture
def node(cluster):
    cluster.start(1)
    cluster.nodes[0].wait_level()
    return cluster.nodes[0]


def trace_calls(node, names, action):
    """The daemon's system calls while the action runs."""
    log = f"{node.data}.strace"
    with subprocess.Popen(["strace", "-fyo", log, "-e", f"trace={names}",
                           "-p", str(node.process.pid)], stderr=subprocess.PIPE, text=True) as strace:
        try:
            assert "attached" in strace.stderr.readline()
            action()
        finally:
            strace.send_signal(signal.SIGINT)
            strace.communicate(timeout=PATIENCE_S)
    with open(log, errors="replace") as f:
        return f.readlines()


def count_calls(node, names, pattern, action):
    """Of those, the ones on files that match."""
    return sum(bool(re.search(pattern, line)) for line in trace_calls(node, names, action))


def cost(node, action):
    return count_calls(node, "statx,openat,read,getdents64", r"/proc/\d+/(fd/|fdinfo|maps)", action)


def check_costs(few, many):
    """The allowance is for calls that, on a loaded machine, have come too late to need a search."""
    assert many <= 2 * few + MANY // 2, f"{FEW} descriptors and mappings cost {few}, {MANY} cost {many}"


def repeat(one, expression, expected):
    for _ in range(3):
        assert one(expression) == expected


# ---- Fencing ----------------------------------------------------------------------------------------

@pytest.fixture
def lose(cluster, monkeypatch):
    """A node, and a function that makes it lose its locks. One of those must be on `lock`."""
    monkeypatch.setenv(STRETCH, "1000")  # what was found of a process outlasts the test
    cluster.start(3, ("-o", "lock_lease=3"))
    other = cluster.leader()
    lost = cluster.others(other)[0]
    for key in "lock", "data":
        other.write(key, "")

    def pause(resume=lost.resume):
        lost.pause()
        with opened(other.path("lock")) as fd:
            wait_free(fd)
        resume()
        cluster.wait_whole()
        until_done(lambda: lost.write("unrelated", "this process has lost nothing"))
    return lost, pause


def count_searches(node, one, action):
    """Of its mappings, and of a descriptor that is neither among its lowest nor among its highest."""
    pattern = rf'/proc/{one.process.pid}/(maps|fd/{MANY // 2})"'
    return count_calls(node, "statx,openat", pattern, action)


@pytest.mark.long
def test_a_process_is_searched_for_lost_locks_once(lose, worker):
    node, pause = lose
    bystanders = [worker(node, idle) for idle in (FEW, MANY)]
    holders = [worker(node, idle) for idle in (FEW, MANY)]
    for one in holders:
        assert one("fcntl.flock(fd := open('lock', O_RDWR), fcntl.LOCK_SH)") == "None"
    pause()
    for pair, expected in (bystanders, "1"), (holders, FENCED):
        for one in pair:
            assert one("append('data')") == expected
            assert count_searches(node, one, lambda: repeat(one, "append('data')", expected)) == 0

    # What was found of a process does not outlast the facts.
    moves, reopens = holders
    assert moves("dup2(fd, fd + 50), close(fd)") != FENCED and moves("append('data')") == FENCED
    assert moves("close(fd + 50) or append('data')") == "1"
    assert reopens("(new := open('lock', O_RDWR)) and append('data')") == FENCED
    assert reopens("dup2(new, fd) and append('data')") == "1"
    late = bystanders[0]
    assert late("fcntl.flock(open('lock', O_RDWR), fcntl.LOCK_EX) or append('data')") == "1"
    pause()
    assert late("append('data')") == FENCED
    assert bystanders[1]("append('data')") == "1"


@pytest.mark.long
def test_a_strangers_pages_and_children_cost_no_further_search(lose, worker):
    """Also while children of the holder close the lost descriptor."""
    node, pause = lose
    node.write("mapped", "x")
    holder, mapper, parent = worker(node), worker(node, MANY), worker(node, MANY)
    assert holder("fcntl.flock(open('lock', O_RDWR), fcntl.LOCK_EX)") == "None"
    assert mapper("(pages := mmap.mmap(open('mapped', O_RDWR), 0))[0]") == str(ord("x"))
    assert parent("fork() and wait()") == "0"  # its child answers from now on
    pause()

    def change():
        assert holder("waitpid(fork() or _exit(0), 0)[1]") == "0"
        assert mapper("pages.seek(0) or pages.write(b'y') and pages.flush()") == "None"
        assert parent("append('data')") == "1"
    change()
    assert count_searches(node, mapper, change) == 0
    assert count_calls(node, "statx,openat", f"/proc/{parent.process.pid}/(maps|fd)", change) == 0


def count_scan(node, pause, worker, pool):
    """
    The calls about a holder and its children between its loss and the search of a stranger, whose
    write has waited for them. That search is the first to read the stranger's start time.
    """
    holder, stranger = worker(node), worker(node)
    resource.prlimit(holder.process.pid, resource.RLIMIT_NOFILE, (17 * pool, 17 * pool))
    holder("(ends := pipe()), chdir('/')")
    spawn = "posix_spawn('/bin/cat', ['cat'], {}, file_actions=[(POSIX_SPAWN_DUP2, ends[0], 0)])"
    children = holder(f"[{spawn} for _ in range({pool})]")
    ids = {str(holder.process.pid), *re.findall(r"\d+", children)}
    assert len(ids) == pool + 1
    assert holder(f"len([open({node.path('lock')!r}, O_RDWR) for _ in range({pool - 1})])") == str(pool - 1)
    assert holder(f"len([dup(0) for _ in range({15 * pool})])") == str(15 * pool)
    assert holder(f"fcntl.flock(open({node.path('lock')!r}, O_RDWR), fcntl.LOCK_EX)") == "None"

    calls = []

    def resume_and_write():
        stranger.send("append('data')")
        node.resume()
        assert stranger.result() == "1"
    names = "%file,%desc,kcmp,tgkill,getsid,getpgid"
    pause(lambda: calls.extend(trace_calls(node, names, resume_and_write)))
    assert holder(f"append({node.path('data')!r})") == FENCED
    holder.process.kill()
    holder.process.wait()
    node.wait("its health", lambda status: "fenced" not in status["health"])
    scan = itertools.takewhile(lambda line: f'/proc/{stranger.process.pid}/stat"' not in line, calls)
    about = (re.search(r"(?:/proc/|(?:kcmp|tgkill|getsid|getpgid)\()(\d+)", line) for line in scan)
    return sum(bool(found and found[1] in ids) for found in about)


@pytest.mark.long
def test_the_scan_after_a_loss_costs_what_is_open(lose, worker):
    """The holder has a pool of descriptors of its file, 15 times as many others, and as many children."""
    small, large = (count_scan(*lose, worker, pool) for pool in (100, 1000))
    print(f"system calls: {small} and {large}")
    assert 16000 < large <= min(20 * 16000 + 100 * 1001, 15 * small)


# Executes another program with dirty pages, once it is sent a line. Its child appends when it is
# sent a second one. They share a pipe, and with PYTHONUNBUFFERED print() writes a line in two parts.
STUCK = """
import mmap, os, sys
fd = os.open(sys.argv[1], os.O_RDWR)
if os.fork() == 0:
    os.close(fd)
    os.write(1, b"ready\\n")
    os.read(int(sys.argv[3]), 1)
    print(os.write(os.open(sys.argv[2], os.O_WRONLY | os.O_APPEND), b"."), flush=True)
    os._exit(0)
os.open(sys.argv[4], os.O_RDWR)
pages = mmap.mmap(fd, 0)
pages[0] = 1
for number in range(3, 20):  # so that it sends no FLUSH first
    if os.path.exists(f"/proc/self/fd/{number}"):
        os.set_inheritable(number, True)
os.write(1, b"ready\\n")
sys.stdin.readline()
pages[0] = 2  # a late invalidation may have written it back
os.execv("/bin/true", ["true"])
"""


def is_blocked(pid):
    with open(f"/proc/{pid}/status") as f:
        return "State:\tD" in f.read()


@pytest.mark.old_kernel
def test_a_change_does_not_wait_for_a_parent_that_is_stuck_in_execve(cluster, lose, worker):
    """
    Linux 6.1 and 6.12 write its pages back under the lock that /proc needs: tests/kernels.sh.
    It has the lost file open on another mount, where the inode number is the same.
    """
    node, pause = lose
    assert worker(node)("fcntl.flock(open('lock', O_RDWR), fcntl.LOCK_EX)") == "None"
    pause()
    stalled = next(n for n in cluster.others(node) if n is not cluster.leader())
    stalled.write("mapped", "x")
    wait, go = os.pipe()
    with subprocess.Popen([sys.executable, "-S", "-c", STUCK, stalled.path("mapped"), node.path("data"),
                           str(wait), stalled.path("lock")], pass_fds=[wait], text=True,
                          stdin=subprocess.PIPE, stdout=subprocess.PIPE) as parent:
        try:
            assert [parent.stdout.readline() for _ in range(2)] == ["ready\n"] * 2
            stalled.pause()
            release(parent)
            node.wait("the execve", lambda _: is_blocked(parent.pid))
            os.write(go, b".")
            assert readable(parent.stdout), "the child waits for its parent"
            assert parent.stdout.readline() == "1\n"
        finally:
            stalled.resume()
            os.close(wait)
            os.close(go)


# ---- Holders of a rewrite's descriptor ---------------------------------------------------------------

@pytest.mark.long
@pytest.mark.real_deadlines
def test_a_call_beside_a_rewrite_or_after_a_truncation_searches_few_descriptors(node, worker):
    node.write("key", "old")
    pair = [worker(node, idle) for idle in (FEW, MANY)]
    writer = worker(node)

    def read_beside_rewrites(one):
        for _ in range(3):
            assert writer("write(fd := open('key', O_WRONLY | O_TRUNC), b'new')") == "3"
            assert one("cat('key')") == "new"  # once that has ended as idle
            assert writer("close(fd)") == "None"

    def empty(one):
        for _ in range(3):
            node.write("key", "old")
            assert one("close(open('key', O_WRONLY | O_TRUNC)) or fstat(open('key', O_PATH)).st_size") == "0"
    for action in read_beside_rewrites, empty:
        check_costs(*(cost(node, lambda: action(one)) for one in pair))


def test_a_descriptor_among_many_is_found(node, worker):
    one = worker(node, FEW)
    in_child = "__import__('subprocess').check_output(['cat', 'key'], close_fds=False, text=True)"
    node.write("key", "old")
    assert one(f"close(idle[{FEW // 2}][0]), set_inheritable(fd := open('key', O_WRONLY | O_TRUNC), True)")
    assert one(f"repr({in_child})") == "''", "a holder sees its own truncation"


REWRITER = """
import os, sys
fd = os.open("key", os.O_RDWR | os.O_TRUNC)
os.write(fd, b"one ")
print("begun", flush=True)
while not os.path.exists(sys.argv[1]):
    os.pwrite(fd, b"one ", 0)  # so that it does not end as idle
os.write(fd, b"two")
"""


@pytest.mark.parametrize("inherits", ["", "3>&-"], ids=["inherited by the writer", "the reader's alone"])
def test_another_open_of_the_file_makes_no_holder(node, inherits):
    go = f"{node.data}.go"
    node.write("key", "old")
    with open(f"{node.data}.py", "w") as f:
        f.write(REWRITER)
    result = node.shell(f"""exec 3<> key
        {sys.executable} -S {node.data}.py {go} {inherits} | {{
            read begun
            cat key &
            sleep 0.3; : > {go}; wait
        }}""")
    assert (result.stdout, result.stderr) == ("one two", "")


def test_a_holder_is_one_beside_another_open_of_the_file(node):
    node.write("key", "old")
    script = "import os; os.dup2(os.open('key', os.O_RDWR | os.O_TRUNC), 9); os.system('cat key')"
    for other in "3<> key", "":
        assert node.shell(f'exec {other}; {sys.executable} -S -c "{script}"').stdout == ""
        node.write("key", "old")


# ---- Views ------------------------------------------------------------------------------------------

def in_thread(action):
    """It has exited when this returns."""
    thread = threading.Thread(target=action)
    thread.start()
    thread.join()
    while os.path.exists(f"/proc/self/task/{thread.native_id}"):
        os.sched_yield()


@pytest.mark.parametrize("first_reader", ["process", "thread"])
def test_a_strangers_lock_leaves_a_view_whose_first_reader_has_exited(node, first_reader):
    node.write("key", "old-old-")
    with opened(node.path("key"), os.O_RDONLY) as fd:
        if first_reader == "thread":
            in_thread(lambda: os.read(fd, 4))
        else:
            subprocess.run(["dd", "bs=4", "count=1"], stdin=fd, capture_output=True, check=True)
        assert node.shell("printf new-new- > key && flock lock true").returncode == 0
        assert os.read(fd, 100) == b"old-"


@pytest.mark.parametrize("lock", [fcntl.flock, fcntl.lockf])
def test_its_own_lock_ends_a_view_whose_first_reader_has_exited(node, lock):
    node.write("key", "old-old-")
    with opened(node.path("key"), os.O_RDONLY) as fd, opened(node.path("lock")) as other:
        in_thread(lambda: os.read(fd, 4))
        assert node.shell("printf new-new- > key").returncode == 0
        lock(other, fcntl.LOCK_EX)
        assert os.read(fd, 100) == b"new-"


# ---- Mapped pages -----------------------------------------------------------------------------------

def test_an_unlock_writes_back_whatever_was_dirtied_since_the_last(cluster, worker):
    cluster.start(2)
    node, other = cluster.nodes
    for key in "lock", "data":
        node.write(key, "." * 4096)
    pair = [worker(node, idle) for idle in (FEW, MANY)]

    def change(one):
        for text in "first", "again", "third":
            assert one(f"fcntl.flock(lock, fcntl.LOCK_EX) or pages.seek(0) or pages.write(b'{text}')") == "5"
            assert node.shell("flock other true").returncode == 0  # which writes them back too
            assert one("pages.write(b'!'), fcntl.flock(lock, fcntl.LOCK_UN)") == "(1, None)"
            assert other.read("data")[:6] == f"{text}!"
            assert one("fcntl.flock(lock, fcntl.LOCK_EX) or pwrite(data, b'.' * 4096, 0)") == "4096"
            assert one("pages.write(b'?'), fcntl.flock(lock, fcntl.LOCK_UN)") == "(1, None)"
            assert other.read("data")[:7] == "......?"
    for one in pair:
        assert one("(lock := open('lock', O_RDWR)), (pages := mmap.mmap(data := open('data', O_RDWR), 0))")
    check_costs(*(cost(node, lambda: change(one)) for one in pair))


@pytest.mark.old_kernel
def test_an_unlock_leaves_the_pages_of_idle_files(node, worker):
    """Before Linux 6.6, every file that is open with O_RDWR has pages."""
    one = worker(node)
    node.write("lock", "")
    for i in range(100):
        node.write(f"db{i}", "." * 4096)
    assert one("len(files := [mmap.mmap(open(f'db{i}', O_RDWR), 0) for i in range(100)])") == "100"
    assert one("sum(pages[0] for pages in files), (lock := open('lock', O_RDWR))")

    def invalidations():
        """Each is a message to the kernel. A lock and an unlock have one reply each."""
        return count_calls(node, "writev", "/dev/fuse", lambda: repeat(
            one, "fcntl.flock(lock, fcntl.LOCK_EX) or fcntl.flock(lock, fcntl.LOCK_UN)", "None")) - 6
    counts = invalidations(), invalidations()
    print("messages for 3 unlocks, after reading 100 files and then:", counts)
    assert counts[0] >= 100 and counts[1] < 20
