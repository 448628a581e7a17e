# SPDX-License-Identifier: MIT
"""buffered_actors.py - the processes of the phase `buffered`, and the calls that they record.

A *writer* changes a directory of its own, one change after another, until its first error. Each
change leads to a new *state*, so what a directory shows tells how many of them it has. A *look*
reads one aspect of a writer's directory. A *witness* keeps committing outside the volumes, which
proves that the leader hears its node.

The driver announces each *stage* of a round by a file in the local directory `control`. To save
processor time, actors are quick only at the beginning of a stage.
"""
import contextlib
import errno
import functools
import os
import random
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from data import fill
from syscalls import getdents, lock, opened, read_file, write_all

TAG = 1  # a log is a prefix of the data with this tag
MOST_NAMES = 6  # so that one request lists them
WARM_UP = 6  # changes before a writer is ready for the fault
QUICK_STEPS, QUICK_S, SLOW_S, LOOK_S, WITNESS_S = 25, 0.008, 0.2, 0.15, 0.5


class State(NamedTuple):
    log: int | bytes  # its size; or its content, if no writer has written that
    entries: dict[str, bytes | str | None]  # content, a link's target, or None for a directory

    def aspect(self, name: str) -> object:
        return sorted(self.entries) if name == "listing" else self.log


@dataclass
class Call:
    kind: str
    start: float  # CLOCK_MONOTONIC, which all processes share
    end: float = 0
    error: str = ""
    target: str = ""  # of a look: the writer's name
    seen: object = None


@dataclass
class Journal:
    name: str
    node: int
    volume: str
    calls: list[Call] = field(default_factory=list)
    # A writer's, by the number of changes. A file is empty half way through its creation or rewrite.
    states: dict[float, State] = field(default_factory=dict)
    locks: bool = False
    buffered: int = 0  # appends that its node had not applied when they returned

    @contextlib.contextmanager
    def record(self, kind: str) -> Iterator[Call]:
        call = Call(kind, time.monotonic())
        try:
            yield call
        except OSError as e:
            call.error = errno.errorcode[e.errno]
        call.end = time.monotonic()
        self.calls.append(call)

    @property
    def has_failed(self) -> bool:
        return any(call.error for call in self.calls)

    @property
    def changes(self) -> list[Call]:
        return [call for call in self.calls if call.kind == "change"]


class Setting(NamedTuple):
    """An actor's."""
    seed: str
    mount: str
    control: str
    outside: str  # a directory of the mount, in no volume
    writers: list[str]  # in its volume
    aspects: list[str]  # that are linearizable there


def paced(control: str, quick_s: float, slow_s: float) -> Iterator[None]:
    """Until the stage `stop`."""
    stage, steps = 0, 0
    while "stop" not in (stages := os.listdir(f"{control}/stages")):
        stage, steps = len(stages), steps + 1 if len(stages) == stage else 0
        yield
        time.sleep(quick_s if steps < QUICK_STEPS else slow_s)


def report_ready(setting: Setting, journal: Journal) -> None:
    open(f"{setting.control}/ready/{journal.name}", "w").close()


def outcome(function: Callable[..., object], *args: Any) -> str:
    """The name of its errno, or nothing."""
    try:
        function(*args)
    except OSError as e:
        return errno.errorcode[e.errno]
    return ""


def sync_directory(path: str) -> None:
    with opened(path, "RDONLY|DIRECTORY") as fd:
        os.fsync(fd)


def put(path: str, flags: str, value: bytes) -> None:
    with opened(path, f"WRONLY|{flags}") as fd:
        write_all(fd, value)


def try_lock(path: str) -> bool:
    with opened(path, "RDONLY") as fd:
        return not outcome(lock, fd, "flock", "exclusive") and not outcome(lock, fd, "flock", "unlock")


# ---- Looking ----

def log_of(content: bytes) -> int | bytes:
    return len(content) if content == fill(TAG, len(content)) else content


def read_aspect(directory: str, aspect: str) -> object:
    """Each takes one request, so it is of one moment."""
    if aspect == "size":
        return os.stat(f"{directory}/log").st_size
    if aspect == "listing":
        with opened(directory, "RDONLY|DIRECTORY") as fd:
            return sorted(set(getdents(fd)) - {".", "..", "log"})
    with opened(f"{directory}/log", "RDONLY") as fd:
        return log_of(os.read(fd, 128 * 1024))


def read_state(directory: str) -> State:
    entries = {e.name: os.readlink(e) if e.is_symlink() else None if e.is_dir() else read_file(e.path)
               for e in os.scandir(directory) if e.name != "log"}
    return State(log_of(read_file(f"{directory}/log")), entries)


def look(journal: Journal, volume: str, target: str, aspect: str) -> None:
    with journal.record(aspect) as call:
        call.target = target
        call.seen = read_aspect(f"{volume}/{target}", aspect)


def read(journal: Journal, setting: Setting) -> Journal:
    rng = random.Random(setting.seed)
    os.chdir(f"{setting.mount}/{journal.volume}")
    report_ready(setting, journal)
    for _ in paced(setting.control, LOOK_S, SLOW_S):
        look(journal, ".", rng.choice(setting.writers), rng.choice(setting.aspects))
    os.chdir("/")
    return journal


def witness(journal: Journal, setting: Setting) -> Journal:
    os.chdir(f"{setting.mount}/{setting.outside}")
    report_ready(setting, journal)
    for step, _ in enumerate(paced(setting.control, WITNESS_S / 5, WITNESS_S / 5)):
        if step % 5 == 0:  # it notices the stop sooner than that
            with journal.record("commit"):
                os.utime(".")
    os.chdir("/")
    return journal


# ---- Writing ----

class Writer:
    """It has its process to itself, and keeps its files open until that is killed."""

    def __init__(self, journal: Journal, setting: Setting) -> None:
        self.journal, self.setting = journal, setting
        self.rng = random.Random(setting.seed)
        self.count, self.size, self.has_rewritten = 0, 0, False
        self.entries: dict[str, bytes | str | None] = {}
        self.source = f"{setting.mount}/{setting.outside}/{journal.name}"  # as mv(1) would remove it
        journal.states[0] = State(0, {})
        os.setsid()  # a lost lock may concern its holder's session
        os.mkdir(self.source)
        home = f"{journal.volume}/{journal.name}"
        os.mkdir(f"{setting.mount}/{home}")
        os.chdir(f"{setting.mount}/{home}")
        self.log = os.open("log", os.O_WRONLY | os.O_CREAT | os.O_APPEND)
        os.fsync(self.log)
        self.applied = os.open(f"{setting.mount}/.raft/local/{home}/log", os.O_RDONLY)
        if journal.locks:
            lock(self.log, "flock", "exclusive")

    def plan(self) -> Callable[[], object]:
        """The next change. It never repeats a state, since the newest name stays."""
        name, value = f"{self.count:04}", fill(self.count, self.rng.choice((20, 20, 300, 3000)))
        older = sorted(self.entries)[:-1]
        files = [n for n, content in self.entries.items() if isinstance(content, bytes)]
        kinds = ["append"] * 4 + ["remove", "rename"] * bool(older) + ["replace"] * (len(files) > 2)
        kinds += ["rewrite"] * (bool(files) and not self.has_rewritten)
        kinds += ["create", "create", "mkdir", "symlink"] * (len(self.entries) < MOST_NAMES)
        kind = self.rng.choice(kinds)
        self.has_rewritten = kind == "rewrite"
        if kind == "append":
            self.size += min(len(value), 200)
            return functools.partial(write_all, self.log, fill(TAG, self.size)[-min(len(value), 200):])
        if kind == "remove":
            return functools.partial(os.rmdir if self.entries.pop(older[0]) is None else os.unlink, older[0])
        if kind in ("rename", "replace"):
            old, new = (older[0], name) if kind == "rename" else files[:2]
            self.entries[new] = self.entries.pop(old)
            return functools.partial(os.rename, old, new)
        if kind == "mkdir":
            self.entries[name] = None
            return functools.partial(os.mkdir, name)
        if kind == "symlink":
            self.entries[name] = "log"
            return functools.partial(os.symlink, "log", name)
        name = name if kind == "create" else files[0]
        self.journal.states[self.count + 0.5] = State(self.size, {**self.entries, name: b""})
        self.entries[name] = value
        return functools.partial(put, name, "CREAT|EXCL" if kind == "create" else "TRUNC", value)

    def change(self) -> None:
        size, change = self.size, self.plan()
        self.count += 1
        self.journal.states[self.count] = State(self.size, dict(self.entries))
        with self.journal.record("change") as call:
            change()
        if self.size > size and not call.error:
            with contextlib.suppress(OSError):  # the daemon is gone
                self.journal.buffered += not os.pread(self.applied, 1, self.size - 1)

    def sync(self) -> None:
        if self.journal.locks:
            with self.journal.record("unlock") as call:
                lock(self.log, "flock", "unlock")
            if not call.error:
                with self.journal.record("lock"):
                    lock(self.log, "flock", "exclusive", wait=True)
        else:
            with self.journal.record("fsync"):
                self.rng.choice((lambda: os.fsync(self.log), lambda: sync_directory("..")))()

    def write(self) -> None:
        for _ in paced(self.setting.control, QUICK_S, SLOW_S):
            draw = self.rng.random()
            if draw < 0.04:
                self.sync()
            elif draw < 0.12:
                look(self.journal, "..", self.rng.choice(self.setting.writers),
                     self.rng.choice(self.setting.aspects))
            else:
                self.change()
                if self.count == WARM_UP:
                    report_ready(self.setting, self.journal)
            if self.journal.has_failed:
                break
        report_ready(self.setting, self.journal)

    def end(self) -> Journal:
        """After the fault has ended."""
        with self.journal.record("fsync"):
            os.fsync(self.log)
        return self.journal

    def go_on_after_a_loss(self) -> dict[str, str]:
        calls = {"write": outcome(os.write, self.log, b"late"), "mkdir": outcome(os.mkdir, "late"),
                 "fsync": outcome(os.fsync, self.log), "removal elsewhere": outcome(os.rmdir, self.source)}
        if self.journal.locks:
            calls["unlock"] = outcome(lock, self.log, "flock", "unlock")
        return calls


_own: list[Writer] = []


def become_writer(journal: Journal, setting: Setting) -> None:
    _own.append(Writer(journal, setting))


def as_writer(method: Callable[[Writer], object]) -> object:
    return method(_own[0])


def visit(volume: str, name: str) -> list[str]:
    """By a process that has had nothing to do with the volume: a change, and two fsyncs."""
    return [outcome(os.mkdir, f"{volume}/{name}"), *(outcome(sync_directory, volume) for _ in range(2))]
