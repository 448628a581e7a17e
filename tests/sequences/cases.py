# SPDX-License-Identifier: MIT
"""cases.py - the sequences: one open(2) that may defer, and the steps that follow it.

Three processes take the steps on the name `f` in a directory of A's. A makes the first open, B is
another user on the same node, and C is A's user on the other node. A *step* is one or a few calls. A
call that needs a descriptor takes its process's newest, and does nothing if there is none.

`unlock` takes a lock on another file and releases it. `release` releases one that its process has held
since before the first open. `stop` stops A's node and starts it again, and is always the last step.
"""
import itertools
import os
import random
from collections.abc import Iterator
from typing import NamedTuple

UIDS = {"A": 1000, "B": 65534, "C": 1000}
CLOCK = "-"  # makes the calls `stop`, `idle` and `deadline` (src/fuse/ops/test_control.h)
OLD_VALUE = b"the old value, longer than any"
RANGE_OFFSET = 12
FLAGS = {"w": os.O_WRONLY, "r": os.O_RDWR, "c": os.O_CREAT, "t": os.O_TRUNC, "a": os.O_APPEND, "x": os.O_EXCL,
         "s": os.O_SYNC}


class Call(NamedTuple):
    process: str
    kind: str
    flags: str = ""  # of `open`: letters of FLAGS
    fault: str = ""  # "land" or "lose": the next command of its node times out; "refuse": ENOSPC
    data: bytes = b""


def is_at_home(process: str) -> bool:
    return process != "C"


# As a shell would: `echo v > f`, `echo v >> f`, `: > f`; and a writer of a part.
COMPOUNDS = {"echo": "open:wct write close", "append": "open:wca write close", "empty": "open:wct close",
             "range": "open:wct pwrite close"}

STEPS = [f"{process}.{step}" for process, steps in {
    "A": "open:wt open:wcta open:w open:rt write pwrite overflow shorten ftruncate dup close fstat stat read "
         "chmod chmod_dir unlink rename unlock echo append empty write!land write!lose close!land "
         "close!lose empty!lose write!refuse echo!refuse release open:wts fsync fdatasync sync_file sync_dir "
         "syncfs",
    "B": "open:wct open:wca write pwrite close stat read unlink rename unlock echo append empty range "
         "append!lose append!refuse release fsync sync_file sync_dir",
    "C": "open:wct write close stat read chmod chmod_dir unlink rename unlock echo append empty sync_file "
         "sync_dir",
    CLOCK: "idle deadline deadline!land deadline!lose stop"}.items() for step in steps.split()]

FIRST_OPENS = {"old": ["wt", "wct", "wcta", "rct"], "new": ["wc", "wct", "wca", "wcta", "wcx", "wctx"]}
SETTINGS = [f"{mode},{acl},{state},{flags}" for mode in ("linearizable", "local") for acl in ("plain", "acl")
            for state, opens in FIRST_OPENS.items() for flags in opens]


class Case(NamedTuple):
    """As text: `local,plain,old,wct B.echo -.deadline`. The mode is that of A's node."""
    setting: str
    steps: tuple[str, ...]

    def __str__(self) -> str:
        return " ".join((self.setting, *self.steps))

    def has(self, word: str) -> bool:
        return word in self.setting.split(",")

    def may_find_file(self, calls: list[Call]) -> bool:
        """
        Whether a creation may meet C's. If it times out then, its node does not know which file it has
        marked. The leader ends that mark by time, for which there is no hook.
        """
        was_absent = self.has("new") or any(call.kind in ("unlink", "rename") for call in calls)
        return was_absent and any(call.process == "C" and call.kind == "open" for call in calls)

    def calls(self) -> list[Call]:
        """The others look at the end, too. Later values are shorter, so that a mixture shows."""
        calls = [Call(process, "lock") for process in UIDS if f"{process}.release" in self.steps]
        calls.append(Call("A", "open", self.setting.split(",")[-1]))
        for number, step in enumerate((*self.steps, "C.stat", "B.read")):
            process, _, rest = step.partition(".")
            name, _, fault = rest.partition("!")
            if fault == "land" and self.may_find_file(calls):
                fault = "lose"
            parts = COMPOUNDS.get(name, name).split()
            for part in parts:
                kind, _, flags = part.partition(":")
                calls.append(Call(process, kind, flags, fault if part == parts[:2][-1] else "",
                                  b"%d" % number * (10 - number) if "write" in kind else b""))
        return calls


def parse(text: str) -> Case:
    setting, *steps = text.split()
    assert setting in SETTINGS and set(steps) <= set(STEPS), text
    return Case(setting, tuple(steps))


def is_useful(steps: tuple[str, ...]) -> bool:
    """Whether each step that needs a descriptor may have one, and none follows a stop."""
    opened = {"A"}
    for step in steps:
        process, _, name = step.partition(".")
        if name.startswith("open"):
            opened.add(process)
        if name in ("write", "pwrite", "close", "fsync") and process not in opened:
            return False
    return f"{CLOCK}.stop" not in steps[:-1]


def short_cases() -> list[Case]:
    """All with up to two steps."""
    return [Case(setting, steps) for count in range(3) for steps in itertools.product(STEPS, repeat=count)
            if is_useful(steps) for setting in SETTINGS]


def long_cases(rng: random.Random) -> Iterator[Case]:
    """With three to eight steps, without end."""
    while True:
        count = rng.randint(3, 8)
        while not is_useful(steps := tuple(rng.choices(STEPS, k=count))):
            pass
        yield Case(rng.choice(SETTINGS), steps)
