# SPDX-License-Identifier: MIT
"""Who has changed a key, who was refused, and what a request without a token may do."""
import os
import pathlib
import re

import pytest

from commands import ctl, fails
from histories import index, log
from inotify import Watcher
from restarts import restart
from transactions import commit
from web import HTTP, TOKEN, operation

BILLING, OTHER = "billing-0123456789", "another-0123456789"
TOKENS = f"{TOKEN} rw\n{BILLING} rw app name=billing\n{OTHER} RW Name=büro:1 app\n"


def labels_since(node, first):
    return [line["label"] for line in log(node, "/app", "--since", first + 1)]


def test_each_change_shows_its_token_on_every_member(cluster, serve):
    cluster.start(2, ("-o", "timeout=30"))
    node, other = cluster.nodes
    node.wait_level()
    server = serve(node.mount, tokens=TOKENS)
    assert server.put("app/kept", b"0").status == 200
    assert set(labels_since(node, index(node) - 1)) <= {None}
    first = index(node)
    session = server.new_session(BILLING, Behavior="delete")
    for reply in (server.put("app/a/b?flags=3", b"1", BILLING),
                  server.put("app/a/b/c", b"moves a value", BILLING),
                  server.delete("app/a/b/c", BILLING),  # and back
                  server.txn(operation("set", "app/x/y", b"2"), operation("delete", "app/a/b"),
                             token=BILLING),
                  server.delete("app/x?recurse", BILLING),
                  server.put(f"app/lock?acquire={session}", b"", BILLING),
                  server.session(f"destroy/{session}", BILLING)):
        assert reply.status == 200, reply
    assert server.get("app/?keys").json == ["app/kept"]
    for member in node, other:
        labels = labels_since(member, first)
        assert len(labels) > 10 and set(labels) == {"billing"}
    server.put("app/kept", b"1", OTHER)
    text = ctl(other, "log", "/app", "--since", first, "--user", "root:büro:1").stdout
    assert re.fullmatch(r".* node1 +root:büro:1 write +1 /app/kept\n", text)


def test_a_named_token_works_at_a_held_level(cluster, serve):
    cluster.start(1, ("-o", "timeout=30,max_level=8"))
    (node,) = cluster.nodes
    server = serve(node.mount, tokens=TOKENS)
    assert server.put("app/key", b"1", BILLING).status == 200
    assert (node.read("app/key"), log(node, "/app/key")[0]["label"]) == ("1", None)


@pytest.mark.parametrize("rest, why", [("name=", "a name has 1 to 64 bytes"), ("name=a\x1b[2J", "printable"),
                                       (f"name={'x' * 65}", "64 bytes"), ("name=a name=b", "too many words"),
                                       ("name=a #note", "a comment"), (f"name={TOKEN}", "has the token")])
@pytest.mark.each_parameter
def test_a_bad_name_is_refused(top, rest, why):
    tokens = pathlib.Path(top, "tokens")
    tokens.touch(0o600)
    tokens.write_text(f"{TOKEN} rw / {rest}\n")
    assert TOKEN not in fails([HTTP, "-m", top, "-tokens", tokens, "-check"], 2, "line 1", why)


def test_a_prefix_that_looks_like_a_name_never_grants_the_whole_tree(top, node, serve):
    tokens = pathlib.Path(top, "older-tokens")
    tokens.touch(0o600)
    tokens.write_text(f"{TOKEN} rw name=app\n")
    fails([HTTP, "-m", top, "-tokens", tokens, "-check"], 2, "line 1", "or begin the prefix with /")
    server = serve(node.mount, tokens=f"{TOKEN} rw /name=app\n{BILLING} rw / name=app\n")
    assert [server.put("name=app/key", b"1").status, server.put("key", b"1").status] == [200, 403]
    assert server.put("key", b"1", BILLING).status == 200


def test_recent_changes_keep_their_own_times(node, serve):
    server = serve(node.mount, tokens=TOKENS)
    os.mkdir(node.path("app"))
    assert server.ask("/api/changes?recent", TOKEN).status == 200  # the recording has begun
    commit(node.mount, "put app/key 1", "put secret 1")
    stamp_ms = os.stat(node.path("app/key")).st_ctime_ns // 10**6
    restart(node)
    reply = serve(node.mount, tokens=TOKENS).wait("/api/changes?recent", 200, "app/key", BILLING).json
    assert not reply["missed"] and "secret" not in str(reply)
    assert {change["time_ms"] for change in reply["changes"] if change["key"] == "app/key"} == {stamp_ms}


def test_recording_goes_on_after_the_ring_has_wrapped(node, serve):
    server = serve(node.mount, tokens=TOKENS)
    assert server.ask("/api/changes?recent", TOKEN).status == 200
    deep = "/".join(["x" * 250] * 15)
    os.makedirs(node.path(deep))
    for _ in range(6):  # over 4 MiB of events
        commit(node.mount, *[f"put {deep}/flood v"] * 250)
    with Watcher() as watcher:  # a request for the changes would itself start the recording
        watcher.add(node.path(".raft/events"), 0x10)
        for _ in range(2):  # the first may have been opened during the flood
            watcher.wait(("close_nowrite", ""))
    commit(node.mount, "put last 1")
    server.wait("/api/changes?recent", 200, '"last"', TOKEN)


def refusals(server):
    return {reason: int(count) for reason, count in re.findall(
        r'(?m)^raftfs_http_refused_requests_total\{reason="(\w+)"\} (\d+)$', server.ask("/metrics").text)}


def test_refusals_are_counted_and_logged_without_tokens(node, serve):
    server = serve(node.mount, tokens=TOKENS + "reader-0123456789 ro\n")
    assert refusals(server) == {"no_token": 0, "unknown_token": 0, "denied": 0}
    for _ in range(100):
        assert server.get("app/key", "wrong-0123456789").status == 403
    for reply in (server.get(f"app&token={BILLING}", None), server.put("etc/%1b%0a", token=BILLING),
                  server.get(f"etc&token={BILLING}", BILLING), server.put("key", token="reader-0123456789"),
                  server.txn(operation("get", "etc"), token=BILLING)):
        assert reply.status == 403
    assert server.get("app/absent", BILLING).status == 404
    assert refusals(server) == {"no_token": 1, "unknown_token": 100, "denied": 4}
    for line in ("GET /v1/kv from 127.0.0.1: unknown token", "GET /v1/kv from 127.0.0.1: no token",
                 "PUT /v1/kv/etc/%1b%0a from 127.0.0.1: denied to billing",
                 "PUT /v1/kv/key from 127.0.0.1: denied to the token of line 4",
                 "PUT /v1/txn from 127.0.0.1: denied to billing"):
        server.hear(f"refused {line}\n")
    assert server.log().count("unknown token") < 100 and "0123456789" not in server.log()


def test_anonymous_has_only_what_its_line_grants(node, serve):
    server = serve(node.mount, tokens=f"{TOKENS}Anonymous rw app\n")
    assert server.put("app/key", b"1", None).status == 200
    assert log(node, "/app/key")[0]["label"] == "anonymous"
    assert server.put("etc", b"secret").status == 200
    assert [server.get("etc", None).status, server.get("app/key", "wrong-0123456789").status] == [403, 403]
    session = server.new_session(None, TTL="1h")  # python-consul sends no token for these
    assert server.put(f"app/lock?acquire={session}", b"", BILLING).json is True
    for action in "renew", "destroy":
        assert server.session(f"{action}/{session}", None).status == 200
    pathlib.Path(server.tokens).write_text("anonymous ro app\n")
    server.hear("tokens loaded", 2)
    assert [server.get("app/key", None).status, server.put("app/key", b"2", None).status] == [200, 403]
    pathlib.Path(server.tokens).write_text(TOKENS)
    server.hear("tokens loaded", 3)
    assert [server.get("app/key", token).status for token in (None, "anonymous")] == [403, 403]


def test_anonymous_rights_on_loopback_need_a_local_host_name(node, serve):
    server = serve(node.mount, tokens=f"{TOKENS}anonymous rw app\n")

    def put(host, token=None, query=""):
        return server.ask(f"/v1/kv/app/key{query}", token, "PUT", {"Host": host}, b"1")

    for host in "site.example:8500", "localhost.site.example", "127.0.0.1.site.example", "1" * 300:
        for reply in put(host), put(host, "anonymous"), put(host, query="?token=%61nonymous"):
            assert reply.status == 403 and "localhost or an IP address" in reply.text, host
    assert server.get("app/key").status == 404
    assert put("site.example", BILLING).status == 200
    for host in "localhost", "LocalHost:8500", "127.0.0.1:8500", "[::1]", "[::1]:8500":
        assert put(host).status == 200, host


def test_a_session_belongs_to_the_prefix_of_its_creator(node, serve):
    server = serve(node.mount, tokens=f"{TOKENS}anonymous rw app\n")
    for narrow in BILLING, None:
        for creator, status in (narrow, 200), (TOKEN, 403):
            session = server.new_session(creator, TTL="1h")
            assert server.put(f"{session}?acquire={session}").json is True
            assert server.session(f"destroy/{session}", narrow).status == status
            assert server.holder(session) == (session if status == 403 else None)
