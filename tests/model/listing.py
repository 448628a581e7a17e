# SPDX-License-Identifier: MIT
"""listing.py - the model of a listing that is read in pieces while its directory changes."""
from collections.abc import Iterable

from data import Violation


class Listing:
    def __init__(self, certain: Iterable[str], possible: Iterable[str]) -> None:
        self.throughout = set(certain)  # the names that have existed since its start
        self.ever = {".", "..", *possible}
        self.seen: list[str] = []

    def directory_has(self, names: Iterable[str]) -> None:
        self.throughout.intersection_update(names)
        self.ever.update(names)

    def check(self, piece: list[str]) -> None:
        """An empty piece is the end."""
        seen = self.seen + piece
        if strange := set(piece) - self.ever:
            raise Violation(f"a listing has a name that did not exist: {min(strange)} in {seen}")
        if repeated := [name for name in self.throughout if seen.count(name) > 1]:
            raise Violation(f"a listing repeats a name: {min(repeated)} in {seen}")
        if not piece and (missing := self.throughout - set(seen)):
            raise Violation(f"a listing misses a name: {min(missing)} in {seen}")
