# SPDX-License-Identifier: MIT
"""matrix_faults.py - how the fault matrix causes each fault, and makes the nodes use the faulty file.

Packets are dropped by nftables on the cell's bridge, so no sender gets an error. Disk faults and
unread connections come from nth_call.c, and wrong clocks from wrong_clock.c. slowness.py has the
slow links, disks and resolvers.
"""
import contextlib
import errno
import os
import subprocess
import threading
from collections.abc import Callable, Iterator

from cluster import PATIENCE_S, RAFTFS, Node
from faults import WrongClock
from injector import SMALL, Injector, Point
from matrix_cells import CLOCK, DISK, SLOW, Cell
from matrix_probes import LARGE_BYTES, Mount, read, write
from slowness import SlowDisk, SlowLink, SlowResolver
from soak_worker import root_of

CHUNK_BYTES = 64 * 1024
CHECKPOINT_BYTES = 8 * 1024 * 1024  # as in src/store/sqlite/checkpoint.h
THREE_DAYS_S = 3 * 86400
NFT = "nft", "-f", "-"
HOST_NAMES = [f"host{i}.test" for i in (1, 2, 3)]
DISK_MB_PER_S = 2
BULK_MB = {"slow-link": 6, "slow-disk": 48}  # keeps a victim busy for longer than the fault lasts
# Each is for one victim. A full segment has 1,500 bytes.
DROPPED = {
    "large-packets": ["ip saddr {victim} meta length > 1200", "ip daddr {victim} meta length > 1200"],
    "no-input": ["ip daddr {victim}"],
    "no-output": ["ip saddr {victim}"],
    "dead-link": ["ip saddr {victim} ip daddr {peer}", "ip saddr {peer} ip daddr {victim}"],
    "loss": ["ip saddr {victim} numgen random mod 100 < 20",
             "ip saddr != {{ {victims} }} ip daddr {victim} numgen random mod 100 < 20"],
}


class Fault:
    """Every node is equipped before it starts, since the victims are not known until then."""

    def __init__(self, cell: Cell) -> None:
        self.cell = cell
        self.injectors: dict[Node, Injector] = {}
        self.clocks: dict[Node, WrongClock] = {}
        self.disks: dict[Node, SlowDisk] = {}
        self.links: dict[Node, SlowLink] = {}
        self.resolvers: dict[Node, SlowResolver] = {}
        self.hosts: dict[Node, str] = {}

    @property
    def needs_namespaces(self) -> bool:
        return self.cell.fault in [*DROPPED, "slow-link"]

    def equip(self, node: Node, host: str) -> None:
        fault = self.cell.fault
        point = Point(fault)
        if fault in DISK:
            call, effect = ("read", "stalled") if fault == "stall" else (fault.partition("-")[0], "broken")
            point = Point(fault, call, self.cell.files[self.cell.file].pattern, 0, effect)
        elif fault.startswith("unread"):
            point = Point(fault, effect=fault)
        self.hosts[node] = host
        if fault == "slow-disk":
            self.disks[node] = SlowDisk(node)
        elif fault == "slow-dns":
            self.resolvers[node] = SlowResolver(node, HOST_NAMES)
        else:
            self.injectors[node] = Injector(node, point)
        if fault == "slow-link":
            self.links[node] = SlowLink(node)
        elif fault in CLOCK:
            self.clocks[node] = WrongClock(node)
        node.program = RAFTFS if fault in BULK_MB else SMALL  # a large entry fits no small segment

    def has_hit(self, victim: Node) -> bool:
        """A disk fault, for one, does so only once the file is used."""
        if self.resolvers:
            return self.resolvers[victim].has_delayed()
        return self.cell.fault in [*DROPPED, *CLOCK, *SLOW] or bool(self.injectors[victim].plan.fired)

    @contextlib.contextmanager
    def switch(self, victims: list[Node], peer: Node) -> Iterator[Callable[[bool], None]]:
        """Yields a function that begins or ends the fault, without starting a process."""
        def set_fault(on: bool) -> None:
            for process, script in waiting[on]:
                process.communicate(script + "\n", PATIENCE_S)
                assert process.returncode == 0, f"{process.args!r} has failed"
            for node in [] if waiting[on] else victims:
                self.set_within(node, on)

        with contextlib.ExitStack() as stack:
            waiting: dict[bool, list[tuple[subprocess.Popen[str], str]]] = {True: [], False: []}
            for on in waiting:
                for argv, script in self.scripts(victims, peer, on):
                    process = stack.enter_context(subprocess.Popen(argv, stdin=subprocess.PIPE, text=True))
                    stack.callback(process.kill)
                    waiting[on].append((process, script))
            yield set_fault

    def set_within(self, node: Node, on: bool) -> None:
        if self.clocks:
            offset_s = THREE_DAYS_S if self.cell.fault == "clock-ahead" else -THREE_DAYS_S
            self.clocks[node].set(offset_s if on else 0)
        elif self.disks:
            self.disks[node].set(DISK_MB_PER_S if on else 0)
        elif self.resolvers:
            self.resolvers[node].set(on)
        else:
            self.injectors[node].plan.armed = on

    def scripts(self, victims: list[Node], peer: Node, on: bool) -> list[tuple[tuple[str, ...], str]]:
        """The programs that begin or end a fault of the network, each with its input."""
        if self.cell.fault in DROPPED:
            return [(NFT, self.rules(victims, peer) if on else "delete table bridge matrix")]
        return [((*tc, "-batch", "-"), command)
                for node in victims if self.links for tc, command in self.links[node].commands(on)]

    def rules(self, victims: list[Node], peer: Node) -> str:
        hosts = [self.hosts[node] for node in victims]
        rules = [rule.format(victim=host, victims=", ".join(hosts), peer=self.hosts[peer]) + " drop"
                 for host in hosts for rule in DROPPED[self.cell.fault]]
        return "\n".join(["table bridge matrix {", "chain forward {", "type filter hook forward priority 0",
                          *rules, "}", "}\n"])


# ---- Chores: the probes alone would not use these files ----

def take_snapshot(mount: Mount) -> None:
    with root_of(mount.node) as root:
        write(f"{root}/.raft/snapshot", b"\n")


def scrub(mount: Mount) -> None:
    with root_of(mount.node) as root:
        write(f"{root}/.raft/scrub", b"\n")


def read_snapshots(mount: Mount) -> None:
    take_snapshot(mount)
    with root_of(mount.node) as root:
        for name in sorted(os.listdir(f"{root}/.raft/snapshots"))[-1:]:
            os.listdir(f"{root}/.raft/snapshots/{name}")


def read_history(mount: Mount) -> None:
    try:
        with root_of(mount.node) as root:
            read(f"{root}/.raft/history/@log")
    except OSError as e:
        if e.errno != errno.ENOMEDIUM:  # the history is paused
            raise


def use_removed_file(mount: Mount) -> None:
    name = f"{mount.node.name}.large/removed"
    with mount.volume() as top, open(f"{top}/{name}", "w+b", buffering=0) as f:
        f.write(b"x")
        os.fsync(f.fileno())  # ends the rewrite, whose writes would go to the store
        os.unlink(f"{top}/{name}")
        f.write(b"x" * LARGE_BYTES)
        assert os.pread(f.fileno(), LARGE_BYTES, 0) == b"x" * LARGE_BYTES, "a removed file has a wrong value"


def cause_checkpoint(mount: Mount) -> None:
    """Fills the write-ahead log, once. The last byte of a chunk is a small command, but is stored in full."""
    with mount.volume() as top:
        fd = os.open(f"{top}/{mount.node.name}.large/sparse", os.O_WRONLY | os.O_CREAT)
        with open(fd, "wb", buffering=0):
            for end in range(os.fstat(fd).st_size + CHUNK_BYTES, CHECKPOINT_BYTES + 1, CHUNK_BYTES):
                os.pwrite(fd, b"x", end - 1)


def copy_in(mount: Mount, megabytes: int, stopping: threading.Event) -> None:
    """Without bulk work, nothing would wait for a slow link or disk. Goes on where it has failed."""
    with mount.volume() as top:
        for i in range(megabytes):
            path = f"{top}/{mount.node.name}.large/bulk{i}"
            if not stopping.is_set() and not os.path.exists(path):
                write(path, os.urandom(1_000_000))


def chores(cell: Cell) -> list[Callable[[Mount], None]]:
    """No more than it takes, because the failure of a chore could be what `health:` reports."""
    reads = cell.fault == "read-error"
    if cell.file == "orphans":
        return [use_removed_file]
    if cell.file == "snapshots":
        return [read_snapshots]
    if cell.file == "scrub" or (reads and cell.file in ("store", "wal", "everything")):
        return [cause_checkpoint if cell.target == "client" else scrub]
    if cell.file == "store" or (cell.fault, cell.file) == ("sync-error", "wal"):
        return [cause_checkpoint]
    return [read_history] if reads and cell.file == "history" else []
