# SPDX-License-Identifier: MIT
"""raftfsctl undo, with default options, on another node than the one that made the mistake."""
import datetime
import fcntl
import os
import random
import subprocess
import time

import pytest

from commands import CTL, ctl
from histories import change, describe, index, kinds, log, part_of, shell
from transactions import commit
from waiting import eventually


MISTAKES = {
    "echo": "echo oops >f",
    "append": "echo oops >>f",
    "truncate": ": >f",
    "sed": "sed -i s/1/oops/ f",
    "vim": "vim -u NONE -N -e -c 'set backupskip=' -c '1s/1/oops/' -c wq f",
    "vim by rename": "vim -u NONE -N -e -c 'set backupskip= backupcopy=no' -c '1s/1/oops/' -c wq f",
    "cp": "cp /etc/passwd f",
    "cp -p": "cp -p /etc/passwd f",
    "install": "install -m 600 /etc/passwd f",
    "rm": "rm f",
    "mv over": "echo oops >g; mv g f",
    "mv away": "mv f g",
    "chmod": "chmod 777 f",
    "chown": "chown 0:0 f",
    "ln -sf": "ln -sf /etc/passwd f",
    "transaction": "printf 'put %s/f oops\\ncommit\\n' \"${PWD##*/}\" >../.raft/txn",
}


@pytest.mark.parametrize("lines", [3, 3000])  # in the inode's row, and beyond it
@pytest.mark.parametrize("mistake", MISTAKES)
def test_a_mistake_is_undone_and_so_is_the_undo(pair, mistake, lines):
    a, b = pair
    name = f"{mistake.replace(' ', '_')}{lines}"
    path = b.path(f"{name}/f")
    shell(a, f"mkdir {name}; cd {name}; seq {lines} >f; chown 7:8 f; chmod 664 f")
    os.setxattr(path, "user.note", b"a \0b\n")
    before = describe(path)
    shell(a, f"cd {name}; {MISTAKES[mistake]}")
    after = describe(path)
    assert after != before
    printed = ctl(b, "undo", "--dry-run", path).stdout
    assert describe(path) == after and printed.endswith(f" /{name}/f\n")
    assert ctl(b, "undo", path).stdout == printed
    assert describe(path) == before
    ctl(a, "undo", f"{name}/f", *([] if after else ["--yes"]))
    assert describe(path) == after


def test_a_new_file_is_one_change(pair):
    a, b = pair
    for k, script in enumerate(["echo x >f", "echo x >>f", "echo x | tee f", "echo x | tee -a f",
                                "cp /etc/passwd f", "echo x 1<>f", "echo x | dd of=f conv=notrunc",
                                "touch f; echo x >f"]):
        shell(a, f"mkdir new{k}; cd new{k}; {script}")
        ctl(b, "undo", f"new{k}/f", "--yes")
        assert describe(b.path(f"new{k}/f")) is None, script


def test_only_the_append_of_its_creator_belongs_to_a_new_file(pair):
    a, b = pair
    for name, first, value in ("begun", "echo 1 >>", "1\n"), ("touched", "touch", ""):
        shell(a, f"{first} {name}; echo 2 >>{name}")
        assert kinds(b, name) == ["append", "create"]
        ctl(b, "undo", name)
        assert b.read(name) == value


def test_an_expiry(pair):
    a, b = pair
    a.write("expires", "value")
    os.setxattr(a.path("expires"), "user.raftfs.ttl", b"1s")
    eventually("the expiry", lambda: not os.path.exists(b.path("expires")))
    line, _, created = log(b, "expires")
    assert (line["kind"], line["node"], line["uid"]) == ("expire", None, None)
    ctl(b, "undo", "expires")  # with its TTL, so it may be gone again by now
    restored = next(x for x in log(a, "expires") if x["kind"] == "create")
    assert restored["index"] > line["index"]
    assert a.read(f".raft/history/expires/@{restored['index']}") == "value"
    eventually("the second expiry", lambda: not os.path.exists(b.path("expires")))
    ctl(b, "undo", "expires", "--to", created["index"])
    assert a.read("expires") == "value" and os.listxattr(a.path("expires")) == []


def test_files_created_later_stay_unless_delete_is_given(pair):
    a, b = pair
    shell(a, "mkdir -p t/sub; echo 1 >t/sub/f; echo 2 >t/kept; echo 3 >t/file; ln -s kept t/link")
    then, before = index(a), describe(a.path("t"))
    shell(a, "rm -r t/sub t/link; mkdir t/new; echo 4 >t/new/f")
    assert "needs --to" in ctl(b, "undo", "t", status=2).stderr
    r = ctl(b, "undo", "t", "--to", then)
    assert r.stdout == "create /t/link\ncreate /t/sub/\ncreate /t/sub/f\n" and "1 newer" in r.stderr
    assert a.read("t/new/f") == "4\n"
    assert len({x["index"] for x in log(a, "-n", "3", "t")}) == 1  # one transaction
    shell(a, "rm t/file; mkdir t/file; touch t/file/x")
    assert "--delete" in ctl(b, "undo", "t", "--to", then, status=1).stderr
    ctl(b, "undo", "t", "--to", then, "--delete")
    assert describe(a.path("t")) == before


def test_a_moment_before_the_deleted_directory_was_created(pair):
    a, b = pair
    too_early = index(a)
    shell(a, "mkdir young; echo 1 >young/f")
    shell(a, "rm -r young")
    r = ctl(b, "undo", "young", "--to", too_early)
    assert r.stdout == "" and "nothing was restored: it did not exist" in r.stderr
    ctl(b, *r.stderr.split(": raftfsctl ")[1].split())
    assert a.read("young/f") == "1\n"


def test_a_path_that_exists_neither_then_nor_now_is_said_to_be_absent(pair):
    """It may be mistyped. But it is as it was, so scripts go on."""
    a, b = pair
    shell(a, "mkdir typing; echo 1 >typing/same")
    then = index(a)
    for command in "undo", "diff":
        r = ctl(b, command, "typing/smae", "--to", then)
        assert r.stdout == "" and f"at index {then} either" in r.stderr
        r = ctl(b, command, "typing/same", "--to", then)
        assert r.stdout == "" and "either" not in r.stderr


def test_directories_above_come_back_with_their_permissions(pair):
    a, b = pair
    shell(a, "mkdir -p up/private/keys; cd up; echo 1 >private/keys/f; chmod 2750 private;"
             "chown 7:8 private/keys")
    os.setxattr(a.path("up/private"), "user.note", b"x")
    then, before = index(a), describe(a.path("up"))
    shell(a, "echo 2 >up/private/other; rm -r up/private")
    assert ctl(b, "undo", "up/private/keys/f").stdout == (
        "create /up/private/\ncreate /up/private/keys/\ncreate /up/private/keys/f\n")
    assert describe(a.path("up")) == before
    shell(a, "mv up away")
    ctl(b, "undo", "up/private/keys", "--to", then)
    assert describe(a.path("up")) == before
    shell(a, "rm -r up")
    ctl(b, "undo", "up/private/keys/never", "--to", then)
    assert describe(a.path("up")) is None


def test_no_symbolic_link_is_followed(pair, top):
    a, b = pair
    shell(a, f"mkdir s s/dir; echo 1 >s/dir/f; echo outside >{top}/f")
    then, before = index(a), describe(a.path("s"))
    shell(a, f"rm -r s/dir; ln -s {top} s/dir")
    shown = ctl(b, "diff", "s", "--to", then).stdout
    assert "-1\n" in shown and "outside" not in shown
    ctl(b, "undo", "s/dir/f", "--to", then, status=1)
    ctl(b, "undo", "s", "--to", then)
    assert describe(a.path("s")) == before and describe(f"{top}/f")[-1] == b"outside\n"


def test_what_was_not_kept_is_said_and_nothing_changes(pair):
    a, b = pair
    shell(a, "mkdir m; echo 1 >m/small; head -c 1100000 /dev/urandom >m/large; mkfifo m/fifo")
    then = index(a)
    shell(b, "chmod 600 m/large")  # on the node that wrote it, this would be part of the save
    assert ctl(b, "undo", "m/large").stdout == "attributes /m/large\n"
    assert "--delete" in ctl(b, "undo", "m/large", "--to", 1, status=1).stderr
    shell(a, "rm -r m")
    r = ctl(b, "undo", "m", "--to", then, status=1)
    assert "/m/large: its content was not kept" in r.stderr and "/m/fifo: " in r.stderr
    assert not os.path.exists(a.path("m"))
    ctl(b, "undo", "m", "--to", then, "--skip-missing")
    assert os.listdir(a.path("m")) == ["small"]


@pytest.mark.each_parameter
@pytest.mark.parametrize("flushes", [False, True])
def test_appends_are_not_merged_across_the_rename_of_their_directory(pair, flushes):
    a, b = pair
    d = f"around{flushes}"
    shell(a, f"mkdir {d}; echo 0 >{d}/f")
    states = []
    for script in f"echo 1 >>{d}/f", f"mv {d} {d}2; chmod 600 {d}2/f; mv {d}2 {d}", f"echo 2 >>{d}/f":
        states.append((index(a), describe(a.path(d))))
        shell(a, script)
        assert not flushes or log(b, d)  # a query makes the node write its records
    assert kinds(b, f"{d}/f").count("append") == 2
    for then, state in states:
        ctl(b, "undo", f"{d}/f", "--to", then)
        assert describe(a.path(d)) == state


@pytest.mark.each_parameter
@pytest.mark.parametrize("name, later", [
    ("kept", ":"), ("rewritten", "echo new >f"), ("deleted", "rm f"),
    ("rotated", "mv f f.1; echo more >>f.1"), ("grown", "head -c 1100000 /dev/zero >>f"),
])
def test_the_appends_of_each_node_are_undone(pair, name, later):
    a, b = pair
    shell(a, f"mkdir {name}; seq 1000 >{name}/f")
    states = []
    for n in range(4):
        states.append((index(pair[n % 2 - 1] if n else a), describe(a.path(f"{name}/f"))))
        shell(pair[n % 2], f"echo {n} >>{name}/f")
    assert b.read(f".raft/history/{name}/f/@previous").encode() == states[-1][1][-1]
    shell(a, f"cd {name}; {later}")
    for then, state in states:
        assert b.read(f".raft/history/{name}/f/@{then}").encode() == state[-1]
    ctl(b, "undo", f"{name}/f", "--to", states[2][0], *["--yes"] * (name == "grown"))
    assert describe(a.path(f"{name}/f")) == states[2][1]


def test_a_value_before_an_append_is_not_guessed_after_a_write_in_place(pair):
    a, b = pair
    shell(a, "seq 1000 >patched; echo a >>patched")
    then = index(a)
    shell(b, "echo b >>patched")
    shell(a, "printf X | dd of=patched conv=notrunc status=none")
    assert "not kept" in ctl(b, "undo", "patched", "--to", then, status=1).stderr


def test_diff_shows_the_files_of_a_new_directory(pair):
    a, b = pair
    shell(a, "mkdir shown; echo 1 >shown/conf")
    then = index(a)
    shell(a, "mkdir -p shown/conf.d/more; echo two >shown/conf.d/more/override")
    assert "+++ /shown/conf.d/more/override\t(now)\n@@ -0,0 +1 @@\n+two\n" in ctl(
        b, "diff", "shown", "--to", then).stdout


def test_when_may_be_a_time_or_a_duration(pair):
    a, b = pair
    a.write("when", "first")
    shown = log(b, "when")[0]["time"]
    moment = datetime.datetime.fromisoformat(shown.replace("Z", "+00:00"))
    eventually("the next millisecond", lambda: time.time() > moment.timestamp() + 0.002)
    a.write("when", "second")
    east = moment.astimezone(datetime.timezone(datetime.timedelta(hours=2)))
    for when in (shown, shown.lower(), f" {east.isoformat(' ', 'milliseconds')}\r\n",
                 east.isoformat(timespec="milliseconds")[:-6], f"@{moment.timestamp():.3f}",
                 east.time().isoformat("milliseconds")):
        r = ctl(b, "diff", "when", "--to", when, env={**os.environ, "TZ": "EAST-2"})
        assert "-first" in r.stdout, when
    for when in "1h", "2 Days ago", "-90s9m", "2020-01-01":
        assert ctl(b, "undo", "when", f"--to={when}", "--dry-run").stdout == "delete /when\n"
    assert "nothing to do" in ctl(b, "undo", "when", "--to", "0s").stderr


def test_times_as_people_and_programs_write_them(pair):
    a, b = pair
    a.write("typed", "first")
    moment = datetime.datetime.fromisoformat(log(b, "typed")[0]["time"].replace("Z", "+00:00"))
    eventually("the next second", lambda: time.time() > int(moment.timestamp()) + 1.01)
    a.write("typed", "second")
    hours = 13 - moment.hour  # a zone in which it is 1 pm, far from a change of the date
    local = moment.astimezone(datetime.timezone(datetime.timedelta(hours=hours)))
    env = {**os.environ, "TZ": f"ZONE{-hours}"}
    for form in ("%a %b %e %T ZONE %Y", "%a %d %b %Y %I:%M:%S %p ZONE", "%a, %d %b %Y %T %z",
                 "%a %b %d %T %Y %z", "%b %d %T", "%B %d, %Y %T", "%Y/%m/%d %T", "today %T", "1:%M:%Spm"):
        r = ctl(b, "diff", "typed", "--to", local.strftime(form), env=env)
        assert "-first" in r.stdout, form
    for when in "Yesterday 6pm", "yesterday 23:59", "12am", "today", "3 PM", local.strftime("%b %d 15:00"):
        if when != "Feb 29 15:00":  # the year before has none
            assert ctl(b, "undo", "typed", "--to", when, "--dry-run", env=env).stdout == "delete /typed\n"
    for when in "yesterday", "3/4/2026", "13pm", "today 3pm", "Feb 30", "09:30 MARS", "today 9":
        ctl(b, "undo", "typed", "--to", when, status=2, env=env)


def blocked_on_a_warning(node, *args):
    """The process, which waits to write its first line to standard error, and that pipe."""
    reader, writer = os.pipe()
    os.write(writer, b"\n" * fcntl.fcntl(writer, fcntl.F_GETPIPE_SZ))
    process = subprocess.Popen([CTL, "-m", node.mount, *args], stderr=writer, stdout=subprocess.DEVNULL)
    os.close(writer)

    def blocks():
        with open(f"/proc/{process.pid}/syscall") as f:
            return "0x2" in f.read().split()[1:3]  # write(2, …), or poll(…, 2, …) once it defers signals
    eventually("the warning", blocks)
    return process, open(reader)


@pytest.mark.parametrize("phase", ["reading", "planned"])
def test_a_change_made_meanwhile_is_not_overwritten(pair, phase):
    a, b = pair
    warned_of = "mkfifo x" if phase == "reading" else "for f in x y; do seq 100000 >$f; done"
    commit(a.mount, f"mkdir {phase}", f"put {phase}/f old")  # a rewrite that stalls would be two lines
    shell(a, f"cd {phase}; {warned_of}")
    then = index(a)
    shell(a, f"cd {phase}; rm -f x y")
    commit(a.mount, f"put {phase}/f oops")
    process, errors = blocked_on_a_warning(b, "undo", phase, "--to", str(then), "--skip-missing")
    commit(a.mount, f"put {phase}/f newer")
    with errors:
        errors.read()
    assert process.wait() == 6 and b.read(f"{phase}/f") == "newer"
    assert kinds(b, f"{phase}/f") == ["write", "write", "create"]


# ---- Random workloads ---------------------------------------------------------------------------

@pytest.mark.long
@pytest.mark.repeats("0", "2")
@pytest.mark.parametrize("seed", range(int(os.environ.get("RAFTFS_HISTORY_SEEDS", "3"))))
def test_undo_gives_the_tree_of_any_index(pair, seed):
    """Only a moment between merged appends may be refused, and then nothing changes."""
    a, _ = pair
    rng, top, appends = random.Random(seed), f"random{seed}", seed % 3 == 2
    os.mkdir(a.path(top))
    trees, changed, restored = {}, 0, 0
    for _ in range(12):
        for _ in range(12):
            changed += change(rng, a, top, appends)
            trees[index(a)] = describe(a.path(top))
        now, then = describe(a.path(top)), rng.choice(list(trees))
        names = rng.choices("abc", k=rng.choice([0, 0, 1]))
        r = ctl(rng.choice(pair), "undo", "/".join([top, *names]), "--to", then, "--delete", "--yes",
                status=None if appends else 0)
        result = describe(a.path(top))
        if r.returncode == 0:
            assert part_of(result, names) == part_of(trees[then], names), (then, names, r)
            restored += 1
        else:
            assert result == now and "nothing was changed" in r.stderr, r
    assert changed >= 12 and restored >= 3
