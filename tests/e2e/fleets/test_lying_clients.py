# SPDX-License-Identifier: MIT
"""A client that speaks the protocol but lies gains nothing, and harms neither member nor others."""
import contextlib
import os
import random
import socket
import struct

import pytest

from mock_client import (BARRIER, DATA, HELLO, ITEM, WELCOME, Closed, MockClient, barrier, hello,
                         message)
from restarts import eventually, proc_text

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
        cluster, volume = other.greet()
        ((_, index),) = other.catch_up()
        assert MARKER in other.received
        assert liar.greet(position=(cluster, volume, index))[1] != volume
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
            return c.greet(position=position), c.catch_up()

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
             (hello(versions=(9, 9)), "feed protocol 9 to 9"), (hello(level=2), "feature level"),
             (struct.pack("<IB", 2**32 - 1, HELLO), "over 1024 bytes"),
             (good + struct.pack("<IB", 1025, BARRIER), "over 1024 bytes"),
             *((good + message(kind, bytes(30)), "unexpected") for kind in (0, WELCOME, ITEM, DATA, 255)),
             (good + b"".join(barrier(k + 1) for k in range(600)), "unanswered messages")]
    for data, cause in cases:
        with connect(shared, key) as c:
            c.send(data)
            assert cause in c.refusal(), data
    with connect(shared, key) as c:
        c.greet(build=b"a\nforged 1.2.3.4:5\x1b")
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
        c.greet()
        assert len(c.catch_up()) == 1


def anonymous_kb(node):
    return int(proc_text(f"/proc/{node.process.pid}/status").partition("RssAnon:")[2].split()[0])


def test_readers_that_never_read_delay_nobody(shared):
    (member,) = shared.nodes
    key = shared.volume("stuck")
    client = shared.client(key, options=["-o", "consistency=linearizable"])
    with contextlib.ExitStack() as stack:
        for _ in range(50):
            stuck = stack.enter_context(connect(shared, key, receive_buffer=4096))
            stuck.greet()
        for k in range(40):  # more than the member keeps of records
            member.write("stuck/key", str(k % 10) * 1000000)
        assert client.read("key") == "9" * 1000000
        if b"libasan" not in proc_text(f"/proc/{member.process.pid}/maps").encode():
            assert anonymous_kb(member) < 150 * 1024  # queues would take 2 GB
    with connect(shared, key) as late:
        late.greet()
        assert late.catch_up()[0][0]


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
            stack.enter_context(connect(fleet, greedy)).greet()
        with connect(fleet, greedy) as c:
            c.send(hello())
            while (answer := c.receive())[0] == WELCOME:  # on a slow machine, the first have timed out
                c = stack.enter_context(connect(fleet, greedy))
                c.send(hello())
            assert b"it serves 64 clients, which is its limit" in answer[1]
        member.write("modest/key", "v")
        assert fleet.client(modest).read("key") == "v"
