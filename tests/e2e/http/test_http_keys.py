# SPDX-License-Identifier: MIT
"""Tokens, keys and changes: a request gets what its token covers, as text, and nothing else."""
import base64
import concurrent.futures
import os
import re
import shutil
import signal
import stat
import urllib.parse

import pytest

from cluster import run, until_done
from commands import ctl_ok
from web import APP_TOKEN, HTTP, TOKEN, until

NOBODY = 65534


def put(node, key, value):
    path = os.fsencode(node.mount) + b"/" + os.fsencode(key)
    os.makedirs(os.path.dirname(path), exist_ok=True)
    with open(path, "wb") as f:
        f.write(value)


def unescape(text):
    return re.sub(rb"\\([0-7]{3})", lambda m: bytes([int(m[1], 8)]), text.encode())


def follow(server, token, cursor, last_key):
    """The changes from the cursor up to one of that key, and the next cursor."""
    changes = []

    def more():
        nonlocal cursor
        reply = server.ask(f"/api/changes?from={cursor}", token).json
        assert not reply["missed"]
        cursor = reply["next"]
        changes.extend(reply["changes"])
        return any(change["key"] == last_key for change in changes)
    until(f"a change of {last_key}", more)
    return changes, cursor


def test_every_way_to_send_a_token(node, server):
    put(node, "key", b"value")
    for path in "/api/keys/key", "/api/keys/", "/api/keys", "/api/changes", "/api/token":
        for wrong in None, TOKEN[:-1], TOKEN + "0", TOKEN.upper(), "x" * 1000, "rw", "#":
            assert server.ask(path, wrong).status == 403
        for wrong in "", "%", TOKEN + "%00", TOKEN + "%00x":
            assert server.ask(f"{path}?token={wrong}").status == 403
        assert server.ask(path, headers={"Authorization": f"Basic {TOKEN}"}).status == 403
        assert server.ask(path, TOKEN).status == 200
        assert server.ask(path, headers={"authorization": f"bearer  {TOKEN}"}).status == 200
        assert server.ask(path, headers={"X-Consul-Token": TOKEN}).status == 200
        assert server.ask(f"{path}?token={TOKEN.replace('-', '%2d')}").status == 200
    assert server.ask("/api/token", APP_TOKEN).json == {"access": "ro", "prefix": "app"}
    for method in "PUT", "POST", "DELETE":
        reply = server.ask("/api/keys/key", TOKEN, method, body=b"other")
        assert (reply.status, reply.headers["Allow"]) == (405, "GET, HEAD")
    assert node.read("key") == "value"


def test_sighup_reloads_the_tokens(server):
    def reload(text, heard):
        times = server.log().count(heard)
        with open(server.tokens, "w") as f:
            f.write(text)
        server.process.send_signal(signal.SIGHUP)
        server.hear(heard, times + 1)

    reload("new-token-0123456789 ro\nro swapped-0123456789\n", "not reloaded")
    assert "line 2" in server.log() and "0123456789" not in server.log()
    assert [server.key("", t).status for t in (TOKEN, "new-token-0123456789")] == [200, 403]
    reload("new-token-0123456789 ro\n", "tokens loaded")
    assert [server.key("", t).status for t in (TOKEN, "new-token-0123456789")] == [403, 200]
    reload("", "tokens loaded")
    assert server.key("", "new-token-0123456789").status == 403
    os.unlink(server.tokens)
    server.process.send_signal(signal.SIGHUP)
    server.hear("cannot open")


def test_no_request_leaves_its_prefix(node, server, top):
    for key in "app/inside", "apple", "app2/key", "outside/key":
        put(node, key, b"inside" if key == "app/inside" else b"forbidden")
    with open(f"{top}/local", "w") as f:
        f.write("forbidden")
    links = {"up": "..", "relative": "../apple", "absolute": f"{top}/local", "near": "inside", "top": top}
    for name, target in links.items():
        os.symlink(target, node.path(f"app/{name}"))
    os.mkdir(node.path("app/mounted"))

    assert server.key("app/inside", APP_TOKEN).json["value"] == "inside"
    assert server.key("app%2Finside", APP_TOKEN).json["value"] == "inside"
    assert server.key("app/", APP_TOKEN).json["key"] == "app"
    refused = {
        403: ["", "apple", "app2/key", "ap", "outside/key", "outside/absent", "app/up/apple", "app/top/local",
              "app/mounted", "app/mounted/key"],
        400: ["app/../apple", "app/%2e%2e/apple", "app%2f..%2fapple", "app/./inside", "app//inside", "/app",
              "app/inside%00", "app%00/x", "app/%", "app/%4", "app/%zz", "app/" + "n" * 256,
              "app/" + "n/" * 2100],
        404: ["app/absent", "app/inside/beneath", "app/%252e%252e/apple", "app/" + "n" * 255],
    }
    run("mount", "-t", "tmpfs", "tmpfs", node.path("app/mounted"))
    try:
        node.write("app/mounted/key", "forbidden")
        for status, keys in refused.items():
            for key in keys:
                reply = server.key(key, APP_TOKEN)
                assert (reply.status, "forbidden" in reply.text) == (status, False), key
    finally:
        run("umount", "-l", node.path("app/mounted"))
    for name in links:
        assert server.key(f"app/{name}", APP_TOKEN).json == {"key": f"app/{name}", "type": "symlink"}

    os.rename(node.path("app"), node.path("moved"))
    os.symlink("outside", node.path("app"))  # the prefix itself
    assert server.key("app/key", APP_TOKEN).status == 403


def test_special_files_fifos_and_devices_are_not_opened(cluster, serve):
    cluster.start(1, ("-o", "special=visible,timeout=30"))
    node = cluster.nodes[0]
    server = serve(node.mount)
    put(node, "dir/.status", b"an ordinary file")
    for key in ".status", ".leader", ".raft", ".raft/", ".raft/events", ".raft/local/dir", "%2eraft/txn":
        assert server.key(key).status == 400
    assert server.key("dir/.status").json["value"] == "an ordinary file"

    # Opening this FIFO would block, and opening the device would fail: the mount is nodev.
    os.mkfifo(node.path("fifo"))
    os.mknod(node.path("null"), stat.S_IFCHR | 0o666, os.makedev(1, 3))
    for name in "fifo", "null":
        assert server.key(name).json == {"key": name, "type": "other"}
    assert ".status" in os.listdir(node.mount)
    assert server.key("").json["entries"] == [
        {"name": "dir", "type": "directory"}, {"name": "fifo", "type": "other"},
        {"name": "null", "type": "other"}]


def test_a_key_has_its_volume_and_what_consul_calls_it(node, server):
    ctl_ok(node, "volume", "create", "app", "--quota", "1M", "--files", "50")
    session = server.new_session()
    assert server.put(f"app/a?acquire={session}&flags={2**64 - 1}", b"x" * 5000).json
    assert server.put("app/a/").json and server.put("outside").json
    for path in "app", "app/a/.%23value":
        assert server.key(path).json["volume"] == {"bytes": 8192, "quota": 2**20, "files": 3, "max_files": 50}
    assert server.key("").json["volume"] is None and server.key("outside").json["volume"] is None
    index = {key: str(server.get(key).json[0]["ModifyIndex"]) for key in ("app/a", "outside")}
    assert server.key("app/a/.%23value").json["consul"] == {
        "key": "app/a", "index": index["app/a"], "flags": str(2**64 - 1), "has_session": True}
    assert server.key("app/a/.%23folder").json["consul"]["key"] == "app/a/"
    assert server.key(f".%23sessions/{session}/info").json["consul"]["key"] is None
    for wrong in b"", b"1\0", b"-1", b"9" * 36, b"9" * 1000:
        for name in "flags", "freed", "session":
            os.setxattr(node.path("outside"), f"user.consul.{name}", wrong)
        index["outside"] = os.getxattr(node.path("outside"), "user.raftfs.revision").decode()
        assert server.key("outside").json["consul"] == {
            "key": "outside", "index": index["outside"], "flags": "0", "has_session": False}


def test_any_name_and_value_survive_as_text(node, server):
    names = [b"plain", b"a b+c%20?#&", b"line\r\nX-Header: 1", b'"<script>\\134', b"\xff\xc0\xaf\x1b[2J",
             "gr\u00fc\u00df\U0001f600".encode(), "\u202etxt".encode()]
    cursor = server.ask("/api/changes", TOKEN).json["next"]
    for name in names:
        put(node, b"app/" + name, name)
    os.mkdir(node.path("end"))
    listed = [entry["name"] for entry in server.key("app").json["entries"]]
    assert [unescape(name) for name in listed] == sorted(names)
    assert all(name.isprintable() for name in listed) and "gr\u00fc\u00df\U0001f600" in listed
    changes, _ = follow(server, TOKEN, cursor, "end")
    assert {change["key"] for change in changes} == {"app", "end", *(f"app/{name}" for name in listed)}
    for name in names:
        reply = server.key(urllib.parse.quote(b"app/" + name))
        assert unescape(reply.json["key"]) == b"app/" + name and "X-Header" not in reply.headers

    for value, encoding in [(b"", "utf-8"), (b'"\\\n\x1b\xc3\xa9', "utf-8"), (b"\0", "base64"),
                            (b"\xff\xfe", "base64"), (b"\xed\xa0\x80", "base64"),
                            (bytes(range(256)) * 4096, "base64")]:
        put(node, "key", value)
        file = server.key("key").json
        got = base64.b64decode(file["value"]) if encoding == "base64" else file["value"].encode()
        assert (file["encoding"], file["size"], got) == (encoding, len(value), value)
        assert file["revision"] == os.getxattr(node.path("key"), "user.raftfs.revision").decode()
    os.truncate(node.path("key"), 2**40)
    file = server.key("key").json
    assert (file["size"], file["value"]) == (2**40, None)


def test_limits_of_listings_and_changes(node, server):
    cursor = server.ask("/api/changes", TOKEN).json["next"]
    os.mkdir(node.path("many"))
    for start in range(0, 5000, 500):
        node.write(".raft/txn", "".join(f"put many/{k} v\n" for k in range(start, start + 500)) + "commit\n")
    listing = server.key("many").json
    assert (len(listing["entries"]), listing["truncated"]) == (5000, False)
    os.mkdir(node.path("many/last"))
    listing = server.key("many").json
    assert (len(listing["entries"]), listing["truncated"]) == (5000, True)
    reply = until("the last change", lambda: server.ask(f"/api/changes?from={cursor}", TOKEN).json,
                  lambda reply: reply["changes"][-1]["key"] == "many/last")
    assert (len(reply["changes"]), reply["missed"]) == (500, True)


def test_changes_stay_within_the_prefix_and_gaps_are_reported(node, serve):
    server = serve(node.mount, tokens=f"{APP_TOKEN} ro /top/app/\n")
    os.makedirs(node.path("top/app"))
    cursor = server.ask("/api/changes", APP_TOKEN).json["next"]
    assert node.shell("""set -e; mkdir top/apple top/app/a other; chmod 700 top; mv top/app/a other/hidden
                         mv top away; mv away top; mkdir top/app/end""").returncode == 0
    changes, cursor = follow(server, APP_TOKEN, cursor, "top/app/end")
    assert [(c["kind"], c["key"], c["node"], c["directory"]) for c in changes] == [
        (kind, key, node.name, True) for kind, key in [
            ("create", "top/app/a"), ("moved_from", "top/app/a"), ("moved_from", "top"), ("moved_to", "top"),
            ("create", "top/app/end")]]
    assert server.ask(f"/api/changes?from={cursor}", APP_TOKEN).json == {
        "next": cursor, "missed": False, "changes": []}
    for wrong in "", "0", "-1", "1x", "../status", "9" * 19:
        assert server.ask(f"/api/changes?from={wrong}", APP_TOKEN).status == 400
    assert server.ask(f"/api/changes?from={'9' * 18}", APP_TOKEN).json["missed"]

    os.rmdir(node.path("top/app/end"))
    node.stop()
    node.restart()
    node.wait_quorum(1)
    until_done(lambda: os.mkdir(node.path("top/app/unseen")))
    reply = server.ask(f"/api/changes?from={cursor}", APP_TOKEN).json
    assert reply["missed"]
    os.mkdir(node.path("top/app/later"))
    follow(server, APP_TOKEN, reply["next"], "top/app/later")


def test_it_has_only_its_users_rights(node, serve, top):
    os.chmod(top, 0o755)
    server = serve(node.mount, program=shutil.copy(HTTP, top), user=NOBODY, group=NOBODY, extra_groups=[])
    server.wait("/health", 200)
    server.wait("/metrics", 200)
    cursor = server.ask("/api/changes", TOKEN).json["next"]
    assert node.shell("""set -e; mkdir -m 700 private; echo 1 >private/key; umask 077; echo 2 >key
                         mkdir -m 755 end""").returncode == 0
    assert [server.key(key).status for key in ("private", "private/key", "private/absent", "key", "end")] == [
        403, 403, 403, 403, 200]
    assert "private/key" not in str(follow(server, TOKEN, cursor, "end"))
    run("setfacl", "-R", "-m", f"u:{NOBODY}:rX", node.path("private"))
    assert server.key("private/key").json["value"] == "1\n"


@pytest.mark.long
def test_a_key_that_another_node_replaces_is_always_there_and_whole(cluster, serve):
    cluster.start(2, ("-o", "timeout=30"))
    reader, writer = cluster.nodes
    server = serve(reader.mount)
    writer.write("key", "0" * 5000)

    def replace():
        for k in range(60):
            writer.write("new", str(k % 10) * 5000)
            os.rename(writer.path("new"), writer.path("key"))

    with concurrent.futures.ThreadPoolExecutor() as pool:
        writing = pool.submit(replace)
        while not writing.done():
            value = server.key("key").json["value"]
            assert value == value[0] * 5000
        writing.result()
    assert server.key("key").json["value"] == "9" * 5000
    descriptors = f"/proc/{server.process.pid}/fd"
    until("the closing of all files", lambda: os.listdir(descriptors), lambda open_now: len(open_now) <= 6)
