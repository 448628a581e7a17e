# SPDX-License-Identifier: MIT
"""What a node tells the service manager that started it."""
import os
import socket

import pytest

from cluster import PATIENCE_S


def hear(notified, word):
    """Until the node says that; what it says between is of no matter."""
    while notified.recv(4096).decode() != word:
        pass


def test_a_full_socket_delays_nothing(cluster, top):
    node = cluster.add()
    node.environment = {"NOTIFY_SOCKET": f"{top}/notify", "WATCHDOG_USEC": "20000"}
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as notified:
        notified.settimeout(PATIENCE_S)
        notified.bind(f"{top}/notify")
        with pytest.raises(BlockingIOError):
            while True:  # a socket each: the receiver's queue is to fill, not a sender's buffer
                with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as filler:
                    filler.sendto(b"STATUS=", socket.MSG_DONTWAIT, f"{top}/notify")
        node.start()
        assert node.shell("echo value > key; cat key").stdout == "value\n"
        hear(notified, "READY=1")
        hear(notified, "WATCHDOG=1")
        node.stop()


@pytest.mark.parametrize("abstract", [False, True])
def test_ready_and_alive(cluster, top, abstract):
    name = f"{top}/notify"
    node = cluster.add()
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as notified:
        notified.settimeout(PATIENCE_S)
        notified.bind(f"\0{name}" if abstract else name)
        node.environment = {"NOTIFY_SOCKET": f"@{name}" if abstract else name,
                            "WATCHDOG_USEC": "20000"}
        node.spawn()
        hear(notified, "READY=1")
        assert os.path.exists(node.path(".status"))
        for _ in range(3):
            hear(notified, "WATCHDOG=1")
        node.pause()
        notified.settimeout(0.5)
        with pytest.raises(TimeoutError):  # but for what was on its way
            while True:
                notified.recv(4096)
        notified.settimeout(PATIENCE_S)
        node.resume()
        hear(notified, "WATCHDOG=1")
        node.stop()
