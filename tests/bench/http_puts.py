#!/usr/bin/python3
# SPDX-License-Identifier: MIT
"""http_puts.py - concurrent PUTs on the leader, in pairs against Consul; or their work, counted.

Both clusters stay up and are measured in turns, the first of a round second in the next one. So what
the machine does meanwhile meets both. With --count nothing is timed, and Consul is not needed.
It needs root, RAFTFS (an optimized build's daemon), and `consul` or `strace` in PATH.
"""
import argparse
import collections
import re
import signal
import statistics
import subprocess
import tempfile
import time

from http_keys import KEYS, cpu_ms, load, request
from network import isolate
from real_consul import consul_cluster, raftfs_cluster, require
from web import Client, Server

OPCODES = {1: "LOOKUP", 2: "FORGET", 3: "GETATTR", 14: "OPEN", 15: "READ", 16: "WRITE", 18: "RELEASE",
           22: "GETXATTR", 25: "FLUSH"}  # of linux/fuse.h


def put(count: int) -> bytes:  # never the same value, which Consul would not store
    return request("PUT", f"bench/key{count % KEYS}", f"{time.time_ns():0100}")


def warm_up(server: Client) -> None:
    for count in range(2 * KEYS):
        assert server.put(f"bench/key{count % KEYS}", str(count)).json


def measure(servers: list[Client], options: argparse.Namespace) -> dict[str, float]:
    began, cpu = time.perf_counter(), sum(map(cpu_ms, servers))
    count = len(load(servers[0], options.clients, options.seconds, put))
    return {"PUTs/s": count / (time.perf_counter() - began),
            "CPU us/PUT": 1000 * (sum(map(cpu_ms, servers)) - cpu) / count}


def in_pairs(options: argparse.Namespace) -> None:
    with raftfs_cluster(3) as ours, consul_cluster(3) as theirs:
        taken: list[list[dict[str, float]]] = [[], []]
        warm_up(ours[0])
        warm_up(theirs[0])
        for n in range(options.rounds):
            for side in (0, 1) if n % 2 else (1, 0):
                taken[side].append(measure((ours, theirs)[side], options))
    print(f"{'medians':12}{'raftfs-http':>12}{'Consul':>12}{'ratio':>8}")
    for unit in taken[0][0]:
        first, second = ([figures[unit] for figures in side] for side in taken)
        ratio = statistics.median(a / b for a, b in zip(first, second))
        print(f"{unit:12}{statistics.median(first):12.0f}{statistics.median(second):12.0f}{ratio:8.2f}")


def count_work(server: Server, options: argparse.Namespace) -> None:
    """Tracing slows the server down, so more PUTs overlap than otherwise."""
    node = server.node
    warm_up(server)
    with tempfile.NamedTemporaryFile("r") as calls, tempfile.NamedTemporaryFile("r") as requests:
        tracers = [subprocess.Popen(["strace", "-f", "-p", str(process.pid), *more], stderr=subprocess.PIPE)
                   for process, more in [
                       (server.process, ["-o", calls.name]),
                       (node.process, ["-o", requests.name, "-P", "/dev/fuse",
                                       "-e", "read", "-z", "-xx", "-s8"])]]
        for tracer in tracers:
            assert tracer.stderr and b"attached" in tracer.stderr.readline()
        before = int(node.status()["commit_index"])
        puts = len(load(server, options.clients, options.seconds, put))
        commands = int(node.status()["commit_index"]) - before
        for tracer in tracers:
            tracer.send_signal(signal.SIGINT)
            tracer.communicate()
        opcodes = re.findall(r'"(?:\\x..){4}\\x(..)', requests.read())
        kinds = {"system calls of raftfs-http": re.findall(r"^\d+ +(\w+)\(", calls.read(), re.MULTILINE),
                 "FUSE requests": [OPCODES.get(int(code, 16), f"0x{code}") for code in opcodes]}
    print(f"for each of {puts} PUTs by {options.clients} clients:\n  {commands / puts:.2f} commands")
    for kind, names in kinds.items():
        common = collections.Counter(names).most_common(8)
        print(f"  {len(names) / puts:.2f} {kind}:", ", ".join(f"{name} {n / puts:.2f}" for name, n in common))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--count", action="store_true", help="system calls, FUSE requests and commands")
    parser.add_argument("--clients", type=int, default=16)
    parser.add_argument("--seconds", type=float, default=2, help="for each measurement")
    parser.add_argument("--rounds", type=int, default=9)
    options = parser.parse_args()
    require("strace" if options.count else "consul")
    isolate()
    if options.count:
        with raftfs_cluster(3) as servers:
            count_work(servers[0], options)
    else:
        in_pairs(options)


if __name__ == "__main__":
    main()
