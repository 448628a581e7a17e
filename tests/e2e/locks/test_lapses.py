# SPDX-License-Identifier: MIT
"""Silence alone costs no lock. The model's phase `lapses` has the rules on successors."""
import glob
import mmap
import os

import pytest

from cluster import PATIENCE_S, RAFTFS, until_done
from commands import ctl_json
from faults import delayed_calls
from lingering import Programs
from locking import is_free, opened, wait_free
from released import PREVIOUS, released
from restarts import proc_text, restart
from waiting import eventually

pytestmark = pytest.mark.long

PATIENT = f"timeout={10 * PATIENCE_S}"
HOLD = "fd = open('lock', O_RDWR | O_CREAT); fcntl.flock(fd, fcntl.LOCK_EX)"
CHECK = "len(fcntl.fcntl(fd, fcntl.F_GETLK, bytes(32)))"
WRITE = "write(fd, b'x')"


@pytest.fixture
def programs(fleet):
    started = Programs()
    yield started
    started.close([*fleet.nodes, *fleet.clients])


def states(node):
    return [lock["state"] for lock in ctl_json(node.mount, "locks")]


def check(holder):
    """A check times out after 3/4 of the lease, and a node may need longer to regain contact."""
    return eventually("a check's verdict", lambda: holder(CHECK), lambda result: result != "ETIMEDOUT")


def lapse(node, other):
    node.pause()
    eventually("the lapse", lambda: set(states(other)) == {"lapsed"})


def test_an_outage_fails_checks_before_the_timeout_and_costs_no_lock(fleet, programs):
    fleet.start(2, ["-o", f"lock_lease=3,{PATIENT}"])
    other = fleet.leader()
    (node,) = fleet.others(other)
    client = fleet.client(fleet.volume("v", "rw"), [node], ["-o", PATIENT])
    holders = [programs(mount.mount, HOLD) for mount in (node, client)]
    other.pause()
    node.wait("the loss of the leader", lambda s: s["leader"] == "-")
    for holder in holders:
        holder.start(CHECK)
    for holder in holders:
        assert holder.result() == "ETIMEDOUT"
        holder.block(WRITE)
    other.resume()
    assert [(holder.result(), check(holder)) for holder in holders] == [(1, 32)] * 2
    assert states(other) == ["held"] * 2


def test_an_idle_holder_gets_its_lock_back_and_the_node_says_so(fleet, programs):
    fleet.start(3, ["-o", f"lock_lease=3,{PATIENT}"])
    node, other = fleet.others(fleet.leader())
    node.wait_level()
    holder = programs(node.mount, HOLD)
    lapse(node, other)
    node.resume()
    node.hear("lock lease resumed")
    assert node.metric("lock_lease_lapses_total") == node.metric("lock_lease_resumptions_total") > 0
    with opened(other.path("lock")) as fd:
        assert not is_free(fd)
    assert check(holder) == 32 and holder(WRITE) == 1


def test_a_file_that_is_locked_after_its_removal_stays_in_its_volume(fleet, programs):
    fleet.start(3, ["-o", f"lock_lease=3,{PATIENT}"])
    node, other = fleet.others(fleet.leader())
    node.wait_level()
    for name in "own", "other":
        fleet.ctl("volume", "create", name)
    hold = HOLD.replace("; ", "; unlink('lock'); ")
    holders = {name: programs(node.path(name), hold) for name in ("own", "other", ".")}
    holders["own"].do("setxattr(open('ephemeral', O_RDWR | O_CREAT), 'user.raftfs.lease', b'')")
    node.pause()
    eventually("its end", lambda: not os.path.exists(other.path("own/ephemeral")))
    node.resume()
    assert {name: check(holder) for name, holder in holders.items()} == {"own": "EIO", "other": 32, ".": 32}


@pytest.mark.parametrize("version", ["this", PREVIOUS])
def test_a_paused_client(fleet, programs, version):
    fleet.start(1, ["-o", "lock_lease=3"])
    (member,) = fleet.nodes
    client = fleet.new_client(fleet.volume("v", "rw"))
    client.program = RAFTFS if version == "this" else released(version)
    client.start(options=["-o", PATIENT])
    client.wait_healthy()
    member.write("v/lock", "a change just before the silence")
    holder = programs(client.mount, HOLD)
    lapse(client, member)
    client.resume()
    eventually("the lapse's end", lambda: states(member) == ["held"])
    assert holder(WRITE) == 1


def test_pages_in_doubt_are_written_only_for_a_bystander(fleet, programs):
    fleet.start(3, ["-o", f"lock_lease=3,{PATIENT}"])
    node, other = fleet.others(fleet.leader())
    node.wait_level()
    started = {}
    for name, first in ("holder", HOLD), ("bystander", "pass"):
        node.write(name, "old")
        started[name] = programs(node.mount, f"{first}; m = mmap.mmap(open({name!r}, O_RDWR), 0)")
    for program in started.values():
        program.do("m[:] = b'new'")
    node.pause()
    for program in started.values():
        program.start("m.flush()")
    with opened(other.path("lock")) as fd:
        wait_free(fd)
    node.resume()
    assert [program.result() for program in started.values()] == ["EIO", None]
    assert [other.read(name) for name in started] == ["old", "new"]


@pytest.mark.parametrize("when", ["in doubt", "after the loss"])
def test_a_worker_is_fenced_from_a_mapping_that_it_has_inherited(fleet, programs, when):
    """Its parent has opened both files, and has no lock. The worker only keeps one of them, mapped."""
    fleet.start(3, ["-o", f"lock_lease=3,{PATIENT}"])
    node, other = fleet.others(fleet.leader())
    node.wait_level()
    names = "shared", "own"
    for name in names:
        node.write(name, "old")
    program = programs(node.mount, f"fds = [open(name, O_RDWR) for name in {names}];"
                       "shared, own = (mmap.mmap(fd, 0) for fd in fds); closerange(fds[0], fds[1] + 1)")
    program.do("fork() and wait()")  # the worker answers until it exits
    program.do(f"own.close(); {HOLD}; shared[0]")
    store = "shared[:] = b'new'; shared.flush()"
    node.pause()
    if when == "in doubt":
        program.start(store)
    with opened(other.path("lock")) as fd:
        wait_free(fd)
    node.resume()
    node.hear("lock lease ended")
    if when == "after the loss":
        program.start(store)
    flushed = program.result()
    program.do("_exit(0)")
    program.do("own[:] = b'new'; own.flush()")
    assert (flushed, other.read("shared"), other.read("own")) == ("EIO", "old", "new")


def test_a_holder_that_is_closing_an_inherited_lock_is_no_bystander(fleet, programs):
    """The opener has exited. A modified page delays the FLUSH, while /proc shows no descriptor any more."""
    fleet.add_namespaces(3)
    fleet.start_all(["-o", f"lock_lease=3,{PATIENT}"])
    node, other = fleet.others(fleet.leader())
    node.wait_level()
    for name in "lock", "data":
        node.write(name, "old")
    holder = programs(node.mount, f"import concurrent.futures; {HOLD}; data = open('data', O_WRONLY)")
    holder.do("fork() and _exit(0)")
    holder.process.wait(PATIENCE_S)  # its FLUSH drops the pages of mapped files
    holder.do("pool = concurrent.futures.ThreadPoolExecutor(2); pwrite(data, b'old', 0)")
    tasks = f"/proc/{holder('getpid()')}/task/*"
    mapper = programs(node.mount, "m = mmap.mmap(open('lock', O_RDWR), 0); m[0]")
    node.pause()
    fleet.cut(node)
    with opened(other.path("lock")) as fd:
        wait_free(fd)
    mapper.do("m[:] = b'new'")
    holder.do("writing = pool.submit(pwrite, data, b'new', 0)")
    eventually("the write", lambda: any(word in proc_text(path) for word in ("request_wait", "fuse_")
                                        for path in glob.glob(f"{tasks}/wchan")))
    holder.do("closing = pool.submit(close, fd)")
    eventually("the close", lambda: any("State:\tD" in proc_text(path)
                                        for path in glob.glob(f"{tasks}/status")))
    node.resume()
    node.wait("the loss of the leader", lambda s: s["leader"] == "-")
    fleet.mend(node)
    written = holder("writing.result()")
    holder.start("_exit(0)")
    assert (written, other.read("data")) == ("EIO", "old")


def test_all_pages_of_a_daemon_that_is_closing_its_lock_are_refused(fleet, programs):
    """The kernel launders one page after another, so only the first has been sent at the loss."""
    fleet.add_namespaces(3)
    fleet.start_all(["-o", f"lock_lease=3,{PATIENT}"])
    node, other = fleet.others(fleet.leader())
    node.wait_level()
    names, old = ("first", "second", "third"), "-" * 3 * mmap.PAGESIZE
    for name in names:
        node.write(name, old)
    holder = programs(node.mount, HOLD)
    holder.do("fork() and _exit(0)")
    holder.process.wait(PATIENCE_S)
    holder.do(f"maps = [mmap.mmap(open(name, O_RDWR), 0) for name in {names}]; [m[:] for m in maps]")
    fleet.cut(node)
    holder.do("[m.write(b'x' * len(m)) for m in maps]")
    waits = f"/proc/{holder('getpid()')}/wchan"
    holder.start("close(fd)")
    eventually("the close", lambda: any(word in proc_text(waits) for word in ("request_wait", "fuse_")))
    with opened(other.path("lock")) as fd:
        wait_free(fd)
    fleet.mend(node)
    holder.result()
    assert [holder(f"maps[{k}].flush()") for k in range(len(names))] == ["EIO"] * len(names)
    assert [other.read(name).count("x") for name in names] == [0] * len(names)
    holder.do(f"{HOLD}; maps[0][:3] = b'new'; maps[0].flush()")
    assert other.read("first").startswith("new-")


def wait_relayed(fleet, member):
    """
    A member relays heartbeats in batches, and a client's silence begins when the leader gets its last
    one. A new client is healthy once its own batch is confirmed. It takes two, since a heartbeat may
    have to wait for the confirmation of the one before.
    """
    for name in "first", "second":
        fleet.client(fleet.volume(name, "rw"), [member], ["-o", PATIENT])


def test_a_change_before_an_election_counts(fleet, programs):
    fleet.start(3, ["-o", f"lock_lease=10,{PATIENT}"])  # the first leader must not let them lapse
    leader = fleet.leader()
    leader.wait_level()
    other = fleet.others(leader)[0]
    clients = [fleet.client(fleet.volume(name, "rw"), [other], ["-o", PATIENT])
               for name in ("changed", "kept")]
    holders = [programs(client.mount, HOLD) for client in clients]
    for client in clients:
        client.pause()
    wait_relayed(fleet, other)
    other.write("changed/lock", "a successor")
    leader.stop()
    eventually("the lapses", lambda: "held" not in states(other))
    for client in clients:
        client.resume()
    assert [holder(WRITE) for holder in holders] == ["EIO", 1]


def test_a_holder_that_has_unlocked_in_doubt_is_fenced_after_a_restart_in_place(fleet, programs):
    fleet.add_namespaces(3)
    _, node, other = fleet.nodes
    for each in fleet.nodes:
        each.own_options += ["-o", "timeout=2" if each is node else PATIENT]
    fleet.start_all(["-o", "lock_lease=3"])
    node.wait_level()
    holder = programs(node.mount, HOLD)
    fleet.cut(node)
    with opened(other.path("lock")) as fd:
        wait_free(fd)
    restart(node)  # it begins in doubt
    holder.do("fcntl.flock(fd, fcntl.LOCK_UN)")
    restart(node)
    fleet.mend(node)
    node.hear("lock lease ended")
    until_done(lambda: node.write("unrelated", "this process has lost nothing"))
    assert holder("mkdir('conclusion')") == "EIO"


def test_a_contended_lock_fences_only_its_holder(fleet, programs):
    for _ in range(3):
        fleet.add()
    fleet.start_all(["-o", f"lock_lease=3,{PATIENT}"])
    node, other = fleet.others(fleet.leader())
    holders = [programs(node.mount, HOLD.replace("'lock'", repr(name))) for name in ("lock", "unwanted")]
    bystander = programs(node.mount, "fd = open('log', O_WRONLY | O_CREAT | O_EXCL)")
    lapse(node, other)
    for program in *holders, bystander:
        program.block(WRITE)
    with opened(other.path("lock")) as fd:
        assert is_free(fd)
    node.resume()
    assert [program.result() for program in (*holders, bystander)] == ["EIO", 1, 1]
    health = node.wait("its name", lambda s: str(holders[0].process.pid) in s["health"])
    assert health["health"].startswith("fenced")
    assert states(node) == ["held", "lost"]
    assert node.metric("locked_files_taken_total") == 1


def test_a_client_loses_only_the_contended_file(fleet, programs):
    fleet.start(1, ["-o", "lock_lease=3"])
    (member,) = fleet.nodes
    member.wait_level()
    client = fleet.new_client(fleet.volume("v", "rw"))
    client.start(options=["-o", PATIENT])
    client.wait_healthy()
    holders = [programs(client.mount, HOLD.replace("'lock'", repr(name))) for name in ("lock", "unwanted")]
    lapse(client, member)
    with opened(member.path("v/lock")) as fd:
        assert is_free(fd)
    client.resume()
    assert [check(holder) for holder in holders] == ["EIO", 32]
    assert [holder(WRITE) for holder in holders] == ["EIO", 1]
    assert states(member) == ["held"]
    (lost,) = eventually("the lost lock", lambda: ctl_json(client.mount, "locks"))
    assert (lost["path"], lost["state"], lost["pid"]) == ("/lock", "lost", holders[0].process.pid)
    assert lost["client"]


def test_a_write_fails_if_its_lock_was_released_early_in_a_partition(fleet, programs):
    """The mount still trusts its lease then, and holds no other lock. The write follows in the log."""
    fleet.add_namespaces(3)
    fleet.start_all(["-o", f"lock_lease=3,{PATIENT}"])
    node, other = fleet.others(fleet.leader())
    node.wait_level()
    holder, stranger = (
        programs(node.mount, f"data = open({name!r}, O_WRONLY | O_CREAT | O_EXCL); write(data, b'old')")
        for name in ("holder", "stranger"))
    holder.do(f"import concurrent.futures; pool = concurrent.futures.ThreadPoolExecutor(1); {HOLD}")
    fleet.cut(node)
    holder.do("writing = pool.submit(pwrite, data, b'new', 0)")
    eventually("the write", lambda: any(word in proc_text(path) for word in ("request_wait", "fuse_")
                                        for path in glob.glob(f"/proc/{holder.process.pid}/task/*/wchan")))
    stranger.put_in_flight(node, "pwrite(data, b'new', 0)")
    holder.do("close(fd)")
    with opened(other.path("lock")) as fd:
        wait_free(fd)
    fleet.mend(node)
    assert (holder("writing.result()"), stranger.result()) == ("EIO", 3)
    assert (other.read("holder"), other.read("stranger")) == ("old", "new")


def test_a_neighbour_keeps_its_truncation_and_its_retained_pages(fleet, programs):
    fleet.add_namespaces(3)
    _, node, other = fleet.nodes
    for each in fleet.nodes:
        each.own_options += ["-o", "timeout=2" if each is node else PATIENT]
    fleet.start_all(["-o", "lock_lease=3"])
    node.wait_level()
    started = {}
    for name in "holder", "neighbour":
        for key in f"{name}.pages", f"{name}.emptied":
            node.write(key, "old")
        started[name] = programs(node.mount, HOLD.replace("'lock'", repr(name)))
        started[name].do(f"m = mmap.mmap(open('{name}.pages', O_RDWR), 0); m[0];"
                         f"emptied = open('{name}.emptied', O_WRONLY | O_TRUNC)")
    fleet.cut(node)
    for program in started.values():
        program.start("m.write(b'new') and m.flush()")
    assert all(program.result() in ("EIO", "ETIMEDOUT", "EROFS") for program in started.values())
    with opened(other.path("holder")) as fd:
        wait_free(fd)
    fleet.mend(node)
    node.hear("lock lease resumed")
    assert [program("fsync(emptied)") for program in started.values()] == ["EIO", None]
    started["neighbour"].do("fcntl.flock(fd, fcntl.LOCK_UN)")
    assert [other.read(f"{name}.{kind}") for name in started for kind in ("pages", "emptied")] == [
        "old", "old", "new", ""]


@pytest.mark.release
def test_a_probe_that_has_lost_its_leader_holds_up_no_restart(fleet, programs):
    """Only a restart with other options may bring the quorum back."""
    fleet.start(2, ["-o", PATIENT])
    leader = fleet.leader()
    [node] = fleet.others(leader)
    node.wait_level()
    holder = programs(node.mount, HOLD)
    with delayed_calls(leader, "fdatasync", PATIENCE_S, thread="log-writer") as has_begun:
        restart(node)
        eventually("the successor's probe", has_begun)
        leader.process.kill()
    leader.kill()
    restart(node)
    leader.restart()
    assert holder(WRITE) == 1
    assert states(leader) == ["held"]
