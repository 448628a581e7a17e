# SPDX-License-Identifier: MIT
"""players.py - the processes that make the calls of cases.py."""
import contextlib
import ctypes
import errno
import fcntl
import multiprocessing
import os
import struct
from collections.abc import Callable
from multiprocessing.connection import Connection

from cases import FLAGS, OLD_VALUE, RANGE_OFFSET, UIDS, Call

NO_ID = 0xffffffff
DEFAULT_ACL = struct.pack("<I", 2) + b"".join(struct.pack("<HHI", *entry) for entry in [
    (1, 6, NO_ID), *((2, 6, uid) for uid in sorted(set(UIDS.values()))), (4, 0, NO_ID), (16, 6, NO_ID),
    (32, 0, NO_ID)])


def looks(s: os.stat_result) -> tuple[int, int, int, int]:
    return s.st_size, s.st_mode & 0o7777, s.st_uid, s.st_nlink


def read(path: str) -> bytes:
    with open(path, "rb", buffering=0) as f:
        return f.read(4096)


def sync(path: str, how: Callable[[int], object]) -> None:
    fd = os.open(path, os.O_RDONLY)
    try:
        how(fd)
    finally:
        os.close(fd)


def syncfs(fd: int) -> None:
    assert ctypes.CDLL(None).syncfs(fd) == 0


class Player:
    """Runs in its own process. The directory's parent has the file `lock`."""

    def __init__(self) -> None:
        self.directory = ""
        self.fds: list[int] = []
        self.held: list[int] = []  # the descriptor of `lock`, while it has that

    def enter(self, directory: str) -> None:
        assert not self.fds
        self.directory = directory
        for fd in self.held:
            fcntl.flock(fd, fcntl.LOCK_UN)  # close(2) would not wait for that
        self.abandon()

    def abandon(self) -> None:
        """Closes all descriptors, whose node may have stopped."""
        for fd in self.fds + self.held:
            with contextlib.suppress(OSError):
                os.close(fd)
        self.fds, self.held = [], []

    def prepare(self, has_acl: bool, has_file: bool) -> None:
        os.mkdir(self.directory)
        if has_acl:
            os.setxattr(self.directory, "system.posix_acl_default", DEFAULT_ACL)
        if has_file:
            with open(f"{self.directory}/f", "wb") as f:
                f.write(OLD_VALUE)

    def call(self, call: Call) -> object:
        path = f"{self.directory}/f"
        match call.kind:
            case "open":
                self.fds.append(os.open(path, sum(FLAGS[letter] for letter in call.flags), 0o666))
            case "stat":
                return looks(os.stat(path))
            case "read":
                return read(path)
            case "chmod":
                os.chmod(path, 0o600)
            case "chmod_dir":
                os.chmod(self.directory, 0o555)
            case "unlink":
                os.unlink(path)
            case "rename":
                os.rename(path, f"{self.directory}/g")
            case "unlock":
                with open(f"{os.path.dirname(self.directory)}/lock", "rb", buffering=0) as lock:
                    fcntl.flock(lock, fcntl.LOCK_SH)
                    fcntl.flock(lock, fcntl.LOCK_UN)
            case "lock":
                self.held.append(os.open(f"{os.path.dirname(self.directory)}/lock", os.O_RDONLY))
                fcntl.flock(self.held[0], fcntl.LOCK_SH)
            case "release":
                fcntl.flock(self.held[0], fcntl.LOCK_UN)
                fcntl.flock(self.held[0], fcntl.LOCK_SH)
            case "sync_file":
                sync(path, os.fsync)
            case "sync_dir":
                sync(self.directory, os.fsync)
            case "syncfs":
                sync(self.directory, syncfs)
            case _ if self.fds:
                return self.use(self.fds[-1], call)
        return None

    def use(self, fd: int, call: Call) -> object:
        match call.kind:
            case "write":
                assert os.write(fd, call.data) == len(call.data)
            case "pwrite":
                assert os.pwrite(fd, call.data, RANGE_OFFSET) == len(call.data)
            case "overflow" if not fcntl.fcntl(fd, fcntl.F_GETFL) & os.O_APPEND:
                os.pwrite(fd, b"!", 1 << 62)
            case "shorten":
                os.ftruncate(fd, 2)
            case "ftruncate":
                os.ftruncate(fd, 0)
            case "fsync":
                os.fsync(fd)
            case "fdatasync":
                os.fdatasync(fd)
            case "dup":
                self.fds[-1] = os.dup(fd)
                os.close(fd)
            case "close":
                os.close(self.fds.pop())
            case "fstat":
                return looks(os.fstat(fd))
        return None


def serve(pipe: Connection, uid: int) -> None:
    os.setgroups([])
    os.setresgid(uid, uid, uid)
    os.setresuid(uid, uid, uid)
    os.umask(0)
    player = Player()
    while True:
        method, *arguments = pipe.recv()
        try:
            result = getattr(player, method)(*arguments)
        except OSError as e:
            result = errno.errorcode[e.errno]
        pipe.send(result)


class Remote:
    """A Player's process. A result is a value, None, or the name of an error."""

    def __init__(self, uid: int) -> None:
        self.pipe, theirs = multiprocessing.Pipe()
        context = multiprocessing.get_context("fork")
        self.process = context.Process(target=serve, args=(theirs, uid), daemon=True)
        self.process.start()
        theirs.close()

    def start(self, method: str, *arguments: object) -> None:
        self.pipe.send((method, *arguments))

    def close(self) -> None:
        self.process.kill()
        self.process.join()
