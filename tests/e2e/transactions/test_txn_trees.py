# SPDX-License-Identifier: MIT
"""Transactions on modes, owners, links, attributes and subtrees; and those that only read."""
import os
import stat
from concurrent.futures import ThreadPoolExecutor

import pytest

from commands import as_user, ctl_json
from inotify import Watcher
from released import LEVELS, PREVIOUS, released
from transactions import attempt, commit, revision

USER = 4242


def results(node, *lines):
    return [line.split(" ") for line in commit(node.mount, *lines).text.split("\n")[1:-1]]


def paths(node, line):
    return [words[1] for words in results(node, line) if words[0] == "entry"]


def tag(node, path):
    return results(node, f"stat {path}")[0][-1]


def commit_as_user(node, *lines, wrapper=()):
    """The lines of the results, without the index."""
    text = as_user(USER, *wrapper, "sh", "-c", "exec 3<> .raft/txn; cat >&3; cat <&3", cwd=node.mount,
                   input="\n".join([*lines, "commit"])).stdout
    return [line for line in text.splitlines() if not line.startswith("index")]


def test_each_change_reaches_every_node_and_its_kernel(three):
    a, b, _ = three.nodes
    commit(a.mount, "put old 1", "setxattr old user.gone 1", "mkdirs junk/x/y", "put junk/x/y/z 1")
    for node in a, b:
        assert os.listxattr(node.path("old")) == ["user.gone"] and os.stat(node.path("junk/x/y/z"))
    with Watcher(b.mount) as watcher:
        commit(a.mount, "MKDIRS /app//conf/", "mkdirs app", "put app/conf/k v", "chmod app/conf/k 4750",
               "chown app 7:8", "chown app/conf :9", r"symlink app/l conf/k \134", "chown app/l 5",
               r"setxattr app/conf/k user.a\040b  x\000", "setxattr app user.empty", "chmod old 600",
               "removexattr old user.gone", "removexattr old user.never", "rmtree junk", "rmtree none/x",
               "chmod / 711")
        watcher.wait(("create dir", "app"), ("delete dir", "junk"))
    for node in three.nodes:
        assert node.shell("stat -c '%a %u:%g' . old app app/conf app/conf/k app/l").stdout.splitlines() == [
            "711 0:0", "600 0:0", "755 7:8", "755 0:9", "4750 0:0", "777 5:0"]
        assert os.readlink(node.path("app/l")) == "conf/k \\"
        assert os.getxattr(node.path("app/conf/k"), "user.a b") == b" x\0"
        assert os.getxattr(node.path("app"), "user.empty") == b"" and os.listxattr(node.path("old")) == []
        assert not os.path.exists(node.path("junk/x/y/z"))
        assert sorted(os.listdir(node.mount)) == ["app", "old"]
    three.wait_equal()


def test_modification_times(one):
    times = {"1700000000": 17 * 10**17, "@1.5": 15 * 10**8, "-0.25": -25 * 10**7, "1.0000000019": 10**9 + 1,
             "9223372036.854775807": 2**63 - 1}
    commit(one.mount, "put k v", "symlink l k")
    for text, ns in times.items():
        commit(one.mount, f"MTIME k {text}")
        assert os.stat(one.path("k")).st_mtime_ns == ns
    commit(one.mount, "mkdir d", "put d/new v", "mtime d/new 1", "mtime d 2", "mtime l 3", "mtime / 4",
           "mtime k 5")
    assert attempt(one.mount, "mtime k 6", "delete none").error == "ENOENT"
    assert one.shell("stat -c %Y d/new d l . k").stdout.split() == list("12345")


def test_a_client_sets_modification_times(fleet):
    fleet.start(1)
    client = fleet.client(fleet.volume("v", "rw"))
    commit(client.mount, "put k v", "mtime k 7", "mtime / 8")
    assert client.shell("stat -c %Y k .").stdout == "7\n8\n"
    assert fleet.nodes[0].shell("stat -c %Y v/k v").stdout == "7\n8\n"


def test_a_failure_leaves_nothing(one):
    commit(one.mount, "mkdirs d/e", "put d/e/f v", "put k v", "symlink l d")
    before = results(one, "tree / values xattrs")
    changes = ["mkdirs new/dir", "chmod k 0", "chown k 1:1", f"setxattr k user.a {'x' * 60000}",
               "symlink m k"]
    for line, error in [
        ("mkdirs k", "EEXIST"), ("mkdirs k/x", "ENOTDIR"), ("mkdirs l", "ELOOP"), ("mkdirs l/x", "ELOOP"),
        ("chmod l 600", "ELOOP"), ("chmod none 600", "ENOENT"), ("chmod k 8", "EINVAL"),
        ("chmod k", "EINVAL"),
        ("chmod k 10000", "EINVAL"), ("chown k root", "EINVAL"), ("chown k :", "EINVAL"),
        ("chown k 4294967295", "EINVAL"), ("symlink k x", "EEXIST"), ("symlink n", "ENOENT"),
        (r"symlink n a\000", "EINVAL"), (f"symlink n {'x' * 4096}", "ENAMETOOLONG"),
        ("symlink / x", "EINVAL"),
        ("setxattr k trusted.a v", "EPERM"), ("setxattr k security.capability v", "EPERM"),
        ("removexattr k raftfs.x", "EPERM"), ("setxattr k user.raftfs.revision 1", "EPERM"),
        ("setxattr k user.raftfs.ttl soon", "EINVAL"), ("setxattr k system.posix_acl_access x", "EINVAL"),
        (f"setxattr k user.b {'x' * 65537}", "E2BIG"), ("setxattr l user.a v", "ELOOP"),
        ("mtime none 1", "ENOENT"), ("mtime l/e 1", "ELOOP"),
        *((f"mtime k {time}", "EINVAL")
          for time in ("", "1 2", "now", "1.x", "-", "--1", "9223372036.854775808", "1e9")),
        ("rmtree /", "EINVAL"),
        ("rmtree d e", "EINVAL"), ("rmtree l/e", "ELOOP"), ("rmtree l prefix", "ELOOP"),
        ("tree l/e", "ELOOP"),
        ("tree .raft", "EPERM"), ("list d prefix a/b", "EINVAL"), ("list d all", "EINVAL"),
        ("rename k /", "EINVAL"), ("if k tag 2", "ECANCELED"), ("stale", "EINVAL"),
    ]:
        assert attempt(one.mount, *changes, line).error == error, line
    assert attempt(one.mount, "rmtree d", "delete d").error == "ENOENT"
    assert results(one, "tree / values xattrs") == before
    for i in range(17):  # what was rolled back does not count against the file's 1 MiB
        commit(one.mount, f"setxattr k user.{i} {'x' * 60000}")


def test_listings(one):
    one.shell(r"""mkdir -p a/b a/c ab; printf 'x y' > a/b/k; touch a/b-; ln -s b a/l; mkfifo a/p
        truncate -s 2M a/z; setfattr -n user.n -v 1 a/b/k; setfattr -n trusted.n -v 1 a/b/k; ln a/b/k ab/k""")
    assert paths(one, "stat a") == ["a"] and paths(one, "list /") == ["/", "a", "ab"]
    assert paths(one, "tree /a/./") == ["a", "a/b", "a/b/k", "a/b-", "a/c", "a/l", "a/p", "a/z"]
    assert paths(one, "tree a prefix b") == ["a", "a/b", "a/b/k", "a/b-"]
    assert paths(one, "list a prefix x") == ["a"]
    number = str(revision(one.path("a/b/k")))
    assert results(one, "tree a/b xattrs values", "stat a/none", "stat a/z/x")[1:] == [
        ["entry", "a/b/k", "file", "0644", "0", "0", "2", "3", number, tag(one, "ab/k")],
        ["value", "a/b/k", number, r"x\040y"], ["xattr", "a/b/k", "user.n", "1"],
        ["absent", "a/none"], ["absent", "a/z/x"]]
    assert [words[:3] for words in results(one, "tree a/l", "stat a/p values", "stat a/z values")] == [
        ["entry", "a/l", "symlink"], ["target", "a/l", "b"], ["entry", "a/p", "fifo"],
        ["entry", "a/z", "file"]]
    assert results(one, "put n v", "stat n")[0][8] == str(revision(one.path("n")))
    commit(one.mount, "rmtree a prefix b", "rmtree a/l", "rmtree ab prefix", "rmtree / prefix n")
    assert paths(one, "tree /") == ["/", "a", "a/c", "a/p", "a/z", "ab"]


def test_a_tag_changes_with_anything(one):
    commit(one.mount, "mkdir d", "mkdir e", "put d/f v", "put e/f v")
    for path, change in [("d/f", "mv d x; mv e d"), ("d/f", "echo w > d/f"), ("d/f", "chmod 600 d/f"),
                         ("d/f", "chown 1 d/f"), ("d/f", "setfattr -n user.a d/f"), ("d/f", "ln d/f link"),
                         ("d/f", "ln -sf x d/f"), ("d", "touch d/g"), ("d", "mv d/g d/h"), ("/", "rm link")]:
        condition = f"if {path} tag {tag(one, path)}"
        commit(one.mount, condition, "put other 1" if path != "/" else "")
        assert one.shell(change).returncode == 0
        assert attempt(one.mount, condition, "put never 1").error == "ECANCELED", change


def test_the_callers_permissions_count(one):
    one.shell(f"""mkdir -m 700 closed; mkdir -p own/adm; echo s > closed/k; echo s > secret; chmod 600 secret
        touch own/adm/k own/k; chown {USER}:{USER} own own/k""")
    for line, error in [("chmod secret 666", "EPERM"), (f"chown secret {USER}", "EPERM"),
                        ("mtime secret 1", "EPERM"), ("mtime closed/k 1", "EACCES"),
                        ("chown own/k 0", "EPERM"), ("setxattr secret user.a v", "EACCES"),
                        ("mkdirs closed/d", "EACCES"), ("mkdirs d", "EACCES"), ("symlink l x", "EACCES"),
                        ("rmtree own prefix", "EACCES"), ("rmtree closed", "EACCES"),
                        ("stat closed/k", "EACCES")]:
        assert commit_as_user(one, line)[0].startswith(f"error 1 {error} "), line
    assert commit_as_user(one, "put own/k 1", "chmod own 600", "put own/k 2")[0].startswith("error 3 EACCES ")
    assert os.path.exists(one.path("own/k")) and stat.S_IMODE(os.stat(one.path("own")).st_mode) == 0o755
    seen = commit_as_user(one, "tree / values")
    assert [line for line in seen if not line.startswith(("entry", "value own/"))] == [
        "denied closed", "denied secret"]
    assert [row.split()[8] for row in seen if row.startswith(("entry secret", "entry closed"))] == ["0"] * 2
    assert commit_as_user(one, "chown own/k 0", wrapper=("unshare", "-r"))[0].startswith("error 1 EPERM ")


@pytest.mark.long
def test_limits(cluster):
    cluster.start(1, ("-o", "timeout=60"))  # 8,000 levels take seconds under a sanitizer
    one, = cluster.nodes
    one.wait_level()
    deep = "/".join("d" * 2000)
    commit(one.mount, *(f"mkdirs top/{i}/{deep}" for i in range(4)))
    commit(one.mount, f"mkdirs top/4/{deep}", f"mkdirs top/5/{deep}")
    outcome = attempt(one.mount, "rmtree top")
    assert outcome.error == "E2BIG" and "10000 names" in outcome.text
    assert len(paths(one, "tree top/0")) == 2001
    assert "32 MiB" in attempt(one.mount, "tree top", "tree top").text
    commit(one.mount, "rmtree top/0")
    commit(one.mount, "put k " + r"\012" * 1000000)
    assert one.read("k") == "\n" * 1000000


def test_reading_needs_no_log_entry_and_is_never_stale(cluster):
    cluster.start(2, ("-o", "consistency=local,timeout=30"))
    a, b = cluster.leader(), cluster.others(cluster.leader())[0]
    a.wait_level()
    b.wait_level()
    for i in range(50):
        index = int(commit(a.mount, f"put k {i}").text.split()[1])
        outcome = commit(b.mount, "get k")
        assert outcome.values() == {"k": b"%d" % i} and int(outcome.text.split()[1]) >= index
    for _ in range(100):
        outcome = commit(b.mount, "if k exists", "get k", "tree /")
    assert int(outcome.text.split()[1]) < index + 50
    a.kill()
    assert commit(b.mount, "stale", "get k").values() == {"k": b"49"}


def test_a_node_without_a_replica_gives_no_stale_answer(cluster):
    first, late = cluster.add(), cluster.add()
    late.start(first.address, ("-o", "timeout=1"))
    for line in "get k", "tree /":
        assert attempt(late.mount, "stale", line).error == "ETIMEDOUT"


def test_listed_values_are_whole(three):
    a, b, _ = three.nodes
    commit(a.mount, "mkdir d", "put d/k old")
    with ThreadPoolExecutor(1) as pool, open(a.path("d/k"), "wb", buffering=0) as writer:
        writer.write(b"half")
        assert paths(b, "tree d") == ["d", "d/k"]
        reading = pool.submit(results, b, "tree d values")
        for _ in range(20):
            writer.write(b".")
        writer.close()
        assert reading.result()[-1][-1] == "half" + "." * 20


@pytest.mark.release
def test_beside_the_previous_release(cluster):
    old, new = cluster.add(), cluster.add()
    old.program = released(PREVIOUS)
    cluster.start_all(("-o", "timeout=30"))
    new.wait_level(LEVELS[PREVIOUS])
    commit(new.mount, "put k " + r"\012" * 500000)
    assert paths(new, "tree /") == ["/", "k"]
    assert ctl_json(old.mount, "put", "k", "v")["revision"] == revision(new.path("k"))
    with ThreadPoolExecutor(1) as pool, open(old.path("k"), "wb", buffering=0) as writer:
        writer.write(b"half")
        reading = pool.submit(commit, new.mount, "get k")
        for _ in range(20):
            writer.write(b".")
        writer.close()
        assert reading.result().values() == {"k": b"half" + b"." * 20}
    cluster.wait_equal()
