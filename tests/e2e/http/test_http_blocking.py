# SPDX-License-Identifier: MIT
"""Consul's blocking queries. One that misses its change waits for ten minutes, and fails the test."""
import contextlib
import os
import resource
import signal

import pytest

from clients import Fleet
from cluster import run, until_done, write_until_done
from transactions import commit
from web import APP_TOKEN, TOKEN, Server, receive, send, until


def test_no_change_is_missed_during_a_query_or_between_two(node, server):
    changes = [
        "echo new >top/app/key", "echo more >>top/app/key", "rm top/app/key", "ln old/app/key top/app/key",
        "mv older top/app/key", "mv top/app/key away", "mv away top/app/key", "mv top/app top/moved",
        "mv top/moved top/app", "mv top was && mv old top", "rm -r top", "mv was top",
    ]
    watched = ["top/app/key", "top/app/?recurse", "top/ap?keys"]
    for blocks_first in True, False:
        assert node.shell("""set -e; rm -rf top; echo 1 >older; mkdir -p old/app top/app
                             echo 2 >old/app/key; echo 3 >top/app/key""").returncode == 0
        for change in changes:
            before = [server.get(path) for path in watched]
            waiting = [send(server, *query) for query in zip(watched, (b.consul_index for b in before))
                       if blocks_first]
            server.wait_blocked(len(waiting))
            assert node.shell(change).returncode == 0
            waiting = waiting or [send(server, path, b.consul_index) for path, b in zip(watched, before)]
            key, tree, names = map(receive, waiting)
            assert key.consul_index != before[0].consul_index, change
            assert tree.consul_index > before[1].consul_index, change
            assert names.consul_index > before[2].consul_index, change
            if not blocks_first:
                assert key.values == tree.values == server.get(watched[0]).values != before[0].values, change


@pytest.mark.each_parameter
@pytest.mark.parametrize("blocks_first", [True, False])
def test_a_change_of_consuls_attributes_is_a_change_of_the_key(node, server, blocks_first):
    session = server.new_session()
    assert server.put(f"key?flags=1&acquire={session}", b"value").json
    written = os.stat(node.path("key")).st_mtime_ns
    for change, field, value in [("setfattr -n user.consul.flags -v 2 key", "Flags", 2),
                                 ("setfattr -x user.consul.session key", "Session", None),
                                 (f"printf 'setxattr key user.consul.session {session}\\ncommit\\n' "
                                  ">.raft/txn", "Session", session),
                                 ("printf 'removexattr key user.consul.session\\ncommit\\n' >.raft/txn",
                                  "Session", None),
                                 ("printf 'setxattr key user.consul.flags 3\\ncommit\\n' >.raft/txn",
                                  "Flags", 3),
                                 ("setfattr -x user.consul.flags key", "Flags", 0)]:
        index = server.get("key").consul_index
        if blocks_first:
            waiting = send(server, "key", index)
            server.wait_blocked(1)
        node.shell(change).check_returncode()
        reply = receive(waiting if blocks_first else send(server, "key", index))
        assert reply.json[0].get(field) == value and reply.values == {"key": b"value"}, change
        assert reply.consul_index == reply.json[0]["ModifyIndex"] > index, change
        assert server.put(f"key?cas={index}", b"lost update").json is False, change
    assert os.stat(node.path("key")).st_mtime_ns == written
    node.shell("chmod 600 key; setfattr -n user.other key").check_returncode()
    assert server.get("key").consul_index == reply.consul_index


def test_other_changes_leave_a_query_and_its_index_alone(node, server):
    server.get("?keys")  # from now on the events are known
    server.put("app/key", b"value")
    watched = [("app/key", TOKEN), ("app/absent", TOKEN), ("app/?recurse", TOKEN), ("app?keys", APP_TOKEN)]
    indexes = [server.get(*query).consul_index for query in reversed(watched)][::-1]
    assert indexes[0] == indexes[2]
    server.put("between", b"two queries")
    waiting = [send(server, path, index, token) for (path, token), index in zip(watched, indexes)]
    server.wait_blocked(4)
    last = send(server, "last", server.get("last").consul_index)
    assert node.shell("echo 1 >apple; mkdir other; mv apple other; rm -r other; echo 1 >last").returncode == 0
    assert receive(last).status == 200
    timed_out = [receive(send(server, path, index, token, "50ms"))
                 for (path, token), index in zip(watched, indexes)]
    assert [reply.consul_index for reply in timed_out] == indexes
    assert [reply.status for reply in timed_out] == [200, 404, 200, 200]
    server.wait_blocked(4)

    from_the_future = send(server, "app/key", 2**63)
    server.wait_blocked(5)
    commit(node.mount, "put app/key new", "put app/absent here")
    assert [receive(query).status for query in waiting] == [200] * 4
    assert receive(from_the_future).values == {"app/key": b"new"}


@pytest.mark.long
def test_changes_across_compacted_events_and_restarts(node, server, serve):
    def start():
        server.put("app/key", b"value")
        server.put("app/other", b"value")
        return [(path, server.get(path).consul_index) for path in ("app/key", "app/?recurse")]

    def deletion_is_seen(waiting):
        key, tree = map(receive, waiting)
        assert key.status == 404 and list(tree.values) == ["app/other"]

    queries = start()
    os.unlink(node.path("app/key"))
    other = serve(node.mount)
    deletion_is_seen([send(other, *query) for query in queries])

    queries = start()
    waiting = [send(server, *query) for query in queries]
    server.wait_blocked(2)
    server.process.send_signal(signal.SIGSTOP)
    until("a stopped server", lambda: set(run("ps", "-To", "s=", str(server.process.pid)).stdout.split()),
          lambda states: states == {"T"})
    os.unlink(node.path("app/key"))
    deep = "/".join(["x" * 250] * 15)
    os.makedirs(node.path(deep))
    for _ in range(6):  # over 4 MiB of events
        commit(node.mount, *[f"put {deep}/flood v"] * 250)
    server.process.send_signal(signal.SIGCONT)
    deletion_is_seen(waiting)

    queries = start()
    waiting = [send(server, *query) for query in queries]
    server.wait_blocked(2)
    node.kill()
    assert [receive(query).status for query in waiting] == [500, 500]
    node.restart()
    until_done(lambda: os.unlink(node.path("app/key")))
    deletion_is_seen([send(server, *query) for query in queries])

    node.stop()
    run("rm", "-r", node.data)
    node.restart()  # a new cluster, with lower indexes
    node.wait_level()
    waiting = [send(server, *query) for query in start()]
    server.wait_blocked(2)
    os.unlink(node.path("app/key"))
    deletion_is_seen(waiting)


@pytest.mark.long
def test_a_node_that_is_cut_from_its_leader_ends_its_queries(cluster, serve):
    """It still reaches a majority, but gets no events."""
    cluster.add_namespaces(3)
    cluster.start_all(["-o", "timeout=30"])  # longer than raftfs-http waits
    leader, third, behind = cluster.nodes
    write_until_done(leader, "key", "old")
    write_until_done(leader, ".leader", leader.name)
    server = serve(behind.mount)
    # After a recursive read the events are known, so their start does not wake the query.
    index = until("a get", lambda: server.get("?recurse"), lambda r: r.status == 200).json[0]["ModifyIndex"]
    query = send(server, "key", index)
    server.wait_blocked(1)
    with contextlib.ExitStack() as stack:
        for source, target in (leader, behind), (behind, leader):
            route = ["blackhole", target.address.partition(":")[0]]
            run("ip", "-n", source.netns, "route", "add", *route)
            stack.callback(run, "ip", "-n", source.netns, "route", "del", *route)
        write_until_done(third, "key", "new")
        reply = receive(query)
    if reply.status == 500:
        assert "No cluster leader" in reply.text
    else:  # another node was elected
        assert reply.values == {"key": b"new"}


def test_limit_departed_clients_and_revoked_tokens(node, serve):
    server = serve(node.mount, connections=16)
    server.put("app/key", b"value")
    index = server.get("app/key").consul_index
    waiting = [send(server, "app/key", index) for _ in range(12)]
    server.wait_blocked(12)
    refusal = receive(send(server, "app/key", index))
    assert refusal.status == 429 and "12 queries are blocked" in refusal.text
    for connection in waiting:
        connection.close()
    until("the end of their threads", server.threads,
          lambda names: names.total() - names["report"] <= 6 and not names["tracker"])

    revoked, kept = send(server, "app/key", index, APP_TOKEN), send(server, "app/key", index)
    server.wait_blocked(2)
    with open(server.tokens, "w") as f:
        f.write(f"{TOKEN} rw\n")
    server.process.send_signal(signal.SIGHUP)
    server.hear("tokens loaded", 2)
    node.write("app/key", "secret")
    assert receive(revoked).status == 403 and receive(kept).values == {"app/key": b"secret"}
    until("umount", lambda: run("umount", node.mount, check=False).returncode == 0)
    assert node.reap() == 0


def test_a_clients_mount_serves_its_volume(top):
    with contextlib.closing(Fleet(top)) as fleet:
        fleet.start(1, ("-o", "timeout=30"))
        member = fleet.nodes[0]
        client = fleet.client(fleet.volume("web"))
        commit(member.mount, "put outside secret", "put web/a 1", "put web/b 2")
        client.wait_value("b", "2")
        server = Server(top, client.mount)
        server.start()
        try:
            server.wait("/health", 200)
            assert server.ask("/v1/status/leader").json == member.address
            listing = server.get("?recurse")
            assert listing.values == server.get("?recurse&stale").values == {"a": b"1", "b": b"2"}
            waiting = [send(server, "?recurse", listing.consul_index),
                       send(server, "a", server.get("a").consul_index)]
            server.wait_blocked(2)
            os.unlink(member.path("web/a"))
            assert [receive(query).values for query in waiting] == [{"b": b"2"}, {}]
            assert server.put("b").status == 403
        finally:
            server.stop()


@pytest.mark.long
def test_a_thousand_queries_sleep_until_their_change(node, server):
    def switches():
        """Of each blocked thread."""
        counts = {}
        for task in os.listdir(f"/proc/{server.process.pid}/task"):
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):
                with open(f"/proc/{server.process.pid}/task/{task}/status") as f:
                    status = dict(line.split(":\t", 1) for line in f if ":\t" in line)
                if status["Name"] == "blocked\n":
                    counts[task] = status["voluntary_ctxt_switches"] if status["State"][0] == "S" else None
        return counts

    hard = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    server.put("key", b"old")
    index = server.get("key").consul_index
    waiting = []
    while len(waiting) < 1000:  # in steps, so that none waits long for the mount
        waiting += [send(server, "key?raw", index) for _ in range(200)]
        server.wait_blocked(len(waiting))
    before = until("sleep", switches, lambda counts: None not in counts.values())
    other = send(server, "other", server.get("other").consul_index)
    server.put("other")
    assert receive(other).status == 200
    after = until("sleep", switches, lambda counts: len(counts) == 1000)
    assert after == before
    node.write("key", "new")
    assert {receive(query).body for query in waiting} == {b"new"}
