# SPDX-License-Identifier: MIT
"""What a prefix's X-Consul-Index promises, and what watching and listing a prefix cost."""
import concurrent.futures
import contextlib
import json
import os
import random
import resource

import pytest

from transactions import commit
from web import APP_TOKEN, TOKEN, receive, send, until

DEEP = "/".join(["x" * 250] * 15)


def bytes_read(server):
    with open(f"/proc/{server.process.pid}/io") as f:
        return int(f.readline().split()[1])


def test_a_query_with_a_current_index_reads_nothing(server):
    for i in range(8):
        server.put(f"app/{i}", b"v" * 2**19)
    index = server.get("app/?recurse").consul_index
    before = bytes_read(server)
    waiting = [send(server, "app/?recurse", index) for _ in range(4)]
    server.wait_blocked(4)
    assert bytes_read(server) - before < 8 * 2**19
    server.delete("app/?recurse")
    assert [receive(query).status for query in waiting] == [404] * 4


def test_the_first_index_of_a_prefix_stays_beside_changes_elsewhere(node, server):
    """The node records events only from the first request for them, and all before is a gap."""
    for i in range(8):  # so that the read takes longer than a change
        server.put(f"app/{i}", b"v" * 2**19)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        first = pool.submit(server.get, "app/?recurse")
        while not first.done():
            commit(node.mount, "put other v")
    assert server.get("app/?recurse").consul_index == first.result().consul_index


@pytest.mark.long
def test_many_watchers_of_a_large_prefix_hinder_no_other_request(node, server):
    """They arrive at once, as after a restart of the server."""
    names = [f"app/{i}" for i in range(5000)]
    for start in range(0, len(names), 500):
        commit(node.mount, "mkdirs app", *(f"put {name} v" for name in names[start:start + 500]))
    hard = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    before = bytes_read(server)
    index = server.get("app/?keys").consul_index
    one_read = bytes_read(server) - before

    waiting = []
    for _ in range(5):
        waiting += [send(server, "app/?keys", index) for _ in range(100)]
        assert server.put("other").status == 200
    server.wait_blocked(500)
    assert bytes_read(server) - before < 10 * one_read
    assert server.delete(names.pop()).status == server.put("other").status == 200
    (status, body), = {(reply.status, reply.body) for reply in map(receive, waiting)}
    assert status == 200 and json.loads(body) == sorted(names)


@pytest.mark.long
def test_new_keys_elsewhere_move_no_index(node, server):
    prefixes = [f"idle{i}/?keys" for i in range(40)]
    server.get("?keys")  # from now on the events are known
    commit(node.mount, "mkdir other", *(f"mkdir idle{i}" for i in range(20)),
           *(f"put idle{i}/key v" for i in range(20)))
    before = [server.get(prefix).consul_index for prefix in prefixes]
    rng = random.Random(1)
    for _ in range(4):
        commit(node.mount, *(f"put other/{rng.randbytes(100).hex()} v" for _ in range(512)))
    assert [server.get(prefix).consul_index for prefix in prefixes] == before


@pytest.mark.long
def test_servers_agree_on_the_index_of_an_idle_prefix(cluster, serve):
    cluster.start(3, ("-o", "timeout=30"))
    servers = []
    for node in cluster.nodes:
        node.wait_level()
    commit(cluster.nodes[0].mount, "mkdir app", "put app/key v")
    for node in cluster.nodes:  # the events of each begin at another index
        commit(node.mount, "put other v")
        servers.append(serve(node.mount))
        index = servers[-1].get("app/?recurse").consul_index
    for server in servers * 2:
        reply = receive(send(server, "app/?recurse", index, wait="1ms"))
        assert (reply.consul_index, reply.values) == (index, {"app/key": b"v"})
    os.unlink(node.path("app/key"))
    replies = [receive(send(server, "app/?recurse", index)) for server in servers]
    assert len({reply.consul_index for reply in replies}) == 1 and replies[0].consul_index > index


@pytest.mark.long
def test_content_never_changes_under_the_same_index(node, server):
    """A deletion changes no revision."""
    names = [f"app/{i:03}" for i in range(300)]
    commit(node.mount, "mkdir app", *(f"put {name} v" for name in names))

    def watch():
        seen = []
        while not seen or seen[-1][1] > 1:
            reply = server.get("app/?keys")
            seen.append((reply.consul_index, len(reply.json)))
        assert [index for index, _ in seen] == sorted(index for index, _ in seen)
        return seen

    with concurrent.futures.ThreadPoolExecutor() as pool:
        watchers = [pool.submit(watch) for _ in range(3)]
        for name in names[:-1]:
            os.unlink(node.path(name))
        pairs = {pair for watcher in watchers for pair in watcher.result()}
    assert len(dict(pairs)) == len(pairs)


@pytest.mark.long
def test_a_level_is_listed_without_all_that_is_beneath_it(node, server):
    commit(node.mount, f"mkdirs app/big/{DEEP}", "put app/key v")
    for start in range(0, 9000, 250):  # over 32 MiB of names
        commit(node.mount, *(f"put app/big/{DEEP}/{i} v" for i in range(start, start + 250)))
    assert server.get("app/?keys").status == 413
    for option in "", "&stale":
        assert server.get(f"app/?keys&separator=/{option}").json == ["app/big/", "app/key"]
    assert server.get("?keys&separator=/").json == server.get("?keys&separator=/", APP_TOKEN).json == ["app/"]
    assert server.get(f"app/big/{DEEP[:-251]}?keys&separator=/").json == [f"app/big/{DEEP[:-251]}/"]

    level = f"app/big/{DEEP}"
    commit(node.mount, *(f"mkdirs {level}/{name}" for name in ("empty/a", "deep/a/b", "value", "both")),
           *(f"put {level}/{name} b0VIM" for name in ("deep/a/.#value", "value/.#value", "both/.#value",
                                                      "both/+", "empty/.a.swp", ".0.swp", ".#folder")))
    names = sorted(["", *map(str, range(9000)), "deep/", "value", "both", "both/"])
    assert server.get(f"{level}/?keys&separator=/").json == [f"{level}/{name}" for name in names]
    commit(node.mount, *(f"mkdir app/many{i}" for i in range(500)))  # too many for their witnesses
    assert server.get("app/?keys&separator=/").json == ["app/big/", "app/key"]


@pytest.mark.long
def test_a_large_level_is_listed_while_its_directories_vanish(node, server):
    keys, empty = [f"{DEEP}/key{i}" for i in range(10)], [f"{DEEP}/empty{i}" for i in range(25)]
    for key in keys:
        assert server.put(key, b"v").json and server.put(f"{key}/child", b"v").json
    commit(node.mount, *(f"mkdir {path}" for path in empty))
    for start in range(0, 9000, 250):  # over 32 MiB of names
        commit(node.mount, *(f"put {DEEP}/{i} v" for i in range(start, start + 250)))

    def is_walking():
        names = []
        for fd in os.scandir(f"/proc/{server.process.pid}/fd"):
            with contextlib.suppress(FileNotFoundError):
                names.append(os.readlink(fd.path))
        return any(name.endswith(f".raft/local/{DEEP}") for name in names)

    @contextlib.contextmanager
    def walk():
        with concurrent.futures.ThreadPoolExecutor() as pool:
            listing = pool.submit(server.get, f"{DEEP}/?keys&separator=/")
            until("the walk", lambda: is_walking() or listing.done())
            yield listing
        assert listing.result().status == 200, listing.result().text
        assert [name for name in listing.result().json if name in keys] == keys

    with walk():
        for key in keys:
            assert server.delete(f"{key}/child").json and os.path.isfile(node.path(key))
    with walk() as listing:
        for _ in range(25):
            if not listing.done():
                commit(node.mount, *(f"{verb} {path}" for path in empty for verb in ("delete", "mkdir")))


def test_a_level_has_the_subdirectories_that_hold_keys(node, server):
    commit(node.mount, "mkdirs app/empty/a/b", "mkdirs app/link", "symlink app/link/l /", "mkdirs app/a-b/c",
           "put app/a-b/c/key v", "put app/key v", *(f"mkdirs app/a/{i}" for i in range(200)),
           "put app/a/150/key v")
    server.put("app/folder/")
    expected = ["app/a-b/", "app/a/", "app/folder/", "app/key"]
    assert server.get("app/?keys&separator=/").json == expected
    assert server.get("app/a?keys&separator=/").json == expected[:2]
    assert server.get("app/empty/?keys&separator=/").status == 404
    commit(node.mount, *(f"mkdirs app/many{i}" for i in range(500)), "put app/many7/key v")
    assert server.get("app/?keys&separator=/").json == [*expected, "app/many7/"]


def test_wait_takes_the_durations_of_go(server):
    server.put("key")
    index = server.get("key").consul_index
    for wait in "300us", "300%C2%B5s", "300%CE%BCs", "7ns", ".001234567890s", "%2B1ms2us", ".5ms", "1msec":
        assert receive(send(server, "key", index, wait=wait)).consul_index == index, wait
    for wait in "0", "-1s", "1h0m0.5s", "5min":
        assert server.get(f"key?wait={wait}").status == 200, wait
    for wait in "5", "s", ".s", "1x", "1..s", "--1s", "1s-1s", "99999999999999999999999ns":
        assert server.get(f"key?wait={wait}").status == 400, wait


def test_a_body_of_many_values_takes_little_memory(server):
    def peak_mib():
        with open(f"/proc/{server.process.pid}/status") as f:
            return next(int(line.split()[1]) for line in f if line.startswith("VmHWM")) / 1024

    def refusal(body):
        reply = server.ask("/v1/txn", TOKEN, "PUT", body=body)
        return reply.status, reply.text

    many = "[" + ",".join(["{}"] * 349000) + "]"
    before = peak_mib()
    assert refusal(many) == (413, "Transaction contains too many operations (349000 > 128)\n")
    assert refusal(f'[{{"KV":{many}}}]')[0] == refusal("[" * 2000 + "]" * 2000)[0] == 400
    assert peak_mib() - before < 50  # Jansson would take 78
