# SPDX-License-Identifier: MIT
"""The model accepts the partial values that the contract allows, and no others."""
import errno
import importlib

import pytest

from commands import SOURCE

pytestmark = [pytest.mark.needs_no_mount, pytest.mark.long]


@pytest.fixture
def allows(monkeypatch):
    monkeypatch.syspath_prepend(f"{SOURCE}/tests/model")
    Event = importlib.import_module("client").Event
    PartialValues = importlib.import_module("partial_values").PartialValues
    writes = [Event("write", 0, None, 1, 2, written=b"aabbcc", sizes=(2, 4, 6)),  # slow
              Event("write", 1, None, 1.5, 1.6, written=b"x", sizes=(1,)),
              Event("write", 1, None, 3, error=errno.ETIMEDOUT, failed_at=4, written=b"ddeeffgg",
                    sizes=(2, 4, 6)),
              Event("write", 1, None, 5, 5.1, written=b"y", sizes=(1,)),
              Event("write", 1, None, 6, 6.1, written=b"z", sizes=(1,))]

    def allowed(time, values, stretched=True, local=False, leaderless=False):
        read = Event("read", 1, None, time, time + 0.01, leaderless=leaderless)
        partial = PartialValues(writes, stretched=stretched, local=local)
        return [value for value in values if partial.allows(value, read)]
    return allowed


def test_a_failed_writer_leaves_what_it_wrote_until_that_is_replaced(allows):
    values = [b"", b"dd", b"dde", b"ddee", b"dde#", b"ddeeff", b"ddeeffg", b"aabb"]
    assert allows(4.5, values) == [b"ddee", b"ddeeff"]
    assert allows(2.5, values) == allows(7, values) == []


def test_a_local_read_sees_a_rewrite_in_progress_only_without_a_leader(allows):
    values = [b"", b"aa", b"aab", b"aabb", b"aab#", b"x\0bb"]
    assert allows(1.8, values, local=True, leaderless=True) == [b"aa", b"aabb"]
    assert allows(1.8, values, local=True) == []


def test_only_with_real_deadlines_does_a_slow_writer_leave_pieces_in_another_value(allows):
    values = [b"", b"aabb", b"x\0bb", b"x\0bbcc", b"x\0b", b"x\0\0\0", b"x\0cc", b"y\0bb"]
    assert allows(1.8, values, stretched=False) == values[:4]
    assert allows(1.8, values) == []
