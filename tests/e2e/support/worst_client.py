# SPDX-License-Identifier: MIT
"""
worst_client.py - an rw client that sends the costliest commands that its volume allows.

Each function of LOADS shapes the volume, and returns the commands to repeat.
"""
import itertools
import struct
from collections.abc import Callable, Iterable, Iterator

from mock_client import COMMAND, DECLINED, REFUSED, RESULT, Closed, MockClient, command, message

CREATE_OP, MKDIR_OP, WRITE_OP, RENAME_OP, LINK_OP, SETXATTR_OP, TRANSACTION_OP = 2, 3, 5, 9, 10, 15, 25
IF_EXISTS, GET, PUT, DELETE, MKDIR, RENAME, RMTREE, MKDIRS, SETXATTR = 1, 5, 6, 7, 8, 9, 14, 15, 19
WINDOW = 256
DEEP = b"/d" * 1990

Command = tuple[int, bytes]  # an operation and its fields
Step = tuple[int, bytes, bytes]


def transaction(steps: Iterable[Step]) -> Command:
    data = b"".join(struct.pack("<BHH", kind, line, len(path)) + path + struct.pack("<I", len(value)) + value
                    for line, (kind, path, value) in enumerate(steps, 1))
    return TRANSACTION_OP, struct.pack("<QII", 0, 0, len(data)) + data


def name_fields(parent: int, name: bytes) -> bytes:
    return struct.pack("<QB", parent, len(name)) + name


class WorstClient(MockClient):
    def __init__(self, address: str, key: str, boot: int = 1) -> None:
        super().__init__(address, key)
        self.handshake()
        self.session, self.seq = self.open_session(boot)[0], 0
        self.sends_heartbeats = True
        self.uid, self.groups = 0, range(0)  # of its commands

    def post(self, one: Command) -> None:
        self.seq += 1
        self.send(message(COMMAND, command(one[0], self.session, self.seq, one[1], 0, self.uid, self.groups)))

    def run(self, one: Command) -> None:
        self.post(one)
        result = self.expect(RESULT)
        assert struct.unpack_from("<8xH", result)[0] == 0, result[:100]

    def make(self, op: int, name: bytes, rest: bytes = b"", parent: int = 1) -> int:
        """Returns its inode number."""
        ino: int = self.session << 32 | self.seq + 1
        self.run((op, name_fields(parent, name) + struct.pack("<QI", ino, 0o777) + rest))
        return ino

    def flood(self, commands: Iterable[Command], window: int = WINDOW) -> Iterator[int]:
        """Keeps the window full, and yields each answer's type, until the member disconnects it."""
        outstanding = 0
        try:
            for one in itertools.cycle(commands):
                self.post(one)
                outstanding += 1
                while outstanding == window:
                    kind = self.receive()[0]
                    self.received.clear()
                    if kind == REFUSED:
                        return
                    if kind in (RESULT, DECLINED):
                        outstanding -= 1
                        yield kind
        except Closed:
            return


Load = Callable[[WorstClient], list[Command]]


def failing_rmtree(c: WorstClient, files: int = 9000) -> list[Command]:
    c.run(transaction([(MKDIR, b"tree", b"")]))
    for first in range(0, files, 900):
        c.run(transaction((PUT, b"tree/%d" % k, b"value") for k in range(first, first + 900)))
    return [transaction([(RMTREE, b"tree", b"\0"), (DELETE, b"missing", b"")])]


def deep_trees(_c: WorstClient) -> list[Command]:
    return [transaction((MKDIRS, b"deep/%d" % k + DEEP, b"") for k in range(5)),
            transaction([(RMTREE, b"deep", b"\0")])]


def deep_lookups(c: WorstClient) -> list[Command]:
    c.run(transaction((MKDIRS, b"%d" % k + DEEP, b"") for k in range(2)))
    return [transaction((IF_EXISTS, b"%d" % (k % 2) + DEEP, b"") for k in range(255))]


def many_lookups(c: WorstClient) -> list[Command]:
    """Through nearly as many directories as a volume has by default."""
    make_chains(c, 48)
    return [transaction((MKDIRS, b"%d" % (k % 48) + DEEP, b"") for k in range(255))]


def deep_puts(c: WorstClient) -> list[Command]:
    make_chains(c, 2)
    return [transaction((PUT, b"%d" % (k % 2) + DEEP + b"/key", b"") for k in range(255))]


def deep_moves(c: WorstClient) -> list[Command]:
    """Each rename reads every directory above the new name."""
    make_chains(c, 1)
    c.run(transaction([(MKDIR, b"moved", b"")]))
    bottom = b"0" + DEEP + b"/moved"
    return [transaction([(RENAME, b"moved", bottom), (RENAME, bottom, b"moved")] * 127)]


def large_results(c: WorstClient) -> list[Command]:
    c.run(transaction([(PUT, b"large", b"x" * 900000)]))
    return [transaction([(GET, b"large", b"")])]


def large_values(_c: WorstClient) -> list[Command]:
    return [transaction([(PUT, b"large%d" % k, b"x" * 1000000)]) for k in range(8)]


def make_chains(c: WorstClient, count: int) -> list[int]:
    """Returns the deepest directory of each."""
    ends = []
    for k in range(count):
        ends.append(c.make(MKDIR_OP, b"end"))
        c.run(transaction([(MKDIRS, b"%d" % k + DEEP, b""), (RENAME, b"end", b"%d" % k + DEEP + b"/d")]))
    return ends


def deep_links(c: WorstClient) -> list[Command]:
    """History and events need the path of each link."""
    ino = c.make(CREATE_OP, b"linked", struct.pack("<QI", 0, 0))
    for end in make_chains(c, 24):
        c.run((LINK_OP, struct.pack("<Q", ino) + name_fields(end, b"link")))
    return [(WRITE_OP, struct.pack("<QQI", ino, 0, 1) + b"x")] * 99 + [
        transaction((PUT, b"linked", b"%d" % k) for k in range(999))]


def make_deepest(c: WorstClient) -> int:
    """One chain of nearly all the directories that a volume has by default; returns its end."""
    ends = make_chains(c, 48)
    for k, end in enumerate(ends[:-1]):
        c.run((RENAME_OP, name_fields(1, b"%d" % (k + 1)) + name_fields(end, b"d")))
    return ends[-1]


def deep_renames(c: WorstClient) -> list[Command]:
    """The rule reads every directory above the new name."""
    top, bottom = name_fields(1, b"moved"), name_fields(make_deepest(c), b"moved")
    c.run(transaction([(MKDIR, b"moved", b"")]))
    return [(RENAME_OP, top + bottom), (RENAME_OP, bottom + top)]


def set_longest_acls(c: WorstClient) -> None:
    unset = 2**32 - 1
    entries = [(1, unset), (4, unset), *((8, 1000 + k) for k in range(507)), (16, unset), (32, unset)]
    acl = struct.pack("<I", 2) + b"".join(struct.pack("<HHI", tag, 7, who) for tag, who in entries)
    c.run(transaction([(SETXATTR, b"", b"system.posix_acl_%s\0" % kind + acl)
                       for kind in (b"access", b"default")]))


def become_stranger(c: WorstClient) -> None:
    """With the most groups, of which no ACL names one."""
    c.uid, c.groups = 5000, range(5001, 5001 + 1024)


def acl_trees(c: WorstClient) -> list[Command]:
    """Each directory inherits 8 kB: as many as one transaction may make, and too many."""
    set_longest_acls(c)
    become_stranger(c)
    return [transaction([(MKDIRS, b"deep" + DEEP[:1000], b"")]), transaction([(RMTREE, b"deep", b"\0")]),
            transaction((MKDIRS, b"%d" % k + DEEP, b"") for k in range(5))]


def deep_expiry(c: WorstClient) -> list[Command]:
    """Setting a TTL checks the directories above the file, and so does its expiry."""
    bottom = make_deepest(c)
    become_stranger(c)
    name, value = b"user.raftfs.ttl", b"1s"
    ttl = SETXATTR_OP, (struct.pack("<QII", bottom, 0, len(name)) + name + struct.pack("<I", len(value))
                        + value)
    c.run(ttl)
    c.uid = 0
    for k in range(256):
        c.make(CREATE_OP, b"%d" % k, struct.pack("<QI", 0, 0), bottom)
    become_stranger(c)
    return [ttl]


def many_attributes(c: WorstClient) -> list[Command]:
    """Each change needs the total of its file's attributes, and history keeps all those of `large`."""
    names = [b"%d" % k for k in range(62)]
    c.run(transaction((PUT, name, b"") for name in [*names, b"large"]))
    for name, first in itertools.product((names[0], names[-1]), range(0, 6300, 900)):
        c.run(transaction((SETXATTR, name, b"user.%x\0" % k) for k in range(first, first + 900)))
    c.run(transaction((SETXATTR, b"large", b"user.%x\0" % k + b"x" * 2000) for k in range(63)))
    return [transaction((SETXATTR, names[-(k % 2)], b"user.0\0%d" % k) for k in range(999)),
            transaction((SETXATTR, b"large", b"user.0\0%d" % k) for k in range(999))]


LOADS: list[Load] = [failing_rmtree, deep_trees, deep_lookups, many_lookups, deep_puts, deep_moves,
                     large_results, large_values, deep_links, deep_renames, acl_trees, deep_expiry,
                     many_attributes]
