# SPDX-License-Identifier: MIT
"""What needs a token over HTTP is not open to every user of a mount."""
import os
import pathlib
import shutil
import stat

import pytest

from cluster import run
from web import HTTP, operation

NOBODY, READER, READERS = 65534, 12, 13


def modes(directory):
    return {str(path.relative_to(directory)): stat.S_IMODE(path.stat().st_mode)
            for path in pathlib.Path(directory).rglob("*")}


@pytest.mark.each_parameter
@pytest.mark.parametrize("default, directory, file", [
    (None, 0o750, 0o640), ("d:o::rx", 0o750, 0o640), (f"d:u:{READER}:rwx,d:o::rwx", 0o770, 0o660)])
def test_new_keys_and_sessions_give_others_no_access(node, server, default, directory, file):
    node.write("old", "")
    if default:
        run("setfacl", "-m", default, node.mount)
    assert server.put("top").json and server.put("old").json and server.put("a/b/key").json
    assert server.txn(operation("set", "a/b/next"), operation("set", "c/d/1"), operation("set", "c/2"),
                      operation("set", "top/3"), operation("set", "folder/")).status == 200
    assert modes(node.mount) == {
        "old": 0o644, **dict.fromkeys(["a", "a/b", "c", "c/d", "top", "folder"], directory),
        **dict.fromkeys(["a/b/key", "a/b/next", "c/d/1", "c/2", "top/3", "top/.#value", "folder/.#folder"],
                        file)}
    assert server.txn(*(operation("delete", key) for key in server.get("?keys").json)).status == 200
    assert os.listdir(node.mount) == []
    session = server.new_session()
    assert modes(node.mount)[".#sessions"] == modes(node.mount)[f".#sessions/{session}"] == directory


@pytest.mark.long
def test_public_keys_have_the_usual_modes_and_either_server_prunes(node, serve):
    public, private = serve(node.mount, options=["-public"]), serve(node.mount)
    os.mkdir(node.path("acl"))
    run("setfacl", "-m", f"d:u:{READER}:rx", node.path("acl"))
    for top in "plain", "acl":
        assert public.put(f"{top}/a/key").json and private.put(f"{top}/b/key").json
        assert modes(node.path(top)) == {"a": 0o755, "a/key": 0o644, "b": 0o750, "b/key": 0o640}
        assert private.delete(f"{top}/a/key").json and public.delete(f"{top}/b/key").json
    assert list(modes(node.mount)) == ["acl"]


@pytest.mark.long
def test_a_default_acl_lets_a_group_of_readers_in(node, serve, top):
    def reads(key, groups):
        return run("setpriv", f"--reuid={READER}", f"--regid={READER}", f"--groups={groups}",
                   "cat", node.path(key), check=False).returncode == 0

    os.chmod(top, 0o755)
    server = serve(node.mount, program=shutil.copy(HTTP, top), user=NOBODY, group=NOBODY, extra_groups=[])
    for name, mode, right in ("app", 0o755, "rwx"), ("setgid", 0o2755, "rwx"), ("unlisted", 0o751, "wx"):
        os.mkdir(node.path(name))
        os.chmod(node.path(name), mode)
        run("setfacl", "-m", f"u:{NOBODY}:{right},d:u:{NOBODY}:rwx,d:g:{READERS}:rx,d:o::rx", node.path(name))
        for key in f"{name}/key", f"{name}/a/b/key":
            assert server.put(key).json and reads(key, READERS) and not reads(key, READER)
            assert server.delete(key).json
        assert name == "unlisted" or os.listdir(node.path(name)) == []

    os.chown(node.path("setgid"), -1, READER)
    keys = "setgid/a/key", "setgid/a/b/c/key", "setgid/d/e/1", "setgid/d/f/2", "setgid/g", "setgid/g/3"
    assert server.put(keys[0]).json and server.txn(*(operation("set", key) for key in keys[1:])).status == 200
    for path in pathlib.Path(node.path("setgid")).rglob("*"):
        assert (path.stat().st_gid, path.stat().st_mode & 0o7007) == (READER, stat.S_ISGID * path.is_dir())
    assert reads(keys[1], READER)
    assert all(server.delete(key).json for key in keys) and os.listdir(node.path("setgid")) == []
