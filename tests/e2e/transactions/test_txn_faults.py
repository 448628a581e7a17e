# SPDX-License-Identifier: MIT
"""Transactions while nodes are killed, paused or partitioned, and while disks are full."""
import fcntl
import os
import random
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from cluster import PATIENCE_S, until_done
from disks import MIB, small_disks
from faults import FaultyDisk
from locking import opened, wait_free
from released import PREVIOUS, released
from snapshots import OFTEN, fill
from transactions import attempt, check_outage, commit, read_text, revision, write_text

ACCOUNTS = [f"account{i}" for i in range(5)]
OPENING = 1000
DONE_A_FAULT = 30  # transfers that must succeed before the next one
NOTHING_HAPPENED = {"ECANCELED", "EROFS"}
UNKNOWN = {"ETIMEDOUT", "ENOTCONN", "ECONNABORTED"}


class Teller(threading.Thread):
    """
    Each transfer also makes a receipt, named by its accounts and amount. A second application
    would fail there, and the teller would be told of a failure whose receipt exists.
    """

    def __init__(self, node, number, stop):
        super().__init__(daemon=True)
        self.node, self.number, self.stop = node, number, stop
        self.dice = random.Random(number)
        self.outcomes = {}  # by receipt
        self.sums = set()
        self.acknowledged = 0

    def run(self):
        while not self.stop.is_set():
            try:
                seen = commit(self.node.mount, *(f"get {account}" for account in ACCOUNTS))
            except OSError as e:
                check_outage(e)
                time.sleep(0.01)  # its node is down: no event says when it is up
                continue
            balances = {account: int(value) for account, value in seen.values().items()}
            self.sums.add(sum(balances.values()))
            self.transfer(balances, dict(zip(ACCOUNTS, seen.revisions())))

    def transfer(self, balances, revisions):
        payer, payee = self.dice.sample(ACCOUNTS, 2)
        amount = self.dice.randint(1, 50)
        receipt = f"{payer}-{payee}-{amount}-{self.number}-{len(self.outcomes)}"
        try:
            error = attempt(self.node.mount,
                            f"if {payer} revision {revisions[payer]}",
                            f"if {payee} equals {balances[payee]}",
                            f"put {payer} {balances[payer] - amount}",
                            f"mkdir receipts/{receipt}",
                            f"put {payee} {balances[payee] + amount}").error
        except OSError as e:
            check_outage(e)
            error = "ENOTCONN"  # on opening, reading or closing
        self.outcomes[receipt] = error
        self.acknowledged += error is None


def kill(cluster, node):
    node.kill()
    time.sleep(0.3)
    node.restart()


def kill_all(cluster, _):
    for node in cluster.nodes:
        node.kill()
    for node in cluster.nodes:
        node.respawn()
    for node in cluster.nodes:
        node.hear("serves")


def pause(cluster, node):
    node.pause()
    time.sleep(1.2)  # longer than an election
    node.resume()


def partition(cluster, node):
    cluster.cut(node)
    time.sleep(2.5)  # longer than the timeout
    cluster.mend(node)


@pytest.mark.long
def test_transfers_keep_the_sum_and_are_applied_once(cluster):
    cluster.add_namespaces(3)
    cluster.start_all(["-o", "timeout=2,snapshot=200"])
    first = cluster.nodes[0]
    first.wait_level()
    until_done(lambda: commit(first.mount, *(f"put {account} {OPENING}" for account in ACCOUNTS)))
    until_done(lambda: os.makedirs(first.path("receipts"), exist_ok=True))
    stop = threading.Event()
    tellers = [Teller(cluster.nodes[i % 3], i, stop) for i in range(6)]
    for teller in tellers:
        teller.start()
    try:
        for fault, of_leader in [(kill, True), (pause, True), (partition, True), (kill, False),
                                 (pause, False), (partition, False), (kill_all, True)]:
            leader = cluster.leader()
            fault(cluster, leader if of_leader else cluster.others(leader)[0])
            cluster.wait_whole()
            goal = sum(t.acknowledged for t in tellers) + DONE_A_FAULT
            first.wait("progress", lambda _, goal=goal: sum(t.acknowledged for t in tellers) >= goal)
    finally:
        stop.set()
        for teller in tellers:
            teller.join()

    until_done(lambda: [commit(node.mount) for node in cluster.nodes])  # what timed out is settled
    receipts = set(until_done(lambda: os.listdir(first.path("receipts"))))
    for teller in tellers:
        assert teller.sums == {OPENING * len(ACCOUNTS)}
        for receipt, error in teller.outcomes.items():
            assert error in UNKNOWN or (receipt in receipts) == (error is None), (receipt, error)
            assert error in {None, *UNKNOWN, *NOTHING_HAPPENED}
    expected = dict.fromkeys(ACCOUNTS, OPENING)
    for receipt in receipts:
        payer, payee, amount = receipt.split("-")[:3]
        expected[payer] -= int(amount)
        expected[payee] += int(amount)
    cluster.wait_equal()
    for node in cluster.nodes:
        assert until_done(lambda node=node: {name: int(node.read(name)) for name in ACCOUNTS}) == expected
    errors = [error for teller in tellers for error in teller.outcomes.values()]
    print({error: errors.count(error) for error in set(errors)})


@pytest.mark.long
def test_results_that_a_snapshot_overtook(cluster):
    """The entry reaches the leader's log, and is committed only after its node is partitioned."""
    cluster.add_namespaces(3)
    leader, other, sender = cluster.nodes
    disk = FaultyDisk(sender, "log/")
    cluster.start_all([*OFTEN, "-o", f"timeout={4 * PATIENCE_S}"])
    leader.write(".leader", leader.name)
    sender.wait_level()
    commit(sender.mount, "put k v")
    cluster.wait_equal()
    with opened(sender.path(".raft/txn")) as fd, ThreadPoolExecutor(1) as pool:
        before = int(leader.status()["last_index"])
        other.pause()
        with disk.stall():
            writing = pool.submit(write_text, fd, "mkdir once\nget k\ncommit")
            leader.wait("the entry", lambda s: int(s["last_index"]) > before)
            cluster.cut(sender)
        other.resume()
        until_done(lambda: leader.write("later", "v"))
        fill(cluster.leader(), pad=0, without=sender)
        # An open connection would still deliver the commit index, ahead of the snapshot.
        sender.wait("its isolation", lambda s: sum("up=no" in v for v in s.values()) == 2)
        cluster.mend(sender)
        assert writing.result() is None
        with pytest.raises(OSError, match="Stale file handle"):
            read_text(fd)
    assert os.path.isdir(sender.path("once"))


def test_without_a_quorum_nothing_happens(cluster):
    cluster.start(2, ("-o", "timeout=1"))
    a, b = cluster.nodes
    a.wait_level()
    b.kill()
    a.wait("the loss of the quorum", lambda s: s["leader"] == "-")
    outcome = attempt(a.mount, "put k v")
    assert outcome.error == "EROFS" and outcome.text.startswith("error 2 EROFS ")
    b.restart()
    assert until_done(lambda: commit(a.mount, "get k")).values() == {"k": None}


def test_a_process_that_lost_its_lock_commits_nothing(cluster):
    cluster.start(3, ("-o", "lock_lease=3,timeout=30"))
    stopped, other = cluster.others(cluster.leader())
    other.wait_level()
    commit(other.mount, "put lock", "put k first")
    with opened(stopped.path("lock")) as old, opened(other.path("lock")) as new:
        fcntl.flock(old, fcntl.LOCK_EX)
        stopped.pause()
        wait_free(new)
        stopped.resume()
        assert attempt(stopped.mount, "put k stale").error == "EIO"
    assert other.read("k") == "first"


def test_full_disks_take_gets_and_deletes(cluster):
    node = cluster.add()
    with small_disks(cluster, [node]) as (disk,):
        cluster.start_all()
        node.wait_level()
        commit(node.mount, "put a 1", "put b 2")
        disk.fill()
        errors = (attempt(node.mount, f"put big{i} {'x' * (MIB - 100)}").error for i in range(64))
        assert next(filter(None, errors)) == "ENOSPC"
        assert commit(node.mount, "if a equals 1", "delete a", "get b").values() == {"b": b"2"}


@pytest.mark.release
def test_an_upgraded_cluster(cluster):
    old = released(PREVIOUS)
    a, b = cluster.add(), cluster.add()
    a.program, b.program, new = old, old, b.program
    cluster.start_all(("-o", "timeout=30"))
    a.shell("echo 1 > x; echo 1 > y")

    def upgrade(node):
        node.stop()
        node.program = new
        node.start()
        cluster.wait_whole()

    upgrade(b)
    commit(b.mount, f"if x revision {revision(a.path('x'))}", "put x 2")
    before = revision(b.path("x"))
    upgrade(a)
    a.wait_level()
    assert revision(a.path("x")) == before != revision(a.path("y"))
    commit(a.mount, f"if x revision {before}", "put x 3")
    cluster.wait_equal()
