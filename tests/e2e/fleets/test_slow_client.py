# SPDX-License-Identifier: MIT
"""A client whose line is slower than its volume's changes says so, until it has caught up."""
import contextlib
import errno
import os
import socket
import threading
import time

import pytest

from clients import Client, forget_records
from cluster import free_port
from commands import fails_with
from disks import MIB
from faults import FaultyDisk
from preload import preload
from waiting import eventually

FILE_MIB = 8  # more than the sockets hold
BURST_MIB = 40  # more than the sockets and the member's records hold
MEMBER_IP, RELAY_IP = "127.0.0.1", "127.0.0.2"


class Line:
    """A relay to a member. Towards the client it trickles unless is_fast(), whatever the machine's load."""

    def __init__(self, port):
        self.is_fast = lambda: True
        self.listener = socket.create_server((RELAY_IP, port))
        threading.Thread(target=self.accept, args=(port,), daemon=True).start()

    def accept(self, port):
        with contextlib.suppress(OSError):
            while True:
                client, member = self.listener.accept()[0], socket.socket()
                member.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 16384)
                member.connect((MEMBER_IP, port))
                for ends in (client, member, False), (member, client, True):
                    threading.Thread(target=self.relay, args=ends, daemon=True).start()

    def relay(self, source, target, trickles):
        with contextlib.suppress(OSError), source:
            while data := source.recv(32768):
                target.sendall(data)
                if trickles and not self.is_fast():
                    time.sleep(0.5)
            target.shutdown(socket.SHUT_RDWR)

    def close(self):
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()


def resolve(node, ip):
    """A client also dials the address that its member announces, so that name must lead to the relay."""
    names = f"{node.data}.names"
    os.mkdir(names)
    with open(f"{names}/member.test", "w") as f:
        f.write(ip)
    preload(node, "mock_resolver", MOCK_RESOLVER=names)


@pytest.mark.long
def test_health_names_the_line_after_one_copy_has_followed_another(fleet):
    member, port = fleet.add(), free_port()
    address = member.own_options[-1] = f"member.test:{port}"  # its -client-addr
    resolve(member, MEMBER_IP)
    fleet.start_all(["-o", "history=0,timeout=60"])
    key, data = fleet.volume("v"), os.urandom(FILE_MIB * MIB)

    def burst():
        line.is_fast = lambda: False
        for _ in range(BURST_MIB // FILE_MIB):
            with open(os.open(member.path("v/file"), os.O_WRONLY | os.O_CREAT), "wb") as f:
                f.write(data)

    def has_warned():
        return any("too slow for the volume's changes" in said for said in client.lines)

    with contextlib.closing(Line(port)) as line:
        client = Client(fleet.top, "slow", key, [address])
        resolve(client, RELAY_IP)
        fleet.clients.append(client)
        client.start()
        client.wait_healthy()
        burst()
        copies = member.metric("client_copies_made_total")
        line.is_fast = lambda: member.metric("client_copies_made_total") == copies
        eventually("a copy", lambda: not line.is_fast())
        burst()
        line.is_fast = lambda: not has_warned()
        client.wait_health(f"the line to {member.name} at {address} is too slow")
        line.is_fast = lambda: True
        member.write("v/last", "value")
        client.wait_healthy()
        client.wait_value("last", "value")
        client.stop()


@pytest.mark.long
def test_time_behind_a_backlog_does_not_count_towards_a_fallback(fleet):
    timeout_s, silence_s = 6, 3.5  # a member that is silent for longer is given up
    member, port = fleet.add(), free_port()
    address = member.own_options[-1] = f"member.test:{port}"
    resolve(member, MEMBER_IP)
    fleet.start_all(["-o", "history=0,timeout=60"])
    key = fleet.volume("v")
    member.write("v/key", "old")

    def broken():
        raise ConnectionError

    with contextlib.closing(Line(port)) as line:
        client = Client(fleet.top, "slow", key, [address])
        resolve(client, RELAY_IP)
        fleet.clients.append(client)
        client.start(options=["-o", f"consistency=fallback,timeout={timeout_s}"])
        client.wait_value("key", "old")
        line.is_fast = lambda: False
        with open(os.open(member.path("v/file"), os.O_WRONLY | os.O_CREAT), "wb") as f:
            f.write(os.urandom(FILE_MIB * MIB))
        member.write("v/key", "new")
        fails_with(errno.ETIMEDOUT, os.stat, client.path("key"))
        assert client.metric("fallback_reads_total") == 0

        lost = time.monotonic()
        line.is_fast = broken
        member.kill()
        client.wait("the fallback", lambda s: s["fallback"] == "yes")
        assert time.monotonic() - lost > timeout_s - silence_s
        assert client.read("key") == "old"
        client.stop()


@pytest.mark.long
def test_a_fallback_lasts_while_the_client_fetches_a_copy_but_not_while_it_is_stuck(fleet):
    member, port = fleet.add(), free_port()
    address = member.own_options[-1] = f"member.test:{port}"
    resolve(member, MEMBER_IP)
    fleet.start_all()
    client = Client(fleet.top, "slow", fleet.volume("v"), [address])
    fleet.clients.append(client)
    member.write("v/key", "old")
    disk = FaultyDisk(client, "store.db")
    resolve(client, RELAY_IP)
    with contextlib.closing(Line(port)) as line:
        client.start(options=["-o", "consistency=fallback,timeout=1"])
        client.wait_value("key", "old")
    member.stop()
    member.restart()
    with open(member.path("v/file"), "wb") as f:
        f.write(os.urandom(2 * MIB))
    member.write("v/key", "new")
    forget_records(member)
    client.wait_health("Serving the last known state")

    with contextlib.closing(Line(port)) as line:
        line.is_fast = lambda: False
        status = client.wait("a connection", lambda s: s["connected"] != "-")
        assert "cannot connect" not in status["health"]
        client.wait_health(f"catching up with {member.name} at {address}: fetching a copy")
        assert client.read("key") == "old"
        with disk.stall():
            line.is_fast = lambda: True
            disk.wait_stalled()
            client.wait_health("Reads fail meanwhile")
            assert client.status()["fallback"] == "no"
        client.wait_healthy()
        assert client.read("key") == "new"
        client.stop()
