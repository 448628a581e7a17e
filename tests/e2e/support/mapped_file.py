# SPDX-License-Identifier: MIT
"""mapped_file.py PROGRAM ARGUMENTS - programs that use the file `f` at random, on several nodes at once.

    holder      takes turns under a lock, changes the file in every way, and makes writebacks fail
    bystander   stats, reads by AIO and copies it, without a lock
    owner       changes its mode through one node, and tries a user's access through another

They are looping programs (processes.py), and ARGUMENTS is a JSON list. The *model* is what the file must
contain. It is kept outside the mount, and guarded by the same lock. Each byte that is written has a *tag*,
which follows from its offset, so a bystander can tell bytes that were never written there.
"""
import contextlib
import ctypes
import errno
import fcntl
import json
import mmap
import os
import random
import struct
import sys

from async_io import aio
from processes import iterations

LEAST_BYTES, MOST_BYTES = 9000, 24000
TAGS = bytes(at % 7 + 1 for at in range(MOST_BYTES))
WITHOUT_TAG = bytes(byte & ~7 for byte in range(256))
TAG_MASK = bytes([0] + [7] * 255)  # a hole has no tag
USER = 65534
LIBC = ctypes.CDLL(None, use_errno=True)
WRITEBACK_ERRORS = errno.ENOSPC, errno.ETIMEDOUT, errno.EIO


def tagged(rng, start, end):
    """Whole contents are handled as one integer, which is fast enough under emulation."""
    untagged = rng.randbytes(end - start).translate(WITHOUT_TAG)
    return (int.from_bytes(untagged) | int.from_bytes(TAGS[start:end])).to_bytes(end - start)


def check_tags(content, how):
    assert LEAST_BYTES <= len(content) <= MOST_BYTES, f"{how} has {len(content)} bytes"
    wrong = int.from_bytes(content) ^ int.from_bytes(TAGS[:len(content)])
    assert not wrong & int.from_bytes(content.translate(TAG_MASK)), f"{how} has bytes from elsewhere"


@contextlib.contextmanager
def faults_lock(top, how):
    """A fault hits its node's next change, so programs without the file's lock make none meanwhile."""
    with open(f"{top}/faults", "a") as f:
        fcntl.flock(f, how)
        yield


@contextlib.contextmanager
def beside_failing_writebacks():
    """The kernel may report one to anybody who reads or closes the file."""
    try:
        yield
    except OSError as e:
        if e.errno not in WRITEBACK_ERRORS:
            raise


def ofd_lock(fd, how):
    kind = fcntl.F_UNLCK if how == fcntl.LOCK_UN else fcntl.F_WRLCK
    fcntl.fcntl(fd, fcntl.F_OFD_SETLKW, struct.pack("hhqqi4x", kind, os.SEEK_SET, 0, 0, 0))


class Holder:
    LOCKS = {"flock": fcntl.flock, "POSIX": fcntl.lockf, "OFD": ofd_lock}
    WRITERS = [os.O_RDWR, os.O_WRONLY, os.O_WRONLY | os.O_DSYNC, os.O_RDWR | os.O_DIRECT]
    APPENDERS = [os.O_WRONLY | os.O_APPEND, os.O_RDWR | os.O_APPEND]
    READERS = [os.O_RDONLY, os.O_RDWR, os.O_RDWR | os.O_APPEND]

    def __init__(self, seed, top, lock, faults):
        self.rng, self.top, self.lock, self.faults = random.Random(seed), top, self.LOCKS[lock], faults
        self.fds = {flags: os.open("f", flags) for flags in self.WRITERS + self.APPENDERS + [os.O_RDONLY]}
        self.lock_fd, self.root = os.open("f", os.O_RDWR), os.open(".", os.O_RDONLY)
        self.source = os.open("source", os.O_RDONLY)
        self.mapping = mmap.mmap(self.fds[os.O_RDWR], LEAST_BYTES)
        self.retired = contextlib.ExitStack()  # closed at the end of a turn, since that ends POSIX locks
        self.model = bytearray()
        self.history = []
        self.failed_writebacks = 0

    def note(self, *step):
        self.history.append(step)

    def any_fd(self, modes):
        flags = self.rng.choice(modes)
        self.note(oct(flags))
        return self.fds[flags]

    def any_range(self):
        start = self.rng.randrange(len(self.model))
        end = min(start + self.rng.randint(1, self.rng.choice([10, 700, 9000])), len(self.model))
        self.note(start, end)
        return start, end

    def any_tail(self):
        return len(self.model), self.rng.randint(len(self.model), min(len(self.model) + 5000, MOST_BYTES))

    def change(self, start, end):
        self.model[start:end] = data = tagged(self.rng, start, end)
        return data

    def check(self, content):
        assert len(content) == len(self.model), f"{len(content)} bytes instead of {len(self.model)}"
        if content != self.model:
            wrong = [at for at, byte in enumerate(content) if byte != self.model[at]]
            raise AssertionError(f"{len(wrong)} wrong bytes, from {wrong[0]} to {wrong[-1]}")

    # ---- Looking ----

    def seek(self):
        size = os.lseek(self.any_fd(list(self.fds)), 0, os.SEEK_END)
        assert size == len(self.model), f"the end is at {size} instead of {len(self.model)}"

    def stat(self):
        assert os.fstat(self.any_fd(list(self.fds))).st_size == len(self.model)

    def load(self):
        self.check(self.mapped()[:])

    def read(self):
        self.check(os.pread(self.any_fd(self.READERS), 2 * MOST_BYTES, 0))

    def read_by_aio(self):
        self.check(aio().read(self.fds[os.O_RDWR | os.O_DIRECT], 2 * MOST_BYTES, 0))

    # ---- Changing ----

    def store(self):
        start, end = self.any_range()
        self.mapped()[start:end] = self.change(start, end)

    def write(self):
        start, end = self.any_range()
        assert os.pwrite(self.any_fd(self.WRITERS), self.change(start, end), start) == end - start

    def write_by_aio(self):
        start, end = self.any_range()
        assert aio().write(self.any_fd(self.WRITERS), self.change(start, end), start) == end - start

    def append(self):
        start, end = self.any_tail()
        fd = self.any_fd(self.WRITERS + self.APPENDERS)
        if not fcntl.fcntl(fd, fcntl.F_GETFL) & os.O_APPEND:
            assert os.lseek(fd, 0, os.SEEK_END) == start
        assert os.write(fd, self.change(start, end)) == end - start

    def copy(self):
        start, end = self.rng.choice([self.any_range, self.any_tail])()
        assert os.copy_file_range(self.source, self.any_fd(self.WRITERS[:3]), end - start, start,
                                  start) == end - start
        self.model[start:end] = os.pread(self.source, end - start, start)

    def punch(self):
        start, end = self.any_range()
        mode = 3  # FALLOC_FL_KEEP_SIZE | FALLOC_FL_PUNCH_HOLE
        if LIBC.fallocate(self.any_fd(self.WRITERS), mode, ctypes.c_long(start), ctypes.c_long(end - start)):
            raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
        self.model[start:end] = bytes(end - start)

    def truncate(self):
        size = self.rng.randint(LEAST_BYTES, MOST_BYTES)
        self.note(size)
        os.ftruncate(self.any_fd(self.WRITERS), size)
        self.model = self.model[:size].ljust(size, b"\0")

    # ---- The cache ----

    def mapped(self):
        if len(self.mapping) != len(self.model):
            self.remap()
        return self.mapping

    def remap(self):
        self.retired.enter_context(self.mapping)
        self.mapping = mmap.mmap(self.fds[os.O_RDWR], len(self.model))

    def reopen(self):
        flags = self.rng.choice(list(self.fds))
        self.retired.callback(os.close, self.fds[flags])
        self.fds[flags] = os.open("f", flags)

    def msync(self):
        """It reports an earlier failure once for each open file."""
        with beside_failing_writebacks():
            self.mapping.flush()
            return
        self.mapping.flush()

    def fail_writeback(self):
        """syncfs(2) stands for the kernel's own writeback. It does not wait for FUSE, but msync(2) does."""
        fault = self.rng.choice(self.faults)
        self.note(fault)
        self.mapped()
        self.msync()
        with faults_lock(self.top, fcntl.LOCK_EX):
            os.getxattr(".status", f"trusted.raftfs.{fault}")
            self.store()
            LIBC.syncfs(self.root)
            try:
                self.mapping.flush()
            except OSError as e:
                assert e.errno in WRITEBACK_ERRORS, e
                self.failed_writebacks += 1
            os.getxattr(".status", "trusted.raftfs.disarm")

    LOOKS = [seek, stat, load, load, read, read_by_aio]
    STEPS = LOOKS + [store] * 4 + [write, write, write_by_aio, append, append, copy, copy, punch, truncate,
                                   truncate, remap, reopen, msync, fail_writeback, fail_writeback]

    def take_turn(self):
        self.lock(self.lock_fd, fcntl.LOCK_EX)
        with open(f"{self.top}/model", "r+b") as model:
            self.model = bytearray(model.read())
            self.note("locked", len(self.model))
            looks = [self.rng.choice(self.LOOKS) for _ in range(2)]
            steps = self.rng.choices(self.STEPS, k=self.rng.randint(1, 6))
            for step in looks[:1] + steps + looks[1:]:
                self.note(step.__name__)
                step(self)
            model.seek(0)
            model.write(self.model)
            model.truncate()
        if self.rng.random() < 0.5:
            self.retired.close()
        self.lock(self.lock_fd, fcntl.LOCK_UN)


def holder(seed, top, turns, lock, faults):
    """Returns how many writebacks have failed."""
    me = Holder(seed, top, lock, faults)
    try:
        for _ in iterations(turns):
            me.take_turn()
    except Exception as e:
        raise AssertionError(f"holder {seed}, after {me.history[-40:]}") from e
    return me.failed_writebacks


def bystander(seed, top):
    rng = random.Random(seed)
    fd, direct = os.open("f", os.O_RDONLY), os.open("f", os.O_RDONLY | os.O_DIRECT)
    with faults_lock(top, fcntl.LOCK_SH):
        copy, buffer = (os.open(f"{name} of {os.getpid()}", os.O_RDWR | os.O_CREAT) for name in "ab")
        os.ftruncate(buffer, MOST_BYTES)
    mapping = mmap.mmap(buffer, 0)

    def stat():
        for _ in range(20):
            assert LEAST_BYTES <= os.stat(rng.choice(["f", fd])).st_size <= MOST_BYTES

    def read_by_aio():
        with beside_failing_writebacks():
            check_tags(aio().read(direct, 2 * MOST_BYTES, 0), "a read")

    def read_into_a_mapping():
        """Its bytes may be lost (docs/reference/posix.md)."""
        with faults_lock(top, fcntl.LOCK_SH), beside_failing_writebacks():
            try:
                assert LEAST_BYTES <= aio().read_into(direct, mapping, 0) <= MOST_BYTES
            finally:
                mapping.flush()

    def copy_from():
        with faults_lock(top, fcntl.LOCK_SH), beside_failing_writebacks():
            try:
                content = os.pread(copy, os.copy_file_range(fd, copy, MOST_BYTES, 0, 0), 0)
            except OSError as e:
                if e.errno != errno.EINVAL:  # the file has grown meanwhile, and cp(1) would read it
                    raise
                content = os.pread(fd, MOST_BYTES, 0)
            check_tags(content, "a copy")

    for _ in iterations(10):
        rng.choice([stat, stat, read_by_aio, read_into_a_mapping, copy_from])()


def may_open(root, flags):
    os.seteuid(USER)
    try:
        fd = os.open("f", flags, dir_fd=root)
    except PermissionError:
        return False
    finally:
        os.seteuid(0)
    with beside_failing_writebacks():
        os.close(fd)
    return True


def owner(seed, top, mounts):
    """Returns how many opens were allowed. A busy kernel may refuse more (docs/reference/consistency.md)."""
    rng = random.Random(seed)
    roots = [os.open(mount, os.O_PATH) for mount in mounts]
    allowed = 0
    for _ in iterations(10):
        here, there = rng.sample(roots, 2)
        flags, mode = rng.choice([(os.O_RDONLY, 0o600), (os.O_WRONLY, 0o600), (os.O_WRONLY, 0o644)])
        with faults_lock(top, fcntl.LOCK_SH):
            os.chmod("f", 0o666, dir_fd=here)
        allowed += may_open(there, flags)
        with faults_lock(top, fcntl.LOCK_SH):
            os.chmod("f", mode, dir_fd=here)
        assert not may_open(there, flags), f"open({flags}) has succeeded after chmod {mode:o}"
    return allowed


if __name__ == "__main__":
    program = {"holder": holder, "bystander": bystander, "owner": owner}[sys.argv[1]]
    print(json.dumps(program(*json.loads(sys.argv[2]))))
