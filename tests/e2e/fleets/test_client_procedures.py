# SPDX-License-Identifier: MIT
"""What the manual says of clients while an operator recovers a cluster or replaces its members."""
import pytest

from cluster import PATIENCE_S, RAFTFS, run, write_until_done

pytestmark = pytest.mark.long


def test_a_client_follows_a_recovery(fleet):
    fleet.start(3)
    survivor, *lost = fleet.nodes
    client = fleet.client(fleet.volume("v", "rw"), options=["-o", f"timeout={PATIENCE_S}"])
    client.write("key", "old")
    assert survivor.read("v/key") == "old"
    survivor.stop()
    write_until_done(client, "key", "only on the lost members")
    for node in lost:
        node.kill()
    assert client.read(".raft/local/key") == "only on the lost members"

    run(RAFTFS, "--recover", "-data", survivor.data)
    survivor.restart()
    survivor.wait_quorum(1)
    cluster = survivor.status()["cluster"]
    client.wait("the new cluster", lambda s: (s["cluster"], s["health"]) == (cluster, "ok"))
    client.wait_value("key", "old", cluster_changes=True)
    client.write("key", "new")
    assert survivor.read("v/key") == "new"


def test_a_new_connect_moves_a_client_to_a_cluster_that_was_restored_beside_the_old(fleet):
    fleet.start(1)
    client = fleet.client(fleet.volume("v"))
    fleet.ctl("backup", f"{fleet.top}/backup.db")
    new = fleet.add()
    run(RAFTFS, "--restore", f"{fleet.top}/backup.db", "-data", new.data, "-id", new.name,
        "-addr", new.address)
    client.address = new.client_address
    for _ in range(2):  # also once it has saved its notes
        client.stop()
        client.start()  # mounts after it has tried each address
        assert client.status()["health"].startswith("no member is reachable")
    new.start()
    write_until_done(new, "v/key", "restored")
    client.wait_value("key", "restored", cluster_changes=True)


def test_a_client_outlives_every_member_that_it_was_given(fleet):
    fleet.start(1)
    (first,) = fleet.nodes
    client = fleet.client(fleet.volume("v"))
    second = fleet.add()
    second.start(first.address)
    client.wait("its address", lambda s: second.client_address in s.get(f"member.{second.name}", ""))
    client.stop()
    fleet.ctl("members", "promote", second.name)
    fleet.ctl("lead", second.name)
    fleet.ctl("members", "demote", first.name)
    first.stop()
    write_until_done(second, "v/key", "value")
    client.restart()
    client.wait_value("key", "value")
