# SPDX-License-Identifier: MIT
"""late_writes.py - which reads of a file may get a value that is not whole.

A rewrite is *late* if it failed, or took so long that it may have ended by time. The rest of its value
then goes to its offsets, whatever the file holds. So the file may be torn from the start of a late
rewrite until a rewrite that started after its end has replaced the value. No other read is excused.

Times are CLOCK_MONOTONIC, which all processes share.
"""
import math
from collections.abc import Iterable

LATE_S = 0.2  # a little less than the 250 ms after which an idle rewrite ends

Span = tuple[float, float]  # the start and the end of a call, or of all from open(2) to close(2)


def slow(writes: Iterable[Span]) -> list[Span]:
    return [(start, end) for start, end in writes if end - start > LATE_S]


def may_be_torn(read: Span, late: Iterable[Span], completed: Iterable[Span]) -> bool:
    """`completed`: the rewrites that succeeded, each until the reader was certain to see it."""
    replaced = max((start for start, end in completed if end < read[0]), default=-math.inf)
    return any(start <= read[1] and end >= replaced for start, end in late)
