# SPDX-License-Identifier: MIT
"""links.py - nodes that reach each other through tests/bench/link.c, which delays and counts."""
import os
import signal
import struct
import subprocess

from cluster import PLAIN, Cluster, Node, free_port

PROXY = os.path.abspath(f"{os.path.dirname(PLAIN)}/../tests/bench/raftfs-link")


def start_proxy(proxy: str, round_trip_ms: float, *arguments: str) -> "subprocess.Popen[str]":
    """Returns once it listens."""
    assert os.path.exists(proxy), f"{proxy} is not built"
    process = subprocess.Popen([proxy, "--round-trip-ms", str(round_trip_ms), *arguments],
                               stdout=subprocess.PIPE, text=True)
    assert process.stdout and process.stdout.readline() == "ready\n"
    return process


class Links:
    """Adds `count` nodes to the cluster, not started yet."""

    def __init__(self, cluster: Cluster, count: int, round_trip_ms: float, rate: int = 0,
                 proxy: str = PROXY) -> None:
        self.counters = f"{cluster.top}/link.counters"
        pairs = [self.add_node(cluster) for _ in range(count)]
        self.process = start_proxy(proxy, round_trip_ms, "--rate", str(rate), "--counters", self.counters,
                                   *pairs)

    @staticmethod
    def add_node(cluster: Cluster) -> str:
        node: Node = cluster.add()
        port = free_port()
        node.own_options = ["-advertise", f"127.0.0.1:{port}"]
        return f"{port}:{node.address.partition(':')[2]}"

    def bytes_sent(self) -> int:
        """By all nodes so far."""
        with open(self.counters, "rb") as f:
            return int(struct.unpack("=QQ", f.read())[0])

    def lift_rate(self) -> None:
        self.process.send_signal(signal.SIGUSR1)

    def close(self) -> None:
        self.process.kill()
        self.process.communicate()
