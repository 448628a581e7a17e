# SPDX-License-Identifier: MIT
"""matrix_cells.py - the rows and columns of the fault matrix, and which of their combinations exist."""
from collections.abc import Iterator
from typing import NamedTuple


class Place(NamedTuple):
    voters: int
    target: str  # leader, follower, all, client, or server: the follower that serves the client


PLACES = {
    "leader": Place(3, "leader"),
    "follower": Place(3, "follower"),
    "all": Place(3, "all"),
    "single": Place(1, "leader"),
    "pair-leader": Place(2, "leader"),
    "pair-follower": Place(2, "follower"),
    "client": Place(3, "client"),
    "server": Place(3, "server"),
}

NETWORK = ["large-packets", "no-input", "no-output", "dead-link", "loss", "unread", "unread-bulk"]
DISK = ["write-error", "read-error", "sync-error", "stall"]
CLOCK = ["clock-ahead", "clock-behind"]
SLOW = ["slow-link", "slow-disk", "slow-dns"]


class File(NamedTuple):
    pattern: str  # as nth_call.c names files
    unused: tuple[str, ...] = ()  # faults of calls that a running node never makes on it


# The other files are used only by a start, a repair or a full disk, which the sweep covers.
MEMBER_FILES = {
    "log": File("log*"),
    "store": File("store.db"),
    "wal": File("store.db-wal"),
    "snapshots": File("snapshots*"),
    "history": File("history*"),
    "orphans": File("orphans*", ("sync-error",)),
    "identity": File("identity*", ("read-error",)),
    "scrub": File("scrub*", ("read-error",)),
    "everything": File("*"),
}
CLIENT_FILES = {
    "store": File("store.db"),
    "wal": File("store.db-wal"),
    "orphans": File("orphans*", ("sync-error",)),
    "notes": File("client*", ("read-error",)),
    "everything": File("*"),
}
# Elsewhere, the other files behave as they do in these places.
EACH_FILE = "leader", "follower", "all", "client"
MAIN_FILES = "log", "wal", "everything"


class Cell(NamedTuple):
    place: str
    fault: str
    file: str = ""

    def __str__(self) -> str:
        return ":".join(filter(None, self))

    @property
    def voters(self) -> int:
        return PLACES[self.place].voters

    @property
    def target(self) -> str:
        return PLACES[self.place].target

    @property
    def files(self) -> dict[str, File]:
        return CLIENT_FILES if self.target == "client" else MEMBER_FILES

    @property
    def reads_log(self) -> bool:
        return (self.fault, self.file) == ("read-error", "log")

    def exists(self) -> bool:
        if self.fault == "dead-link":  # elsewhere it is the same as no-input
            return self.place in ("leader", "follower", "client")
        if self.fault == "slow-dns":  # another follower restarts, which a quorum must survive
            return self.place in ("leader", "follower", "all", "client")
        if self.fault in (*NETWORK, "slow-link"):
            return self.voters > 1
        if self.reads_log:  # only a leader does, while it runs
            return self.target in ("leader", "all")
        if self.file not in ("", *MAIN_FILES) and self.place not in EACH_FILE:
            return False
        return not self.file or self.fault not in self.files[self.file].unused


def cells() -> Iterator[Cell]:
    for place in PLACES:
        disk = [Cell(place, fault, file) for fault in DISK for file in Cell(place, fault).files]
        yield from filter(Cell.exists, [*(Cell(place, fault) for fault in NETWORK + CLOCK + SLOW), *disk])
