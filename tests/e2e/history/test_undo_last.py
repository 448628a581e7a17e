# SPDX-License-Identifier: MIT
"""undo --last loses no renamed file unnoticed, and says when it takes back only a part."""
import os
import re
import time

import pytest

from cluster import STRETCH
from commands import ctl
from histories import describe, on_a_terminal, shell
from transactions import commit


@pytest.mark.long
def test_a_young_file_is_no_temporary_one(pair, monkeypatch):
    a, b = pair
    shell(a, "mkdir young; cd young; echo old >conf; echo 1 >draft; echo 2 >report.txt")
    before = describe(a.path("young"))
    time.sleep(1.1)
    monkeypatch.setenv(STRETCH, "1")
    for script in "mv draft conf", "mv report.txt report":
        shell(a, f"cd young; {script}")
        assert ctl(b, "undo", "young", "--last").stderr == ""
        assert describe(a.path("young")) == before


@pytest.mark.each_parameter
@pytest.mark.parametrize("name, earlier, last", [
    ("chmod", ":", "mv draft conf; chmod 600 conf"),
    ("edited", "rm conf; echo more >>draft", "mv draft conf"),
    ("reused", "mv draft conf; echo 2 >draft", "chmod 600 conf"),
    ("aside", ":", "mv conf ../aside.old; mv draft conf"),
])
def test_a_renamed_file_comes_back_as_it_was(pair, name, earlier, last):
    a, b = pair
    shell(b, f"mkdir {name}; cd {name}; echo old >conf; echo 1 >draft")
    shell(a, f"cd {name}; {earlier}")
    before = describe(a.path(name))
    shell(a, f"cd {name}; {last}")
    ctl(b, "undo", name, "--last")
    assert describe(a.path(name)) == before


def test_a_temporary_file_is_named(pair):
    a, b = pair
    shell(a, "mkdir quick; cd quick; echo old >conf; echo 1 >draft; mv draft conf")
    assert "/quick/draft counts as the temporary file" in ctl(b, "undo", "quick", "--last").stderr
    ctl(b, "undo", "/quick/draft")
    assert (a.read("quick/conf"), a.read("quick/draft")) == ("old\n", "1\n")


@pytest.mark.each_parameter
@pytest.mark.parametrize("name, moved", [("file", "d/f"), ("tree", "d")])
def test_it_asks_before_removing_what_was_moved_in(pair, name, moved):
    a, b = pair
    shell(b, f"mkdir -p {name}/from/d {name}/to; echo 1 >{name}/from/d/f; echo 2 >{name}/to/other")
    before = describe(a.path(name))
    shell(a, f"mv {name}/from/{moved} {name}/to")
    after = describe(a.path(name))
    status, shown = on_a_terminal(b, "n", "undo", f"{name}/to", "--last")
    assert status == 1 and f"/{name}/from/{moved}" in shown and describe(a.path(name)) == after
    ctl(b, "undo", name, "--last")
    assert describe(a.path(name)) == before


def test_it_takes_back_a_run_of_deletions(pair):
    a, b = pair
    shell(a, "mkdir -p series/d; echo 1 >series/f; echo 2 >series/d/g; touch series/old")
    shell(b, "rm series/old")
    before = describe(a.path("series"))
    shell(a, "rm -r series")
    assert ctl(b, "undo", "series", "--last").stderr == "" and describe(a.path("series")) == before
    ctl(b, "undo", "series", "--last", "--yes")
    assert describe(a.path("series")) is None


@pytest.mark.long
def test_a_run_of_deletions_ends_at_a_transaction_that_does_more(pair):
    a, b = pair
    shell(b, "mkdir mixed; cd mixed; touch 1 2 3 f")
    commit(a.mount, "put mixed/f new", "delete mixed/1")
    before = describe(a.path("mixed"))
    shell(a, "rm mixed/2 mixed/3")
    ctl(b, "undo", "mixed", "--last")
    assert describe(a.path("mixed")) == before


@pytest.mark.long
def test_it_names_the_index_before_deletions_that_another_writer_interrupts(pair):
    a, b = pair
    shell(b, "mkdir busy; touch busy/1 busy/2")
    shell(a, "rm busy/1")
    b.write("busy/beat", "1")
    shell(a, "rm busy/2")
    r = ctl(b, "undo", "busy", "--last")
    assert r.stdout == "create /busy/2\n"
    ctl(b, "undo", "busy", "--to", re.findall(r"--to (\d+)", r.stderr)[0])
    assert sorted(os.listdir(a.path("busy"))) == ["1", "2", "beat"]


@pytest.mark.each_parameter
@pytest.mark.parametrize("name", [".#value", ".#folder"])
def test_consul_s_keys_are_no_swap_files(pair, name):
    a, b = pair
    top = f"consul{name[2:]}"
    commit(a.mount, f"mkdirs {top}/db", f"put {top}/db/{name} good", f"put {top}/replicas 3")
    commit(a.mount, f"put {top}/replicas 5")
    commit(a.mount, f"put {top}/db/{name} bad")
    os.symlink("user@host.1", a.path(f"{top}/.#replicas"))  # Emacs's lock
    assert ctl(b, "undo", top, "--last").stdout == f"update /{top}/db/{name}\n"
    assert (a.read(f"{top}/db/{name}"), a.read(f"{top}/replicas")) == ("good", "5")


@pytest.mark.parametrize("name, script", [
    ("many", "for i in $(seq 520); do echo $V >$i; done"),
    ("bytes", "for i in 1 2 3; do yes $V | head -c 600000 >$i; done"),
    ("staged", "echo $V | tee a z >/dev/null; truncate -s 1100000 large$V"),
    ("link", "mkdir -p $V; for i in 1 2; do truncate -s 600000 $V/$i; done; ln -sfn $V l; rm -rf $((V-1))"),
])
def test_it_names_the_index_before_the_batches_of_a_sync(pair, top, name, script):
    a, b = pair
    for value in 1, 2:
        before = describe(a.path(name))
        shell(a, f"mkdir -p {top}/src; cd {top}/src; V={value}; {script}")
        assert "in batches" in ctl(a, "sync", f"{top}/src", f"/{name}", "--delete").stderr
    advice = re.search(r"batches of one sync.* (--to .*)", ctl(b, "undo", name, "--last").stderr)
    assert advice
    ctl(b, "undo", name, *advice[1].split(), *["--yes"] * (name == "staged"))
    assert describe(a.path(name)) == before


@pytest.mark.each_parameter
@pytest.mark.parametrize("name, moved", [("dir", "app"), ("program", "app/program")])
def test_it_reverses_the_rename_of_what_the_history_cannot_keep(pair, name, moved):
    a, b = pair
    shell(b, f"mkdir -p {name}/app; cd {name}/app; echo 1 >conf; truncate -s 1100000 program")
    before = describe(a.path(name))
    shell(a, f"mv {name}/{moved} {name}/old")
    after = describe(a.path(name))
    printed = ctl(b, "undo", name, "--last", "--dry-run").stdout
    assert describe(a.path(name)) == after and f"delete /{name}/old" in printed
    r = ctl(b, "undo", name, "--last")
    assert (r.stdout, r.stderr) == (printed, "") and describe(a.path(name)) == before
    ctl(b, "undo", name, "--last")
    assert describe(a.path(name)) == after


def test_a_rename_is_no_batch_of_a_sync(pair):
    a, b = pair
    shell(a, "mkdir -p swap/app swap/new; truncate -s 1100000 swap/app/program; mv swap/app swap/old; "
             "mv swap/new swap/app")
    assert "batches" not in ctl(b, "undo", "swap", "--last").stderr
    assert sorted(os.listdir(a.path("swap"))) == ["new", "old"]


def test_a_file_in_the_place_of_the_directory_is_named(pair):
    a, b = pair
    shell(a, "mkdir displaced; echo 1 >displaced/f; rm -r displaced; echo 2 >displaced; chmod +x displaced")
    for options in ["--dry-run"], []:
        assert "displaced: Not a directory" in ctl(b, "undo", "displaced/f", *options, status=1).stderr
