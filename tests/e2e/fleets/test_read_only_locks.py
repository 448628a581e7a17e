# SPDX-License-Identifier: MIT
"""A shared lock on a read-only client holds up no writer, and its holder reads one version."""
import errno
import fcntl
import os
import signal
import sqlite3
import subprocess
import sys
import tempfile
from contextlib import closing

import pytest

from cluster import PATIENCE_S
from commands import fails_with
from lingering import LINGER, Programs, crash
from locking import opened
from restarts import try_restart
from waiting import eventually

MIB = 1024 * 1024


class Pair:
    """A file that a member changes in place, and a read-only client shows."""

    def __init__(self, fleet, volume, options=()):
        (member,) = fleet.nodes
        key = fleet.volume(volume)
        self.source = member.path(f"{volume}/file")
        member.write(f"{volume}/file", "")
        self.client = fleet.client(key, options=options)
        self.path = self.client.path("file")

    def wait(self):
        """Until the client has all changes so far."""
        name = f"mark-{os.urandom(8).hex()}"
        os.mkdir(f"{os.path.dirname(self.source)}/{name}")
        eventually("the change", lambda: os.path.exists(self.client.path(name)))

    def fill(self, byte, size):
        with opened(self.source) as fd:
            assert os.pwrite(fd, byte * size, 0) == size
        self.wait()


@pytest.fixture
def pair(shared):
    return Pair(shared, f"v{os.urandom(4).hex()}")


@pytest.mark.each_parameter
@pytest.mark.parametrize("lock", [fcntl.flock, fcntl.lockf])
def test_a_holder_reads_nothing_once_the_content_has_changed(pair, lock):
    pair.fill(b"a", 100)
    with opened(pair.path, os.O_RDONLY) as fd, opened(pair.path, os.O_RDONLY) as second:
        lock(fd, fcntl.LOCK_SH)
        os.chmod(pair.source, 0o640)
        os.utime(pair.source)
        os.link(pair.source, f"{pair.source}.link")
        pair.wait()
        assert try_restart(pair.client.mount).returncode == 0
        assert os.pread(fd, 1, 50) == b"a"

        pair.fill(b"b", 100)
        for offset in 0, 50, 100:
            fails_with(errno.ESTALE, os.pread, fd, 1, offset)
        lock(fd, fcntl.LOCK_SH)
        assert try_restart(pair.client.mount).returncode == 0
        fails_with(errno.ESTALE, os.pread, fd, 1, 50)
        assert subprocess.check_output(["cat", pair.path]) == b"b" * 100
        if lock is fcntl.lockf:  # which belongs to the process
            fails_with(errno.ESTALE, os.pread, second, 1, 50)
        else:
            assert os.pread(second, 1, 50) == b"b"

        lock(fd, fcntl.LOCK_UN)
        assert os.pread(fd, 1, 50) == b"b"
        lock(fd, fcntl.LOCK_SH)
        os.rename(f"{pair.source}.link", f"{pair.source}.old")
        os.unlink(pair.source)
        pair.wait()
        assert os.pread(fd, 1, 50) == b"b"


def test_a_linearizable_client_locks_the_latest_version(shared):
    pair = Pair(shared, f"v{os.urandom(4).hex()}", ["-o", "consistency=linearizable"])
    with opened(pair.source) as writer, opened(pair.path, os.O_RDONLY) as fd:
        for byte in range(20):
            os.pwrite(writer, bytes([byte]), 50)
            fcntl.flock(fd, fcntl.LOCK_SH)
            assert os.pread(fd, 1, 50) == bytes([byte])
            fcntl.flock(fd, fcntl.LOCK_UN)


def test_a_crash_ends_the_lock_but_not_the_check(fleet):
    fleet.start(1)
    pair = Pair(fleet, "v", ["-o", LINGER])
    pair.fill(b"a", 100)
    programs = Programs()
    try:
        holder = programs(pair.client.mount, "fd = open('file', O_RDONLY)")
        holder.do("fcntl.flock(fd, fcntl.LOCK_SH)")
        crash(pair.client)
        assert holder("pread(fd, 1, 50)") == b"a"
        pair.fill(b"b", 100)
        assert holder("pread(fd, 1, 50)") == "ESTALE"
        assert try_restart(pair.client.mount).returncode == 0
        assert holder("pread(fd, 1, 50)") == "ESTALE"
        assert pair.client.read("file") == "b" * 100
    finally:
        programs.close([pair.client])


MAPPER = """
import fcntl, mmap, resource, sys
resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
file = open(sys.argv[1], "rb")
fcntl.flock(file, fcntl.LOCK_SH)
pages = mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ)
print(chr(pages[0]), flush=True)
sys.stdin.readline()
print(chr(pages[-1]))
"""


def test_a_holder_maps_no_page_of_another_version(pair):
    """Not even one that another process has asked for."""
    pair.fill(b"a", 2 * MIB)
    argv = [sys.executable, "-c", MAPPER, pair.path]
    with subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as holder:
        assert holder.stdout.readline() == b"a\n"
        pair.fill(b"b", 2 * MIB)
        other = subprocess.run(argv, input=b"", capture_output=True, timeout=PATIENCE_S)
        assert (other.returncode, other.stdout) == (-signal.SIGBUS, b"")
        assert holder.communicate(timeout=PATIENCE_S)[0] == b""
        assert holder.returncode == -signal.SIGBUS
    eventually("the release of the locks",
               lambda: subprocess.run(argv, input=b"", capture_output=True).stdout == b"b\nb\n")


@pytest.mark.old_kernel
def test_a_holder_finds_no_early_end_in_the_page_cache(pair):
    pair.fill(b"a", 2 * MIB)
    with opened(pair.path, os.O_RDONLY) as fd, tempfile.TemporaryFile() as copy:
        fcntl.flock(fd, fcntl.LOCK_SH)
        os.truncate(pair.source, 1)
        pair.wait()
        eventually("the new size", lambda: os.fstat(fd).st_size == 1)
        assert "file" in os.listdir(pair.client.mount)
        with opened(pair.path, os.O_RDONLY) as second:
            fcntl.flock(second, fcntl.LOCK_SH)
            assert os.read(second, 9) == b"a"
        fails_with(errno.ESTALE, os.sendfile, copy.fileno(), fd, MIB, 1)
        fails_with(errno.ESTALE, os.pread, fd, 1, MIB)
        fails_with(errno.ESTALE, os.lseek, fd, 0, os.SEEK_END)
        fcntl.flock(fd, fcntl.LOCK_UN)
        assert os.lseek(fd, 0, os.SEEK_END) == 1


def test_a_query_that_meets_a_writer_fails_and_can_be_repeated(pair):
    with closing(sqlite3.connect(pair.source, isolation_level=None)) as writer, \
            closing(sqlite3.connect(f"file:{pair.path}?mode=ro", uri=True)) as reader:
        writer.executescript("""
            create table t(n, filler);
            with c(i) as (values(1) union all select i + 1 from c where i < 40)
                insert into t select 100, zeroblob(3000) from c""")
        pair.wait()
        rows = reader.execute("select n from t")
        assert rows.fetchone() == (100,)
        writer.execute("update t set n = n + iif(rowid = 1, -1, 1) where rowid in (1, 40)")
        pair.wait()
        with pytest.raises(sqlite3.OperationalError, match="disk I/O error"):
            rows.fetchall()
        assert reader.execute("select min(n), sum(n) from t").fetchall() == [(99, 4000)]
