# SPDX-License-Identifier: MIT
"""A repeated path walk shows nothing that was written after a revocation.

The rule is in src/fuse/cache/permission_revocation.h.

A revocation causes repeated walks only for a second. So here the first walk ends at a removed file,
for which a writer gets ESTALE once.
"""
import contextlib
import os
import pathlib

import pytest

from clients import PATIENT, return_to_image, save_image
from cluster import RAFTFS, readable, run, write_until_done
from lingering import Programs
from restarts import install, try_restart
from waiting import eventually
from watchdog import fusectl

pytestmark = pytest.mark.release

FILE = "dir/sub/file"


@pytest.fixture
def user(fleet):
    programs = Programs()
    os.chmod(fleet.top, 0o755)
    yield lambda directory: programs(directory, "setgroups([]); setgid(65534); setuid(65534)")
    programs.close([*fleet.nodes, *fleet.clients])
    for client in fleet.clients:
        client.kill()  # unshare passes no other signal on


def start(fleet, prefix=""):
    fleet.start(1)
    (member,) = fleet.nodes
    client = fleet.new_client(fleet.volume("v", "rw"))
    client.program = f"{fleet.top}/raftfs"
    install(client.program, script=f'exec {prefix} {os.path.abspath(RAFTFS)} "$@"')
    client.start(options=[*PATIENT, "-o", "consistency=local"])
    client.wait("its first copy", lambda s: s["copies_received"] != "0")
    os.makedirs(member.path("v/dir/sub/detour"))
    os.mkdir(member.path("v/closed"), 0o700)
    write(member, client, FILE, "public")
    return member, client


def write(member, client, name, value):
    """Opens nothing on the client, which may be unable to tell this process from the walker."""
    write_until_done(member, f"v/{name}", value)
    os.chmod(member.path(f"v/{name}"), 0o666)
    os.mkdir(member.path(f"v/after {value}"))
    eventually("the write", lambda: os.path.exists(client.path(f"after {value}")))


def make_stale_path(member, client, program, name):
    path = f"/proc/self/fd/{program(f'open({name!r}, O_PATH)')}"
    os.unlink(member.path(f"v/{name}"))
    eventually("the removal", lambda: not os.path.exists(client.path(name)))
    return path


@contextlib.contextmanager
def repeated_walk(fleet, member, client, program):
    """It has passed dir/sub on its way to FILE, and waits in a paused mount until the block ends."""
    first, second = (fleet.client(fleet.volume(name, "rw"), options=PATIENT) for name in ("first", "second"))
    write(member, client, "removed", "briefly")
    os.symlink(make_stale_path(member, client, program, "removed"), member.path("first/link"))
    os.symlink("../file", member.path("second/link"))
    for gate in first, second:
        eventually("the link", lambda gate=gate: "link" in os.listdir(gate.mount))
    way, output = f"{fleet.top}/way", program.process.stdout
    os.symlink(first.path("link"), way)
    number = str(os.minor(os.stat(second.mount).st_dev))
    run("mount", "--bind", second.mount, client.path("dir/sub/detour"))
    detour = os.open(client.path("dir/sub/detour"), os.O_PATH)
    try:
        with fusectl() as top:
            waiting = pathlib.Path(top, number, "waiting")
            eventually("the releases", lambda: not int(waiting.read_text()))
            first.pause()
            second.pause()
            program.block(f"read(open({way!r}, O_RDWR), 9)")
            os.unlink(way)
            os.symlink(client.path("dir/sub/detour/link"), way)
            first.resume()
            eventually("the second walk", lambda: int(waiting.read_text()) or readable(output, 0))
        assert not readable(output, 0), program.result()
        yield
        second.resume()
        assert readable(output)
    finally:
        first.resume()
        second.resume()
        run("umount", "--lazy", "--no-canonicalize", f"/proc/{os.getpid()}/fd/{detour}")
        os.close(detour)


@pytest.mark.parametrize("change", ["chmod", "rename", "none"])
def test_across_a_restart_in_place(fleet, user, change):
    member, client = start(fleet)
    program = user(client.mount)
    for mode in 0o700, 0o755:  # an earlier revocation does not count
        os.chmod(client.path("dir"), mode)
    with repeated_walk(fleet, member, client, program):
        if change == "chmod":
            os.chmod(member.path("v/dir"), 0o700)
        if change == "rename":  # one from elsewhere would detach the mount below it
            os.rename(client.path("dir"), client.path("closed/dir"))
        write(member, client, f"closed/{FILE}" if change == "rename" else FILE, "newer")
        try_restart(client.mount).check_returncode()
    assert program.result() == (b"newer" if change == "none" else "ESTALE")


def test_without_a_thread_id_after_the_cluster_went_back(fleet, user):
    """The user's last repeated walk to that inode began at a higher index."""
    member, client = start(fleet, "unshare --pid --fork --kill-child")
    program = user(client.mount)
    save_image(member)
    for k in range(200):
        write_until_done(member, "v/counter", str(k))
    program(f"close(open({make_stale_path(member, client, program, FILE)!r}, O_RDWR))")
    old_index = int(member.status()["applied_index"])
    return_to_image(member)
    write(member, client, FILE, "restored")
    os.listdir(client.path("dir"))  # ends the repeated walks of this process
    with repeated_walk(fleet, member, client, program):
        os.chmod(member.path("v/dir"), 0o700)
        write(member, client, FILE, "newer")
    assert int(member.status()["applied_index"]) < old_index
    assert program.result() == "ESTALE"
