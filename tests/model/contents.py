# SPDX-License-Identifier: MIT
"""contents.py - the model of a file's content: everything that the contract lets a read return.

Three rules make this a set of values rather than one:

- A truncation that open(2) deferred may be committed at any moment until its descriptor is written
  to, synced or closed. A *state* is a content together with the truncations still to come.
- A descriptor that stays open reads its node's replica, which may lag. Time is counted in *steps*;
  a node's *floor* is the last step that it is known to have applied.
- A read-only descriptor that reads sequentially from offset 0 keeps one version, its *pin*.
"""
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from typing import NamedTuple

from data import MIB, Violation, describe
from listing import Listing


class State(NamedTuple):
    content: bytes
    deferred: frozenset["Descriptor"]


@dataclass
class Pin:
    versions: set[bytes]  # those that fit all reads so far
    start: int  # of the previous read
    end: int
    binding: bool  # False where the contract allows the replica as well


@dataclass(eq=False)
class Descriptor:
    process: int
    node: int
    file: "File"
    flags: list[str]
    replaces: bool = False  # it created or emptied the file, and has not written yet
    value: bytes | None = None  # of a rewrite: what it has written
    displaced: bool = False  # another rewrite on its node has emptied the file
    may_pin_only: bool = False  # its process has locked or changed something since the open
    has_locked: bool = False
    pin: Pin | None = None
    listing: Listing | None = None  # of a directory, from its first piece to its end


def overwritten(content: bytes, offset: int, data: bytes) -> bytes:
    return content[:offset].ljust(offset, b"\0") + data + content[offset + len(data):]


def resized(content: bytes, size: int) -> bytes:
    return content[:size].ljust(size, b"\0")


def require(got: object, allowed: Iterable[object], rule: str) -> None:
    allowed = list(allowed)
    if got not in allowed:
        expected = " or ".join(sorted({describe(a) for a in allowed}))
        raise Violation(f"{rule}: got {describe(got)}, expected {expected}")


@dataclass(eq=False)
class File:
    regular: bool
    states: set[State] = field(default_factory=lambda: {State(b"", frozenset())})
    past: list[tuple[int, bytes]] = field(default_factory=list)  # with the step that replaced each
    lock_may_linger: bool = False  # close(2) returns before flock and OFD locks are released
    copy_node: int | None = None  # has changed its own copy since the file was unlinked
    diverged: bool = False  # unlinked during a deferred truncation: each node has its own copy

    def contents(self, seen_by: Descriptor | None = None) -> set[bytes]:
        """A descriptor always sees its own truncation."""
        return {s.content for s in self.states if seen_by not in s.deferred}

    def has_deferred(self) -> bool:
        return any(s.deferred for s in self.states)

    def _become(self, step: int, states: Iterable[State]) -> None:
        before = self.contents()
        todo, self.states = list(states), set()
        while todo:
            state = todo.pop()
            if state not in self.states:
                self.states.add(state)
                todo += [State(b"", state.deferred - {d}) for d in state.deferred]
        self.past += [(step, content) for content in before]

    def change(self, step: int, *outcomes: Callable[[bytes], bytes]) -> None:
        self._become(step, [State(f(s.content), s.deferred) for s in self.states for f in outcomes])

    def defer_truncation(self, step: int, d: Descriptor) -> None:
        self._become(step, [State(s.content, s.deferred | {d}) for s in self.states])

    def commit(self, step: int, d: Descriptor) -> None:
        self._become(step, [s for s in self.states if d not in s.deferred])

    def observed(self, step: int, fits: Callable[[bytes], bool]) -> None:
        """A linearizable read decides between states, unless it may have seen a deferred change."""
        if not self.has_deferred():
            self._become(step, [s for s in self.states if fits(s.content)])

    def replica(self, d: Descriptor, floor: int) -> set[bytes]:
        return self.contents(d) | {content for step, content in self.past if step > floor}

    def check_seek(self, d: Descriptor, floor: int, offset: int, whence: str, got: int | None) -> None:
        """None stands for ENXIO. File systems differ in what they report as a hole, but it has no data."""
        def fits(content: bytes) -> bool:
            if got is None:
                return not content[offset:].strip(b"\0") if whence == "DATA" else offset >= len(content)
            if whence == "DATA":
                return offset <= got < len(content) and not content[offset:got].strip(b"\0")
            return offset < len(content) and offset <= got <= len(content) and not any(content[got:got + 1])

        if not any(map(fits, self.replica(d, floor) | (d.pin.versions if d.pin else set()))):
            raise Violation(f"a seek does not fit the content: got {'ENXIO' if got is None else got}")

    def check_pread(self, d: Descriptor, floor: int, offset: int, size: int, got: bytes) -> None:
        def part(content: bytes) -> bytes:
            return content[offset:offset + size]

        replica = self.replica(d, floor)
        pin = d.pin if d.pin and d.pin.start < offset <= d.pin.end else None
        if pin and pin.binding:
            require(got, map(part, pin.versions), "a sequential read left its version")
        else:
            require(got, map(part, replica | (pin.versions if pin else set())),
                    "a read differs from its node's replica")

        d.pin = None
        if got and "RDONLY" in d.flags and (pin or offset == 0):
            versions = {v for v in (pin.versions if pin else replica) if part(v) == got}
            binding = pin.binding if pin else not d.may_pin_only and max(map(len, versions)) <= MIB
            d.pin = Pin({v for v in versions if len(v) <= MIB}, offset, offset + len(got), binding)
