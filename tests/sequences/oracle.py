# SPDX-License-Identifier: MIT
"""oracle.py - whether a history is what a local file system gives, or is covered by an allowance.

The model is a directory with the names `f` and `g`. Without allowances it is deterministic, and run.py
checks it against a local file system for each case. Each allowance adds outcomes. A history passes
if some order of its calls, within their intervals, and some choice of outcomes gives all its results.
"""
from collections.abc import Iterator
from typing import NamedTuple

from cases import CLOCK, OLD_VALUE, RANGE_OFFSET, UIDS, Call, Case, is_at_home

ALLOWANCES = {
    "late truncation": "posix.md: a truncation by open(2) takes effect at some moment before the last "
                       "close(2) returns. But it precedes its deadline, and any later write or unlock on "
                       "its node.",
    "late creation": "posix.md: a new file reaches other nodes with its first write, its last close or its "
                     "deadline. But it precedes any later use of its name, or unlock, on its node.",
    "interference": "posix.md: another node has made the name, or changed the directory, before a creation "
                    "has reached it. The rest of the case is not checked, except that the nodes agree.",
    "replacing": "posix.md: a rewrite's first write at offset 0 replaces a value written since its open.",
    "restoring": "posix.md: of rewrites that cannot wait for each other, each write restores its own value.",
    "timeout": "consistency.md: after ETIMEDOUT the outcome is unknown. A first write that has failed so may "
               "change nothing, and neither may its open(2) then.",
}


class Event(NamedTuple):
    call: Call
    start: int
    end: int
    result: object


class File(NamedTuple):
    uid: int
    mode: int
    data: bytes = b""
    nlink: int = 1


class Descriptor(NamedTuple):
    process: str
    file: int
    appends: bool
    is_rewrite: bool
    position: int = 0
    pending: str = ""  # "truncation" or "creation"
    failure: str = ""  # of committing that: "silent" or "reported"
    value: bytes | None = None  # all that it has written
    overtaken: bool = False  # another has emptied the file since it did
    shared: bool = False  # its node has written a part since then


class World(NamedTuple):
    files: tuple[File, ...]
    f: int | None
    g: int | None = None
    writable: bool = True  # the directory
    descriptors: tuple[Descriptor, ...] = ()  # oldest first
    found: frozenset[tuple[str, int]] = frozenset()  # by process: the file of an open(2) that is under way
    unchecked: bool = False

    def with_file(self, number: int, file: File) -> "World":
        return self._replace(files=(*self.files[:number], file, *self.files[number + 1:]))

    def with_descriptor(self, k: int, *new: Descriptor) -> "World":
        return self._replace(descriptors=(*self.descriptors[:k], *new, *self.descriptors[k + 1:]))

    def with_data(self, number: int, data: bytes) -> "World":
        return self.with_file(number, self.files[number]._replace(data=data))

    def pending_beside(self, process: str) -> list[Descriptor]:
        return [d for d in self.descriptors if d.pending and are_neighbours(d.process, process)]

    def pending_in(self, process: str, number: int) -> list[Descriptor]:
        return [d for d in self.descriptors if d.pending and (d.process, d.file) == (process, number)]

    def tree(self) -> dict[str, object]:
        return {name: (self.files[n].data, self.files[n].mode, self.files[n].uid)
                for name, n in (("f", self.f), ("g", self.g)) if n is not None}


Outcomes = Iterator[tuple[World, object]]
UNDER_WAY = object()  # the result of the first half of an open(2)


def are_neighbours(a: str, b: str) -> bool:
    return is_at_home(a) == is_at_home(b)


def overlay(old: bytes, offset: int, data: bytes) -> bytes:
    return old[:offset].ljust(offset, b"\0") + data + old[offset + len(data):]


def empty(w: World, k: int) -> World:
    """By descriptor k."""
    own = w.descriptors[k]
    others = tuple(d._replace(overtaken=d.overtaken or d.file == own.file) for d in w.descriptors)
    return w._replace(descriptors=others).with_data(own.file, b"").with_descriptor(
        k, own._replace(overtaken=False, shared=False, pending="", failure=""))


def share(w: World, own: Descriptor) -> World:
    return w._replace(descriptors=tuple(
        d._replace(shared=d.shared or (d.file == own.file and are_neighbours(d.process, own.process)))
        for d in w.descriptors))


def commit(w: World, k: int) -> World:
    d = w.descriptors[k]
    return empty(w._replace(f=d.file) if d.pending == "creation" else w, k)


def fail_pending(w: World, process: str) -> World:
    return w._replace(descriptors=tuple(
        d._replace(failure=d.failure or "silent") if d in w.pending_beside(process) else d
        for d in w.descriptors))


class Model:
    """Where a pending change must come first, a call has no outcome until the search has committed that."""

    def __init__(self, case: Case, allowed: frozenset[str]) -> None:
        self.allowed = allowed
        self.has_acl = case.has("acl")
        self.new_mode = 0o660 if self.has_acl else 0o666
        old = (File(UIDS["A"], self.new_mode, OLD_VALUE),)
        self.start = World(old, 0) if case.has("old") else World((), None)

    def permits(self, process: str, file: File) -> bool:
        """Reading and writing go together in all modes here."""
        shift = 6 if UIDS[process] == file.uid else 3 if self.has_acl else 0
        return bool(file.mode >> shift & 6)

    def looks(self, w: World, process: str, number: int) -> Outcomes:
        file = w.files[number]
        own = w.pending_in(process, number)
        if own:
            yield w, (0, file.mode, file.uid, file.nlink)
        if all(d.failure for d in own):
            yield w, (len(file.data), file.mode, file.uid, file.nlink)

    def interfere(self, w: World, process: str) -> Outcomes:
        if "interference" in self.allowed and any(
                d.pending == "creation" and not are_neighbours(d.process, process) for d in w.descriptors):
            yield w._replace(unchecked=True), None

    # ---- By name ----

    def add_descriptor(self, w: World, call: Call, number: int, change: str) -> Outcomes:
        flags = call.flags
        is_rewrite = "a" not in flags and ("t" in flags or "x" in flags)
        k = len(w.descriptors)
        w = w.with_descriptor(k, Descriptor(call.process, number, "a" in flags, is_rewrite, pending=change))
        if not change:
            yield w, None
        elif "w" in flags and "x" not in flags and f"late {change}" in self.allowed:
            yield w, None
        elif not any(d.file == number for d in w.pending_beside(call.process)[:-1]):
            yield commit(w, k), None

    def create(self, w: World, call: Call) -> Outcomes:
        if not w.writable:
            yield w, "EACCES"
        elif not any(d.pending == "creation" for d in w.descriptors):
            new = File(UIDS[call.process], self.new_mode)
            yield from self.add_descriptor(w.with_file(len(w.files), new), call, len(w.files), "creation")
        elif not any(d.pending == "creation" for d in w.pending_beside(call.process)):
            yield from self.interfere(w, call.process)

    def finish_open(self, w: World, call: Call, number: int) -> Outcomes:
        w = w._replace(found=w.found - {(call.process, number)})
        if call.kind == "open":
            yield from self.add_descriptor(w, call, number, "truncation" if "t" in call.flags else "")
        elif all(d.failure for d in w.pending_in(call.process, number)):
            yield w, w.files[number].data

    def use_name(self, w: World, call: Call) -> Outcomes:
        if any(d.pending == "creation" and not d.failure for d in w.pending_beside(call.process)):
            return
        if w.f is None:
            yield from self.create(w, call) if "c" in call.flags else [(w, "ENOENT")]
            return
        file = w.files[w.f]
        if call.kind in ("open", "read"):
            yield (w._replace(found=w.found | {(call.process, w.f)}), UNDER_WAY) if self.permits(
                call.process, file) else (w, "EACCES")
        elif call.kind == "stat":
            yield from self.looks(w, call.process, w.f)
        elif call.kind == "chmod":
            yield (w.with_file(w.f, file._replace(mode=0o600)), None) if file.uid == UIDS[call.process] else (
                w, "EPERM")
        elif not w.writable:
            yield w, "EACCES"
        else:
            gone = w.f if call.kind == "unlink" else w.g
            w = w._replace(f=None, g=w.g if call.kind == "unlink" else w.f)
            yield w if gone is None else w.with_file(gone, w.files[gone]._replace(nlink=0)), None

    # ---- By descriptor ----

    def write(self, w: World, k: int, call: Call) -> Iterator[World]:
        d = w.descriptors[k]
        old = w.files[d.file].data
        offset = len(old) if d.appends else RANGE_OFFSET if call.kind == "pwrite" else d.position
        value = overlay(d.value or b"", offset, call.data)
        is_first = d.value is None
        if not d.is_rewrite or (is_first and offset > 0):
            w = share(w, d)
        position = offset + len(call.data) if call.kind == "write" else d.position
        after = d._replace(value=value, position=position)
        yield w.with_descriptor(k, after).with_data(d.file, overlay(old, offset, call.data))
        replaces = "replacing" in self.allowed and is_first and offset == 0 and not d.shared
        restores = "restoring" in self.allowed and not is_first
        if d.is_rewrite and d.overtaken and (replaces or restores):
            yield empty(w.with_descriptor(k, after), k).with_data(d.file, value)

    def change_content(self, w: World, k: int, call: Call) -> Iterator[World]:
        d = w.descriptors[k]
        if any(other.file == d.file for other in w.pending_beside(call.process)):
            return
        if call.kind == "shorten":
            yield share(w, d).with_data(d.file, w.files[d.file].data[:2].ljust(2, b"\0"))
        elif call.kind == "ftruncate":
            starts = d.value is None and not d.appends
            yield empty(w.with_descriptor(k, d._replace(is_rewrite=d.is_rewrite or starts)), k)
        else:
            yield from self.write(w, k, call)

    def time_out(self, w: World, k: int, call: Call) -> Outcomes:
        d = w.descriptors[k]
        if call.fault == "land" and w.pending_beside(call.process) == [d]:
            return
        failed = d._replace(failure="reported" if d.pending else "",
                            overtaken=d.overtaken or call.fault == "land")
        worlds = [w, *self.write(w, k, call)] if call.kind == "write" and call.fault == "land" else [w]
        for after in worlds:
            left = [] if call.kind == "close" else [failed]
            yield fail_pending(after, call.process).with_descriptor(k, *left), "ETIMEDOUT"

    def use_descriptor(self, w: World, k: int, call: Call) -> Outcomes:
        d = w.descriptors[k]
        if call.fault and "timeout" in self.allowed:
            yield from self.time_out(w, k, call)
        if call.kind == "fstat":
            yield from self.looks(w, call.process, d.file)
        elif call.kind in ("dup", "overflow"):
            yield w, "EFBIG" if call.kind == "overflow" and not d.appends else None
        elif call.kind != "close":
            yield from ((after, None) for after in self.change_content(w, k, call))
        elif not d.pending or d.failure == "reported":
            yield w.with_descriptor(k), None

    # ---- Any call ----

    def pass_time(self, w: World, call: Call) -> Outcomes:
        if call.fault and "timeout" in self.allowed:
            if call.fault == "lose" or len(w.pending_beside("A")) != 1 or w.pending_beside("A")[0].failure:
                yield fail_pending(w, "A"), None
        elif all(d.failure for d in w.descriptors
                 if d.pending == "creation" or (d.pending and call.kind != "idle")):
            yield w, None

    def outcomes(self, w: World, call: Call) -> Outcomes:
        own = [k for k, d in enumerate(w.descriptors) if d.process == call.process]
        found = dict(w.found).get(call.process)
        if call.process == CLOCK:
            yield from self.pass_time(w, call)
        elif found is not None:
            yield from self.finish_open(w, call, found)
        elif call.kind == "unlock":
            yield from [] if w.pending_beside(call.process) else [(w, None)]
        elif call.kind == "chmod_dir":
            yield from self.interfere(w, call.process)
            yield from [] if any(d.pending == "creation" for d in w.descriptors) else [
                (w._replace(writable=False), None)]
        elif call.kind in ("open", "stat", "read", "chmod", "unlink", "rename"):
            yield from self.use_name(w, call)
        else:
            yield from self.use_descriptor(w, own[-1], call) if own else [(w, None)]


def explains(case: Case, history: list[Event], tree: dict[str, object], allowed: frozenset[str]) -> bool:
    model = Model(case, allowed)
    todo = [(model.start, tuple(range(len(history))))]
    seen = set(todo)
    while todo:
        w, left = todo.pop()
        if w.unchecked or (not left and w.tree() == tree):
            return True
        following = [(commit(w, k), left) for k, d in enumerate(w.descriptors) if d.pending]
        horizon = min((history[i].end for i in left), default=0)
        for i in (i for i in left if history[i].start < horizon):
            for after, result in model.outcomes(w, history[i].call):
                if result is UNDER_WAY:
                    following.append((after, left))
                elif result == history[i].result:
                    following.append((after, tuple(j for j in left if j != i)))
        todo += [state for state in following if state not in seen]
        seen.update(following)
    return False


def needed_allowances(case: Case, history: list[Event], tree: dict[str, object]) -> frozenset[str] | None:
    """A minimal set, or None if all of them together do not explain the history."""
    needed = frozenset(ALLOWANCES)
    if explains(case, history, tree, frozenset()):
        return frozenset()
    if not explains(case, history, tree, needed):
        return None
    for name in reversed(ALLOWANCES):
        if explains(case, history, tree, needed - {name}):
            needed -= {name}
    return needed
