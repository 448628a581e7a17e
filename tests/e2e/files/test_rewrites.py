# SPDX-License-Identifier: MIT
"""A value is what a program writes between open and close.

RAFTFS_REWRITES is the number of rewrites by each kind of writer (default 32; try 1000).
"""
import errno
import os
import re
import time
from concurrent.futures import ThreadPoolExecutor, wait

import pytest

from cluster import PATIENCE_S, STRETCH, STRETCH_FACTOR, until_done
from processes import iterations, processes

REWRITES = int(os.environ.get("RAFTFS_REWRITES", "32"))
MOST_PER_BATCH = 20  # by each of two writers


def write_with_python(share, source):
    lines = open(source).readlines()
    for _ in iterations(share):
        with open("key", "w") as f:
            f.writelines(lines)


def write_like_go(share, source):
    """os.Create and io.Copy."""
    value = open(source, "rb").read()
    for _ in iterations(share):
        fd = os.open("key", os.O_RDWR | os.O_CREAT | os.O_TRUNC)
        for offset in range(0, len(value), 32768):
            os.write(fd, value[offset:offset + 32768])
        os.close(fd)


def read_values(share, sources):
    """The sizes of those that were not whole."""
    values = [open(source, "rb").read() for source in sources]
    wrong = []
    for _ in iterations(share):
        with open("key", "rb", buffering=0) as f:
            value = b"".join(iter(lambda: f.read(65536), b""))
        if value not in values:
            wrong.append(len(value))
    return wrong


WRITERS = {
    "bash": lambda group, node, *a: group.bash(node, a[0], 'v=$(<"$1"); echo "$v" > key', a[1]),
    "cp": lambda group, node, *a: group.bash(node, a[0], 'cp "$1" key', a[1]),
    "python": lambda group, node, *a: group.python(node, write_with_python, *a),
    "O_RDWR": lambda group, node, *a: group.python(node, write_like_go, *a),
}


def run_batch(cluster, writer, writer_nodes, lines, share):
    """The sizes of the values read that were not whole. Lines have 50 and 30 bytes."""
    sources = [f"{cluster.top}/long", f"{cluster.top}/short"]
    values = ["".join(f"{name}{i:0{width}}\n" for i in range(lines))
              for name, width in (("a", 48), ("b", 28))]
    for source, value in zip(sources, values):
        with open(source, "w") as f:
            f.write(value)
    with processes(cluster) as group:
        cluster.nodes[0].write("key", values[0])
        for node in cluster.nodes:
            group.python(node, read_values, share, sources)
        for node, source in zip(writer_nodes, sources):
            WRITERS[writer](group, node, share, source)
        wrong = [size for sizes in group.finish()[:len(cluster.nodes)] for size in sizes]
        final = cluster.nodes[2].read("key")
    return wrong + [len(final)] * (final not in values)


@pytest.mark.parametrize("writer", WRITERS)
def test_readers_get_whole_values_without_starvation(cluster, writer, monkeypatch):
    # bash makes up to one write per line. Under emulation 200 of them can outlast the usual 40 s.
    monkeypatch.setenv(STRETCH, str(max(STRETCH_FACTOR, PATIENCE_S // 3)))
    cluster.start(3, ["-o", f"timeout={PATIENCE_S}"])
    a, b, c = cluster.nodes
    sizes = (2, 5, 25, 200) if writer == "bash" else (2, 200, 3000, 10000)
    share = min(MOST_PER_BATCH, max(1, REWRITES // (2 * len(sizes))))
    batches = max(len(sizes), -(-REWRITES // (2 * share)))
    for batch in range(batches):
        lines = sizes[batch % len(sizes)]
        nodes = ((a, b), (c, c), (b, c))[batch % 3]
        wrong = run_batch(cluster, writer, nodes, lines, share)
        assert not wrong, (f"partial or mixed values of {lines} lines; "
                           f"{cluster.rewrite_timeouts()} rewrites have ended by time")


def write_lines_for_ever():
    """Reports each line whose write has returned."""
    fd = os.open("log", os.O_WRONLY | os.O_CREAT | os.O_TRUNC)
    try:
        for i in range(10 ** 9):
            os.write(fd, b"%d\n" % i)
            print(i, flush=True)
            time.sleep(0.01)
    except OSError:
        os._exit(0)


@pytest.mark.long
@pytest.mark.real_deadlines
def test_the_output_of_a_program_can_be_followed_and_survives_its_node(three):
    node, other, _ = three.nodes
    with processes(three) as group:
        writer = group.python(node, write_lines_for_ever)
        assert writer.stdout.readline() == "0\n"
        tail = group.start(other, "tail", "-n", "+1", "-s", "0.05", "-f", "log")
        for i in range(20):
            assert tail.stdout.readline() == f"{i}\n"
        assert writer.poll() is None
        other.wait("the metric's growth", lambda _: three.rewrite_timeouts() > 0)
        node.kill()
        returned = "0\n" + writer.stdout.read()
        assert until_done(lambda: other.read("log")).startswith(returned)


def append_lines(share):
    fd = os.open("log", os.O_WRONLY | os.O_APPEND)
    for i in iterations(share):
        os.write(fd, b"line %d\n" % i)


@pytest.mark.long
def test_a_log_is_emptied_beside_an_appender(three):
    a, b, _ = three.nodes
    a.write("log", "")
    with processes(three) as group:
        group.python(b, append_lines, 1)
        group.wait_done()
        for attempt in range(20):
            done = a.shell("echo before >> log && : > log && cat log")
            assert done.returncode == 0 and "before" not in done.stdout, attempt
        group.stop()


@pytest.mark.long
@pytest.mark.real_deadlines
def test_a_slow_writer_that_opened_within_the_ttl_keeps_the_key(three):
    a, b, _ = three.nodes

    def overwrite_late(key, ttl_s):
        """False if this machine was so slow that the key expired rightly, before the open or after it."""
        a.write(key, "old")
        number, since = os.stat(a.path(key)).st_ino, time.monotonic()
        os.setxattr(a.path(key), "user.raftfs.ttl", b"%ds" % ttl_s)
        time.sleep(ttl_s - 0.1)
        opening = time.monotonic()
        try:
            with open(a.path(key), "wb", buffering=0) as f:
                was_kept = os.fstat(f.fileno()).st_ino == number
                assert was_kept or time.monotonic() >= since + ttl_s
                time.sleep(1.2)
                f.write(b"new")
            assert b.read(key) == "new"
            return was_kept
        except OSError as e:
            assert e.errno in (errno.ENOENT, errno.ESTALE) and time.monotonic() >= opening + ttl_s, e
            return False

    def keep(number):
        """Expiry is checked once a second, so the keys are spread over a second."""
        time.sleep(number / 8)
        assert any(overwrite_late(f"key{number}.{ttl_s}", ttl_s) for ttl_s in (3, 6, 12, 24))

    with ThreadPoolExecutor(8) as pool:
        list(pool.map(keep, range(8)))


def reopen_before_closing(how):
    """A status file, whose last descriptor is always open."""
    last = None
    for i in iterations(1):
        f = open("key", "r+" if how == "ftruncate" else "w" if "O_WRONLY" in how else "w+")
        if how == "ftruncate":
            f.truncate(0)
        if last and "late" not in how:
            last.close()
        child = os.fork() if how == "by a child" else None
        if child:
            os.waitpid(child, 0)
        else:
            for part in f"<{i}", f" {i}>":
                f.write(part)
                if "buffered" not in how:
                    f.flush()
        if child == 0:
            os._exit(0)
        if last:
            last.close()
        last = f
    last.close()


@pytest.mark.parametrize("how", ["O_RDWR", "O_WRONLY, closed late", "ftruncate", "buffered",
                                 "O_WRONLY, buffered", "by a child"])
def test_a_file_that_is_reopened_before_its_close_starves_no_reader_or_writer(cluster, how):
    cluster.start(2, ["-o", f"timeout={PATIENCE_S}"])
    cluster.nodes[0].wait_level()
    cluster.nodes[0].write("key", "<0 0>")
    with processes(cluster) as group:
        group.python(cluster.nodes[0], reopen_before_closing, how)
        group.wait_done()
        for node in cluster.nodes * 3:
            assert re.fullmatch(r"<(\d+) \1>", node.read("key"))
            node.write("key", "<0 0>")
        group.stop()
    # This waits for the end of the last rewrite, which would otherwise hold up the last node's stop.
    assert re.fullmatch(r"<(\d+) \1>", cluster.nodes[1].read("key"))
    assert cluster.rewrite_timeouts() == 0


def reopen_in_two_threads(how):
    """Tasks of a thread pool: each opens the file before the last one's descriptor is closed."""
    from concurrent.futures import ThreadPoolExecutor
    files = []

    def write(f, text):
        assert f.write(text.encode()) == len(text)

    def task(i):
        f = open("key", "r+b" if how == "ftruncate" else "w+b", buffering=0)
        if how == "ftruncate":
            f.truncate(0)
        if how == "read back" and i % 3 == 0:
            assert os.pread(f.fileno(), 100, 0) in (b"", b"<0 0>")  # the second is another process's
        if how == "interleaved":
            for last in files:
                write(last, f" {i - 1}>")
        if files and how != "closed late":
            files.pop().close()
        for part in {"interleaved": [f"<{i}"], "closed late": [f"<{i} {i}>"],
                     "ftruncate": [f"<{i} {i}>"]}.get(how, [f"<{i}", f" {i}>"]):
            write(f, part)
        if files:
            files.pop().close()
        files.append(f)

    pools = ThreadPoolExecutor(1), ThreadPoolExecutor(1)
    for i in iterations(3):
        pools[i % 2].submit(task, i).result()
        time.sleep(0.01)
    if how == "interleaved":
        write(files[0], f" {i}>")


def read_beside_two_threads(cluster, how, times):
    cluster.start(2, ["-o", f"timeout={PATIENCE_S}"])
    cluster.nodes[0].wait_level()
    cluster.nodes[0].write("key", "<0 0>")
    with processes(cluster) as group:
        group.python(cluster.nodes[0], reopen_in_two_threads, how)
        group.wait_done()
        for node in cluster.nodes * times:
            assert re.fullmatch(r"<(\d+) \1>", node.read("key"))
            node.write("key", "<0 0>")
        group.stop()
    assert re.fullmatch(r"<(\d+) \1>", cluster.nodes[1].read("key"))


@pytest.mark.parametrize("how", ["in turn", "interleaved",
                                 pytest.param("read back", marks=pytest.mark.old_kernel)])
def test_two_threads_that_reopen_a_file_starve_nobody_and_show_no_half(cluster, how):
    read_beside_two_threads(cluster, how, 3)
    assert cluster.rewrite_timeouts() == 0


@pytest.mark.long
@pytest.mark.parametrize("how", ["closed late", pytest.param("ftruncate", marks=pytest.mark.release)])
def test_a_chain_of_rewrites_by_two_threads_is_interrupted(cluster, how, monkeypatch):
    """Each value is replaced before its close, so only a pause can end one."""
    monkeypatch.setenv(STRETCH, "3")
    read_beside_two_threads(cluster, how, 1)


def test_a_close_beside_many_other_writers_commits_and_shows_no_empty_value(three):
    """With over eight such descriptors, the daemon does not search /proc, and guesses at the last close."""
    here, there = three.nodes[:2]
    here.write("key", "old")
    others = [os.open(here.path("key"), os.O_WRONLY) for _ in range(9)]
    try:
        for _ in range(10):
            os.close(os.open(here.path("key"), os.O_WRONLY | os.O_TRUNC))
            assert os.stat(there.path("key")).st_size == 0
            os.pwrite(others[0], b"old", 0)
        with ThreadPoolExecutor() as pool, open(here.path("key"), "wb", buffering=0) as f:
            os.close(os.dup(f.fileno()))  # as a shell does
            assert os.stat(there.path("key")).st_size == 0, "the guess was that this close is the last"
            value = pool.submit(there.read, "key")
            wait([value], timeout=0.1)
            f.write(b"new")
        assert value.result() == "new"
    finally:
        for fd in others:
            os.close(fd)
