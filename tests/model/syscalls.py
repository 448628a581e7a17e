# SPDX-License-Identifier: MIT
"""syscalls.py - system calls that Python's library does not offer in the form needed here."""
import contextlib
import ctypes
import errno
import fcntl
import mmap
import os
import re
import struct
from collections.abc import Iterator

_libc = ctypes.CDLL(None, use_errno=True)
_libc.mmap.restype = ctypes.c_ssize_t
_libc.mmap.argtypes = (ctypes.c_void_p, ctypes.c_size_t, ctypes.c_int, ctypes.c_int, ctypes.c_int,
                       ctypes.c_long)
_libc.munmap.argtypes = (ctypes.c_void_p, ctypes.c_size_t)
_libc.msync.argtypes = (ctypes.c_void_p, ctypes.c_size_t, ctypes.c_int)
_MS_SYNC = 4
_RENAME_EXCHANGE = 2
_AT_FDCWD = -100
_AT_SYMLINK_FOLLOW = 0x400
_FSCONFIG, _FSPICK, _FSCONFIG_CMD_RECONFIGURE = 431, 433, 7

KERNEL = tuple(map(int, re.findall(r"\d+", os.uname().release)[:2]))
LOCK_KINDS = ("flock", "posix", "ofd")


def _checked(result: int) -> int:
    if result == -1:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return result


def open_flags(names: str) -> int:
    """'WRONLY|TRUNC' as a number."""
    return sum(getattr(os, f"O_{name}") for name in names.split("|"))


@contextlib.contextmanager
def opened(path: str, flags: str) -> Iterator[int]:
    fd = os.open(path, open_flags(flags), 0o644)
    try:
        yield fd
    finally:
        os.close(fd)


def read_to_end(fd: int, piece: int = 128 * 1024) -> bytes:
    return b"".join(iter(lambda: os.read(fd, piece), b""))


def read_file(path: str) -> bytes:
    with opened(path, "RDONLY") as fd:
        return read_to_end(fd)


def write_all(fd: int, data: bytes) -> None:
    """A short write is continued, so that its cause is reported."""
    while data:
        data = data[os.write(fd, data):]


def read_sparse(fd: int) -> bytes:
    """As cp(1) does: only what SEEK_DATA and SEEK_HOLE report as data is read."""
    content, end = bytearray(os.fstat(fd).st_size), 0
    while True:
        try:
            start = os.lseek(fd, end, os.SEEK_DATA)
        except OSError as e:
            if e.errno != errno.ENXIO:
                raise
            return bytes(content)
        end = os.lseek(fd, start, os.SEEK_HOLE)
        if end <= start:
            raise OSError(errno.ESPIPE, f"data at {start} ends at {end}")
        content[start:end] = os.pread(fd, end - start, start)


def getdents(fd: int, buffer_bytes: int = 32768) -> list[str]:
    """The next names, with "." and ".."; none at the end."""
    buffer, names = ctypes.create_string_buffer(buffer_bytes), []
    size = _libc.getdents64(fd, buffer, len(buffer))
    if size == -1 and ctypes.get_errno() == errno.ENOENT:  # removed: empty, as for readdir(3)
        return []
    entries = buffer.raw[:_checked(size)]
    while entries:
        names.append(entries[19:entries.index(0, 19)].decode())
        entries = entries[struct.unpack_from("H", entries, 16)[0]:]
    return names


def rewind_and_list(fd: int) -> list[str]:
    """Unlike os.listdir(fd) it calls no fstat(2), which would bring the replica up to date."""
    os.lseek(fd, 0, os.SEEK_SET)
    return [name for names in iter(lambda: getdents(fd), []) for name in names if name not in (".", "..")]


def name_to_handle(path: str) -> bytes:
    handle = ctypes.create_string_buffer(struct.pack("Ii128x", 128, 0))
    _checked(_libc.name_to_handle_at(_AT_FDCWD, path.encode(), handle, ctypes.byref(ctypes.c_int()),
                                     _AT_SYMLINK_FOLLOW))
    return handle.raw


def open_by_handle(mount_fd: int, handle: bytes) -> int:
    return _checked(_libc.open_by_handle_at(mount_fd, handle, os.O_RDONLY | os.O_CLOEXEC))


def evict_pages(path: str) -> None:
    with opened(path, "RDONLY") as fd:
        os.fdatasync(fd)
        os.posix_fadvise(fd, 0, 0, os.POSIX_FADV_DONTNEED)


def evict_inodes(mount: str) -> None:
    """The unused ones of that mount, as a remount that changes no option does."""
    fd = _checked(_libc.syscall(_FSPICK, _AT_FDCWD, mount.encode(), 1))
    try:
        _checked(_libc.syscall(_FSCONFIG, fd, _FSCONFIG_CMD_RECONFIGURE, None, None, 0))
    finally:
        os.close(fd)


def exchange(a: str, b: str) -> None:
    _checked(_libc.renameat2(_AT_FDCWD, a.encode(), _AT_FDCWD, b.encode(), _RENAME_EXCHANGE))


def lock(fd: int, kind: str, mode: str, start: int = 0, length: int = 0, wait: bool = False) -> None:
    """`mode` is 'shared', 'exclusive' or 'unlock'. flock ignores the range."""
    if kind == "flock":
        how = {"shared": fcntl.LOCK_SH, "exclusive": fcntl.LOCK_EX, "unlock": fcntl.LOCK_UN}[mode]
        fcntl.flock(fd, how | (0 if wait else fcntl.LOCK_NB))
        return
    how = {"shared": fcntl.F_RDLCK, "exclusive": fcntl.F_WRLCK, "unlock": fcntl.F_UNLCK}[mode]
    commands = {"posix": (fcntl.F_SETLK, fcntl.F_SETLKW), "ofd": (fcntl.F_OFD_SETLK, fcntl.F_OFD_SETLKW)}
    fcntl.fcntl(fd, commands[kind][wait], struct.pack("hhqqi4x", how, os.SEEK_SET, start, length, 0))


class Mapping:
    """
    A shared mapping, which may extend beyond the end of the file. The kernel copies to and from it,
    so a fault is reported as EFAULT instead of SIGBUS. Unlike mmap.mmap it duplicates no descriptor.
    """

    def __init__(self, fd: int, size: int, writable: bool = False) -> None:
        protection = mmap.PROT_READ | (mmap.PROT_WRITE if writable else 0)
        self.size = size
        self.address = _checked(_libc.mmap(None, size, protection, mmap.MAP_SHARED, fd, 0))
        self.scratch = os.memfd_create("scratch")

    def _view(self, offset: int, size: int) -> memoryview:
        assert offset + size <= self.size
        return memoryview((ctypes.c_char * size).from_address(self.address + offset))

    def load(self, offset: int, size: int) -> bytes:
        if os.pwrite(self.scratch, self._view(offset, size), 0) != size:
            raise OSError(errno.EFAULT, "the mapping is not readable to its end")
        return os.pread(self.scratch, size, 0)

    def store(self, offset: int, data: bytes, sync: bool = True) -> None:
        os.pwrite(self.scratch, data, 0)
        if os.preadv(self.scratch, [self._view(offset, len(data))], 0) != len(data):
            raise OSError(errno.EFAULT, "the mapping is not writable to its end")
        if sync:
            _checked(_libc.msync(self.address, self.size, _MS_SYNC))

    def close(self) -> None:
        _libc.munmap(self.address, self.size)
        os.close(self.scratch)
