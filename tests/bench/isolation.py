#!/usr/bin/python3
# SPDX-License-Identifier: MIT
"""
isolation.py [SECONDS [MEMBERS [LOAD...]]] - a writer in another volume, beside the worst single client.

For each load of worst_client.py, a new cluster of MEMBERS (3) whose events are being read. The writer
runs for SECONDS (10) beside the client, and briefly alone. Prints a line of JSON for each load: the
writer's rates, its longest write and its errors, and the largest peak memory of a member. Run it as
root, with RAFTFS set to the daemon.
"""
import concurrent.futures
import json
import os
import subprocess
import sys
import tempfile
import threading
import time

sys.path.insert(0, f"{os.path.dirname(os.path.abspath(__file__))}/../e2e/support")

from clients import Fleet  # noqa: E402
from cluster import Node  # noqa: E402
from costs import peak_bytes  # noqa: E402
from worst_client import LOADS, Command, Load, WorstClient  # noqa: E402


def write_for(node: Node, seconds: float) -> dict[str, float]:
    began, done, errors, longest = time.monotonic(), 0, 0, 0.0
    while (start := time.monotonic()) < began + seconds:
        try:
            node.write("other/key", str(done))
            done += 1
        except OSError:
            errors += 1
        longest = max(longest, time.monotonic() - start)
    return {"per_s": round(done / (start - began), 1), "longest_s": round(longest, 3), "errors": errors}


def flood(address: str, key: str, client: WorstClient, commands: list[Command],
          stop: threading.Event) -> None:
    """Comes back whenever it is disconnected."""
    for boot in range(2, 100):
        with client:
            if any(stop.is_set() for _ in client.flood(commands)) or stop.is_set():
                return
        client = WorstClient(address, key, boot)


def measure(fleet: Fleet, load: Load, seconds: float) -> dict[str, object]:
    node, stop = fleet.nodes[0], threading.Event()
    fleet.ctl("volume", "create", "other")
    key = fleet.volume("worst", "rw")
    alone = write_for(node, seconds / 4)
    client = WorstClient(node.client_address, key)
    commands = load(client)
    with concurrent.futures.ThreadPoolExecutor(1) as thread:
        flooding = thread.submit(flood, node.client_address, key, client, commands, stop)
        beside = write_for(node, seconds)
        health = node.status()["health"]
        stop.set()
        flooding.result()
    return {"load": load.__name__, "alone": alone, "beside": beside, "health": health.partition(":")[0],
            "peak_mb": max(map(peak_bytes, fleet.nodes)) // 10**6}


def main() -> None:
    seconds = float(sys.argv[1]) if sys.argv[1:] else 10
    members = int(sys.argv[2]) if sys.argv[2:] else 3
    for load in LOADS:
        if sys.argv[3:] and load.__name__ not in sys.argv[3:]:
            continue
        with tempfile.TemporaryDirectory(prefix="raftfs-bench-") as top:
            fleet, readers = Fleet(top), []
            try:
                fleet.start(members)
                readers = [subprocess.Popen(["cat", node.path(".raft/events")], stdout=subprocess.DEVNULL)
                           for node in fleet.nodes]
                print(json.dumps(measure(fleet, load, seconds)), flush=True)
            finally:
                for reader in readers:
                    reader.kill()
                    reader.wait()
                fleet.close()


if __name__ == "__main__":
    main()
