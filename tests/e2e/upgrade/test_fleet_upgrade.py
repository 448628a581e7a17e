# SPDX-License-Identifier: MIT
"""Clients and members are upgraded independently: either may run the previous release."""
import contextlib
import errno
import fcntl
import os

import pytest

from clients import restore, tree
from cluster import LEVEL_FEED, LEVEL_HIGHEST, RAFTFS, write_until_done
from commands import ctl, fails_with
from corruption import scrub
from fleets import volumes
from histories import log, shell
from lingering import Programs
from locking import COUNT, finish, is_free, opened, python
from released import LEVELS, PREVIOUS, TOO_OLD, VERSIONS, released
from restarts import install, restart
from stored import fill, fill_level_1, lapsed_locks
from transactions import attempt, commit, revision
from truncations import EMPTYING, check_append_is_spared
from waiting import eventually
from writers import Writer

pytestmark = pytest.mark.long

# No call may fail and no lock may expire, however slow the machine is.
TIMEOUT = ["-o", "timeout=30"]
CALM = [*TIMEOUT, "-o", "lock_lease=60"]


@pytest.fixture
def old():
    return released(PREVIOUS)


def link_program(fleet, daemon, program):
    daemon.program = f"{fleet.top}/{daemon.name}.raftfs"
    install(daemon.program, program)


def restart_as(daemon, release=None):
    """As this version, unless a release is given."""
    install(daemon.program, released(release) if release else RAFTFS)
    restart(daemon)
    releases = {version: commit for commit, version in VERSIONS.items()}
    assert releases.get(daemon.status()["version"].split()[0]) == release


def start_members(fleet, count, release=None):
    """With the volume v, which has every kind of file."""
    for _ in range(count):
        link_program(fleet, fleet.add(), released(release) if release else RAFTFS)
    fleet.start_all(CALM, LEVELS[release] if release else LEVEL_HIGHEST)
    fleet.ctl("volume", "create", "v", "--quota", "8M", "--files", "500")
    fill_all(fleet.nodes[0].path("v/copied"))


def fill_all(root):
    fill(root)
    fill_level_1(root)


def start_client(fleet, program, access):
    client = fleet.new_client(fleet.credential(f"client{len(fleet.clients) + 1}", "v", access))
    link_program(fleet, client, program)
    client.start(options=TIMEOUT)
    client.wait_healthy()
    return client


def check_replicas(fleet):
    """Returns how many copies each client has received. A record that it cannot replay costs one."""
    member = fleet.nodes[0]
    mark = member.status()["applied_index"]
    member.write("v/mark", mark)
    expected = tree(member.path("v"))
    for client in fleet.clients:
        client.wait_value("mark", mark)
        client.wait_tree(expected)
        assert client.wait_healthy()["feature_level"] == str(LEVEL_FEED)
    return [client.count("copies") for client in fleet.clients]


def work(fleet, rw, top):
    """What a member and an rw client can do to a volume, in its new directory `top`."""
    member = fleet.nodes[0]
    here, there = rw.path(top), member.path(f"v/{top}")
    fill_all(there)
    shell(rw, f"""cd {top}
        echo one >value; echo two >value; echo three >>value; seq 40000 >large; truncate -s 150000 large
        fallocate -p -o 5 -l 140000 large; mv large etc/app/chunks; ln value hard; ln -s value soft
        chmod 640 value; setfattr -n user.a -v 1 value; setfattr -x user.short etc/app/head; rm -r shared""")
    assert member.read(f"v/{top}/value") == "two\nthree\n"
    with opened(f"{here}/value") as fd:
        fails_with(errno.EDQUOT, os.ftruncate, fd, 8 << 20)

    lines = [f"if {top}/value revision {revision(f'{here}/value')}", f"put {top}/value 0\\012",
             f"mkdirs {top}/a/b", f"rmtree {top}/etc/app/conf.d", f"get {top}/hard"]
    assert commit(rw.mount, *lines).values() == {f"{top}/hard": b"0\n"}
    assert attempt(rw.mount, *lines).error == "ECANCELED"

    for how in "flock", "lockf":
        for counter in [python(COUNT, f"{path}/value", how, 5) for path in (here, there)]:
            finish(counter)
    assert rw.read(f"{top}/value") == "20\n"

    for path in here, there:  # the link follows the ends of several rewrites
        with contextlib.ExitStack() as stack:
            for k in range(4):
                stack.enter_context(open(f"{path}/closed{k}", "wb", 0)).write(b"value")
        os.symlink("closed3", f"{path}/current")
        os.unlink(f"{path}/current")

    rw.write(f"{top}/expires", "")
    os.setxattr(f"{here}/expires", "user.raftfs.ttl", b"1s")
    eventually("expiry", lambda: not os.path.exists(f"{there}/expires"))


def hold(rw, fd):
    """A lock and an ephemeral file, which last as long as the client's session."""
    fcntl.flock(fd, fcntl.LOCK_EX)
    rw.write("ephemeral", "")
    os.setxattr(rw.path("ephemeral"), "user.raftfs.lease", b"")


def check_held(member, fd):
    with opened(member.path("v/locked")) as wanted:
        assert not is_free(wanted) and os.path.exists(member.path("v/ephemeral"))
    os.write(fd, b"the lock is not lost\n")


def stop_and_expire(member, rw):
    """Only now may the lease be short."""
    rw.stop()
    member.stop()
    member.start(options=[*TIMEOUT, "-o", "lock_lease=3"])
    eventually("the lease's end", lambda: "ephemeral" not in os.listdir(member.path("v")))


def test_released_clients_of_a_new_cluster_work_and_are_upgraded_in_place(fleet, old):
    start_members(fleet, 1)
    (member,) = fleet.nodes
    ro, rw = clients = [start_client(fleet, old, access) for access in ("ro", "rw")]
    fails_with(errno.EROFS, ro.write, "key", "")
    with opened(rw.path("locked")) as fd, opened(ro.path("copied/etc/app/short"), os.O_RDONLY) as reading:
        hold(rw, fd)
        work(fleet, rw, "released")
        commit(member.mount, "mtime v/copied 1")
        assert check_replicas(fleet) == [1, 1]
        for target in None, PREVIOUS:  # no level keeps a client from going back
            for client in clients:
                restart_as(client, target)
            check_held(member, fd)
            assert os.pread(reading, 100, 0) == b"short"
            assert check_replicas(fleet) == [0, 0]
    stop_and_expire(member, rw)


def test_a_client_that_is_too_old_to_restart_in_place_works_and_is_upgraded_by_a_stop(fleet):
    """A client is admitted by its feature level, and not by its release."""
    start_members(fleet, 1)
    (member,) = fleet.nodes
    rw = start_client(fleet, released(TOO_OLD), "rw")
    with opened(rw.path("locked")) as fd:
        hold(rw, fd)
        work(fleet, rw, "released")
        assert check_replicas(fleet) == [1]
        check_held(member, fd)
    rw.stop()
    install(rw.program, RAFTFS)
    rw.restart()
    assert check_replicas(fleet) == [0]


def test_a_client_that_has_followed_a_restore_is_downgraded_in_place(fleet, old):
    """The kernel's node IDs are then no longer its inode numbers."""
    start_members(fleet, 1)
    (member,) = fleet.nodes
    client = start_client(fleet, RAFTFS, "ro")
    os.stat(client.path("copied"))
    fleet.ctl("backup", f"{fleet.top}/backup.db")
    restore(fleet, member)
    write_until_done(member, "v/key", "value")
    client.wait_value("key", "value", cluster_changes=True)
    restart_as(client)
    with opened(client.path("key"), os.O_RDONLY) as fd:
        for target in PREVIOUS, None:
            restart_as(client, target)
            assert os.pread(fd, 100, 0) == b"value"
    assert client.read("key") == "value"


def test_new_clients_of_a_released_cluster_work_and_leave_replicas_that_the_release_resumes(fleet, old):
    start_members(fleet, 1, PREVIOUS)
    (member,) = fleet.nodes
    _, rw = clients = [start_client(fleet, RAFTFS, access) for access in ("ro", "rw")]
    with opened(rw.path("locked")) as fd:
        hold(rw, fd)
        work(fleet, rw, "new")
        commit(rw.mount, "mtime copied 1")
        assert check_replicas(fleet) == [1, 1]
        check_held(member, fd)
    for client in clients:
        client.stop()
    member.write("v/missed", "while they were stopped")
    for client in clients:
        install(client.program, old)
        client.restart()
    assert check_replicas(fleet) == [0, 0]
    stop_and_expire(member, rw)


def test_a_lease_that_has_lapsed_before_the_upgrade_resumes_after_it(fleet, old):
    """Both versions must compute the same sum of its files' stamps (store/locks/lapses.h)."""
    member, programs = fleet.add(), Programs()
    link_program(fleet, member, old)
    fleet.start_all([*TIMEOUT, "-o", "lock_lease=3"], LEVELS[PREVIOUS])
    fleet.ctl("volume", "create", "v")
    client = start_client(fleet, old, "rw")
    try:
        holder = programs(client.mount, "fd = open('lock', O_RDWR | O_CREAT); fcntl.flock(fd, fcntl.LOCK_EX)")
        client.pause()
        eventually("the lapse", lambda: lapsed_locks(member))
        restart_as(member)
        member.wait_level()
        assert lapsed_locks(member)
        client.resume()
        assert holder("write(fd, b'x')") == 1
    finally:
        programs.close([member, client])


class Appender(Writer):
    """Its file shows a change that was lost or applied twice."""

    def write(self, value):
        with opened(self.node.path(self.key), os.O_WRONLY | os.O_CREAT | os.O_APPEND) as fd:
            os.write(fd, f"{value}\n".encode())
        self.done += 1


def test_a_rolling_upgrade_keeps_clients_volumes_and_history(fleet, old):
    """The level rises under connected clients of both versions, and while another one is stopped."""
    start_members(fleet, 3, PREVIOUS)
    first = fleet.nodes[0]
    _, rw, new, absent = (start_client(fleet, *kind)
                          for kind in [(old, "ro"), (old, "rw"), (RAFTFS, "rw"), (old, "ro")])
    absent.stop()
    for value in "one\n", "two\n":
        rw.write("edited", value)
    appenders = [Appender(client, client.name) for client in (rw, new)]
    with opened(rw.path("locked")) as fd:
        hold(rw, fd)
        for appender in appenders:
            appender.start()
        try:
            for node in fleet.nodes:
                assert node.status()["feature_level"] == str(LEVELS[PREVIOUS])
                history = log(node, "/v/edited")
                restart_as(node)
                fleet.wait_whole()
                assert log(node, "/v/edited") == history
                for appender in appenders:
                    appender.wait_progress(3)
                check_held(node, fd)
            for node in fleet.nodes:
                node.wait_level()
            for appender in appenders:
                appender.wait_progress(3)
        finally:
            for appender in appenders:
                appender.stop.set()
                appender.join()
        check_held(first, fd)
    for appender in appenders:
        assert appender.failed is None
        assert first.read(f"v/{appender.key}").split() == [str(n + 1) for n in range(appender.done)]

    work(fleet, rw, "upgraded")
    ctl(first, "undo", "/v/edited")
    assert rw.read("edited") == "one\n"
    absent.restart()
    check_replicas(fleet)  # a member that has restarted lacks older records, and sends a copy
    assert [(v["quota"], v["max_files"]) for v in volumes(first).values()] == [(8 << 20, 500)]
    scrub(first)


def test_a_client_learns_of_the_next_level_without_reconnecting(fleet, old):
    link_program(fleet, fleet.add(), old)
    link_program(fleet, fleet.add(), RAFTFS)
    fleet.start_all(CALM, LEVELS[PREVIOUS])
    fleet.ctl("volume", "create", "v")
    last, member = fleet.nodes
    client = fleet.client(fleet.credential("writer", "v", "rw"), [member], TIMEOUT)
    member.write("v/key", "old")
    client.write("key", "by the old rules")
    assert last.read("v/key") == "by the old rules"
    restart_as(last)
    member.wait_level()
    write_until_done(client, "key", "new")
    check_append_is_spared(client.path("log"), member.path("v/log"))


def test_what_an_old_client_rewrites_is_a_value_and_what_it_appends_is_a_part(fleet, old):
    fleet.add()
    fleet.start_all(CALM)
    fleet.ctl("volume", "create", "v")
    member, client = fleet.nodes[0], start_client(fleet, old, "rw")

    def is_replaced_in_one_change():
        """On a slow machine the release may end its rewrite by time. It then has written a part."""
        with opened(client.path("key"), EMPTYING) as fd:
            os.write(fd, b"one, ")
            os.write(fd, b"two")
        with opened(member.path("v/key"), EMPTYING) as fd:
            is_deferred = client.read("key") == "one, two"
            os.write(fd, b"new")
        assert client.read("key") == "new"
        return is_deferred
    eventually("a deferred truncation of the client's value", is_replaced_in_one_change)
    member.write("v/log", "old\n")
    with opened(member.path("v/log"), EMPTYING) as fd:
        with open(client.path("log"), "a") as log_file:
            log_file.write("line\n")
        fails_with(errno.ESTALE, os.write, fd, b"new\n")
    assert client.read("log") == "old\nline\n"
    assert client.count("copies") == 1
