# SPDX-License-Identifier: MIT
"""With consistency=fallback a read proves nothing, so nothing may take it for proof of a quorum.

The tests share one outage, and check the two tables under "Fallback" in docs/design/architecture.md.
"""
import json
import os
import shutil
import tempfile
import types

import pytest

from clients import Fleet
from cluster import PATIENCE_S, until_done, write_until_done
from commands import ctl
from key_files import new_key
from web import TOKEN, Server

FALLBACK = ["-o", "consistency=fallback,timeout=1"]
NO_QUORUM = 4  # raftfsctl's exit status


@pytest.fixture(scope="module")
def outage():
    """A member and an rw client that fall back, and raftfs-http on the member."""
    top = tempfile.mkdtemp(prefix="raftfs-e2e-")
    fleet = Fleet(top)
    try:
        lost, member = fleet.add(), fleet.add()
        member.own_options += FALLBACK
        fleet.start_all()
        client = fleet.client(fleet.volume("v", "rw"), [member], FALLBACK)
        for value in "first", "value":
            write_until_done(member, "v/key", value)
        client.wait_value("key", "value")
        os.mkdir(f"{top}/same")
        shutil.copy(member.path("v/key"), f"{top}/same/key")
        until_done(lambda: os.listdir(member.mount))
        with Server(top, member.mount) as server:
            lost.kill()
            for node in member, client:
                node.wait("the fallback", lambda s: s["fallback"] == "yes" and s["leader"] == "-")
            assert member.read("v/key") == client.read("key") == "value"
            yield types.SimpleNamespace(fleet=fleet, member=member, client=client, server=server)
    finally:
        fleet.close()
        shutil.rmtree(top)


def run_line(outage, node, line):
    return ctl(getattr(outage, node), *line.split(), status=None, cwd=outage.fleet.top, timeout=PATIENCE_S)


def fails(node, line, status=NO_QUORUM):
    def check(outage):
        answer = run_line(outage, node, line)
        assert (answer.returncode, answer.stdout) == (status, ""), answer
    return pytest.param(check, id=f"{node}: {line}")


def prints(node, line, text, status=0):
    def check(outage):
        answer = run_line(outage, node, line)
        assert answer.returncode == status and text in answer.stdout, answer
    return pytest.param(check, id=f"{node}: {line}")


def answers(path, status, text=""):
    def check(outage):
        reply = outage.server.ask(path, token=None if path.startswith("/health") else TOKEN)
        assert reply.status == status and text in reply.text, reply
    return pytest.param(check, id=path)


def backup_may_be_stale(outage):
    refused = run_line(outage, "member", "backup -")
    assert (refused.returncode, refused.stdout) == (NO_QUORUM, "") and "--yes" in refused.stderr, refused
    answer = run_line(outage, "member", "-o json backup --yes backup.db")
    assert json.loads(answer.stdout)["may_be_stale"] and "may be stale" in answer.stderr, answer


def status_and_metrics_deny_a_quorum(outage):
    for node, metric in (outage.member, "quorum"), (outage.client, "client_connected"):
        status = node.status()
        assert status["quorum"].startswith("no ") and "no quorum" in status["health"], status
        assert (node.metric(metric), node.metric("healthy"), node.metric("fallback")) == (0, 0, 1)


def an_unknown_key_is_not_called_wrong(outage):
    """It may have been added while this member was away."""
    client = outage.fleet.new_client(new_key(), [outage.member])
    client.start(options=["-o", "timeout=0.1"])
    client.hear("and has a quorum")
    assert client.metric("client_key_refused") == 0
    client.stop()


@pytest.mark.each_parameter
@pytest.mark.parametrize("check", [
    backup_may_be_stale,
    status_and_metrics_deny_a_quorum,
    an_unknown_key_is_not_called_wrong,
    fails("member", "get v/key"),
    fails("member", "get v/absent"),
    fails("member", "get --prefix v/"),
    fails("member", "sync same v"),
    fails("member", "sync same v --dry-run"),
    fails("member", "diff v/key"),
    fails("member", "undo v/key --dry-run"),
    fails("member", "volume list"),
    fails("member", "volume create v --if-absent"),
    fails("member", "client list"),
    fails("member", "members promote node2"),
    fails("member", "lead node2"),
    fails("member", "lock v/key -- echo locked"),
    fails("member", "-t 0 wait"),
    prints("member", "log v/key", "v/key"),
    prints("member", "status", "no quorum", status=5),
    fails("client", "get key"),
    fails("client", "sync same ./client1"),
    fails("client", "lock key -- echo locked"),
    prints("client", "-o json -t 0 wait", '"fallback":'),
    answers("/health", 503, "no quorum"),
    answers("/health?quorum", 503, "no quorum"),
    answers("/v1/status/leader", 200, '""'),
    answers("/v1/kv/v/key", 500),
    answers("/v1/kv/v/absent", 500),
    answers("/v1/kv/v/?recurse", 500),
    answers("/v1/kv/v/?keys&separator=/", 500),
    answers("/v1/session/list", 500),
    answers("/v1/kv/v/key?stale&raw", 200, "value"),
    answers("/api/keys/v/key", 503),
    answers("/api/keys/v/key?stale", 200),
])
def test_a_read_from_the_replica_is_no_proof_of_a_quorum(outage, check):
    check(outage)
