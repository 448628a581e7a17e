# SPDX-License-Identifier: MIT
"""No user can exhaust the daemon's memory or the kernel's queue (src/fuse/request/user_allowance.h)."""
import contextlib
import errno
import fcntl
import os
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from async_io import Aio, Burst
from cluster import PATIENCE_S, run
from costs import peak_bytes
from locking import opened
from restarts import proc_text, restart
from transactions import read_text, write_text
from waiting import eventually

MIB = 1024 * 1024
USER, OTHER = 65534, 1234
LARGE = f"put public/k {'x' * (MIB - 100)}\n"


@pytest.fixture
def node(cluster):
    node = cluster.add()
    node.environment["ASAN_OPTIONS"] = f"{os.environ.get('ASAN_OPTIONS', '')}:quarantine_size_mb=16"
    cluster.start_all(["-o", "timeout=30"])
    node.wait_level()
    assert node.shell("mkdir -m 777 public").returncode == 0
    return node


@pytest.fixture
def open_as(node):
    """open_as(uid, name) gives a descriptor that lasts until open_as.close(), or the end of the test."""
    def open_one(uid, name=".raft/txn", flags=0):
        with effective_uid(uid):
            fd = os.open(name, flags | (os.O_RDWR if name == ".raft/txn" else os.O_RDONLY), dir_fd=root)
        stack.callback(os.close, fd)
        return fd

    root = os.open(node.mount, os.O_PATH)
    with contextlib.ExitStack() as stack:
        open_one.close = stack.close
        yield open_one
    os.close(root)


@contextlib.contextmanager
def effective_uid(uid):
    os.seteuid(uid)
    try:
        yield
    finally:
        os.seteuid(0)


def write_as(uid, fd, text):
    with effective_uid(uid):
        return write_text(fd, text)


def fill(open_as, uid, count):
    """The descriptors that took a large text."""
    fds = [open_as(uid) for _ in range(count)]
    errors = [write_as(uid, fd, LARGE) for fd in fds]
    taken = errors.count(None)
    assert errors == [None] * taken + ["ENOBUFS"] * (count - taken)
    assert all(read_text(fd).startswith("error ") for fd in fds[taken:])
    return fds[:taken]


def get_large(node, open_as, uid, count):
    """The descriptors, and the errors of their writes."""
    node.write("large", "x" * (MIB - 100))
    fds = [open_as(uid) for _ in range(count)]
    return fds, [write_as(uid, fd, "get large\ncommit\n") for fd in fds]


def test_the_text_of_transactions(node, open_as):
    fds = fill(open_as, USER, 70)
    assert len(fds) == 64
    restart(node)
    assert not fill(open_as, USER, 1) and fill(open_as, OTHER, 1)
    assert write_as(USER, open_as(USER), "put public/small v\nget public/small\ncommit\n") is None
    assert write_as(USER, fds[0], "commit\n") is None
    assert len(fill(open_as, USER, 2)) == 1
    open_as.close()
    assert node.read("public/small") == "v"  # follows the RELEASEs
    assert len(fill(open_as, USER, 2)) == 2


@pytest.mark.long
def test_the_results_of_transactions(node, open_as):
    fds, errors = get_large(node, open_as, USER, 66)
    assert errors == [None] * 64 + ["ENOBUFS"] * 2
    assert "64 MiB" in read_text(fds[-1]) and read_text(fds[0]).count("x") == MIB - 99
    changing = open_as(USER)
    assert write_as(USER, changing, "put public/k v\nget large\ncommit\n") is None
    restart(node)
    with pytest.raises(OSError) as refusal:
        read_text(changing)
    assert refusal.value.errno == errno.ENOBUFS and node.read("public/k") == "v"


@pytest.mark.long
def test_many_user_ids_share_a_limit(node, open_as):
    """A user may have thousands of subordinate ids. It spares root, and users who hold little."""
    errors = [error for uid in range(100000, 100006) for error in get_large(node, open_as, uid, 43)[1]]
    assert errors == [None] * 256 + ["ENOBUFS"] * 2 and fill(open_as, 0, 1)
    assert "raftfs_" in read_text(open_as(USER, ".raft/metrics"))


def test_the_texts_of_metrics(node, open_as):
    get_large(node, open_as, USER, 63)
    with pytest.raises(OSError) as refusal:
        for _ in range(800):
            open_as(USER, ".raft/metrics")
    assert refusal.value.errno == errno.ENOBUFS
    assert "raftfs_" in read_text(open_as(OTHER, ".raft/metrics"))
    assert read_text(open_as(USER, ".leader")).startswith(node.name)


@pytest.mark.long
def test_the_copies_of_rewrites(node):
    """They hold at most 128 MiB. The margin is for a sanitizer."""
    def rewrite(name):
        fd = os.open(node.path(str(name)), os.O_WRONLY | os.O_CREAT | os.O_TRUNC)
        stack.callback(os.close, fd)
        return os.pwrite(fd, b"x", MIB - 1)

    before = peak_bytes(node)
    with contextlib.ExitStack() as stack, ThreadPoolExecutor(32) as pool:
        assert sum(pool.map(rewrite, range(900))) == 900
    assert peak_bytes(node) - before < 500 * MIB and node.read("899") == "\0" * (MIB - 1) + "x"


# ---- Asynchronous requests. Older kernels send them only with O_DIRECT. ----

EAGAIN = -errno.EAGAIN
WAITS, SLOTS = 256, 1024  # one user's


@contextlib.contextmanager
def event_reads(node, most):
    """Nothing cancels them, so they get events until they have ended."""
    burst = Burst(most, 1)
    try:
        yield burst
    finally:
        with ThreadPoolExecutor(1) as pool:
            closed = pool.submit(burst.close)
            eventually("their end", lambda: change(node) or closed.done())


def change(node):
    """Each byte of its lines ends a read. By no open(2), whose RELEASE could wait behind them."""
    fd = os.open(node.mount, os.O_PATH)
    os.symlink("x", "y" * 255, dir_fd=fd)
    os.unlink("y" * 255, dir_fd=fd)
    os.close(fd)


def submit_as(uid, burst, opcode, fd, offsets):
    with effective_uid(uid):
        for offset in offsets:
            burst.submit(opcode, fd, offset)


def assert_serves_others(node):
    """RELEASE and read-ahead need the background queue."""
    node.write("private/lock", "")
    with opened(node.path("private/lock")) as holder:
        fcntl.flock(holder, fcntl.LOCK_EX)
    assert node.shell("cd private && flock lock cp /bin/true program && ./program").returncode == 0


def is_in_call(thread, fd):
    call = proc_text(f"/proc/self/task/{thread.native_id}/syscall").split()
    return call[1:2] == [hex(fd)]


def test_asynchronous_reads_of_events(node, open_as):
    os.mkdir(node.path("private"), 0o700)  # whose events the user does not get
    with event_reads(node, 4096) as burst:
        submit_as(USER, burst, Aio.READ, open_as(USER, ".raft/events", os.O_DIRECT), [0] * 4096)
        assert burst.reap(4096 - WAITS, PATIENCE_S) == [EAGAIN] * (4096 - WAITS)
        assert_serves_others(node)
        assert burst.reap(1, 0) == []


@pytest.mark.long
@pytest.mark.parametrize("afterwards", ["exit", "read a pipe", "read events"])
def test_one_asynchronous_read_from_each_thread(node, open_as, afterwards):
    """A thread's blocking read waits, and does not excuse its asynchronous one."""
    def work(fd):
        burst.submit(Aio.READ, events)
        if afterwards != "exit":
            results.append(os.read(fd, 1))

    events, results = open_as(0, ".raft/events", os.O_DIRECT), []
    pipe, pipe_in = os.pipe()
    fds = [open_as(0, ".raft/events") if afterwards == "read events" else pipe for _ in range(20)]
    threads = [threading.Thread(target=work, args=[fd], daemon=True) for fd in fds]
    with event_reads(node, WAITS + 20) as burst:
        submit_as(0, burst, Aio.READ, events, [0] * WAITS)
        for thread in threads:
            thread.start()
        refused = burst.reap(20, PATIENCE_S)
        early = list(results)
        os.write(pipe_in, b"x" * 20)
    for thread in threads:
        eventually("its end", lambda: change(node) or not thread.is_alive())
    os.close(pipe)
    os.close(pipe_in)
    assert refused == [EAGAIN] * 20 and not early
    assert [len(result) for result in results] == ([] if afterwards == "exit" else [1] * 20)


@pytest.mark.long
def test_many_user_ids_share_a_limit_of_waits(node, open_as):
    with event_reads(node, 5 * WAITS) as burst:
        for uid in 100000, 100001, 100002, 100003, 0:
            submit_as(uid, burst, Aio.READ, open_as(uid, ".raft/events", os.O_DIRECT), [0] * WAITS)
        assert burst.reap(2 * WAITS, PATIENCE_S) == [EAGAIN] * 2 * WAITS
        node.status()  # follows all READs
        assert burst.reap(1, 0) == []


@pytest.mark.long
def test_blocking_reads_of_events_wait_in_any_number(node, open_as):
    fds, lines = [open_as(0, ".raft/events") for _ in range(WAITS + 40)], []
    threads = [threading.Thread(target=lambda fd=fd: lines.append(os.read(fd, 4096)), daemon=True)
               for fd in fds]
    for thread in threads:
        thread.start()
    eventually("all reads", lambda: all(map(is_in_call, threads, fds)))
    restart(node)
    eventually("their end", lambda: change(node) or not any(thread.is_alive() for thread in threads))
    assert len(lines) == len(fds) and all(lines)


@pytest.fixture
def stalled(cluster):
    """Two members. While `with stalled()` lasts, no write of stalled.node commits."""
    @contextlib.contextmanager
    def stall():
        other.pause()
        try:
            yield
        finally:
            other.resume()

    stall.node = cluster.add()
    stall.node.environment["ASAN_OPTIONS"] = f"{os.environ.get('ASAN_OPTIONS', '')}:quarantine_size_mb=16"
    other = cluster.add()
    cluster.start_all(["-o", "timeout=120"])
    stall.node.wait_level()
    return stall


def sparse_file(node, name, size):
    """AIO that extends a file blocks."""
    fd = os.open(node.path(name), os.O_WRONLY | os.O_CREAT | os.O_DIRECT, 0o666)
    os.ftruncate(fd, size)
    os.fsync(fd)
    return fd


@pytest.mark.parametrize("size, count, taken",
                         [pytest.param(MIB, 300, 64, marks=pytest.mark.long), (4096, 1200, SLOTS)])
def test_asynchronous_writes(stalled, size, count, taken):
    node = stalled.node
    with contextlib.ExitStack() as stack:
        fd, others, blocking = (sparse_file(node, name, count * size)
                                for name in ("file", "others", "blocking"))
        for descriptor in fd, others, blocking:
            stack.callback(os.close, descriptor)
        burst, second = (stack.enter_context(contextlib.closing(Burst(n, size))) for n in (count, 1))
        burst.buffer.write(b"x" * size)
        before = peak_bytes(node)
        with ThreadPoolExecutor(1) as pool, stalled():
            submit_as(OTHER, second, Aio.WRITE, others, [0])
            submit_as(0, burst, Aio.WRITE, fd, range(0, count * size, size))
            assert burst.reap(count - taken, PATIENCE_S) == [EAGAIN] * (count - taken)
            assert peak_bytes(node) - before < 250 * MIB  # twice 64, and a margin for a sanitizer
            thread = pool.submit(threading.current_thread).result()
            written = pool.submit(os.pwrite, blocking, b"y", 0)
            eventually("the write", lambda: written.done() or is_in_call(thread, blocking))
            node.status()
        assert written.result() == 1 and second.reap(1, PATIENCE_S) == [size]
        assert burst.reap(taken, 4 * PATIENCE_S) == [size] * taken
        with opened(node.path("file")) as reader:
            assert os.pread(reader, 2, taken * size - 1) == b"x\0"
        burst.submit(Aio.WRITE, fd)
        assert burst.reap(1, PATIENCE_S) == [size]


@pytest.mark.long
def test_all_users_together_leave_slots_for_release(stalled):
    node, users = stalled.node, (100000, 100001, 100002, 0)
    with contextlib.ExitStack() as stack:
        fd = sparse_file(node, "file", MIB)
        stack.callback(os.close, fd)
        writes = stack.enter_context(contextlib.closing(Burst(4 * SLOTS, 512)))
        with stalled():
            for uid in users:
                submit_as(uid, writes, Aio.WRITE, fd, [0] * SLOTS)
            refused = SLOTS - 2  # the third user is spared a little
            assert writes.reap(refused, PATIENCE_S) == [EAGAIN] * refused
            with opened(node.path(".status"), os.O_RDONLY) as holder:
                fcntl.flock(holder, fcntl.LOCK_EX)
            with opened(node.path(".status"), os.O_RDONLY) as successor:
                fcntl.flock(successor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        assert writes.reap(3 * SLOTS + 2, 4 * PATIENCE_S) == [512] * (3 * SLOTS + 2)


@pytest.mark.long
def test_a_loop_device_is_not_refused(stalled):
    """Its worker writes asynchronously, and would make EAGAIN an I/O error."""
    node = stalled.node
    with contextlib.ExitStack() as stack:
        fd = sparse_file(node, "file", MIB)
        stack.callback(os.close, fd)
        os.close(sparse_file(node, "image", MIB))
        device = run("losetup", "--find", "--show", "--direct-io=on", node.path("image"), check=False)
        if device.returncode != 0:
            pytest.skip(f"no loop device here: {device.stderr.strip()}")
        stack.callback(run, "losetup", "--detach", device.stdout.strip())
        disk = stack.enter_context(opened(device.stdout.strip(), os.O_RDWR | os.O_DIRECT))
        burst, blocks = (stack.enter_context(contextlib.closing(Burst(n, 4096))) for n in (SLOTS + 1, 16))
        with stalled():
            submit_as(0, burst, Aio.WRITE, fd, [0] * (SLOTS + 1))
            assert burst.reap(1, PATIENCE_S) == [EAGAIN]
            submit_as(0, blocks, Aio.WRITE, disk, range(0, 16 * 8192, 8192))
            assert blocks.reap(1, 1) == []
        assert blocks.reap(16, PATIENCE_S) == [4096] * 16


@pytest.mark.long
def test_a_blocking_read_through_overlayfs_is_not_refused(stalled, tmp_path):
    """Its descriptor is on another device."""
    node = stalled.node
    os.mkdir(node.path("lower"))
    node.write("lower/key", "value")
    for name in "empty", "merged":
        (tmp_path / name).mkdir()
    layers = f"lowerdir={node.path('lower')}:{tmp_path}/empty"
    mounted = run("mount", "-t", "overlay", "-o", layers, "overlay", f"{tmp_path}/merged", check=False)
    if mounted.returncode != 0:
        pytest.skip(f"no overlayfs here: {mounted.stderr.strip()}")
    with contextlib.ExitStack() as stack:
        stack.callback(run, "umount", "--lazy", f"{tmp_path}/merged")
        key = stack.enter_context(opened(f"{tmp_path}/merged/key", os.O_RDONLY))
        fd = sparse_file(node, "file", MIB)
        stack.callback(os.close, fd)
        burst = stack.enter_context(contextlib.closing(Burst(SLOTS + 1, 4096)))
        with stalled():
            submit_as(0, burst, Aio.WRITE, fd, [0] * (SLOTS + 1))
            assert burst.reap(1, PATIENCE_S) == [EAGAIN]
            assert os.read(key, 100) == b"value"
