# SPDX-License-Identifier: MIT
"""get and ls with --at and --backup, diff --backup, and what diff and undo make of a rename."""
import base64
import os
import pty
import random
import stat
import subprocess

import pytest

import costs
from commands import CTL, ctl, ctl_json, ctl_ok
from histories import change, describe, index, log, shell
from released import PREVIOUS, released

LARGE = 1024 * 1024 + 1
NO_MOUNT = "/dev/null/mount"


def flat(tree, key):
    """What describe() gives, by key."""
    if tree:
        yield key, tree
        for name, child in tree[-1].items() if stat.S_ISDIR(tree[0]) else ():
            yield from flat(child, f"{key}/{name}")


def values(result):
    def value(key):
        if "value_base64" in key:
            return base64.b64decode(key["value_base64"])
        return None if key["value"] is None else key["value"].encode()
    return {key["key"]: value(key) for key in result["keys"]}


def check_view(where, top, tree, *flags):
    model = dict(flat(tree, top))
    files = {key: v[-1] for key, v in model.items() if stat.S_ISREG(v[0])}
    assert values(ctl_json(where, "get", "--prefix", f"{top}/", *flags)) == files
    listed = ctl_json(where, "ls", "-R", top, *flags)["keys"]
    assert {k["key"]: (int(k["mode"], 8), k["uid"], k["gid"], k.get("target")) for k in listed} == {
        key: (stat.S_IMODE(v[0]), v[1], v[2], v[3] if stat.S_ISLNK(v[0]) else None)
        for key, v in model.items() if key != top}
    keys = [*files, f"{top}/never"]
    assert values(ctl_json(where, "get", *keys, *flags)) == {key: files.get(key) for key in keys}


@pytest.mark.long
@pytest.mark.repeats
@pytest.mark.parametrize("seed", range(4))
def test_each_index_of_a_random_run_agrees_with_a_model(pair, seed):
    a, b = pair
    rng, top, states = random.Random(seed), f"model{seed}", {}
    os.mkdir(a.path(top))
    while len(states) < 30:
        before = index(a)
        if change(rng, a, top, appends=False):
            states[index(a)] = describe(a.path(top)), before
    for moment, (tree, before) in states.items():
        check_view(b, top, tree, "--at", moment)
        for between in range(before + 1, moment):  # within one call, as of rmtree: each file is old or new
            earlier = dict(flat(states.get(before, (None,))[0], top))
            known = ctl_json(b, "get", "--prefix", f"{top}/", "--at", between, statuses=(0, 1))
            for key, value in values(known).items():
                versions = [v[key][-1] for v in (earlier, dict(flat(tree, top))) if key in v]
                assert before not in states or value in [*versions, b""]


def test_among_appends_a_value_is_right_or_said_to_be_lacking(pair):
    a, b = pair
    rng, states = random.Random(1), {}
    shell(a, "mkdir grown; echo 0 >grown/f")
    for _ in range(12):
        with open(a.path("grown/f"), rng.choice("aaw")) as f:
            f.write(f"{rng.random()}\n" * rng.choice([1, 100]))
        states[index(a)] = a.read("grown/f")
    results = {moment: ctl(b, "get", "grown/f", "--at", moment, status=None) for moment in states}
    for moment, r in results.items():
        is_said = "/grown/f: its" in r.stderr
        assert (r.returncode, r.stdout, is_said) in [(0, states[moment], False), (1, "", True)]
    assert {r.returncode for r in results.values()} == {0, 1}


def test_the_past_is_printed_like_the_present(pair):
    a, b = pair
    shell(a, "mkdir -p like/sub; echo one >like/a; printf two >like/ab; echo 3 >like/sub/c; ln -s a like/l")
    commands = [("get", "like/a"), ("get", "like/ab", "like/a"), ("get", "--prefix", "like/a"),
                ("ls", "like"), ("get", "--prefix", "like"), ("ls", "-lR", "like"), ("ls", "like/a"),
                ("get", "like/no", "like/a")]
    shown = [ctl(b, *words, status=None) for words in commands]
    assert shown[3].stdout == "a\nab\nl\nsub/\n" and shown[7].returncode == 1
    assert shown[5].stdout.splitlines()[2].split() == "lrwxrwxrwx root root 1 - l -> a".split()
    last = log(a, "like")[0]
    shell(a, "echo new >like/a; mv like unlike")
    for words, then in zip(commands, shown):
        r = ctl(b, *words, "--at", last["index"], status=then.returncode)
        assert (r.stdout, r.stderr) == (then.stdout, then.stderr)
    assert ctl_ok(b, "--at", "0s", "get", "unlike/a") == "new\n"
    assert "no such key" in ctl(b, "ls", "unlike", "--at", last["index"], status=1).stderr
    assert "Is a directory" in ctl(b, "get", "like", "--at", last["index"], status=1).stderr
    assert "not reached" in ctl(b, "get", "like/a", "--at", 10**9, status=1).stderr
    assert "--at soon" in ctl(b, "ls", "--at", "soon", status=2).stderr
    assert "either" in ctl(b, "ls", "--at", 1, "--backup", "f", status=2).stderr


def test_small_values_come_with_the_list_of_changes(pair):
    a, b = pair
    shell(a, "mkdir bulk; cd bulk; printf 'a b\\0\\n' | tee moved >written; yes | head -c 20000 >large")
    then, tree = index(a), describe(a.path("bulk"))
    shell(a, "echo new >bulk/written; mv bulk bulk2")
    lines = b.read(f".raft/history/bulk/@contents.{then}").splitlines()
    assert [line for line in lines if line.startswith("data ")] == [r"data a\040b\000\012"] * 2
    assert "\ndata " not in b.read(f".raft/history/bulk/@changes.{then}")
    check_view(b, "bulk", tree, "--at", then)


@pytest.mark.long
def test_the_past_of_the_previous_release_is_read(cluster):
    """As after an upgrade of the package, until the daemon is restarted."""
    (node := cluster.add()).program = released(PREVIOUS)
    node.start()
    node.wait_serving_level()
    shell(node, "mkdir old; echo 1 >old/key")
    then, tree = index(node), describe(node.path("old"))
    node.write("old/key", "2")
    check_view(node, "old", tree, "--at", then)


def test_values_of_one_line_differ_as_diff_says(pair, tmp_path):
    a, _ = pair
    for old, new in ("a\n", "b\n"), ("a", "a\n"), ("\n", "b"), ("a\n", "a\nb\n"):
        for name, value in ("old", old), ("new", new):
            a.write("line", value)
            (tmp_path / name).write_text(value)
        expected = subprocess.run(["diff", "-u", "old", "new"], cwd=tmp_path, capture_output=True, text=True)
        assert ctl_ok(a, "diff", "/line").splitlines()[2:] == expected.stdout.splitlines()[2:] != []


def test_what_the_history_lacks_is_said(pair):
    a, b = pair
    shell(a, f"mkdir lacks; cd lacks; echo 1 | tee small >secret; yes | head -c {LARGE} | tee kept >lost")
    then = index(a)
    shell(a, "cd lacks; echo 2 | tee small secret >lost; chmod 600 kept")
    assert ctl_ok(b, "get", "lacks/kept", "--at", then) == a.read("lacks/kept")
    r = ctl(b, "get", "lacks/small", "lacks/lost", "--at", then, status=1)
    assert not r.stdout and "/lacks/lost: its content was not kept" in r.stderr
    assert ctl_ok(b, "ls", "lacks", "--at", then).split() == ["kept", "lost", "secret", "small"]
    ctl(a, "forget", "--values", "lacks/secret")
    r = ctl(b, "get", "--prefix", "lacks/s", "--at", then, status=1)
    assert r.stdout == "lacks/small\n1\n" and "/lacks/secret: " in r.stderr
    assert not ctl(b, "-o", "json", "get", "lacks/secret", "--at", then, status=1).stdout


def test_nothing_is_listed_across_a_gap(cluster):
    node = cluster.add()
    node.start()
    node.wait_level()
    shell(node, "touch 0; for i in $(seq 70); do ln 0 $i; done")
    then = index(node)
    shell(node, "echo gap >0")  # a change of so many links is not recorded
    for words in ["ls"], ["get", "--prefix", "/"], ["watch"]:
        r = ctl(node, *words, "--since" if "watch" in words else "--at", then, status=1)
        assert not r.stdout and "has a gap" in r.stderr


def test_a_backup_is_read_without_a_cluster_and_compared_with_the_present(pair, top):
    a, b = pair
    backup, rng = f"{top}/backup.db", random.Random(1)
    os.mkdir(a.path("saved"))
    for _ in range(80):
        change(rng, a, "saved", appends=True)
    shell(a, f"cd saved; seq 999 >text; echo 1 >gone; "
             f"yes | head -c {LARGE + 9} | tee same >large; ln -s . link")
    tree = describe(a.path("saved"))
    ctl(a, "backup", backup)
    assert ctl_ok(b, "diff", "saved", "--backup", backup) == ""
    shell(a, "cd saved; sed -i 5d text; rm gone; mkdir new; printf 2 >new/f; chmod 600 same; "
             f"printf x | dd of=large bs=1 seek={LARGE} conv=notrunc")
    check_view(NO_MOUNT, "saved", tree, "--backup", backup)
    large = ctl_ok(None, "get", a.path("saved/large"), "--backup", backup, text=False)
    assert large == tree[-1]["large"][-1]
    assert "saved/" in ctl_ok(NO_MOUNT, "ls", "--backup", backup).split()
    for key, said in [("saved/link/text", "not followed"), ("saved/new/f", "no such key"), ("a/../b", "..")]:
        r = ctl(NO_MOUNT, "get", key, "--backup", backup, status=None)
        assert r.returncode and said in r.stderr
    assert "cannot be read" in ctl(NO_MOUNT, "ls", "--backup", __file__, status=1).stderr
    assert [x["path"] for x in ctl_json(b, "diff", "saved", "--backup", backup)] == [
        f"/saved/{name}" for name in ("gone", "large", "new", "new/f", "same", "text")]
    text = ctl_ok(b, "diff", "saved", "--backup", backup)
    for part in ["--- /saved/gone\t(backup)\n+++ /dev/null\t(now)\n@@ -1 +0,0 @@\n-1\n", "\n-5\n",
                 "@@ -0,0 +1 @@\n+2\n\\ No newline at end of file\n", "/saved/large: large values differ",
                 "/saved/same: mode 100644 -> 100600\n--- /saved/text"]:
        assert part in text
    assert "neither" in ctl(b, "diff", "svaed", "--backup", backup, status=1).stderr


def test_names_and_values_cannot_steer_a_terminal(pair, top):
    a, _ = pair
    shell(a, r"mkdir steer; cd steer; printf 'v\033[2J' >$'n\033[2J'; ln -s $'t\033[2J' link")
    then = index(a)
    ctl(a, "backup", f"{top}/backup.db")
    shell(a, "rm -r steer")
    for words in (["ls", "-l", "steer", "--at", str(then)], ["get", "--prefix", "steer", "--at", str(then)],
                  ["diff", "steer", "--backup", f"{top}/backup.db"]):
        ours, theirs = pty.openpty()
        subprocess.run([CTL, "-m", a.mount, *words], stdout=theirs, check=True)
        os.write(theirs, b"\0")
        shown = b""
        while not shown.endswith(b"\0"):
            shown += os.read(ours, 4096)
        os.close(ours)
        os.close(theirs)
        assert b"\033" not in shown and shown.count(rb"\033[2J") >= 2


@pytest.mark.each_parameter
@pytest.mark.parametrize("flag", ["--last", "--to"])
def test_a_rename_is_shown_as_one_and_undone_by_one(pair, flag):
    a, _ = pair
    top = f"moved{flag}"
    os.makedirs(a.path(f"{top}/old"))
    ctl(a, "txn", input="".join(f"put {top}/old/{k} value\n" for k in range(300)) + "commit\n")
    when = [flag] if flag == "--last" else [flag, index(a)]
    inode = os.stat(a.path(f"{top}/old/0")).st_ino
    os.rename(a.path(f"{top}/old"), a.path(f"{top}/new"))

    def show_and_undo():
        assert ctl_ok(a, "diff", top, *when) == f"/{top}/old: was renamed to /{top}/new\n"
        assert ctl(a, "undo", top, *when, "--delete").stdout == f"create /{top}/old/\ndelete /{top}/new/\n"
    assert costs.requests_of(a, show_and_undo).total() < 600
    assert os.listdir(a.path(top)) == ["old"] and os.stat(a.path(f"{top}/old/0")).st_ino == inode


def test_a_rename_hides_no_other_change(pair):
    a, _ = pair
    shell(a, "mkdir -p both/a both/b; echo 1 | tee both/a/f both/b/f >both/c")
    then, tree = index(a), describe(a.path("both"))
    shell(a, "cd both; mv a x; mv b y; echo 2 >y/f; echo 3 >c")
    text = ctl_ok(a, "diff", "both", "--to", then)
    assert text.count("renamed") == 1 and "/both/a: was renamed to /both/x\n" in text
    assert "\n+2\n" in text and "\n+3\n" in text
    ctl(a, "undo", "both", "--to", then, "--delete")
    assert describe(a.path("both")) == tree
