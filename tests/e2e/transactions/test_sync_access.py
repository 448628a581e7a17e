# SPDX-License-Identifier: MIT
"""raftfsctl sync gives nobody more access than the source does, and --owners gives everybody the same."""
import itertools
import os
import shutil
import subprocess

import pytest

from cluster import PATIENCE_S
from commands import CTL, ctl_ok

USER = ("setpriv", "--reuid=4242", "--regid=4242", "--groups=77")
SIZES = ["1", "1100K"]  # the second is staged


@pytest.fixture
def src(top):
    os.chmod(top, 0o755)
    os.mkdir(f"{top}/src")
    shutil.copy(CTL, top)  # for USER
    return f"{top}/src"


def shell(directory, script, user=()):
    return subprocess.run([*user, "bash", "-ec", script], cwd=directory, check=True, stdout=subprocess.PIPE,
                          text=True, timeout=PATIENCE_S).stdout


def sync(node, src, *args, dest="app", status=0, user=()):
    """Returns its standard error. The dry run must foresee the run, and a second run find nothing to do."""
    def run(*more):
        r = subprocess.run([*user, f"{os.path.dirname(src)}/raftfsctl", "-m", node.mount, "sync", src, dest,
                            *args, *more], capture_output=True, text=True, timeout=2 * PATIENCE_S)
        assert r.returncode == status, r
        return r

    dry, real, again = run("--dry-run"), run(), run()
    assert dry.stdout == real.stdout and again.stdout == "" and (status or "--owners" not in again.stderr)
    assert ("--owners" in dry.stderr) == ("--owners" in real.stderr)
    return real.stderr


def modes(directory):
    lines = shell(directory, "find . -mindepth 1 -printf '%P %m %U:%G\\n'").splitlines()
    return dict(line.split(" ", 1) for line in lines)


def rights(directory, uid, groups):
    """What the kernel lets that user do, as (right, path)."""
    paths = " ".join(modes(directory))
    script = f"for p in {paths}; do for r in r w x; do if test -$r $p; then echo $r $p; fi; done; done"
    user = "setpriv", f"--reuid={uid}", f"--regid={uid}", f"--groups={groups}"
    return set(shell(directory, script, user).splitlines())


def test_nobody_gains_access(one, src):
    acls = ["u:5:-", "u:5:r", "g:88:-", "u:5:rwx,g::-", "g:88:rwx,m::r"]
    script = []
    for n, (group, mode, acl) in enumerate(itertools.product([0, 77], [640, 604, 777], ["", *acls])):
        script += [f"install -m {mode} -g {group} /dev/null f{n}", *[f"setfacl -m {acl} f{n}"] * bool(acl)]
    for n, acl in enumerate(acls):
        script += [f"mkdir d{n}; touch d{n}/f; setfacl -m {acl} d{n}"]
    shell(src, "; ".join([*script, "install -d -m 2755 -g 77 s; install -m 640 -g 88 /dev/null s/f"]))
    assert "--owners" in sync(one, src, "--atomic")
    assert sync(one, src, "--owners", "--atomic", dest="same") == ""
    for user in itertools.product([5, 6], ["9", "0", "77", "88", "0,88"]):
        allowed = rights(src, *user)
        assert set() < rights(one.path("app"), *user) <= allowed == rights(one.path("same"), *user), user


@pytest.mark.parametrize("size", SIZES)
def test_set_id_bits_and_group_bits_go_with_the_owner(one, src, size):
    shell(src, f"""truncate -s {size} own theirs key; chown 5:77 theirs; chown :77 key
        chmod 6755 own theirs; chmod 640 key; install -d -m 2775 -g 77 d""")
    assert "app/key and 1 more" in sync(one, src)
    assert modes(one.path("app")) == {"own": "6755 0:0", "theirs": "755 0:0", "key": "600 0:0",
                                      "d": "755 0:0"}
    sync(one, src, "--owners")
    assert modes(one.path("app")) == modes(src)
    shell(src, "chown 5 own; chmod 6755 own; setfacl -m u:6:- theirs")
    assert "app/own and 1 more" in sync(one, src)
    assert modes(one.path("app")) == {**modes(src), "own": "2755 0:0", "theirs": "6700 5:77"}


def test_a_private_file_that_gets_another_owner_is_named(one, src):
    shell(one.mount, "mkdir app; touch app/{key,public}; chown 1001 app/*")
    shell(src, "echo new | tee key public; chmod 600 key")
    assert "app/key: without the source's owner" in sync(one, src)


@pytest.mark.parametrize("size", SIZES)
def test_an_acl_that_equals_the_sources_is_not_narrowed(one, src, size):
    shell(src, "mkdir d; touch f run; chmod 755 run; setfacl -m u:6:- d f run")
    sync(one, src, "--owners")
    shell(src, f"truncate -s {size} f run")
    assert "--owners" not in sync(one, src)
    assert shell(one.path("app"), "getfacl -n *") == shell(src, "getfacl -n *")


def test_the_destinations_own_groups_and_acls_keep_their_access(one, src):
    shell(one.mount, """install -d -m 2775 -g 77 shared; mkdir app; install -m 640 -g 77 /dev/null app/key
        touch app/named; setfacl -m u:4242:r app/named""")
    shell(src, "echo new | tee key named; chown -R 5:5 .; chmod 640 key named; chmod 2755 .")
    assert "app/key" not in sync(one, src)
    sync(one, src, dest="shared")
    assert shell(one.mount, "cat {app,shared}/{key,named}", USER) == "new\n" * 4


@pytest.mark.parametrize("size", SIZES)
def test_an_unprivileged_caller(one, src, size):
    shell(one.mount, "install -d -o 4242 app; install -m 640 -o 4242 -g 88 /dev/null app/old")
    shell(src, f"truncate -s {size} key old; chmod 640 *; chown 5:77 key; chown 4242:88 old")
    assert "only root may give" in sync(one, src, "--owners", user=USER, status=1)
    assert os.listdir(one.path("app")) == ["old"]
    assert "--owners" in sync(one, src, user=USER)
    assert modes(one.path("app")) == {"key": "600 4242:4242",
                                      "old": "640 4242:88" if size == "1" else "600 4242:4242"}
    shell(src, "chown -R 4242:77 .")
    sync(one, src, "--owners", user=USER)
    assert modes(one.path("app")) == modes(src)


@pytest.mark.parametrize("size", SIZES)
def test_owners_replaces_acls_and_leaves_other_attributes(one, src, size):
    shell(one.mount, """mkdir app; setfacl -m d:u:6:rwx app; touch app/old; ln -s old app/link
        setfattr -n user.note -v kept app/old; setfattr -n user.raftfs.ttl -v 1h app""")
    shell(src, f"""mkdir d; truncate -s {size} old d/new; ln -s old link; chown -hR 5:77 .
        setfacl -m u:7:r d/new; setfacl -m d:g:88:rx d; setfattr -n user.other -v left old""")
    sync(one, src, "--owners")
    describe = "find . | sort | xargs getfacl -nP"
    assert modes(one.path("app")) == modes(src) and shell(one.path("app"), describe) == shell(src, describe)
    assert os.listxattr(one.path("app/old")) == ["user.note"]
    assert "user.raftfs.ttl" in os.listxattr(one.path("app/d/new"))
    assert "--no-perms" in sync(one, src, "--owners", "--no-perms", status=2)


@pytest.mark.parametrize("options", [[], ["--owners"]])
def test_a_root_that_keeps_its_mode(one, src, options):
    shell(src, "touch f; chown 5:5 .; setfacl -m u:6:- .")
    assert "the ACL of SRC shuts out" in sync(one, src, *options, dest="/", status=1)
    assert os.listdir(one.mount) == []
    before = shell(one.mount, "getfacl -n .")
    for mode in 700, 750, 705, 711:
        shell(src, f"setfacl -b .; chmod {mode} .")
        assert "the mode of SRC shuts out" in sync(one, src, *options, dest="/", status=1)
    assert os.listdir(one.mount) == []
    shell(src, "chmod 555 .")
    assert "keeps its mode" in sync(one, src, *options, dest="/")
    assert shell(one.mount, "getfacl -n .") == before


def test_a_private_source_and_a_volume(one, src):
    ctl_ok(one, "volume", "create", "app")
    shell(src, "touch f; chmod 700 .")
    assert "--no-perms" in sync(one, src, status=1)
    assert os.listdir(one.path("app")) == []
    sync(one, src, "--no-perms")
    shell(one.mount, "rm app/f; chmod 700 app")
    sync(one, src)
    assert modes(one.mount) == {"app": "700 0:0", "app/f": "644 0:0"}


@pytest.mark.long
def test_on_a_client(fleet, src):
    fleet.start(1)
    client = fleet.client(fleet.volume("web", "rw"))
    shell(src, "touch key run; chown 5:77 key run; chmod 640 key; chmod 4755 run")
    sync(client, src)
    assert modes(client.path("app")) == {"key": "600 0:0", "run": "755 0:0"}
    assert "set-ID" in sync(client, src, "--owners", status=1)
    shell(src, "chmod u-s run; setfacl -m u:6:r key")
    sync(client, src, "--owners")
    assert rights(client.path("app"), 6, "9") == rights(src, 6, "9")
    assert modes(client.path("app")) == modes(src)
