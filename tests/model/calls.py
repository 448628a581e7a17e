# SPDX-License-Identifier: MIT
"""calls.py - the operations of the sequential phase, as a worker executes them.

A worker runs each operation twice: in a directory of its mount, and in the *reference*, a directory
of a local file system that all workers share. Descriptors are kept in numbered *slots*.
"""
import contextlib
import errno
import os
import stat
import time
from typing import Any, NamedTuple

import syscalls
from data import LARGEST, fill
from syscalls import Mapping, opened
from transactions import attempt, commit, escape

MAPPED_BYTES = 2 * LARGEST


class Op(NamedTuple):
    process: int
    name: str
    args: tuple[Any, ...]

    def plain(self) -> "Op":
        """txn_NAME is NAME made through .raft/txn: the reference and the oracle know no difference."""
        return self._replace(name=self.name.removeprefix("txn_"))


class Failed(NamedTuple):
    code: str

    def __repr__(self) -> str:
        return self.code


class Stat(NamedTuple):
    kind: str
    links: int
    size: int


def _stat(s: os.stat_result) -> Stat:
    kind = stat.filemode(s.st_mode)[0]
    return Stat(kind, 0, 0) if kind == "d" else Stat(kind, s.st_nlink, s.st_size)


class Calls:
    def __init__(self, root: str) -> None:
        self.root = root
        self.fds: dict[int, int] = {}
        self.mappings: dict[int, Mapping] = {}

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
        return sorted(syscalls.rewind_and_list(self.fds[slot]))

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

    def store(self, path: str, offset: int, size: int, tag: int) -> None:
        """Writes through a shared mapping, as far as the file reaches."""
        with opened(self.at(path), "RDWR") as fd:
            size = min(size, os.fstat(fd).st_size - offset)
            if size > 0:
                with contextlib.closing(Mapping(fd, offset + size, writable=True)) as mapping:
                    mapping.store(offset, fill(tag, size))

    def truncate(self, path: str, size: int) -> None:
        os.truncate(self.at(path), size)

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
        return getattr(_sides[side], op.name)(*op.args)
    except OSError as e:
        return Failed(errno.errorcode[e.errno or 0])


def end() -> None:
    for calls in _sides.values():
        for slot in list(calls.fds):
            with contextlib.suppress(OSError):  # only after a violation is anything still open
                calls.close(slot)
