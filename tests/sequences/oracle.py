# SPDX-License-Identifier: MIT
"""oracle.py - whether a history is what a local file system gives, or is covered by an allowance.

The model is a directory with the names `f` and `g`. Without allowances it is deterministic, and run.py
checks it against a local file system for each case. Each allowance adds outcomes. A history passes
if some order of its calls, within their intervals, and some choice of outcomes gives all its results.
Where the product promises more than a local file system, strangers_find_old_value() checks that too.
"""
import itertools
from collections.abc import Iterator
from typing import NamedTuple

from cases import CLOCK, OLD_VALUE, RANGE_OFFSET, UIDS, Call, Case, is_at_home

ALLOWANCES = {
    "late truncation": "posix.md: a truncation by open(2) takes effect at some moment before the last "
                       "close(2) returns. But it precedes its deadline, any later write on its node, and "
                       "its own process's unlock or fsync(2). A stop of its node drops it.",
    "refused truncation": "posix.md: if the file has got an append or a part since the open, that is kept, "
                          "and the descriptor gives ESTALE.",
    "replacing": "posix.md: a rewrite's first write at offset 0 replaces a value written since its open.",
    "restoring": "posix.md: of running rewrites on one node that cannot wait for each other, each write "
                 "restores its own value.",
    "private copy": "posix.md: each node that uses a removed file has its own copy.",
    "timeout": "consistency.md: after ETIMEDOUT the outcome is unknown. A first write that has failed so may "
               "change nothing, and neither may its open(2) then.",
    "refusal": "posix.md: if the first write fails for lack of space, close(2) drops the truncation.",
    "revocation": "consistency.md: with consistency=local, a read by another user than the owner may fail "
                  "with ESTALE while a chmod arrives that may deny it the file or its directory.",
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
    has_parts: bool = False


class Descriptor(NamedTuple):
    process: str
    file: int
    appends: bool
    is_rewrite: bool
    position: int = 0
    pending: bool = False  # its truncation
    failure: str = ""  # of committing that: "silent" or "reported"
    value: bytes | None = None  # all that it has written
    overtaken: bool = False  # another has emptied the file since it did
    displaced: bool = False  # a rewrite on its node has
    is_refused: bool = False  # its pending truncation would erase a part


class World(NamedTuple):
    files: tuple[File, ...]
    f: int | None
    g: int | None = None
    writable: bool = True  # the directory
    has_acl: bool = False
    descriptors: tuple[Descriptor, ...] = ()  # oldest first
    found: frozenset[tuple[str, int]] = frozenset()  # by process: the file of a call that is under way

    def with_file(self, number: int, file: File) -> "World":
        return self._replace(files=(*self.files[:number], file, *self.files[number + 1:]))

    def with_descriptor(self, k: int, *new: Descriptor) -> "World":
        return self._replace(descriptors=(*self.descriptors[:k], *new, *self.descriptors[k + 1:]))

    def with_data(self, number: int, data: bytes) -> "World":
        return self.with_file(number, self.files[number]._replace(data=data))

    def permits(self, process: str, number: int) -> bool:
        """Reading and writing go together in all modes here."""
        file = self.files[number]
        shift = 6 if UIDS[process] == file.uid else 3 if self.has_acl else 0
        return bool(file.mode >> shift & 6)

    def pending(self) -> list[Descriptor]:
        return [d for d in self.descriptors if d.pending and not d.is_refused]

    def pending_beside(self, process: str) -> list[Descriptor]:
        return [d for d in self.pending() if are_neighbours(d.process, process)]

    def pending_in(self, process: str, number: int) -> list[Descriptor]:
        return [d for d in self.descriptors if d.pending and (d.process, d.file) == (process, number)]

    def pending_of(self, process: str) -> list[Descriptor]:
        return [d for d in self.pending() if d.process == process]

    def is_synced(self, process: str, number: int) -> bool:
        return all(d.file != number for d in self.pending_of(process))

    def tree(self) -> dict[str, object]:
        return {name: (self.files[n].data, self.files[n].mode, self.files[n].uid)
                for name, n in (("f", self.f), ("g", self.g)) if n is not None}


Outcomes = Iterator[tuple[World, object]]
UNDER_WAY = object()  # the result of the path walk of an open(2) or stat(2)


def are_neighbours(a: str, b: str) -> bool:
    return is_at_home(a) == is_at_home(b)


def overlay(old: bytes, offset: int, data: bytes) -> bytes:
    return old[:offset].ljust(offset, b"\0") + data + old[offset + len(data):]


def empty(w: World, k: int) -> World:
    """By descriptor k. A truncation that was refused is needless now."""
    own = w.descriptors[k]
    others = tuple(d if d.file != own.file else d._replace(
        overtaken=True, displaced=d.displaced or (own.is_rewrite and are_neighbours(d.process, own.process)),
        pending=d.pending and not d.is_refused, is_refused=False)
        for d in w.descriptors)
    emptied = w.files[own.file]._replace(data=b"", has_parts=False)
    return w._replace(descriptors=others).with_file(own.file, emptied).with_descriptor(
        k, own._replace(overtaken=False, displaced=False, pending=False, failure=""))


def add_part(w: World, number: int) -> World:
    return w.with_file(number, w.files[number]._replace(has_parts=True))._replace(descriptors=tuple(
        d._replace(is_refused=d.pending) if d.file == number else d for d in w.descriptors))


def commit(w: World, k: int) -> World:
    d = w.descriptors[k]
    return w.with_descriptor(k, d._replace(failure=d.failure or "silent")) if d.is_refused else empty(w, k)


def separate(w: World, number: int) -> World:
    """The other node gets a copy of a removed file."""
    def copy_of(process: str, file: int) -> int:
        return len(w.files) if file == number and not is_at_home(process) else file
    return w._replace(files=(*w.files, w.files[number]),
                      descriptors=tuple(d._replace(file=copy_of(d.process, d.file)) for d in w.descriptors),
                      found=frozenset((process, copy_of(process, file)) for process, file in w.found))


def removed_and_shared(w: World) -> list[int]:
    users = {(is_at_home(process), file) for process, file in (*w.found, *(d[:2] for d in w.descriptors))}
    return [n for n, file in enumerate(w.files) if file.nlink == 0 and {(True, n), (False, n)} <= users]


def end_rewrites(w: World) -> World:
    """By time. One that has not written starts afresh with its first write."""
    return w._replace(descriptors=tuple(
        d._replace(is_rewrite=d.is_rewrite and d.value is None) for d in w.descriptors))


def fail_pending(w: World, process: str) -> World:
    return w._replace(descriptors=tuple(
        d._replace(failure=d.failure or "silent") if d in w.pending_beside(process) else d
        for d in w.descriptors))


class Model:
    """Where a pending change must come first, a call has no outcome until the search has committed that."""

    def __init__(self, case: Case, allowed: frozenset[str]) -> None:
        self.allowed = allowed
        self.is_local = case.has("local")
        # Behind another rewrite a command is put off, or lands only to be queued, before it times out.
        self.is_contended = sum("t" in c.flags or "x" in c.flags or c.kind == "ftruncate"
                                for c in case.calls()) > 1
        self.has_acl = case.has("acl")
        self.new_mode = 0o660 if self.has_acl else 0o666
        old = (File(UIDS["A"], self.new_mode, OLD_VALUE),)
        self.start = (World(old, 0) if case.has("old") else World((), None))._replace(has_acl=case.has("acl"))

    def looks(self, w: World, process: str, number: int) -> Outcomes:
        file = w.files[number]
        own = w.pending_in(process, number)
        if own:
            yield w, (0, file.mode, file.uid, file.nlink)
        if all(d.failure for d in own):
            yield w, (len(file.data), file.mode, file.uid, file.nlink)

    # ---- By name ----

    def add_descriptor(self, w: World, call: Call, number: int, truncates: bool) -> Outcomes:
        flags = call.flags
        is_rewrite = "a" not in flags and ("t" in flags or "x" in flags)
        k = len(w.descriptors)
        w = w.with_descriptor(
            k, Descriptor(call.process, number, "a" in flags, is_rewrite, pending=truncates))
        if not truncates or ("w" in flags and "a" not in flags and "late truncation" in self.allowed):
            yield w, None
        elif not any(d.file == number for d in w.pending_beside(call.process)[:-1]):
            yield commit(w, k), None

    def create(self, w: World, call: Call) -> Outcomes:
        if not w.writable:
            yield w, "EACCES"
        else:
            number, new = len(w.files), File(UIDS[call.process], self.new_mode)
            yield from self.add_descriptor(w.with_file(number, new)._replace(f=number), call, number, False)

    def use_found(self, w: World, call: Call, number: int) -> Outcomes:
        w = w._replace(found=w.found - {(call.process, number)})
        if call.kind == "open":
            yield from self.add_descriptor(w, call, number, "t" in call.flags)
        elif call.kind == "stat":
            yield from self.looks(w, call.process, number)
        elif call.kind == "sync_file":
            yield from [(w, None)] if w.is_synced(call.process, number) else []
        elif all(d.failure for d in w.pending_in(call.process, number)):
            yield w, w.files[number].data
            if self.may_be_revoked(w, call.process, number):
                yield w, "ESTALE"

    def may_be_revoked(self, w: World, process: str, number: int) -> bool:
        file = w.files[number]
        # Everybody may still search the directory, but its mode shows that only if it has no ACL.
        may_be_closed = file.mode != self.new_mode or (self.has_acl and not w.writable)
        return ("revocation" in self.allowed and self.is_local and is_at_home(process) and
                UIDS[process] != file.uid and may_be_closed)

    def use_name(self, w: World, call: Call) -> Outcomes:
        if w.f is None:
            yield from self.create(w, call) if "c" in call.flags else [(w, "ENOENT")]
            return
        file = w.files[w.f]
        if call.kind in ("open", "read", "sync_file") and not w.permits(call.process, w.f):
            yield w, "EACCES"
        elif call.kind in ("open", "read", "stat", "sync_file"):
            yield w._replace(found=w.found | {(call.process, w.f)}), UNDER_WAY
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
        had_parts = w.files[d.file].has_parts
        if not d.is_rewrite or (is_first and offset > 0):
            w = add_part(w, d.file)
        position = offset + len(call.data) if call.kind == "write" else d.position
        after = d._replace(value=value, position=position)
        yield w.with_descriptor(k, after).with_data(d.file, overlay(old, offset, call.data))
        replaces = "replacing" in self.allowed and is_first and offset == 0
        restores = "restoring" in self.allowed and not is_first and d.displaced
        if d.is_rewrite and d.overtaken and not had_parts and (replaces or restores):
            yield empty(w.with_descriptor(k, after), k).with_data(d.file, value)

    def change_content(self, w: World, k: int, call: Call) -> Iterator[World]:
        d = w.descriptors[k]
        if any(other.file == d.file for other in w.pending_beside(call.process)):
            return
        if call.kind == "shorten":
            yield add_part(w, d.file).with_data(d.file, w.files[d.file].data[:2].ljust(2, b"\0"))
        elif call.kind == "ftruncate":
            starts = d.value is None and not d.appends
            yield empty(w.with_descriptor(k, d._replace(is_rewrite=d.is_rewrite or starts)), k)
        else:
            yield from self.write(w, k, call)

    def time_out(self, w: World, k: int, call: Call) -> Outcomes:
        d = w.descriptors[k]
        if call.fault == "land" and not self.is_contended and w.pending_beside(call.process) == [d]:
            return
        failed = d._replace(failure="reported" if d.pending else "",
                            overtaken=d.overtaken or call.fault == "land")
        worlds = [w, *self.write(w, k, call)] if call.kind == "write" and call.fault == "land" else [w]
        for after in worlds:
            left = [] if call.kind == "close" else [failed]
            yield fail_pending(after, call.process).with_descriptor(k, *left), "ETIMEDOUT"

    def use_descriptor(self, w: World, k: int, call: Call) -> Outcomes:
        d = w.descriptors[k]
        if call.fault == "refuse":
            if "refusal" in self.allowed:
                yield w.with_descriptor(k, d._replace(failure="reported" if d.pending else "")), "ENOSPC"
        elif call.fault and "timeout" in self.allowed:
            yield from self.time_out(w, k, call)
        if call.kind == "fstat":
            yield from self.looks(w, call.process, d.file)
        elif call.kind in ("dup", "overflow"):
            writes = call.kind == "overflow" and not d.appends
            yield w, "EFBIG" if writes else None
        elif d.is_refused and (call.kind != "close" or d.failure != "reported"):
            left = [] if call.kind == "close" else [d._replace(failure="reported")]
            yield from [(w.with_descriptor(k, *left), "ESTALE")] * ("refused truncation" in self.allowed)
        elif call.kind in ("fsync", "fdatasync"):
            if w.is_synced(call.process, d.file):
                yield w.with_descriptor(k, d._replace(is_rewrite=False)), None
        elif call.kind != "close":
            yield from ((after, None) for after in self.change_content(w, k, call))
        elif not d.pending or d.failure == "reported":
            yield w.with_descriptor(k), None

    # ---- Any call ----

    def pass_time(self, w: World, call: Call) -> Outcomes:
        if call.fault and "timeout" in self.allowed:
            pending = w.pending_beside("A")
            if call.fault == "lose" or self.is_contended or len(pending) != 1 or pending[0].failure:
                yield fail_pending(w, "A"), None
        elif call.kind != "deadline" or all(d.failure == "reported" for d in w.pending()):
            yield w, None

    def stop(self, w: World) -> Outcomes:
        yield w._replace(descriptors=tuple(d for d in w.descriptors if not is_at_home(d.process))), None

    def outcomes(self, w: World, call: Call) -> Outcomes:
        own = [k for k, d in enumerate(w.descriptors) if d.process == call.process]
        found = dict(w.found).get(call.process)
        if call.kind == "stop":
            yield from self.stop(w)
        elif call.process == CLOCK:
            yield from self.pass_time(end_rewrites(w), call)
        elif found is not None:
            yield from self.use_found(w, call, found)
        elif call.kind in ("lock", "syncfs", "sync_dir"):
            yield w, None
        elif call.kind in ("unlock", "release"):
            yield from [] if w.pending_of(call.process) else [(w, None)]
        elif call.kind == "chmod_dir":
            yield w._replace(writable=False), None
        elif call.kind in ("open", "stat", "read", "sync_file", "chmod", "unlink", "rename"):
            yield from self.use_name(w, call)
        else:
            yield from self.use_descriptor(w, own[-1], call) if own else [(w, None)]


def explains(case: Case, history: list[Event], tree: dict[str, object], allowed: frozenset[str]) -> bool:
    model = Model(case, allowed)
    todo = [(model.start, tuple(range(len(history))))]
    seen = set(todo)
    while todo:
        w, left = todo.pop()
        if not left and w.tree() == tree:
            return True
        following = [(commit(w, k), left) for k, d in enumerate(w.descriptors) if d.pending]
        if "private copy" in allowed:
            following += [(separate(w, number), left) for number in removed_and_shared(w)]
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


def leaves_truncation(case: Case, call: Call) -> bool:
    """Whether the call is no reason to commit A's."""
    if (call.process, call.kind) == ("B", "release") and "A.release" in case.steps:
        return False  # A has opened under B's lock, and has the locked file open: it is no stranger
    return call.kind in ("lock", "sync_dir", "syncfs", "idle", "stop") or (
        call.process != "A" and call.kind in ("unlock", "release", "sync_file", "stat", "read"))


def strangers_find_old_value(case: Case, history: list[Event]) -> bool:
    """consistency.md, "No empty value": after a first open that defers, until a call commits that."""
    first, *events = sorted((e for e in history if e.call.kind != "lock"), key=lambda e: e.start)
    if not case.has("old") or "w" not in first.call.flags or "a" in first.call.flags:
        return True
    quiet = list(itertools.takewhile(lambda e: leaves_truncation(case, e.call), events))
    end = min((e.start for e in events[len(quiet):]), default=float("inf"))
    return all(e.result == OLD_VALUE if e.call.kind == "read" else
               isinstance(e.result, tuple) and e.result[0] == len(OLD_VALUE)
               for e in quiet if e.call.kind in ("stat", "read") and e.end < end)


def is_stale_without_a_race(history: list[Event]) -> bool:
    """A node catches up before each call, so only a chmod that overlaps a read can revoke it."""
    chmods = [e for e in history if e.call.kind in ("chmod", "chmod_dir") and e.result is None]
    return any(e.result == "ESTALE" and not any(c.start < e.end and e.start < c.end for c in chmods)
               for e in history if e.call.kind == "read")


def needed_allowances(case: Case, history: list[Event], tree: dict[str, object]) -> frozenset[str] | None:
    """A minimal set, or None if all of them together do not explain the history."""
    needed = frozenset(ALLOWANCES)
    if explains(case, history, tree, frozenset()):
        return frozenset()
    if is_stale_without_a_race(history) or not explains(case, history, tree, needed):
        return None
    for name in reversed(ALLOWANCES):
        if explains(case, history, tree, needed - {name}):
            needed -= {name}
    return needed
