# SPDX-License-Identifier: MIT
"""`raftfsctl wait` means that this node serves, and `raftfsctl status` that the next may stop."""
import os
import shutil

import pytest

from clients import PATIENT
from cluster import PATIENCE_S, run
from commands import CTL, ctl, ctl_json, fails
from same_options import join_list, swap_soon, wait_health
from slowness import SlowLink
from snapshots import OFTEN, fill, match
from waiting import eventually
from writers import Writer

pytestmark = pytest.mark.long


def start(cluster, options=()):
    """Returns the leader, a follower, and that follower's link, which is still fast."""
    cluster.add_namespaces(3)
    links = {node: SlowLink(node) for node in cluster.nodes}
    cluster.start_all([*PATIENT, *options])
    leader = cluster.leader()
    slow = cluster.others(leader)[-1]
    slow.wait_level()
    return leader, slow, links[slow]


def write_a_minutes_worth(node):
    for i in range(8):
        node.write(f"large{i}", "x" * 1_000_000)


@pytest.mark.parametrize("returns", ["mounted", "nomount", "wiped"])
def test_every_member_says_that_a_voter_is_catching_up(cluster, returns):
    leader, slow, link = start(cluster)
    slow.stop()
    write_a_minutes_worth(leader)
    link.set(True)
    where = slow.mount
    if returns == "wiped":
        shutil.rmtree(slow.data)
        slow.start_argv = slow.argv(leader.address)
    elif returns == "nomount":
        slow.start_argv[-1], where = "-nomount", slow.data
    slow.restart()
    for node in cluster.others(slow):
        health = wait_health(node, slow.name, "is catching up")["health"]
        assert ("is being replaced" in health) == (returns == "wiped") and "remove" not in health
        assert ctl_json(node.mount, "wait")["timing_out"] is None
    eventually("its own report", lambda: "catching up" in ctl_json(where, "status", statuses=[5])["health"])
    fails([CTL, "-m", where, "-t", "0", "wait"], 4)
    link.set(False)
    assert ctl_json(where, "wait")["keys"] == 8
    for node in cluster.others(slow):
        node.wait("health", lambda s: s["health"] == "ok")


def test_a_voter_that_keeps_its_session_through_a_stop_must_catch_up_too(cluster):
    leader, slow, link = start(cluster)
    slow.stop()
    slow.start(options=["-o", f"linger={2 * PATIENCE_S},stop=linger"])
    ctl_json(slow.mount, "wait")
    slow.stop()
    write_a_minutes_worth(leader)
    (other,) = cluster.others(leader)
    index = int(leader.status()["applied_index"])
    other.wait("the leader's report", lambda s: match(s, leader) >= index)
    link.set(True)
    slow.restart()
    assert slow.wait_quorum(3)["catching_up"] == "yes"
    wait_health(leader, f"{slow.name} is catching up")
    link.set(False)
    ctl_json(slow.mount, "wait")
    run("umount", slow.mount)
    assert slow.reap() == 0


def test_a_snapshot_that_arrives_slowly_is_no_reason_to_delete_files(cluster):
    leader, slow, link = start(cluster, OFTEN)
    slow.stop()
    write_a_minutes_worth(leader)
    fill(leader, pad=0, without=slow)
    link.set(True)
    slow.restart()
    assert "delete" not in wait_health(slow, "snapshot, which is being copied")["health"]
    link.set(False)
    ctl_json(slow.mount, "wait")


def test_wait_passes_a_barrier_and_keeps_its_time_limit(cluster):
    leader, slow, link = start(cluster)
    link.set(True)
    write_a_minutes_worth(leader)
    assert slow.status()["catching_up"] == "no"
    fails([CTL, "-m", slow.mount, "-t", "0", "wait"], 4)
    link.set(False)
    assert ctl_json(slow.mount, "wait")["keys"] == 8


def test_wait_on_a_client_includes_its_session(fleet):
    fleet.start(1)
    client = fleet.client(fleet.volume("app", "rw"))
    for _ in range(3):
        ctl(client, "restart")
        assert ctl_json(client.mount, "wait")["health"] == "ok"


class FileWriter(Writer):
    """Each value has a file of its own, so that no later write hides a lost one."""

    def write(self, value):
        self.node.write(f"{self.key}.{value}", value)
        self.done += 1
        self.stop.wait(0.02)

    def finish(self):
        self.stop.set()
        self.join(2 * PATIENCE_S)


@pytest.mark.release
@pytest.mark.parametrize("round_trip_ms, rate", [(0, 0), (40, 250_000)])
def test_five_machines_are_replaced_twice_as_fast_as_raftfsctl_allows(cluster, links, round_trip_ms, rate):
    links(15, round_trip_ms, rate)
    writers = []
    try:
        for i, node in enumerate(cluster.nodes):
            swap_soon(node)
            node.start(join_list(cluster.others(node)), ["-o", "voters=3,remove_after=5s", *PATIENT])
            ctl_json(node.mount, "wait")
            writers.append(FileWriter(node, node.name))
            writers[-1].start()
            if i >= 5:
                old = cluster.nodes[i - 5]
                status = CTL, "-m", old.mount, "status"
                eventually("health", lambda status=status: run(*status, check=False).returncode == 0)
                writers[i - 5].finish()
                old.kill() if i % 2 else old.stop()
        writers[-1].wait_progress(3)
    finally:
        for writer in writers:
            writer.finish()
    assert [(w.key, w.failed) for w in writers if w.failed or w.is_alive() or not w.done] == []
    written = {f"{w.key}.{value}": str(value) for w in writers for value in range(1, w.done + 1)}
    last = cluster.nodes[-1]
    assert {key: last.read(f".raft/local/{key}") for key in os.listdir(last.mount)} == written
