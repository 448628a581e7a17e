# SPDX-License-Identifier: MIT
"""What an earlier release stored opens whole."""
import errno
import fcntl
import glob
import os
import pathlib
import subprocess

import pytest

from clients import tree
from cluster import PATIENCE_S, RAFTFS, until_done
from commands import ctl, ctl_json, fails_with
from corruption import scrub
from costs import requests_of
from fleets import volumes
from histories import kinds, log, stored_bytes, value_files
from lingering import Programs
from locking import is_free, opened, wait_free
from released import LEVELS, PREVIOUS, V0_3, V0_4, V0_5, V0_6, V0_7, V0_8, since
from same_options import wait_voters
from stored import (ACCESSES, CACHED_VOLUME, DATABASE, LAPSED_LOCKS, LARGE_VALUES, REMOVE_AFTER_S, ROLES,
                    SYNCED_LINES, VOLUME, WRITERS, describe, describe_consul, lapsed_locks, last_snapshot,
                    look, unpack, unpack_buffered, unpack_loan)
from waiting import eventually
from web import APP_WRITER, Server, until


def without_numbers(tree):
    """Without inode numbers, which differ in .raft/snapshots."""
    return {path: shown[1:] for path, shown in tree.items()}


def wait_released(node):
    """What the killed node held: the restart frees its locks and deletes its ephemeral file."""
    with open(node.path("locked"), "r+") as f:
        fcntl.flock(f, fcntl.LOCK_EX)
        fcntl.lockf(f, fcntl.LOCK_EX)
    eventually("the end of the ephemeral file", lambda: not os.path.exists(node.path("ephemeral")))


@pytest.mark.parametrize("commit", list(reversed(LEVELS)))
def test_a_data_directory_goes_on(cluster, commit):
    node = cluster.add("node1")
    node.data, expected = unpack(commit, cluster.top)
    node.start()
    scrub(node)
    if LEVELS[commit] >= 1:
        wait_released(node)
        root = look(node.mount)
        assert root[:5] == expected["data"]["."][:5]
        expected["data"]["."] = root  # the deletion changed its times
    assert describe(node.mount) == expected["data"]
    (then,) = glob.glob(f"{node.mount}/.raft/snapshots/*")
    assert without_numbers(describe(then)) == without_numbers(expected["snapshot"])
    assert os.listxattr(f"{then}/hole") == []
    node.write("k", "v")
    node.wait_level()
    node.kill()
    node.restart()
    cluster.add().start(join=node.address)
    cluster.wait_whole()
    cluster.wait_equal()
    scrub(node)
    for node in cluster.nodes:
        found = describe(node.mount)
        assert node.read("k") == "v" and found.pop("k")
        assert found.pop(".") and expected["data"].pop(".", True)  # whose times have changed
        assert found == expected["data"]


@pytest.mark.parametrize("commit", list(reversed(LEVELS)))
def test_a_snapshot_is_restored(cluster, commit):
    data, expected = unpack(commit, cluster.top)
    (snapshot,) = glob.glob(f"{data}/snapshots/*.db")
    subprocess.run([RAFTFS, "--check-backup", snapshot], check=True)
    node = cluster.add("new")
    subprocess.run([RAFTFS, "--restore", snapshot, "-id", node.name, "-addr", node.address,
                    "-data", node.data], check=True)
    node.start()
    assert describe(node.mount) == expected["snapshot"]
    assert volumes(node) == expected.get("snapshot volumes", {})
    if commit in since(V0_4):
        with Server(cluster.top, node.mount) as server:
            assert describe_consul(server) == expected["snapshot consul"]
    scrub(node)


def restorable(tree):
    """Without inode numbers, ctimes, the root's links, and Consul's sessions and the keys they hold."""
    return {path: [mode, uid, gid, path == "." or links, size, mtime, *rest]
            for path, (_, mode, uid, gid, links, size, mtime, _, *rest) in tree.items()
            if not path.startswith(".#sessions") and "user.consul.session" not in dict(rest[1:])}


@pytest.mark.parametrize("commit", list(reversed(LEVELS)))
def test_a_backup_is_restored_into_a_running_cluster(cluster, commit):
    data, expected = unpack(commit, cluster.top)
    (backup,) = glob.glob(f"{data}/snapshots/*.db")
    cluster.start(1)
    (node,) = cluster.nodes
    ctl(node, "restore", "--yes", backup, "/")
    assert restorable(describe(node.mount)) == restorable(expected["snapshot"])


@pytest.mark.parametrize("commit", since(V0_3))
def test_history_goes_on(cluster, commit):
    node = cluster.add("node1")
    node.data, expected = unpack(commit, cluster.top)
    node.start()
    node.wait_level()

    def changes(text):  # the kill may have left a gap
        return [line for line in text.splitlines() if " gap " not in line]
    assert changes(node.read(".raft/history/edited/@log")) == changes(expected["log"]) != []
    assert "rw" in [line["node"] for line in log(node, f"/{VOLUME}/by/client/key")]
    assert set(kinds(node, "/forgotten")) - {"gap"} == {"forget"}
    assert "\n-two\n+three\n" in ctl(node, "diff", "/edited").stdout
    for value in "two\n", "three\n":  # the second undo reverts the first
        ctl(node, "undo", "/edited")
        assert node.read("edited") == value
    ctl(node, "undo", "/deleted")
    assert node.read("deleted") == "gone\n" and os.stat(node.path("deleted")).st_mode & 0o777 == 0o600


@pytest.mark.parametrize("commit", since(V0_5))
def test_large_values_of_the_history_go_on(cluster, commit):
    node = cluster.add("node1")
    node.data, expected = unpack(commit, cluster.top)
    earlier = [value.encode() for value in LARGE_VALUES[:-1]]
    files = [path for path in value_files(node) if pathlib.Path(path).read_bytes().startswith(tuple(earlier))]
    assert len(files) == len(earlier)
    node.start()
    node.wait_level()
    for when, value in zip(expected["large indexes"], LARGE_VALUES, strict=True):
        assert node.read(f".raft/history/large-edited/@{when}") == value
    ctl(node, "undo", "/large-edited", "--to", expected["large indexes"][0])
    assert node.read("large-edited") == LARGE_VALUES[0]
    ctl(node, "forget", "/large-edited")
    assert not any(map(os.path.exists, files)) and b"twotwo" not in stored_bytes(node)


@pytest.mark.parametrize("commit", since(V0_5))
def test_the_voter_limit_and_a_standby_go_on(cluster, commit):
    unpack(commit, cluster.top)
    cluster.add_namespaces(len(ROLES))
    voter, standby = cluster.nodes
    for node, role in zip(cluster.nodes, ROLES):
        node.data = f"{cluster.top}/{role}"
        node.start()
    for node in cluster.nodes:
        assert until_done(lambda node=node: node.read("key")) == "after the snapshot"
        status = wait_voters(node, [voter])
        assert (status["voter_limit"], status["standbys"]) == ("1", standby.name)
    standby.stop()
    standby.start(options=["-o", "voters=2"])  # a nonvoter would stay one
    assert wait_voters(voter, cluster.nodes)["standbys"] == "-"
    voter.wait_level()
    cluster.wait_equal()


@pytest.mark.long
@pytest.mark.parametrize("commit", since(V0_6))
def test_a_lent_vote_and_remove_after_go_on(cluster, commit):
    unpack_loan(commit, cluster)
    stayed, stopped, owner, borrower, removed = cluster.nodes
    stayed.start()
    borrower.start()
    for node in stayed, borrower:
        assert until_done(lambda node=node: node.read("key")) == "with a lent vote"
        status = node.status()
        assert status["lent_votes"] == f"{owner.name}={borrower.name}"
        assert status["remove_after"] == str(REMOVE_AFTER_S) and f"member.{removed.name}" not in status
    stopped.start()
    owner.start()
    stayed.wait_level()
    removed.spawn()  # only a member that the cluster has on record may return
    removed.hear("were set aside")
    removed.hear("is a member now")
    stayed.wait("the return", lambda s: removed.name in s["standbys"])


@pytest.mark.parametrize("commit", since(V0_7))
def test_a_cached_volume_goes_on(cluster, commit):
    node = cluster.add("node1")
    node.data, _ = unpack(commit, cluster.top)
    node.start()
    node.wait_level()
    assert [v["path"] for v in ctl_json(node.mount, "volume", "list") if v["cached"]] == [CACHED_VOLUME]
    assert node.read(f"{CACHED_VOLUME}/key") == "cached"
    with opened(node.path(CACHED_VOLUME), os.O_RDONLY) as volume:
        eventually("a stat without requests",
                   lambda: not requests_of(node, lambda: os.stat("key", dir_fd=volume)))


@pytest.mark.parametrize("commit", since(V0_7))
def test_a_lapsed_lease_goes_on_until_it_has_a_successor(cluster, commit):
    node = cluster.add("node1")
    node.data, expected = unpack(commit, cluster.top)
    node.start()
    node.wait_level()
    paths = [f"{CACHED_VOLUME}/{name}" for name in LAPSED_LOCKS]
    assert lapsed_locks(node) == expected["lapsed"]
    assert {f"/{path}" for path in paths} <= {lock["path"] for lock in expected["lapsed"]}
    with opened(node.path(paths[0])) as fd:
        assert is_free(fd)
    others = [lock for lock in expected["lapsed"] if lock["path"] != f"/{paths[0]}"]
    assert lapsed_locks(node) == (others if commit in since(V0_8) else [])  # that client loses single files
    scrub(node)


def use_buffered_volumes_and_database(node):
    """Neither the delegations nor the WAL claim of the killed nodes may be in the way."""
    assert [v["path"] for v in ctl_json(node.mount, "volume", "list") if v["buffered"]] == list(WRITERS)
    for name in WRITERS:
        lines = node.read(f"{name}/log").split()
        assert len(lines) > SYNCED_LINES and lines == [str(i) for i in range(len(lines))]
        node.write(f"{name}/new", "value")
    assert node.shell("sync .status").returncode == 0
    programs = Programs()
    try:
        user = programs(node.mount, DATABASE)
        assert user("db('UPDATE t SET n = n + 1'), db('SELECT n FROM t')") == (None, 9)
        assert user("db('PRAGMA integrity_check')") == "ok"
    finally:
        programs.close([node])


@pytest.mark.real_deadlines  # for the second node's silence
@pytest.mark.parametrize("second_node", ["returns", "stays away"])
@pytest.mark.parametrize("commit", since(V0_8))
def test_delegations_and_a_wal_claim_end_with_their_holders(cluster, commit, second_node):
    unpack_buffered(commit, cluster)
    first, second = cluster.nodes
    patient = ["-o", f"timeout={PATIENCE_S}"]
    first.start(options=patient)
    if second_node == "returns":
        second.start(options=["-nonvoter", *patient])
        second.wait_level()
        use_buffered_volumes_and_database(second)
        cluster.wait_equal()
    else:
        first.wait_level(LEVELS[PREVIOUS])  # the absent member holds it there
        use_buffered_volumes_and_database(first)
        os.unlink(first.path(f".raft/members/{second.name}"))
        first.wait_level()
    scrub(first)


@pytest.mark.parametrize("commit", since(V0_8))
def test_a_snapshot_with_delegations_and_a_wal_claim_is_restored(cluster, commit):
    unpack_buffered(commit, cluster)
    node = cluster.nodes[0]
    snapshot, node.data = last_snapshot(node), f"{cluster.top}/restored"
    subprocess.run([RAFTFS, "--restore", snapshot, "-id", node.name, "-addr", node.address,
                    "-data", node.data], check=True)
    node.start(options=["-o", f"timeout={PATIENCE_S}"])
    node.wait_level()
    use_buffered_volumes_and_database(node)
    scrub(node)


@pytest.mark.parametrize("commit", since(V0_3))
def test_replicas_are_served_offline_and_resume_without_a_copy(fleet, commit):
    fleet.add_namespaces(1)  # the clients also dial the loopback address that they remember
    (node,) = fleet.nodes
    node.data, expected = unpack(commit, fleet.top)
    ro, rw = clients = [fleet.new_client(expected["keys"][access]) for access in ACCESSES]
    for client, access in zip(clients, ACCESSES):
        client.data = f"{fleet.top}/{access}"
        client.start(options=["-o", "consistency=local"])
        assert client.status()["credential"] == access
        assert describe(client.mount) == expected["replica"]

    node.start(options=["-o", "lock_lease=3"])
    node.wait_level()
    assert volumes(node) == expected["volumes"]
    for client in clients:
        client.wait_healthy()
    with opened(node.path(f"{VOLUME}/linked")) as fd:
        wait_free(fd)  # the killed client held it
    rw.write("by/client/key", "resumed")
    with opened(rw.path("by/client/key")) as fd:
        fails_with(errno.EDQUOT, os.ftruncate, fd, expected["volumes"][VOLUME]["quota"])
    ro.wait_value("by/client/key", "resumed")
    volume = tree(node.path(VOLUME))
    for client in clients:
        client.wait_tree(volume)
        assert client.count("copies") == 0

    revoked = fleet.new_client(expected["keys"]["revoked"])
    revoked.start(options=["-o", "timeout=1"])
    revoked.wait_health("refused the key")


def use_stored_prefixes(node, server):
    state = server.get("app/state")
    assert state.values == {"app/state": b"a key and a prefix"} and state.json[0]["Flags"] == 9
    assert server.get("app/state?keys").json == ["app/state", "app/state/", "app/state/beneath"]
    assert server.put(f"app/state?cas={state.consul_index}", b"changed").json is True
    assert server.get("app/state").json[0]["CreateIndex"] == state.json[0]["CreateIndex"]
    assert server.delete("app/state/?recurse").json and node.read("app/state") == "changed"
    assert server.delete("app/implicit/a/key").json and "implicit" not in os.listdir(node.path("app"))


def use_stored_sessions(server, sessions):
    lasting, renewed, deleting = (sessions[name]["ID"] for name in ("lasting", "renewed", "deleting"))
    holders = {"held": lasting, "prefix": lasting, "late": lasting, "delayed": renewed, "ephemeral": deleting}
    new = server.new_session()

    def acquire(key):
        return server.put(f"app/locks/{key}?acquire={new}").json

    for key, holder in holders.items():
        assert acquire(key) is False and server.holder(f"app/locks/{key}") == holder
    assert server.session(f"renew/{renewed}").json == [sessions["renewed"]]
    assert [s["ID"] for s in server.session("list", APP_WRITER).json] == [deleting]
    assert server.put(f"app/locks/held?release={lasting}").json is True and acquire("held") is True
    for session in lasting, renewed, deleting:
        assert server.session(f"destroy/{session}").json is True
    assert server.holder("app/locks/held") == new and server.holder("app/locks/delayed") is None
    assert server.get("app/locks/ephemeral").status == 404
    for key in "freed", "prefix", "late":
        assert acquire(key) is True and server.get(f"app/locks/{key}").json[0]["LockIndex"] == 2
    until("the end of the session that was due", lambda: server.holder("abandoned") is None)
    assert [session["ID"] for session in server.session("list").json] == [new]


@pytest.mark.parametrize("commit", since(V0_4))
def test_consul_keys_sessions_and_locks_go_on(cluster, commit):
    node = cluster.add("node1")
    node.data, expected = unpack(commit, cluster.top)
    node.start(options=["-o", f"timeout={PATIENCE_S}"])
    node.wait_level()
    assert os.getxattr(node.path("abandoned"), "user.consul.session")
    with Server(cluster.top, node.mount) as server:
        assert describe_consul(server) == expected["consul"]
        use_stored_prefixes(node, server)
        use_stored_sessions(server, expected["consul"]["sessions"])
