# SPDX-License-Identifier: MIT
"""What undo and forget ask about, skip or tell; --last, log --since and backups' modes."""
import json
import os
import subprocess

import pytest

from cluster import PATIENCE_S
from commands import CTL, ctl, ctl_json
from histories import describe, index, log, on_a_terminal, shell, stored_bytes
from transactions import commit


@pytest.mark.each_parameter
@pytest.mark.parametrize("name, mistake, options, words", [
    ("log", "head -c 3000000 /dev/zero >>log/f", ["log/f"], "/log/f (3000002 bytes) for good"),
    ("minutes", ":", ["minutes/f", "--to", "1"], "a duration needs a unit"),
    ("all", "rm all/f; echo 2 >all/g", ["all", "--last"], "deletes everything in it"),
])
def test_undo_asks_before_a_loss(pair, name, mistake, options, words):
    a, b = pair
    shell(a, f"mkdir {name}; echo 1 >{name}/f; {mistake}")
    before = describe(a.path(name))
    status, shown = on_a_terminal(b, "n", "undo", *options)
    assert status == 1 and words in shown and describe(a.path(name)) == before
    assert words in ctl(b, "undo", "--dry-run", *options).stderr
    refusal = ctl(b, "undo", *options, status=1).stderr
    assert words in refusal and "add --yes" in refusal and describe(a.path(name)) == before
    said = ctl(b, "undo", "--dry-run", "--yes", *options).stderr.splitlines()
    assert len(said) == (2 if name == "all" else 0) and all(" deletion" in line for line in said)  # of all/f
    assert on_a_terminal(b, "y", "undo", *options)[0] == 0 and describe(a.path(name)) != before
    status, shown = on_a_terminal(b, "n", "undo", name, "--last")
    assert "Continue" not in shown


def test_last_takes_back_a_sync_with_what_it_created(pair, top):
    a, b = pair
    shell(a, f"mkdir -p {top}/src/old; cd {top}/src; echo 1 >f; echo 1 >old/g")
    ctl(a, "sync", f"{top}/src", "/site")
    assert "+1" in ctl(b, "diff", "site", "--last").stdout
    before = describe(a.path("site"))
    shell(a, f"cd {top}/src; rm -r old; mkdir new; echo 2 >f; echo 2 >new/h")
    ctl(a, "sync", f"{top}/src", "/site", "--delete")
    after = describe(a.path("site"))
    a.write("elsewhere", "1")
    changed = {x["path"] for x in ctl_json(b.mount, "diff", "site", "--last")}
    assert {"/site/f", "/site/old/g", "/site/new/h"} <= changed
    assert ctl(b, "undo", "site", "--last").stderr == "" and describe(a.path("site")) == before
    ctl(b, "undo", "site", "--last")
    assert describe(a.path("site")) == after
    shell(a, "cd site; rm f; echo 3 >new/h; install -m 600 new/h f")
    assert ctl(b, "undo", "site", "--last").stdout == "update /site/f\n"
    assert (a.read("site/f"), a.read("site/new/h")) == ("2\n", "3\n")
    ctl(b, "undo", "site", "--last", "--to", 1, status=2)
    assert "no change of it" in ctl(b, "undo", "no-site", "--last", status=1).stderr


def test_batches_add_then_replace_then_delete(pair):
    a, b = pair
    shell(a, "mkdir -p live/z; cd live; head -c 600000 /dev/zero | tee z/1 >z/2; ln -s z current")
    before, then = describe(a.path("live")), index(a)
    shell(a, "cd live; rm -r z; mkdir a; ln -sfn a current")
    r = ctl(b, "undo", "live", "--to", then, "--delete")
    assert r.stdout.replace("/live/", "").splitlines() == [
        "create z/", "create z/1", "create z/2", "update current", "delete a/"]
    assert "in batches" in r.stderr and describe(a.path("live")) == before


def test_a_quota_is_checked_before_the_first_batch(pair):
    a, b = pair
    ctl(a, "volume", "create", "small", "--quota", "2M")
    shell(a, "cd small; head -c 600000 /dev/zero | tee 1 2 >3")
    before, then = describe(a.path("small")), index(a)
    shell(a, "cd small; rm 1 2 3; head -c 600000 /dev/zero >newer")
    now = describe(a.path("small"))
    for dry_run in ["--dry-run"], []:
        r = ctl(b, "undo", "small", "--to", then, *dry_run, status=1)
        assert "quota of bytes" in r.stderr and "nothing was changed" in r.stderr and not r.stdout
    assert describe(a.path("small")) == now
    assert "deleting comes first" in ctl(b, "undo", "small", "--to", then, "--delete").stderr
    assert describe(a.path("small")) == before


@pytest.mark.parametrize("name, quota, content, moved", [
    ("over", "--quota 1", "echo 1 >app/f", "app"),
    ("names", "--files 1", "echo 1 >app/f", "app/f"),
    ("full", "--quota 1800000", "head -c 600000 /dev/zero | tee app/1 app/2 >app/3", "app"),
], ids=["over", "names", "full"])
@pytest.mark.parametrize("user", [[], ["setpriv", "--bounding-set=-all"]], ids=["root", "user"])
def test_last_renames_back_in_a_volume_without_free_quota(pair, name, quota, content, moved, user):
    a, b = pair
    volume = f"{name}{len(user)}"
    ctl(a, "volume", "create", volume)
    shell(a, f"cd {volume}; mkdir app; {content}")
    ctl(a, "volume", "set", volume, *quota.split())
    before, inode = describe(a.path(volume)), os.stat(a.path(f"{volume}/{moved}")).st_ino
    shell(a, f"cd {volume}; mv {moved} old")
    r = subprocess.run([*user, CTL, "undo", b.path(volume), "--last"],
                       capture_output=True, text=True, timeout=PATIENCE_S)
    assert r.returncode == 0, r
    assert describe(a.path(volume)) == before and os.stat(a.path(f"{volume}/{moved}")).st_ino == inode


def test_permissions_are_checked_before_the_first_batch(pair):
    """Root without its capabilities stands for the user of a node."""
    a, b = pair
    shell(a, "mkdir -p rights/z; cd rights; head -c 600000 /dev/zero | tee 1 2 >z/3; chown 7 z")
    then = index(a)
    shell(a, "cd rights; rm 1 2 z/3")
    now = describe(a.path("rights"))
    for dry_run in ["--dry-run"], []:
        r = subprocess.run(["setpriv", "--bounding-set=-all", CTL, "undo", b.path("rights"),
                            "--to", str(then), *dry_run], capture_output=True, text=True, timeout=PATIENCE_S)
        assert r.returncode == 1 and "rights/z: Permission denied; nothing was changed" in r.stderr, r
    assert describe(a.path("rights")) == now


def test_a_path_that_cannot_be_examined_is_not_taken_for_absent(pair):
    a, b = pair
    shell(a, "mkdir -p closed/d/e; chown 7 closed/d; chmod 700 closed/d")
    then = index(a)
    a.write("closed/d/e/new", "1")
    r = subprocess.run(["setpriv", "--bounding-set=-all", CTL, "undo", b.path("closed"), "--to", str(then)],
                       capture_output=True, text=True, timeout=PATIENCE_S)
    assert r.returncode == 1 and "Permission denied; nothing was changed" in r.stderr, r


def test_a_directory_comes_back_without_its_ephemeral_files(pair):
    a, b = pair
    os.mkdir(a.path("services"))
    a.write("services/readme", "1")
    os.setxattr(a.path("services"), "user.raftfs.lease", b"")
    a.write("services/node1", "up")
    then = index(a)
    shell(a, "rm -r services")
    assert "/services/node1: skipped" in ctl(b, "undo", "services", "--to", then).stderr
    assert os.listdir(a.path("services")) == ["readme"]
    assert os.listxattr(a.path("services")) == ["user.raftfs.lease"]
    assert "ephemeral" in ctl(b, "undo", "services/node1", "--to", then).stderr
    assert a.read("services/node1") == "up"


def test_consul_sessions_and_their_locks_stay_as_they_are(pair):
    a, b = pair
    name = "user.consul.session"
    commit(a.mount, "mkdirs .#sessions/old", "put .#sessions/old/info 1", "put freed 1", "put taken 1",
           "put plain 1", f"setxattr freed {name} old")
    then = index(a)
    commit(a.mount, "rmtree .#sessions/old", "mkdir .#sessions/new", "put freed 2", "put taken 2",
           "put plain 2", f"removexattr freed {name}", f"setxattr taken {name} new")
    commit(a.mount, "put .#sessions/new/alive 1")
    assert ctl(b, "undo", "/", "--last", "--dry-run").stdout == "update /plain\n"
    ctl(b, "undo", "/", "--to", then, "--delete")
    assert (a.read("freed"), a.read("taken"), a.read("plain")) == ("2", "2", "1")
    assert os.listdir(a.path(".#sessions")) == ["new"]
    assert os.listxattr(a.path("freed")) == [] and os.getxattr(a.path("taken"), name) == b"new"
    assert "never restored" in ctl(b, "undo", ".#sessions", "--to", then, status=1).stderr


def test_log_since(pair):
    a, b = pair
    for n in range(3):
        commit(a.mount, f"put since {n}")
    lines = log(b, "since")
    assert log(b, "since", "--since", str(lines[1]["index"])) == lines[:2]
    for time in lines[1]["time"], lines[1]["time"][:-5] + "Z":
        assert log(b, "since", "--since", time) == [x for x in lines if x["time"][:-1] >= time[:-1]]
    for when in "1h", "yesterday":
        assert log(b, "since", "--since", when, "-n", "2") == lines[:2]
    r = ctl(b, "log", "since", "--since", lines[0]["index"] + 1)
    assert (r.stdout, r.stderr) == ("", "")
    assert "--since soon: give" in ctl(b, "log", "--since", "soon", status=2).stderr


@pytest.mark.parametrize("name", ["-", "/dev/stdout"])
def test_a_redirected_backup_is_not_readable_for_others(pair, top, name):
    shell(pair[0], f"'{os.path.abspath(CTL)}' backup {name} >{top}/backup")
    assert os.stat(f"{top}/backup").st_mode & 0o777 == 0o640


def test_forget_erases_editors_copies_and_names_what_remains(pair):
    a, b = pair
    shell(a, "mkdir keys; cd keys; echo kept >passwords; echo old >password.bak;"
             "vim -u NONE -N -e -c 'set updatecount=1 directory=.' -c 'e password'"
             " -c 'call setline(1, \"SECRET\")' -c preserve -c wq; echo SECRET >password~")
    assert log(b, "keys/.password.swp")
    ctl(b, "snapshot")
    shell(a, "cd keys; rm password password.bak passwords")
    found = ctl_json(b.mount, "forget", "keys/password", "--dry-run")
    assert [x["path"] for x in found["existing"]] == ["/keys/password~"] and b"SECRET" in stored_bytes(b)
    os.unlink(a.path("keys/password~"))
    said = ctl(b, "forget", "keys/password").stdout
    newest = max(os.listdir(b.path(".raft/snapshots")))
    for words in ("forget /keys/.password.swp", "remains in history: /keys/password.bak",
                  "Raft log", "backups", f"/.raft/snapshots/{newest}/keys/password\n"):
        assert words in said
    for node in pair:
        assert log(node, "keys") and b"SECRET" not in stored_bytes(node)
    assert "passwords" not in said and b.read(".raft/history/keys/passwords/@previous") == "kept\n"


def test_forget_names_the_backup_that_vim_makes_beside_an_older_one(pair):
    a, b = pair
    shell(a, "mkdir second; cd second; echo hidden2 >token; : >token~;"
             "vim -u NONE -N -e -c 'set backupskip= backupdir=.' -c 's/2/3/' -c wq token; rm token")
    assert "remains in history: /second/tokez~" in ctl(b, "forget", "second/token").stdout


@pytest.mark.each_parameter
@pytest.mark.parametrize("name, forgotten", [("file", "live/password"), ("dir", "live")])
def test_forget_follows_the_renames_of_directories(pair, name, forgotten):
    a, b = pair
    shell(a, f"""mkdir -p deploy{name}/live; cd deploy{name}
        for n in 1 2 3; do
            mkdir new; echo other$n >new/other; {{ echo hunter$n; seq $((n % 2 * 999)); }} >new/password
            echo hunter$n >new/.password.swp; rm new/.password.swp
            mv live old; mv new live; mv old older; rm -r older
        done
        mkdir old; echo unrelated >old/password; rm -r old; mv live aside; mv aside kept""")
    assert log(b, f"deploy{name}") and b"hunter1" in stored_bytes(b)
    said = ctl(b, "forget", f"deploy{name}/{forgotten}").stdout
    assert f"still exists: /deploy{name}/{forgotten.replace('live', 'kept')};" in said
    for node in pair:
        assert log(node, f"deploy{name}") and b"hunter" not in stored_bytes(node)
    assert b.read(f".raft/history/deploy{name}/old/password/@previous") == "unrelated\n"
    if name == "file":
        assert b.read(".raft/history/deployfile/older/other/@previous") == "other2\n"


def test_forgetting_everything_asks(pair):
    a, b = pair
    a.write("remembered", "1")
    lines = log(b)
    status, shown = on_a_terminal(b, "", "forget", "/")
    assert status == 1 and "erases all history" in shown
    listed = json.loads(ctl(b, "-o", "json", "forget", "/", "--dry-run").stdout)
    assert {"path": "/remembered"} in listed["paths"] and log(b) == lines
    assert "add --yes" in ctl(b, "forget", "/", status=1).stderr and log(b) == lines
    ctl(b, "forget", "/", "--yes")
    assert len(log(b, "remembered")) == 1


def test_forget_knows_that_a_secret_was_replaced(pair):
    a, _ = pair
    shell(a, "mkdir rotated; cd rotated; for f in written renamed created kept; do echo leaked >$f; done")
    shell(a, "cd rotated; echo fresh >written; echo fresh >new; mv new renamed")
    shell(a, "cd rotated; rm created; echo fresh >created")
    for name in "written", "renamed", "created":
        said = ctl(a, "forget", f"rotated/{name}").stdout
        assert f"keeps its present content: /rotated/{name};" in said and "again" not in said
    assert "still exists: /rotated/kept;" in ctl(a, "forget", "rotated/kept").stdout
