# SPDX-License-Identifier: MIT
"""soak_worker.py - one process of the soak's workload, and the checks of what it reads.

A worker changes files through one node and reads them through all. It checks each result at once:

  transfer   a transaction moves money between shared accounts; every view has the same sum
  fail       a transaction writes, and then fails at a later line; nothing of it is ever seen
  count      increments a shared counter under a lock; the soak compares it with the workers' counts
  expire     a file with a TTL never goes early; the soak checks that it goes in the end
  move       renames a shared directory, which must exist under exactly one name
  replace    replaces a file of its own by rename, with a small or a large value
  look       that file has the last acknowledged value, or a later one whose outcome is unknown
"""
import collections
import contextlib
import errno
import fcntl
import os
import random
import time
from collections.abc import Iterator

from cluster import Node
from transactions import attempt, commit

ACCOUNTS = [f"accounts/{i}" for i in range(4)]
TOTAL = 1000 * len(ACCOUNTS)
PLACES = [f"places/{i}" for i in range(3)]
POISON = "poison"
LAYOUT = ["mkdir accounts", *(f"put {name} 1000" for name in ACCOUNTS), "put counter 0", "mkdir places",
          f"mkdir {PLACES[0]}", f"put {PLACES[0]}/content kept", "mkdir expiring", "mkdir own"]
SIZES = [0, 10, 10, 900, 5000, 70000, 70000, 1200000, 3000000]

# What docs/reference/consistency.md allows without a quorum, and what the kernel says when a daemon is gone.
OUTAGE = {errno.EROFS, errno.ETIMEDOUT, errno.ENOTCONN, errno.ECONNABORTED}


@contextlib.contextmanager
def root_of(node: Node) -> Iterator[str]:
    """A path that never leads into the directory beneath the mount point."""
    fd = node.open_root()
    try:
        yield f"/proc/self/fd/{fd}"
    finally:
        os.close(fd)


def content(version: int) -> bytes:
    rng = random.Random(version)
    return f"{version}\n".encode() + rng.randbytes(rng.choice(SIZES))


def balances(root: str) -> list[int]:
    values = commit(root, *(f"get {name}" for name in [*ACCOUNTS, POISON])).values()
    assert values.pop(POISON) is None, "a failed transaction has left a file"
    found = [int(values[name] or b"") for name in ACCOUNTS]
    assert sum(found) == TOTAL, f"the accounts hold {found}"
    return found


class Worker:
    def __init__(self, nodes: list[Node], number: int, seed: int) -> None:
        self.nodes = nodes
        self.home = nodes[number % len(nodes)]
        self.name = f"own/{number}"
        self.rng = random.Random(f"{seed} {number}")
        self.counts: collections.Counter[str] = collections.Counter()
        self.versions: set[int | None] = {None}  # that its file may have; None: absent
        self.least_counter = 0
        self.expiring: tuple[str, float] | None = None  # a file, and until when it must exist
        self.is_unlocking = False  # it has closed a locked file, and no later change has been committed

    def step(self) -> bool:
        """False if an outage has ended it."""
        action = self.rng.choice([self.transfer, self.fail, self.count, self.expire, self.move,
                                  self.replace, self.look])
        try:
            with root_of(self.home) as root:
                action(root)
        except OSError as e:
            # If that lock was taken meanwhile, the waiting changes of its holder's session fail.
            if e.errno not in OUTAGE and not (e.errno == errno.EIO and self.is_unlocking):
                raise
            self.counts["outages"] += 1
            return False
        if action in (self.fail, self.expire, self.replace):  # the others may commit nothing
            self.is_unlocking = False
        self.counts[action.__name__] += 1
        return True

    def transfer(self, root: str) -> None:
        try:
            old = balances(root)
        except OSError as e:
            if e.errno != errno.ESTALE:  # a snapshot has overtaken the results
                raise
            return
        a, b = self.rng.sample(range(len(ACCOUNTS)), 2)
        amount = self.rng.randrange(100)
        self.expect(root, {None, "ECANCELED"}, *(f"if {ACCOUNTS[i]} equals {old[i]}" for i in (a, b)),
                    f"put {ACCOUNTS[a]} {old[a] - amount}", f"put {ACCOUNTS[b]} {old[b] + amount}")

    def fail(self, root: str) -> None:
        changes = [f"put {POISON} {'x' * self.rng.choice((1, 2000, 200000))}", f"put {ACCOUNTS[0]} -1",
                   f"delete {ACCOUNTS[1]}", f"rename {ACCOUNTS[2]} {ACCOUNTS[3]}", f"put {self.name} -1"]
        error, last = self.rng.choice([("ENOENT", "delete missing"), ("EEXIST", "mkdir own"),
                                       ("ENOTEMPTY", "delete places"), ("ECANCELED", "if own absent")])
        self.expect(root, {error}, *self.rng.sample(changes, self.rng.randint(1, len(changes))), last)

    @staticmethod
    def expect(root: str, errors: set[str | None], *lines: str) -> None:
        try:
            error = attempt(root, *lines).error
        except OSError as e:
            if e.errno != errno.ESTALE:
                raise
            error = None  # only a success has results to lose
        if error and getattr(errno, error) in OUTAGE | {errno.EIO}:
            raise OSError(getattr(errno, error), error)
        assert error in errors, f"{error} from {[line[:40] for line in lines]}"

    def count(self, root: str) -> None:
        self.is_unlocking = True
        try:
            with open(f"{root}/counter", "r+b", buffering=0) as f:
                fcntl.lockf(f, self.rng.choice((fcntl.LOCK_SH, fcntl.LOCK_EX)), self.rng.randrange(3))
            with open(f"{root}/counter", "r+b", buffering=0) as f:
                fcntl.flock(f, fcntl.LOCK_EX)
                value = int(os.pread(f.fileno(), 100, 0))
                assert value >= self.least_counter, f"the counter is {value} after {self.least_counter}"
                self.counts["increments begun"] += 1
                os.pwrite(f.fileno(), b"%d" % (value + 1), 0)
                self.counts["increments"] += 1
                self.least_counter = value + 1
        except OSError as e:
            if e.errno != errno.EIO:
                raise
            self.counts["lost locks"] += 1

    def expire(self, root: str) -> None:
        if self.expiring:
            name, until = self.expiring
            assert name in os.listdir(f"{root}/expiring") or time.monotonic() > until, f"{name} went early"
        name, ttl, start = f"{self.rng.getrandbits(64):x}", self.rng.randint(1, 3), time.monotonic()
        with open(f"{root}/own/{name}", "wb") as f:
            f.write(name.encode())
        os.setxattr(f"{root}/own/{name}", "user.raftfs.ttl", b"%ds" % ttl)
        try:
            os.rename(f"{root}/own/{name}", f"{root}/expiring/{name}")
        except FileNotFoundError:
            assert time.monotonic() > start + ttl, f"{name} went early"
            return
        self.expiring = name, start + ttl

    def move(self, root: str) -> None:
        with contextlib.suppress(FileNotFoundError):
            os.rename(*(f"{root}/{place}" for place in self.rng.sample(PLACES, 2)))

    def replace(self, root: str) -> None:
        version = self.rng.getrandbits(48)
        with open(f"{root}/{self.name}.new", "wb") as f:
            f.write(content(version))
        self.versions.add(version)
        os.rename(f"{root}/{self.name}.new", f"{root}/{self.name}")
        self.versions = {version}

    def look(self, _: str) -> None:
        self.check_own(self.rng.choice(self.nodes))

    def check_own(self, node: Node) -> None:
        try:
            with root_of(node) as root, open(f"{root}/{self.name}", "rb") as f:
                data = f.read()
        except FileNotFoundError:
            assert None in self.versions, f"{node.name} lacks {self.name}"
            return
        assert any(v is not None and data == content(v) for v in self.versions), (
            f"{node.name} has {len(data)} bytes {data[:20]!r} in {self.name}, not one of {self.versions}")
