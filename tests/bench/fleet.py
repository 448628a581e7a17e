#!/usr/bin/python3
# SPDX-License-Identifier: MIT
"""
fleet.py [CLIENTS [MOUNTS [SECONDS]]] - what a fleet of clients costs three members, on loopback.

MOUNTS of the CLIENTS are real. The others speak the protocol from this process, so the time until
a change has reached them all includes Python's for reading it. One in ten of those reads nothing.
Run it as root, with RAFTFS set to the daemon.
"""
import os
import resource
import select
import statistics
import subprocess
import sys
import tempfile
import time

sys.path.insert(0, f"{os.path.dirname(os.path.abspath(__file__))}/../e2e/support")

from clients import Fleet  # noqa: E402
from cluster import Node  # noqa: E402
from mock_client import DATA, MockClient, barrier  # noqa: E402

WRITER = """
import sys, time
end, count = time.monotonic() + float(sys.argv[2]), 0
while time.monotonic() < end:
    with open(sys.argv[1], "w") as f:
        f.write(str(count))
    count += 1
print(count / float(sys.argv[2]))
"""


class Swarm:
    def __init__(self, fleet: Fleet, key: str, count: int) -> None:
        self.all = [MockClient(fleet.nodes[k % 3].client_address, key) for k in range(count)]
        for client in self.all:
            client.greet()
        for client in self.all:
            client.catch_up()
        self.running = {c.socket.fileno(): c for k, c in enumerate(self.all) if k % 10 != 9}
        self.poll = select.epoll()
        for fd in self.running:
            self.poll.register(fd, select.EPOLLIN)
        self.beats = 0
        self.since = time.monotonic()

    def turn(self, value: bytes) -> set[int]:
        """Sends the heartbeats that are due, and reads; returns who has received the value."""
        while self.beats < (time.monotonic() - self.since) * len(self.all):
            client = self.all[self.beats % len(self.all)]
            client.token += 1
            client.send(barrier(client.token, urgent=False))
            self.beats += 1
        reached = set()
        for fd, _ in self.poll.poll(0.01):
            client, more = self.running[fd], True
            while more:
                kind, body = client.receive()
                if kind == DATA and value in body:
                    reached.add(fd)
                more = bool(client.unread)
            client.received.clear()
        return reached

    def close(self) -> None:
        for client in self.all:
            client.close()


def memory_kb(node: Node, key: str) -> int:
    with open(f"/proc/{node.process.pid}/status") as f:
        return int(f.read().partition(f"{key}:")[2].split()[0])


def write_rate(node: Node, seconds: float, swarm: Swarm | None) -> float:
    writer = subprocess.Popen([sys.executable, "-c", WRITER, node.path("other/key"), str(seconds)],
                              stdout=subprocess.PIPE)
    while swarm and writer.poll() is None:
        swarm.turn(b"nothing")
    return float(writer.communicate()[0])


def reach_ms(fleet: Fleet, swarm: Swarm, value: str) -> float:
    since, left = time.monotonic(), set(swarm.running)
    fleet.nodes[0].write("fleet/key", value)
    while left:
        left -= swarm.turn(value.encode())
    for client in fleet.clients:
        client.wait_value("key", value)
    return 1000 * (time.monotonic() - since)


def measure(fleet: Fleet, count: int, mounts: int, seconds: float) -> None:
    fleet.start(3)
    key = fleet.volume("fleet")
    fleet.ctl("volume", "create", "other")
    leader = fleet.leader()
    alone = write_rate(leader, seconds, None)
    before_kb = sum(memory_kb(node, "RssAnon") for node in fleet.nodes)
    for _ in range(mounts):
        fleet.client(key)
    swarm = Swarm(fleet, key, count - mounts)
    each_kb = (sum(memory_kb(node, "RssAnon") for node in fleet.nodes) - before_kb) / count
    beside = write_rate(leader, seconds, swarm)
    times = [reach_ms(fleet, swarm, f"value number {k:03}") for k in range(20)]
    term = leader.status()["term"]
    swarm.close()
    since = time.monotonic()
    Swarm(fleet, key, count - mounts).close()
    print(f"clients: {count}, of which {mounts} are mounts")
    print(f"writes a second to another volume: {alone:.0f} alone, "
          f"{beside:.0f} with clients ({beside / alone:.2f})")
    print(f"a change reaches all in ms: median {statistics.median(times):.0f}, most {max(times):.0f}")
    print(f"all reconnect in {time.monotonic() - since:.2f} s; "
          f"elections: {int(leader.status()['term']) - int(term)}")
    print(f"a member's memory for each: {each_kb:.0f} kB")
    print(f"a mount's resident memory: {max(memory_kb(c, 'VmRSS') for c in fleet.clients)} kB, "
          f"{max(memory_kb(c, 'RssAnon') for c in fleet.clients)} kB of it not shared")


def main() -> None:
    given = sys.argv[1:] + ["1000", "30", "5"][len(sys.argv) - 1:]
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    with tempfile.TemporaryDirectory(prefix="raftfs-bench-") as top:
        fleet = Fleet(top)
        try:
            measure(fleet, int(given[0]), int(given[1]), float(given[2]))
        finally:
            fleet.close()


if __name__ == "__main__":
    main()
