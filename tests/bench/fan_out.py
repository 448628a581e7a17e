#!/usr/bin/python3
# SPDX-License-Identifier: MIT
"""
fan_out.py [CLIENTS] - the time until one change has reached all clients of raftfs, or all watchers of etcd.

Three nodes on loopback serve CLIENTS (150) TLS connections of this process, one system after the other. One
loop reads both, through libssl, and parses nothing: it looks for the value. One connection in ten is never
read. Prints a line of JSON for each system. Run it as root, with RAFTFS set to the daemon.
"""
import contextlib
import ctypes
import pathlib
import resource
import select
import sys
import tempfile
import time
from collections.abc import Callable, Sequence

from etcd_nodes import EtcdNodes
from etcd_watchers import Connection
from fleet import VALUES, Swarm, start, tell

from cluster import PATIENCE_S
from mock_client import MockClient, ssl

PAUSE_S = 0.05  # between changes, so that none is batched with the one before


def reach_ms(clients: Sequence[MockClient], write: Callable[[bytes], None],
             between: Callable[[], None] = lambda: None) -> list[float]:
    """For each value, the time from the start of its write until all have it."""
    running = {client.socket.fileno(): client.tls for k, client in enumerate(clients) if k % 10 != 9}
    record = ctypes.create_string_buffer(16384)
    times = []

    def read(fd: int) -> bytes:
        return ctypes.string_at(record, max(ssl.SSL_read(running[fd], record, len(record)), 0))

    with select.epoll() as poll:
        for fd in running:
            poll.register(fd, select.EPOLLIN)
        for value in VALUES:
            between()
            end = time.monotonic() + PAUSE_S
            while (left_s := end - time.monotonic()) > 0:
                for fd, _ in poll.poll(left_s):
                    read(fd)
            since, left = time.monotonic(), set(running)
            write(value)
            while left:
                if time.monotonic() > since + PATIENCE_S:
                    raise TimeoutError(f"{len(left)} connections have not received {value!r}")
                left -= {fd for fd, _ in poll.poll(1) if value in read(fd)}
            times.append(1000 * (time.monotonic() - since))
    return times


def of_raftfs(end: contextlib.ExitStack, count: int) -> list[float]:
    fleet = start(end)
    key, leader = fleet.volume("fleet"), fleet.leader()
    leader.write("fleet/key", "first")
    swarm = end.enter_context(contextlib.closing(Swarm(fleet, key, count)))
    return reach_ms(swarm.all, lambda value: leader.write("fleet/key", value.decode()), swarm.send_heartbeats)


def of_etcd(end: contextlib.ExitStack, count: int) -> list[float]:
    top = pathlib.Path(end.enter_context(tempfile.TemporaryDirectory(prefix="raftfs-bench-")))
    nodes = end.enter_context(contextlib.closing(EtcdNodes(top, tls=True)))
    writer = end.enter_context(Connection(int(nodes.leader.rpartition(":")[2])))
    watchers = [end.enter_context(Connection(nodes.ports[k % 3])) for k in range(count)]
    for watcher in watchers:
        watcher.watch()
    return reach_ms(watchers, writer.put)


def main() -> None:
    count = int(sys.argv[1]) if len(sys.argv) > 1 else 150
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    for system, measure in ("raftfs", of_raftfs), ("etcd", of_etcd):
        with contextlib.ExitStack() as end:
            tell(f"fleet-{count}-{system}-fan-out-ms", *measure(end, count))


if __name__ == "__main__":
    main()
