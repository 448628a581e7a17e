# SPDX-License-Identifier: MIT
""".raft/txn and user.raftfs.revision, from shells and programs."""
import errno
import mmap
import os
import struct
import subprocess
import sys

import pytest

from commands import as_user, ctl
from inotify import Watcher
from locking import opened
from restarts import restart
from transactions import attempt, commit, read_text, revision, write_text

MIB = 1024 * 1024
USER, GROUP = 65534, 4242


@pytest.mark.parametrize("shell", ["bash", "dash"])
def test_from_a_shell(three, shell):
    a, b, c = three.nodes
    a.shell("mkdir app staging; echo 1 > app/config; echo old > app/old; echo pem > staging/cert.pem")
    script = rf"""cat > .raft/txn <<EOF
        if app/config revision {revision(c.path("app/config"))}
        if app/frozen absent
        put app/config port=5432\012
        rename staging/cert.pem app/cert.pem
        delete app/old
        commit
EOF"""
    assert b.shell(script, shell).returncode == 0
    assert c.shell("echo */*; cat app/*").stdout == "app/cert.pem app/config\npem\nport=5432\n"
    again = b.shell(script, shell)
    assert again.returncode == 1 and "Operation canceled" in again.stderr

    # Line by line; bash reads ahead and seeks back, dash reads single bytes.
    r = b.shell(r"""exec 3<> .raft/txn
        echo put k a b >&3; echo get k >&3; echo get none >&3; echo commit >&3; echo >&3
        while read -r word rest; do printf '%s|%s\n' "$word" "$rest"; done <&3""", shell)
    index = revision(a.path("k")) // 1000
    assert r.stdout == f"index|{index}\nvalue|k {revision(a.path('k'))} a\\040b\nabsent|none\n", r
    r = b.shell("{ echo put k lost; echo nonsense; echo put l lost; echo commit; } > .raft/txn", shell)
    assert r.returncode != 0 and a.read("k") == "a b" and not os.path.exists(a.path("l"))
    three.wait_equal()


def test_from_python_files(one):
    with open(one.path(".raft/txn"), "w") as f:
        print("put k 1", "commit", sep="\n", file=f)
    for rewind in False, True:
        with open(one.path(".raft/txn"), "r+") as f:
            f.write("get k\ncommit\n")
            f.flush()
            if rewind:
                f.seek(0)
            assert f.readlines()[1:] == [f"value k {revision(one.path('k'))} 1\n"]
    with pytest.raises(FileNotFoundError):
        with open(one.path(".raft/txn"), "a") as f:
            f.write("delete none\ncommit\n")


def test_a_kept_descriptor_lasts_as_long_as_the_mount(one):
    def put(value):
        with open(f"/proc/self/fd/{kept}", "wb", buffering=0) as f:
            f.write(f"put k {value}\ncommit\n".encode())
        return one.read("k")

    kept = os.open(one.path(".raft/txn"), os.O_PATH)
    try:
        assert [put(1), put(2)] == ["1", "2"]
        commit(one.mount, "put k by path")
        restart(one)
        assert put(3) == "3"
        one.kill()
        one.restart()
        with pytest.raises(OSError) as raised:
            put(4)
        assert raised.value.errno == errno.ENOTCONN and one.read("k") == "3"
    finally:
        os.close(kept)


def test_text_as_people_type_it(one):
    text = ("\xef\xbb\xbf# a comment\r\n\r\n  MkDir\t/d/\r\n\tPUT d/a\\040b  two  words \r\n"
            "put ./d//empty\r\nput d/bytes \x00\xff\\015\\134#\r\nIF d/none ABSENT \r\n Commit")
    with opened(one.path(".raft/txn")) as fd:
        for character in text:
            assert not os.path.exists(one.path("d"))
            assert write_text(fd, character) is None
        assert one.read("d/a b") == " two  words " and one.read("d/empty") == ""
        assert write_text(fd, " \r\n\n# done\n") is None
        assert write_text(fd, "put again 1\ncommit\n") == write_text(fd, "\n") == "EALREADY"
        assert read_text(fd).startswith("index ")
    assert commit(one.mount, "get d/bytes").values() == {"d/bytes": b"\x00\xff\r\\#"}
    assert commit(one.mount, "if d/a\\040b equals  two\\040 words ", "if d/empty equals")
    assert commit(one.mount).text.startswith("index ")
    with opened(one.path(".raft/txn")) as fd:
        assert write_text(fd, "put never 1\n") is None
        assert read_text(fd) == ""
    assert os.listdir(one.mount) == ["d"]


def test_errors_name_their_line_and_are_final(one):
    one.shell("mkdir d; echo -n v > d/f; ln -s d link; mkfifo fifo")
    for line, error, words in [
        ("if d/f equals w", "ECANCELED", "d/f: the condition is false"),
        ("if d/f revision 0", "ECANCELED", "false"),
        ("set k v", "EINVAL", "expected if, put"),
        ("put", "EINVAL", "path is missing"),
        ("rename d/f", "EINVAL", "path is missing"),
        ("delete a b", "EINVAL", "too many words"),
        ("if d/f", "EINVAL", "expected exists"),
        ("if d/f revision -1", "EINVAL", "decimal"),
        ("if d/f revision 18446744073709551616", "EINVAL", "decimal"),
        ("put k a\\nb", "EINVAL", "\\012"),
        ("put k \\400", "EINVAL", "escape"),
        ("put a\\000b v", "EINVAL", "NUL"),
        ("get d/../d/f", "EINVAL", ".."),
        ("get d/\\056\\056/d/f", "EINVAL", ".."),
        ("delete /", "EINVAL", "root"),
        ("commit now", "EINVAL", "after commit"),
        ("put .status x", "EPERM", "special"),
        ("rename d/f /./.raft", "EPERM", "special"),
        ("get .raft/local/d/f", "EPERM", "special"),
        (f"put {'n' * 256} v", "ENAMETOOLONG", "255"),
        ("put link/f v", "ELOOP", "not followed"),
        ("put fifo v", "ENXIO", "not a regular file"),
        ("put none/f v", "ENOENT", "none/f: No such file"),
        ("rename d/f d", "EISDIR", "d/f to d: "),
    ]:
        with opened(one.path(".raft/txn")) as fd:
            assert write_text(fd, f"put first 1\n\n{line}\ncommit\n") == error, line
            assert write_text(fd, "commit\n") == write_text(fd, "\n") == error, line
            text = read_text(fd)
            assert text.startswith(f"error 3 {error} ") and words in text and text.count("\n") == 1
    assert not os.path.exists(one.path("first"))


def test_text_after_commit_tells_whether_the_transaction_was_applied(one):
    for first, second, error, applied in [
        ("commit\nput extra 1\n", "commit\n", "EINVAL", False),
        ("comm", "it\nput extra 1\n", "EINVAL", False),
        ("commit\n", "put extra 1\ncommit\n", "EALREADY", True),
        ("commit", "ted\n", "EALREADY", True),
        ("if k absent\ncommit\n", "put extra 1\n", "ECANCELED", False),
    ]:
        one.write("k", "old")
        with opened(one.path(".raft/txn")) as fd:
            write_text(fd, f"put k new\n{first}")
            assert write_text(fd, second) == error, first
            assert read_text(fd).startswith("index " if applied else "error "), first
        assert one.read("k") == ("new" if applied else "old"), first
    assert os.listdir(one.mount) == ["k"]

    split_by_the_kernel = "put k large\ncommit\n" + "\n" * 2 * MIB + "put extra 1\n"
    result = ctl(one, "txn", input=split_by_the_kernel, status=1)
    assert "the transaction was applied" in result.stderr
    assert one.read("k") == "large"


def test_limits(one):
    puts = [f"put k{i} {i}" for i in range(999)]
    assert attempt(one.mount, *puts, "put over 1").error == "E2BIG"
    assert os.listdir(one.mount) == []
    commit(one.mount, *puts)
    assert len(set(commit(one.mount, *(f"get k{i}" for i in range(999))).revisions())) == 999

    value = "x" * (MIB - len("put big \ncommit"))
    assert attempt(one.mount, f"put big {value}x").error == "E2BIG"
    commit(one.mount, f"put big {value}")
    assert one.read("big") == value
    one.write("half", "x" * (MIB // 2))
    outcome = attempt(one.mount, "delete k0", "get half", "get half")
    assert outcome.error == "E2BIG" and outcome.text.startswith("error 3 E2BIG ")
    assert one.read("k0") == "0"


def test_revisions(three):
    a, b, c = three.nodes
    seen = []
    for change in ("touch f", "echo a > f", "echo a > f", "echo b >> f", "truncate -s 1 f",
                   "printf 'put f x\ncommit' > .raft/txn", "rm f; touch f"):
        assert a.shell(change).returncode == 0
        seen.append(revision(b.path("f")))
        assert revision(c.path("f")) == revision(a.path(".raft/local/f")) == seen[-1]
    b.shell("chmod 600 f; touch -d yesterday f; ln f link; mv f g")
    assert revision(c.path("g")) == seen[-1]
    seen += commit(c.mount, "put g 1", "get g", "put g 1", "get g", "put h 1", "get h").revisions()
    assert len(set(seen)) == len(seen) and revision(a.path("link")) == seen[-2]
    assert os.listxattr(a.path("g")) == []
    with pytest.raises(PermissionError):
        os.setxattr(a.path("g"), "user.raftfs.revision", b"1")


def acl(user):
    """user::rwx, user:USER:rwx, group::---, mask::rwx, other::---"""
    entries = [(1, 7, -1), (2, 7, user), (4, 0, -1), (16, 7, -1), (32, 0, -1)]
    return struct.pack("<I", 2) + b"".join(struct.pack("<HHi", *entry) for entry in entries)


def test_the_callers_permissions_count(three):
    a, b, _ = three.nodes
    made = a.shell(f"""set -e; mkdir -m 700 closed; mkdir -m 777 closed/open mine
        mkdir -m 770 group acl; chgrp {GROUP} group
        setfattr -n user.raftfs.ttl -v 1h mine; echo secret > mine/secret; chmod 600 mine/secret""")
    assert made.returncode == 0, made
    os.setxattr(a.path("acl"), "system.posix_acl_access", acl(USER))
    os.setxattr(a.path("acl"), "system.posix_acl_default", acl(77))

    def run(lines, groups=()):
        script = f"umask 027; printf '{lines}\ncommit\n' | cat > .raft/txn"
        r = as_user(USER, "sh", "-c", script, groups=groups, cwd=b.mount)
        return r.stderr.rpartition(": ")[2].strip()

    for line in "put closed/open/k v", "get mine/secret", "put mine/secret v", "put k v", "put group/k v":
        assert run(f"put mine/k v\n{line}") == "Permission denied", line
    assert os.listdir(a.path("mine")) == ["secret"]
    assert run("put group/k v", groups=[GROUP]) == ""
    assert run("put mine/k v\nmkdir mine/d\nput acl/k v") == ""
    assert a.shell("stat -c '%u %a' mine/k mine/d").stdout == f"{USER} 640\n{USER} 750\n"
    assert os.getxattr(a.path("mine/k"), "user.raftfs.ttl") == b"1h"
    assert struct.pack("<HHi", 2, 7, 77) in os.getxattr(a.path("acl/k"), "system.posix_acl_access")


def test_a_descriptor_lends_no_privileges(one):
    """As when a user redirects the output of a set-user-ID program."""
    script = f"""
import os
os.seteuid({USER})
fd = os.open(".raft/txn", os.O_WRONLY)
os.seteuid(0)
os.write(fd, b"put k v\\ncommit")
"""
    r = subprocess.run([sys.executable, "-c", script], cwd=one.mount, capture_output=True, text=True)
    assert "Operation not permitted" in r.stderr
    with opened(one.path(".raft/txn")) as fd:
        r = as_user(USER, "sh", "-c", "exec 3<&0; printf 'put k v\ncommit' | cat >&3", stdin=fd,
                    cwd=one.mount)
    assert "Permission denied" in r.stderr
    assert os.listdir(one.mount) == []


def test_watchers_see_each_operation_on_every_node(three):
    a, b, _ = three.nodes
    a.shell("echo 1 > old; echo 1 > changed; echo 1 > from")
    os.listdir(b.mount)
    with Watcher(a.mount) as own, Watcher(b.mount) as other, open(b.path(".raft/events")) as events:
        assert attempt(a.mount, "put undone 1", "delete old", "delete none").error == "ENOENT"
        done = commit(a.mount, "put new 1", "put changed 2", "rename from to", "delete old", "mkdir d")
        index = done.text.split()[1]
        lines = []
        while len(lines) < 6:
            lines += [line for line in [events.readline()] if " /" in line]
        assert lines == [f"{index} {kind} {a.name} /{path}\n" for kind, path in [
            ("create", "new"), ("modify", "changed"), ("moved_from", "from"), ("moved_to", "to"),
            ("delete", "old"), ("create", "d/")]]
        for watcher in own, other:
            seen = watcher.wait(("create", "new"), ("close_write", "changed"), ("moved_to", "to"),
                                ("delete", "old"), ("create dir", "d"))
            assert "undone" not in [name for _, name, _ in seen]


@pytest.mark.parametrize("consistency", ["linearizable", "local"])
def test_no_cache_of_the_kernel_stays_stale(cluster, consistency):
    cluster.start(2, ("-o", f"consistency={consistency},timeout=30"))
    a, b = cluster.nodes
    a.wait_level()
    commit(a.mount, "put mapped 000", "put k0 v", "put sized")
    with opened(a.path("mapped")) as fd, mmap.mmap(fd, 3) as mapped:
        for i in range(1, 50):
            for node in a, b:
                node.wait("the last change", lambda _, node=node: os.path.exists(node.path(f"k{i - 1}")))
                os.stat(node.path("sized"))
            commit(a.mount, f"put mapped {i:03}", f"rename k{i - 1} k{i}", f"put sized {'x' * i}")
            assert mapped[:] == b"%03d" % i
            assert os.stat(a.path("sized")).st_size == i and not os.path.exists(a.path(f"k{i - 1}"))
    b.wait("invalidation", lambda _: os.stat(b.path("sized")).st_size == 49
           and not os.path.exists(b.path("k48")))


@pytest.mark.long
def test_open_files(one):
    commit(one.mount, "put replaced old value", "put deleted kept")
    with opened(one.path("replaced"), os.O_RDONLY) as replaced, opened(one.path("deleted")) as deleted:
        assert os.read(replaced, 4) == b"old "
        assert attempt(one.mount, "delete deleted", "delete none").error == "ENOENT"
        assert os.fstat(deleted).st_nlink == 1 and one.read("deleted") == "kept"
        commit(one.mount, "put replaced new VALUE", "delete deleted")
        assert os.read(replaced, 9) == b"VALUE"  # a process sees its own change
        assert os.read(deleted, 9) == b"kept" and os.fstat(deleted).st_nlink == 0
    for i in range(20):
        with opened(one.path(f"new{i}"), os.O_WRONLY | os.O_CREAT):  # its creation is deferred
            commit(one.mount, f"if new{i} exists")
