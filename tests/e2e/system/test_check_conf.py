# SPDX-License-Identifier: MIT
"""raftfs --check-conf finds what a start would refuse or ignore, and starts nothing."""
import os
import re
import signal

import pytest

from cluster import KEY_FILE, RAFTFS, run
from commands import SOURCE, fails
from key_files import new_key, put_keys
from rereads import Unit


def check(top, text, name="node1.conf"):
    with open(f"{top}/{name}", "w") as f:
        f.write(text)
    return [RAFTFS, "--check-conf", f"{top}/{name}"]


@pytest.mark.needs_no_mount
def test_a_good_file_starts_nothing(top):
    os.mkdir(f"{top}/mount point")
    for name, text in [("node1.conf", f"# a node\nTZ=UTC\nMOUNTPOINT=\"'{top}/mount point'\"\n"
                                      f"OPTIONS=-data {top}/data \\\n  -o ro,history=1Gi -join a:1 "
                                      f"-key {KEY_FILE}\n"),
                       (".any draft", f"OPTIONS=-nomount -data {top}/data -key {KEY_FILE}")]:
        done = run(*check(top, text, name))
        assert (done.stdout, done.stderr) == (f"{top}/{name}: no mistake found\n", "")
    assert not os.path.exists(f"{top}/data") and not os.listdir(f"{top}/mount point")


@pytest.mark.needs_no_mount
def test_mistakes_are_named(top):
    os.mkdir(f"{top}/mount")
    with open(f"{top}/open", "w") as f:
        f.write(f"{new_key()}\n")
    os.chmod(f"{top}/open", 0o644)
    for options, words in [
            ("\n -key /k", "node1.conf, line 3: this line (-key) has no effect"),
            ("\nexport OPTIONS=-f", "line 3: systemd ignores this setting"),
            ("-o timeout=1,timeout=2", "the option timeout is given again"),
            ("-voters 3", "did you mean -o voters=3?"), ("-o histroy=off", "did you mean -o history=off?"),
            ("-o timeout=soon", "give seconds"), ("-bootstrap", "needs -join"),
            ("-join a:1;b:1", "write -join a:1,b:1"), ("# a comment", "starts no comment"),
            ("--new-key", "runs no node"), ("--recover", "runs no node"), ("--check-conf x", "runs no node"),
            (f"-key {top}/absent", f"{top}/absent"), (f"-key {top}/open", "chmod"),
            (f"-key {top}/mount/key", "inside the mount")]:
        fails(check(top, f"MOUNTPOINT={top}/mount\nOPTIONS=-data {top}/data {options}\n"), 1, words)
    fails(check(top, ""), 1, "set MOUNTPOINT=")
    fails(check(top, f"MOUNTPOINT={top}/absent\nOPTIONS=-data {top}/data"), 1, "mkdir -p")
    fails(check(top, "A=1\nB=2\n"), 1, "line 1: A=", "line 2: B=", lines=2)
    fails(check(top, "OPTIONS=-nomount", "my node.conf"), 1, "-id 'my node'")


def key_file(top, name, first_line=""):
    with open(os.open(f"{top}/{name}", os.O_WRONLY | os.O_CREAT, 0o600), "w") as f:
        f.write(f"{first_line}{new_key()}\n")
    return f"{top}/{name}"


@pytest.mark.needs_no_mount
def test_an_address_is_not_expanded(top):
    os.mkdir(f"{top}/mount")
    start = f"MOUNTPOINT={top}/mount\nOPTIONS=-data {top}/data -key {key_file(top, 'key')}"
    for option, value in [("-addr", "$HOSTNAME:8001"), ("-addr", "%H:8001"), ("-advertise", "${HOST}:8001"),
                          ("-client-addr", "$(hostname):8002"), ("-join", "a:1,%i:1"),
                          ("-join", "a:1,{{peer}}:1"), ("-connect", "<member>:8002")]:
        fails(check(top, f"{start} {option} {value}"), 1, f"{option} '{value}': nothing is expanded")
    run(*check(top, f"{start} -addr my_host-1.invalid:8001 -join a:1,[fe80::1%lo]:1"))


@pytest.mark.needs_no_mount
def test_a_path_is_not_expanded(top):
    os.mkdir(f"{top}/mount")
    good = {"-data": f"{top}/data", "-key": key_file(top, "key"), "MOUNTPOINT": f"{top}/mount"}

    def conf(paths):
        return check(top, "MOUNTPOINT={MOUNTPOINT}\nOPTIONS=-data {-data} -key {-key}".format(**paths))

    for name in good:
        for value in "~/a", "~root/a", "$HOME/a", "${STATE_DIRECTORY}", f"{top}/%i", "\u201c/a\u201d":
            fails(conf(good | {name: value}), 1, f"{name} means", "nothing is expanded")
    fails([RAFTFS, "--recover", "-data=~/raftfs"], 1, "nothing is expanded")
    os.mkdir(f"{top}/100%")
    run(*conf(good | {"-data": f"{top}/100%"}))


@pytest.mark.needs_no_mount
def test_a_key_of_the_wrong_kind(top):
    members, clients = key_file(top, "cluster.key"), key_file(top, "web1.key", "# raftfs client web1\n")
    os.mkdir(f"{top}/mount")
    start = f"MOUNTPOINT={top}/mount\nOPTIONS=-data {top}/data"
    run(*check(top, f"{start} -key {members}"))
    run(*check(top, f"{start} -key {clients} -connect a:1"))
    fails(check(top, f"{start} -key {clients}"), 1, "is a client's key")
    fails(check(top, f"{start} -key {members} -connect a:1"), 1, "the cluster's key", "client add")


@pytest.mark.long
def test_a_client_that_has_run_needs_no_first_line(fleet, top):
    fleet.add()
    fleet.start_all()
    fleet.ctl("volume", "create", "web")
    key = fleet.credential("web1", "web").split()[-1]
    client = fleet.client(key)
    client.stop()
    with open(key_file(top, "bare.key"), "w") as f:
        f.write(key)
    conf = f"MOUNTPOINT={client.mount}\nOPTIONS=-data {client.data} -key {f.name} -connect a:1"
    fails(check(top, conf), 0, "give it the first line")


@pytest.mark.needs_no_mount
def test_what_is_no_conf_file(top):
    os.mkfifo(f"{top}/pipe")
    fails([RAFTFS, "--check-conf", f"{top}/absent"], 1, "No such file")
    for path in top, f"{top}/pipe", "/dev/zero":
        fails([RAFTFS, "--check-conf", path], 1, f"{path} is no conf file")
    fails(check(top, "OPTIONS=-nomount\n\0KEY=x"), 1, "NUL byte")
    for more in ["other"], ["--check-conf=other"], ["-f"]:
        fails([RAFTFS, "--check-conf=file", *more], 2, "takes one file")


@pytest.mark.needs_no_mount
def test_it_assumes_the_unit_s_command_line():
    """add_unit_words() in src/main.c has a copy."""
    with open(f"{SOURCE}/src/system/raftfs@.service.in") as f:
        (words,) = re.findall("^ExecStart=@bindir@/raftfs (.*)", f.read(), re.M)
    assert words == "-f -id %i -o protect=on $OPTIONS $MOUNTPOINT"


def test_beside_a_node_that_does_not_answer(cluster):
    node = cluster.add()
    unit = Unit(node, " ".join(put_keys(node, new_key())))
    node.wait_quorum(1)
    node.process.send_signal(signal.SIGSTOP)
    try:
        run(RAFTFS, "--check-conf", unit.path)
        unit.edit("")
        fails([RAFTFS, "--check-conf", unit.path], 1, "-key is missing")
    finally:
        node.process.send_signal(signal.SIGCONT)
