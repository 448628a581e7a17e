# SPDX-License-Identifier: MIT
"""Consul's sessions and locks."""
import concurrent.futures
import contextlib
import json
import os
import pathlib
import select
import shutil
import subprocess
import threading
import time
from typing import Any

import consul
import pytest

from clients import Fleet
from cluster import PATIENCE_S, Cluster, Node, run
from commands import CTL, ctl, ctl_ok
from fleets import volumes
from transactions import commit, revision
from web import APP_TOKEN, APP_WRITER, HTTP, TOKEN, Server, operation, receive, send, until

NOBODY = 65534
UNKNOWN = "01234567-0123-0123-0123-0123456789ab"


def refused(reply: Any, status: int, cause: str) -> None:
    assert reply.status == status and cause in reply.text, reply


def make_due(node: Node, session: str) -> None:
    """What the expiry of its TTL does, at a moment that the test chooses."""
    os.unlink(node.path(f".#sessions/{session}/alive"))


def succeeded(request: Any) -> Any:
    return until("a success", request, lambda reply: reply.status == 200)


def test_locks_as_python_consul_uses_them(node: Node, server: Any, monkeypatch: Any) -> None:
    monkeypatch.setenv("no_proxy", "*")
    agent = consul.Consul(port=server.port, token=TOKEN)
    agent.http.session.headers["X-Consul-Token"] = TOKEN  # it sends none with its calls on sessions
    first = agent.session.create(name="first", ttl=3600, lock_delay=60)
    second = agent.session.create(behavior="delete", lock_delay=0)
    info = agent.session.info(first)[1]
    assert [info[field] for field in ("ID", "Name", "Node", "TTL", "LockDelay", "Behavior")] == [
        first, "first", node.name, "3600s", 60 * 10**9, "release"]
    assert agent.session.renew(first) == info and agent.session.node("other")[1] == []
    assert [session["ID"] for session in agent.session.node(node.name)[1]] == sorted([first, second])

    def state(key: str) -> tuple[Any, ...]:
        entry = agent.kv.get(key)[1]
        return entry["Value"], entry.get("Session"), entry["LockIndex"], entry["Flags"]

    assert agent.kv.put("a/lock", "1", acquire=first) and agent.kv.put("a/lock", "2", acquire=first)
    assert not agent.kv.put("a/lock", "3", acquire=second) and not agent.kv.put("a/lock", "3", release=second)
    assert state("a/lock") == (b"2", first, 1, 0)
    assert agent.kv.put("a/lock", "4", release=first) and state("a/lock") == (b"4", None, 1, 0)
    assert agent.kv.put("a/lock", "5", acquire=first, flags=9) and agent.kv.put("b/key", "", acquire=second)
    assert agent.kv.put("a/lock/beneath", "") and state("a/lock") == (b"5", first, 2, 9)
    held = agent.kv.get("a/lock")[1]

    assert agent.session.destroy(first) and agent.session.destroy(first)
    freed = agent.kv.get("a/lock")[1]
    assert state("a/lock") == (b"5", None, 2, 9) and freed["ModifyIndex"] > held["ModifyIndex"]
    assert freed["CreateIndex"] == held["CreateIndex"] and agent.session.info(first)[1] is None
    assert not agent.kv.put("a/lock", "", acquire=second)  # the lock delay
    refused(server.put(f"other?acquire={first}"), 500, "invalid session")
    refused(server.session(f"renew/{first}"), 404, "not found")

    assert agent.kv.get("", keys=True, separator="/")[1] == ["a/", "b/"]
    assert agent.kv.delete("a", recurse=True) and agent.session.destroy(second)
    assert os.listdir(node.mount) == [".#sessions"]
    third = agent.session.create()
    assert agent.kv.put(".#s2", "") and agent.kv.delete("", recurse=True)
    assert agent.kv.get("", keys=True)[1] == [] and agent.session.renew(third)["ID"] == third


@pytest.mark.long
def test_the_verbs_of_a_transaction(server: Any) -> None:
    one, other = server.new_session(), server.new_session()
    done = server.txn(operation("lock", "k", b"v", Session=one), operation("check-session", "k", Session=one),
                      operation("unlock", "k", Session=one), operation("lock", "k", Session=other))
    assert [(r["KV"].get("Session"), r["KV"]["LockIndex"]) for r in done.json["Results"]] == [
        (one, 1), (one, 1), (None, 1), (other, 2)]
    failed = server.txn(operation("set", "new"), operation("check-session", "k", Session=one),
                        operation("lock", "k", Session=one), operation("unlock", "k", Session=one),
                        operation("check-session", "z", Session=one), operation("lock", "z"),
                        operation("lock", "z", Session="../k"))
    assert [error["What"] for error in failed.json["Errors"]] == [
        f'failed session check for key "k", current session "{other}" != "{one}"',
        'failed to lock key "k", lock is already held',
        'failed to unlock key "k", lock isn\'t held, or is held by another session',
        'failed to check session, key "z" doesn\'t exist', "missing session", 'invalid session "../k"']
    assert server.txn(operation("lock", "k", Session=one), operation("delete", "k"),
                      operation("check-not-exists", "k")).status == 409
    assert server.put("k", b"advisory").json and server.holder("k") == other
    assert server.txn(operation("check-session", "k", Session=other), operation("set", "new")).status == 200
    sessions = [server.new_session() for _ in range(8)]
    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        won = list(pool.map(lambda session: server.put(f"race?acquire={session}").json, sessions))
    assert won.count(True) == 1 and server.holder("race") == sessions[won.index(True)]


@pytest.mark.long
@pytest.mark.parametrize("verb", ["lock", "unlock", "check-session"])
def test_a_set_before_it_does_not_blind_a_verb_to_a_new_holder(node: Node, server: Any, verb: str) -> None:
    """The rewrite of `gate` holds the transaction up between its lookup and its commit."""
    slow, rival = server.new_session(), server.new_session()
    assert server.put("gate", b"old").json and server.put(f"k?acquire={slow}").json
    assert verb != "lock" or server.put(f"k?release={slow}").json
    with concurrent.futures.ThreadPoolExecutor() as pool:
        with open(node.path("gate"), "wb", buffering=0) as gate:
            gate.write(b"x")
            late = pool.submit(server.txn, operation("set", "gate"), operation("set", "k", b"slow"),
                               operation(verb, "k", b"slow", Session=slow))
            for _ in range(20):
                assert server.get("k").status == 200 and gate.write(b"x")
            assert verb == "lock" or server.put(f"k?release={slow}").status == 200
            won = server.put(f"k?acquire={rival}", b"rival").json
        assert late.result().status in (200, 409)
    assert (server.holder("k"), server.get("k?raw").text) == ((rival, "rival") if won else (slow, "slow"))


@pytest.mark.long
def test_every_new_lock_cancels_an_end_that_has_not_seen_it(node: Node, server: Any) -> None:
    """An end is conditional on the tag of the session's directory, which follows its ctime."""
    session = server.new_session()
    assert server.put(f"a/lock?acquire={session}").json and server.delete("a?recurse").json

    def entry() -> str:
        return subprocess.check_output([CTL, "-m", node.mount, "txn"], text=True,
                                       input=f"stat .#sessions/{session}\ncommit\n").splitlines()[-1]

    before = entry()
    assert server.put(f"a/lock?acquire={session}").json and entry() != before


@pytest.mark.long
def test_a_key_that_cannot_be_freed_keeps_no_other(node: Node, serve: Any, top: str) -> None:
    os.chmod(top, 0o755)
    os.chown(node.mount, NOBODY, NOBODY)
    server = serve(node.mount, program=shutil.copy(HTTP, top), user=NOBODY, group=NOBODY, extra_groups=[])
    session, keys = server.new_session(), [f"k{i}" for i in range(10)]
    assert server.txn(*(operation("lock", key, Session=session) for key in keys)).status == 200
    commit(node.mount, *(f"chown {key} 0" for key in keys[::2]))
    refused(server.session(f"destroy/{session}"), 403, "Permission denied")
    assert [server.holder(key) for key in keys] == [session, None] * 5
    refused(server.session(f"renew/{session}"), 404, "not found")
    commit(node.mount, *(f"chown {key} {NOBODY}" for key in keys[::2]))
    assert [server.holder(key) for key in keys] == [None] * 10
    assert os.listdir(node.path(".#sessions")) == ["identity"]


@pytest.mark.long
def test_bad_settings_are_refused(node: Node, server: Any) -> None:
    for fields, status, cause in [
            ({"TTL": "15"}, 500, "such as 15s"), ({"TTL": "25h"}, 500, "Invalid Session TTL"),
            ({"TTL": "1ms"}, 500, "Invalid Session TTL"), ({"TTL": 15}, 400, "string"),
            ({"TLL": "15s"}, 400, "unknown field"), ({"Behavior": "keep"}, 500, "Invalid Behavior"),
            ({"Behavior": "keep", "LockDelay": "soon"}, 400, "LockDelay"),
            ({"LockDelay": -1}, 400, "LockDelay"), ({"Checks": ["web"], "TTL": "15s"}, 400, "health checks"),
            ({"NodeChecks": ["web"]}, 400, "health checks"), ({"Name": "n" * 5000}, 413, "too large")]:
        refused(server.session("create", body=json.dumps(fields)), status, cause)
    for body in "[]", "{":
        refused(server.session("create", body=body), 400, "decode failed")
    for action in "renew", "destroy", "info", "node":
        refused(server.session(f"{action}/"), 400, "Missing")
    refused(server.put(f"k?acquire={UNKNOWN}&cas=0"), 400, "Conflicting")
    assert server.session("info/..").json == server.session("list").json == os.listdir(node.mount) == []
    patroni = {"name": "a\ncommit", "ttl": "10.0s", "lockdelay": "0.001s", "checks": [], "behavior": "delete"}
    session = server.session("create", body=json.dumps(patroni)).json["ID"]
    assert server.session(f"info/{session}").json[0]["Name"] == "a\ncommit"
    assert server.session(f"info/{server.new_session(LockDelay=2.0)}").json[0]["LockDelay"] == 2 * 10**9
    assert server.session("create").status == 200
    assert server.ask("/v1/agent/self").json["Member"]["Addr"] == node.address.rpartition(":")[0]
    assert run(HTTP, "-m", node.mount, "-sessions", "/elsewhere", check=False).returncode == 2


@pytest.mark.long
def test_a_blocked_query_sees_a_session_expire_and_then_the_server_is_idle(node: Node, serve: Any) -> None:
    first, second = serve(node.mount), serve(node.mount)
    session = first.new_session(TTL="1h", LockDelay="1s")
    assert first.put(f"lock?acquire={session}").json
    listing = second.session("list")
    first.stop()
    with concurrent.futures.ThreadPoolExecutor() as pool:
        waiting = pool.submit(second.get, f"lock?index={second.get('lock').consul_index}")
        second.wait_blocked(1)
        commit(node.mount, f"setxattr .#sessions/{session}/alive user.raftfs.ttl 1s")
        assert "Session" not in waiting.result().json[0]
    assert second.session(f"list?index={listing.consul_index}").json == []
    successor = second.new_session()
    until("the end of the lock delay", lambda: second.put(f"lock?acquire={successor}").json)
    until("the sweeper's exit", lambda: not second.threads()["sweeper"])

    started = time.monotonic()
    brief = second.new_session(TTL="1s")
    until("its end", lambda: second.session(f"info/{brief}").json == [])
    assert time.monotonic() - started >= 2


@pytest.mark.long
def test_keys_without_sessions_cost_nothing_more(node: Node, server: Any) -> None:
    assert server.put("key").json
    server.wait_status("a sample", lambda status: status["state"] == "leader")
    until("the end of the first sweep", lambda: not server.threads()["sweeper"])
    before = int(node.status()["commit_index"])
    assert server.put("key").json and server.get("?recurse").values and server.delete("key").json
    assert int(node.status()["commit_index"]) == before + 2
    assert not server.threads()["sweeper"] and os.listdir(node.mount) == []


@pytest.mark.long
def test_a_session_belongs_to_its_tokens_prefix(server: Any) -> None:
    wide, narrow = server.new_session(), server.new_session(APP_WRITER)
    assert server.put(f"app/lock?acquire={wide}").json
    for reply in [server.session(f"destroy/{wide}", APP_WRITER), server.session(f"renew/{wide}", APP_WRITER),
                  server.put(f"app/lock?release={wide}", token=APP_WRITER),
                  server.put(f"app/other?acquire={wide}", token=APP_WRITER),
                  server.put(f"other?acquire={narrow}", token=APP_WRITER)]:
        refused(reply, 403, "outside")
    for action in "create", f"renew/{narrow}", f"destroy/{narrow}":
        refused(server.session(action, APP_TOKEN), 403, "read-only")
    refused(server.session("list", None), 403, "token")
    assert [session["ID"] for session in server.session("list", APP_TOKEN).json] == [narrow]
    assert server.session(f"info/{wide}", APP_TOKEN).json == [] and server.holder("app/lock") == wide
    assert server.session(f"destroy/{narrow}").json and len(server.session("list").json) == 1


@pytest.mark.long
def test_copies_hold_nothing_and_other_directories_sessions_hold(node: Node, serve: Any) -> None:
    server, apart = serve(node.mount), serve(node.mount, options=("-sessions", node.path("a/b/sessions")))
    session, foreign = server.new_session(Behavior="delete"), apart.new_session()
    assert server.put(f"lock?acquire={session}").json and apart.put(f"lock?acquire={foreign}").json is False
    apart.hear("the key lock is locked by a session of another directory")
    run("cp", "-a", node.path("lock"), node.path("copy"))
    assert server.holder("copy") is None and server.put(f"copy?release={session}").json is False
    assert server.put(f"copy?acquire={server.new_session()}").json
    make_due(node, session)
    assert server.get("lock").status == 404 and server.holder("copy")
    assert apart.put("a/b/key").json and apart.put("a/c").json and apart.delete("a?recurse").json
    assert apart.get("?keys").json == ["copy"] and apart.session(f"renew/{foreign}").status == 200


@pytest.mark.long
@pytest.mark.parametrize("directory", ["app/state", "app/state/.#sessions"])
def test_sync_and_undo_neither_destroy_nor_revive(node: Node, serve: Any, top: str, directory: str) -> None:
    server = serve(node.mount, options=("-sessions", directory))

    def command(*args: str) -> str:
        return subprocess.run([CTL, "-m", node.mount, *args, "--yes"], check=True, capture_output=True,
                              text=True, timeout=PATIENCE_S).stderr

    old = server.new_session(TTL="1h", Behavior="delete")
    for key in "app/leader", "app/gone":
        assert server.put(f"{key}?acquire={old}", b"old").json
    assert server.put("app/plain", b"then").json
    then = node.status()["commit_index"]
    assert server.session(f"destroy/{old}").json
    new = server.new_session(TTL="1h")
    for key in "app/leader", "app/jobs/lock":
        assert server.put(f"{key}?acquire={new}", b"new").json
    os.mkdir(f"{top}/src")
    for name in "leader", "plain":
        pathlib.Path(top, "src", name).write_text("synced")
    for plain, args in (b"synced", ("sync", f"{top}/src", "/app")), (b"then", ("undo", "/app", "--to", then)):
        said = command(*args, "--delete")
        assert [session["ID"] for session in server.session("list").json] == [new]
        assert server.get("?recurse").values == {"app/jobs/lock": b"new", "app/leader": b"new",
                                                 "app/plain": plain}
        assert server.holder("app/leader") == server.holder("app/jobs/lock") == new
        assert "locked by a Consul session" in said and "not restored" not in said
    assert serve(node.mount).get("app/state?keys").status == 404
    shutil.rmtree(node.path("app"))
    command("undo", "/app", "--to", then)
    assert server.session("list").json == [] and server.get("?keys").json == ["app/plain"]
    command("undo", "/app/gone", "--to", then)
    assert server.get("app/gone?raw").text == "old" and server.holder("app/gone") is None


@pytest.mark.long
def test_nothing_inherits_an_expiry(node: Node, server: Any) -> None:
    commit(node.mount, "setxattr / user.raftfs.ttl 1h", "setxattr / user.raftfs.lease ")
    session = server.new_session()
    assert server.put(f"app/lock?acquire={session}").json
    files = [f"{top}/{name}" for top, _, names in os.walk(node.path(".#sessions")) for name in names]
    assert len(files) == 4
    for path in *files, node.path("app/lock"):
        assert not {"user.raftfs.ttl", "user.raftfs.lease"} & set(os.listxattr(path)), path


@pytest.mark.long
def test_many_locks_large_values_and_an_interrupted_end(node: Node, server: Any) -> None:
    session = server.new_session(LockDelay="60s")
    for part in range(3):
        locks = (operation("lock", f"k/{part}-{i}", Session=session) for i in range(50))
        assert server.txn(*locks).status == 200
    for name in "abc":
        assert server.put(f"k/{name}?acquire={session}", b"x" * 2**19).json
    before = server.get("k?recurse").json
    os.rename(node.path(f".#sessions/{session}/info"), node.path(f".#sessions/{session}/ended"))
    until("the end", lambda: server.session(f"renew/{session}").status == 404)
    for old, new in zip(before, server.get("k?recurse").json, strict=True):
        assert "Session" not in new and new["Value"] == old["Value"]
        assert new["ModifyIndex"] > old["ModifyIndex"]


@pytest.mark.long
def test_the_number_of_sessions_is_limited(node: Node, server: Any) -> None:
    first = server.new_session()
    for part in range(3):
        others = [f".#sessions/{part}{i:07}{first[8:]}" for i in range(333)]
        commit(node.mount, *(line for path in others
                             for line in (f"mkdir {path}", f"put {path}/info x", f"put {path}/alive x")))
    refused(server.session("create"), 429, "1000 sessions")
    make_due(node, first)
    assert server.session("create").status == 200 and len(server.session("list").json) == 1000


def test_leaked_sessions_leave_room_for_other_prefixes(node: Node, server: Any) -> None:
    first = server.new_session(APP_WRITER)
    info = node.read(f".#sessions/{first}/info").strip()
    for part in range(3):
        others = [f".#sessions/{part}{i:07}{first[8:]}" for i in range(333)]
        commit(node.mount, *(line for path in others
                             for line in (f"mkdir {path}", f"put {path}/info {info}", f"put {path}/alive x")))
    assert server.put(f"db?acquire={server.new_session()}").json
    refused(server.session("create", APP_WRITER), 429, "prefix has 1000 sessions")
    assert server.session(f"destroy/{first}").json and server.new_session(APP_WRITER)


@pytest.mark.parametrize("excess, sessions", [(1, "locks"), (0, "locks"), (0, "app")])
def test_a_lock_changes_hands_in_a_full_volume(node: Node, serve: Any, excess: int, sessions: str) -> None:
    ctl_ok(node, "volume", "create", "app")
    server = serve(node.mount, options=("-sessions", node.path(sessions)))
    session = server.new_session()
    assert server.put(f"app/lock?acquire={session}&flags=7", b"holder").json
    used = volumes(node)["app"]
    ctl_ok(node, "volume", "set", "app", "--files", used["files"], "--quota", used["bytes"] - excess)
    for turn in range(2, 12):  # LockIndex gains a digit
        if turn % 3:
            assert server.session(f"destroy/{session}").json
            session = server.new_session()
        else:
            assert server.put(f"app/lock?release={session}&flags=7", b"holder").json
        assert server.holder("app/lock") is None
        assert server.put(f"app/lock?acquire={session}&flags=7", b"holder").json
        entry = server.get("app/lock").json[0]
        assert (entry["Session"], entry["LockIndex"]) == (session, turn)
    assert server.put("app/more", b"x").status == 507
    ctl_ok(node, "volume", "set", "app", "--quota", "1M")
    assert server.session(f"destroy/{session}").json
    assert "user.consul.session" not in os.listxattr(node.path("app/lock"))


@pytest.mark.long
def test_a_session_ends_in_a_volume_over_its_quota(node: Node, serve: Any, top: str) -> None:
    ctl_ok(node, "volume", "create", "app")
    server = serve(node.mount, options=("-sessions", node.path("app")))
    session, keys = server.new_session(TTL="1h", LockDelay="60s"), ("app/small", "app/large")
    for key in keys:
        assert server.put(f"{key}?acquire={session}").json
    node.write("app/large", "x" * 800000)
    before = [server.get(key).consul_index for key in keys]
    ctl_ok(node, "volume", "set", "app", "--files", "1", "--quota", "1")
    assert server.session(f"destroy/{session}").json
    for key, index in zip(keys, before):
        assert server.holder(key) is None and server.get(key).consul_index > index
        assert server.key(key).json["consul"]["index"] == str(server.get(key).consul_index)
    ctl_ok(node, "volume", "set", "app", "--files", "100", "--quota", "1M")
    source = pathlib.Path(top, "source")
    source.mkdir()
    (source / "small").write_text("new")
    ctl(node, "sync", str(source), node.path("app"))  # it skips a key that is held
    assert node.read("app/small") == "new"


def test_sessions_take_no_history(node: Node, server: Any) -> None:
    session = server.new_session(TTL="1h", LockDelay="1s")
    assert server.put(f"lock?acquire={session}").json and server.session(f"renew/{session}").status == 200
    assert server.session(f"destroy/{session}").json
    log = ctl_ok(node, "log", node.mount)
    assert "/lock" in log and ".#sessions" not in log
    diff = [CTL, "-m", node.mount, "diff", node.path(".#sessions/identity"), "--to", log.split()[0]]
    assert subprocess.run(diff, capture_output=True, timeout=PATIENCE_S).returncode == 1  # unknown, not equal


def test_a_renewal_runs_no_watcher(node: Node, server: Any) -> None:
    session = server.new_session(TTL="1h")
    commit(node.mount, "put config one")
    with subprocess.Popen([CTL, "-m", node.mount, "watch", "--exec", "cat config; echo"], cwd=node.mount,
                          stdout=subprocess.PIPE, text=True) as watcher:
        try:
            assert watcher.stdout and watcher.stdout.readline() == "one\n"
            for _ in range(20):
                assert server.session(f"renew/{session}").status == 200
            commit(node.mount, "put config two")
            assert watcher.stdout.readline() == "two\n"
        finally:
            watcher.terminate()


@pytest.mark.long
def test_the_refusal_names_the_set_up(node: Node, serve: Any, top: str) -> None:
    os.chmod(top, 0o755)
    server = serve(node.mount, program=shutil.copy(HTTP, top), user=NOBODY, group=NOBODY, extra_groups=[])
    commit(node.mount, "mkdir app", f"chown app {NOBODY}")
    reply = server.session("create")
    refused(reply, 403, "As root, run: ")
    run("sh", "-c", reply.text.partition("run: ")[2])
    session = server.new_session(TTL="1h", LockDelay="1s")
    assert server.put(f"app/lock?acquire={session}").json and server.session(f"renew/{session}").status == 200
    assert server.session(f"destroy/{session}").json and server.holder("app/lock") is None


@pytest.mark.long
@pytest.mark.parametrize("left_by", [0, 60997])
def test_the_refusal_names_another_users_id(node: Node, serve: Any, top: str, left_by: int) -> None:
    os.chmod(top, 0o755)
    program, sessions = shutil.copy(HTTP, top), node.path(".#sessions")
    run("install", "-d", "-o", str(left_by), sessions)
    serve(node.mount, program=program, user=left_by, group=NOBODY, extra_groups=[]).new_session()
    server = serve(node.mount, program=program, user=NOBODY, group=NOBODY, extra_groups=[])
    refused(server.session("create"), 403, f"belongs to user ID {left_by}")
    os.chown(sessions, NOBODY, -1)  # as the set-up on a second machine does
    reply = server.session("create")
    refused(reply, 403, f"belongs to user ID {left_by}")
    run("sh", "-c", reply.text.partition("run: ")[2])
    assert server.session(f"destroy/{server.new_session()}").json
    os.chmod(sessions, 0o555)
    reply = server.session("create")
    refused(reply, 403, "although it owns")
    assert "run: " not in reply.text


@pytest.mark.long
def test_a_client_shares_locks_with_a_member_also_in_a_full_volume(top: str) -> None:
    with contextlib.closing(Fleet(top)) as fleet, contextlib.ExitStack() as running:
        fleet.start(1, ("-o", "timeout=30"))
        member = fleet.nodes[0]
        client = fleet.client(fleet.volume("web", "rw"))
        inside, outside = servers = [Server(top, client.mount),
                                     Server(top, member.mount, ("-sessions", "web/.#sessions"))]
        for server in servers:
            server.start()
            running.callback(server.stop)
        one, other = inside.new_session(TTL="1h", LockDelay="60s"), outside.new_session()
        assert inside.put(f"a/lock?acquire={one}").json and outside.holder("web/a/lock") == one
        assert outside.put(f"web/a/lock?acquire={other}").json is False
        wide = outside.new_session(TTL="1h", Behavior="delete")
        assert outside.put(f"beyond?acquire={wide}").json and inside.put(f"near?acquire={wide}").json
        refused(inside.session(f"destroy/{wide}"), 403, "outside this server's mount")
        assert inside.get("near").status == outside.get("beyond").status == 404
        assert inside.put("b/c/key").json and inside.delete("b/c/key").json
        assert sorted(os.listdir(member.path("web"))) == [".#sessions", "a"]
        used = volumes(member)["web"]
        ctl_ok(member, "volume", "set", "web", "--files", str(used["files"]), "--quota", str(used["bytes"]))
        assert inside.session("create").status == inside.put(f"new?acquire={one}").status == 507
        assert inside.session(f"renew/{one}").status == outside.session(f"renew/{one}").status == 200
        assert outside.session(f"destroy/{one}").json is True and inside.holder("a/lock") is None
        assert inside.delete("?recurse").status == 200 and os.listdir(client.mount) == [".#sessions"]


@pytest.mark.long
def test_a_session_outlives_its_server_and_node(three: Cluster, serve: Any) -> None:
    for node in three.nodes:
        node.wait_level()
    lost = three.leader()
    first, second = serve(lost.mount), serve(three.others(lost)[0].mount)
    holder, rival = (succeeded(lambda: first.session("create", body='{"TTL": "1h"}')).json["ID"]
                     for _ in range(2))
    assert succeeded(lambda: first.put(f"lock?acquire={holder}")).json
    first.process.kill()
    first.process.wait()
    first.process = None
    lost.kill()
    assert succeeded(lambda: second.put(f"lock?acquire={rival}")).json is False
    succeeded(lambda: second.session(f"renew/{holder}"))
    lost.restart()
    first.start()
    assert succeeded(lambda: first.get("lock")).json[0]["Session"] == holder


@pytest.mark.long
def test_a_partitioned_holder_is_fenced(cluster: Cluster, serve: Any) -> None:
    cluster.add_namespaces(3)
    cluster.start_all(("-o", "timeout=2"))
    for node in cluster.nodes:
        node.wait_level()
    lost = cluster.leader()
    first, second = serve(lost.mount), serve(cluster.others(lost)[0].mount)
    holder, rival = (succeeded(lambda: first.session("create", body='{"LockDelay": 0}')).json["ID"]
                     for _ in range(2))
    assert succeeded(lambda: first.put(f"lock?acquire={holder}")).json
    cluster.cut(lost)
    assert succeeded(lambda: second.put(f"lock?acquire={rival}")).json is False
    kept = cluster.others(lost)[0]
    until("the expiry", lambda: kept.shell(f"rm -f .#sessions/{holder}/alive").returncode == 0)
    succeeded(lambda: second.get("lock"))
    assert succeeded(lambda: second.put(f"lock?acquire={rival}")).json
    write = operation("check-session", "lock", Session=holder), operation("set", "data")
    for reply in first.session(f"renew/{holder}"), first.put(f"lock?acquire={holder}"), first.txn(*write):
        refused(reply, 500, "No cluster leader")
    cluster.mend(lost)
    assert until("an answer", lambda: first.txn(*write), lambda reply: reply.status != 500).status == 409
    assert succeeded(lambda: second.get("?recurse")).values == {"lock": b""}


@pytest.mark.long
def test_after_an_outage_a_due_session_can_still_be_renewed(node: Node, server: Any) -> None:
    session = server.new_session(TTL="1h")
    assert server.put(f"lock?acquire={session}").json
    node.kill()
    server.wait_status("the outage", lambda status: status["state"] == "unavailable")
    node.restart()
    succeeded(lambda: server.get("lock"))
    make_due(node, session)
    assert server.holder("lock") == session and server.session(f"renew/{session}").status == 200
    assert os.getxattr(node.path(f".#sessions/{session}/alive"), "user.raftfs.ttl") == b"7200s"


@pytest.mark.long
def test_a_server_that_starts_after_an_outage_waits_too(node: Node, serve: Any) -> None:
    first = serve(node.mount)
    session, brief = first.new_session(TTL="1h"), first.new_session(TTL="1s")
    assert first.put(f"lock?acquire={session}").json
    first.stop()
    make_due(node, session)
    node.kill()
    node.restart()
    until("a leader", lambda: node.shell("touch probe").returncode == 0)
    second = serve(node.mount)
    assert second.holder("lock") == session and second.session(f"renew/{session}").status == 200
    until("the end of the grace", lambda: second.session(f"info/{brief}").json == [])


@pytest.mark.long
def test_a_recursive_delete_spares_the_sessions_of_other_servers(node: Node, serve: Any) -> None:
    for volume in "apps/we", "apps/web":
        ctl_ok(node, "volume", "create", volume)
    server = serve(node.mount)
    others = [serve(node.mount, options=("-sessions", path)) for path in ("apps/web", "apps/db/deep")]
    sessions = [other.new_session() for other in others]
    keys = ["a", "apps", "apps/d", "apps/db", "apps/db/deep/k", "apps/dbx/k", "apps/we/k", "apps/web/.#",
            "apps/web/.#sessions2/k", "apps/web/a/b"]
    for prefix in "apps/web/", "apps/", "ap", "a":
        sets = [operation("set", key) for key in keys]
        assert server.txn(*sets[::2]).status == 200
        assert server.txn(*sets[1::2], operation("delete-tree", prefix)).status == 200
        assert server.get("?keys").json == [key for key in keys if not key.startswith(prefix)]
        for other, session in zip(others, sessions):
            assert other.session(f"renew/{session}").status == 200
    assert server.put("apps/web/k").json and server.delete("?recurse").json
    assert sorted(os.listdir(node.path("apps"))) == ["db", "we", "web"]
    assert os.listdir(node.path("apps/web")) == os.listdir(node.path("apps/db/deep")) == [".#sessions"]


@pytest.mark.long
@pytest.mark.parametrize("size", [800 * 1024, 2**20])
def test_the_end_of_a_session_changes_the_index_of_a_large_value(node: Node, server: Any, size: int) -> None:
    session = server.new_session()
    assert server.put(f"app/lock?acquire={session}").json
    node.write("app/lock", "x" * size)
    held = server.get("app/lock")
    watchers = [send(server, path, server.get(path).consul_index) for path in ("app/lock", "app?recurse")]
    server.wait_blocked(2)
    assert server.session(f"destroy/{session}").json
    for watcher in watchers:
        freed = receive(watcher)
        index = freed.json[0]["ModifyIndex"]
        assert "Session" not in freed.json[0] and freed.values == held.values
        assert freed.consul_index >= index > held.consul_index
        assert freed.json[0]["CreateIndex"] == held.json[0]["CreateIndex"]
    assert server.put(f"app/lock?cas={held.consul_index}").json is False
    assert server.put(f"app/lock?cas={index}").json is True
    assert server.get("app/lock").consul_index == revision(node.path("app/lock"))


@pytest.mark.long
def test_the_end_of_a_session_fences_the_holder_of_a_large_value(node: Node, server: Any) -> None:
    """The rewrite of `gate` holds the transaction up between its lookup and its commit."""
    session = server.new_session()
    assert server.put("gate", b"old").json and server.put(f"lock?acquire={session}").json
    node.write("lock", "x" * 2**21)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        with open(node.path("gate"), "wb", buffering=0) as gate:
            gate.write(b"x")
            late = pool.submit(server.txn, operation("check-session", "lock", Session=session),
                               operation("set", "gate"), operation("set", "data"))
            for _ in range(20):
                assert server.get("data").status in (200, 404) and gate.write(b"x")
            assert server.session(f"destroy/{session}").json
            written = server.get("data").status == 200  # if the rewrite has timed out
        assert late.result().status == (200 if written else 409)


@pytest.mark.long
@pytest.mark.parametrize("verb, slots", [("get", 16), ("set", 64)])
def test_slow_requests_do_not_hold_up_a_renewal(node: Node, server: Any, verb: str, slots: int) -> None:
    """They wait for the rewrite of `gate`, in all the slots that the server has for their kind."""
    session, renewed = server.new_session(TTL="1h"), threading.Event()
    answers = select.poll()  # they come early if the rewrite times out
    body = json.dumps([operation(verb, "gate"), operation("get-or-empty", "other")])

    def keep_writing() -> None:
        while gate.write(b"x") and not renewed.wait(0.1):
            pass

    assert server.put("gate", b"old").json
    with contextlib.ExitStack() as stack:
        slow = [stack.enter_context(contextlib.closing(server.connect())) for _ in range(slots + 4)]
        with open(node.path("gate"), "wb", 0) as gate, concurrent.futures.ThreadPoolExecutor() as pool:
            gate.write(b"x")
            pool.submit(keep_writing)
            try:
                for connection in slow:
                    connection.request("PUT", f"/v1/txn?token={TOKEN}", body)
                    answers.register(connection.sock, select.POLLIN)
                until("full slots", lambda: server.threads()["call"] >= slots or answers.poll(0))
                assert server.session(f"renew/{session}").status == 200
            finally:
                renewed.set()
        assert {receive(connection).status for connection in slow} <= {200, 500}
