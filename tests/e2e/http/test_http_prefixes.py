# SPDX-License-Identifier: MIT
"""Keys that are also prefixes, and the directories that PUT makes."""
import concurrent.futures
import os
from typing import Any

import pytest

from cluster import Node, run
from commands import ctl, ctl_ok
from fleets import volumes
from transactions import commit, revision
from web import APP_WRITER, operation


def test_a_key_may_be_a_prefix(node: Node, server: Any) -> None:
    assert server.put("tf/state?flags=7", b"one").json
    before = server.get("tf/state").json
    assert server.put("tf/state/.lock", b"lock").json and server.put("tf/state/", b"folder").json
    assert server.get("tf/state").json == before and node.read("tf/state/.#value") == "one"
    assert server.get("tf/?keys&separator=/").json == ["tf/state", "tf/state/"]
    assert server.get("tf/state/?keys").json == ["tf/state/", "tf/state/.lock"]
    assert server.get("tf/state?keys").json == ["tf/state", "tf/state/", "tf/state/.lock"]
    with concurrent.futures.ThreadPoolExecutor() as pool:
        waiting = pool.submit(server.get, f"tf/state?index={before[0]['ModifyIndex']}")
        server.wait_blocked(1)
        assert server.put(f"tf/state?cas={before[0]['ModifyIndex']}", b"two").json
        assert waiting.result().values == {"tf/state": b"two"}
    index = server.get("tf/state").consul_index
    assert server.delete("tf/state/?recurse").json
    assert node.read("tf/state") == "two" and revision(node.path("tf/state")) == index
    assert server.put("tf", b"above").json and server.delete("tf/state").json
    assert os.listdir(node.mount) == ["tf"] and node.read("tf") == "above"


def test_undo_last_restores_the_last_key_of_a_prefix(node: Node, server: Any) -> None:
    assert server.put("app/db", b"above").json and server.put("app/db/port", b"5432").json
    assert server.delete("app/db/port").json and node.read("app/db") == "above"
    for path in "app/db", "app":
        r = ctl(node, "undo", node.path(path), "--last", "--dry-run")
        assert "create /app/db/port" in r.stdout and ".#moving" not in r.stdout + r.stderr
    ctl(node, "undo", node.path("app"), "--last")
    assert server.get("?recurse").values == {"app/db": b"above", "app/db/port": b"5432"}


@pytest.mark.long
def test_a_recursive_delete_spares_only_the_key_above(node: Node, server: Any) -> None:
    names = [".#", ".#v", ".#values", ".x", "a", *(f"n{i}" for i in range(1200))]
    commit(node.mount, "mkdir app", "put app/.#value kept", *(f"put app/{name} v" for name in names[:600]))
    commit(node.mount, *(f"put app/{name} v" for name in names[600:]))
    done = server.txn(operation("set", "app/new/key"), operation("delete-tree", "app/"), token=APP_WRITER)
    assert done.status == 200 and os.listdir(node.path("app")) == [".#value"]
    assert server.get("?recurse").values == {"app": b"kept"}
    assert server.delete("app?recurse", APP_WRITER).json and server.get("?keys").json == []


@pytest.mark.long
def test_a_token_moves_no_file_outside_its_prefix(node: Node, serve: Any) -> None:
    server = serve(node.mount, tokens="deep-0123456789abcdef rw app/web\n")
    node.write("app", "a file")
    assert server.put("app/web/key", token="deep-0123456789abcdef").status == 400
    assert node.read("app") == "a file"


@pytest.mark.long
def test_directories_go_with_their_last_key(node: Node, server: Any) -> None:
    ctl_ok(node, "volume", "create", "v", "--files", "5")
    for job in range(6):
        assert server.put(f"v/jobs/{job}/state").json is True
        assert server.delete(f"v/jobs/{job}/" + ("state" if job % 2 else "?recurse")).json
    assert os.listdir(node.path("v")) == []

    def put_and_delete(i: int) -> None:
        assert server.put(f"a/b/{i % 2}/{i}").json is True and server.delete(f"a/b/{i % 2}/{i}").json

    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        list(pool.map(put_and_delete, range(24)))
    assert os.listdir(node.mount) == ["v"]
    deep = "d/" * 1500 + "key"
    assert server.put(deep, b"v").json and server.get(deep).values == {deep: b"v"}


@pytest.mark.long
def test_a_directory_with_settings_of_its_own_stays(node: Node, server: Any) -> None:
    changes = {"mode": "chmod 711", "owner": "chown 12", "group": "chgrp 12", "sticky": "chmod +t",
               "acl": "setfacl -m u:12:r", "default": "setfacl -m d:u:12:r",
               "ttl": "setfattr -n user.raftfs.ttl -v 1h", "note": "setfattr -n user.note", "none": "touch"}
    parents = {"plain": "true", "acls": "setfacl -m d:u:13:rwx", "mask": "setfacl -m d:o::-,d:g::-",
               "setgid": "chmod g+s"}
    for parent, setting in parents.items():
        os.makedirs(node.path(f"{parent}/mkdir"))
        run(*setting.split(), node.path(parent))
        keys = [f"{parent}/{name}/key" for name in [*changes, "mkdir"]]
        assert server.txn(*(operation("set", key) for key in keys)).status == 200
        for name, change in changes.items():
            run(*change.split(), node.path(f"{parent}/{name}"))
        assert server.txn(*(operation("delete", key) for key in keys)).status == 200
        assert set(os.listdir(node.path(parent))) == {*changes, "mkdir"} - {"none"}
    os.makedirs(node.path("empty/and/nested"))
    assert server.put("empty", b"replaced").json and node.read("empty") == "replaced"


@pytest.mark.long
def test_a_full_volume_takes_an_overwrite_of_the_same_size(node: Node, server: Any) -> None:
    ctl_ok(node, "volume", "create", "v")
    session = server.new_session()
    for key in "v/plain", "v/cas", "v/flags?flags=7", f"v/lock?acquire={session}":
        assert server.put(key, b"old").json
    ctl_ok(node, "volume", "set", "v", "--quota", str(volumes(node)["v"]["bytes"]))
    assert server.put("v/plain", b"more").status == 507
    for key in ("v/plain", f"v/cas?cas={server.get('v/cas').consul_index}", "v/flags?flags=8",
                f"v/lock?acquire={session}", f"v/lock?release={session}"):
        assert server.put(key, b"new").text == "true"
    assert set(server.get("v?recurse").values.values()) == {b"new"}


def test_a_prefix_has_no_swap_files_of_editors(node, server):
    swaps = {"db/.config.swp": b"b0VIM 9.0\0\x98\xf3", "db/.config.swo": b"b0nano 7.2",
             "db/.large.swp": b"b0VIM".ljust(2**20 + 1), "db/only/.new.swp": b"b0VIM"}
    keys = {"db/.empty.swp": b"", "db/.key.swp": b"b0", "db/config": b"b0VIM", "db/config.swp": b"b0VIM",
            "db/kept/.key.swx": b"value"}
    for path, value in {**swaps, **keys}.items():
        os.makedirs(os.path.dirname(node.path(path)), exist_ok=True)
        with open(node.path(path), "wb") as f:
            f.write(value)
    for option in "", "&stale":
        assert server.get(f"db/?recurse{option}").values == keys
        assert server.get(f"db?keys{option}").json == list(keys)
        assert server.get(f"db/?keys&separator=/{option}").json == [*list(keys)[:-1], "db/kept/"]
    for others in [], [operation("delete", "absent")]:
        results = server.txn(operation("get-tree", "db/"), *others).json["Results"]
        assert [result["KV"]["Key"] for result in results] == list(keys)
    assert server.get("db/only/?recurse").status == 404
    for path, value in keys.items():
        assert server.get(path).values == {path: value}
    for path in swaps:  # what a listing leaves out is no key
        status, words = (413, "larger than 1 MiB") if "large" in path else (403, "swap file")
        for reply in server.get(path), server.txn(operation("get", path)):
            assert reply.status == status and words in reply.text
    assert server.delete("db/?recurse").json and os.listdir(node.path("db")) == []
