# SPDX-License-Identifier: MIT
"""Clients with rw credentials: changes, transactions, locks and ephemeral files."""
import contextlib
import errno
import fcntl
import os
import random
import struct
import subprocess

import pytest

from clients import random_command, tree
from cluster import PATIENCE_S
from commands import CTL, fails_with
from inotify import Watcher
from key_files import set_keys
from locking import COUNT, finish, holder, opened, python
from transactions import attempt
from waiting import eventually


def two_writers(fleet, volume, members=(None, None)):
    fleet.ctl("volume", "create", volume)
    return [fleet.client(fleet.credential(f"{volume}-{k}", volume, "rw"), member and [member])
            for k, member in enumerate(members)]


def is_free(path):
    with opened(path) as fd:
        try:
            fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
            return True
        except BlockingIOError:
            return False


def test_changes_reach_members_and_other_clients(shared):
    (member,) = shared.nodes
    one, two = two_writers(shared, "random")
    assert (one.status()["credential"], one.status()["consistency"]) == ("rw", "linearizable")
    with Watcher(two.mount) as watcher, open(member.path(".raft/events")) as events:
        one.write("key", "value")
        assert events.readline().split()[1::2] == ["create", "/random/key"]
        watcher.wait(("create", "key"), ("close_write", "key"))
    assert os.getxattr(one.path("key"), "user.raftfs.changed").endswith(b" random-0")
    large = random.Random(1).randbytes(5000000)
    with open(one.path("large"), "wb") as f:
        f.write(large)
    with open(two.path("large"), "rb") as f:
        assert f.read() == large
    rng = random.Random(4)
    for k in range(6):
        (one, two)[k % 2].shell("\n".join(random_command(rng, ".raft/txn", "") for _ in range(20)))
        assert tree(one.mount) == tree(two.mount) == tree(member.path("random"))
    assert one.count("copies") == two.count("copies") == 1


def test_transactions_and_refusals(shared):
    (member,) = shared.nodes
    one, two = two_writers(shared, "txn")
    one.write("large", "x" * 500000)
    with opened(one.path(".raft/txn"), os.O_RDWR) as fd:
        os.write(fd, b"if a absent\nput a 1\nget large\ncommit\n")
        assert os.read(fd, 1000000).endswith(b" " + b"x" * 500000 + b"\n")
    assert member.read("txn/a") == "1"
    assert attempt(two.mount, "if a absent", "put a 2").error == "ECANCELED"
    fails_with(errno.EPERM, one.write, ".leader", member.name)
    fails_with(errno.EPERM, one.write, ".raft/snapshot", "now")
    fails_with(errno.EPERM, os.symlink, "/etc/shadow", one.path("link"))
    shared.ctl("volume", "set", "txn", "--quota", "1M")
    fails_with(errno.EDQUOT, one.write, "more", "x" * 600000)


@pytest.mark.parametrize("call", [os.symlink, os.rename, os.link])
def test_the_log_says_how_to_allow_a_refused_link(shared, call):
    (member,) = shared.nodes
    volume = call.__name__
    (client,) = two_writers(shared, volume, [None])
    os.symlink("../tool/cli.js", member.path(f"{volume}/old"))
    source = "../tool/cli.js" if call is os.symlink else client.path("old")
    options = {"follow_symlinks": False} if call is os.link else {}
    fails_with(errno.EPERM, lambda: call(source, client.path("new"), **options))
    client.hear("raftfsctl volume set VOLUME --symlinks any")
    shared.ctl("volume", "set", volume, "--symlinks", "any")
    call(source, client.path("new"), **options)


def test_the_tag_of_the_root_guards_a_change(shared):
    (client,) = two_writers(shared, "tag", [None])
    read = attempt(client.mount, "stat /").text.split()[-1]
    changed = attempt(client.mount, f"if / tag {read}", "put a 1", "stat /")
    assert changed.error is None
    assert changed.text.split()[-1] == attempt(client.mount, "stat /").text.split()[-1]
    assert attempt(client.mount, f"if / tag {read}", "put b 1").error == "ECANCELED"


def test_a_reading_transaction_does_not_wait_for_a_rewrite_of_its_own_process(shared):
    """A wait would end the rewrite by time."""
    (client,) = two_writers(shared, "own", [None])
    for _ in range(10):
        r = client.shell("exec 3> k 5<> .raft/txn; printf a >&3; printf 'get k\\ncommit' >&5\n"
                         "exec 3>&-; cut -d' ' -f4 <&5")
        assert r.stdout.split() == ["a"], r
    assert client.metric("rewrite_timeouts_total") == 0


def test_locks_exclude_and_survive_a_restart_in_place(shared):
    (member,) = shared.nodes
    one, two = two_writers(shared, "locks")
    paths = [one.path("count"), two.path("count"), member.path("locks/count")]
    one.write("count", "0\n")
    for how in "flock", "lockf":
        for counter in [python(COUNT, path, how, 15) for path in paths]:
            finish(counter)
    assert two.read("count") == "90\n"
    with holder(one.path("count"), "lockf"), opened(two.path("count")) as fd:
        asked = struct.pack("hhqqi", fcntl.F_WRLCK, os.SEEK_SET, 0, 0, 0)
        assert struct.unpack("hhqqi", fcntl.fcntl(fd, fcntl.F_GETLK, asked))[0] == fcntl.F_WRLCK
    with opened(one.path("count")) as fd:
        fcntl.flock(fd, fcntl.LOCK_EX)
        subprocess.run([CTL, "-m", one.mount, "restart"], check=True, capture_output=True, timeout=PATIENCE_S)
        os.pwrite(fd, b"91\n", 0)
        assert not is_free(paths[1]) and two.read("count") == "91\n"
    eventually("the release", lambda: is_free(paths[1]))


def test_a_second_machine_displaces_the_first(shared):
    key = shared.volume("displaced", "rw")
    first = shared.client(key)
    first.write("key", "first")
    second = shared.client(key)
    first.wait_health("read-only: another client has started with the credential displaced")
    fails_with(errno.EROFS, first.write, "key", "lost")
    assert "no member takes changes from this client" in attempt(first.mount, "put key lost").text
    second.write("key", "second")
    assert first.read("key") == "second"

    set_keys(first, shared.credential("displaced-2", "displaced", "rw"))
    first.wait("the new credential", lambda s: (s["id"], s["health"]) == ("displaced-2", "ok"))
    first.write("key", "again")
    assert second.read("key") == "again"


def test_appends_happen_once_while_members_die(fleet):
    """A majority remains, so each one succeeds."""
    patient = ["-o", f"timeout={PATIENCE_S}"]
    fleet.start(3, patient)
    client = fleet.client(fleet.volume("v", "rw"), options=patient)
    lines = []

    def append(fd, count):
        for _ in range(count):
            lines.append(f"{len(lines)}\n")
            os.write(fd, lines[-1].encode())

    with opened(client.path("log"), os.O_WRONLY | os.O_APPEND | os.O_CREAT) as fd:
        for victim, fail, recover in [(lambda: fleet.member_of(client), "pause", "resume"),
                                      (fleet.leader, "kill", "restart"),
                                      (lambda: fleet.member_of(client), "kill", "restart")]:
            append(fd, 10)
            member = victim()
            getattr(member, fail)()
            append(fd, 10)
            getattr(member, recover)()
            fleet.wait_whole()
    assert client.read("log") == "".join(lines)


def test_leases_last_while_a_client_lives_and_fence_it_afterwards(fleet):
    fleet.start(3)
    leader = fleet.leader()
    follower = fleet.others(leader)[0]
    fleet.ctl("volume", "create", "v")
    leader.shell("mkdir v/services; setfattr -n user.raftfs.lease v/services; touch v/paused v/alive")
    alive, paused, revoked = (fleet.client(fleet.credential(name, "v", "rw"), [follower])
                              for name in ("alive", "paused", "revoked"))
    with contextlib.ExitStack() as stack:
        for name, client in ("alive", alive), ("paused", paused), ("revoked", revoked):
            client.write(f"services/{name}", "up")
        kept = stack.enter_context(opened(alive.path("alive")))
        lost = stack.enter_context(opened(paused.path("paused")))
        for fd in kept, lost:
            fcntl.flock(fd, fcntl.LOCK_EX)
        fleet.ctl("client", "remove", "revoked")
        paused.pause()  # no fork from here on: the child would wait to close `lost`
        stack.callback(paused.resume)
        with opened(leader.path("v/paused")) as fd:
            fcntl.flock(fd, fcntl.LOCK_EX)
        eventually("the end of two leases", lambda: os.listdir(leader.path("v/services")) == ["alive"])
        os.write(kept, b"still held")
        paused.resume()
        fails_with(errno.EIO, os.write, lost, b"too late")
        with contextlib.suppress(OSError):  # its close reports the loss again
            stack.close()
    assert leader.read("v/paused") == "" and leader.read("v/alive") == "still held"
