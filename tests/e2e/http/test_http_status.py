# SPDX-License-Identifier: MIT
"""/health, /metrics and /api/status, while members and the mount itself come and go."""
import concurrent.futures
import os

import pytest

from cluster import run, write_until_done
from web import TOKEN, until

MOUNT_PATHS = ["/health", "/health?quorum", "/metrics", "/api/status", "/api/keys/key", "/api/changes"]


def members(status):
    return {member["name"]: member for member in status["node"]["members"]}


def status_under(leader, server, node):
    """Transfers the leadership if another has it: a slow machine causes elections."""
    def probe():
        status = server.wait_status("a leader", lambda s: s["state"] == "leader")
        if status["node"]["leader"] == leader.name:
            return status
        write_until_done(node, ".leader", leader.name)
        return None
    return until(f"the lead of {leader.name}", probe)


def test_an_election_and_a_lost_quorum(three, serve):
    leader = three.leader()
    watched, third = three.others(leader)
    server = serve(watched.mount)
    assert server.wait("/health", 200).text == "ok\n"
    before = status_under(leader, server, watched)

    leader.kill()
    after = server.wait_status("another leader", lambda s: s["state"] == "leader"
                               and s["node"]["leader"] != leader.name and not members(s)[leader.name]["up"])
    assert before["node"]["term"] <= after["node"]["term"] <= int(watched.status()["term"])
    assert members(after)[leader.name]["lag"] is None
    assert members(after)[after["node"]["leader"]]["role"] == "leader"
    server.wait("/health", 503, f"{leader.name} at {leader.address} cannot be reached")
    server.wait("/health?quorum", 200, "cannot be reached")
    server.wait_status("the condition", lambda s: s["node"]["health_condition"] == "voter_down")

    third.kill()
    lost = server.wait_status("the loss of the quorum", lambda s: s["state"] == "no_quorum")
    assert (lost["node"]["leader"], lost["node"]["voters_up"], lost["node"]["voters"]) == (None, 1, 3)
    assert "leader" not in [member["role"] for member in lost["node"]["members"]]
    server.wait("/health?quorum", 503, "no quorum")
    server.wait("/metrics", 200, "raftfs_quorum")
    assert server.ask("/").status == 200
    server.wait("/api/keys/absent", 503, token=TOKEN)  # once no lease is left, its absence is unknown

    third.restart()
    timeline = server.wait_status("a quorum", lambda s: s["state"] == "leader")["timeline"]
    periods = iter((period["state"], period["leader"]) for period in timeline)
    assert all(period in periods for period in [
        ("leader", before["node"]["leader"]), ("leader", after["node"]["leader"]), ("no_quorum", None)])
    ages = [period["age_ms"] for period in timeline]
    assert ages == sorted(ages, reverse=True)


def test_leader_and_follower_show_each_members_lag_and_version(three, serve):
    node = three.nodes[0]
    server = serve(node.mount)
    for leader in three.nodes[:2]:
        until("no lag", lambda: status_under(leader, server, node)["node"]["members"],
              lambda shown: [member["lag"] for member in shown] == [0, 0, 0])
    versions = [member.status()["version"] for member in three.nodes]
    server.wait_status("all versions", lambda s: s["node"] and [
        member["version"] for member in s["node"]["members"]] == versions)


def test_metrics_and_write_rates(node, server):
    def names(text):
        return {line.split("{")[0] for line in text.splitlines() if not line.startswith("#")}

    reply = server.wait("/metrics", 200)
    assert reply.headers["Content-Type"].startswith("text/plain; version=0.0.4")
    assert names(reply.text) == names(node.read(".raft/metrics")) | {"raftfs_http_refused_requests_total"}
    assert reply.text.endswith("\n")

    def busy_points():
        node.write("secret-name", "value")
        return [point for point in server.ask("/api/status").json["writes"] if point["changes_per_s"]]
    point = until("a rate", busy_points)[0]
    assert point["entries_per_s"] > 0 and point["mean_ms"] > 0
    idle = server.wait_status("an idle second", lambda s: s["writes"][-1]["changes_per_s"] == 0)
    assert idle["writes"][-1]["mean_ms"] is None and idle["writes"][-1]["p99_ms"] is None
    assert "secret-name" not in str(idle)


def test_the_mount_is_missing_dead_and_mounted_again(cluster, serve):
    node = cluster.add()
    decoys = {".status": "health: ok\nquorum: yes 1/1\nleader: a\n", "key": "bare", ".raft/metrics": "a 1\n"}
    os.mkdir(node.path(".raft"))
    for name, text in decoys.items():
        node.write(name, text)
    server = serve(node.mount)

    def all_fail(reason):
        for path in MOUNT_PATHS:
            server.wait(path, 503, reason, TOKEN)
        assert server.ask("/api/status").json["node"] is None

    def all_work():
        for path in MOUNT_PATHS:
            server.wait(path, 200, token=TOKEN)
        assert server.key("key").json["value"] == "replicated"

    all_fail("no raftfs is mounted")
    run("rm", "-r", *map(node.path, [".status", "key", ".raft"]))
    node.start()
    write_until_done(node, "key", "replicated")
    all_work()
    node.kill()
    all_fail("has exited")
    node.restart()
    all_work()
    until("umount", lambda: run("umount", node.mount, check=False).returncode == 0)
    assert node.reap() == 0
    all_fail("no raftfs is mounted")
    os.rmdir(node.mount)
    all_fail("no raftfs is mounted")
    os.mkdir(node.mount)
    node.restart()
    all_work()


def test_a_subdirectory_is_not_a_mount(node, serve):
    os.mkdir(node.path("sub"))
    node.write("sub/.status", "health: ok\n")
    serve(node.path("sub")).wait("/health", 503, "no raftfs is mounted")


@pytest.mark.long
@pytest.mark.real_deadlines
def test_a_stopped_daemon_gives_503_and_holds_few_threads(node, server, serve):
    node.write("key", "value")
    server.wait("/health", 200)
    node.pause()
    with concurrent.futures.ThreadPoolExecutor(100) as pool:
        paths = [path for path in MOUNT_PATHS if path != "/api/status"] * 20
        for reply in pool.map(lambda path: server.ask(path, TOKEN), paths):
            assert reply.status == 503 and "does not answer" in reply.text
    server.wait("/api/status", 503, "does not answer")
    assert server.ask("/").status == 200
    tasks = f"/proc/{server.process.pid}/task"
    until("the end of the connections' threads", lambda: len(os.listdir(tasks)), lambda n: n <= 2 * 16 + 7)

    late = serve(node.mount)  # it starts, answers and frees its port while the mount hangs
    assert late.ask("/health").status == 503
    late.process.terminate()
    until("the end of listening", lambda: not run("ss", "-Hltn", f"sport = :{late.port}").stdout)

    node.resume()
    late.stop()
    server.wait("/health", 200)
    server.wait("/api/keys/key", 200, "value", TOKEN)
    until("the end of the abandoned calls", lambda: len(os.listdir(tasks)), lambda n: n <= 7)
