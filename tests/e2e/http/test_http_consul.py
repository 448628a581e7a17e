# SPDX-License-Identifier: MIT
"""Consul's key-value API, without blocking: as curl and python3-consul use it, and its refusals."""
import base64
import collections
import concurrent.futures
import contextlib
import http.client
import json
import os
import random
import shutil
import stat
import threading
import urllib.parse

import consul
import pytest

from cluster import run, until_done
from commands import ctl_ok
from transactions import attempt, check_outage, commit, revision
from web import APP_TOKEN, APP_WRITER, HTTP, TOKEN, operation, until

NOBODY = 65534
LOCK_FLAG = 0x2ddccbc058a50c18  # Traefik's library sets it on every put


@pytest.fixture(autouse=True)
def no_proxy(monkeypatch):
    monkeypatch.setenv("no_proxy", "*")


def refused(reply, status, cause):
    assert reply.status == status and cause in reply.text, reply


def test_curl(node, server):
    def curl(path, *options):
        return run("curl", "-q", "-sS", "-H", f"X-Consul-Token: {TOKEN}", *options,
                   f"http://127.0.0.1:{server.port}/v1/{path}").stdout

    assert curl("kv/app/db/port", "-X", "PUT", "-d", "5432") == "true"
    assert node.read("app/db/port") == "5432"
    index = revision(node.path("app/db/port"))
    assert curl("kv/app/db/port") == ('[{"LockIndex":0,"Key":"app/db/port","Flags":0,"Value":"NTQzMg==",'
                                      f'"CreateIndex":{index},"ModifyIndex":{index}}}]')
    assert f"X-Consul-Index: {index}\n" in curl("kv/app/db/port", "-I")
    assert curl("kv/app?keys&pretty") == '[\n    "app/db/port"\n]\n'
    assert json.loads(curl("kv/app/db/port?pretty")) == json.loads(curl("kv/app/db/port"))
    node.write("app/db/port", "5433\n")
    assert curl("kv/app/db/port?raw") == "5433\n"
    assert curl(f"kv/app/db/port?cas={index}", "-X", "PUT", "-d", "late") == "false"
    assert curl(f"kv/app/db/port?%63as={index}", "-X", "PUT", "-d", "late") == "false"
    assert curl("kv/app/db/port", "-X", "PUT", "-H", "Transfer-Encoding: chunked", "-d", "x" * 5000) == "true"
    assert node.read("app/db/port") == "x" * 5000
    assert curl("kv/app?recurse", "-X", "DELETE") == "true"
    assert os.listdir(node.mount) == []
    assert (curl("status/leader"), curl("status/peers")) == (f'"{node.address}"', f'["{node.address}"]')
    assert server.ask("/v1/agent/self").json["Config"]["NodeName"] == node.name


def test_python_consul(node, server):
    kv = consul.Consul(port=server.port, token=TOKEN).kv
    index, entry = kv.get("app/a")
    assert int(index) > 0 and entry is None
    assert kv.put("app/a", b"\0\xff\n\\", cas=0, flags=LOCK_FLAG) and not kv.put("app/a", "again", cas=0)
    index, first = kv.get("app/a", consistency="consistent")
    assert (first["Value"], first["Flags"], first["ModifyIndex"]) == (b"\0\xff\n\\", LOCK_FLAG, int(index))
    assert kv.put("app/a", "two", cas=index) and not kv.put("app/a", "three", cas=index)
    assert kv.put("app/a", None, flags=2**64 - 1)
    index, last = kv.get("app/a", index=index, wait="10m", consistency="stale")
    assert (last["Value"], last["Flags"], last["CreateIndex"]) == (None, 2**64 - 1, first["ModifyIndex"])

    for key in "app/", "app/b/c", "app/b/d", "app-x", "apple", "b":
        assert kv.put(key, key)
    assert stat.S_ISDIR(os.stat(node.path("app")).st_mode) and kv.get("app/")[1]["Value"] == b"app/"
    everything = ["app-x", "app/", "app/a", "app/b/c", "app/b/d", "apple"]
    assert [entry["Key"] for entry in kv.get("app", recurse=True)[1]] == everything
    assert kv.get("app/", keys=True, separator="/")[1] == ["app/", "app/a", "app/b/"]
    assert kv.get("", keys=True, separator="/")[1] == ["app-x", "app/", "apple", "b"]
    assert kv.get("app")[1] is None and kv.get("b/c")[1] is None and kv.get("c", recurse=True)[1] is None
    with pytest.raises(consul.base.BadRequest, match="empty component"):
        kv.put("app//b", "")
    with pytest.raises(consul.ACLPermissionDenied):
        kv.put("app/a", "", token=APP_TOKEN)

    assert not kv.delete("app/a", cas=first["ModifyIndex"]) and kv.delete("app/a", cas=index)
    assert kv.delete("app/b") and kv.delete("absent") and kv.delete("app/b/", recurse=True)
    assert kv.get("app", keys=True)[1] == ["app-x", "app/", "apple"]
    assert kv.put("app/b", "in place of the emptied directory")
    assert kv.delete("", recurse=True) and kv.get("", keys=True)[1] == []


class Model:
    """Consul's rules."""

    def __init__(self):
        self.keys = {}  # value, flags, and whether the running transaction has set it

    def apply(self, verb, key, value, flags, index):
        """The keys of its results, or None if it fails. `index` is "current", "stale" or 0."""
        exists = key in self.keys
        current = exists and index == "current" and not self.keys[key][2]
        within = sorted(k for k in self.keys if k.startswith(key))
        if not {"cas": current if index else not exists, "delete-cas": current or not exists, "get": exists,
                "check-index": current, "check-not-exists": not exists}.get(verb, True):
            return None
        if verb in ("set", "cas"):
            self.keys[key] = value, flags, True
        for gone in {"delete": [key], "delete-cas": [key], "delete-tree": within}.get(verb, []):
            self.keys.pop(gone, None)
        shown = within if verb == "get-tree" else [key] if key in self.keys else []
        return [(k, self.keys[k][0] if verb.startswith("get") else b"", self.keys[k][1]) for k in shown]


@pytest.mark.long
def test_random_transactions_against_a_model(server):
    def plain(entry):
        return entry["Key"], base64.b64decode(entry["Value"] or ""), entry["Flags"]

    rng, model, outcomes = random.Random(1), Model(), collections.Counter()
    keys = ["a", "a/", "a/b", "a/b/", "a/b/c", "a/bc", "a-", "ab", "ab/c"]
    verbs = ["set"] * 6 + ["delete"] * 4 + ["cas", "delete-cas", "delete-tree", "get", "get-tree",
                                            "check-index", "check-not-exists"]
    entries = []
    for _ in range(300):
        indexes = {entry["Key"]: entry["ModifyIndex"] for entry in entries}
        ops = [(rng.choice(verbs), rng.choice(keys), rng.randbytes(rng.randrange(4)),
                rng.choice([0, 7, 2**63 + 1]), rng.choice(["current", "current", "stale", 0]))
               for _ in range(rng.randint(1, 4))]
        before = dict(model.keys)
        results = [model.apply(*op) for op in ops]
        reply = server.txn(*(
            operation(verb, key, value, Flags=flags,
                      Index=indexes.get(key, 1) if index == "current" else 1 if index else 0)
            for verb, key, value, flags, index in ops))
        outcomes[reply.status] += 1
        if None in results:
            model.keys = before
            assert reply.status == 409 and reply.json["Results"] is None, (ops, before)
            assert any(results[error["OpIndex"]] is None for error in reply.json["Errors"]), (ops, before)
        else:
            assert reply.status == 200, (ops, before, reply)
            got = [plain(result["KV"]) for result in reply.json["Results"]]
            assert got == sum(results, []), (ops, before)
        model.keys = {key: (value, flags, False) for key, (value, flags, _) in model.keys.items()}
        listing = server.get("?recurse")
        entries = listing.json if listing.status == 200 else []
        assert list(map(plain, entries)) == [(key, *model.keys[key][:2]) for key in sorted(model.keys)]
    assert min(outcomes[200], outcomes[409]) > 50


def test_transactions_report_as_consul_does(node, server):
    done = server.txn(operation("set", "a", b"1"), operation("set", "b/c", b"2"),
                      operation("get-or-empty", "z"))
    assert [result["KV"]["ModifyIndex"] for result in done.json["Results"]] == [
        revision(node.path("a")), revision(node.path("b/c")), 0]
    failed = server.txn(operation("set", "new"), operation("cas", "a", Index=1), operation("get", "z"))
    assert (failed.status, failed.json) == (409, {"Results": None, "Errors": [
        {"OpIndex": 1, "What": 'failed to set key "a", index is stale'},
        {"OpIndex": 2, "What": 'key "z" doesn\'t exist'}]})
    refused(server.txn(operation("set", "new"), operation("get", "a/b")), 409, '"OpIndex":1,')
    refused(server.txn(operation("set", "new"), operation("move", "a")), 409, "unknown KV verb")
    for keyless in operation("set", ""), operation("delete-tree", ""), {"KV": {"Verb": "delete-tree"}}:
        refused(server.txn(operation("set", "new"), keyless), 400, "empty key name is not allowed")
    refused(server.txn(operation("set", "new"), operation("lock", "a", Session="s")), 409, "invalid session")
    refused(server.txn({"Node": {"Verb": "get"}}), 501, "catalog")
    refused(server.txn(*[operation("set", "new")] * 129), 413, "(129 > 128)")
    refused(server.txn(operation("set", "new", bytes(2**19 + 1))), 413, "too large")
    for body in "", "{}", "[1]", "[{}]", "[", '["\\', '[{"KV":{"Verb":"set","Key":"new\\u0000"}}]':
        refused(server.ask("/v1/txn", TOKEN, "PUT", body=body), 400, "Failed to parse body")
    for wrong in ({"Value": "x"}, {"Value": "eA==eA=="}, {"Value": 1}, {"Flags": -1}, {"Flags": 2**64},
                  {"Index": "1"}, {"Index": 1.5}, {"Indx": 1}, {"Namespace": "other"}):
        refused(server.txn(operation("set", "new", **wrong)), 400, "Failed to parse body")
    assert sorted(os.listdir(node.mount)) == ["a", "b"]

    assert server.txn().json["Results"] == []
    as_go_sends_it = {"kv": {"verb": "get", "key": "a", "Value": None, "Session": ""}, "Node": None}
    assert server.txn(as_go_sends_it).json["KnownLeader"]
    digits = f'-{2**63}"\\'  # in a string, they are no number
    assert server.txn(operation("set", digits)).json["Results"][0]["KV"]["Key"] == digits
    assert server.txn(*(operation("set", f"many/{i}", Flags=i) for i in range(64))).status == 200


def test_a_refusal_of_json_says_where_the_fault_is(server):
    first = '[{"KV": {"Verb": "set", "Key": "a", "Flags": %d}}' % (2**64 - 1)
    for rest, cause in [("\n {}]", "line 2, column 2: ']' expected"),
                        (',\n\n{"KV": {"Verb": delete-tree}}]', "line 3, column 22: invalid token"),
                        (',\n{"KV": {"Flags": -1}}]', "line 2: a number is negative"),
                        (',\n{"KV": {"Kye": "a"}}]', "operation 1: unknown field Kye")]:
        refused(server.ask("/v1/txn", TOKEN, "PUT", body=first + rest), 400, cause)
    refused(server.session("create", body='{\n"TTL": 15s}'), 400, "line 2, column 10")


def test_a_write_for_another_datacenter_or_namespace_changes_nothing(node, serve):
    server = serve(node.mount, options=("-datacenter", "eu-1"))
    assert server.ask("/v1/agent/self").json["Config"]["Datacenter"] == "eu-1"
    assert server.ask("/v1/kv/key?dc=eu-1&datacenter=eu-1&ns=default", TOKEN, "PUT",
                      {"X-Consul-Partition": "default"}, b"ours").json
    body = json.dumps([operation("delete", "key")])
    for method, path in ("PUT", "kv/key"), ("DELETE", "kv/key"), ("PUT", "txn"), ("PUT", "session/create"):
        for query in "dc=dc1", "datacenter=dc2", "dc=eu-1&datacenter=dc2":
            refused(server.ask(f"/v1/{path}?{query}", TOKEN, method, body=body), 500, "is called eu-1")
        for query in "ns", "partition":
            refused(server.ask(f"/v1/{path}?{query}=team", TOKEN, method, body=body), 400, query)
        for header in "X-Consul-Namespace", "X-Consul-Partition":
            refused(server.ask(f"/v1/{path}", TOKEN, method, {header.lower(): "team"}, body), 400, header)
    assert os.listdir(node.mount) == ["key"] and node.read("key") == "ours"


def test_a_key_that_is_put_is_listed_or_refused(node, server):
    ctl_ok(node, "volume", "create", "v")
    names = [".a.swp", ".a.swx", "a.swp", "a~", "#a#", ".#a", ".#moving-0", ".#sessions2", ".fuse_hidden01",
             ".nfs01", ".status", ".raft", ".a.swp/", ".b.swp/a"]
    keys = [f"{top}{name}" for top in ("", "a/", "v/") for name in names]
    for value in b"b0VIM 9.0", b"b0nano", b"plain":
        stored = [key for key in keys if server.put(urllib.parse.quote(key), value).status == 200]
        assert server.get("?recurse").values == dict.fromkeys(stored, value)
        assert server.get("?keys").json == sorted(stored) and "a/.#a" in stored
        assert server.delete("?recurse").json
    assert "a/.a.swp" in stored
    refused(server.txn(operation("set", "a"), operation("cas", ".a.swp", b"b0VIM")), 400, "swap file")


def test_any_key_and_value_stay_text(node, server):
    value = b"x\ncommit\ndelete victim\n\\012 \r" + bytes(range(256))
    node.write("victim", "")
    for key in ["a b", "#", "x\ndelete victim", "\\012", "\r\nX-Evil: 1", "<b>&\"'", "ü+?%", " /values",
                "n" * 255]:
        path = urllib.parse.quote(key)
        assert server.put(path, value).json
        assert server.get(path).values == server.get(f"{path}?recurse").values == {key: value}
        with open(node.path(key), "rb") as f:
            assert f.read() == value
        assert server.delete(f"{path}?recurse").json and server.get(path).status == 404
    assert server.get("?keys").json == ["victim"]
    assert server.put("%ff", value).json and server.get("%ff").values == {"\ufffd": value}
    raw = server.get("%ff?raw")
    assert (raw.body, raw.headers["Content-Type"]) == (value, "text/plain; charset=utf-8")
    os.setxattr(node.path("victim"), "user.consul.flags", b'1,"Key":"forged"')
    assert [(entry["Key"], entry["Flags"]) for entry in server.get("victim").json] == [("victim", 0)]


def test_what_a_filesystem_cannot_do_is_refused(node, server):
    assert server.put("file").json and server.put("dir/sub/key").json
    for path, cause in [("a//b", "empty component"), ("/a", "empty component"), ("a/../b", ". or .."),
                        ("a/%2e", ". or .."), ("n" * 256, "255 bytes"), ("a%00", "NUL"),
                        ("a%zz", "hexadecimal"), (".raft/txn", "special"),
                        (".status", "special"), (".leader", "special"),
                        ("dir/.%23folder", "reserved"), ("dir/.%23value", "reserved"),
                        (".%23sessions/identity", "reserved"), ("dir/.%23sessions", "reserved"),
                        ("a/" * 2048, "4,087"), ("a/" * 2048 + "a", "4,095")]:
        for reply in server.get(path), server.put(path), server.delete(path):
            refused(reply, 400, cause)
        refused(server.delete(f"{path}?recurse"), 400, cause)
    refused(server.delete("dir/.%23?recurse"), 400, "reserved")
    for reply in server.get(""), server.put(""), server.delete(""):
        refused(reply, 400, "Missing key name")
    for query in "cas=", "cas=x", "cas=-1", f"flags={2**64}", "ns=other":
        refused(server.put(f"file?{query}", b"changed"), 400, "Invalid")
    for query in "index=x", "index=1&wait=5", "wait=soon", "max_stale=x", "keys&separator=%00":
        refused(server.get(f"file?{query}"), 400, "Invalid")
    refused(server.get("file?stale&consistent"), 400, "conflicting")
    refused(server.delete("file?recurse&cas=1"), 400, "Conflicting")
    refused(server.delete("file?dc=other"), 500, "No path to datacenter")
    assert server.get("?recurse&dc=dc1").values == {"dir/sub/key": b"", "file": b""}

    os.symlink("dir", node.path("link"))
    os.symlink("sub/key", node.path("dir/link"))
    os.mkfifo(node.path("fifo"))
    for path in "link", "link/sub/key", "link/", "dir/link", "fifo":
        for reply in server.get(path), server.put(path, b"changed"), server.delete(path):
            refused(reply, 403, "FIFO" if path == "fifo" else "symbolic link")
    refused(server.get("link/?recurse"), 403, "symbolic link")
    refused(server.delete("link/?recurse"), 403, "symbolic link")
    assert server.delete("link?recurse").json and not os.path.lexists(node.path("link"))
    assert server.get("?recurse").values == {"dir/sub/key": b"", "file": b""}

    assert server.delete("dir/sub/key").json
    refused(server.put("fifo/key"), 400, "FIFO")
    os.unlink(node.path("dir/link"))
    assert server.put("dir?cas=0", b"was emptied").json and node.read("dir") == "was emptied"


def test_sizes(node, server):
    assert server.put("big/zeros", bytes(2**19)).json  # each byte needs an escape
    refused(server.put("big/zeros", bytes(2**19 + 1)), 413, "too large")
    assert server.get("big?recurse").values == {"big/zeros": bytes(2**19)}
    os.truncate(node.path("big/zeros"), 2**20 + 1)
    for path in "big/zeros", "big?recurse":
        refused(server.get(path), 413, "larger than 1 MiB")
    assert server.get("big?keys").json == ["big/zeros"]
    for name in range(9):
        with open(node.path(f"big/part{name}"), "wb") as f:
            f.truncate(2**20)
    refused(server.get("big/part?recurse"), 413, "32 MiB")
    for part in range(3):
        commit(node.mount, *(f"put big/n{part}-{i} v" for i in range(700)))
    assert len(server.get("big/n?recurse").json) == 2100
    assert server.delete("big/?recurse").json and os.listdir(node.mount) == []


def test_a_token_reaches_only_its_prefix(node, server):
    for key in "app/", "app/a", "app/b/c", "apple", "other":
        server.put(key, b"old")
    inside = ["app/", "app/a", "app/b/c"]
    for path in "", "a", "app", "app/":
        assert server.get(f"{path}?keys", APP_TOKEN).json == inside
        assert list(server.get(f"{path}?recurse", APP_TOKEN).values) == inside
    assert server.get("?keys&separator=/", APP_TOKEN).json == ["app/"]
    assert len(server.txn(operation("get-tree", "ap"), token=APP_TOKEN).json["Results"]) == 3
    for path in "apple", "ap", "appl?recurse", "other?keys", "other?index=1", "ap/?recurse":
        refused(server.get(path, APP_WRITER), 403, "outside")
    for reply in [server.put("apple", b"new", APP_WRITER), server.delete("other", APP_WRITER),
                  server.delete("?recurse", APP_WRITER), server.delete("ap?recurse", APP_WRITER),
                  server.txn(operation("set", "app/a"), operation("get", "other"), token=APP_WRITER),
                  server.txn(operation("check-not-exists", "other"), token=APP_TOKEN)]:
        refused(reply, 403, "outside")
    for reply in [server.put("app/a", b"new", APP_TOKEN), server.delete("app/a", APP_TOKEN),
                  server.txn(operation("delete-tree", "app/"), token=APP_TOKEN)]:
        refused(reply, 403, "read-only")
    for reply in server.get("app/a", None), server.put("app/a", b"new", "wrong"), server.txn(token=None):
        refused(reply, 403, "token")
    assert set(server.get("?recurse").values.values()) == {b"old"}
    assert server.delete("app?recurse", APP_WRITER).json
    assert server.get("?keys").json == ["apple", "other"] and os.listdir(node.path("app")) == []
    assert server.put("app", b"a file", APP_WRITER).json
    assert server.get("app?recurse", APP_TOKEN).values == {"app": b"a file"}
    assert server.delete("app?recurse", APP_WRITER).json and server.get("?keys").json == ["apple", "other"]


def test_an_ordinary_user_needs_the_manuals_acl(node, serve, top):
    os.chmod(top, 0o755)
    server = serve(node.mount, program=shutil.copy(HTTP, top), user=NOBODY, group=NOBODY, extra_groups=[])
    assert node.shell("""set -e; umask 022; mkdir app; echo 1 >app/key; mkdir -m 711 app/dark
                         echo 2 >app/dark/key; umask 077; echo 3 >app/secret""").returncode == 0
    for reply in [server.put("app/key"), server.put("app/new/key"), server.delete("app/key"),
                  server.delete("app/?recurse"), server.get("app/secret"), server.get("app/s?recurse"),
                  server.get("app/d?keys"), server.txn(operation("get", "app/secret"))]:
        refused(reply, 403, "Permission denied")
    index = server.get("app/dark/key").consul_index
    refused(server.get(f"app/dark/key?index={index}"), 403, "list /app/dark")  # it would see no event

    run("setfacl", "-R", "-m", f"u:{NOBODY}:rwX,d:u:{NOBODY}:rwX", node.path("app"))
    assert server.put("app/key?flags=1", b"new").json and server.put("app/new/key", b"v").json
    assert os.stat(node.path("app/new/key")).st_uid == NOBODY
    index = server.get("app/new/key").consul_index
    with concurrent.futures.ThreadPoolExecutor() as pool:
        waiting = pool.submit(server.get, f"app/new/key?index={index}")
        server.wait_blocked(1)
        assert server.delete("app?recurse", APP_WRITER).json  # hides the key's own event from this user
        assert waiting.result().status == 404


def test_an_unreadable_swap_file_does_not_fail_its_prefix(node, serve, top):
    """vim creates it with mode 600, which also masks a default ACL."""
    os.chmod(top, 0o755)
    server = serve(node.mount, program=shutil.copy(HTTP, top), user=NOBODY, group=NOBODY, extra_groups=[])
    assert node.shell("""set -e; umask 022; mkdir app; printf 1 >app/key
                         umask 077; printf b0VIM >app/.key.swp""").returncode == 0
    assert server.get("app/?recurse").values == {"app/key": b"1"}
    assert server.get("app/?keys").json == ["app/.key.swp", "app/key"]
    refused(server.get("app/.key.swp"), 403, "Permission denied")
    os.rename(node.path("app/.key.swp"), node.path("app/secret"))
    refused(server.get("app/?recurse"), 403, "Permission denied")


def test_a_recursive_read_is_one_view_of_whole_values(node, server):
    stop = threading.Event()

    def write():
        for i in iter(lambda: None if stop.is_set() else random.random(), None):
            commit(node.mount, f"put app/a {i}", f"put app/z/z {i}")
            with open(node.path("app/rewritten"), "wb", buffering=0) as f:
                f.write(b"<")
                f.write(b">")

    commit(node.mount, "mkdirs app/z", "put app/a 0", "put app/z/z 0", "put app/rewritten <>")
    with concurrent.futures.ThreadPoolExecutor() as pool:
        writer, seen = pool.submit(write), set()
        try:
            while len(seen) < 30 and not writer.done():
                for query in "recurse", "recurse&stale":
                    values = server.get(f"app?{query}").values
                    assert values["app/a"] == values["app/z/z"]
                    assert values["app/rewritten"] == b"<>"
                    seen.add(values["app/a"])
        finally:
            stop.set()
        writer.result()


@pytest.mark.long
def test_concurrent_writes_of_one_key_all_succeed(server):
    def work(i):
        reply = server.delete("a/key") if i % 3 == 0 else server.put(f"a/key?flags={i}", str(i).encode())
        entry = server.get("a/key")
        assert reply.json is True
        assert entry.status == 404 or entry.values["a/key"] == str(entry.json[0]["Flags"]).encode()
        return entry.status

    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        assert 200 in list(pool.map(work, range(120)))
        assert sum(pool.map(lambda _: server.put("once?cas=0").json, range(16))) == 1


@pytest.mark.long
def test_concurrent_reads_get_their_own_answers(node, server):
    """They share transactions, which a symbolic link fails as a whole."""
    def work(i):
        if i % 20 == 0:
            refused(server.get("link/0"), 403, "symbolic link")
        i %= 60
        assert server.get(f"dir/{i}").values == ({f"dir/{i}": b"%d" % i} if i < 50 else {})

    commit(node.mount, "mkdir dir", "symlink link dir", *(f"put dir/{i} {i}" for i in range(50)))
    with concurrent.futures.ThreadPoolExecutor(30) as pool:
        list(pool.map(work, range(300)))


def test_without_a_quorum_only_stale_reads_work(cluster, serve):
    cluster.start(2, ("-o", "timeout=2"))
    kept, lost = cluster.nodes
    kept.wait_level()
    server = serve(kept.mount)
    until("a put", lambda: server.put("key", b"value").status == 200)
    index = until("a get", lambda: server.get("key"), lambda reply: reply.status == 200).consul_index
    with concurrent.futures.ThreadPoolExecutor() as pool:
        waiting = pool.submit(server.get, f"key?index={index}&wait=10m")
        until("a blocked query", lambda: server.threads()["blocked"] or waiting.done())
        lost.kill()
        refused(waiting.result(), 500, "No cluster leader")  # it could no longer learn of a change
    for reply in server.get("key"), server.get("absent"), server.put("key"), server.delete("?recurse"):
        refused(reply, 500, "No cluster leader")
    stale = until("the news", lambda: server.get("key?stale"),
                  lambda reply: int(reply.headers["X-Consul-Lastcontact"]) > 1)
    assert (stale.values, stale.headers["X-Consul-Knownleader"]) == ({"key": b"value"}, "false")
    assert server.get("?keys&max_stale=24h").json == ["key"]
    assert server.get("key?max_stale=1ms").status == 500
    assert server.ask("/v1/status/leader").json == ""
    assert sorted(server.ask("/v1/status/peers").json) == sorted([kept.address, lost.address])


def test_a_member_that_has_never_caught_up_gives_no_stale_answer(cluster, serve):
    absent, new = cluster.add(), cluster.add()
    new.start(absent.address, ("-o", "timeout=1"))
    server = serve(new.mount)
    for query in "key?stale", "?keys&stale":
        refused(server.get(query), 500, "No cluster leader")
    for query in "key?stale", "?stale":
        assert server.key(query).status == 503, query


def test_a_read_only_mount_serves_reads(cluster, node, serve):
    node.write("key", "value")
    reader = cluster.add()
    reader.start(node.address, ("-o", "ro,consistency=local,timeout=30"))
    cluster.wait_whole()
    server = serve(reader.mount)
    index = server.get("?recurse").consul_index
    until_done(lambda: node.write("key", "new"))
    assert server.get("key").values == server.get(f"?recurse&index={index}").values == {"key": b"new"}
    refused(server.put("key"), 403, "read-only")


@pytest.mark.long
def test_a_counter_loses_nothing_while_leaders_are_killed(three, serve):
    """The value lists every increment, so a lost, repeated or wrongly refused one shows by name."""
    def over_http(server):
        def increment(name):
            with contextlib.suppress(http.client.HTTPException, ConnectionError):
                old = server.get("counter")
                if old.status == 200:
                    value = old.values["counter"] + name.encode()
                    reply = server.put(f"counter?cas={old.consul_index}", value)
                    assert reply.status in (200, 500), reply
                    return reply.json if reply.status == 200 else None
                assert old.status == 500, old
                return False
        return increment

    def through_the_mount(name):
        try:
            old = commit(three.nodes[2].mount, "get counter")
        except OSError as e:
            check_outage(e)
            return False
        try:
            error = attempt(three.nodes[2].mount, f"if counter revision {old.revisions()[0]}",
                            f"put counter {old.values()['counter'].decode()}{name}").error
        except OSError as e:
            check_outage(e)
            return None
        return {None: True, "ECANCELED": False, "EROFS": False,
                "ETIMEDOUT": None, "ENOTCONN": None, "ECONNABORTED": None}[error]

    def work(who, increment):
        while not stop.is_set():
            name = f"{who}.{len(outcomes[who])},"
            outcomes[who][name] = increment(name)
            stop.wait(random.uniform(0, 0.05))

    def each_succeeds_again():
        goals = [list(done.values()).count(True) + 3 for done in outcomes]
        until("increments by all", lambda: any(worker.done() for worker in workers) or all(
            list(done.values()).count(True) >= goal for done, goal in zip(outcomes, goals)))

    for node in three.nodes:
        node.wait_level()
    until_done(lambda: three.nodes[0].write("counter", "start,"))
    ways = [*(over_http(serve(node.mount)) for node in three.nodes[:2]), through_the_mount]
    stop, outcomes = threading.Event(), [{} for _ in ways]
    with concurrent.futures.ThreadPoolExecutor() as pool:
        workers = [pool.submit(work, *way) for way in enumerate(ways)]
        try:
            for _ in range(3):
                each_succeeds_again()
                leader = three.leader()
                leader.kill()
                three.others(leader)[0].wait("a leader", lambda s: s["leader"] not in ("-", leader.name))
                leader.restart()
            each_succeeds_again()
        finally:
            stop.set()
        for worker in workers:
            worker.result()
    counted = collections.Counter(until_done(lambda: three.nodes[0].read("counter")).split(","))
    for done in outcomes:
        for name, outcome in done.items():
            assert counted[name[:-1]] in {True: [1], False: [0], None: [0, 1]}[outcome], (name, outcome)


@pytest.mark.long
def test_the_largest_transactions(server):
    def apply(verb, keys, **fields):
        reply = server.txn(*(operation(verb, key, verb.encode(), Flags=1, **fields) for key in keys))
        assert reply.status == 200, reply
        return [result["KV"] for result in reply.json["Results"]]

    keys = [f"set/{i}/a/b/key" for i in range(128)]
    entries = apply("set", keys)
    assert [(entry["Key"], entry["Flags"]) for entry in entries] == [(key, 1) for key in keys]
    assert server.txn(*(operation("cas", entry["Key"], b"new", Flags=2, Index=entry["ModifyIndex"])
                        for entry in entries)).status == 200
    assert server.get("set/?recurse").values == dict.fromkeys(keys, b"new")
    assert len(apply("get", keys)) == 128 and apply("delete", keys) == []

    session, locks = server.new_session(LockDelay="1s"), [f"lock/{i}/key" for i in range(64)]
    for verb, holder in ("lock", session), ("unlock", None), ("lock", session):
        assert [entry.get("Session") for entry in apply(verb, locks, Session=session)] == [holder] * 64
    refused(server.txn(*(operation("lock", key, Session=session) for key in keys)), 413, "1,000 steps")
    assert server.session(f"destroy/{session}").json and server.get("set/?keys").status == 404
    assert not any("Session" in entry for entry in server.get("lock/?recurse").json)
