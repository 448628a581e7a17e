# SPDX-License-Identifier: MIT
"""What is recorded, and how log, diff and the files below .raft/history show it."""
import errno
import mmap
import os
import pty
import shutil
import subprocess

import pytest

import costs
from commands import CTL, ctl, ctl_json
from histories import index, kinds, log, shell
from locking import opened


NOBODY = {"user": 65534, "group": 65534, "extra_groups": []}


def test_a_line_has_index_time_node_user_kind_size_and_path(pair):
    a, b = pair
    shell(a, "mkdir -m 777 who; echo one >who/f; chmod 666 who/f")
    subprocess.run(["sh", "-c", "echo three >who/f"], cwd=b.mount, check=True, **NOBODY)
    revision = int(os.getxattr(b.path("who/f"), "user.raftfs.revision"))
    lines = log(a, "who/f")
    assert lines == log(b, "who/f")
    assert [(x["kind"], x["node"], x["user"], x["uid"], x["size"], x["path"]) for x in lines] == [
        ("write", "node2", "nobody", 65534, 6, "/who/f"),
        ("attrib", "node1", "root", 0, 4, "/who/f"),
        ("create", "node1", "root", 0, 4, "/who/f")]
    assert lines[0]["index"] == revision // 1000
    text = ctl(a, "log", "-n", 1, a.path("who"), env={"TZ": "UTC"}).stdout
    assert text.split() == [str(lines[0]["index"]), lines[0]["time"][:-1], "node2", "nobody", "write",
                            "6", "/who/f"]
    assert kinds(a, "who") == ["write", "attrib", "create", "create"]
    assert log(a, "who/none") == []


def test_filters_by_user_node_and_period(pair):
    a, b = pair
    shell(a, "mkdir -m 777 audit; echo 1 >audit/first")
    subprocess.run(["sh", "-c", "echo 2 >audit/second"], cwd=b.mount, check=True, **NOBODY)
    shell(b, "echo 3 >audit/third")
    third, second, first, _ = lines = log(a, "audit")

    def names(*flags):
        return [os.path.basename(line["path"]) for line in log(a, "audit", *flags)]

    assert names("--user", "nobody") == names("--user", 65534) == ["second"]
    assert names("--user", 6553) == names("--user", "nobody:label") == names("--node", "node") == []
    assert names("--node", "node2") == ["third", "second"]
    assert names("--node", "node2", "--user", "root") == ["third"]
    assert names("--node", "node1", "-n", 1) == ["first"]
    assert names("--since", first["index"], "--until", second["index"]) == ["second", "first"]
    assert log(a, "audit", "--until", second["time"]) == [x for x in lines if x["time"] <= second["time"]]
    assert not ctl(a, "log", "audit", "--until", "1d").stderr
    assert "no such user" in ctl(a, "log", "--user", "nobdoy", status=2).stderr
    assert "swap them" in ctl(a, "log", "--since", "1d", "--until", "7d", status=2).stderr
    for flag in "--user", "--node":
        assert f"{flag} is given twice" in ctl(a, "log", flag, "root", flag, "nobody", status=2).stderr
    assert "has not reached index" in ctl(a, "log", "--since", 10**9, status=1).stderr
    assert "cannot be combined" in ctl(a, "watch", "--since", 5, "--exec", "true", status=2).stderr
    ctl(a, "forget", "audit/second")
    assert [x["kind"] for x in log(a, "audit", "--user", "nobody", "--until", third["index"])] == ["forget"]


def test_a_rewrite_of_many_writes_is_one_version_and_appends_are_merged(pair):
    a, b = pair
    shell(a, "echo old >merged; (for i in $(seq 50); do echo $i; done) >merged")
    with open(a.path("merged"), "w") as f:  # ends early, and goes on as a stream
        for piece in "abc":
            f.write(piece)
            f.flush()
            os.fsync(f.fileno())
            log(a, "merged")  # the merge has to reach into the archive
    shell(a, "for i in 1 2 3; do echo $i >>merged; done; touch merged")
    assert [(x["kind"], x["count"], x["size"]) for x in log(b, "merged")] == [
        ("append", 3, 9), ("write", 1, 3), ("write", 1, 141), ("create", 1, 4)]
    assert log(a, "merged") == log(b, "merged")
    assert b.read(".raft/history/merged/@previous") == "abc"


def test_a_mapped_write_has_no_user(pair):
    a, b = pair
    a.write("mapped", "x" * 4096)
    with open(a.path("mapped"), "r+b") as f, mmap.mmap(f.fileno(), 0) as memory:
        memory[0] = ord("y")
        memory.flush()
    line = log(b, "mapped")[0]
    assert (line["kind"], line["node"], line["user"], line["uid"]) == ("modify", "node1", None, None)
    assert ctl(b, "log", "mapped").stdout.split()[3] == "-"


def test_history_follows_the_path(pair):
    a, b = pair
    shell(a, "mkdir p; echo 1 >p/f; ln p/f p/link; mv p q; echo 2 >q/f; mv q/f q/g")
    assert [(x["kind"], x["path"], x["other"]) for x in log(b, "q/f")] == [
        ("moved_from", "/q/f", "/q/g"), ("write", "/q/f", None), ("moved_to", "/q", "/p")]
    assert kinds(b, "q/link") == ["write", "moved_to"]
    assert kinds(b, "p/f") == ["moved_from", "create"]


def test_a_failed_transaction_leaves_no_line(pair):
    a, b = pair
    shell(a, "mkdir rolled; echo 1 >rolled/f")
    ctl(a, "txn", status=1, input="put rolled/f 2\nrename rolled away\nput no/such/dir 3\ncommit\n")
    a.write("rolled/f", "4")
    assert kinds(b, "rolled/f") == ["write", "create"] and log(b, "away") == []


def test_names_are_escaped_and_stay_exact(pair):
    a, b = pair
    name = "@log \033[2J\n\\x"
    a.write(name, "1")
    assert ctl(b, "log", name).stdout.endswith(" /@log\\040\\033[2J\\012\\134x\n")
    assert log(b, name)[0]["path"] == f"/{name}"
    assert b.read(f".raft/history/@{name}/@{index(a)}") == "1"
    name = "caf\xe9\x9b2J\u202e\udcff"  # CSI, right-to-left override, and an invalid byte
    escaped = "/caf\xe9\\302\\2332J\\342\\200\\256\\377"
    a.write(name, "1")
    os.rename(a.path(name), a.path(f"{name}2"))
    assert f" {escaped} (to {escaped}2)\n" in ctl(b, "log", name).stdout
    assert ctl(b, "undo", name).stdout == f"create {escaped}\n"


def test_paths_may_be_relative_to_the_working_directory(pair):
    a, _ = pair
    shell(a, "mkdir rel; echo 1 >rel/f")
    wanted = ctl(a, "log", "rel/f").stdout
    for cwd, path in [(a.path("rel"), "f"), (a.path("rel"), "../rel/./f"), (a.mount, "/rel//f"),
                      (os.path.dirname(a.mount), "node1/rel/f")]:
        r = subprocess.run([os.path.abspath(CTL), "log", path], cwd=cwd, capture_output=True, text=True)
        assert (r.stdout, r.stderr) == (wanted, "")


def test_a_relative_path_never_turns_into_the_root(pair, top):
    a, b = pair
    program = os.path.abspath(CTL)
    shell(a, "mkdir -p cwd/sub; echo 1 >cwd/sub/f")
    then = index(a)
    os.symlink(a.path("cwd"), f"{top}/link")
    wanted = ctl(b, "log", "cwd/sub/f").stdout
    for cwd, path in [(a.path("cwd"), "sub/f"), (top, "link/sub/f"), (top, "./link/sub/f")]:
        assert subprocess.check_output([program, "-m", b.mount, "log", path], cwd=cwd, text=True) == wanted
    for command in ["forget", "."], ["undo", ".", "--to", "1", "--delete"], ["log", "x/.."]:
        r = subprocess.run([program, "-m", a.mount, *command], cwd=top, capture_output=True, text=True)
        assert r.returncode == 2 and "is not in the raftfs" in r.stderr, r
    shell(a, f"echo 2 >outside-cwd; cd cwd/sub; rm -r ../sub; '{program}' undo . --to {then} --delete")
    assert (b.read("cwd/sub/f"), b.read("outside-cwd")) == ("1\n", "2\n")


def test_values_do_not_steer_a_terminal(pair):
    a, b = pair
    shell(a, r"echo 1 >steers; printf '\033[2J\tx\n' >steers")
    for command in map(str.split, ["diff steers", "get --prefix steers", "get steers steers", "get steers"]):
        assert "\033[2J\tx\n" in ctl(b, *command).stdout
        ours, theirs = pty.openpty()
        with open(ours, "rb", buffering=0) as terminal, open(theirs, "wb", buffering=0) as output:
            subprocess.run([CTL, "-m", b.mount, *command], stdout=output, cwd=b.mount, check=True)
            output.write(b"\0")
            shown = b""
            while not shown.endswith(b"\0"):
                shown += terminal.read(4096)
        assert (b"\033" if command == ["get", "steers"] else b"\\033") + b"[2J\tx\r\n" in shown


def test_an_answer_that_could_mislead_says_so(pair):
    a, b = pair
    shell(a, "mkdir real; ln -s real alias; echo 1 >'alias/a b'; head -c 1100000 /dev/zero >real/large;"
             "head -c 1048576 /dev/zero >real/fits; rm real/large real/fits")
    for command, status in ("log", 0), ("diff", 1), ("undo", 1), ("forget", 1):
        assert "/alias is a symbolic link" in ctl(b, command, "alias/a b", status=status).stderr
    index = str(log(b, "real")[0]["index"])
    shell(a, "echo 2 >alias/small; ln -s real next; mv -T next alias; mkdir old; mv old cfg")
    for command in ["undo", "--to", index], ["diff", "--to", index], ["forget"]:
        for path in "alias/", "alias/.", "alias/small":
            assert "not followed" in ctl(b, *command, path, status=1).stderr
        assert "/alias is a symbolic link" in ctl(b, *command, "alias").stderr
        assert "no wildcards" in ctl(b, *command, "cfg/*", status=1).stderr
    assert "the character itself" in ctl(b, "log", "real/a\\040b").stderr
    assert "no change of it is recorded" in ctl(b, "forget", "real/mistyped").stderr
    for pattern in "real/*", "real/*", "real/fit?", "real/[fl]its":
        assert "no wildcards" in ctl(b, "forget", pattern, status=1).stderr
    index = log(b, "real")[0]["index"]
    assert "no wildcards" in ctl(b, "undo", "real/*", "--to", str(index), status=1).stderr
    shell(a, "echo 1 >'real/*'; rm 'real/*'")
    for _ in range(2):  # as after a member was unreachable
        assert ctl(b, "forget", "real/*").stderr == ""
    assert ctl(b, "forget", "real/a b").stderr == ""
    assert "give --to" in ctl(b, "diff", "real").stderr
    assert "another member" not in ctl(b, "undo", "real/large", status=1).stderr
    assert ctl(b, "undo", "real/fits").stderr == ""


def test_two_paths_with_one_hash_keep_their_own_histories(pair):
    a, _ = pair
    first, second = "986651", "18090543"  # their hashes agree in the 46 bits of a node ID
    for name in first, second:
        a.write(name, name)
    with opened(a.path(f".raft/history/{first}"), os.O_PATH) as directory:
        assert a.read(f".raft/history/{second}/@{index(a)}") == second
        with open(os.open(f"@{index(a)}", os.O_RDONLY, dir_fd=directory)) as version:
            assert version.read() == first


def test_versions_can_be_read_with_cat_and_cp(pair, top):
    a, b = pair
    values = [os.urandom(size) for size in (10, 0, 5000, 1024 * 1024, 1024 * 1024 + 1, 3)]
    indexes = []
    for value in values:
        with open(a.path("versions"), "wb") as f:
            f.write(value)
        indexes.append(index(a))
    for value, at in zip(values, indexes):
        path = b.path(f".raft/history/versions/@{at}")
        if len(value) > 1024 * 1024:
            with pytest.raises(OSError) as e:
                open(path)
            assert e.value.errno == errno.ENODATA
            continue
        assert subprocess.check_output(["cat", path]) == value
        subprocess.run(["cp", path, f"{top}/{at}"], check=True)
        subprocess.run(["cp", path, b.path(f"copy-{at}")], check=True)
        for copy in f"{top}/{at}", b.path(f"copy-{at}"), shutil.copyfile(path, f"{top}/python"):
            with open(copy, "rb") as f:
                assert f.read() == value
    assert len(b.read(".raft/history/versions/@log").splitlines()) == len(values)
    for name in "@1", "@log.0", "@what", "@1x":
        with pytest.raises(FileNotFoundError):
            b.read(f".raft/history/versions/{name}")


def test_the_log_is_read_in_pages_that_split_no_index(pair):
    a, _ = pair
    ctl(a, "txn", input="mkdir pages\nput pages/a 1\nput pages/b 2\ncommit\n")
    a.write("pages/a", "3")
    a.write("pages/b", "4")
    whole, pages, name = a.read(".raft/history/pages/@log").splitlines(), [], "@log.1"
    while (page := a.read(f".raft/history/pages/{name}").splitlines())[-1].startswith("more "):
        pages.append(page[:-1])
        name = f"@log.1.{page[-1].split()[1]}"
    assert pages + [page] == [whole[:1], whole[1:2], whole[2:]] and len(whole) == 5


@pytest.mark.long
def test_all_pages_together_read_the_history_once(pair):
    a, _ = pair
    os.mkdir(a.path("many"))
    for batch in range(10):
        ctl(a, "txn", input="".join(f"put many/{batch}-{i} {i:01000}\n" for i in range(900)) + "commit\n")
    costs.flush_history(a, "many/0-0")
    before, lines, name = costs.history_io(a, "rchar"), 0, "@log.1"
    while (page := a.read(f".raft/history/many/{name}").splitlines())[-1].startswith("more "):
        lines += len(page) - 1
        name = f"@log.1.{page[-1].split()[1]}"
    assert lines == 9000
    size = os.path.getsize(f"{a.data}/history.db")
    assert size / 4 < costs.history_io(a, "rchar") - before < 3 * size


def test_diff(pair):
    a, b = pair
    a.write("d", "same\nold\n")
    first = index(a)
    a.write("d", "same\nnew\n")
    assert ctl(b, "diff", "d").stdout.splitlines()[2:] == ["@@ -1,2 +1,2 @@", " same", "-old", "+new"]
    (both,) = ctl_json(b.mount, "diff", "d")
    assert (both["old"]["value"], both["new"]["value"]) == ("same\nold\n", "same\nnew\n")
    os.chmod(b.path("d"), 0o600)  # on the node that wrote it, this would be part of the save
    assert ctl(b, "diff", "d").stdout == "/d: mode 100644 -> 100600\n"
    a.write("d", "\0\1")
    assert ctl(b, "diff", "d").stdout == "/d: binary values differ: 9 -> 2 bytes\n"
    os.unlink(a.path("d"))
    assert ctl(b, "diff", "d", "--to", first).stdout.splitlines()[1:] == [
        "+++ /dev/null\t(now)", "@@ -1,2 +0,0 @@", "-same", "-old"]
    assert "no change of it is recorded" in ctl(b, "diff", "never", status=1).stderr


def test_only_root_and_the_nodes_user_read_it(pair):
    a, _ = pair
    a.write("private", "1")
    for script in ("cat .raft/history/@log", "cat .raft/history/private/@1",
                   "echo >.raft/history/@forget"):
        r = subprocess.run(["sh", "-c", script], cwd=a.mount, capture_output=True, text=True, **NOBODY)
        assert r.returncode and "Permission denied" in r.stderr


@pytest.mark.parametrize("args, status, words", [
    (["log", "-n", "0"], 2, "give a number"),
    (["log", "-n", "x"], 2, "give a number"),
    (["log", "--to", "1"], 2, "only to diff and undo"),
    (["undo"], 2, "missing argument"),
    (["undo", ""], 2, "the path is empty"),
    (["forget", "../x"], 2, "is not in the raftfs"),
    (["undo", "f", "--to", "soon"], 2, "a duration such as 10m"),
    (["undo", "f", "--to", "2026-02-30"], 2, "a duration such as 10m"),
    (["undo", "f", "--to", "2999-01-01"], 2, "in the future"),
    (["undo", "f", "--to", "99999999"], 1, "has not reached that index"),
    (["undo", "/"], 2, "needs --to"),
])
def test_bad_input(pair, args, status, words):
    os.chmod(pair[0].mount, os.stat(pair[0].mount).st_mode ^ 0o020)
    assert words in ctl(pair[0], *args, status=status, cwd="/").stderr
