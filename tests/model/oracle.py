# SPDX-License-Identifier: MIT
"""oracle.py - decides whether the result of an operation in the sequential phase is allowed.

Names, link counts, locks and errno must equal those of the reference (calls.py). Content and sizes
must be allowed by the model (contents.py). An operation whose result the contract leaves open is
not *enabled*, and is not run; so any subsequence of a program is a valid program.
"""
import os
import stat
from collections.abc import Callable
from typing import Any

from async_io import unavailable
from calls import MAPPED_BYTES, Failed, Op, Stat
from contents import Descriptor, File, overwritten, require, resized
from data import fill
from listing import Listing
from syscalls import KERNEL

BY_SLOT = {"close", "pread", "pwrite", "ftruncate", "fsync", "fstat", "lock", "rewinddir", "reopen",
           "peek", "seek", "readdir"}
WITHOUT_FILE = {"sleep", "stall", "evict", "forget", "spawn", "become"}
WITHOUT_BARRIER = {"close", "pread", "peek", "fsync", "seek", "readdir"}
NAME_CHANGES = {"rename", "exchange", "link", "symlink", "unlink", "mkdir", "rmdir"}
TXN_VALUE_BYTES = 200 * 1024  # fits a transaction, however it is escaped


def paths_of(op: Op) -> tuple[str, ...]:
    if op.name in BY_SLOT or op.name in WITHOUT_FILE or op.name in ("rollback", "recall"):
        return ()
    if op.name in ("open", "remember"):
        return op.args[1:2]
    return op.args[:2] if op.name in ("rename", "exchange", "link") else op.args[:1]


class Oracle:
    def __init__(self, reference: str, nodes: list[int]) -> None:
        self.reference = reference
        self.nodes = nodes  # by process
        self.step = 0
        self.floors = dict.fromkeys(nodes, 0)
        self.files: dict[int, File] = {}  # by inode number in the reference
        self.held: dict[File, int] = {}  # O_PATH descriptors, so that no number is reused
        self.slots: dict[tuple[int, int], Descriptor] = {}
        self.handles: dict[tuple[int, int], File] = {}
        self.users: dict[int, str] = {}  # by process; root at first
        self.threaded: set[int] = set()  # processes whose calls have come from several threads
        self.posix_lockers: set[tuple[int, File]] = set()  # until they close a descriptor of it

    def close(self) -> None:
        for fd in self.held.values():
            os.close(fd)

    def file_at(self, path: str, follow: bool = True) -> File | None:
        try:
            fd = os.open(f"{self.reference}/{path}", os.O_PATH | (0 if follow else os.O_NOFOLLOW))
        except OSError:
            return None
        s = os.fstat(fd)
        if s.st_ino in self.files:
            os.close(fd)
        else:
            self.files[s.st_ino] = File(stat.S_ISREG(s.st_mode))
            self.held[self.files[s.st_ino]] = fd
        return self.files[s.st_ino]

    def size(self, file: File) -> int:
        """In the reference: unlike the model's, it does not depend on timing."""
        return os.fstat(self.held[file]).st_size if file.regular else 0

    def is_orphan(self, file: File) -> bool:
        return os.fstat(self.held[file]).st_nlink == 0

    def names_in(self, directory: File) -> list[str]:
        return os.listdir(f"/proc/self/fd/{self.held[directory]}")

    def child(self, directory: File, name: str) -> File | None:
        where = os.path.relpath(os.readlink(f"/proc/self/fd/{self.held[directory]}"), self.reference)
        return self.file_at(f"{where}/{name}", follow=False)

    def all_applied(self) -> None:
        self.floors = dict.fromkeys(self.nodes, self.step)

    # ---- What may be run ----

    def enabled(self, op: Op) -> bool:
        if op.way:
            return self.enabled(op.plain()) and self._suits_way(op.way, op.plain())
        if op.name == "recall":
            file = self.handles.get((op.process, op.args[0]))
            return (file is not None and not file.diverged
                    and file.copy_node in (None, self.nodes[op.process]))
        if op.name in BY_SLOT:
            d = self.slots.get((op.process, op.args[0]))
            return d is not None and (op.name == "close" or self._enabled_on(d, op))
        if op.name == "open" and (op.process, op.args[0]) in self.slots:
            return False
        for path in paths_of(op):
            file = self.file_at(path)
            if op.name in ("append", "truncate") and file and self._would_refuse_truncation(op, file):
                return False
            if op.name == "cat" and op.args[1] == "sparse" and file and file.has_deferred():
                return False  # the file could be emptied between its calls
            if op.name == "store" and file and file.has_deferred():
                return False  # it would write whole pages of the old content back
        return True

    def _would_refuse_truncation(self, op: Op, file: File) -> bool:
        """A part makes another node's deferred truncation fail with ESTALE, which no local disk does."""
        return any(d.node != self.nodes[op.process] for state in file.states for d in state.deferred)

    def _suits_way(self, way: str, op: Op) -> bool:
        if way.removesuffix("txn") in unavailable():
            return False
        if way.endswith("txn"):
            return self._suits_transaction(op)
        if way == "thread" or op.name not in ("pread", "pwrite"):
            return True
        d = self.slots[op.process, op.args[0]]
        if way == "exec":  # a child reports no errno
            return d.flags[0] in ("WRONLY", "RDWR")
        if op.name == "pwrite" or (not d.pin and not d.file.has_deferred()):
            return True
        # The read stops at the file's size, which need not be that of the version that it reads.
        return all(len(c) >= op.args[1] + op.args[2] for c in d.file.contents())

    def _suits_transaction(self, op: Op) -> bool:
        """Where it must act like the system call: on regular files, with no symbolic link on the way."""
        for path in paths_of(op):
            file = self.file_at(path, follow=False)
            if os.path.islink(f"{self.reference}/{path.partition('/')[0]}") or (file and not file.regular):
                return False
        if op.name in ("cat", "put") and (op.process, self.file_at(op.args[0])) in self.posix_lockers:
            return False  # the system call's close(2) would release the lock, and a transaction has none
        if op.name == "cat":
            file = self.file_at(op.args[0])
            return file is not None and all(len(c) <= TXN_VALUE_BYTES for c in file.contents())
        return op.name != "put" or op.args[1] <= TXN_VALUE_BYTES

    def _enabled_on(self, d: Descriptor, op: Op) -> bool:
        if d.file.diverged:
            return False
        if not d.file.regular:
            return op.name in ("fstat", "rewinddir", "readdir")
        if op.name == "peek":
            return not d.file.has_deferred()
        if op.name in ("pwrite", "ftruncate") and self._would_refuse_truncation(op, d.file):
            return False
        if op.name in ("pwrite", "ftruncate", "lock") and self.is_orphan(d.file):
            # Each node has its own copy of an unlinked file.
            return all(other.node == d.node for other in self.slots.values() if other.file is d.file)
        return True

    def may_lag(self, op: Op, expected: Any) -> bool:
        """Whether the contract promises the result only a moment later."""
        if op.name == "lock":
            return expected is None and self.slots[op.process, op.args[0]].file.lock_may_linger
        return op.name == "peek"

    # ---- What it may return ----

    def changes_credentials(self, op: Op) -> bool:
        """While its request is in flight. The daemon may then refuse it, since its rights are unknown."""
        return op.way in ("aiotxn", "uringtxn") and self.users.get(op.process, "root") != "root"

    def check(self, op: Op, got: Any, expected: Any) -> None:
        """Changes nothing, except for the pin or the listing that a read starts."""
        d = self.slots[op.process, op.args[0]] if op.name in BY_SLOT else None
        paths = paths_of(op)
        file = d.file if d else self.file_at(paths[0], op.name != "stat") if paths else None
        if op.name == "recall":
            file = self.handles[op.process, op.args[0]]
            if self.is_orphan(file) and Failed("ESTALE") in (got, expected):
                return  # unless a kernel still holds it
        if op.name == "seek" and d and all(type(r) is int or r == Failed("ENXIO") for r in (got, expected)):
            d.file.check_seek(d, self.floors[d.node], op.args[1], op.args[2],
                              got if isinstance(got, int) else None)
        elif isinstance(got, Failed) or isinstance(expected, Failed) or not file:
            require(got, [expected], "the result differs from a local file system's")
        elif op.name == "readdir" and d:
            self._listing(d).check(got)
        elif op.name == "pread" and d:
            file.check_pread(d, self.floors[d.node], op.args[1], op.args[2], got)
        elif op.name in ("cat", "reopen", "recall") and file.regular:
            require(got, file.contents(), "a new descriptor read the wrong content")
        elif op.name == "peek":
            require(got, (c[:MAPPED_BYTES] for c in file.contents()), "a mapping stays out of date")
        elif isinstance(got, Stat) and file.regular:
            require(got, (expected._replace(size=len(c)) for c in file.contents(d)), "wrong attributes")
        elif op.name in ("listdir", "rewinddir"):
            require(got, [expected], "wrong listing")
        else:
            require(got, [expected], "the result differs from a local file system's")

    def _listing(self, d: Descriptor) -> Listing:
        if not d.listing:
            names = self.names_in(d.file)
            d.listing = Listing((n for n in names if self.child(d.file, n)), names)
        return d.listing

    # ---- What it changes ----

    def apply(self, op: Op, got: Any, before: list[File | None], current: bool) -> None:
        """`before`: the files at its paths before it ran. `current`: its reads are linearizable."""
        self.step += 1
        if op.way not in ("", "txn"):
            self.threaded.add(op.process)
        if op.name == "uring_pread" and KERNEL < (6, 5) and isinstance(got, bytes) and len(got) < op.args[2]:
            # Such a kernel continues a short read, and so has met the end of the file.
            self.slots[op.process, op.args[0]].pin = None
        op = op.plain()
        if op.name == "become":
            self.users[op.process] = op.args[0]
        if op.name == "lock":
            self._unpin(op.process, None, certainly=got is None and op.args[2] != "unlock")
        if isinstance(got, Failed) or op.name in WITHOUT_FILE or op.name == "recall":
            return
        if op.name == "close":
            self.posix_lockers.discard((op.process, self.slots[op.process, op.args[0]].file))
        if op.name in ("pwrite", "ftruncate"):
            d = self.slots[op.process, op.args[0]]
            d.file.copy_node = d.node if self.is_orphan(d.file) else None
        if op.name in BY_SLOT:
            self._apply_by_slot(op, self.slots[op.process, op.args[0]], got)
        elif op.name in NAME_CHANGES:
            self._apply_name_change(op, [file for file in before if file])
        elif file := self.file_at(paths_of(op)[0], op.name != "stat"):
            self._apply_by_path(op, file, created=before[0] is None)
            if current and op.name == "cat":
                file.observed(self.step, lambda content: content == got)
        unlocks = op.name == "lock" and op.args[2] == "unlock"
        if not unlocks and op.name not in WITHOUT_BARRIER:
            self.floors[self.nodes[op.process]] = self.step
        for d in self.slots.values():
            if d.listing:
                d.listing.directory_has(self.names_in(d.file))

    def _unpin(self, process: int, file: File | None, certainly: bool) -> None:
        for d in self.slots.values():
            if d.process == process and file in (None, d.file):
                d.may_pin_only = True
                if certainly and (file is None or process not in self.threaded):
                    d.pin = None
                elif d.pin:
                    d.pin.binding = False

    def _change(self, op: Op, file: File, *outcomes: Callable[[bytes], bytes]) -> None:
        before = file.contents()
        file.change(self.step, *outcomes)
        self._unpin(op.process, file, certainly=op.name != "store" and not before & file.contents())

    def _apply_by_slot(self, op: Op, d: Descriptor, got: Any) -> None:
        file = d.file
        if op.name in ("close", "pwrite", "ftruncate", "fsync"):
            file.commit(self.step, d)
        if op.name == "close":
            del self.slots[op.process, op.args[0]]
            file.lock_may_linger |= d.has_locked
        elif op.name == "readdir" and got:
            self._listing(d).seen += got
        elif op.name in ("readdir", "rewinddir"):
            d.listing = None
        elif op.name == "lock":
            d.has_locked |= op.args[1] != "posix"
            if op.args[1] == "posix":
                self.posix_lockers.add((op.process, file))
        elif op.name == "ftruncate":
            self._change(op, file, lambda content: resized(content, op.args[1]))
            d.replaces = op.args[1] == 0
            if d.replaces or d.value is not None:
                d.value = resized(d.value or b"", op.args[1])
            if d.replaces:
                self._displace(op, file, d)
        elif op.name == "pwrite":
            self._write(op, d, op.args[1], fill(op.args[3], op.args[2]))

    def _write(self, op: Op, d: Descriptor, offset: int, data: bytes) -> None:
        """So that values do not mix, a rewrite may discard what others have put there meanwhile."""
        if "APPEND" in d.flags:
            self._change(op, d.file, lambda content: content + data)
            return
        outcomes = [lambda content: overwritten(content, offset, data)]
        if d.value is not None:
            d.value = value = overwritten(d.value, offset, data)
            if d.displaced or (d.replaces and offset == 0):
                outcomes.append(lambda _: value)
            if d.displaced or d.replaces:
                self._displace(op, d.file, d)
        self._change(op, d.file, *outcomes)
        d.replaces = False

    def _displace(self, op: Op, file: File, by: Descriptor | None) -> None:
        for d in self.slots.values():
            d.displaced |= d.file is file and d is not by and d.node == self.nodes[op.process]

    def _apply_name_change(self, op: Op, files: list[File]) -> None:
        for file in files:
            self._unpin(op.process, file, certainly=False)
            file.diverged |= file.has_deferred() and self.is_orphan(file)

    def _apply_by_path(self, op: Op, file: File, created: bool) -> None:
        if op.name == "open":
            d = Descriptor(op.process, self.nodes[op.process], file, op.args[2].split("|"))
            self.slots[op.process, op.args[0]] = d
            d.replaces = created or "TRUNC" in d.flags
            d.value = b"" if d.replaces else None
            if not created and "TRUNC" in d.flags:
                file.defer_truncation(self.step, d)
                self._displace(op, file, d)
                self._unpin(op.process, file, certainly=False)
        elif op.name == "remember":
            self.handles[op.process, op.args[0]] = file
        elif op.name in ("chmod", "chown"):
            self._unpin(op.process, file, certainly=False)
        elif op.name == "put":
            self._change(op, file, lambda _: fill(op.args[2], op.args[1]))
            self._displace(op, file, None)
        elif op.name == "append":
            self._change(op, file, lambda content: content + fill(op.args[2], op.args[1]))
        elif op.name == "truncate":
            self._change(op, file, lambda content: resized(content, op.args[1]))
        elif op.name == "store":
            _, offset, size, tag = op.args
            self._change(op, file, lambda c: overwritten(c, offset, fill(tag, size))[:len(c)])
