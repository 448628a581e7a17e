# SPDX-License-Identifier: MIT
"""partial_values.py - when a read may get a value that is not whole, and which bytes it may get then.

A read gets the *start* of a value, up to the end of one of its writes, only

- from a rewrite that failed, until another has replaced the value: all that it had written, with or
  without the write that failed;
- with consistency=local, from a rewrite in progress, if the reader's node had no leader.

With real deadlines, a rewrite that failed or was slow may also have ended by time (late_writes.py).
It is a *stray* then: its later writes go to their offsets in another value. And a local read may have
stopped waiting. With stretched deadlines, time excuses nothing.
"""
import contextlib
import math
import os
import select
from collections.abc import Callable, Iterator, Sequence

from client import Event
from data import Record
from late_writes import Span, may_be_torn, slow
from syscalls import opened, read_file

LOCAL_WAIT_S = 2.5  # a little less than the longest that a local read waits for a rewrite


@contextlib.contextmanager
def leader_watch(local: bool) -> Iterator[Callable[[], bool]]:
    """Gives a job a function that says whether its node may have lacked a leader since, if that matters."""
    if not local:
        yield lambda: False
        return
    path = "../.leader"
    with opened(path, "RDONLY") as fd:
        had_leader = bool(os.read(fd, 4096))
        # In this order: a leader that came back before the read has been announced to the descriptor.
        yield lambda: not had_leader or not read_file(path) or bool(select.select([], [], [fd], 0)[2])


def _content(write: Event) -> bytes:
    return write.written.encode() if isinstance(write.written, Record) else write.written


def _span(write: Event, writes: Sequence[Event]) -> Span:
    """What failed may still take effect, but not after a later change of its node."""
    if not write.error:
        return write.start, write.end
    return write.start, min((later.end for later in writes
                             if later.node == write.node and later.start > write.failed_at), default=math.inf)


def _is_made_of(data: bytes, writes: Sequence[Event]) -> bool:
    """Whether it consists of their pieces, each at its offset, and of holes between those."""
    contents = [_content(write) for write in writes]
    ends = sorted({0, *(size for write in writes for size in write.sizes if size <= len(data))})
    return ends[-1] == len(data) and all(
        any(data[start:end] == content[start:end] for content in contents)
        or (end < len(data) and data.count(0, start, end) == end - start)
        for start, end in zip(ends, ends[1:]))


class PartialValues:
    def __init__(self, writes: Sequence[Event], *, stretched: bool, local: bool = False,
                 overtaking: bool = False) -> None:
        """
        `writes` are all of one file's. `overtaking`: a truncation may overtake another rewrite's write
        in flight, which then lands on the wrong value until its next write repairs that.
        """
        self.writes = [(write, _span(write, writes)) for write in writes]
        self.stretched = stretched
        self.local = local
        self.overtaking = overtaking

    def _recent(self, span: Span, node: int | None) -> list[Event]:
        """The rewrites that a read may see. A local one may be as old as its `node`'s last write."""
        seen = [(e.start, e.end) for e, _ in self.writes if e.end < span[0] and node in (None, e.node)]
        latest = sorted(seen)[-1:]
        return [e for e, during in self.writes if not e.atomic and may_be_torn(span, [during], latest)]

    def allows(self, data: bytes, read: Event | None) -> bool:
        """None stands for the final read."""
        span = (read.start, read.end) if read else (math.inf, math.inf)
        recent = self._recent(span, read.node if read and self.local else None)
        broken = [e for e in recent if e.error or (not self.stretched and slow([(e.start, e.end)]))]
        gave_up = read and self.local and (
            read.leaderless or (not self.stretched and read.end - read.start > LOCAL_WAIT_S))
        unfinished = recent if gave_up else broken
        for write in unfinished:
            sizes = (0, *write.sizes) if not self.stretched else write.sizes if gave_up else write.sizes[-2:]
            if len(data) in sizes and _content(write).startswith(data):
                return True
        strays = unfinished if self.overtaking else [] if self.stretched else broken
        first = min((e.start for e in strays), default=None)
        return first is not None and any(_is_made_of(data, [base, *strays])
                                         for base, (start, end) in self.writes
                                         if start <= span[1] and end >= first)
