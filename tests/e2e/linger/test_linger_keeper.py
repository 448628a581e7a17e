# SPDX-License-Identifier: MIT
"""-o linger: the keeper, and the ways in which a lingering mount ends."""
import os
import shutil
import signal
import socket
import stat
import subprocess
import sys

import pytest

from clients import restore
from cluster import PATIENCE_S, PLAIN, STRETCH, run
from commands import ctl
from corruption import damage_log
from inotify import is_guard
from key_files import put_keys
from lingering import LINGER, crash, own_keepers, resume, standalone_keeper, take_over, wait_keeper
from locking import holder, opened, wait_free
from machine import run_on_machine
from released import PREVIOUS, TOO_OLD, V0_6, released
from restarts import children, proc_text, restart
from syscall_abi import POLL
from waiting import eventually

ENDED = "ENOTCONN", "ECONNABORTED"
OPEN_LOG = "log = open('log', O_WRONLY | O_CREAT | O_APPEND); write(log, b'a')"

# As in a pod of its own, which has no capability.
POD = ["unshare", "--pid", "--net", "--mount", "--mount-proc", "--fork", "--kill-child", "sh", "-c",
       'umount --all --lazy --no-canonicalize --types fuse.raftfs; '
       'exec setpriv --bounding-set -all --inh-caps -all --pdeathsig keep "$@"', "pod"]


def guards(node):
    return [pid for pid in children(node.process.pid) if is_guard(pid)]


def wait_no_keeper(node):
    eventually("the keeper's exit", lambda: not own_keepers(node))


def mounts_afresh(node, p, why=None):
    p.block("write(log, b'b')")
    node.restart()
    if why:
        node.hear(f"giving up the lingering mount: {why}")
    assert p.result() in ENDED and not any("took over" in line for line in node.lines)


# ---- The end of a mount -----------------------------------------------------------------------------

def test_the_mount_is_given_up_if_no_daemon_comes(cluster, program):
    cluster.start(1, ["-o", "linger=1"])
    node = cluster.nodes[0]
    p = program(node.mount, OPEN_LOG)
    node.kill()
    assert p("write(log, b'b')") in ENDED
    wait_no_keeper(node)
    assert not os.path.exists(f"{node.data}/keeper")
    node.restart()
    assert node.read("log") == "a"


@pytest.mark.long
def test_a_daemon_that_stalls_while_it_starts_does_not_extend_the_wait(cluster, program):
    """It has seen the keeper's mount by then, and is about to make its own ledger."""
    cluster.start(1, ["-o", "linger=3"])
    node = cluster.nodes[0]
    p = program(node.mount, OPEN_LOG)
    node.kill()
    node.program = PLAIN
    node.start_argv = ["strace", "-DD", "-o", "/dev/null", "-e", "trace=memfd_create", "-e",
                       "inject=memfd_create:signal=STOP:when=1", *node.argv(options=["-o", "linger=3"])]
    node.respawn()
    assert p("write(log, b'b')") in ENDED
    eventually("the start", lambda: node.resume() or any("serves" in line for line in node.lines))
    assert node.read("log") == "a"


@pytest.mark.long
def test_the_keeper_has_a_new_mount_before_it_is_served(lone):
    """The kill that counts comes as the daemon waits for the keeper's confirmation."""
    lone.program, survivor = PLAIN, lone.start_argv
    for step in range(1, 10):
        lone.stop()
        lone.start_argv = ["strace", "-DD", "-o", "/dev/null", "-e", f"trace={POLL}", "-e",
                           f"inject={POLL}:signal=KILL:when={step}", *lone.argv(options=survivor[-3:-1])]
        lone.respawn()
        assert not lone.hear_either("serves", "(end of output)")
        lone.reap()
        lone.start_argv = survivor
        lone.restart()
        if any("lingering mount" in line for line in lone.lines):
            break
    lone.hear("giving up the lingering mount: its daemon had not begun to serve it")
    lone.write("key", "value")


@pytest.mark.long
def test_umount_f_ends_a_lingering_mount(lone, program):
    p = program(lone.mount, OPEN_LOG)
    lone.kill()
    p.block("write(log, b'b')")
    run("umount", "-f", lone.mount, check=False)  # it stays busy
    assert [p.result(), p("write(log, b'c')")] == ["ECONNABORTED", "ENOTCONN"]
    wait_no_keeper(lone)
    lone.restart()
    assert lone.read("log") == "a"


@pytest.mark.on_clients
def test_a_stop_ends_the_mount_and_the_keeper(cluster, lone, program):
    p = program(lone.mount, OPEN_LOG)
    crash(lone)
    assert lone.status()["keeper"] == "own" and not guards(lone)
    lone.stop()
    assert p("write(log, b'b')") in ENDED and os.listdir(lone.mount) == []
    wait_no_keeper(lone)


@pytest.mark.parametrize("change, why", [("-o ro", "it has other FUSE options"),
                                         ("-nomount", "it is not at this daemon's mount point")])
@pytest.mark.long
def test_other_options_mount_afresh(lone, program, change, why):
    p = program(lone.mount, OPEN_LOG)
    lone.kill()
    lone.start_argv = lone.argv(options=change.split())[:-1 if change == "-nomount" else None]
    mounts_afresh(lone, p, why)
    assert os.listdir(lone.mount) == ([] if change == "-nomount" else ["log"])


@pytest.mark.long
def test_consistency_local_can_begin_under_a_mount_but_not_end(lone, program):
    p, linearizable = program(lone.mount, OPEN_LOG), lone.start_argv
    lone.start_argv = lone.argv(options=["-o", f"{LINGER},consistency=local"])
    crash(lone)
    assert p("write(log, b'b'), cat('log')") == (1, b"ab")
    lone.kill()
    lone.start_argv = linearizable
    mounts_afresh(lone, p, "the kernel has cached its files for consistency=local")


@pytest.mark.long
@pytest.mark.parametrize("how", ["restored", "restored_in_place", "rolled_back"])
def test_other_data_mounts_afresh(lone, program, top, how):
    """Its inode numbers may mean other files."""
    lone.write("key", "saved")
    ctl(lone, "backup", f"{top}/backup.db")
    lone.stop()
    run("cp", "-a", lone.data, f"{top}/image")
    lone.restart()
    p = program(lone.mount, OPEN_LOG)
    lone.kill()
    for name in os.listdir(lone.data):
        if name != "keeper" or how == "restored":
            run("rm", "-r", f"{lone.data}/{name}")
    if how == "rolled_back":
        run("cp", "-aT", f"{top}/image", lone.data)
    else:
        run(lone.program, "--restore", f"{top}/backup.db", "-data", lone.data, "-id", lone.name,
            "-addr", lone.address)
    if how == "restored":  # the keeper has lost its socket
        lone.restart()
        assert p("write(log, b'b')") in ENDED
    else:
        why = "was rolled back" if how == "rolled_back" else "has another cluster"
        mounts_afresh(lone, p, f"the data directory {why}")
    assert os.listdir(lone.mount) == ["key"]


@pytest.mark.long
def test_a_clients_old_descriptors_reach_no_file_of_a_restored_cluster(fleet, program):
    fleet.start(1)
    member = fleet.nodes[0]
    client = fleet.client(fleet.volume("v", "rw"), options=["-o", f"{LINGER},timeout={PATIENCE_S}"])
    os.mkdir(client.path("dir"))
    fleet.ctl("backup", f"{fleet.top}/backup.db")
    old = program(client.path("dir"), OPEN_LOG)
    client.kill()
    restore(fleet, member)
    member.write("v/dir/other", "other")
    take_over(client)
    client.wait_value("dir/other", "other", cluster_changes=True)
    new = program(client.path("dir"), OPEN_LOG)
    for _ in range(2):  # the second epoch, and the directory that was carried into it
        assert old("write(log, b'b')") == "ESTALE" and old("cat('other')") == b"other"
        assert new("write(log, b'c')") == 1
        crash(client)
    assert member.read("v/dir/log") == "acc"


@pytest.mark.long
def test_a_clients_mount_goes_on_with_another_key_only_of_its_volume(fleet, program):
    fleet.start(1)
    member = fleet.nodes[0]
    client = fleet.client(fleet.volume("v", "rw"), options=["-o", f"{LINGER},timeout={PATIENCE_S}"])
    p = program(client.mount, OPEN_LOG)
    put_keys(client, fleet.credential("second", "v", "rw"))
    crash(client)
    assert p("write(log, b'b')") == 1
    client.kill()
    member.pause()  # the key is known by now
    take_over(client)
    member.resume()
    put_keys(client, fleet.volume("w", "rw"))
    member.write("w/secret", "w's")
    client.kill()
    mounts_afresh(client, p, "the key is for another volume")
    assert p("cat('secret')") in ENDED and client.read("secret") == "w's"


@pytest.mark.long
def test_another_volumes_key_makes_a_running_clients_files_stale(fleet, program):
    fleet.start(1)
    member = fleet.nodes[0]
    client = fleet.client(fleet.volume("v", "rw"))
    p = program(client.mount, OPEN_LOG)
    put_keys(client, fleet.volume("w", "rw"))
    member.write("w/name", "w")
    client.process.send_signal(signal.SIGHUP)
    client.wait_value("name", "w")
    assert (p("write(log, b'b')"), member.read("v/log")) == ("ESTALE", "a")
    eventually("a change", lambda: p(f"mkdir({client.path('new')!r})") in (None, "EEXIST"))
    assert os.path.isdir(member.path("w/new"))


@pytest.mark.long
def test_a_clients_mount_is_given_up_if_no_member_accepts_its_new_key(fleet, program):
    fleet.start(1)
    key, other = fleet.volume("v"), fleet.volume("w")
    fleet.nodes[0].write("v/log", "a")
    client = fleet.client(key, options=["-o", LINGER])
    p = program(client.mount, "log = open('log', O_RDONLY)")
    client.kill()
    fleet.nodes[0].stop()
    put_keys(client, other)
    client.start_argv = client.argv(options=["-o", f"{LINGER},timeout=1"])
    client.restart()
    client.hear("no member has accepted it")
    assert p("cat('log')") in ENDED


# ---- Stopping and restarting ------------------------------------------------------------------------

@pytest.mark.on_clients
def test_stop_linger_commits_and_leaves_the_mount(cluster, start_pair, program):
    node, other = start_pair(f"stop=linger,timeout={PATIENCE_S}", both=["-o", "lock_lease=60"])
    other.write("lock", "")
    p = program(node.mount, OPEN_LOG)
    owner, waiter = (program(node.mount, "fd = open('lock', O_RDWR)") for _ in range(2))
    owner.do("fcntl.flock(fd, fcntl.LOCK_EX)")
    waiter.put_in_flight(node, "fcntl.flock(fd, fcntl.LOCK_EX)")
    p.do("new = open('new', O_WRONLY | O_CREAT)")
    for i in range(3):  # the session goes on, and no write passes for a duplicate
        node.stop()
        p.block(f"write(log, b'{i}')")
        resume(node)
        assert p.result() == 1
    assert owner("write(fd, b'held')") == 4 and waiter.waits()
    owner.do("close(fd)")
    assert waiter.result() is None
    waiter.do("close(fd)")
    assert p("write(new, b'value')") == 5
    assert (other.read("log"), other.read("new")) == ("a012", "value")
    with opened(other.path("lock")) as fd:
        wait_free(fd)
    run("umount", "--lazy", "--force", node.mount)
    assert node.reap() == 0
    wait_no_keeper(node)


@pytest.mark.long
def test_a_wait_for_a_lock_outlasts_any_number_of_stops(start_pair, program):
    node, other = start_pair(f"stop=linger,timeout={PATIENCE_S}")
    other.write("lock", "")
    with holder(other.path("lock")):
        waiter = program(node.mount, "fd = open('lock', O_RDWR)")
        waiter.put_in_flight(node, "fcntl.flock(fd, fcntl.LOCK_EX)")
        for _ in range(10):  # some stops come before the daemon has served the repeated request
            node.stop()
            node.respawn()
            node.hear("after a planned stop")
        for _ in range(2):
            node.stop()
            os.utime(f"{node.data}/identity")  # so the stop counts as a crash
            take_over(node)
            node.hear("1 are repeated and 0 have failed")
    assert waiter.result() is None


@pytest.mark.long
@pytest.mark.parametrize("as_crash", [False, True])
def test_a_stop_commits_no_unwritten_truncation(start_pair, program, monkeypatch, as_crash):
    monkeypatch.setenv(STRETCH, "1000")  # the truncation stays deferred
    node, other = start_pair(f"stop=linger,timeout={PATIENCE_S}")
    other.write("key", "old")
    p = program(node.mount, "key = open('key', O_WRONLY | O_CREAT | O_TRUNC)")
    p.do("log = open('log', O_WRONLY | O_CREAT | O_APPEND)")
    other.write("key", "another's")
    other.write("log", "a")
    node.stop()
    if as_crash:
        os.utime(f"{node.data}/identity")
    take_over(node)
    assert other.read("key") == "another's"
    assert (p("write(key, b'mine')"), p("write(log, b'b')")) == ("ESTALE" if as_crash else 4, 1)
    assert (p("cat('key')"), node.read("log")) == (b"another's" if as_crash else b"mine", "ab")


@pytest.mark.on_clients
@pytest.mark.long
def test_a_restart_in_place_fills_a_new_ledger(cluster, lone, program):
    p = program(lone.mount, OPEN_LOG)
    owner, waiter = (program(lone.mount, "fd = open('lock', O_RDWR | O_CREAT)") for _ in range(2))
    owner.do("fcntl.flock(fd, fcntl.LOCK_EX)")
    waiter.put_in_flight(lone, "fcntl.flock(fd, fcntl.LOCK_EX)")
    keepers = own_keepers(lone)
    restart(lone)
    assert owner("write(fd, b'held')") == 4 and own_keepers(lone) == keepers
    crash(lone)
    assert (p("write(log, b'b')"), owner("write(fd, b'late')"), waiter.result()) == (1, "EIO", None)


@pytest.mark.long
def test_the_mount_stays_while_its_member_starts_over(cluster, program):
    voter, standby = cluster.add(), cluster.add()
    voter.start(options=["-o", "voters=1"])
    standby.start(voter.address, ["-o", f"{LINGER},timeout={PATIENCE_S}"])
    p = program(standby.mount, OPEN_LOG)
    standby.kill()
    damage_log(standby)
    take_over(standby)
    standby.hear("were quarantined")
    assert p("write(log, b'b'), cat('log')") == (1, b"ab")


@pytest.mark.long
def test_the_mount_of_a_member_that_returns_after_its_removal_is_new(cluster, program):
    """Its programs' work, such as a claim for one host, may have passed to others."""
    voter, standby = cluster.add(), cluster.add()
    voter.start(options=["-o", "voters=1,remove_after=5s"])
    standby.start(voter.address, ["-o", f"{LINGER},stop=linger,timeout={PATIENCE_S}"])
    p = program(standby.mount, OPEN_LOG)
    standby.pause()
    voter.wait("the removal", lambda s: f"member.{standby.name}" not in s)
    standby.resume()
    standby.hear("were set aside")
    eventually("a new mount", lambda: os.path.ismount(standby.mount))
    assert p("write(log, b'b')") in ENDED and p("cat('log')") in ENDED
    standby.wait("its new mount", lambda s: s["health"] == "ok")
    assert standby.read("log") == "a"
    wait_keeper(standby, "own")


@pytest.mark.long
def test_the_mount_of_a_removed_member_does_not_linger(cluster, program):
    voter, standby = cluster.add(), cluster.add()
    voter.start(options=["-o", "voters=1"])
    standby.start(voter.address, ["-o", f"{LINGER},stop=linger"])
    standby.wait("health", lambda s: s["health"] == "ok")
    p = program(standby.mount, OPEN_LOG)
    assert ctl(voter, "members", "remove", standby.name).returncode == 0
    standby.hear("was removed from its cluster")
    assert standby.reap() == 1
    assert p("write(log, b'b')") in ENDED


@pytest.mark.long
def test_a_daemon_without_linger_takes_over_and_dismisses_the_keeper(lone, program):
    p = program(lone.mount, OPEN_LOG)
    lone.kill()
    lone.start_argv = lone.argv()
    take_over(lone)
    wait_no_keeper(lone)
    assert p("write(log, b'b')") == 1 and lone.status()["keeper"] == "-" and guards(lone)
    lone.kill()
    assert p("write(log, b'c')") in ENDED


@pytest.mark.long
def test_a_start_that_fails_leaves_the_mount_lingering(lone, program):
    p = program(lone.mount, OPEN_LOG)
    r = run(*lone.start_argv, check=False)
    assert r.returncode == 1 and "is in use by another raftfs" in r.stderr
    lone.kill()
    assert run(*lone.argv(options=["-key", "/missing"]), check=False).returncode == 1
    take_over(lone)
    assert p("write(log, b'b')") == 1


# ---- Keepers ----------------------------------------------------------------------------------------

@pytest.mark.long
def test_a_standalone_keeper_may_come_first_and_the_path_may_be_long(cluster, program):
    node = cluster.add()
    os.mkdir(f"{node.data}{'d' * 200}")
    node.data += f"{'d' * 200}/data"
    with standalone_keeper(node, POD):
        node.start(options=["-o", LINGER])
        assert node.status()["keeper"] == "standalone" and not own_keepers(node)
        p = program(node.mount, OPEN_LOG)
        crash(node)
        assert p("write(log, b'b')") == 1
        node.stop()
        assert p("write(log, b'c')") in ENDED
        node.restart()
        assert node.status()["keeper"] == "standalone"


@pytest.mark.long
@pytest.mark.parametrize("version",
                         ["this", PREVIOUS, TOO_OLD, pytest.param(V0_6, marks=pytest.mark.release)])
def test_a_daemon_starts_while_a_keeper_does_not_listen_yet(cluster, program, version):
    """The chart never replaces a keeper."""
    node = cluster.add()
    trace = f"{node.data}.trace"
    argv = ["strace", "-D", "-o", trace, "-e", "trace=bind", "-e", "inject=bind:signal=STOP:when=1",
            PLAIN if version == "this" else released(version), "--keeper", node.data]
    with subprocess.Popen(argv) as keeper:
        try:
            eventually("the keeper's pause", lambda: "stopped by SIGSTOP" in proc_text(trace))
            node.start(options=["-o", LINGER])
            keeper.send_signal(signal.SIGCONT)
            node.wait("that keeper", lambda s: (s["keeper"], s["health"]) == ("standalone", "ok"))
            p = program(node.mount, OPEN_LOG)
            crash(node)
            assert p("write(log, b'b')") == 1
        finally:
            keeper.kill()


@pytest.mark.long
def test_a_keeper_starts_while_another_does_not_listen_yet(top):
    with socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET) as first:
        first.bind(f"{top}/keeper")
        trace = f"{top}/trace"
        argv = ["strace", "-D", "-o", trace, "-e", "trace=bind,/^rename", PLAIN, "--keeper", top]
        with subprocess.Popen(argv) as second:
            try:
                eventually("its bind", lambda: "EADDRINUSE" in proc_text(trace))
                assert "rename" not in proc_text(trace), "the first could find its socket missing"
                first.listen()
                first.settimeout(PATIENCE_S)
                with first.accept()[0] as call:
                    assert call.recv(64)
            finally:
                second.kill()


@pytest.mark.release
def test_an_old_keeper_starts_while_the_daemon_does_not_listen_yet(lone, program):
    """0.6.0's replaces that socket. A keeper of the daemon's would remove the new one as its own."""
    old = released(V0_6)
    p = program(lone.mount, OPEN_LOG)
    trace = f"{lone.data}.trace"
    argv = ["strace", "-f", "-o", trace, "-e", "trace=bind", "-e", "inject=bind:signal=STOP:when=1",
            "-p", str(lone.process.pid)]
    with subprocess.Popen(argv, stderr=subprocess.PIPE, text=True) as tracer:
        try:
            assert "attached" in tracer.stderr.readline()
            os.kill(own_keepers(lone)[0], signal.SIGKILL)
            eventually("the daemon's pause", lambda: "stopped by SIGSTOP" in proc_text(trace))
        finally:
            tracer.kill()  # the daemon stays stopped
    with standalone_keeper(lone, program=old):
        os.link(f"{lone.data}/keeper", f"{lone.data}.socket")
        lone.process.send_signal(signal.SIGCONT)
        wait_keeper(lone, "standalone")
        wait_no_keeper(lone)
        assert os.path.samefile(f"{lone.data}/keeper", f"{lone.data}.socket")
        crash(lone)
        assert p("write(log, b'b')") == 1


@pytest.mark.long
def test_a_dead_socket_is_replaced_on_a_full_disk(cluster):
    node = cluster.add()
    os.makedirs(node.data, exist_ok=True)
    os.mknod(f"{node.data}/keeper", stat.S_IFSOCK | 0o700)
    no_space = ["strace", "-D", "-o", os.devnull, "-e", "inject=/^rename:error=ENOSPC"]
    with standalone_keeper(node, no_space, PLAIN):
        node.start(options=["-o", LINGER])
        assert node.status()["keeper"] == "standalone"


@pytest.mark.long
def test_a_keeper_that_cannot_replace_a_dead_socket_says_why(cluster):
    data = cluster.add().data
    os.makedirs(data, exist_ok=True)
    os.mknod(f"{data}/keeper", stat.S_IFSOCK | 0o700)
    os.chmod(data, 0o500)
    done = subprocess.run([*POD, PLAIN, "--keeper", data], capture_output=True, text=True, timeout=PATIENCE_S)
    assert done.returncode == 1 and "Permission denied" in done.stderr, done


def test_keepers_replace_each_other(lone, program):
    p = program(lone.mount, OPEN_LOG)
    (own,) = own_keepers(lone)
    os.kill(own, signal.SIGKILL)
    eventually("another keeper", lambda: own_keepers(lone) not in ([], [own]))
    wait_keeper(lone, "own")
    with standalone_keeper(lone) as first:
        wait_keeper(lone, "standalone")
        wait_no_keeper(lone)
        lone.kill()
        with standalone_keeper(lone) as second:  # while the mount lingers
            assert first.wait(PATIENCE_S) == 0
            take_over(lone)
            assert p("write(log, b'b')") == 1 and lone.status()["keeper"] == "standalone"
            second.terminate()
            assert second.wait(PATIENCE_S) == 0
    wait_keeper(lone, "own")
    crash(lone)
    assert p("write(log, b'c')") == 1
    lone.kill()
    os.kill(own_keepers(lone)[0], signal.SIGTERM)
    assert p("write(log, b'd')") in ENDED


@pytest.mark.long
def test_without_a_keeper_the_guard_runs_and_health_says_so(cluster):
    node = cluster.add()
    os.makedirs(f"{node.data}/keeper")
    node.start(options=["-o", f"{LINGER},stop=linger"])
    status = node.wait("the warning", lambda s: "linger is off: no keeper holds the mount" in s["health"])
    assert status["keeper"] == "none" and guards(node)
    node.stop()
    assert os.listdir(node.mount) == []
    node.restart()
    os.rmdir(f"{node.data}/keeper")
    node.wait("a keeper", lambda s: (s["keeper"], s["health"]) == ("own", "ok"))
    assert not guards(node)
    run("umount", node.mount)
    assert node.reap() == 0


@pytest.mark.long
def test_the_keeper_answers_only_its_own_user_and_survives_bad_messages(lone, top, program):
    p = program(lone.mount, OPEN_LOG)
    lone.kill()
    for path in top, lone.data, f"{lone.data}/keeper":
        os.chmod(path, 0o777)
    show = ("import contextlib, os, socket, sys\nos.setuid(int(sys.argv[2]))\nfds = []\n"
            "s = socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET); s.connect(sys.argv[1])\n"
            "with contextlib.suppress(ConnectionError):\n"
            "    s.send((2).to_bytes(8, sys.byteorder)); fds = socket.recv_fds(s, 99, 9)[1]\n"
            "print(len(fds))")
    assert [run(sys.executable, "-c", show, f"{lone.data}/keeper", uid).stdout for uid in ("65534", "0")] == [
        "0\n", "4\n"]
    for message in b"", b"\0" * 8, b"\xff" * 999:
        with socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET) as s:
            s.connect(f"{lone.data}/keeper")
            s.send(message)
            assert socket.recv_fds(s, 99, 9)[:2] == (b"", [])
    take_over(lone)
    assert p("write(log, b'b')") == 1


@pytest.mark.long
def test_a_ledger_of_another_version_is_not_used(lone, program):
    p = program(lone.mount, OPEN_LOG)
    lone.kill()
    fds = f"/proc/{own_keepers(lone)[0]}/fd"
    (ledger,) = (fd for fd in os.listdir(fds) if "raftfs-ledger" in os.readlink(f"{fds}/{fd}"))
    with open(f"{fds}/{ledger}", "r+b") as f:
        f.write(b"\xff")
    mounts_afresh(lone, p, "this raftfs cannot read its ledger")


@pytest.mark.needs_no_mount
def test_bad_arguments_of_the_keeper(cluster, top):
    raftfs = cluster.add().program
    shutil.copy(__file__, f"{top}/file")
    for arguments, status, words in [([], 2, "usage: raftfs --keeper DIR"), ([top, "60"], 2, "usage"),
                                     ([f"{top}/file"], 1, "Not a directory"),
                                     ([f"{top}/a/b"], 1, "No such file")]:
        r = run(raftfs, "--keeper", *arguments, check=False)
        assert r.returncode == status and words in r.stderr, r


SURVIVES = """
    survives() {
        "$@"
        pid=$(sed -n "s/^pid: //p" mnt/.status)
        coproc { cd mnt; exec 3>>log; echo before >&3; echo ready; read -r; echo after >&3; cat log; }
        exec 5<&"${COPROC[0]}"
        read -r <&5
        kill -9 "$pid"
        "$@"
        echo >&"${COPROC[1]}"
        [ "$(cat <&5)" = $'before\\nafter' ]
        grep -x "keeper: own" mnt/.status
    }
"""


@pytest.mark.long
def test_an_ordinary_user_in_the_background():
    run_on_machine(SURVIVES + """
        mknod /tmp/fuse c 10 229
        chmod 666 /tmp/fuse
        mount --bind /tmp/fuse /dev/fuse
        install -d -o nobody /tmp/home /tmp/home/mnt
        cd /tmp/home
        export -f survives
        HOME=/tmp/home setpriv --reuid nobody --regid nogroup --clear-groups bash -exc '
            start() { said=$(raftfs -id node1 -addr 127.0.0.1:8001 -data data -o linger=60 mnt 2>&1); }
            survives start
            kill "$(sed -n "s/^pid: //p" mnt/.status)"
            flock data/lock true
            [ ! -e mnt/.status ] && [ ! -e data/keeper ]'
    """)


@pytest.mark.long
def test_an_ordinary_users_client_that_mounted_before_any_member_answered():
    """Its mount is not read-only, as the next one would be."""
    run_on_machine("""
        mknod /tmp/fuse c 10 229
        chmod 666 /tmp/fuse
        mount --bind /tmp/fuse /dev/fuse
        install -d -o nobody /tmp/home /tmp/home/mnt /tmp/home/member
        cd /tmp/home
        setpriv --reuid nobody --regid nogroup --clear-groups bash -exc '
            umask 077
            pid() { sed -n "s/^pid: //p" "$1/.status"; }
            client() { raftfs -key v.key -connect 127.0.0.1:8100 -data cache -o linger=600,timeout=1 mnt; }
            raftfs --new-key >key
            raftfs -id node1 -addr 127.0.0.1:8001 -client-addr 127.0.0.1:8100 -key key -data data member
            raftfsctl -m member wait
            raftfsctl -m member volume create v
            raftfsctl -m member client add reader v ro >v.key
            echo value >member/v/key
            member=$(pid member)
            kill -STOP "$member"
            client
            kill -CONT "$member"
            raftfsctl -m mnt wait
            coproc { exec 3<mnt/key; echo ready; read -r; cat <&3; }
            exec 5<&"${COPROC[0]}"
            read -r <&5
            until [ -s cache/client ]; do sleep 0.1; done
            kill -9 "$(pid mnt)"
            flock cache/lock true
            client
            echo >&"${COPROC[1]}"
            [ "$(cat <&5)" = value ]
            kill "$(pid mnt)" "$member"
            flock cache/lock flock data/lock true'
    """)


@pytest.mark.long
def test_from_fstab():
    run_on_machine(SURVIVES + """
        mkdir mnt
        echo "raftfs /tmp/mnt raftfs id=node1,addr=127.0.0.1:8001,linger=60 0 0" >>/etc/fstab
        survives mount --no-canonicalize /tmp/mnt
        umount -l mnt
    """)


@pytest.mark.long
def test_the_mount_point_is_protected_beneath_a_lingering_mount(lone, top):
    lone.write("key", "")  # so that the kernel must ask for the root's attributes
    lone.kill()
    lone.start_argv = lone.argv(options=["-o", f"{LINGER},protect=on"])
    take_over(lone)
    is_protected = lone.hear_either("immutable, so writes fail", "cannot make")
    lone.stop()
    if is_protected:
        attributes = run("lsattr", "-d", lone.mount).stdout.split()[0]
        run("chattr", "-i", lone.mount)
        assert "i" in attributes
    else:
        assert run("chattr", "+i", lone.mount, check=False).returncode != 0
