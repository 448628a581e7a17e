# SPDX-License-Identifier: MIT
"""raftfsctl client list shows the clients of all members, and names a member that does not answer."""
import contextlib
import os
import re
import resource
import struct
import subprocess
import time

import pytest

from cluster import PATIENCE_S
from commands import CTL, ctl_json
from mock_client import PASSED, MockClient, barrier
from waiting import eventually


def listed(node):
    """{credential: (the members of its connections, the members that did not answer)}"""
    return {row["name"]: (sorted(c["member"] for c in row["connections"]), row["unknown_members"])
            for row in ctl_json(node.mount, "client", "list")}


def table(node):
    return subprocess.run([CTL, "-m", node.mount, "client", "list"], capture_output=True, text=True,
                          check=True, timeout=PATIENCE_S)


def test_every_member_lists_the_clients_of_all(fleet):
    fleet.start(3)
    one, two, three = fleet.nodes
    three.stop()
    at = three.start_argv.index("-client-addr")
    del three.start_argv[at:at + 2]
    three.restart()
    key = fleet.volume("web")
    for name in "web-2", "we":
        fleet.credential(name, "web")
    clients = [fleet.client(key, [member]) for member in (one, two)]
    idle = {"we": ([], []), "web-2": ([], [])}
    for node in fleet.nodes:
        eventually("both", lambda node=node: listed(node) == {
            "web": (sorted(fleet.member_of(c).name for c in clients), []), **idle})
    version = re.escape(clients[0].status()["version"])
    line = rf"  connected from 127\.0\.0\.1:\d+ member=node[12] lag=0 version={version}\n"
    expected = rf"NAME .*\nwe .*\n  not connected\nweb .*\n({line}){{2}}web-2 .*\n  not connected\n"
    eventually("the table", lambda: re.fullmatch(expected, table(one).stdout))

    fleet.stop_clients()
    two.pause()
    eventually("a silent member", lambda: three.read(".raft/connections") == "unknown: node2\n")
    two.kill()
    one.wait("a leader", lambda s: s["quorum"] == "yes 2/3" and s["leader"] in (one.name, three.name))
    eventually("a dead member", lambda: listed(one)["web"] == ([], ["node2"]))
    r = table(one)
    assert "not connected" not in r.stdout and r.stdout.count("\n  unknown: no answer from node2") == 3
    assert "clients may be missing: no answer from node2" in r.stderr


def test_lag_counts_only_changes_of_the_volume(fleet):
    fleet.start(1)
    (member,) = fleet.nodes
    key = fleet.volume("web")
    with MockClient(member.client_address, key) as mock:  # from now on the member keeps records
        mock.handshake()
        mock.catch_up()
    indexes = []
    for k in range(3):
        os.mkdir(member.path(f"web/{k}"))
        indexes.append(int(member.status()["applied_index"]))
        for outside in range(3):
            os.mkdir(member.path(f"outside{k}.{outside}"))

    with MockClient(member.client_address, key) as mock:
        mock.handshake()
        for applied, lag in (indexes[0], 2), (indexes[0] + 2, 2), (indexes[1], 1), (indexes[2], 0):
            def shows_it(applied=applied, lag=lag):
                mock.token += 1
                mock.send(barrier(mock.token, applied))
                while mock.expect(PASSED) != struct.pack("<Q", mock.token):
                    pass
                return re.findall(r" lag=(\d+) ", member.read(".raft/connections")) == [str(lag)]
            eventually(f"lag={lag}", shows_it)


@pytest.mark.long
def test_a_thousand_clients(fleet):
    fleet.start(2)
    one, two = fleet.nodes
    name = "w" * 63
    key = fleet.volume(name)
    with contextlib.ExitStack() as stack:
        limits = resource.getrlimit(resource.RLIMIT_NOFILE)
        resource.setrlimit(resource.RLIMIT_NOFILE, (limits[1], limits[1]))
        stack.callback(resource.setrlimit, resource.RLIMIT_NOFILE, limits)
        mocks, sent = [], 0

        def keep_alive():
            nonlocal sent
            if time.monotonic() < sent + 2:
                return
            sent = time.monotonic()
            for mock in mocks:
                mock.token += 1
                mock.send(barrier(mock.token, urgent=False))

        for k in range(1000):
            mocks.append(stack.enter_context(MockClient(one.client_address, key)))
            mocks[-1].handshake(build=b"%04d" % k + b"v" * 59)
            keep_alive()

        def has_all():
            keep_alive()
            (row,) = ctl_json(two.mount, "client", "list")
            return sorted(int(c["version"][:4]) for c in row["connections"]) == list(range(1000))
        eventually("all of them", has_all)
