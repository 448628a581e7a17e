# SPDX-License-Identifier: MIT
"""watcher_phase.py - what a watcher on another node sees must match the changes.

One node changes some directories, which another watches with inotify. Each change is also made in
a local *reference* directory, whose events are the expected ones. A *step* is one change or a
*burst* of changes to files, and ends with a marker whose event says that all others have come.

    one change   the events of names are the reference's, in order, with paired cookies; a write
                 gives one IN_CLOSE_WRITE for each name of its file, after IN_MODIFY
    a burst      the events of names include the reference's, in order, and lead to the same listing;
                 each file with new content has had IN_CLOSE_WRITE
"""
import collections
import contextlib
import os
import random
import shutil
import tempfile
from collections.abc import Callable, Iterator

from data import Violation
from inotify import Watcher, exchange
from rig import NODES, Rig
from syscalls import opened, read_file

STEPS = 40
DIRECTORIES = ("p", "q")
# A name says in which directory it is, because an event does not.
NAMES = [f"{directory}{i}" for directory in DIRECTORIES for i in range(4)]
OF_NAMES = ("create", "delete", "moved_from", "moved_to")

Event = tuple[str, str, int]  # what, name, cookie


def rewrite(path: str, data: bytes) -> None:
    with opened(path, "WRONLY|CREAT|TRUNC") as fd:
        for part in data.split():
            os.write(fd, part)


def append(path: str, data: bytes) -> None:
    with opened(path, "WRONLY|APPEND") as fd:
        os.write(fd, data)


CALLS: dict[str, Callable[[str, str, bytes], None]] = {
    "rewrite": lambda path, _, data: rewrite(path, data),
    "append": lambda path, _, data: append(path, data),
    "chmod": lambda path, *_: os.chmod(path, 0o700 if os.path.isdir(path) else 0o600),
    "unlink": lambda path, *_: os.unlink(path),
    "rename": lambda path, other, _: os.rename(path, other),
    "link": lambda path, other, _: os.link(path, other),
    "exchange": lambda path, other, _: exchange(path, other),
    "mkdir": lambda path, *_: os.mkdir(path),
    "rmdir": lambda path, *_: os.rmdir(path),
}
IN_BURSTS = ("rewrite", "rewrite", "append", "unlink", "rename", "rename", "link")


def path_in(top: str, name: str) -> str:
    return f"{top}/{name[0]}/{name}"


def of_names(events: list[Event]) -> list[tuple[str, str]]:
    return [(what, name) for what, name, _ in events if what.split()[0] in OF_NAMES]


def check_cookies(events: list[Event]) -> None:
    moves = [event for event in events if event[0].startswith("moved_")]
    if len(moves) % 2 or any(a[2] != b[2] or not a[2] for a, b in zip(moves[::2], moves[1::2])):
        raise Violation(f"a move is not a pair: {moves}")


def follow(closed: dict[str, bool], events: list[Event]) -> None:
    """As a program that mirrors the directories: which names exist, and which it has reloaded."""
    moving = False
    for what, name, _ in events:
        if what == "create":
            closed.setdefault(name, False)
        elif what == "close_write" and name in closed:
            closed[name] = True
        elif what in ("delete", "moved_from"):
            moving = closed.pop(name, False)
        elif what == "moved_to":
            closed[name] = moving


class Run:
    def __init__(self, rig: Rig, seed: int, stack: contextlib.ExitStack) -> None:
        self.rig = rig
        self.rng = random.Random(seed)
        self.stack = stack
        directories = rig.new_directory()
        self.changed, self.watched = (directories[node] for node in self.rng.sample(range(NODES), 2))
        self.reference = tempfile.mkdtemp(dir=rig.top)
        self.history: list[str] = []
        self.watched_files: set[int] = set()  # the reference's inodes
        self.gone = 0  # how many have lost their last name
        self.deleted_selves = [0, 0]  # the watcher's and the reference's
        for top in self.changed, self.reference:
            for directory in DIRECTORIES:
                os.mkdir(f"{top}/{directory}")
        assert rig.eventually(lambda: os.path.isdir(f"{self.watched}/{DIRECTORIES[-1]}"))
        # The markers' directory comes last: a node that has found its watch has found all.
        self.watcher, self.expected = (
            stack.enter_context(Watcher(*(f"{top}/{directory}" for directory in DIRECTORIES), top))
            for top in (self.watched, self.reference))
        self._events()  # a new watch may get events from before it was set

    def _events(self) -> tuple[list[Event], list[Event]]:
        """The watcher's and the reference's, since the last call."""
        marker = f"marker{len(self.history)}"
        os.mkdir(f"{self.changed}/{marker}")
        if "--buffered" in self.rig.volume_flags:  # a batch's deadline is stretched too
            with opened(self.changed, "RDONLY") as fd:
                os.fsync(fd)
        got = self.watcher.wait(("create dir", marker))[:-1]
        while self.expected.take():
            pass
        expected, self.expected.events = self.expected.events, []
        return got, expected

    def _files(self) -> Iterator[str]:
        return (name for name in NAMES if os.path.isfile(path_in(self.reference, name)))

    def _change(self, calls: tuple[str, ...], files_only: bool = False) -> tuple[str, str]:
        """Draws changes until one succeeds. Returns its call and name."""
        while True:
            call, (name, other) = self.rng.choice(calls), self.rng.sample(NAMES, 2)
            data = b"%d of some parts" % len(self.history)
            if files_only and os.path.isdir(path_in(self.reference, name)):
                continue
            try:
                CALLS[call](path_in(self.reference, name), path_in(self.reference, other), data)
            except OSError:
                continue
            self.history.append(f"{call} {name} {other}")
            CALLS[call](path_in(self.changed, name), path_in(self.changed, other), data)
            gone = self.watched_files - {os.stat(path_in(self.reference, n)).st_ino for n in self._files()}
            self.watched_files -= gone
            self.gone += len(gone)
            self.rig.counts["changes checked"] += 1
            return call, name

    def _check_selves(self, got: list[Event], expected: list[Event]) -> None:
        """IN_DELETE_SELF may be early: before the file's last close, or before a burst's moves."""
        have, want = (collections.Counter(what for what, _, _ in events) for events in (got, expected))
        self.deleted_selves[0] += have["delete_self"]
        self.deleted_selves[1] += want["delete_self"]
        if not self.deleted_selves[1] <= self.deleted_selves[0] <= self.gone or (
                bool(have["move_self"]) != bool(want["move_self"]) and not have["delete_self"]):
            raise Violation(f"a watched file's events differ: {got}, expected {expected}")

    def _check_write(self, name: str, got: list[Event]) -> None:
        path = path_in(self.reference, name)
        for link in (n for n in self._files() if os.path.samefile(path_in(self.reference, n), path)):
            own = [what for what, n, _ in got if n == link and what in ("modify", "close_write")]
            if "modify" not in own or own[-1] != "close_write" or own.count("close_write") > 1:
                raise Violation(f"a write does not give one IN_CLOSE_WRITE, last: {link}: {got}")

    def one_change(self) -> None:
        call, name = self._change((*CALLS, "rewrite", "rename"))
        got, expected = self._events()
        have, want = of_names(got), of_names(expected)
        if have != want and not (call == "exchange" and have == want[2:] + want[:2]):
            raise Violation(f"the events of names differ: {got}, expected {expected}")
        check_cookies(got)
        self._check_selves(got, expected)
        if call in ("rewrite", "append"):
            self._check_write(name, got)
        elif call == "chmod" and not any(w.startswith("attrib") and n == name for w, n, _ in got):
            raise Violation(f"no IN_ATTRIB: {got}")
        elif call != "link" and any(what == "close_write" for what, _, _ in got):
            raise Violation(f"IN_CLOSE_WRITE without a write: {got}")

    def burst(self) -> None:
        before = {name: read_file(path_in(self.reference, name)) for name in self._files()}
        self.history.append("burst:")
        for _ in range(self.rng.randint(2, 12)):
            self._change(IN_BURSTS, files_only=True)
        self.history.append("end")
        got, expected = self._events()
        rest = iter(of_names(got))
        if not all(event in rest for event in of_names(expected)):
            raise Violation(f"events of names are missing: {got}, expected {expected}")
        check_cookies(got)
        self._check_selves(got, expected)
        closed = dict.fromkeys(before, False)
        follow(closed, got)
        if set(closed) != set(self._files()):
            raise Violation(f"the events lead to another listing: {sorted(closed)}: {got}")
        for name in closed:
            if not closed[name] and read_file(path_in(self.reference, name)) not in before.values():
                raise Violation(f"new content without IN_CLOSE_WRITE: {name}: {got}")

    def watch_a_file(self) -> None:
        """And perhaps keep it open, as `tail -f` does."""
        name, keep_open = self.rng.choice(list(self._files())), self.rng.random() < 0.5
        self.history.append(f"watch {name}{', open' * keep_open}")
        self.watched_files.add(os.stat(path_in(self.reference, name)).st_ino)
        for top, watcher in (self.watched, self.watcher), (self.reference, self.expected):
            watcher.add(path_in(top, name))
            if keep_open:
                self.stack.enter_context(opened(path_in(top, name), "RDONLY"))

    def step(self) -> None:
        draw = self.rng.random()
        if draw < 0.35 and any(self._files()):
            self.watch_a_file() if draw < 0.15 else self.burst()
        else:
            self.one_change()


def run_seed(rig: Rig, seed: int) -> None:
    with contextlib.ExitStack() as stack:
        with rig.guard("preparing the watches"):
            run = Run(rig, seed, stack)
        try:
            for _ in range(STEPS):
                with rig.guard("a change, or its events"):
                    run.step()
        except (AssertionError, OSError) as e:
            raise Violation("\n    ".join([str(e), *run.history])) from e
    with rig.guard("cleaning up"):
        rig.remove_directory(run.changed)
        shutil.rmtree(run.reference)
