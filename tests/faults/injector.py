# SPDX-License-Identifier: MIT
"""injector.py - the sweep's points, and the plan through which nth_call.c injects one into a node."""
import contextlib
import ctypes
import mmap
from typing import NamedTuple

from cluster import PLAIN, RAFTFS, Node
from preload import built_with, preload

MODULE = built_with(RAFTFS, "nth_call.so")
SMALL, PLAIN_SMALL = (built_with(daemon, "raftfs-small") for daemon in (RAFTFS, PLAIN))  # small_segments.c

# In the order of the enums in nth_call.c, which explains them.
CALLS = ["read", "write", "sync", "rename", "unlink", "allocate", "lookup", "send", "receive"]
EFFECTS = ["trace", "once", "persistent", "short", "full", "slow", "kill", "power-cut", "restart", "cut",
           "lag", "broken", "stalled", "unread", "unread-bulk"]
LASTING = {"persistent", "full", "slow", "lag"}

# A kill before a read leaves what one before the next change leaves.
EFFECTS_OF = {
    "read": ["once", "persistent", "short"],
    "write": ["once", "persistent", "short", "full", "kill", "restart"],
    "sync": ["once", "persistent", "kill", "power-cut", "restart"],
    "rename": ["once", "persistent", "kill", "restart"],
    "unlink": ["once", "persistent", "kill", "restart"],
    "allocate": ["once", "persistent", "kill", "restart"],
    "lookup": ["once", "persistent", "slow"],
    "send": ["short", "kill", "restart"],
    "receive": ["short", "kill", "restart"],
}
FEED_EFFECTS = ["cut", "lag"]  # at any call, where there is a client


class Point(NamedTuple):
    """The k-th call of one kind on one file. The call `flip` is a bit in the k-th page of a table."""
    scenario: str
    call: str = "read"
    file: str = ""
    k: int = 0
    effect: str = "trace"

    def __str__(self) -> str:
        return ":".join(map(str, self))


class Call(NamedTuple):
    kind: str
    file: str
    stack: str  # a hash


class Plan(ctypes.Structure):
    _fields_ = [*((name, ctypes.c_uint32) for name in ("armed", "seen", "fired", "call", "effect", "k")),
                ("file", ctypes.c_char * 64)]


class Injector:
    """Of a node that has not been started yet. Nothing is injected or traced until `plan.armed`."""

    def __init__(self, node: Node, point: Point) -> None:
        self.path = f"{node.data}.plan"
        with open(self.path, "w+b") as f:
            f.truncate(ctypes.sizeof(Plan))
            self.plan = Plan.from_buffer(mmap.mmap(f.fileno(), 0))
        if point.call in CALLS:
            self.plan.call, self.plan.effect = CALLS.index(point.call), EFFECTS.index(point.effect)
            self.plan.k, self.plan.file = point.k, point.file.encode()
        preload(node, "nth_call", NTH_CALL_PLAN=self.path, NTH_CALL_DIR=node.data)

    def traced(self) -> list[Call]:
        with contextlib.suppress(FileNotFoundError), open(f"{self.path}.trace") as f:
            return [Call(CALLS[int(kind)], file, stack) for kind, file, stack in map(str.split, f)]
        return []
