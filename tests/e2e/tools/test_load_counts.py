# SPDX-License-Identifier: MIT
"""Counts that depend on the machine's load, and so are checked only before a release."""
import concurrent.futures
import contextlib
import itertools
import json
import os
import subprocess
import threading

import pytest

import costs
from cluster import PATIENCE_S, PLAIN
from costs import MIB
from transactions import commit
from worst_client import WorstClient, large_values

pytestmark = [pytest.mark.release, pytest.mark.common_paths]

BENCH = os.path.abspath(f"{os.path.dirname(PLAIN)}/../tests/bench/raftfs-bench")
VALUES = 40


def start(fleet):
    """A sanitizer's build would change what is costly."""
    for _ in range(3):
        fleet.add().program = PLAIN
    fleet.start_all(["-o", f"timeout={PATIENCE_S}"])
    return fleet.leader()


def writes(node, key):
    while True:
        yield costs.put(node.path(key), bytes(MIB))


def transactions(node):
    while True:
        yield commit(node.mount, "put large " + "x" * 1000000)


def bulk_writers(fleet, leader, kind, stack):
    """Iterators that each write a large value for every step."""
    if kind == "flooding client":
        client = stack.enter_context(WorstClient(leader.client_address, fleet.volume("bulk", "rw")))
        return [client.flood(large_values(client), 8)]
    if kind == "client":
        client = fleet.new_client(fleet.volume("bulk", "rw"), [leader])
        client.program = PLAIN
        client.start()
        client.wait_healthy()
        return [writes(client, "large")]
    return {"same member": [writes(leader, "large")],
            "another member": [writes(fleet.others(leader)[0], "large")],
            "eight writers": [writes(leader, f"large{k}") for k in range(8)],
            "transactions": [transactions(leader)]}[kind]


@pytest.mark.parametrize("kind", ["flooding client", "client", "same member", "another member",
                                  "eight writers", "transactions"])
def test_a_small_writer_makes_five_writes_for_each_large_value(fleet, kind):
    leader, stop, values = start(fleet), threading.Event(), []

    def repeat(writer):
        for _ in itertools.takewhile(lambda _: not stop.is_set(), writer):
            values.append(writer)

    def small_writes_until(count):
        done = 0
        while len(values) < count and not any(thread.done() for thread in running):
            leader.write("small", str(done))
            done += 1
        return done

    with contextlib.ExitStack() as stack:
        writers = bulk_writers(fleet, leader, kind, stack)
        threads = stack.enter_context(concurrent.futures.ThreadPoolExecutor(len(writers)))
        stack.callback(stop.set)
        running = [threads.submit(repeat, writer) for writer in writers]
        small_writes_until(VALUES)  # an account begins with some credit
        first = len(values)
        small = small_writes_until(first + VALUES)
        large = len(values) - first
    for thread in running:
        thread.result()
    print(f"{kind}: {small} small writes beside {large} large values")
    assert large >= VALUES and small >= 5 * large


@pytest.mark.real_deadlines
def test_a_thousand_writers_need_few_commands_for_each_write(fleet):
    def put(count):
        argv = [BENCH, "--json", "put", "-c", "1000", "-n", str(count), "-w", "0", leader.mount]
        return json.loads(subprocess.check_output(argv, timeout=4 * PATIENCE_S))["ops"]

    leader = start(fleet)
    put(1000)
    before = costs.commands(leader)
    done = put(10000)
    each = (costs.commands(leader) - before) / done
    print(f"{each:.2f} commands for each of {done} writes")
    assert each <= 1.35
