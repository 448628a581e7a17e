# SPDX-License-Identifier: MIT
"""An option or a command in the wrong form is answered with the right one."""
import os
import re
import subprocess

import pytest

from cluster import RAFTFS, run
from commands import CTL, fails
from web import HTTP


def refused(top, words, *said):
    os.makedirs(f"{top}/mount", exist_ok=True)
    text = fails([RAFTFS, "-data", f"{top}/data", f"{top}/mount", *words], 2, *said)
    assert not os.path.exists(f"{top}/data")
    return text


@pytest.mark.needs_no_mount
def test_options_of_the_daemon(top):
    for typed, meant in [
            ("-voters 3", "-o voters=3"), ("--voters=3", "-o voters=3"), ("-voter 3", "-o voters=3"),
            ("--lock-lease 20", "-o lock_lease=20"), ("-protect", "-o protect=on|off"),
            ("-keep 7d", "-o keep=7d"), ("-boostrap", "-bootstrap"), ("--bootstrap=true", "-bootstrap"),
            ("--data-dir /x", "-data /x"), ("--data_dir=/x", "-data /x"), ("-jion a:1", "-join a:1"),
            ("--name n1", "-id n1"), ("-foreground", "-f"), ("--foreground", "-f"), ("-no-mount", "-nomount"),
            ("--allow-other", "-o allow_other"), ("-o allow-other", "-o allow_other"),
            ("-o ro,voter=3", "-o voters=3"), ("-o voters", "-o voters=N"), ("-o nomount", "-nomount"),
            ("-o lock-lease=20", "-o lock_lease=20"), ("-o data-dir=/x", "-o data=/x")]:
        refused(top, typed.split(), f"did you mean {meant}?")
    for typed in ["-nonsense"], ["-o", "nonsense"], ["--="]:
        assert "did you mean" not in refused(top, typed)


@pytest.mark.needs_no_mount
def test_each_setting_of_the_help_is_pointed_to(top):
    names = set(re.findall(r"^  -o (\w+)=", run(RAFTFS, "--help").stdout, re.M)) - {"id"}
    assert len(names) > 10
    for name in names:
        refused(top, [f"--{name}=1"], f"-o {name}=1?")


@pytest.mark.needs_no_mount
def test_lists_in_the_form_of_other_programs(top):
    a, b = "127.0.0.1:1", "127.0.0.1:2"
    for typed, meant in [(f"{a};{b}", f"{a},{b}"), (f"n1={a}", a), (f"n1={a},n2={b}", f"{a},{b}"),
                         (f"{a}|{b}", f"{a},{b}")]:
        refused(top, ["-join", typed], f"write -join {meant}\n")
        refused(top, ["-bootstrap", "-join", typed], f"write -join {meant}\n")
    refused(top, ["-o", f"join=n1={a}"], f"write -join {a}\n")
    refused(top, ["-key", f"{top}/key", "-connect", f"{a};{b}"], f"write -connect {a},{b}\n")
    refused(top, ["-join", "a;b;c"], "separated by commas")


def test_such_a_list_stops_no_node_that_can_do_without_it(cluster):
    cluster.start(1)
    first, second = cluster.nodes[0], cluster.add()
    second.start(options=["-join", f"n1={first.address},{first.address}"])
    second.wait_quorum(2)
    second.hear("separated by commas")
    second.stop()
    second.start(options=["-join", f"n1={first.address}"])
    second.wait_quorum(2)


@pytest.mark.needs_no_mount
def test_options_and_commands_of_raftfsctl():
    for typed, said in [
            ("status --json", "use -o json"), ("--json status", "use -o json"),
            ("status -json", "use -o json"),
            ("status --format=json", "use -o json"), ("wait --timeout 5", "use -t SECONDS"),
            ("--mount /x status", "use -m DIR"), ("undo x -y", "use --yes"),
            ("sync a b --dryrun", "did you mean --dry-run?"), ("sync a b -delete", "did you mean --delete?"),
            ("verify --deep=yes", "--deep, without a value"), ("rollback app", "use raftfsctl undo PATH"),
            ("put k v -ttl 5s", "did you mean --ttl?"), ("put k -ttl 5s v", "did you mean --ttl?"),
            ("put -ttl=5s k v", "did you mean --ttl?"), ("undo x -to 7", "did you mean --to?"),
            ("wait -timeout 5", "use -t SECONDS"), ("status -output json", "use -o json"),
            ("sync a b -no-perms", "did you mean --no-perms?"), ("wait -tx", "give seconds"),
            ("snapshot status b.db", "use raftfs --check-backup FILE"), ("lokcs", "did you mean locks?")]:
        fails([CTL, *typed.split()], 2, said)


@pytest.mark.needs_no_mount
def test_options_of_raftfs_http():
    for typed, meant in ("-lisen", "-listen"), ("--mount", "-m"), ("--tls_cert=x", "-tls-cert"):
        fails([HTTP, typed], 2, f"did you mean {meant}?")


@pytest.mark.needs_no_mount
def test_failed_output_is_reported_with_its_cause():
    for argv in ([RAFTFS, "--help"], [RAFTFS, "--version"], [RAFTFS, "--new-key"], [HTTP, "-help"],
                 [HTTP, "-version"]):
        with open("/dev/full", "w") as full:
            r = subprocess.run(argv, stdout=full, stderr=subprocess.PIPE, text=True)
        assert r.returncode == 1 and "standard output: No space left on device" in r.stderr, r
