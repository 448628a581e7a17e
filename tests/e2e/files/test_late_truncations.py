# SPDX-License-Identifier: MIT
"""No truncation erases what was written after its open(2) had returned, on members or on clients."""
import concurrent.futures
import contextlib
import errno
import os
import pathlib

import pytest

import costs
from async_io import Ring, has_io_uring
from commands import fails_with
from locking import opened
from transactions import commit
from truncations import EMPTYING, append, check_append_is_spared


@pytest.fixture
def client(fleet):
    fleet.add()
    fleet.start_all()
    return fleet.client(fleet.volume("v", "rw"))


@pytest.mark.real_deadlines  # each writer waits until the rewrite of the one before is idle
@pytest.mark.parametrize("flags", [EMPTYING, os.O_RDWR | os.O_CREAT | os.O_TRUNC], ids=["wronly", "rdwr"])
def test_three_nodes_write_their_parts_of_one_file(three, flags):
    for order in (2, 1, 0), (1, 0, 2):  # the file is new, and then it has parts
        with contextlib.ExitStack() as stack:
            fds = [stack.enter_context(opened(node.path("out"), flags)) for node in three.nodes]
            for k in order:
                os.pwrite(fds[k], b"ABC"[k:k + 1] * 4, 4 * k)
        assert three.nodes[0].read("out") == "AAAABBBBCCCC"


def test_a_client_spares_a_later_append(fleet, client):
    check_append_is_spared(client.path("log"), fleet.nodes[0].path("v/log"))


def test_a_client_empties_a_log_in_use_at_its_open(fleet, client):
    log = pathlib.Path(fleet.nodes[0].path("v/log"))
    for _ in range(5):  # its parts are recent only for 10 s
        append(log, b"old\n")
        with opened(client.path("log"), EMPTYING):
            if log.read_bytes() == b"":
                append(log, b"line\n")
                break
    assert log.read_bytes() == b"line\n"


def test_a_part_that_a_client_writes_beside_its_own_rewrite_is_spared(fleet, client):
    member = fleet.nodes[0]
    member.write("v/f", "old")
    with opened(client.path("f"), EMPTYING) as rewrite, opened(client.path("f"), os.O_WRONLY) as other:
        os.write(rewrite, b"head")
        with opened(member.path("v/f"), EMPTYING) as late:
            os.pwrite(other, b"part", 4)
            os.fsync(rewrite)
            fails_with(errno.ESTALE, os.write, late, b"new")
    assert member.read("v/f") == "headpart"


def test_a_swap_does_not_undo_the_truncation_of_a_client(fleet, client):
    member = fleet.nodes[0]
    member.write("v/key", "old")
    with opened(client.path("key"), EMPTYING):
        commit(member.mount, "if v/key equals old", "put v/key new")
        assert "key" in os.listdir(client.mount)  # so the client has seen the swap
    assert member.read("v/key") == ""


@pytest.mark.skipif(not has_io_uring(), reason="this kernel has no io_uring")
@pytest.mark.each_parameter
@pytest.mark.parametrize("prefix", ["", "unshare --pid --fork --kill-child"], ids=["visible", "hidden"])
def test_a_direct_descriptor_empties_its_file(cluster, prefix):
    node = cluster.add()
    node.start_argv = [*prefix.split(), *node.argv()]
    node.start()
    try:
        node.write("f", "old")
        with Ring() as ring:
            ring.open_and_close_direct(node.path("f"), EMPTYING)
        assert node.read("f") == ""
    finally:
        node.kill()  # unshare passes no other signal on


@pytest.mark.common_paths
def test_a_second_thread_is_told_from_a_worker_without_its_status(cluster):
    cluster.start(1)
    node, opens = cluster.nodes[0], 200

    def bytes_read():
        before = costs.io(node, "rchar", "loop")
        for _ in range(opens):
            node.write("f", "value")
        return costs.io(node, "rchar", "loop") - before

    by_first = bytes_read()
    with concurrent.futures.ThreadPoolExecutor() as pool:
        by_second = pool.submit(bytes_read).result()
    assert by_second - by_first < opens * len(pathlib.Path("/proc/self/status").read_bytes()) / 2
