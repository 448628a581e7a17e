#!/usr/bin/python3
# SPDX-License-Identifier: MIT
"""
fleet.py [CLIENTS [MOUNTS [SECONDS]]] - what a fleet of clients costs three members, on loopback.

MOUNTS of the CLIENTS (1000, 30) are real. The others speak the protocol from this process, so the time
until a change has reached them all includes Python's for reading it. One client in ten is stopped. A
writer runs for SECONDS (2) at a time, in turns here and on a cluster without clients. fan_out.py compares
with etcd. Prints a line of JSON for each figure. Run it as root, with RAFTFS set to the daemon.
"""
import concurrent.futures
import contextlib
import json
import os
import pathlib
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

ROUNDS = 7
VALUES = [b"value number %03d" % k for k in range(50)]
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
        def connect(k: int) -> MockClient:
            client = MockClient(fleet.nodes[k % 3].client_address, key)
            client.handshake()
            client.catch_up()
            return client

        with concurrent.futures.ThreadPoolExecutor(count) as threads:  # all at once
            self.all = list(threads.map(connect, range(count)))
        self.running = {c.socket.fileno(): c for k, c in enumerate(self.all) if k % 10 != 9}
        self.poll = select.epoll()
        for fd in self.running:
            self.poll.register(fd, select.EPOLLIN)
        self.resume()

    def resume(self) -> None:
        """After a pause, without making up for the heartbeats."""
        self.beats = 0
        self.since = time.monotonic()

    def send_heartbeats(self) -> None:
        """Those that are due."""
        while self.beats < (time.monotonic() - self.since) * len(self.all):
            client = self.all[self.beats % len(self.all)]
            client.token += 1
            client.send(barrier(client.token, urgent=False))
            self.beats += 1

    def turn(self, value: bytes) -> set[int]:
        """Sends heartbeats, and reads; returns who has received the value."""
        self.send_heartbeats()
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
        self.poll.close()
        for client in self.all:
            client.close()


def memory_kb(node: Node, key: str) -> int:
    with open(f"/proc/{node.process.pid}/status") as f:
        return int(f.read().partition(f"{key}:")[2].split()[0])


def serving_us(fleet: Fleet) -> float:
    """The processor time so far of the members' threads that serve clients."""
    tasks = (task for node in fleet.nodes
             for task in pathlib.Path(f"/proc/{node.process.pid}/task").iterdir())
    total_us = 0.0
    for task in tasks:
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):  # another thread, which has ended
            if (task / "comm").read_text() == "clients\n":
                total_us += int((task / "schedstat").read_text().split()[0]) / 1000
    return total_us


def idle_us(fleet: Fleet, swarm: Swarm, seconds: float) -> float:
    """That time for each second of heartbeats alone."""
    swarm.resume()
    since, before_us = time.monotonic(), serving_us(fleet)
    while time.monotonic() < since + seconds:
        swarm.turn(b"nothing")
    return (serving_us(fleet) - before_us) / (time.monotonic() - since)


def write_rate(node: Node, seconds: float, swarm: Swarm | None) -> float:
    writer = subprocess.Popen([sys.executable, "-c", WRITER, node.path("other/key"), str(seconds)],
                              stdout=subprocess.PIPE)
    if swarm:
        swarm.resume()
    while swarm and writer.poll() is None:
        swarm.turn(b"nothing")
    return float(writer.communicate()[0])


def reach_ms(fleet: Fleet, swarm: Swarm, mounts: list[Node], value: bytes) -> float:
    since, left = time.monotonic(), set(swarm.running)
    fleet.nodes[0].write("fleet/key", value.decode())
    while left:
        left -= swarm.turn(value)
    for mount in mounts:
        while mount.read("key") != value.decode():
            swarm.turn(value)
    return 1000 * (time.monotonic() - since)


def tell(name: str, *samples: float) -> None:
    print(json.dumps({"name": name, "value": round(statistics.median(samples), 2), "count": len(samples),
                      "mean": round(statistics.mean(samples), 2), "max": round(max(samples), 2)}), flush=True)


def start(end: contextlib.ExitStack) -> Fleet:
    fleet = Fleet(end.enter_context(tempfile.TemporaryDirectory(prefix="raftfs-bench-")))
    end.callback(fleet.close)
    fleet.start(3)
    fleet.ctl("volume", "create", "other")
    return fleet


def measure(end: contextlib.ExitStack, count: int, mounts: int, seconds: float) -> None:
    name = f"fleet-{count}"
    fleet, bare = start(end), start(end)
    key = fleet.volume("fleet")
    fleet.nodes[0].write("fleet/key", "first")
    leader = fleet.leader()
    term = int(leader.status()["term"])
    before_kb = sum(memory_kb(node, "RssAnon") for node in fleet.nodes)
    running = [fleet.client(key) for _ in range(mounts)]
    for stopped in running[9::10]:
        stopped.pause()
        running.remove(stopped)
    swarm = Swarm(fleet, key, count - mounts)

    rates = [(write_rate(bare.leader(), seconds, None), write_rate(leader, seconds, swarm))
             for _ in range(ROUNDS)]
    tell(f"{name}-writes-alone", *(alone for alone, _ in rates))
    tell(f"{name}-writes-ratio", *(beside / alone for alone, beside in rates))
    tell(f"{name}-idle-us", idle_us(fleet, swarm, seconds) / count)
    before_us = serving_us(fleet)
    tell(f"{name}-reach-ms", *(reach_ms(fleet, swarm, running, value) for value in VALUES))
    tell(f"{name}-change-us", (serving_us(fleet) - before_us) / len(VALUES) / count)
    tell(f"{name}-member-kb", (sum(memory_kb(node, "RssAnon") for node in fleet.nodes) - before_kb) / count)
    tell(f"{name}-client-kb", *(memory_kb(client, "VmRSS") for client in running))
    tell(f"{name}-client-private-kb", *(memory_kb(client, "RssAnon") for client in running))

    swarm.close()
    since = time.monotonic()
    swarm = Swarm(fleet, key, count - mounts)
    tell(f"{name}-reconnect-s", time.monotonic() - since)
    tell(f"{name}-elections", int(leader.status()["term"]) - term)
    swarm.close()


def main() -> None:
    given = sys.argv[1:] + ["1000", "30", "2"][len(sys.argv) - 1:]
    count = int(given[0])
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    with contextlib.ExitStack() as end:
        measure(end, count, int(given[1]), float(given[2]))


if __name__ == "__main__":
    main()
