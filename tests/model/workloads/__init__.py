# SPDX-License-Identifier: MIT
"""workloads - one module for each promise that concurrent processes rely on.

A workload draws its parameters from the seed, prepares a directory, names the jobs (client.py) and
checks their history. Its repr() is the reproducer.
"""
import abc
import bisect
import itertools
import math
import os
import random
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from client import Client, Event

Job = Callable[[Client], None]


class Setting(NamedTuple):
    rng: random.Random
    local: bool  # names and attributes may lag: consistency=local, or a cached volume
    local_content: bool  # so may what an open finds and reads: only consistency=local
    faults: bool
    stretched: bool  # the deadlines are (src/base/stretch.h)
    restarts: bool = False  # in place, meanwhile


@dataclass
class History:
    events: list[Event]
    setting: Setting
    final: Callable[[str], bytes]  # a file's content afterwards, equal on all nodes

    def attempted(self, kind: str) -> list[Event]:
        return [e for e in self.events if e.kind == kind]

    def returned(self, kind: str) -> list[Event]:
        return [e for e in self.attempted(kind) if e.end < math.inf]


class Workload(abc.ABC):
    ITERATIONS = 15  # by each job, so that a slow machine does not test less

    @abc.abstractmethod
    def __init__(self, setting: Setting) -> None: ...

    @abc.abstractmethod
    def prepare(self, directory: str) -> None: ...

    @abc.abstractmethod
    def jobs(self) -> Sequence[Job]: ...

    @abc.abstractmethod
    def check(self, history: History) -> None: ...

    def contested_paths(self) -> list[str]:
        """What its jobs are using now, for bystanders (bystanders.py)."""
        return [".", *os.listdir()]

    def moves_directories(self) -> bool:
        """Then a call can fail with ESTALE (docs/reference/posix.md, "Names and mounts")."""
        return False

    def __repr__(self) -> str:
        return f"{type(self).__name__}({', '.join(f'{k}={v!r}' for k, v in vars(self).items())})"


def highest_before(points: Iterable[tuple[float, float]]) -> Callable[[float], float]:
    """From (time, value) pairs, a function that gives the highest value before a time."""
    ordered = sorted(points)
    times = [time for time, _ in ordered]
    highest = list(itertools.accumulate((value for _, value in ordered), max, initial=-math.inf))
    return lambda time: highest[bisect.bisect_left(times, time)]
