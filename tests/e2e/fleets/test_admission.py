# SPDX-License-Identifier: MIT
"""Costly commands are admitted a few at a time, so others' requests do not queue behind them."""
import collections
import concurrent.futures
import contextlib
import os
import threading

import pytest

from cluster import PATIENCE_S, PLAIN
from costs import peak_bytes
from mock_client import DECLINED, RESULT, Closed
from restarts import try_restart
from transactions import attempt, commit
from worst_client import DEEP, WINDOW, WorstClient, deep_trees, failing_rmtree, large_results

PATIENT = ["-o", f"timeout={PATIENCE_S}"]
FILES = 5400  # a walk of these is costly on any machine
THREADS = 12
FEW = 8  # the window's four, and the test's own changes


def unapplied(status):
    return int(status["last_index"]) - int(status["applied_index"])


def wait_overloaded(member, culprit, most_unapplied=FEW):
    def is_reported(status):
        assert unapplied(status) <= most_unapplied, status
        return status["health"].startswith("overloaded: " + culprit) and unapplied(status) <= FEW
    member.wait("the overload", is_reported)


def make_tree(mount, files=FILES):
    commit(mount, "mkdir tree")
    for first in range(0, files, 900):
        commit(mount, *(f"put tree/{k} value" for k in range(first, first + 900)))


@contextlib.contextmanager
def failing_threads(mount):
    """Each of their transactions must get its own outcome, however long it has waited."""
    stop, answered = threading.Event(), threading.Event()

    def repeat():
        while not stop.is_set():
            assert attempt(mount, "rmtree tree", "delete missing").error == "ENOENT"
            answered.set()

    with concurrent.futures.ThreadPoolExecutor(THREADS) as threads:
        running = [threads.submit(repeat) for _ in range(THREADS)]
        try:
            yield answered
        finally:
            stop.set()
    for thread in running:
        thread.result()


@pytest.mark.parametrize("through", ["member", "client"])
def test_only_a_large_tree_is_admitted_as_one(shared, through):
    """A small one stays as light as a `put`: each lock and unlock of a Consul session has a `rmtree`."""
    (member,) = shared.nodes
    node = member if through == "member" else shared.client(shared.volume("trees", "rw"))

    def commands_of_ten(*lines):
        before = int(member.status()["last_index"])
        for _ in range(10):
            assert attempt(node.mount, *lines, "delete missing").error == "ENOENT"
        return int(member.status()["last_index"]) - before

    commit(node.mount, "mkdir tree", *(f"put tree/{k} value" for k in range(64)))
    assert commands_of_ten("rmtree tree") < 20
    commit(node.mount, "put tree/more value")
    assert commands_of_ten("rmtree tree") >= 20  # short, and then in full
    assert commit(node.mount, "rmtree tree", "get tree/0").values() == {"tree/0": None}


@pytest.mark.long
def test_a_flooding_client_is_delayed_reported_and_can_be_removed(fleet):
    fleet.start(1, PATIENT)
    (member,) = fleet.nodes
    key = fleet.volume("worst", "rw")
    with WorstClient(member.client_address, key) as c, concurrent.futures.ThreadPoolExecutor(1) as thread:
        flood = thread.submit(list, c.flood(failing_rmtree(c, FILES)))
        try:
            wait_overloaded(member, "the client worst ")
            member.write("other", "value")
        finally:
            fleet.ctl("client", "remove", "worst")
        assert flood.result()
    member.wait("health", lambda s: s["health"] == "ok")
    assert len(os.listdir(member.path("worst/tree"))) == FILES


@pytest.mark.long
def test_connecting_again_gains_no_further_window(fleet):
    fleet.start(1, PATIENT)
    (member,) = fleet.nodes
    key = fleet.volume("worst", "rw")
    with WorstClient(member.client_address, key) as c:
        (costly,) = failing_rmtree(c, 1800)
    for boot in range(2, 6):
        with WorstClient(member.client_address, key, boot) as c:
            for _ in range(50):
                c.post(costly)
            assert unapplied(member.status()) <= FEW
    with WorstClient(member.client_address, key, 6) as c:
        large_results(c)  # and none of that is left in its way


@pytest.mark.long
def test_many_threads_take_turns(cluster):
    cluster.start(1, PATIENT)
    (node,) = cluster.nodes
    make_tree(node.mount)
    with failing_threads(node.mount):
        wait_overloaded(node, "uid 0 ", FEW + THREADS)  # each tries a short walk first
        assert commit(node.mount, "put cheap value", "get cheap").values() == {"cheap": b"value"}
    node.wait("health", lambda s: s["health"] == "ok")


@pytest.mark.long
@pytest.mark.parametrize("through", ["member", "client"])
def test_waiting_transactions_outlive_a_restart(fleet, through):
    fleet.start(1, PATIENT)
    node = fleet.nodes[0] if through == "member" else fleet.client(fleet.volume("v", "rw"), options=PATIENT)
    make_tree(node.mount, 900)
    with failing_threads(node.mount) as answered:
        assert answered.wait(PATIENCE_S)
        assert try_restart(node.mount).returncode == 0


@pytest.mark.long
def test_large_listings_take_turns(cluster):
    cluster.start(1, PATIENT)
    (node,) = cluster.nodes
    make_tree(node.mount, 1800)
    with concurrent.futures.ThreadPoolExecutor(24) as threads:
        outcomes = list(threads.map(lambda _: commit(node.mount, "tree tree"), range(24)))
    assert {outcome.text.count("\nentry ") for outcome in outcomes} == {1801}


@pytest.mark.long
def test_a_reader_is_told_of_events_that_are_too_many(fleet):
    fleet.start(1, PATIENT)
    (member,) = fleet.nodes
    key = fleet.volume("worst", "rw")
    with open(member.path(".raft/events")) as events, WorstClient(member.client_address, key) as c:
        assert attempt(member.mount, "mkdirs undone" + DEEP.decode(), "delete missing").error == "ENOENT"
        member.write("before", "")
        for line in events:
            assert not line.startswith("compacted")
            if line.endswith(" /before\n"):
                break
        c.run(deep_trees(c)[0])
        member.write("after", "")
        lines = []
        while not lines or not lines[-1].endswith(" /after\n"):
            lines.append(events.readline())
    assert [line for line in lines if line.startswith("compacted")]


@pytest.mark.long
@pytest.mark.repeats
@pytest.mark.parametrize(("trees", "gets"), [(3, 0), (1, 500)])
def test_a_burst_of_transactions_takes_bounded_memory(fleet, trees, gets):
    """Those behind a costly one would be applied in one batch."""
    member = fleet.add()
    member.program = PLAIN  # a sanitizer keeps freed memory
    fleet.start_all(PATIENT)
    key = fleet.volume("worst", "rw")
    with open(member.path(".raft/events"), "rb") as events, WorstClient(member.client_address, key) as c:
        os.set_blocking(events.fileno(), False)
        events.read()  # starts the recording
        burst = (deep_trees(c) * 2)[:trees] + large_results(c) * gets
        with contextlib.suppress(Closed):  # a member disconnects a client whose results pile up
            for one in burst:
                c.post(one)
            answers = collections.Counter()
            while answers[RESULT] + answers[DECLINED] < len(burst):
                answers[c.receive()[0]] += 1
            assert answers[RESULT] >= min(len(burst), WINDOW)  # only what exceeds the window is declined
        member.write("after", "")
    assert os.path.isdir(member.path("worst/deep/4"))
    assert peak_bytes(member) < 300 * 10**6
