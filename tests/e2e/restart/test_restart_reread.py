# SPDX-License-Identifier: MIT
"""raftfsctl restart --reread: new options under a mount, or the old ones and the reason."""
import os
import shlex
import shutil
import socket
import subprocess

import pytest

from cluster import PATIENCE_S, free_port, no_quorum, until_done
from commands import CTL, fails
from key_files import new_key, put_keys
from lingering import LINGER, Programs, own_keepers, take_over, wait_keeper
from rereads import CALM, Unit, undisturbed
from restarts import install, restart, try_restart
from waiting import eventually


def test_options_change_and_stay(cluster):
    node = cluster.add()
    unit = Unit(node)
    with undisturbed(node):
        unit.edit(f"{CALM} -o history=off")
        assert "raftfsctl restart --reread" in try_restart(node.mount).stderr
        assert node.status()["history"] == "on"
        status = unit.reread("-o history=off,consistency=fallback,lock_lease=90,special=visible,timeout=31 "
                             "-o keep=2h,scrub=off,snapshot=0,lease=off,log=debug,x-note='a b'")
        assert not os.path.exists(f"{node.data}/history.db")
        for _ in "reread", "plain restart":
            keys = "history", "consistency", "lock_lease_ms", "conf_error", "rereads"
            assert [status[key] for key in keys] == ["off", "fallback", "90000", "-", "1"]
            assert ".status" in os.listdir(node.mount)
            restart(node)
            status = node.status()
        status = unit.reread()
        assert (status["history"], status["consistency"], status["conf_error"]) == ("on", "linearizable", "-")
        assert ".status" not in os.listdir(node.mount)
        node.write("recorded", "value")
        node.wait("health", lambda s: s["health"] == "ok")
    assert "recorded" in subprocess.check_output([CTL, "log", node.path("recorded")], text=True)


def test_the_file_is_read_as_systemd_reads_it(cluster, top):
    node = cluster.add()
    key, path = put_keys(node, new_key())[1], f"{top}/two  blanks"
    shutil.copy(key, path)
    unit = Unit(node, f"{CALM} -key {key}")
    for written in f"'{path}'", f'"{path}"':  # the second must find the first on the command line
        unit.edit(f"{CALM}   -key  {written}  ")
        r = try_restart(node.mount, "--reread")
        assert r.returncode == 0 and not r.stderr, r
    for text in b"\xe9", "\uffff".encode():
        unit.edit(f"{CALM} -key {key} -o x-note=NOTE")
        with open(unit.path, "r+b") as f:
            os.pwrite(f.fileno(), text.rjust(4, b"x"), f.read().index(b"NOTE"))
        unit.fails("line 1: systemd refuses a file with text that is not UTF-8")


def test_refusals_name_the_cause(cluster, top):
    node = cluster.add()
    key, secret = put_keys(node, new_key())[1], new_key()
    node.key_file = key
    unit = Unit(node, f"{CALM} -o fsname=one")
    os.mkdir(f"{top}/elsewhere")
    with undisturbed(node), socket.create_server(("127.0.0.1", 0)) as busy:
        port = busy.getsockname()[1]
        shutil.copy(key, node.path("key"))
        os.symlink(node.path("key"), f"{top}/link")
        os.symlink(key, node.path("link"))
        for more, words in [
                ("", "-o fsname cannot change"),
                ("-o fsname=two", "-o fsname cannot change"),
                ("-o fsname=one,ro", "-o ro cannot change"),
                ("-o fsname=one,protect=on", "-o protect cannot change"),
                ("-o fsname=one,consistency=local", "-o consistency cannot change"),
                ("-o histroy=off", "did you mean -o history=off?"),
                ("-o timeout=soon", "timeout=soon: give seconds"),
                ("-o stop=linger", "needs -o linger"),
                ("-o timeout=5,timeout=6", "line 1: the option timeout is given again"),
                ("-o fsname=one -join a:1;b:1", "write -join a:1,b:1"),
                ("-nomount", "-nomount and a mount point"),
                ("# a comment", "starts no comment"),
                ("--version", "--version runs no node"),
                ("--new-key", "--new-key runs no node"),
                ("--recover", "--recover runs no node"),
                (f"-o fsname=one -client-addr 127.0.0.1:{port}", f"-client-addr 127.0.0.1:{port}: address")]:
            unit.edit(more)
            unit.fails(words)
        for old, new, words in [("-id node1", "-id other", "-id cannot change"),
                                (node.data, f"{top}/elsewhere", "-data cannot change"),
                                (node.address, f"127.0.0.1:{port}", f"-addr 127.0.0.1:{port}: address"),
                                (key, f"{top}/missing", f"{top}/missing"),
                                (key, f"{top}/link", "is inside the mount"),
                                (key, node.path("link"), "is inside the mount"),
                                (f"-key {key}", "", f"-key is missing: put -key {key} back"),
                                (f"-addr {node.address}", "-connect a:1", "-connect cannot")]:
            unit.write(f"OPTIONS={unit.options.replace(old, new)} -o fsname=one\nMOUNTPOINT={node.mount}\n")
            unit.fails(words)
        for lines, words in [("TZ=Asia/Tokyo", "line 3: TZ= cannot change"),
                             (f"KEY={secret}", "line 3: KEY= has no")]:
            unit.edit("-o fsname=one", lines)
            assert secret not in unit.fails(words)
        unit.write(f"OPTIONS={unit.options} -o fsname=one\nMOUNTPOINT={top}/elsewhere\n")
        unit.fails("line 2: MOUNTPOINT= cannot change")
        unit.write(f"#OPTIONS=-old \\\nOPTIONS={unit.options} -o fsname=one\nMOUNTPOINT={node.mount}\n")
        unit.fails("line 2: the comment before it ends with a backslash")
        os.unlink(unit.path)
        unit.fails(f"{unit.path}, cannot be read: No such file")
        unit.edit(f"{CALM} -o fsname=one")
        restart(node)  # with none of the refused options
        assert node.status()["options"] == shlex.join(node.start_argv[1:])


def test_it_needs_a_conf_file_that_made_the_command_line(cluster):
    node = cluster.add()
    node.start()
    fails([CTL, "-m", node.mount, "restart", "--reread"], 1, "it has no conf file")
    fails([CTL, "-m", node.mount, "status", "--reread"], 2, "applies only to restart")
    node.stop()
    unit = Unit(node)
    node.stop()
    node.start()
    unit.fails("does not have the earlier OPTIONS=")


def test_a_successor_that_cannot_start_goes_back(cluster, top):
    node = cluster.add()
    real, node.program = os.path.abspath(node.program), f"{top}/raftfs"
    install(node.program, real)
    unit = Unit(node)
    key, port = put_keys(node, "none", new_key())[1], node.address.split(":")[1]
    with undisturbed(node):
        # Only the successor can try a port that the daemon has now.
        unit.edit(f"{CALM} -client-addr 0.0.0.0:{port} -o history=off")
        assert "returned to its old options" in unit.fails("cannot listen for clients", restarts=1)
        with socket.create_server(("127.0.0.2", int(port))):
            unit.write(f"OPTIONS={unit.options.replace('127.0.0.1', '127.0.0.2')}\nMOUNTPOINT={node.mount}\n")
            unit.fails(f"cannot listen on 127.0.0.2:{port}", restarts=1)
        unit.write(f"OPTIONS={unit.options.replace(node.key_file, key)} {CALM}\nMOUNTPOINT={node.mount}\n")
        install(node.program, script=f'[ "$1" = --preflight-reread ] || rm {key}\nexec {real} "$@"')
        unit.fails(key, restarts=1)
        install(node.program, real)
        status = node.status()
        assert (status["history"], status["address"]) == ("on", node.address)
        assert "edit is ignored" in status["conf_error"]
        assert unit.reread(f"{CALM} -o history=off")["restart_error"] == "-"


def test_a_relative_key_is_found(cluster, top, monkeypatch):
    monkeypatch.chdir(top)
    node = cluster.add()
    unit = Unit(node)
    before = node.status()["access"]
    unit.replace(node.key_file, os.path.relpath(put_keys(node, new_key())[1]))
    access = unit.reread()["access"]
    assert access != before
    restart(node)
    assert node.status()["access"] == access
    node.wait("health", lambda s: s["health"] == "ok")


@pytest.mark.long
def test_each_wrong_value_is_corrected(cluster, top):
    cluster.add_namespaces(2)
    first, node = cluster.nodes
    key = new_key()
    other_key = shutil.copy(put_keys(node, new_key())[1], f"{top}/other.key")
    first.start(options=[*shlex.split(CALM), *put_keys(first, key)])
    keyed = shlex.join(put_keys(node, key))
    unit = Unit(node, f"{CALM} {keyed}", first.address)
    cluster.wait_whole()
    right = f"{unit.options} {CALM} {keyed}"
    addr, join = f"-addr {node.address}", f"-join {first.address}"
    closed = first.address.replace(":8001", ":8002")

    def correct(wrong, symptom=""):
        assert wrong != right
        unit.options = wrong
        unit.reread("")
        node.wait(symptom, lambda s: symptom in s["health"])
        unit.options = right
        unit.reread("")
        for member in cluster.nodes:
            member.wait(f"health after {wrong}", lambda s: (s["health"], s["quorum"]) == ("ok", "yes 2/2")
                        and s["member.node2"].startswith(f"{node.address} voter"))

    with undisturbed(node, first):
        correct(right.replace(addr, ""), "refused by its cluster")
        # Here the refusal is not the first answer.
        correct(right.replace(addr, "").replace(join, f"-join {closed}"), "refused by its cluster")
        correct(right.replace(addr, f"{addr[:-1]}2"))
        correct(right.replace(join, f"-join {closed}"))
        correct(right.replace(keyed, f"-key {other_key}"), "key")
        correct(right.replace(CALM, "-o timeout=0.1,lock_lease=3600"))
        for more in (f"-advertise {closed}", f"-advertise {first.address}", "-nonvoter", "-bootstrap",
                     "-bootstrap-expect 3", "-client-addr 127.0.0.1:8100",
                     "-o voters=5,remove_after=1h,max_level=1",
                     "-o consistency=fallback,lease=off,special=visible,log=debug",
                     "-o snapshot=1,keep=1h,history=off,scrub=off", f"-o {LINGER},stop=linger"):
            correct(f"{right} {more}")
    unit.options = right.replace(addr, "")
    unit.reread("")
    node.hear("cannot join")
    node.wait("the refusal", lambda s: "refused by its cluster" in s["health"])
    node.stop()


@pytest.mark.long
def test_members_move_and_change_the_cluster_s_settings(cluster):
    first = cluster.add()
    units = [Unit(first), *(Unit(cluster.add(), join=first.address) for _ in range(2))]
    cluster.wait_whole()
    first.wait_level()
    with undisturbed(first, cluster.nodes[1]):
        for unit in units:
            address = f"127.0.0.1:{free_port()}"
            unit.replace(f"-addr {unit.node.address}", f"-addr {address}")
            assert unit.reread(f"{CALM} -o voters=3,remove_after=1h")["address"] == address
            for node in cluster.nodes:
                node.wait("the new address", lambda s: s[f"member.{unit.node.name}"].startswith(address)
                          and s["quorum"] == "yes 3/3")
        first.wait("the limit", lambda s: s.get("voter_limit") == "3")
        first.hear("(-o remove_after)")
    cluster.wait_equal()


def test_a_wrong_join_is_corrected(cluster):
    first, second = cluster.add(), cluster.add()
    first.start()
    wrong = f"127.0.0.1:{free_port()}"
    unit = Unit(second, join=wrong)
    unit.replace(wrong, first.address)
    unit.reread()
    cluster.wait_whole()


def test_a_node_without_a_mount(cluster):
    node = cluster.add()
    conf = f"{node.data}.conf"
    node.environment["RAFTFS_UNIT_CONF"] = conf
    with open(conf, "w"):
        node.start_argv = [*node.argv()[:-1], "-nomount"]
    node.restart()
    with open(conf, "w") as f:
        f.write("OPTIONS=-o history=off\n")
    r = try_restart(node.data, "--reread")
    with open(f"{node.data}/.status") as f:
        assert r.returncode == 0 and "\nhistory: off\n" in f.read(), r


@pytest.mark.long
def test_a_client_corrects_its_address_and_key(fleet, top):
    member = fleet.add()
    Unit(member)
    member.wait_level()
    client = fleet.new_client(fleet.volume("app", "rw"))
    patient = f"-o timeout={PATIENCE_S}"
    unit = Unit(client, patient)
    client.wait_healthy()
    words = shlex.split(unit.options)
    key = words[words.index("-key") + 1]
    other_key = shutil.copy(key, f"{top}/other.key")
    with open(other_key, "w") as f:
        f.write(new_key())
    client.write("log", "")  # a deferred creation would wait for the cluster, and a restart for that
    with open(client.path("log"), "ab", buffering=0) as log:
        for right, wrong in (member.client_address, member.address), (key, other_key):
            unit.replace(right, wrong)
            unit.reread(patient)
            client.wait("the refusal", lambda s: "has refused the key" in s["health"])
            unit.replace(wrong, right)
            unit.reread(patient)
            client.wait_healthy()
            log.write(b"x")
    assert member.read("app/log") == "xx"


@pytest.mark.long
def test_clients(fleet):
    member = fleet.add()
    member.own_options = member.own_options[:2]
    serving = Unit(member)
    member.wait_level()
    serving.reread(f"{CALM} -client-addr {member.client_address}")
    client = fleet.new_client(fleet.volume("app", "rw"))
    unit = Unit(client, f"-o timeout={PATIENCE_S}")
    client.wait_healthy()
    with undisturbed(client):
        address = f"127.0.0.1:{free_port()}"
        serving.reread(f"{CALM} -client-addr {address}")
        unit.replace(member.client_address, address)
        assert unit.reread(f"-o timeout={PATIENCE_S},consistency=fallback")["consistency"] == "fallback"
        client.wait_healthy()
        unit.edit("-o history=1G")
        unit.fails("history is for members")

    reader = fleet.new_client(fleet.credential("reader", "app"))
    reader.address = address
    reading = Unit(reader, "")
    reader.wait_healthy()
    reading.edit("-o consistency=fallback")
    reading.fails("local, the default of a read-only client")
    reading.edit("-o linger=60s")
    reading.fails("linger cannot begin")
    assert reading.reread("-o consistency=local")["consistency"] == "local"

    unit.reread("-o consistency=fallback,timeout=0.5")
    member.stop()
    client.wait("the fallback", lambda s: s["fallback"] == "yes")
    assert client.read("log") == "before after"
    unit.reread("-o timeout=0.5")
    with no_quorum():
        client.read("log")


def test_local_reads_stay_local(cluster):
    unit = Unit(cluster.add(), "-o consistency=local")
    unit.edit("")
    unit.fails("-o consistency cannot change")
    unit.edit("-o consistency=local,linger=60s")
    unit.fails("linger cannot begin")
    assert unit.reread("-o consistency=local,history=off")["consistency"] == "local"


def test_linger_begins_and_ends(cluster):
    node = cluster.add()
    unit, programs = Unit(node), Programs()
    until_done(lambda: os.makedirs(node.path("app"), exist_ok=True))
    try:
        program = programs(node.path("app"), "fd = open('log', O_WRONLY | O_CREAT | O_APPEND)")
        assert program("write(fd, b'one ')") == 4
        unit.reread(f"{CALM} -o {LINGER},stop=linger")
        node.start_argv = node.argv(options=shlex.split(f"{CALM} -o {LINGER},stop=linger"))
        wait_keeper(node, "own")
        node.kill()
        take_over(node)
        assert (program("write(fd, b'two')"), program("cat('log')")) == (3, b"one two")
        unit.reread()
        eventually("the keeper's exit", lambda: not own_keepers(node))
        assert program("cat('log')") == b"one two"
        node.kill()
        assert program("cat('log')") == "ENOTCONN"
    finally:
        programs.close([node])
