# SPDX-License-Identifier: MIT
"""slices.py - the option --slice, which cuts a long search into jobs."""
import argparse
import re
from typing import Any, NamedTuple


class Slice(NamedTuple):
    number: int  # from 1
    total: int

    def has(self, key: int) -> bool:
        return key % self.total == self.number - 1


def parse(text: str) -> Slice:
    match = re.fullmatch(r"(\d+)/(\d+)", text)
    if not match or not 1 <= int(match[1]) <= int(match[2]):
        raise argparse.ArgumentTypeError(f"{text} is not I/N, with I from 1 to N")
    return Slice(int(match[1]), int(match[2]))


OPTION: dict[str, Any] = dict(type=parse, default=Slice(1, 1), metavar="I/N",
                              help="only the I-th of N disjoint parts of what the other options select")
