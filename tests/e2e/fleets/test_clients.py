# SPDX-License-Identifier: MIT
"""A client of a healthy cluster: what it shows, what it refuses, and its data directory."""
import errno
import fcntl
import glob
import os
import random
import re
import shutil
import subprocess

import pytest

from buffering import paused
from clients import Client, random_command, tree
from cluster import KEYED, PATIENCE_S, RAFTFS, free_port
from commands import CTL, ctl_json, fails, fails_with
from corruption import flip
from inotify import Watcher
from key_files import new_key, put_keys, set_keys
from restarts import restart
from waiting import eventually

LINEARIZABLE = ["-o", "consistency=linearizable"]


def files_of(directory):
    found = {}
    for path in glob.glob(f"{directory}/**", recursive=True):
        if os.path.isfile(path):
            with open(path, "rb") as f:
                found[path] = f.read()
    return found


def test_it_mounts_the_volume_read_only(shared):
    (member,) = shared.nodes
    key = shared.volume("web")
    r = member.shell("set -e; cd web; mkdir -p a/b; echo one >a/b/key; ln a/b/key again; ln -s a/b link\n"
                     "mkfifo pipe; head -c 3000000 /dev/urandom >large; setfattr -n user.x -v y again")
    assert r.returncode == 0, r
    client = shared.new_client(key)
    client.start()
    assert tree(client.mount) == tree(member.path("web"))
    status = client.status()
    assert (status["id"], status["state"], status["credential"]) == ("web", "client", "ro")
    assert (status["health"], status["consistency"], status["leader"]) == ("ok", "local", member.name)
    assert status["cluster"] == member.status()["cluster"] and int(status["age_ms"]) >= 0
    assert status["connected"] == f"{member.name} {member.client_address}"
    assert os.getxattr(client.path("again"), "user.raftfs.changed").endswith(member.name.encode())
    df, on_member = os.statvfs(client.mount), os.statvfs(member.path("web"))
    assert (df.f_blocks, df.f_bavail, df.f_favail) == (on_member.f_blocks, on_member.f_bfree, 100000 - 7)
    assert ctl_json(client.mount, "status")["health"] == "ok" and client.metric("healthy") == 1
    assert os.listdir(client.path(".raft/members")) == [member.name]
    assert os.listdir(client.path(".raft/snapshots")) == []

    fails_with(errno.EROFS, client.write, "again", "two")
    fails_with(errno.EROFS, os.mkdir, client.path("new"))
    fails_with(errno.EROFS, client.write, ".leader", member.name)
    with open(client.path("again")) as f:
        fails_with(errno.ENOLCK, fcntl.flock, f, fcntl.LOCK_EX)
    fails([CTL, "-m", client.mount, "lock", "again", "--", "true"], 1, "needs an rw credential")

    line = rf"web 127\.0\.0\.1:\d+ member={member.name} lag=0 version={re.escape(status['version'])}\n"
    eventually("its line", lambda: re.fullmatch(line, member.read(".raft/connections")))
    (row,) = (row for row in ctl_json(member.mount, "client", "list") if row["name"] == "web")
    assert [(c["lag"], c["version"]) for c in row["connections"]] == [(0, status["version"])]
    assert f"  connected from {row['connections'][0]['address']} member=" in shared.ctl("client", "list")
    assert os.stat(member.path(".raft/connections")).st_mode & 0o77 == 0
    client.stop()
    eventually("its end", lambda: member.read(".raft/connections") == "")


@pytest.mark.long
def test_after_a_random_workload_its_tree_equals_the_volume(shared):
    (member,) = shared.nodes
    key = shared.volume("random")
    local, current = shared.client(key), shared.client(key, options=LINEARIZABLE)
    rng = random.Random(36)
    for _ in range(8):
        member.shell("cd random; rm d e d/e; mkdir -p d/e e\n"
                     + "\n".join(random_command(rng, "../.raft/txn", "random/") for _ in range(25)))
        expected = tree(member.path("random"))
        assert tree(current.mount) == expected
        index = current.status()["applied_index"]
        local.wait("the same index", lambda s: int(s["applied_index"]) >= int(index))
        local.wait_tree(expected)
    assert len(expected) > 5
    for client in local, current:
        assert client.count("copies") == 1 and client.count("records") > 50


def test_changes_raise_events(shared):
    """The command has a file of its own: one that is opened before its event gives no IN_CREATE."""
    (member,) = shared.nodes
    client = shared.client(shared.volume("watched"))
    command = f"cat {client.mount}/followed; echo ."
    watch = subprocess.Popen([CTL, "-m", client.mount, "watch", "followed", "--exec", command],
                             stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True)
    try:
        assert watch.stdout.readline() == ".\n"
        with Watcher(client.mount) as watcher, open(client.path(".raft/events")) as events:
            member.write("outside", "x")
            member.write("watched/key", "one\n")
            assert events.readline().split()[1:] == ["create", member.name, "/key"]
            watcher.wait(("create", "key"), ("close_write", "key"))
            member.write("watched/followed", "two\n")
            assert watch.stdout.readline() == "two\n"
            member.shell("cd watched; mkdir sub; mv key other; rm other")
            watcher.wait(("create dir", "sub"), ("moved_from", "key"), ("moved_to", "other"),
                         ("delete", "other"))
    finally:
        watch.kill()
        watch.communicate()


def test_an_open_file_outlives_its_name_and_a_restart_in_place(shared):
    (member,) = shared.nodes
    key = shared.volume("kept")
    member.write("kept/key", "old")
    client = shared.client(key, options=LINEARIZABLE)
    with open(client.path("key")) as f:
        os.unlink(member.path("kept/key"))
        assert os.listdir(client.mount) == []
        r = subprocess.run([CTL, "-m", client.mount, "restart"], capture_output=True, timeout=PATIENCE_S)
        assert r.returncode == 0, r
        assert f.read() == "old"
    client.wait_healthy()
    assert client.count("copies") == 0
    restart(member)
    member.write("kept/key", "new")
    client.wait_value("key", "new")


def test_revocation_ends_the_feed(shared):
    (member,) = shared.nodes
    key = shared.volume("revoked")
    member.write("revoked/key", "before")
    local = shared.client(key)
    current = shared.client(key, options=["-o", "consistency=linearizable,timeout=2"])
    shared.ctl("client", "remove", "revoked")
    key = shared.credential("revoked", "revoked")  # the same name does not help the old key
    member.write("revoked/key", "after")
    for client in local, current:
        client.wait_health("was revoked")
        client.hear("was revoked")
        assert client.read(".raft/local/key") == "before" and client.metric("healthy") == 0
    assert local.read("key") == "before"
    fails_with(errno.ETIMEDOUT, current.read, "key")

    set_keys(local, key)
    local.wait_value("key", "after")
    local.wait_healthy()


def test_a_wrong_key_or_port_is_named(shared):
    (member,) = shared.nodes
    key = shared.volume("wrong")
    cases = [(new_key(), member.client_address, "has refused the key"),
             (shared.key, member.client_address, "has refused the key"),
             (key, member.address, "not a member's -client-addr"),
             (shared.key, member.address, "the members' port"),
             (key, f"127.0.0.1:{free_port()}", "Connection refused")]
    for k, (its_key, address, _) in enumerate(cases):
        shared.clients.append(Client(shared.top, f"wrong{k}", its_key, [address]))
        shared.clients[-1].spawn(options=["-o", "timeout=0.5"])
    for client, (_, _, cause) in zip(shared.clients[-len(cases):], cases):
        client.hear("serves")
        client.hear(cause)
        assert "Reads fail" in client.wait_health(cause) and client.status()["age_ms"] == "-1"
        for path in "", ".raft/local":  # it has no tree, not an empty one
            fails_with(errno.ETIMEDOUT, os.listdir, client.path(path))
            fails_with(errno.ETIMEDOUT, os.stat, client.path(f"{path}/key"))
    assert member.status()["quorum"] == "yes 1/1"


def test_a_later_key_in_the_file_is_tried(shared):
    shared.client(f"{new_key()}\n{shared.volume('rotated')}")


def test_bad_options(shared, top):
    (member,) = shared.nodes
    client = Client(top, "bad", "none", [member.client_address])
    connect, rest = [RAFTFS, "-connect", member.client_address], ["-data", client.data, client.mount]
    fails([*connect, *rest], 2, "-connect needs -key")
    fails([*connect, "-f", *client.key_options, *rest], 1, "a client needs a key")
    fails([RAFTFS, "-connect", "host", *client.key_options, *rest], 2, "-connect 'host': give HOST:PORT")
    for option in "-join a:1", "-addr a:1", "-client-addr a:1", "-nomount", "-o keep=1d":
        fails([*connect, *client.key_options, *option.split(), *rest], 2, "is for members")
    serve = [RAFTFS, "-f", "-addr", f"127.0.0.1:{free_port()}", "-client-addr"]
    fails([*serve, serve[3], *client.key_options, *rest], 2, "another port")
    fails([*serve, member.client_address, *put_keys(client, new_key()), *rest], 1,
          "cannot listen for clients")


def test_the_directories_of_members_and_clients_are_not_confused(shared, top):
    (member,) = shared.nodes
    client = shared.client(shared.volume("confused"))
    fails(client.start_argv[:-1] + [top], 1, "in use by another raftfs")
    client.stop()
    fails([RAFTFS, "-f", "-addr", f"127.0.0.1:{free_port()}", *KEYED, "-data", client.data, client.mount], 1,
          "no identity")

    shutil.rmtree(client.data)
    os.mkdir(client.data)
    for name in "store.db", "identity":
        shutil.copy(f"{member.data}/{name}", client.data)
        before = files_of(client.data)
        fails(client.start_argv, 1, f"has a member's {name}", "left untouched")
        assert files_of(client.data) == before


@pytest.mark.long
def test_the_data_directory_is_only_a_cache(shared):
    (member,) = shared.nodes
    key = shared.volume("cached")
    value = "".join(f"line {k}\n" for k in range(30000))
    member.write("cached/key", value)
    client = shared.client(key)
    store = f"{client.data}/store.db"

    def flip_content():
        with open(store, "rb") as f:
            flip(store, f.read().index(b"line 20000"))

    for spoil in [lambda: None, flip_content, lambda: flip(store, 20), lambda: os.truncate(store, 0),
                  lambda: os.truncate(store, 9000), lambda: os.unlink(store),
                  lambda: flip(f"{client.data}/client", 9), lambda: os.unlink(f"{client.data}/client"),
                  lambda: shutil.rmtree(client.data)]:
        client.stop()
        spoil()
        client.restart()
        client.wait_value("key", value)
        client.wait_healthy()

    with paused(client):  # or it may create files there meanwhile
        shutil.rmtree(client.data)
    client.hear("restarted in place")
    client.wait_value("key", value)

    other = shared.volume("other")
    member.write("other/name", "other")
    member.write("cached/newer", "than the other volume")
    client.wait_value("newer", "than the other volume")
    set_keys(client, other)
    client.hear("a replica of another volume")
    eventually("the other tree", lambda: os.listdir(client.mount) == ["name"])
