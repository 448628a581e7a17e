# SPDX-License-Identifier: MIT
"""Programs (lingering.py) that map the file `f`, and whose writeback fails."""
import os

from cluster import PATIENCE_S

# Python's mmap keeps a descriptor. This one leaves only the mapping, as Go's programs do.
PRELUDE = """
import ctypes
libc = ctypes.CDLL(None, use_errno=True)
libc.mmap.restype = ctypes.c_void_p
def map_file(fd):
    return ctypes.c_void_p(libc.mmap(None, 3, 3, mmap.MAP_SHARED, fd, ctypes.c_long(0)))
def msync():
    return errno.errorcode[ctypes.get_errno()] if libc.msync(page, 3, 4) else None
"""
OPEN = "fd = open('f', O_RDWR)"
MAP = f"exec({PRELUDE!r}); {OPEN}; page = map_file(fd); ctypes.string_at(page, 3)"
REWRITE = MAP.replace(OPEN, "fd = open('f', O_RDWR | O_TRUNC); write(fd, b'old')")
STORE = "ctypes.memmove(page, b'new', 3)"
# An open or else mmap(2) writes the page back, and a close waits for that.
LAUNDER = "again = open('f', O_RDONLY); mmap.mmap(again, 1, mmap.MAP_PRIVATE).close(); close(again)"
UNMAP = "libc.munmap(page, 3)"
LOCK = "lock = open('lock', O_RDWR | O_CREAT); fcntl.flock(lock, fcntl.LOCK_EX)"

# The kernel would give its error to the first of them that can take one, and to the fsync.
USE = ("pread(fd, 3, 0); pwrite(fd, b'o', 0); posix_fallocate(fd, 0, 3); close(dup(fd)); fsync(fd); "
       "m = mmap.mmap(fd, 0); m[:1] = b'o'; m.flush(); m.close(); close(fd)")
USE_WITHOUT_SYNC = "pread(fd, 3, 0); pwrite(fd, b'o', 0); posix_fallocate(fd, 0, 3); close(fd)"


def fail_writeback(node, mapper, fault="refuse", then=LAUNDER):
    os.getxattr(node.path(".status"), f"trusted.raftfs.{fault}")
    mapper.do(f"{STORE}; {then}")


def store_and_exit(mapper):
    mapper.start(f"{STORE} and _exit(0)")
    mapper.process.wait(PATIENCE_S)


def sync_twice(process):
    """As `sync f` does."""
    process.do("other = open('f', O_RDONLY)")
    return [process("fsync(other)"), process("fsync(other)")]
