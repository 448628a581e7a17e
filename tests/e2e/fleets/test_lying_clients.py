# SPDX-License-Identifier: MIT
"""A client that speaks the protocol but lies gains nothing, and harms neither member nor others."""
import concurrent.futures
import contextlib
import errno
import fcntl
import os
import random
import socket
import struct
import time

import pytest

from cluster import LEVEL_OLDEST, PATIENCE_S
from mock_client import (BARRIER, BUSY, COMMAND, DATA, DECLINED, FIND_LOCK, HELLO, ITEM, LOCK_FOUND,
                         LOCK_NEWS, OPEN, PASSED, RESULT, WELCOME, Closed, MockClient, barrier, command,
                         hello, message)
from restarts import proc_text
from waiting import eventually

pytestmark = pytest.mark.real_deadlines

MARKER = b"MARKER-OF-ANOTHER-VOLUME"


def connect(fleet, key, **options):
    return MockClient(fleet.nodes[0].client_address, key, **options)


def test_no_byte_from_outside_the_volume_is_sent_or_stored(shared):
    (member,) = shared.nodes
    marker = MARKER.decode()
    other_key = shared.volume(marker)
    shared.ctl("volume", "create", f"{marker}-above/inside")
    key = shared.credential("inside", f"{marker}-above/inside")

    def change_all(k):
        r = member.shell(f"""set -e
            for d in . {marker} {marker}-above; do
                echo {marker} >$d/{marker}{k}; setfattr -n user.{marker} -v {marker} $d $d/{marker}{k}
                ln -s {marker} $d/link{k}; yes {marker} | head -c 200000 >$d/large{k}; rm $d/large{k}
            done
            printf 'put {marker}/both {marker}\\nput {marker}-above/inside/key value{k}\\ncommit' >.raft/txn
            """)
        assert r.returncode == 0, r

    change_all(0)
    client = shared.client(key, options=["-o", "consistency=linearizable"])
    with connect(shared, other_key) as other, connect(shared, key) as liar:
        cluster, volume = other.handshake()
        ((_, index),) = other.catch_up()
        assert MARKER in other.received
        assert liar.handshake(position=(cluster, volume, index))[1] != volume
        assert [is_copy for is_copy, _ in liar.catch_up()] == [True]
        change_all(1)
        liar.catch_up()
    assert client.read("key") == "value1"
    client.stop()
    seen = bytes(liar.received)
    for name in os.listdir(client.data):
        with contextlib.suppress(IsADirectoryError), open(f"{client.data}/{name}", "rb") as f:
            seen += f.read() if name != "ballast" else b""
    assert b"value0" in liar.received and b"value1" in liar.received
    secrets = [other.secret, liar.secret, bytes.fromhex(shared.key)]
    assert not [text for text in [MARKER, *secrets, *(s.hex().encode() for s in secrets)] if text in seen]


def test_positions(shared):
    (member,) = shared.nodes
    key = shared.volume("positions")

    def items_from(position):
        with connect(shared, key) as c:
            return c.handshake(position=position), c.catch_up()

    (cluster, volume), [(is_copy, index)] = items_from((0, 0, 0))
    assert is_copy and items_from((cluster, volume, index))[1] == []
    for position in (cluster + 2, volume, index), (cluster, volume, 2**64 - 1), (cluster, volume, 0):
        assert items_from(position)[1] == [(True, index)]
    copies = member.metric("client_copies_made_total")
    os.mkdir(member.path("positions/new"))
    assert [is_copy for is_copy, _ in items_from((cluster, volume, index))[1]] == [False]
    for _ in range(5):
        items_from((0, 0, 0))
    assert member.metric("client_copies_made_total") <= copies + 1  # however often it asks


def test_bad_messages_are_refused(shared):
    key = shared.volume("bad")
    good = hello()
    cases = [(barrier(1), "unexpected"), (good + good, "unexpected"), (good + barrier(0), "malformed"),
             (good + barrier(2) + barrier(2), "unexpected"), (good + message(BARRIER, b"x"), "malformed"),
             (message(HELLO, good[5:-1]), "malformed"), (message(HELLO, bytes(60)), "malformed"),
             (hello(build=b"x" * 64), "malformed"), (hello(versions=(2, 1)), "malformed"),
             (hello(versions=(9, 9)), "feed protocol 9 to 9"),
             (hello(level=LEVEL_OLDEST - 1), "too old"),
             (struct.pack("<IB", 2**32 - 1, HELLO), "over 1024 bytes"),
             (good + struct.pack("<IB", 1025, BARRIER), "over 1024 bytes"),
             *((good + message(kind, bytes(30)), "unexpected") for kind in (0, WELCOME, ITEM, DATA, 255)),
             (good + b"".join(barrier(k + 1) for k in range(600)), "unanswered messages")]
    for data, cause in cases:
        with connect(shared, key) as c:
            c.send(data)
            assert cause in c.refusal(), data
    with connect(shared, key) as c:
        c.handshake(build=b"a\nforged 1.2.3.4:5\x1b")
        line = " version=a?forged 1.2.3.4:5?\n"
        eventually("one line", lambda: shared.nodes[0].read(".raft/connections").endswith(line))


def test_random_input(shared):
    (member,) = shared.nodes
    key = shared.volume("random")
    rng = random.Random(36)
    host, _, port = member.client_address.partition(":")
    for k in range(60):
        data = bytearray(hello() + barrier(1) + barrier(2))
        for _ in range(3):
            data[rng.randrange(len(data))] = rng.randrange(256)
        with connect(shared, key) as c:
            c.send(bytes(data))
        with socket.create_connection((host, int(port))) as s, contextlib.suppress(ConnectionError):
            s.sendall(b"\x16\x03\x01"[:k % 4] + rng.randbytes(20000))
    with pytest.raises(Closed):
        connect(shared, shared.key)
    with connect(shared, key) as c:
        c.handshake()
        assert len(c.catch_up()) == 1


SESSION_OP, CREATE_OP, MKDIR_OP, SYMLINK_OP, WRITE_OP, UNLINK_OP, RMDIR_OP = 1, 2, 3, 4, 5, 7, 8
LOCK_OP, UNLOCK_OP, END_LEASE_OP, RENEW_OP, TRANSACTION_OP = 17, 18, 19, 21, 25
SET_VOLUME_OP, REMOVE_VOLUME_OP, ADD_CREDENTIAL_OP, REMOVE_CREDENTIAL_OP, FORGET_HISTORY_OP = range(30, 35)
CLAIMS, ENDS = 1 << 10, 1 << 11
GET_STEP, LIST_STEP = 5, 13


class Writer(MockClient):
    """Has a session, and numbers its commands."""

    def __init__(self, fleet, key, boot=1, **options):
        super().__init__(fleet.nodes[0].client_address, key, **options)
        self.handshake()
        self.session, self.seq = self.open_session(boot)[0], 0

    def seal(self, op, fields, flags=0):
        self.seq += 1
        return command(op, self.session, self.seq, fields, flags)

    def run(self, op, fields, flags=0):
        return self.apply(self.seal(op, fields, flags))


def name_fields(parent, name):
    return struct.pack("<QB", parent, len(name)) + name


def step_fields(kind, path, argument=b""):
    step = struct.pack("<BHH", kind, 1, len(path)) + path + struct.pack("<I", len(argument)) + argument
    return struct.pack("<QII", 0, 0, len(step)) + step


def write_fields(ino):
    return struct.pack("<QQI", ino, 0, 4) + b"lies"


def lock_fields(ino, exclusive=True):
    """flock(2)."""
    return struct.pack("<QIQIQQ", ino, 2 | exclusive, 1, 1, 0, 2**63 - 1)


def try_lock(file):
    with contextlib.suppress(BlockingIOError):
        fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        return True
    return False


def test_commands_need_the_own_session(shared):
    (member,) = shared.nodes
    reader, writer = shared.volume("sessions"), shared.credential("sessions-rw", "sessions", "rw")
    member.write("sessions/key", "true")
    fields = write_fields(os.stat(member.path("sessions/key")).st_ino)
    write = message(COMMAND, command(WRITE_OP, 1, 1, fields))
    for key, data in [(reader, message(OPEN, struct.pack("<Q", 1))), (writer, message(OPEN, bytes(8))),
                      (reader, write), (writer, write)]:
        with connect(shared, key) as c:
            c.handshake()
            c.send(data)
            assert "unexpected" in c.refusal()
    lies = [lambda s: write,  # the member's session
            lambda s: message(COMMAND, command(WRITE_OP, s, 1, fields + b"x")),
            lambda s: message(COMMAND, command(SESSION_OP, s, 1, struct.pack("<QQ", 7, 7))),
            lambda s: message(COMMAND, command(200, s, 1, fields)),
            lambda s: message(FIND_LOCK, bytes(8) + command(WRITE_OP, s, 1, fields)),
            lambda s: struct.pack("<IB", 2000000, COMMAND)]
    for boot, lie in enumerate(lies, 10):
        with connect(shared, writer) as c:
            c.handshake()
            c.send(lie(c.open_session(boot)[0]))
            assert "it sent a" in c.refusal()
    with connect(shared, writer) as c:
        c.handshake()
        assert c.open_session(3) == (0, boot)
    assert member.read("sessions/key") == "true"


def test_commands_stay_in_the_volume(shared):
    (member,) = shared.nodes
    key = shared.volume("confined", "rw")
    for path in "confined/key", "beyond":
        member.write(path, "true")
    inside, outside = (os.stat(member.path(path)).st_ino for path in ("confined/key", "beyond"))
    with connect(shared, key) as c, open(member.path("beyond")) as held:
        fcntl.flock(held, fcntl.LOCK_EX)
        c.handshake()
        session, _ = c.open_session(1)
        assert c.apply(command(WRITE_OP, session, 1, write_fields(outside))) == errno.ESTALE
        assert c.apply(command(END_LEASE_OP, session, 2, struct.pack("<QQ", 1, 1))) == errno.EPERM
        assert c.apply(command(WRITE_OP, session, 3, write_fields(inside))) == 0
        c.send(message(FIND_LOCK, bytes(8) + command(LOCK_OP, session, 1, lock_fields(outside))))
        answer = c.expect(LOCK_FOUND)
        assert struct.unpack_from("<8xH", answer)[0] == errno.ESTALE and not any(answer[10:])
    assert (member.read("confined/key"), member.read("beyond")) == ("lies", "true")


def test_a_writer_learns_and_changes_nothing_outside(shared):
    (member,) = shared.nodes
    marker = MARKER.decode()
    key, other_key = shared.volume("curious", "rw"), shared.volume(f"{marker}-rw", "rw")
    member.write(f"{marker}-rw/{marker}", marker)
    member.write("curious/key", "inside")
    os.symlink("../beyond", member.path("curious/link"))
    parent, file = (os.stat(member.path(p)).st_ino for p in (f"{marker}-rw", f"{marker}-rw/{marker}"))
    admin = member.read(".raft/volumes"), member.read(".raft/clients")
    with Writer(shared, key) as c, Writer(shared, other_key) as other:
        assert other.run(LOCK_OP, lock_fields(file)) == 0
        for op, fields, error in [
                (UNLINK_OP, name_fields(parent, MARKER), errno.ESTALE),
                (LOCK_OP, lock_fields(file), errno.ESTALE),
                (UNLOCK_OP, struct.pack("<QIQQQ", file, 2, 1, 0, 2**63 - 1), 0),  # the other's owner
                (END_LEASE_OP, struct.pack("<QQ", other.session, 1), errno.EPERM),
                (TRANSACTION_OP, step_fields(LIST_STEP, b"/", b"\x0f"), 0),
                (TRANSACTION_OP, step_fields(LIST_STEP, b"..", b"\x0f"), errno.EINVAL),
                (TRANSACTION_OP, step_fields(GET_STEP, b"link"), errno.ELOOP),
                (SET_VOLUME_OP, struct.pack("<QIQQ", 1, 2, 2**40, 0), errno.EPERM),
                (REMOVE_VOLUME_OP, struct.pack("<Q", 1), errno.EPERM),
                (ADD_CREDENTIAL_OP, name_fields(parent, b"x") + struct.pack("<II", 1, 32) + bytes(range(32)),
                 errno.EPERM),
                (REMOVE_CREDENTIAL_OP, b"\x07curious", errno.EPERM),
                (FORGET_HISTORY_OP, struct.pack("<I", 1) + b"/", errno.EPERM)]:
            assert c.run(op, fields) == error, op
        with open(member.path(f"{marker}-rw/{marker}")) as f:
            assert not try_lock(f)
        assert b"value key" in c.received and MARKER not in c.received
    assert (member.read(".raft/volumes"), member.read(".raft/clients")) == admin


def test_starts_are_limited(shared):
    key = shared.volume("restless", "rw")
    with connect(shared, key) as c:
        position = (*c.handshake(), c.catch_up()[-1][1])
    with pytest.raises(AssertionError, match="started too often"):
        for boot in range(1, 120):
            with connect(shared, key) as c:
                c.handshake(position=position)
                c.open_session(boot)
    assert boot > 100


def test_a_flood_is_declined_and_unread_results_are_bounded(shared):
    (member,) = shared.nodes
    key = shared.volume("flood", "rw")
    member.write("flood/large", "x" * 900000)
    with Writer(shared, key) as c:
        flood = b"".join(message(COMMAND, c.seal(RENEW_OP, struct.pack("<Q", 1))) for _ in range(900))
        member.pause()  # so that they arrive at once
        try:
            c.send(flood)
        finally:
            member.resume()
        member.write("beside-the-flood", "v")
        c.expect(DECLINED)
    refusals = member.metric("client_refusals_total")
    with Writer(shared, key, boot=2, receive_buffer=4096) as c:
        c.send(b"".join(message(COMMAND, c.seal(TRANSACTION_OP, step_fields(GET_STEP, b"large")))
                        for _ in range(25)))
        eventually("the refusal", lambda: member.metric("client_refusals_total") > refusals)


def test_a_command_that_arrives_slowly_keeps_the_connection(shared):
    (member,) = shared.nodes
    key = shared.volume("slow", "rw")
    member.write("slow/key", "true")
    with Writer(shared, key) as c:
        c.catch_up()
        data = message(COMMAND, c.seal(WRITE_OP, write_fields(os.stat(member.path("slow/key")).st_ino)))
        for piece in data[:10], data[10:20]:
            c.send(piece)
            c.expect(BUSY)  # or a real client would take the member for dead
        c.send(data[20:])
        c.expect(RESULT)
    assert member.read("slow/key") == "lies"


@pytest.mark.parametrize("size", [10, 2 << 20])
@pytest.mark.parametrize("ends", [False, True])
def test_an_endless_rewrite_holds_readers_only_briefly(shared, size, ends):
    """Each command claims the file again; with `ends` it also ends the last claim."""
    (member,) = shared.nodes
    name = f"endless-{size}-{ends}"
    key = shared.volume(name, "rw")
    with open(member.path(f"{name}/key"), "wb") as f:
        f.truncate(size)
    ino = os.stat(member.path(f"{name}/key")).st_ino

    def claim():
        number = c.seq + 1
        parts = struct.pack("<QQQ", number, ino, number) if ends else struct.pack("<Q", number)
        assert c.run(WRITE_OP, parts + write_fields(ino), CLAIMS | ENDS * ends) == 0

    def read():
        with open(member.path(f"{name}/key"), "rb", buffering=0) as f:
            return f.read(4)

    with concurrent.futures.ThreadPoolExecutor(1) as pool, Writer(shared, key) as c:
        claim()
        reader, deadline = pool.submit(read), time.monotonic() + PATIENCE_S
        while concurrent.futures.wait([reader], 0.05).not_done:
            assert time.monotonic() < deadline
            claim()
    assert reader.result() == b"lies"


def test_an_inode_number_that_is_used_again_crashes_no_member(shared):
    (member,) = shared.nodes
    key = shared.volume("again", "rw")
    value = struct.pack("<I", 100000) + bytes(100000)
    kinds = [(CREATE_OP, struct.pack("<IQ", 0o644, 0) + value, UNLINK_OP),
             (MKDIR_OP, struct.pack("<I", 0o755), RMDIR_OP),
             (SYMLINK_OP, struct.pack("<I", 1) + b"x", UNLINK_OP)]
    calls = [os.fstat, os.listdir, os.fsync, lambda fd: os.pread(fd, 99999, 0),
             lambda fd: os.pwrite(fd, b"x", 70000), lambda fd: os.ftruncate(fd, 0), try_lock]
    with Writer(shared, key) as c, contextlib.ExitStack() as stack:
        fds = []
        for k in 0, 0, 1, 0, 2, 1, 1, 2, 0:
            make, fields, remove = kinds[k]
            assert c.run(make, name_fields(1, b"it") + struct.pack("<Q", c.session << 32 | 1) + fields) == 0
            with of_a_replaced_inode():
                fds.append(os.open(member.path("again/it"), os.O_RDONLY if k else os.O_RDWR))
                stack.callback(close_quietly, fds[-1])
            for removed in False, True:
                assert not removed or c.run(remove, name_fields(1, b"it")) == 0
                for fd, call in ((fd, call) for fd in fds for call in calls):
                    with of_a_replaced_inode():
                        call(fd)
        assert fds
    member.write("again/key", "v")
    assert os.listdir(member.path("again")) == ["key"] and member.status()["health"] == "ok"


@contextlib.contextmanager
def of_a_replaced_inode():
    """The file may be gone or of another type. Once a type has changed, the kernel answers EIO itself."""
    try:
        yield
    except OSError as e:
        assert e.errno in (errno.ENOENT, errno.ESTALE, errno.ENOTDIR, errno.EISDIR, errno.EBADF, errno.EINVAL,
                           errno.EIO), e


def close_quietly(fd):
    with of_a_replaced_inode():
        os.close(fd)


@pytest.mark.long
def test_the_leases_of_many_dead_holders_end_together(fleet):
    fleet.start(1, ["-o", "lock_lease=1h"])
    (member,) = fleet.nodes
    fleet.ctl("volume", "create", "v")
    member.write("v/lock", "")
    volume, lock = (os.stat(member.path(path)).st_ino for path in ("v", "v/lock"))
    for k in range(300):
        key = f"{k + 1:064x}"
        member.write(".raft/clients", f"add holder{k} {volume} rw {key}")
    with connect(fleet, key) as c:
        position = (*c.handshake(), c.catch_up()[-1][1])  # so that the others need no copy
    for k in range(300):
        with connect(fleet, f"{k + 1:064x}") as c:
            c.handshake(position=position)
            assert c.apply(command(LOCK_OP, c.open_session(1)[0], 1, lock_fields(lock, exclusive=False))) == 0
    member.stop()
    member.start(options=["-o", "lock_lease=3"])
    with open(member.path("v/lock")) as f:
        eventually("the end of all leases", lambda: try_lock(f))  # one a second would take too long


@pytest.mark.long
def test_a_barrier_does_not_overtake_the_news_of_a_lapse(fleet):
    """Both wait behind items that the client does not read. A local WAL lock relies on that order."""
    fleet.start(1, ["-o", "lock_lease=3"])
    (member,) = fleet.nodes
    key = fleet.volume("v", "rw")
    member.write("v/lock", "")
    with connect(fleet, key, receive_buffer=4096) as c, open(member.path("v/lock")) as f:
        def stay_connected():
            """Unlike a barrier, this does not renew the lease."""
            c.send(message(OPEN, struct.pack("<Q", 1)))

        c.handshake()
        c.catch_up()
        lock = lock_fields(os.fstat(f.fileno()).st_ino)
        assert c.apply(command(LOCK_OP, c.open_session(1)[0], 1, lock)) == 0
        for k in range(6):  # more than the socket holds
            member.write("v/key", str(k) * 1000000)
            stay_connected()
        eventually("the lapse", lambda: stay_connected() or try_lock(f), pause_s=0.2)
        c.send(barrier(c.token + 1))
        kinds = []
        while PASSED not in kinds[-1:]:
            kinds.append(c.receive()[0])
            if len(kinds) % 20 == 0:
                stay_connected()
        assert LOCK_NEWS in kinds


def anonymous_kb(node):
    return int(proc_text(f"/proc/{node.process.pid}/status").partition("RssAnon:")[2].split()[0])


def test_clients_that_never_read_delay_no_others(shared):
    (member,) = shared.nodes
    key = shared.volume("stuck")
    client = shared.client(key, options=["-o", "consistency=linearizable"])
    with contextlib.ExitStack() as stack:
        for _ in range(50):
            stuck = stack.enter_context(connect(shared, key, receive_buffer=4096))
            stuck.handshake()
        for k in range(40):  # more than the member keeps of records
            member.write("stuck/key", str(k % 10) * 1000000)
        assert client.read("key") == "9" * 1000000
        if b"libasan" not in proc_text(f"/proc/{member.process.pid}/maps").encode():
            assert anonymous_kb(member) < 150 * 1024  # queues would take 2 GB
    with connect(shared, key) as late:
        late.handshake()
        assert late.catch_up()[0][0]


@pytest.mark.long
def test_idle_sockets_and_one_credential_cannot_keep_others_out(fleet):
    member = fleet.add()
    member.start_argv = ["prlimit", "--nofile=256", *member.argv()]  # which leaves 64 for clients
    member.restart()
    member.wait_level()
    greedy, modest = fleet.volume("greedy"), fleet.volume("modest")
    host, _, port = member.client_address.partition(":")
    with contextlib.ExitStack() as stack:
        for _ in range(300):
            stack.enter_context(socket.create_connection((host, int(port))))
        for _ in range(64):
            stack.enter_context(connect(fleet, greedy)).handshake()
        with connect(fleet, greedy) as c:
            c.send(hello())
            while (answer := c.receive())[0] == WELCOME:  # on a slow machine, the first have timed out
                c = stack.enter_context(connect(fleet, greedy))
                c.send(hello())
            assert b"it serves 64 clients, which is its limit" in answer[1]
        member.write("modest/key", "v")
        assert fleet.client(modest).read("key") == "v"
