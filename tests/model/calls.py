# SPDX-License-Identifier: MIT
"""calls.py - the operations of the sequential phase, as a worker executes them.

A worker runs each operation twice: in a directory of its mount, and in the *reference*, a directory
of a local file system that all workers share. Descriptors are kept in numbered *slots*.

WAY_NAME is the operation NAME made in another way, which must not change its result:

    txn                 through .raft/txn; the reference makes the plain call
    aio, uring          asynchronously; put and touch through a direct descriptor of io_uring
    aiotxn, uringtxn    both, and the process is root again before the result has come
    thread              in a thread that exits afterwards
    exec                by a child that has executed a program
"""
import contextlib
import errno
import os
import stat
import time
from typing import Any, NamedTuple

import callers
import syscalls
from async_io import QUEUES, Ring, uring
from data import LARGEST, fill
from syscalls import Mapping, opened
from transactions import attempt, commit, escape

MAPPED_BYTES = 2 * LARGEST
DIRENT_BYTES = 24  # with a name of up to four bytes


class Op(NamedTuple):
    process: int
    name: str
    args: tuple[Any, ...]

    @property
    def way(self) -> str:
        return self.name.rpartition("_")[0]

    def plain(self) -> "Op":
        return self._replace(name=self.name.rpartition("_")[2])


class Failed(NamedTuple):
    code: str

    def __repr__(self) -> str:
        return self.code


class Stat(NamedTuple):
    mode: str
    owner: tuple[int, int]
    links: int
    size: int


def _stat(s: os.stat_result) -> Stat:
    links, size = (0, 0) if stat.S_ISDIR(s.st_mode) else (s.st_nlink, s.st_size)
    return Stat(stat.filemode(s.st_mode), (s.st_uid, s.st_gid), links, size)


class Calls:
    def __init__(self, root: str) -> None:
        self.root = root
        self.fds: dict[int, int] = {}
        self.mappings: dict[int, Mapping] = {}
        self.handles: dict[int, bytes] = {}
        self.user = "root"

    def run(self, op: Op) -> Any:
        function = getattr(self, op.plain().name)
        if op.way == "thread":
            return callers.in_thread(function, *op.args)
        if op.way.removesuffix("txn") in QUEUES:
            name = op.name.replace(op.way.removesuffix("txn"), "async", 1)
            return getattr(self, name)(op.way.removesuffix("txn"), *op.args)
        return getattr(self, op.name)(*op.args)

    def at(self, path: str) -> str:
        return f"{self.root}/{path}"

    # ---- By descriptor ----

    def open(self, slot: int, path: str, flags: str) -> None:
        self.fds[slot] = os.open(self.at(path), syscalls.open_flags(flags), 0o644)

    def close(self, slot: int) -> None:
        if slot in self.mappings:
            self.mappings.pop(slot).close()
        os.close(self.fds.pop(slot))

    def pread(self, slot: int, offset: int, size: int) -> bytes:
        return os.pread(self.fds[slot], size, offset)

    def pwrite(self, slot: int, offset: int, size: int, tag: int) -> int:
        """With O_APPEND, Linux ignores the offset."""
        return os.pwrite(self.fds[slot], fill(tag, size), offset)

    def seek(self, slot: int, offset: int, whence: str) -> int:
        return os.lseek(self.fds[slot], offset, getattr(os, f"SEEK_{whence}"))

    def ftruncate(self, slot: int, size: int) -> None:
        os.ftruncate(self.fds[slot], size)

    def fsync(self, slot: int) -> None:
        os.fsync(self.fds[slot])

    def fstat(self, slot: int) -> Stat:
        return _stat(os.fstat(self.fds[slot]))

    def lock(self, slot: int, kind: str, mode: str, start: int, length: int) -> None:
        if kind == "flock":  # whether a failed conversion keeps the old lock is unspecified
            syscalls.lock(self.fds[slot], kind, "unlock")
        syscalls.lock(self.fds[slot], kind, mode, start, length)

    def rewinddir(self, slot: int) -> list[str]:
        names = sorted(syscalls.rewind_and_list(self.fds[slot]))
        os.lseek(self.fds[slot], 0, os.SEEK_SET)
        return names

    def readdir(self, slot: int, count: int) -> list[str]:
        """The next names of a listing. After its end, the next one starts."""
        names = syscalls.getdents(self.fds[slot], count * DIRENT_BYTES)
        if not names:
            os.lseek(self.fds[slot], 0, os.SEEK_SET)
        return names

    def reopen(self, slot: int) -> bytes:
        """Opens the inode without its name, as through a bind mount, and reads it."""
        return syscalls.read_file(f"/proc/self/fd/{self.fds[slot]}")

    def peek(self, slot: int) -> bytes:
        """Reads through a mapping that stays until the slot is closed."""
        if slot not in self.mappings:
            self.mappings[slot] = Mapping(self.fds[slot], MAPPED_BYTES)
        return self.mappings[slot].load(0, min(os.fstat(self.fds[slot]).st_size, MAPPED_BYTES))

    # ---- By path ----

    def cat(self, path: str, how: str) -> bytes:
        with opened(self.at(path), "RDONLY") as fd:
            if how == "read" or stat.S_ISDIR(os.fstat(fd).st_mode):
                return syscalls.read_to_end(fd)
            if how == "sparse":
                return syscalls.read_sparse(fd)
            if how == "mmap":
                size = os.fstat(fd).st_size
                with contextlib.closing(Mapping(fd, size + 1)) as mapping:
                    return mapping.load(0, size)
            with open(os.memfd_create("copy"), "rb") as copy:
                while os.sendfile(copy.fileno(), fd, None, LARGEST):
                    pass
                copy.seek(0)
                return copy.read()

    def put(self, path: str, size: int, tag: int) -> None:
        with opened(self.at(path), "WRONLY|CREAT|TRUNC") as fd:
            syscalls.write_all(fd, fill(tag, size))

    def append(self, path: str, size: int, tag: int) -> None:
        with opened(self.at(path), "WRONLY|CREAT|APPEND") as fd:
            syscalls.write_all(fd, fill(tag, size))

    def touch(self, path: str) -> None:
        with opened(self.at(path), "WRONLY|CREAT"):
            pass

    def store(self, path: str, offset: int, size: int, tag: int) -> None:
        """Writes through a shared mapping, as far as the file reaches."""
        with opened(self.at(path), "RDWR") as fd:
            size = min(size, os.fstat(fd).st_size - offset)
            if size > 0:
                with contextlib.closing(Mapping(fd, offset + size, writable=True)) as mapping:
                    mapping.store(offset, fill(tag, size))

    def truncate(self, path: str, size: int) -> None:
        os.truncate(self.at(path), size)

    def chmod(self, path: str, mode: str) -> None:
        os.chmod(self.at(path), int(mode, 8))

    def chown(self, path: str, uid: int, gid: int) -> None:
        os.chown(self.at(path), uid, gid)

    def stat(self, path: str) -> Stat:
        return _stat(os.lstat(self.at(path)))

    def listdir(self, path: str) -> list[str]:
        return sorted(os.listdir(self.at(path)))

    def rename(self, path: str, to: str) -> None:
        os.rename(self.at(path), self.at(to))

    def exchange(self, path: str, to: str) -> None:
        syscalls.exchange(self.at(path), self.at(to))

    def link(self, path: str, to: str) -> None:
        os.link(self.at(path), self.at(to), follow_symlinks=False)

    def symlink(self, path: str, target: str) -> None:
        os.symlink(target, self.at(path))

    def unlink(self, path: str) -> None:
        os.unlink(self.at(path))

    def mkdir(self, path: str) -> None:
        os.mkdir(self.at(path))

    def rmdir(self, path: str) -> None:
        os.rmdir(self.at(path))

    # ---- By file handle ----

    def remember(self, number: int, path: str) -> None:
        self.handles[number] = syscalls.name_to_handle(self.at(path))

    def recall(self, number: int) -> bytes | Stat:
        with opened(self.root, "RDONLY") as mount_fd:
            fd = syscalls.open_by_handle(mount_fd, self.handles[number])
        try:
            s = os.fstat(fd)
            return _stat(s) if stat.S_ISDIR(s.st_mode) else syscalls.read_to_end(fd)
        finally:
            os.close(fd)

    # ---- Other callers ----

    def become(self, user: str) -> None:
        callers.become(user)
        self.user = user

    def spawn(self, inherits: bool) -> None:
        callers.spawn(self.fds.values() if inherits else ())

    def exec_pwrite(self, slot: int, offset: int, size: int, tag: int) -> int:
        os.lseek(self.fds[slot], offset, os.SEEK_SET)
        return callers.write_in_child(self.fds[slot], fill(tag, size))

    # ---- Asynchronously ----

    def async_pread(self, queue: str, slot: int, offset: int, size: int) -> bytes:
        os.fstat(self.fds[slot])  # the read stops at the size that the kernel has cached
        return QUEUES[queue]().read(self.fds[slot], size, offset)

    def async_pwrite(self, queue: str, slot: int, offset: int, size: int, tag: int) -> int:
        return QUEUES[queue]().write(self.fds[slot], fill(tag, size), offset)

    def async_fsync(self, queue: str, slot: int) -> None:
        QUEUES[queue]().fsync(self.fds[slot])

    def async_put(self, _: str, path: str, size: int, tag: int) -> None:
        uring().open_direct(self.at(path), syscalls.open_flags("WRONLY|CREAT|TRUNC"))
        try:
            if uring().write(Ring.DIRECT, fill(tag, size), 0) != size:
                raise OSError(errno.EIO, "short write")
        finally:
            uring().close_direct()

    def async_touch(self, _: str, path: str) -> None:
        uring().open_and_close_direct(self.at(path), syscalls.open_flags("WRONLY|CREAT"))
        os.stat(self.at(path))  # waits for the creation, which that close could not

    def asynctxn_put(self, queue: str, path: str, size: int, tag: int) -> None:
        text = f"put {self._key(path)} {escape(fill(tag, size))}\ncommit".encode()
        with opened(f"{os.path.dirname(self.root)}/.raft/txn", "WRONLY") as fd:
            if self.user == "root":  # an old thread's io_uring worker may lack root's capabilities
                callers.in_thread(QUEUES[queue]().write, fd, text, 0)
                return
            try:
                QUEUES[queue]().write(fd, text, 0, meanwhile=lambda: callers.become("root"))
            finally:
                callers.become(self.user)

    # ---- Through .raft/txn ----

    def _commit(self, line: str) -> dict[str, bytes | None]:
        return commit(os.path.dirname(self.root), line).values()

    def _key(self, path: str) -> str:
        return f"{os.path.basename(self.root)}/{path}"

    def txn_put(self, path: str, size: int, tag: int) -> None:
        self._commit(f"put {self._key(path)} {escape(fill(tag, size))}")

    def txn_cat(self, path: str, _: str) -> bytes | None:
        return self._commit(f"get {self._key(path)}")[self._key(path)]

    def txn_rename(self, path: str, to: str) -> None:
        self._commit(f"rename {self._key(path)} {self._key(to)}")

    def txn_unlink(self, path: str) -> None:
        self._commit(f"delete {self._key(path)}")

    def rollback(self, path: str, to: str) -> str | None:
        """Fails at its last line, if not before."""
        a, b = self._key(path), self._key(to)
        return attempt(os.path.dirname(self.root), f"put {a} undone", f"rename {a} {b}", f"delete {b}",
                       f"mkdir {b}", f"mkdir {b}").error

    def sleep(self, milliseconds: int) -> None:
        """Lets the daemon's timers fire."""
        time.sleep(milliseconds / 1000)


_sides: dict[str, Calls] = {}  # of this worker


def begin(mount: str, reference: str) -> None:
    _sides.update(mount=Calls(mount), reference=Calls(reference))


def execute(side: str, op: Op) -> Any:
    try:
        return _sides[side].run(op)
    except OSError as e:
        return Failed(errno.errorcode[e.errno or 0])


def end() -> None:
    callers.become("root")
    for calls in _sides.values():
        for slot in list(calls.fds):
            with contextlib.suppress(OSError):  # only after a violation is anything still open
                calls.close(slot)
