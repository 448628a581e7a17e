# SPDX-License-Identifier: MIT
"""After an everyday mistake, the guide's first command restores all, or names the one that does."""
import os
import re
import shlex

import pytest

from commands import ctl
from histories import describe, shell
from transactions import commit

pytestmark = pytest.mark.long

APP = """mkdir db; echo port=5432 >conf; echo port=1 >draft; echo port=2 >db/conf; echo secret >db/key
chmod 600 db/key; ln -s db current"""
REPOSITORY = """git init -q --template=; git add .; git -c user.name=t -c user.email=t@localhost commit -qm t
echo edited | tee conf >db/conf"""

# The mistake, the file to undo (or else the directory), and whether undo names a second command.
MISTAKES = {
    "mv over a file": ("mv draft conf", "conf", False),
    "redirection": ("sort conf >conf", "conf", False),
    "ln -sfn": ("ln -sfn nowhere current", "current", False),
    "rm *": ("rm -rf *", "", False),
    "find -delete": ("find . -name conf -delete", "", False),
    "chmod -R": ("chmod -R 777 .", "", True),
    "chown -R": ("chown -R 7:7 .", "", True),
    "sed -i": ("sed -i s/port/prot/ conf draft db/conf", "", True),
    "mv into a directory": ("mv conf draft db", "", True),
    "rsync --delete": ("rsync -a --delete $WRONG/ .", "", True),
    "tar -x": ("tar -C $WRONG -c . | tar -x", "", True),
    "git checkout": ("git checkout -q .", "", True),
    "a change under a lock file": ("touch lock; echo bad >conf; rm lock", "", True),
}


@pytest.mark.parametrize("mistake", MISTAKES)
def test_a_mistake_is_taken_back(pair, top, mistake):
    a, b = pair
    command, file, needs_second = MISTAKES[mistake]
    name = os.path.basename(top)
    path = a.path(f"{name}/{file}" if file else name)
    shell(b, f"mkdir -p {top}/wrong/docs; cd {top}/wrong; echo other | tee conf notes >docs/a")
    shell(b, f"mkdir {name}; cd {name}; {APP}; {REPOSITORY if 'git' in command else ':'}")
    before = describe(path)
    shell(a, f"cd {name}; WRONG={top}/wrong; {command}")
    assert describe(path) != before
    said = ctl(a, "undo", path, *([] if file else ["--last"])).stderr
    named = re.findall(r": raftfsctl (undo .*)", said)
    assert len(named) == needs_second, said
    if named:
        ctl(a, *shlex.split(named[0]))
    assert describe(path) == before


def run_named(node, said):
    (command,) = re.findall(r": raftfsctl (undo .*)", said)
    return ctl(node, *shlex.split(command))


@pytest.mark.parametrize("script", ["echo bad >conf", "sed -i s/port/prot/ conf draft db/key",
                                    "rm -f draft; echo port=5432 >conf"])
def test_a_script_that_ran_again_is_taken_back(pair, top, script):
    a, b = pair
    name = os.path.basename(top)
    shell(b, f"mkdir {name}; cd {name}; {APP}")
    before = describe(a.path(name))
    for node in a, b:
        shell(node, f"cd {name}; {script}")
    run_named(a, ctl(a, "undo", name, "--last").stderr)
    assert describe(a.path(name)) == before


def test_the_named_command_works_if_a_version_was_not_kept(pair):
    a, b = pair
    shell(b, "mkdir partly; cd partly; truncate -s 2M large; echo good | tee f >g")
    shell(a, "cd partly; for file in large f g; do echo bad >$file; done")
    said = ctl(a, "undo", "partly", "--last").stderr
    assert "1 of the files" in said and "/partly/large" in run_named(a, said).stderr
    assert [a.read(f"partly/{name}") for name in ("f", "g", "large")] == ["good\n", "good\n", "bad\n"]


@pytest.mark.parametrize("times, save", [
    (400, "echo evil >f"),
    (3, "seq 2000 >f"),
    (2, ": >f"),
    (2, "sed -i s/good/evil/ f"),
    (2, "echo evil | install -m 600 /dev/stdin f"),
    (2, "ln -sf nowhere f"),
    (2, "echo good >f; chmod 600 f"),
    (2, "echo good >f; chown 7 f"),
    (2, "echo good >f; setfattr -n user.a -v 2 f"),
])
def test_a_repeated_save_is_taken_back(pair, top, times, save):
    a, b = pair
    name = os.path.basename(top)
    path = b.path(f"{name}/f")
    shell(b, f"mkdir {name}; echo old >{path}; echo good >{path}; setfattr -n user.a -v 1 {path}")
    good = describe(path)
    shell(a, f"cd {name}; for i in $(seq {times}); do {save}; done")
    bad = describe(path)
    assert b.read(f".raft/history/{name}/f/@previous") == os.fsdecode(bad[-1])
    assert ctl(b, "diff", path).stdout
    for expected in good, bad:
        ctl(b, "undo", path)
        assert describe(path) == expected


def test_a_repeated_transaction_is_taken_back(pair):
    a, b = pair
    a.write("twice", "good")
    for _ in range(2):
        commit(a.mount, "delete twice", "put twice evil")
    assert "undo FILE" in ctl(b, "undo", "/", "--last").stderr
    ctl(b, "undo", "twice")
    assert a.read("twice") == "good"


def test_repeats_lead_past_no_version_that_was_not_kept(pair):
    a, b = pair
    shell(a, "echo good >unkept; truncate -s 2M unkept; echo evil >unkept; echo evil >unkept")
    assert "not kept" in ctl(b, "undo", "unkept", status=1).stderr
    ctl(a, "forget", "unkept")
    shell(a, "echo evil >unkept")
    assert "not in this node's history" in ctl(a, "undo", "unkept", status=1).stderr
    assert a.read("unkept") == "evil\n"


def test_repeats_lead_past_no_gap(cluster):
    node = cluster.add()
    node.start()
    node.wait_level()
    shell(node, "echo good >f; echo evil >f; touch 0; for i in $(seq 70); do ln 0 $i; done")
    shell(node, "echo gap >0; echo evil >f")  # a change of so many links is not recorded
    assert "has a gap" in ctl(node, "undo", "f", status=1).stderr
    assert node.read("f") == "evil\n"


@pytest.mark.parametrize("mistake, service", [
    ("rm -rf app/*", "echo 1 >app/pid"),
    ("rm -rf app", "mkdir -p app/db; echo 1 | tee app/pid >app/db/key"),
    ("rm -rf app/db", "echo 1 >app/pid.new; mv app/pid.new app/pid"),
    ("rm -rf app/*", "for i in 1 2 3; do echo 1 >app/pid; echo $i >>app/log; rm app/pid; done"),
    ("rm -rf app/*", "echo default >app/conf"),
    ("rm -r app/db; echo 1 >app/beat; rm app/conf app/draft", "echo 2 >>app/beat"),
])
def test_deletions_are_named_after_a_service_has_written(pair, top, mistake, service):
    a, b = pair
    name = os.path.basename(top)
    path = a.path(f"{name}/app")
    shell(b, f"mkdir -p {name}/app; cd {name}/app; {APP}; echo 1 >.hidden")
    before = describe(path)
    shell(a, f"cd {name}; {mistake}")
    shell(b, f"cd {name}; {service}")
    said = ctl(a, "undo", path, "--last").stderr
    assert "does not cover the earlier deletion" in said
    ctl(a, *shlex.split(re.findall(r": raftfsctl (undo .*)", said)[0]))
    assert describe(path) == before


def test_the_deletion_of_the_only_file_is_named(pair):
    a, b = pair
    shell(b, "mkdir only; echo 1 >only/state")
    shell(a, "rm only/state")
    shell(b, "echo 1 >only/pid")
    run_named(a, ctl(a, "undo", "only", "--last", "--yes").stderr)
    assert os.listdir(a.path("only")) == ["state"]


@pytest.mark.parametrize("earlier, last", [("rm draft", "echo 1 >new"), ("rm -r db", "echo bad >conf")])
def test_everyday_deletions_are_not_named(pair, top, earlier, last):
    a, b = pair
    name = os.path.basename(top)
    shell(b, f"mkdir {name}; cd {name}; {APP}")
    shell(a, f"cd {name}; {earlier}")
    shell(b, f"cd {name}; {last}")
    assert "earlier deletion" not in ctl(a, "undo", name, "--last").stderr
