# SPDX-License-Identifier: MIT
"""generator.py - draws the operations of the sequential phase.

Swarm testing: each seed uses its own subset of operations, names, open flags and sizes, so that
some programs dwell on one corner. The next operation depends on the seed and the reference only,
never on a result from the mounts.
"""
import random
from typing import Any

from callers import NOBODY, USERS
from calls import Op
from contents import Descriptor
from data import KIB, LARGEST, THRESHOLDS, pick_size
from oracle import BY_SLOT, Oracle
from syscalls import LOCK_KINDS

SLOTS = 3
ALWAYS = {"open": 8, "close": 4, "put": 4, "cat": 4, "pread": 12, "pwrite": 8}
SOMETIMES = {"append": 4, "ftruncate": 3, "truncate": 2, "fsync": 1, "fstat": 3, "stat": 3, "lock": 8,
             "rewinddir": 5, "listdir": 2, "reopen": 3, "peek": 3, "store": 2, "rename": 4,
             "exchange": 1, "link": 2, "symlink": 1, "unlink": 3, "mkdir": 2, "rmdir": 1, "sleep": 0.3,
             "stall": 2, "txn_put": 4, "txn_cat": 3, "txn_rename": 2, "txn_unlink": 2, "rollback": 3,
             "seek": 6, "readdir": 12, "touch": 2, "spawn": 1, "evict": 2}
# Operations that are of use only together.
USERS_AND_RIGHTS = {"become": 5, "chmod": 4, "chown": 2}
HANDLES = {"remember": 3, "recall": 4, "forget": 2}
# The other ways of an operation (calls.py).
WAYS = {"aio": ("pread", "pwrite", "fsync"), "uring": ("pread", "pwrite", "fsync", "put", "touch"),
        "aiotxn": ("put",), "uringtxn": ("put",), "exec": ("pwrite",),
        "thread": ("open", "close", "pread", "pwrite", "ftruncate", "fsync", "lock", "put", "cat")}
MODES = ("600", "640", "644", "666", "444", "060", "700", "755", "777")
OBSERVATIONS = ("cat", "stat", "listdir")
FLAGS = ("RDONLY", "RDONLY", "RDONLY", "RDWR", "WRONLY", "PATH", "RDWR|CREAT", "WRONLY|CREAT",
         "RDONLY|CREAT", "WRONLY|CREAT|TRUNC", "RDWR|CREAT|TRUNC", "WRONLY|TRUNC",
         "WRONLY|CREAT|EXCL", "RDWR|CREAT|EXCL", "WRONLY|CREAT|APPEND", "RDWR|CREAT|APPEND",
         "WRONLY|TRUNC|APPEND", "RDWR|SYNC", "RDONLY|NOFOLLOW")
PATHS = ("a", "b", "c", "d", "d/a", "d/d")


class Generator:
    def __init__(self, rng: random.Random, oracle: Oracle, observers: set[int]) -> None:
        self.rng = rng
        self.oracle = oracle
        self.observers = observers  # processes that only read, by path
        self.weights = ALWAYS | {name: w for name, w in SOMETIMES.items() if rng.random() < 0.5}
        for group in USERS_AND_RIGHTS, HANDLES:
            self.weights |= group if rng.random() < 0.4 else {}
        self.ways = [way for way in WAYS if rng.random() < 0.35]
        self.paths = PATHS[:rng.choice((1, 2, 2, 3, len(PATHS)))]
        self.flags = ["RDONLY", *rng.sample(FLAGS, rng.randint(2, 8))]
        self.largest = rng.choice((300, 5 * KIB, 5 * KIB, 150 * KIB, LARGEST))
        self.read_ends: dict[Descriptor, int] = {}
        self.previous: Op | None = None
        self.tag = 0

    def next(self) -> Op:
        while True:
            op = self._draw()
            if op and self.oracle.enabled(op):
                self.previous = op
                return self._in_some_way(op)

    def _in_some_way(self, op: Op) -> Op:
        ways = [way for way in self.ways if op.name in WAYS[way]]
        if not ways or self.rng.random() < 0.5:
            return op
        other = op._replace(name=f"{self.rng.choice(ways)}_{op.name}")
        return other if self.oracle.enabled(other) else op

    def _draw(self) -> Op | None:
        rng = self.rng
        name = rng.choices(list(self.weights), list(self.weights.values()))[0]
        if name not in BY_SLOT:
            process = rng.randrange(len(self.oracle.nodes))
            if process in self.observers and name not in OBSERVATIONS:
                return None
            return Op(process, name, self._path_args(name.removeprefix("txn_")))
        if not self.oracle.slots:
            return None
        key = rng.choice(list(self.oracle.slots))
        if self.previous and self.previous.name in ("open", "pwrite") and rng.random() < 0.6:
            key = self.previous.process, self.previous.args[0]  # as programs do
        d = self.oracle.slots.get(key)
        if not d or not (self._suits(name, d) or rng.random() < 0.02):
            return None
        return Op(key[0], name, (key[1], *self._slot_args(name, d)))

    @staticmethod
    def _suits(name: str, d: Descriptor) -> bool:
        if name in ("pread", "peek"):
            return d.flags[0] in ("RDONLY", "RDWR")
        if name in ("pwrite", "ftruncate"):
            return d.flags[0] in ("WRONLY", "RDWR")
        return name not in ("rewinddir", "readdir") or not d.file.regular

    def _size(self) -> int:
        return pick_size(self.rng, self.largest)

    def _data(self) -> tuple[int, int]:
        self.tag += 1
        return self._size(), self.tag

    def _offset(self, size: int) -> int:
        boundary = self.rng.choice([t for t in (0, *THRESHOLDS) if t <= self.largest])
        return self.rng.choice((0, size, self.rng.randint(0, size), max(0, boundary - 7), boundary))

    def _path_args(self, name: str) -> tuple[Any, ...]:
        rng = self.rng
        path = rng.choice(self.paths)
        match name:
            case "open" if self.weights.keys() & {"rewinddir", "readdir"} and rng.random() < 0.15:
                return rng.randrange(SLOTS), rng.choice((".", "d")), "RDONLY|DIRECTORY"
            case "open":
                return rng.randrange(SLOTS), path, rng.choice(self.flags)
            case "put" | "append":
                return path, *self._data()
            case "store":
                return path, self._offset(self._size()), *self._data()
            case "cat":
                return path, rng.choice(("read", "read", "mmap", "sendfile", "sparse"))
            case "truncate":
                return path, rng.choice((0, self._size()))
            case "rename" | "exchange" | "link" | "rollback":
                return path, rng.choice(self.paths)
            case "symlink":
                return path, rng.choice(PATHS[:4])
            case "listdir":
                return (rng.choice((".", ".", "d")),)
            case "mkdir" | "rmdir":
                return (rng.choice(("d", path)),)
            case "chmod":
                return path, rng.choice(MODES)
            case "chown":
                return path, rng.choice((0, NOBODY)), rng.choice((0, NOBODY))
            case "become":
                return (rng.choice(USERS),)
            case "spawn":
                return (rng.random() < 0.5,)
            case "remember":
                return rng.randrange(2), path
            case "recall":
                return (rng.randrange(2),)
            case "stall" | "evict" | "forget":
                return ()
            case "sleep":
                return (rng.choice((30, 30, 300, 1200)),)
        return (path,)

    def _slot_args(self, name: str, d: Descriptor) -> tuple[Any, ...]:
        rng = self.rng
        size = self.oracle.size(d.file)
        match name:
            case "pread":
                end = self.read_ends.get(d, 0)
                offset = rng.choice((end, end, end, max(0, end - 3), 0, self._offset(size)))
                count = rng.choice((self._size(), size // 3 + 1))
                self.read_ends[d] = min(offset + count, size) if offset < size else 0
                return offset, count
            case "pwrite":
                return 0 if d.replaces and rng.random() < 0.7 else self._offset(size), *self._data()
            case "seek":
                return self._offset(size), rng.choice(("DATA", "HOLE"))
            case "readdir":
                return (rng.randint(1, 3),)
            case "ftruncate":
                return (rng.choice((0, self._size(), self._offset(size))),)
            case "lock":
                return (rng.choice(LOCK_KINDS), rng.choice(("shared", "exclusive", "unlock")),
                        rng.randrange(4), rng.randrange(4))
        return ()
