# SPDX-License-Identifier: MIT
"""The kernel has a file's size once a lock call or a stat has returned (src/fuse/pages/size_refresh.h)."""
import concurrent.futures
import contextlib
import ctypes
import fcntl
import mmap
import os
import struct
import subprocess
import sys
import threading

import pytest

import async_io
from cluster import PATIENCE_S
from costs import io, requests_of
from faults import WrongClock, delayed_calls
from locking import opened
from processes import iterations, processes
from restarts import restart
from waiting import eventually

PAGE = mmap.PAGESIZE
SIZES = [3, 9, 2 * PAGE + 1, 3 * PAGE, PAGE, 5, 0, 7, 6, 3 * PAGE + 2]


@pytest.fixture
def pair(cluster):
    """The leader, and a follower, which learns of a change while its caller is already waiting."""
    cluster.start(2)
    leader = cluster.leader()
    leader.write("f", "x")
    return leader, cluster.others(leader)[0]


def use_pages(fd):
    with mmap.mmap(fd, 0, access=mmap.ACCESS_COPY) as mapping:
        assert mapping[0] in b"x\0"


def end_by_append(fd):
    """Asks for no attributes: the offset comes from the size in the kernel's inode."""
    os.write(fd, b"x")
    return os.lseek(fd, 0, os.SEEK_CUR) - 1


@contextlib.contextmanager
def asynchronous_reads(path):
    """On some kernels the end of each discards the attributes that are on their way."""
    def read():
        with opened(path, os.O_RDONLY) as fd, contextlib.closing(async_io.Burst(8, PAGE)) as burst:
            for _ in range(7):
                burst.submit(async_io.Aio.READ, fd, 1)
            while not done.is_set():
                burst.submit(async_io.Aio.READ, fd, 1)
                counts.extend(burst.reap(1, 60))

    done, counts = threading.Event(), []
    thread = threading.Thread(target=read)
    thread.start()
    try:
        yield
    finally:
        done.set()
        thread.join()
    assert counts and min(counts) >= 0


@pytest.mark.parametrize("mapped, options", [
    pytest.param(False, [], marks=pytest.mark.old_kernel), (True, []), (False, ["-o", "consistency=local"])])
def test_the_size_is_right_when_a_lock_call_returns(cluster, mapped, options):
    cluster.start(2, options)
    other, node = cluster.nodes
    node.write("f", "x")
    with opened(node.path("f"), os.O_RDWR | os.O_APPEND) as fd:
        if mapped:
            use_pages(fd)
        other.wait("the file", lambda _: os.path.exists(other.path("f")))
        for size in SIZES:
            os.truncate(other.path("f"), size)
            fcntl.flock(fd, fcntl.LOCK_EX)
            assert end_by_append(fd) == size
            fcntl.flock(fd, fcntl.LOCK_UN)


@pytest.mark.old_kernel
def test_a_seek_finds_the_end_of_a_file_that_was_mapped(pair):
    """The invalidation of its pages discards the answer that the seek is waiting for."""
    other, node = pair
    with opened(other.path("f")) as writer, opened(node.path("f"), os.O_RDONLY) as fd:
        use_pages(fd)
        for size in 4 * SIZES:
            os.ftruncate(writer, size)
            assert os.lseek(fd, 0, os.SEEK_END) == size


@pytest.mark.parametrize("mapped", [True, False])
def test_the_size_is_right_after_appends_have_refilled_a_truncated_file(pair, mapped):
    """As after logrotate's copytruncate. The kernel adds each append to the old size."""
    other, node = pair
    with opened(node.path("f"), os.O_RDWR | os.O_APPEND) as fd:
        if mapped:
            use_pages(fd)
        os.truncate(other.path("f"), 0)
        for size in 10, 20, 30:
            os.write(fd, 10 * b"x")
            assert os.lseek(fd, 0, os.SEEK_END) == size
        os.truncate(other.path("f"), 0)
        os.write(fd, 40 * b"x")
        fcntl.flock(fd, fcntl.LOCK_EX)
        assert end_by_append(fd) == 40


@pytest.mark.parametrize("mapped", [True, False])
def test_the_size_is_right_when_a_stat_returns_beside_asynchronous_reads(pair, mapped):
    if "aio" in async_io.unavailable():
        pytest.skip(f"no AIO: {async_io.unavailable()['aio']}")
    other, node = pair
    with opened(other.path("f")) as writer, opened(node.path("f"), os.O_RDWR | os.O_APPEND) as fd:
        if mapped:
            use_pages(fd)
        with asynchronous_reads(node.path("f")):
            for size in 3 * SIZES:
                os.ftruncate(writer, size)
                assert os.fstat(fd).st_size == size
                assert end_by_append(fd) == size


def kernel_size(fd):
    """statx(2) with AT_STATX_DONT_SYNC sends no request."""
    found = ctypes.create_string_buffer(256)
    assert ctypes.CDLL(None).statx(fd, b"", 0x1000 | 0x4000, 0x200, found) == 0
    return struct.unpack_from("Q", found, 40)[0]


def wait_pushed(fd, size):
    eventually(f"the push of the size {size}", lambda: kernel_size(fd), lambda found: found == size)


@pytest.mark.parametrize("mapped", [False, True])
def test_calls_that_ask_for_no_size_follow_the_appends_of_another_node(pair, mapped):
    """src/fuse/pages/size_push.h"""
    other, node = pair
    with opened(other.path("f"), os.O_WRONLY | os.O_APPEND) as writer, opened(node.path("f")) as fd:
        if mapped:
            use_pages(fd)
        for size in range(2, 12, 2):
            os.write(writer, b"o")
            wait_pushed(fd, size)
            for name, queue in async_io.QUEUES.items():
                assert name in async_io.unavailable() or queue().read(fd, 1, size - 1) == b"o"
            os.pwritev(fd, [b"n"], 0, os.RWF_APPEND)
    assert other.read("f") == "x" + 5 * "on"


def test_a_push_brings_the_growth_that_a_cached_open_has_missed(cluster):
    cluster.start(2, ["-o", "consistency=local"])
    other, node = cluster.nodes
    node.write("f", "x")
    with opened(node.path("f"), os.O_PATH) as name:
        eventually("the file", lambda: os.path.exists(other.path("f")))
        assert os.fstat(name).st_size == 1
        with delayed_calls(node, "writev", PATIENCE_S, thread="notifier") as has_begun:
            os.truncate(other.path("f"), 2)
            eventually("the invalidation", has_begun)
            eventually("the growth", lambda: node.read(".raft/local/f") == "x\0")
            with opened(node.path("f"), os.O_WRONLY) as fd:
                wait_pushed(fd, 2)


def test_a_push_is_repeated_after_an_open_has_reset_the_size(pair):
    """The open resets it under the inode's lock, which a write holds until its pages are dropped."""
    other, node = pair
    with opened(node.path("f"), os.O_WRONLY) as fd, opened(node.path("f"), os.O_RDONLY) as reader, \
            opened(other.path("f"), os.O_WRONLY | os.O_APPEND) as writer, \
            concurrent.futures.ThreadPoolExecutor() as pool:
        use_pages(reader)
        with delayed_calls(node, "writev", PATIENCE_S, thread="ranges") as has_begun:
            pool.submit(os.write, fd, b"x")
            eventually("the invalidation", has_begun)
            opening = pool.submit(os.open, node.path("f"), os.O_WRONLY | os.O_APPEND | os.O_TRUNC)
            wait_pushed(fd, 0)
            os.write(writer, b"other")
            wait_pushed(fd, 5)
        os.close(opening.result())
        wait_pushed(fd, 5)


def test_a_push_that_waits_for_pages_holds_up_no_other(pair):
    other, node = pair
    other.write("g", "x")
    with opened(node.path("f"), os.O_RDONLY) as mapped, opened(node.path("g"), os.O_RDONLY) as plain:
        use_pages(mapped)
        with delayed_calls(node, "writev", PATIENCE_S, thread="notifier") as has_begun:
            os.truncate(other.path("f"), 2)
            eventually("the invalidation", has_begun)
            os.truncate(other.path("g"), 2)
            wait_pushed(plain, 2)
            assert kernel_size(mapped) == 1
        wait_pushed(mapped, 2)


def keep_appending():
    fd = os.open("f", os.O_WRONLY | os.O_APPEND)
    for _ in iterations(1):
        os.write(fd, b"x")


def test_no_push_undoes_a_truncation(pair):
    other, node = pair
    with opened(node.path("f"), os.O_WRONLY) as fd, opened(other.path("f")) as writer:
        for i in range(30):
            os.ftruncate(writer, 1000 + i)
            if i % 2:
                os.ftruncate(fd, 1)
            else:
                node.write("f", "x")
            os.pwritev(fd, [b"y"], 0, os.RWF_APPEND)
            assert len(other.read("f")) == 2


@pytest.mark.long
def test_pushes_prevent_no_restart_and_go_on_after_it(cluster, pair):
    other, node = pair
    with opened(node.path("f"), os.O_RDONLY) as fd:
        with processes(cluster) as group:
            group.python(other, keep_appending)
            group.wait_done()
            restart(node)
            group.stop()
        wait_pushed(fd, os.stat(other.path("f")).st_size)


def append_under_a_lock():
    fd = os.open("f", os.O_WRONLY)
    for i in iterations(100):
        fcntl.lockf(fd, fcntl.LOCK_EX)
        os.lseek(fd, 0, os.SEEK_END)
        os.write(fd, b"12345678")
        fcntl.lockf(fd, fcntl.LOCK_UN)
    return i + 1


def keep_statting():
    """With a low priority it takes its answers in late."""
    os.nice(10)
    for _ in iterations(1):
        os.stat("f")


@pytest.mark.long
def test_locked_appends_lose_no_record_beside_a_loop_of_stat(cluster, pair):
    with processes(cluster) as group:
        for function in append_under_a_lock, keep_statting:
            for node in pair:
                group.python(node, function)
        counts = group.finish()[:2]
    assert pair[0].read("f") == "x" + sum(counts) * "12345678"


def test_settling_a_size_keeps_a_store_to_the_last_page(pair):
    other, node = pair
    with opened(node.path("f")) as fd:
        os.truncate(other.path("f"), 100)
        os.stat(node.path("f"))
        with mmap.mmap(fd, 100) as mapping:
            mapping[99] = ord("s")
            os.truncate(other.path("f"), 200)
            fcntl.flock(fd, fcntl.LOCK_EX)
            assert mapping[99] == ord("s")
            assert os.pread(fd, 300, 0) == b"x" + bytes(98) + b"s" + bytes(100)


def test_a_mapping_shows_what_was_appended_to_its_last_page(pair):
    other, node = pair
    with opened(other.path("f"), os.O_WRONLY | os.O_APPEND) as writer, opened(node.path("f")) as fd:
        for size in range(2, 22):
            os.write(writer, b"x")
            with mmap.mmap(fd, 0) as mapping:
                assert mapping[:] == size * b"x"


def test_the_size_is_right_for_a_descriptor_whose_open_lost_the_race_to_create_the_file(pair):
    """The kernel has two inodes for that file."""
    other, node = pair
    with opened(node.path("new"), os.O_WRONLY | os.O_CREAT | os.O_APPEND) as fd:
        other.write("new", "")
        os.write(fd, b"x")
        assert os.fstat(fd).st_ino == os.stat(other.path("new")).st_ino
        for size in SIZES:
            os.truncate(other.path("new"), size)
            fcntl.flock(fd, fcntl.LOCK_EX)
            assert end_by_append(fd) == size
            fcntl.flock(fd, fcntl.LOCK_UN)


def test_the_size_is_right_after_a_stat_has_shown_what_a_deferred_truncation_removes(cluster):
    cluster.start(1)
    node = cluster.nodes[0]
    node.write("f", "old value")
    stats = "import os, sys\nf = open(sys.argv[1])\nfor _ in sys.stdin: print(os.fstat(f.fileno()).st_size)"
    with opened(node.path("f"), os.O_WRONLY | os.O_APPEND) as fd, subprocess.Popen(
            [sys.executable, "-uc", stats, node.path("f")],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE) as other:
        def others_size():
            os.write(other.stdin.fileno(), b"\n")
            return int(other.stdout.readline())

        assert others_size() == 9
        with opened(node.path("f"), os.O_WRONLY | os.O_TRUNC) as writer:
            assert others_size() == 9
            os.write(writer, b"new")
        fcntl.flock(fd, fcntl.LOCK_EX)
        assert end_by_append(fd) == 3


@pytest.mark.parametrize("look", [lambda path: os.close(os.open(path, os.O_PATH)),
                                  lambda path: os.listdir(os.path.dirname(path))], ids=["lookup", "listing"])
def test_the_size_is_right_after_a_name_has_shown_what_a_deferred_truncation_removes(cluster, look):
    cluster.start(1)
    node = cluster.nodes[0]
    node.write("f", "old value")
    with opened(node.path("f"), os.O_WRONLY | os.O_APPEND) as fd:
        with opened(node.path("f"), os.O_WRONLY | os.O_TRUNC) as writer:
            look(node.path("f"))
            os.write(writer, b"new")
        fcntl.flock(fd, fcntl.LOCK_EX)
        assert end_by_append(fd) == 3


def test_the_end_of_a_truncated_file_is_its_start_beside_another_process_that_calls_stat(cluster):
    cluster.start(1)
    node = cluster.nodes[0]
    node.write("f", "old value")
    stats = "import os, sys\nprint()\nwhile True: os.stat(sys.argv[1])"
    with opened(node.path("f"), os.O_WRONLY | os.O_APPEND) as appender, subprocess.Popen(
            [sys.executable, "-uc", stats, node.path("f")], stdout=subprocess.PIPE) as other:
        try:
            other.stdout.readline()
            for i in range(200):
                with opened(node.path("f"), os.O_WRONLY | os.O_TRUNC) as writer:
                    fd = appender if i % 2 else writer
                    assert [os.lseek(fd, 0, os.SEEK_END) for _ in range(3)] == [0, 0, 0]
                    os.write(writer, b"new value")
        finally:
            other.kill()


def test_the_size_is_right_after_a_rewrite_has_replaced_a_longer_value(cluster):
    cluster.start(1)
    node = cluster.nodes[0]
    node.wait_level()
    node.write("f", "x")
    with opened(node.path("f"), os.O_WRONLY | os.O_APPEND) as fd:
        with opened(node.path("f"), os.O_WRONLY | os.O_TRUNC) as writer:
            os.write(writer, b"a")
            with concurrent.futures.ThreadPoolExecutor(1) as thread:
                other = thread.submit(os.open, node.path("f"), os.O_WRONLY | os.O_TRUNC).result()
                thread.submit(os.write, other, b"a longer value").result()
            os.write(writer, b"b")
        os.close(other)
        fcntl.flock(fd, fcntl.LOCK_EX)
        assert (end_by_append(fd), node.read("f")) == (2, "abx")


def test_the_size_is_right_after_the_clock_has_gone_back(cluster):
    other, node = cluster.add(), cluster.add()
    clocks = [WrongClock(other), WrongClock(node)]
    cluster.start_all()
    other.wait_level()
    other.write("f", "old value")
    with opened(node.path("f"), os.O_RDWR | os.O_APPEND) as fd:
        for clock in clocks:
            clock.set(-60)
        os.truncate(other.path("f"), 3)
        fcntl.flock(fd, fcntl.LOCK_EX)
        assert end_by_append(fd) == 3


def test_a_lock_call_does_not_wait_while_the_descriptors_of_another_process_are_searched(pair):
    other, node = pair
    count = 4 * int(PATIENCE_S)
    stats = ("import os, resource, sys\n"
             f"resource.setrlimit(resource.RLIMIT_NOFILE, ({count + 64},) * 2)\n"
             f"print(*(os.dup(0) for _ in range({count})))\ninput()\nos.stat(sys.argv[1])")
    with opened(node.path("f"), os.O_RDWR | os.O_APPEND) as fd, subprocess.Popen(
            [sys.executable, "-uc", stats, node.path("f")],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as slow:
        links = [f"/proc/{slow.pid}/fd/{number}" for number in slow.stdout.readline().split()]
        os.truncate(other.path("f"), 0)
        with delayed_calls(node, "statx", 0.5, paths=links) as has_begun:
            print(file=slow.stdin, flush=True)
            eventually("the search", has_begun)
            subprocess.run(["flock", str(fd)], pass_fds=[fd], check=True, timeout=PATIENCE_S)
            assert end_by_append(fd) == 0
            assert slow.poll() is None


@pytest.mark.long
def test_a_shrunk_file_costs_no_search_of_all_descriptors(pair):
    other, node = pair
    os.truncate(other.path("f"), 100)
    with contextlib.ExitStack() as end:
        fds = [end.enter_context(opened(node.path("f") if i == 200 else os.devnull, os.O_RDWR | os.O_APPEND))
               for i in range(400)]
        fd, links = fds[200], [f"/proc/{threading.get_native_id()}/fd/{fds[199]}"]
        with delayed_calls(node, "statx", 0.001, paths=links) as has_searched:
            for size, call in ((80, lambda: fcntl.flock(fd, fcntl.LOCK_EX)), (60, lambda: os.fstat(fd)),
                               (40, lambda: os.lseek(fd, 0, os.SEEK_END)), (20, lambda: node.read("f"))):
                os.truncate(other.path("f"), size)
                call()
                assert end_by_append(fd) == size
            assert not has_searched()


def keep_resizing():
    fd = os.open("f", os.O_WRONLY)
    for i in iterations(100):
        os.ftruncate(fd, mmap.PAGESIZE + i * 1000 % 7000)


def keep_storing_and_asking(call):
    fd = os.open("f", os.O_RDWR)
    offset = len(call)
    calls = {"stat": lambda: os.fstat(fd), "lseek": lambda: os.lseek(fd, 0, os.SEEK_END),
             "lock it": lambda: fcntl.flock(fd, fcntl.LOCK_SH), "read it all": lambda: os.pread(fd, 9000, 0)}
    with mmap.mmap(fd, mmap.PAGESIZE) as mapping:
        for i in iterations(30):
            assert mapping[offset] == i % 256
            mapping[offset] = (i + 1) % 256
            calls[call]()


@pytest.mark.long
def test_resizing_beside_a_mapping_loses_no_store_and_prevents_no_restart(cluster, pair):
    other, node = pair
    os.truncate(other.path("f"), PAGE)
    with processes(cluster) as group:
        group.python(other, keep_resizing)
        for call in "stat", "lseek", "lock it", "read it all":
            group.python(node, keep_storing_and_asking, call)
        group.wait_done()
        restart(node)
        group.stop()


def test_the_size_is_settled_after_a_restart_in_place(pair):
    other, node = pair
    with opened(node.path("f"), os.O_RDWR | os.O_APPEND) as fd:
        for size in 9, 4:
            os.truncate(other.path("f"), size)
            restart(node)
            fcntl.flock(fd, fcntl.LOCK_EX)
            assert end_by_append(fd) == size
            fcntl.flock(fd, fcntl.LOCK_UN)


@pytest.mark.release
@pytest.mark.members_only("it counts the calls of a member's thread")
def test_only_the_first_open_after_a_restart_raises_the_size(pair):
    """The opener has no descriptor through which the daemon could settle the size for good."""
    _, node = pair
    opens = "import os, sys\nfor _ in range(100): os.close(os.open(sys.argv[1], os.O_RDONLY))"
    with opened(node.path("f"), os.O_RDONLY) as fd:
        use_pages(fd)
        restart(node)
        before = io(node, "syscw", "sizes")
        subprocess.run([sys.executable, "-c", opens, node.path("f")], check=True, timeout=PATIENCE_S)
        assert 0 < io(node, "syscw", "sizes") - before < 10


def test_a_stat_by_a_process_without_a_descriptor_leaves_a_shrunk_file_to_the_next_seek(pair):
    other, node = pair
    stats = "import os, sys\nfor _ in sys.stdin: print(os.stat(sys.argv[1]).st_size, flush=True)"
    with opened(other.path("f")) as writer, opened(node.path("f"), os.O_RDONLY) as fd, subprocess.Popen(
            [sys.executable, "-c", stats, node.path("f")],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE) as stat:
        use_pages(fd)
        for size in 2 * SIZES:
            os.ftruncate(writer, size)
            os.write(stat.stdin.fileno(), b"\n")
            assert int(stat.stdout.readline()) == size
            assert os.lseek(fd, 0, os.SEEK_END) == size


@pytest.mark.members_only("a client does not count its requests")
@pytest.mark.common_paths
def test_growth_costs_no_request_and_shrinking_one(pair):
    other, node = pair
    with opened(node.path("f"), os.O_RDONLY) as fd:
        for size, count in (10, 1), (20, 1), (5, 2), (5, 1):
            os.truncate(other.path("f"), size)
            assert +requests_of(node, lambda: os.lseek(fd, 0, os.SEEK_END)) == {"getattr": count}
