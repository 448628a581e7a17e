# SPDX-License-Identifier: MIT
"""A client whose line is slower than its volume's changes says so, until it has caught up."""
import contextlib
import os
import socket
import threading
import time

import pytest

from clients import Client
from disks import MIB
from restarts import eventually

FILE_MIB = 8  # more than the sockets hold
BURST_MIB = 40  # more than the sockets and the member's records hold


class Line:
    """A relay to a member. Towards the client it trickles unless is_fast(), whatever the machine's load."""

    def __init__(self, member):
        self.is_fast = lambda: True
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.address = f"127.0.0.1:{self.listener.getsockname()[1]}"
        threading.Thread(target=self.accept, args=(member.client_address,), daemon=True).start()

    def accept(self, address):
        host, port = address.split(":")
        with contextlib.suppress(OSError):
            while True:
                client, member = self.listener.accept()[0], socket.socket()
                member.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 16384)
                member.connect((host, int(port)))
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


@pytest.mark.long
def test_health_names_the_line_after_one_copy_has_followed_another(fleet):
    fleet.start(1, ["-o", "history=0,timeout=60"])
    (member,) = fleet.nodes
    key, data = fleet.volume("v"), os.urandom(FILE_MIB * MIB)

    def burst():
        line.is_fast = lambda: False
        for _ in range(BURST_MIB // FILE_MIB):
            with open(os.open(member.path("v/file"), os.O_WRONLY | os.O_CREAT), "wb") as f:
                f.write(data)

    def has_warned():
        return any("too slow for the volume's changes" in said for said in client.lines)

    with contextlib.closing(Line(member)) as line:
        client = Client(fleet.top, "slow", key, [line.address])
        fleet.clients.append(client)
        client.start()
        client.wait_healthy()
        burst()
        copies = member.metric("client_copies_made_total")
        line.is_fast = lambda: member.metric("client_copies_made_total") == copies
        eventually("a copy", lambda: not line.is_fast())
        burst()
        line.is_fast = lambda: not has_warned()
        client.wait_health(f"the line to {member.name} at {line.address} is too slow")
        line.is_fast = lambda: True
        member.write("v/last", "value")
        client.wait_healthy()
        client.wait_value("last", "value")
        client.stop()
