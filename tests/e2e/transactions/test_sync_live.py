# SPDX-License-Identifier: MIT
"""raftfsctl sync on a live site: its order, the checks before it, modes and ACLs, and --exclude."""
import json
import os
import pty
import shutil
import subprocess
from typing import Any

import pytest

from clients import Fleet
from cluster import PATIENCE_S, Node
from commands import CTL, ctl_ok
from fleets import volumes

USER = ("setpriv", "--reuid=4242", "--regid=4242", "--groups=77")


@pytest.fixture
def src(top: str) -> str:
    os.chmod(top, 0o755)
    os.mkdir(f"{top}/src")
    shutil.copy(CTL, top)  # for USER
    return f"{top}/src"


def shell(directory: str, script: str) -> str:
    return subprocess.run(["bash", "-ec", script], cwd=directory, check=True, stdout=subprocess.PIPE,
                          text=True, timeout=2 * PATIENCE_S).stdout


def sync(node: Node, src: str, *args: str, dest: str = "app", status: int = 0, user: tuple[str, ...] = (),
         **options: Any) -> "subprocess.CompletedProcess[str]":
    r = subprocess.run([*user, f"{os.path.dirname(src)}/raftfsctl", "-m", node.mount, "sync", src, dest,
                        *args], capture_output=True, text=True, timeout=2 * PATIENCE_S, **options)
    assert r.returncode == status, r
    return r


def listing(directory: str, columns: str = "%y %m %l") -> list[str]:
    return sorted(shell(directory, f"find . -printf '%p {columns}\\n'").splitlines())


def refused(node: Node, src: str, words: str, user: tuple[str, ...] = ()) -> None:
    before = listing(node.mount, "%C@")
    for dry_run in ["--dry-run"], []:
        r = sync(node, src, "--delete", *dry_run, status=1, user=user)
        assert words in r.stderr and "nothing was changed" in r.stderr and not r.stdout, r
    assert listing(node.mount, "%C@") == before


def test_batches_add_then_replace_then_delete_and_can_be_undone(one: Node, src: str) -> None:
    dest = "it's live"
    shell(src, "mkdir -p releases/1; echo 1 | tee index releases/1/f; ln -s releases/1 current")
    assert "undo" not in sync(one, src, dest=dest).stderr
    before = listing(one.path(dest))
    shell(src, """mv releases/{1,2}; truncate -s 2M releases/2/large; echo 2 > index
        ln -sfn releases/2 current; ln -s releases/2 a-new""")
    r = sync(one, src, "--delete", dest=dest)
    assert r.stdout.replace(r"it's\040live/", "").splitlines() == [
        "create releases/2/", "create releases/2/f", "create releases/2/large", "create a-new",
        "update index", "update current", "delete releases/1/f", "delete releases/1/"]
    assert listing(one.path(dest)) == listing(src)
    log = json.loads(ctl_ok(one, "log", "-o", "json"))
    index = {(line["kind"], line["path"]): line["index"] for line in log}
    flipped = max(at for (_, path), at in index.items() if path.endswith("/current"))
    assert flipped < index["delete", f"/{dest}/releases/1/f"]  # a reader may have just followed the link
    command = r.stderr.split("to take it back: ")[1]
    shell(src, f"PATH={os.path.dirname(src)}:$PATH; {command.strip()} --yes")  # it destroys `large`
    assert listing(one.path(dest)) == before and one.read(f"{dest}/index") == "1\n"


@pytest.mark.each_parameter
@pytest.mark.parametrize("old", ["truncate -s 1100000", "mkfifo"])
def test_it_names_changes_that_cannot_be_undone(one: Node, src: str, old: str) -> None:
    one.shell(f"mkdir app; echo 1 > app/conf; {old} app/program")
    shell(src, "echo 2 > conf; truncate -s 1200000 program")
    said = sync(one, src).stderr
    assert "/app/program" in said and "for good" in said and "to take it back" not in said
    assert "undo cannot take this back" in said and "raftfsctl undo" not in said


def test_it_names_the_user_that_can_undo_it(one: Node, src: str) -> None:
    one.shell("install -d -o 4242 app")
    shell(src, "truncate -s 1100000 program")
    assert "to take it back, as root: " in sync(one, src, user=USER).stderr


@pytest.mark.parametrize("user", [(), USER], ids=["root", "user"])
def test_quotas_are_checked_first(one: Node, src: str, user: tuple[str, ...]) -> None:
    ctl_ok(one, "volume", "create", "app", "--quota", "3M", "--files", "6")
    os.chown(one.path("app"), 4242, 4242)
    shell(src, "mkdir z; truncate -s 2M z/f; ln -s z current")
    sync(one, src, user=user)
    shell(src, "mv z a; ln -sfn a current; truncate -s 4M a/f")
    refused(one, src, "quota of bytes", user)
    shell(src, "truncate -s 2M a/f; touch a/{1..4}")
    refused(one, src, "quota of files by 1", user)
    for change in "rm a/4", "echo new | dd of=a/f conv=notrunc status=none":
        shell(src, change)
        assert "deleting comes first" in sync(one, src, "--delete", user=user).stderr
        shell(src, f"diff -r . {one.path('app')}")


@pytest.mark.long
def test_one_transaction_frees_up_space_first_and_so_does_undo(one: Node, src: str) -> None:
    ctl_ok(one, "volume", "create", "app", "--quota", "100K")
    shell(src, "mkdir a z; truncate -s 90K z/f")
    sync(one, src)
    index = ctl_ok(one, "log", "app", "-o", "json").split('"index":')[1].split(",")[0].strip()
    shell(src, "mv z/f a")
    assert sync(one, src, "--delete", "--atomic").stderr == ""
    one.shell("mkdir app/zz; mv app/a/f app/zz")
    undo = [CTL, "undo", one.path("app"), "--to", index, "--delete"]
    subprocess.run(undo, check=True)
    assert os.listdir(one.path("app/z")) == ["f"]
    one.shell("mv app/z/f app/a")
    assert subprocess.run([*undo[:-1], "--dry-run"]).returncode == 1


@pytest.mark.long
def test_the_check_of_a_quota_is_exact(one: Node, src: str) -> None:
    """With inherited attributes, hard links and changes of type."""
    shell(src, "mkdir -p d/e was-file; seq 500 | tee d/e/f h1 h2 was-dir was-file/f; ln -s d l")
    for name in "measured", "app":
        ctl_ok(one, "volume", "create", name)
        shell(one.path(name), """setfacl -m d:u:5:rwx .; setfattr -n user.raftfs.ttl -v 9999 .
            mkdir was-dir; seq 99 | tee h1 was-file was-dir/f; ln h1 h2""")
    sync(one, src, "--delete", dest="measured")
    (needed,) = (v["bytes"] for path, v in volumes(one).items() if "measured" in path)
    ctl_ok(one, "volume", "set", "app", "--quota", str(needed - 1))
    refused(one, src, "quota of bytes by 1 ")
    ctl_ok(one, "volume", "set", "app", "--quota", str(needed))
    sync(one, src, "--delete")
    assert listing(one.path("app")) == listing(one.path("measured"))


@pytest.mark.long
def test_permissions_are_checked_first(one: Node, src: str) -> None:
    shell(src, "truncate -s 2M a; mkdir z; echo new > z/f")
    for setup, words in [("", "app/z: Permission denied"), ("chmod 777 z", "--no-perms"),
                         ("chown 4242 z; mkdir -m 1777 t; touch t/theirs", "sticky")]:
        one.shell(f"rm -rf app; mkdir -p app/z; chown 4242 app; cd app; {setup}")
        refused(one, src, words, USER)
    one.shell("rm -r app/t")
    ctl_ok(one, "volume", "create", "app/volume")
    refused(one, src, "a volume's directory")


@pytest.mark.long
def test_a_library_is_replaced_and_other_files_keep_their_inodes(one: Node, src: str) -> None:
    shell(src, "install -m 644 /bin/true lib.so; seq 100 > text")
    sync(one, src)
    with open(one.path("app/lib.so"), "rb") as library, open(one.path("app/text")) as text:
        shell(src, "echo new | tee lib.so text")
        sync(one, src)
        assert (library.read(4), text.read(), one.read("app/lib.so")) == (b"\x7fELF", "new\n", "new\n")


@pytest.mark.long
def test_named_entries_of_an_acl_keep_their_access(one: Node, src: str) -> None:
    shell(src, "mkdir d; echo 1 | tee same edited mode run; chmod 755 run")
    sync(one, src)
    one.shell("setfacl -R -m u:4242:rwX,d:u:4242:rwX app")
    assert sync(one, src).stdout == ""
    shell(src, "echo 2 | tee edited run d/new; chmod 600 mode; mkdir -m 750 sub; truncate -s 2M sub/large")
    sync(one, src)
    for name, group, named in [("same", "r--", "rw-"), ("edited", "r--", "rw-"), ("mode", "---", "rw-"),
                               ("run", "r-x", "rwx"), ("d/new", "r--", "rw-"), ("sub", "r-x", "rwx"),
                               ("sub/large", "r--", "rw-")]:
        acl = shell(one.path("app"), f"getfacl -cnE {name}").split()
        assert {f"group::{group}", f"mask::{named}"} <= set(acl), name
        shell(one.path("app"), f"{' '.join(USER)} test -w {name}")
    assert sync(one, src).stdout == ""


@pytest.mark.long
def test_a_volume_and_a_shared_directory_keep_their_modes(one: Node, src: str) -> None:
    ctl_ok(one, "volume", "create", "volume")
    one.shell("install -d -m 2775 -g 77 shared")
    shell(src, "touch f; chown -R 4242 .; chmod 700 .")
    for dest, user in ("volume", ()), ("shared", USER):
        assert "the mode of SRC shuts out" in sync(one, src, dest=dest, user=user, status=1).stderr
    shell(src, "chmod 555 .")
    for dest, user in ("volume", ()), ("shared", USER):
        assert "keeps its mode" in sync(one, src, dest=dest, user=user).stderr
    sync(one, src, dest="own")
    assert shell(one.mount, "stat -c %a volume shared own; ls shared").split() == ["755", "2775", "555", "f"]


@pytest.mark.long
@pytest.mark.parametrize("setup", [":", "chmod 2775 .", "setfacl -m d:u:5:rwx,d:o::- ."])
def test_no_perms_is_as_in_rsync(one: Node, src: str, setup: str) -> None:
    shell(src, """mkdir -m 1777 d; mkdir -m 700 old-dir; echo new | tee old run d/f suid private
        chmod 666 d/f; chmod 4777 suid; chmod 600 private; chmod 700 .""")
    for name in "app", "theirs":
        one.shell(f"mkdir {name}; cd {name}; {setup}; mkdir old-dir; touch old run; chmod 4751 run")
    shell(src, f"umask 027; rsync -rlc --no-perms ./ {one.path('theirs')}")
    sync(one, src, "--no-perms", umask=0o027)
    ours, theirs = (shell(one.path(name), "find . | sort | xargs getfacl -n") for name in ("app", "theirs"))
    assert ours == theirs and sync(one, src, "--no-perms").stdout == ""


@pytest.mark.long
def test_exclude_is_as_in_rsync(one: Node, src: str, top: str) -> None:
    shell(src, r"mkdir -p .git a/b/c a/.git b; touch .git/x a/{x.o,b/x,b/c/x.o} b/{a,'*','x\y'} x.o c 1")
    old = "mkdir -p gone/b gone/c a; touch gone/{x.o,b/x,y} a/old.o old"
    for patterns in [[".git"], ["/.git"], ["*.o"], ["/*.o"], ["c/"], ["b/x"], ["/b/x"], ["a/*"], ["a/**.o"],
                     ["**/x.o"], ["/**/x.o"], ["a/***"], ["*/b"], ["?"], ["[!a-b]"], ["[[:digit:]]"], ["["],
                     [r"\*"], [r"x\y"], [""], ["- c", "old"], ["+ /x.o", "*.o"], ["a", "!", "b"], ["*"]]:
        options = [f"--exclude={pattern}" for pattern in patterns]
        for name in one.path("app"), f"{top}/theirs":
            shell(top, f"rm -rf {name}; mkdir {name}; cd {name}; {old}")
        subprocess.run(["rsync", "-a", "--delete", *options, f"{src}/", f"{top}/theirs"], check=True)
        sync(one, src, "--delete", *options)
        assert listing(one.path("app")) == listing(f"{top}/theirs"), patterns
    os.mkfifo(f"{src}/pipe")
    sync(one, src, "--exclude", "pipe", "--exclude", "*a" * 40 + "b")


@pytest.mark.long
def test_an_empty_source_asks(one: Node, src: str) -> None:
    ours, terminal = pty.openpty()
    for answer, status in (b"n\n", 1), (b"y\n", 0):
        one.shell("mkdir -p app; touch app/f")
        os.write(ours, answer)
        r = subprocess.run([CTL, "-m", one.mount, "sync", src, "app", "--delete"], stdin=terminal,
                           stderr=terminal, timeout=PATIENCE_S)
        assert (r.returncode, len(os.listdir(one.path("app")))) == (status, status)
    os.close(ours)
    os.close(terminal)


def test_a_script_empties_a_directory_only_with_yes(one: Node, src: str) -> None:
    one.shell("mkdir app; touch app/f")
    assert "has no files" in sync(one, src, "--delete", "--dry-run").stderr
    said = sync(one, src, "--delete", status=1, stdin=subprocess.DEVNULL).stderr
    assert "has no files" in said and "add --yes" in said and os.listdir(one.path("app")) == ["f"]
    assert sync(one, src, "--delete", "--yes").stderr == "" and os.listdir(one.path("app")) == []


@pytest.mark.long
def test_sessions_are_not_deployed(one: Node, src: str) -> None:
    one.shell("""mkdir '.#sessions'; touch '.#sessions/live' key run; chmod +x run
        setfattr -n user.consul.session -v id key run""")
    shell(src, "echo 1 | tee key run")
    for change in ":", "mkdir '.#sessions'; touch '.#sessions/stale'":
        shell(src, change)
        sync(one, src, "--delete", dest="/")
        assert os.listdir(one.path(".#sessions")) == ["live"]
    for held in "key", "run":
        assert (os.listxattr(one.path(held)), one.read(held)) == (["user.consul.session"], "")
    assert "reserved" in sync(one, src, dest=".#sessions/x", status=1).stderr


@pytest.mark.long
@pytest.mark.parametrize("options", [[], ["--no-perms"]])
def test_a_replaced_file_inherits_nothing(one: Node, src: str, options: list[str]) -> None:
    """As one that is written in place. Else others could read it, or it would expire."""
    shell(src, "echo 1 | tee run text; cp /bin/true lib.so; truncate -s 2M large; chmod 600 *; chmod 700 run")
    sync(one, src)
    one.shell("""setfacl -m d:u:4242:rwx app; setfattr -n user.raftfs.ttl -v 1h app
        setfattr -n user.raftfs.lease app""")
    shell(src, "echo 2 | tee -a *")
    sync(one, src, *options)
    assert {name: os.listxattr(one.path(f"app/{name}")) for name in os.listdir(src)} == {
        "run": [], "text": [], "lib.so": [], "large": []}
    assert listing(one.path("app")) == listing(src) and sync(one, src, *options).stdout == ""


@pytest.mark.long
def test_a_replaced_file_keeps_a_group_of_the_caller(one: Node, src: str) -> None:
    shell(src, "install -m 640 /bin/true lib.so; truncate -s 2M large; touch run other; chmod 750 run other")
    one.shell(f"cp -a {src} app; chown -R 4242:77 app {src}; chgrp 78 app/other")
    shell(src, "echo 2 | tee -a *")
    sync(one, src, user=USER)
    assert shell(one.path("app"), "stat -c %g lib.so large run other").split() == ["77", "77", "77", "4242"]


@pytest.mark.long
def test_an_excluded_directory_does_not_make_way(one: Node, src: str) -> None:
    one.shell("mkdir -p app/uploads; touch app/uploads/photo")
    shell(src, "ln -s /srv/uploads uploads")
    assert "excluded" in sync(one, src, "--delete", "--exclude", "uploads/", status=1).stderr
    assert os.listdir(one.path("app/uploads")) == ["photo"]


@pytest.mark.long
def test_undo_spares_excluded_files(one: Node, src: str) -> None:
    one.shell("mkdir -p app/up; echo 1 | tee app/index app/up/old app/a.log")
    shell(src, "echo 2 > index; mkdir new; truncate -s 2M new/large")
    r = sync(one, src, "--delete", "--exclude", "/up/", "--exclude", "*.log")
    one.shell("echo 2 | tee app/up/old app/up/photo app/a.log app/new/b.log")
    command = r.stderr.split("to take it back: ")[1]
    shell(src, f"PATH={os.path.dirname(src)}:$PATH; {command.strip()} --yes")  # it destroys `large`
    assert shell(one.path("app"), "grep -r '' | sort; ls new").split() == [
        "a.log:2", "index:1", "new/b.log:2", "up/old:2", "up/photo:2", "b.log"]


@pytest.mark.long
def test_undo_leaves_the_acl_of_an_unchanged_directory(one: Node) -> None:
    one.shell("mkdir -p app/d; setfacl -m u:4242:rwx app app/d; echo 1 > app/d/f")
    index = ctl_ok(one, "log", "app", "-o", "json").split('"index":')[1].split(",")[0]
    before = shell(one.mount, "getfacl -Rn app")
    one.write("app/d/f", "2\n")
    assert ctl_ok(one, "undo", one.path("app"), "--to", index) == "update /app/d/f\n"
    assert shell(one.mount, "getfacl -Rn app") == before


@pytest.mark.long
@pytest.mark.parametrize("quota", [["--quota", "3M"], ["--files", "2"]], ids=["bytes", "files"])
def test_a_user_is_warned_of_a_volume_beyond_its_quota(one: Node, src: str, quota: list[str]) -> None:
    """statfs(2) shows it as exactly full, so it seems that deleting frees up enough space."""
    ctl_ok(one, "volume", "create", "v")
    one.shell("mkdir v/app; truncate -s 4M v/other v/app/old; chown -R 4242 v")
    ctl_ok(one, "volume", "set", "v", *quota)
    shell(src, "truncate -s 2M new")
    sync(one, src, "--delete", "--dry-run", dest="v/app", status=1)
    assert "perhaps beyond" in sync(one, src, "--delete", "--dry-run", dest="v/app", user=USER).stderr


def test_what_a_client_may_not_create_is_found_first(fleet: Fleet, src: str) -> None:
    fleet.start(1)
    client = fleet.client(fleet.volume("v", "rw"))
    shell(src, "mkdir z; truncate -s 600000 1 2 z/3; chmod u+s z/3; ln -s a..b y")
    refused(client, src, "app/z/3: a client may not give a file a set-ID bit")
    shell(src, "chmod u-s z/3; ln -s ../1 z/link")
    refused(client, src, "app/z/link: a client may make a symbolic link")
    ctl_ok(fleet.nodes[0], "volume", "set", "v", "--symlinks", "any")
    sync(client, src)
    assert os.listdir(client.mount) == ["app"] and listing(client.path("app")) == listing(src)


def fill_attributes(path: str, count: int) -> None:
    for i in range(count):
        os.setxattr(path, f"user.{i}", b"x" * (1 << 16))


@pytest.mark.parametrize("staged", [0, 1], ids=["seems atomic", "in batches"])
def test_on_a_client_batches_keep_within_the_limit_of_attributes(fleet: Fleet, src: str, staged: int) -> None:
    fleet.start(1)
    client = fleet.client(fleet.volume("v", "rw"))
    member = fleet.nodes[0]
    member.shell("mkdir v/app")
    for i in range(9):
        os.mknod(path := member.path(f"v/app/a{i}"))
        fill_attributes(path, 8)
        os.link(path, member.path(f"v/app/b{i}"))
    shell(src, f"truncate -s {staged * 2}M new")
    before = listing(client.path("app"))
    r = sync(client, src, "--delete", "--atomic", status=1)
    assert "nothing was changed. Without --atomic it goes in batches" in r.stderr
    assert listing(client.path("app")) == before
    r = sync(client, src, "--delete")
    assert r.stderr.count("goes in batches") == 1 and "undo cannot take this back" in r.stderr
    assert "attributes are too many or too large" in r.stderr
    deletions = [f"delete app/{letter}{i}" for letter in "ab" for i in range(9)]
    assert r.stdout.splitlines() == ["create app/new", *deletions]
    assert listing(member.path("v/app")) == listing(src)


def test_a_split_plan_warns_once_and_promises_no_false_progress(fleet: Fleet, src: str) -> None:
    fleet.start(1)
    key = fleet.volume("v", "rw")
    member = fleet.nodes[0]
    member.shell("mkdir -p v/app/d/d/d/d/d")
    for depth in range(1, 6):
        fill_attributes(member.path("v/app" + "/d" * depth), 13)
    ctl_ok(member, "volume", "set", "v", "--quota", str(volumes(member)["v"]["bytes"] + 100))
    shell(src, "mkdir -p d/d/d/d/d; echo > a; echo > d/d/d/d/d/f")
    r = sync(fleet.client(key), src, "--no-perms", status=1)
    assert r.stdout == "create app/a\n"
    assert r.stderr.count("only root on a member can tell") == 1
    assert "4 MiB" in r.stderr and "1 of 2 changes were made\n" in r.stderr


def test_a_large_file_that_cannot_be_written_replaces_nothing(one: Node, src: str) -> None:
    shell(src, "echo old > large")
    sync(one, src)
    shell(src, "truncate -s 2M large")
    r = sync(one, src, status=1, user=("env", "--ignore-signal=XFSZ", "prlimit", "--fsize=1500000"))
    assert "large: File too large" in r.stderr, r
    assert os.listdir(one.path("app")) == ["large"] and one.read("app/large") == "old\n"
