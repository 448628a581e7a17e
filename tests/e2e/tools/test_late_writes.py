# SPDX-License-Identifier: MIT
"""A late rewrite excuses the reads that can see what it wrote, and no others."""
import math

import pytest

from late_writes import may_be_torn, slow

pytestmark = [pytest.mark.needs_no_mount, pytest.mark.long]

# The third overlaps the late second, so only the fourth is certain to leave a whole value.
WRITES = [(1, 1.1), (2, 3), (2.95, 3.05), (4, 4.1), (5, 5.1)]


@pytest.mark.parametrize("read, excused", [
    ((0, 1.9), False), ((1.9, 2.1), True), ((2.4, 2.5), True), ((3.5, 3.6), True), ((4.05, 6), True),
    ((4.2, 4.3), False), ((math.inf, math.inf), False)])
def test_only_reads_near_the_late_write_are_excused(read, excused):
    assert may_be_torn(read, slow(WRITES), WRITES) == excused


def test_a_value_that_is_never_replaced_stays_torn():
    assert may_be_torn((math.inf, math.inf), slow(WRITES), WRITES[:3])
