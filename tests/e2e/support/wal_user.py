# SPDX-License-Identifier: MIT
"""wal_user.py - calls for a program (lingering.py) that uses a database in WAL mode, or its lock bytes."""
import contextlib
import fcntl
import os
import sqlite3
import struct
from typing import Any

FLOCK = struct.Struct("hhqqi4x")
TYPES = {"r": fcntl.F_RDLCK, "w": fcntl.F_WRLCK, "u": fcntl.F_UNLCK}


class Database:
    def __init__(self, timeout_s: float = 0) -> None:
        self.connection = sqlite3.connect("db", isolation_level=None, timeout=timeout_s)

    def __call__(self, *statements: str) -> Any:
        """The first value of the last statement, or SQLite's error."""
        try:
            results = [self.connection.execute(statement).fetchall() for statement in statements]
        except sqlite3.Error as e:
            return str(e)
        return results[-1][0][0] if results[-1] else None


class Bytes:
    """A mode is r, w or u, as in TYPES."""

    def __init__(self, name: str = "db-shm") -> None:
        self.name = name
        self.fd = os.open(name, os.O_RDWR | os.O_CREAT)

    def call(self, command: int, mode: str, first: int, count: int) -> tuple[int, ...]:
        asked = FLOCK.pack(TYPES[mode], os.SEEK_SET, first, count, 0)
        return FLOCK.unpack(fcntl.fcntl(self.fd, command, asked))

    def set(self, mode: str, first: int, count: int = 1) -> None:
        self.call(fcntl.F_SETLK, mode, first, count)

    def wait(self, mode: str, first: int, count: int = 1) -> None:
        self.call(fcntl.F_SETLKW, mode, first, count)

    def find(self, mode: str, first: int, count: int = 1) -> tuple[str, int, int, int] | None:
        """The mode, first byte, count and process of a lock that is in the way."""
        kind, _, first, count, pid = self.call(fcntl.F_GETLK, mode, first, count)
        return None if kind == fcntl.F_UNLCK else ("w" if kind == fcntl.F_WRLCK else "r", first, count, pid)

    def raise_counter(self, waits: bool) -> None:
        """The counter is the file's size, and byte 120 guards it."""
        while True:
            with contextlib.suppress(BlockingIOError):
                (self.wait if waits else self.set)("w", 120)
                break
        os.pwrite(self.fd, b"x", os.fstat(self.fd).st_size)
        self.set("u", 120)

    def reopen(self) -> None:
        os.close(self.fd)
        self.fd = os.open(self.name, os.O_RDWR)
