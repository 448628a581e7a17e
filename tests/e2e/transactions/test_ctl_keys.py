# SPDX-License-Identifier: MIT
"""raftfsctl get, put and txn."""
import base64
import errno
import json
import os
import random
import subprocess
from concurrent.futures import ThreadPoolExecutor

import pytest

from cluster import PATIENCE_S
from commands import CTL, ctl, fails
from splicing import splices_by_pages
from transactions import commit, revision


def piped(node, *args, status=0, stdin=b""):
    """The bytes that it prints. It complains exactly if it fails."""
    r = ctl(node, *args, status=status, input=stdin, text=False, timeout=PATIENCE_S)
    assert bool(r.stderr) == bool(status), r
    return r.stdout


def test_keys_and_values_are_bytes(one):
    everything = bytes(range(256)) * 3 + b"\r"
    for key in "a b\\", "x\ncommit\n", "-k", "#", "é", b"\xff":
        piped(one, "put", "--", key, stdin=everything)
        assert piped(one, "get", "--", key) == everything
        assert os.path.getsize(os.fsencode(one.mount) + b"/" + os.fsencode(key)) == len(everything)
    piped(one, "put", "k", ' "é"\\n\t')
    piped(one, "put", one.path("empty"), "")
    piped(one, "put", "/line", stdin=b"line\n")
    assert piped(one, "get", "k", "empty", "line") == ' "é"\\n\t\n\nline\n'.encode()
    assert piped(one, "get", "none", "line", status=1) == b"\nline\n"
    seen = json.loads(piped(one, "get", "-o", "json", "k", "none", b"\xff"))
    assert 0 < seen["index"] <= int(one.status()["applied_index"])
    assert seen["keys"] == [
        {"key": "k", "revision": revision(one.path("k")), "value": ' "é"\\n\t'},
        {"key": "none", "revision": None, "value": None},
        {"key_base64": "/w==", "revision": revision(one.path(os.fsdecode(b"\xff"))),
         "value_base64": base64.b64encode(everything).decode()}]


def test_conditions_have_an_exit_status_of_their_own(one):
    piped(one, "put", "k", "1", "--if-absent")
    piped(one, "put", "k", "2", "--if-absent", status=6)
    first = f" {revision(one.path('k'))}\n"
    piped(one, "put", "--if-revision", first, "k", "3")
    piped(one, "put", "--if-revision", first, "k", "4", status=6)
    piped(one, "txn", stdin=b"if k equals 4\nput k 5\ncommit\n", status=6)
    assert piped(one, "txn", stdin=b"if k equals 3\nget k\ncommit").endswith(b" 3\n")
    one.write("script", "put k 6\nget k\ncommit\n")
    assert json.loads(piped(one, "txn", "-o", "json", one.path("script")))["keys"][0]["value"] == "6"


def test_bad_input(one):
    one.shell("mkdir d; truncate -s 65M big; echo put k v > open; printf 'get k\nsell k\ncommit' > bad")
    for args, status, words in [
        (["get"], 2, "missing argument"),
        (["put", "k", "v", "w"], 2, "unexpected argument"),
        (["put", "k", "v", "--if-revision", "1\nput l v"], 2, "give the number"),
        (["put", "k", "v", "--if-revision", ""], 2, "give the number"),
        (["put", "k", "v", "--if-revision=1", "--if-absent"], 2, "either"),
        (["get", "k", "--if-absent"], 2, "only to put"),
        (["put", "", "v"], 1, "below the root"),
        (["put", "none/k", "v"], 1, "put: none/k: No such file"),
        (["get", "d"], 1, "get: d: Is a directory"),
        (["get", "big"], 1, "exceed 64 MiB"),
        (["txn", one.path("big")], 1, "limited to 1 MiB"),
        (["txn", one.path("none")], 1, "No such file"),
        (["txn", one.path("open")], 1, "must be 'commit'"),
        (["txn", one.path("bad")], 1, "txn: line 2: expected if"),
    ]:
        fails([CTL, "-m", one.mount, *args], status, words)
    piped(one, "put", "k", stdin=b"x" * 1024 * 1024, status=1)
    assert not os.path.exists(one.path("k"))


@pytest.mark.old_kernel
def test_sendfile_of_results_fails_so_that_programs_read(one, tmp_path):
    """BusyBox's cat tries it first, and would take 0 for the end."""
    with open(one.path(".raft/txn"), "r+b", buffering=0) as txn, open(tmp_path / "out", "wb") as out:
        txn.write(b"get k\ncommit\n")
        if not splices_by_pages(one):
            assert os.sendfile(out.fileno(), txn.fileno(), None, 4096)
            assert (tmp_path / "out").read_bytes().endswith(b"absent k\n")
            return
        with pytest.raises(OSError) as e:
            os.sendfile(out.fileno(), txn.fileno(), None, 4096)
        assert e.value.errno == errno.EINVAL
        assert txn.read().endswith(b"absent k\n")


@pytest.mark.long
def test_get_reads_whatever_put_stores(one):
    for value in bytes(1000000), random.Random(1).randbytes(1000000):
        piped(one, "put", "k", stdin=value)
        assert piped(one, "get", "k") == value
    one.shell("truncate -s 3M big; touch empty; ln -s k link; mkfifo fifo; mkdir d; ln -s . via")
    keys = json.loads(piped(one, "get", "-o", "json", "k", "none", "big", "empty", "k/none"))["keys"]
    assert base64.b64decode(keys[0]["value_base64"]) == value
    assert [key["value"] for key in keys[1:]] == [None, "\0" * (3 << 20), "", None]
    assert keys[2]["revision"] == revision(one.path("big"))
    for key, words in [("link", "not followed"), ("via/k", "not followed"), ("fifo", "not a regular"),
                       ("d", "Is a directory")]:
        fails([CTL, "-m", one.mount, "get", "big", key], 1, words)


@pytest.mark.long
def test_large_values_are_of_one_moment(one):
    one.shell("truncate -s 2M big")
    commit(one.mount, "put a 0", "put b 0")
    with ThreadPoolExecutor(1) as pool:
        for i in range(10):
            getting = pool.submit(piped, one, "get", "a", "big", "b")
            for k in range(40):  # fewer than its attempts
                commit(one.mount, f"put a {i}.{k}", f"put b {i}.{k}")
            a, _, b = getting.result().split()
            assert a == b


def test_a_path_in_another_mount_is_not_taken_for_a_key(three):
    one, other = three.nodes[:2]
    one.write("k", "v")
    fails([CTL, "get", one.path("k"), other.path("k")], 2, f"is in the mount {other.mount}")
    fails([CTL, "-m", one.mount, "put", other.path("k"), "w"], 2, f"is in the mount {other.mount}")
    relative = subprocess.run([CTL, "-m", ".", "get", one.path("k"), "/k"], cwd=one.mount,
                              capture_output=True, timeout=PATIENCE_S)
    assert (relative.returncode, relative.stdout) == (0, b"v\nv\n")


def test_dot_paths_in_a_subdirectory(one, tmp_path):
    one.shell("mkdir -p app/sub; echo root > port")

    def run_in(directory, *args):
        return ctl(None, *args, status=None, cwd=directory)

    for args, meant in [(["put", "./port", "x"], "app/sub/port"), (["get", "port", "../port"], "app/port"),
                        (["lock", "./job", "--", "true"], "app/sub/job"), (["watch", "."], "app/sub"),
                        (["sync", str(tmp_path), "./../.."], "/")]:
        r = run_in(one.path("app/sub"), *args)
        assert r.returncode == 2 and f"did you mean {meant}?" in r.stderr, r
    assert run_in(one.mount, "get", "./port").stdout == "root\n"
    assert run_in(one.path("app"), "get", "port").stdout == "root\n"
    subprocess.run(["mount", "--bind", one.path("app"), tmp_path], check=True)
    try:
        assert "did you mean app/port?" in run_in(tmp_path, "-m", one.mount, "get", "./port").stderr
        piped(one, "put", f"{tmp_path}/port", "bound")
    finally:
        subprocess.run(["umount", tmp_path], check=True)
    assert (one.read("app/port"), one.read("port")) == ("bound", "root\n")


def test_the_arguments_of_put(one):
    pem = "-----BEGIN KEY-----\nsecret\n-----END KEY-----\n"
    for value in "-Xmx1g", "-1", "-", "--verbose", "-trace", "-march=native", pem:
        for args in ["k", value], ["-p", "k", value, "-o", "json"], ["k", "-o", "json", value]:
            assert ctl(one, "put", *args).stderr == ""  # with a pipe, a dash would be refused
            assert one.read("k") == value
    piped(one, "put", "k", "--", "-p")
    for args, words in [([pem], "unknown option -----BEGIN"), (["k", "a", "secret"], "unexpected argument"),
                        (["k", "--if-absnt"], "unknown option --if-absnt"),
                        (["k", "--help"], "put -- before"),
                        (["k", "v", "-Xsecret"], "unknown option -X ")]:
        assert "secret" not in fails([CTL, "-m", one.mount, "put", *args], 2, words)
    assert one.read("k") == "-p"
    lines = b"a\n" * 524000
    piped(one, "put", "k", stdin=lines)
    assert piped(one, "get", "k") == lines
    piped(one, "put", "-p", "a/b/k", "v", "--if-revision", "1", status=6)
    assert not os.path.exists(one.path("a"))
    for options in ["-p", "--if-absent"], []:
        done = json.loads(piped(one, "put", "a/b/k", "v", "-o", "json", *options))
        assert done["revision"] == revision(one.path("a/b/k"))


def test_listings_as_json(one):
    commit(one.mount, "mkdir d", "put d/k v", "setxattr d/k user.a b", "symlink d/l k")
    text = b"tree d values xattrs\nget d/k\ncommit"
    d, k, link, got = json.loads(piped(one, "txn", "-o", "json", stdin=text))["keys"]
    assert (d["type"], d["mode"], d["revision"]) == ("dir", "0755", None)
    assert (link["target"], got["value"]) == ("k", "v")
    assert (k["value"], k["xattrs"], k["revision"]) == ("v", [{"name": "user.a", "value": "b"}],
                                                        got["revision"])


def test_get_on_a_read_only_mount(cluster):
    writable = cluster.add()
    writable.start(options=["-o", "timeout=30"])
    node = cluster.add()
    node.start(join=writable.address, options=["-o", "ro,consistency=local,timeout=30"])
    cluster.wait_whole()
    node.wait_level()
    for i in range(10):
        index = int(commit(writable.mount, f"put k {i}").text.split()[1])
        assert piped(node, "get", "k") == b"%d" % i
    for _ in range(20):
        last = json.loads(piped(node, "get", "-o", "json", "k"))["index"]
    assert index <= last < index + 10
    assert piped(node, "get", *["./" * 20 + "k"] * 500) == b"9\n" * 500
    with ThreadPoolExecutor(1) as pool, open(writable.path("k"), "wb", buffering=0) as writer:
        writer.write(b"half")
        getting = pool.submit(piped, node, "get", "k")
        for _ in range(20):
            writer.write(b".")
        writer.close()
        assert getting.result() == b"half" + b"." * 20
    fails([CTL, "-m", node.mount, "put", "k", "v"], 1, "the mount is read-only")
    assert writable.read("k").startswith("half")
