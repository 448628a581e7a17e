# SPDX-License-Identifier: MIT
"""kills_jobs.py - the programs that kills.py runs, and the checks of what they have done.

A *job* is a process that lives through all kills, with one working directory. It repeats a *step*,
and gives each a number. A step is *acknowledged* if it returns, and *refused* after EROFS. After any
other error that its job allows, it may or may not have happened. Every further error is a violation.

Only the standard library and inotify.py are used, so that tests/package can copy this.
"""
import collections
import contextlib
import errno
import fcntl
import itertools
import mmap
import os
import random
import sqlite3
import time
from collections.abc import Iterator
from dataclasses import dataclass, field

from inotify import Watcher

OF_A_CHANGE = (errno.ETIMEDOUT, errno.EROFS)
PIECE_BYTES = 4096
VALUE_BYTES = 3 * PIECE_BYTES
LINES_PER_HOLD = 4
WAYS = "overwritten", "truncated", "replaced"


class Violation(AssertionError):
    pass


class Number:
    """It is shared with the processes that are forked afterwards."""

    def __init__(self) -> None:
        self.memory = memoryview(mmap.mmap(-1, 8)).cast("q")

    def get(self) -> int:
        return self.memory[0]

    def set(self, value: int) -> None:
        self.memory[0] = value


@dataclass
class Outcomes:
    acknowledged: set[int] = field(default_factory=set)
    refused: set[int] = field(default_factory=set)
    errors: list[tuple[int, str]] = field(default_factory=list)  # the latest kill, and the error's name


@contextlib.contextmanager
def opened(path: str, flags: int) -> Iterator[int]:
    fd = os.open(path, flags, 0o644)
    try:
        yield fd
    finally:
        os.close(fd)


def write(fd: int, data: bytes) -> None:
    if os.write(fd, data) != len(data):
        raise Violation("a write is short")


def put(path: str, data: bytes) -> None:
    with opened(path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC) as fd:
        write(fd, data)


def value(version: int) -> bytes:
    return b"%015d\n" % version * (VALUE_BYTES // 16)


def version_of(data: bytes) -> int:
    if not data[:15].isdigit() or data != value(int(data[:15])):
        raise Violation(f"a value is mixed: {len(data)} bytes of {sorted(set(data.split()))}")
    return int(data[:15])


def read_lines(path: str) -> list[tuple[str, int]]:
    """Each begins with a job's name and a step's number."""
    with open(path) as f:
        return [(words[0], int(words[1])) for words in map(str.split, f)]


class Job:
    ERRORS: tuple[int, ...] = OF_A_CHANGE
    REST_S = 0.02

    def __init__(self, name: str) -> None:
        self.name = name
        self.rng = random.Random()
        self.done = Number()  # the last step that was acknowledged
        self.successes, self.quota = Number(), Number()  # it rests while it has so many
        self.outcomes = Outcomes()

    def prepare(self, directory: str) -> None:
        """In the driver, before any job runs."""

    def begin(self) -> None:
        """What it opens here must outlive every kill."""

    def step(self, number: int) -> None:
        raise NotImplementedError

    def check(self, directory: str) -> None:
        """In the driver, after all jobs have ended."""

    def pause(self, most_s: float) -> None:
        time.sleep(self.rng.uniform(0, most_s))

    def run(self, kills: Number, stops: Number) -> Outcomes:
        self.begin()
        for number in itertools.takewhile(lambda _: not stops.get(), itertools.count(1)):
            while self.successes.get() >= self.quota.get() and not stops.get():
                time.sleep(0.05)
            try:
                self.step(number)
                self.outcomes.acknowledged.add(number)
                self.done.set(number)
                self.successes.set(len(self.outcomes.acknowledged))
            except OSError as e:
                if e.errno not in self.ERRORS:
                    raise
                if e.errno == errno.EROFS:
                    self.outcomes.refused.add(number)
                self.outcomes.errors.append((kills.get(), errno.errorcode[e.errno]))
            self.pause(self.REST_S)
        return self.outcomes

    def check_once(self, found: list[tuple[str, int]]) -> None:
        own = [number for name, number in found if name == self.name]
        if twice := [number for number, count in collections.Counter(own).items() if count > 1]:
            raise Violation(f"{self.name}: steps were applied twice: {twice}")
        if lost := self.outcomes.acknowledged - set(own):
            raise Violation(f"{self.name}: acknowledged steps are lost: {sorted(lost)}")
        if refused := self.outcomes.refused & set(own):
            raise Violation(f"{self.name}: steps that gave EROFS have happened: {sorted(refused)}")
        if own != sorted(own):
            raise Violation(f"{self.name}: a step has landed after a later one")


class Appender(Job):
    def begin(self) -> None:
        self.fd = os.open("log", os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o644)

    def step(self, number: int) -> None:
        write(self.fd, f"{self.name} {number}\n".encode())

    def check(self, directory: str) -> None:
        self.check_once(read_lines(f"{directory}/log"))


class Writer(Job):
    """It alone changes the file of its name, in one of the WAYS. A step's number is the version."""
    ERRORS = (*OF_A_CHANGE, errno.ESTALE)

    def __init__(self, name: str, way: str) -> None:
        super().__init__(name)
        self.way = way

    def prepare(self, directory: str) -> None:
        put(f"{directory}/{self.name}", value(0))

    def begin(self) -> None:
        self.fd = os.open(self.name, os.O_RDWR)

    def step(self, number: int) -> None:
        if self.way == "overwritten":
            os.lseek(self.fd, 0, os.SEEK_SET)
            write(self.fd, value(number))
        elif self.way == "truncated":
            put(self.name, value(number))
        else:  # a rename that has timed out may still take its file away
            temporary = f"{self.name}.{len(self.outcomes.errors)}"
            put(temporary, value(number))
            os.rename(temporary, self.name)

    def check(self, directory: str) -> None:
        with open(f"{directory}/{self.name}", "rb") as f:
            if (found := version_of(f.read())) < self.done.get():
                raise Violation(f"{self.name}: version {self.done.get()} is lost; {found} is there")


class Reader(Job):
    """
    It reads in pieces. With `is_current`, it must see each version that was acknowledged before.
    ETIMEDOUT is for kills_trial.py to judge.
    """
    ERRORS = (errno.ESTALE, errno.ETIMEDOUT)

    def __init__(self, name: str, writer: Writer, is_current: bool) -> None:
        super().__init__(name)
        self.writer, self.is_current, self.seen = writer, is_current, 0

    def read(self, fd: int) -> None:
        data = b""
        while piece := os.pread(fd, PIECE_BYTES, len(data)):
            data += piece
            self.pause(0.02)
        if (found := version_of(data)) < self.seen:
            raise Violation(f"a value is stale: version {found} of {self.writer.name}, after {self.seen}")
        self.seen = found

    def step(self, number: int) -> None:
        self.seen = max(self.seen, self.writer.done.get() * self.is_current)
        with opened(self.writer.name, os.O_RDONLY) as fd:
            self.read(fd)


class Rereader(Reader):
    """With one descriptor, which sees its node's replica."""

    def begin(self) -> None:
        self.fd = os.open(self.writer.name, os.O_RDONLY)

    def step(self, number: int) -> None:
        self.seen = max(self.seen, self.writer.done.get() * self.is_current)
        self.read(self.fd)


class Holder(Job):
    """Under a lock it appends some lines to another file. No rival's may come between them."""
    ERRORS = (*OF_A_CHANGE, errno.EIO)

    def __init__(self, name: str, call: str) -> None:
        super().__init__(name)
        self.call = call

    def prepare(self, directory: str) -> None:
        put(f"{directory}/{self.call}", b"")
        put(f"{directory}/{self.call}.log", b"")

    def begin(self) -> None:
        self.fd = os.open(f"{self.call}.log", os.O_WRONLY | os.O_APPEND)

    def step(self, number: int) -> None:
        with opened(self.call, os.O_RDWR) as lock:
            getattr(fcntl, self.call)(lock, fcntl.LOCK_EX)
            for line in range(LINES_PER_HOLD):
                write(self.fd, f"{self.name} {number * LINES_PER_HOLD + line}\n".encode())
                self.pause(0.04)

    def check(self, directory: str) -> None:
        lines = read_lines(f"{directory}/{self.call}.log")
        for before, (name, number) in zip([None, *lines], lines):
            if number % LINES_PER_HOLD and before != (name, number - 1):
                raise Violation(f"a lock has two writers: {name} {number} follows {before}")
        self.check_once([(name, number // LINES_PER_HOLD) for name, number in lines
                         if number % LINES_PER_HOLD == LINES_PER_HOLD - 1])


class Follower(Job):
    """It reads a file only when inotify says so. The driver changes that once for each kill."""
    ERRORS = Reader.ERRORS
    PATH = "watched/key"

    def __init__(self, name: str) -> None:
        super().__init__(name)
        self.seen, self.is_told = Number(), False

    def prepare(self, directory: str) -> None:
        os.makedirs(f"{directory}/watched", exist_ok=True)
        put(f"{directory}/{self.PATH}", value(0))

    def begin(self) -> None:
        self.watcher = Watcher("watched")

    def step(self, number: int) -> None:
        self.is_told = self.watcher.take(0.1) or self.is_told
        self.watcher.events.clear()
        if self.is_told:
            with opened(self.PATH, os.O_RDONLY) as fd:
                self.seen.set(version_of(os.read(fd, 2 * VALUE_BYTES)))
            self.is_told = False


class Database(Job):
    """SQLite. A transaction adds a row, and counts it on another page."""
    ERRORS = (errno.EIO,)
    REST_S = 0.1
    FAILURES = ("SQLITE_IOERR", "SQLITE_CANTOPEN", "SQLITE_BUSY", "SQLITE_READONLY")

    def prepare(self, directory: str) -> None:
        with contextlib.closing(sqlite3.connect(f"{directory}/db")) as db:
            db.executescript("CREATE TABLE IF NOT EXISTS steps (job, number);"
                             "CREATE TABLE IF NOT EXISTS total AS SELECT 0 AS count")

    def begin(self) -> None:
        self.db = sqlite3.connect("db", timeout=1, isolation_level=None)

    def step(self, number: int) -> None:
        try:
            self.db.execute("BEGIN IMMEDIATE")
            self.check_total(self.db)
            self.db.execute("INSERT INTO steps VALUES (?, ?)", (self.name, number))
            self.db.execute("UPDATE total SET count = count + 1")
            self.db.execute("COMMIT")
        except sqlite3.OperationalError as e:
            if not e.sqlite_errorname.startswith(self.FAILURES):
                raise
            self.db.close()  # which ends the fence
            self.db = sqlite3.connect("db", timeout=1, isolation_level=None)
            raise OSError(errno.EIO, e.sqlite_errorname) from None

    @staticmethod
    def check_total(db: sqlite3.Connection) -> None:
        (counts,) = db.execute("SELECT count, (SELECT count(*) FROM steps) FROM total").fetchall()
        if counts[0] != counts[1]:
            raise Violation(f"a transaction is there in part: a total of {counts[0]}, and {counts[1]} rows")

    def check(self, directory: str) -> None:
        with contextlib.closing(sqlite3.connect(f"{directory}/db")) as db:
            if (verdict := db.execute("PRAGMA integrity_check").fetchall()) != [("ok",)]:
                raise Violation(f"the database is corrupt: {verdict}")
            self.check_total(db)
            self.check_once(db.execute("SELECT job, number FROM steps ORDER BY rowid").fetchall())
