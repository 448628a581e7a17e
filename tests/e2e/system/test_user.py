# SPDX-License-Identifier: MIT
"""A node of an ordinary user's, who mounts through fusermount3."""
import concurrent.futures
import os
import pathlib
import shutil
import subprocess

import pytest

from cluster import PATIENCE_S, RAFTFS, free_port
from commands import CTL

CANNOT = 77

# As root, in a mount namespace of its own: what the machine lets users do does not matter here.
PREPARE = r"""
set -e
user() { setpriv --reuid nobody --regid nogroup --clear-groups "$@"; }
can_open() { user bash -c ': 3<>/dev/fuse' 2>/dev/null; }
if ! can_open; then
    mknod fuse c 10 229 && chmod 666 fuse && mount --bind fuse /dev/fuse && can_open || exit 77
fi
if [ -e /etc/fuse.conf ]; then
    echo "# nothing is allowed" > fuse.conf
    mount --bind fuse.conf /etc/fuse.conf
fi
user bash -c "$1"
"""

USER = r"""
cd home
export HOME=$PWD
unset XDG_STATE_HOME
mkdir mnt
trap 'fusermount3 -uzq mnt || true' EXIT
start() { ../raftfs -id "$1" -addr "$address" "${@:2}" mnt; }
stop() { fusermount3 -u mnt && flock -w 60 "$1/lock" true; }
"""


@pytest.fixture
def user(top):
    """Runs a script as nobody, in that user's home directory; its exit status and output."""
    if not shutil.which("fusermount3"):
        pytest.skip("no fusermount3")
    os.chmod(top, 0o755)
    shutil.copy(RAFTFS, f"{top}/raftfs")
    os.mkdir(f"{top}/home")
    shutil.chown(f"{top}/home", "nobody", "nogroup")

    def run(script):
        r = subprocess.run(["unshare", "--mount", "--propagation", "private", "bash", "-c", PREPARE,
                            "prepare", USER + script], cwd=top, capture_output=True, text=True,
                           timeout=2 * PATIENCE_S,
                           env={**os.environ, "address": f"127.0.0.1:{free_port()}",
                                "other": f"127.0.0.1:{free_port()}"})
        if r.returncode == CANNOT:
            pytest.skip("no /dev/fuse can be made that a user may open")
        return r

    return run


def test_a_user_has_a_node_of_their_own(user):
    r = user("""
        set -e
        start n1
        echo value > mnt/key
        cat mnt/key mnt/.leader
        stat -c '%U %G %a' mnt mnt/key
        grep -c '^state: leader' mnt/.status
        mkdir mnt/.raft/x 2>&1 || true
        stop ~/.local/state/raftfs/n1
        stat -c '%U %a' ~/.local/state/raftfs/n1
        export XDG_STATE_HOME=$HOME/state
        start n2
        ls mnt state/raftfs
        stop state/raftfs/n2
    """)
    assert r.returncode == 0, r
    lines = r.stdout.splitlines()
    assert lines[0] == "value" and lines[1].startswith("n1 127.0.0.1:"), r
    assert lines[2:5] == ["nobody nogroup 755", "nobody nogroup 644", "1"], r
    assert "Operation not permitted" in lines[5] and lines[6] == "nobody 700", r
    assert lines[7:] == ["mnt:", "", "state/raftfs:", "n2"], r


def test_they_are_told_what_other_nodes_change(user, top):
    shutil.copyfile(f"{os.path.dirname(__file__)}/../support/inotify.py", f"{top}/inotify.py")
    r = user("""
        set -e
        start n1
        mkdir there mnt/dir
        trap 'for dir in there mnt; do fusermount3 -uzq $dir || true; done' EXIT
        ../raftfs -id n2 -addr "$other" -join "$address" there
        PYTHONDONTWRITEBYTECODE=1 PYTHONPATH=.. python3 -c '
import inotify, os
with inotify.Watcher("mnt/dir") as watcher:
    os.mkdir("there/dir/made")
    watcher.wait(("create dir", "made"))
    os.rename("there/dir/made", "there/dir/moved")
    watcher.wait(("moved_from dir", "made"), ("moved_to dir", "moved"))
    os.rmdir("there/dir/moved")
    watcher.wait(("delete dir", "moved"))
'
        fusermount3 -u there
        fusermount3 -uz mnt  # it is busy until the last change has been replayed
        flock -w 60 ~/.local/state/raftfs/n1/lock true
    """)
    assert r.returncode == 0, r


# As nobody, with a watch on each directory. Root makes the changes, on another node.
WATCHER = """
import inotify, os, sys
paths = ["mnt/own", "mnt/own/closed", "mnt/foreign"]
with inotify.Watcher(*paths) as watcher:
    for line in sys.stdin:
        watcher.wait(*eval(line))
        print(oct(os.stat("mnt/own/444").st_mode), os.access("mnt/own/444", os.W_OK), flush=True)
"""


@pytest.mark.parametrize("consistency", ["linearizable", "local"])
def test_they_are_told_of_files_that_they_may_not_write(user, top, cluster, consistency):
    cluster.start(1)
    (there,) = cluster.nodes
    there.shell("""set -e; mkdir -p own/closed foreign; touch foreign/644 foreign/600; chmod 600 foreign/600
                   for mode in 444 000 200; do touch own/$mode; chmod $mode own/$mode; done
                   chown -R nobody own""").check_returncode()
    shutil.copyfile(f"{os.path.dirname(__file__)}/../support/inotify.py", f"{top}/inotify.py")
    pathlib.Path(top, "watcher.py").write_text(WATCHER)
    shutil.chown(shutil.copy(there.key_file, f"{top}/key"), "nobody")
    for name in "orders", "answers":
        os.mkfifo(f"{top}/{name}")
        os.chmod(f"{top}/{name}", 0o666)

    def written(name):
        return [("modify", name), ("close_write", name)]

    steps = [(f"echo >> {path}", written(os.path.basename(path)))
             for path in ("own/444", "own/000", "own/200", "foreign/644", "foreign/600")]
    steps += [("chmod 640 foreign/600", [("attrib", "600")]),
              ("chmod 000 own/closed", [("attrib dir", "closed")])]
    for dir in "own/closed", "foreign":
        steps += [(f"umask 222; echo > {dir}/a", [("create", "a"), ("close_write", "a")]),
                  (f"mv {dir}/a {dir}/b", [("moved_from", "a"), ("moved_to", "b")]),
                  (f"rm {dir}/b", [("delete", "b")]),
                  (f"mkdir -m 500 {dir}/c", [("create dir", "c")]),
                  (f"mv {dir}/c own/d", [("moved_from dir", "c"), ("moved_to dir", "d")]),
                  ("rmdir own/d", [("delete dir", "d")])]
    # With O_RDWR a FIFO opens at once, even if the script never does.
    orders = open(os.open(f"{top}/orders", os.O_RDWR), "w")
    answers = open(os.open(f"{top}/answers", os.O_RDWR))
    with answers, concurrent.futures.ThreadPoolExecutor() as pool:
        result = pool.submit(user, f"""
            set -e
            exec <../orders >../answers
            start n2 -key ../key -join {there.address} -o consistency={consistency} </dev/null >/dev/null
            trap 'fusermount3 -uz mnt; flock -w 60 ~/.local/state/raftfs/n2/lock true' EXIT
            until [ -O mnt/own/closed -a -O mnt/own ]; do sleep 0.01; done
            PYTHONDONTWRITEBYTECODE=1 python3 ../watcher.py
        """)
        result.add_done_callback(lambda _: os.write(answers.fileno(), b"ended\n"))
        with orders:
            for script, events in [("true", []), *steps]:
                there.shell(script).check_returncode()
                print(events, file=orders, flush=True)
                assert answers.readline() == "0o100444 False\n", (script, result.result().stderr)
        assert result.result().returncode == 0, result.result()


def test_what_their_dead_node_has_left_is_detached(user):
    r = user("""
        set -e
        ../raftfs -f -id n1 -addr "$address" mnt 2>log &
        until grep -qs serves log; do sleep 0.01; done
        echo value > mnt/key
        kill -9 $!
        wait $! || true
        start n1
        cat mnt/key
        stop ~/.local/state/raftfs/n1
    """)
    assert r.returncode == 0 and r.stdout == "value\n", r


def test_others_are_let_in_only_where_root_allows_it(user):
    r = user("start n1 -o allow_other")
    assert r.returncode == 1 and r.stdout == "", r
    assert "user_allow_other stands in /etc/fuse.conf" in r.stderr.splitlines()[-1], r


def test_a_user_has_a_client_of_their_own(user, top):
    shutil.copy(f"{os.path.dirname(RAFTFS)}/ctl/raftfsctl", top)
    r = user("""
        set -e
        ../raftfs --new-key >key
        start n1 -key key -client-addr "$other"
        until grep -q 'feature_level: [^0]' mnt/.status; do sleep 0.01; done
        ../raftfsctl -m mnt volume create app
        mkdir ro rw
        trap 'for dir in ro rw mnt; do fusermount3 -uzq $dir || true; done' EXIT
        for access in rw ro; do
            ../raftfsctl -m mnt client add $access app $access >$access.key
            ../raftfs -id $access -key $access.key -connect "$other" -o consistency=linearizable $access
        done
        echo value >rw/key
        ../raftfsctl -m ro restart >/dev/null
        cat ro/key
        for access in ro rw; do
            ../raftfsctl -m $access -t 60 wait
            fusermount3 -uz $access
            flock -w 60 ~/.local/state/raftfs/$access/lock true
        done
        fusermount3 -uz mnt
        flock -w 60 ~/.local/state/raftfs/n1/lock true
    """)
    assert r.returncode == 0 and r.stdout == "value\n", r.stderr


@pytest.mark.long
def test_a_users_client_keeps_its_mount_for_another_credential(user, top):
    shutil.copy(f"{os.path.dirname(RAFTFS)}/ctl/raftfsctl", top)
    r = user("""
        set -e
        ../raftfs --new-key >key
        start n1 -key key -client-addr "$other"
        until grep -q 'feature_level: [^0]' mnt/.status; do sleep 0.01; done
        ../raftfsctl -m mnt volume create app
        mkdir ro rw
        trap 'for dir in ro rw mnt; do fusermount3 -uzq $dir || true; done' EXIT
        await() { until grep -q "$2" $1/.status; do sleep 0.05; done; }
        for access in rw ro; do
            ../raftfsctl -m mnt client add $access app $access >$access.key
            ../raftfs -id $access -key $access.key -connect "$other" $access
        done
        exec 3<ro 4<rw
        mv ro.key swapped; mv rw.key ro.key; mv swapped rw.key
        kill -HUP $(sed -n 's/^pid: //p' rw/.status ro/.status)
        await /dev/fd/4 'restarts: 1'
        await /dev/fd/3 'health: read-only: the credential has changed to rw'
        for dir in ro rw; do mkdir $dir/refused 2>&1 | grep -c Read-only; done
        exec 3<&- 4<&-
        for access in ro rw; do
            fusermount3 -uz $access
            flock -w 60 ~/.local/state/raftfs/$access/lock true
        done
        fusermount3 -uz mnt
        flock -w 60 ~/.local/state/raftfs/n1/lock true
    """)
    assert r.returncode == 0 and r.stdout == "1\n1\n", r.stderr


def test_a_user_restores_what_they_may_not_write(user, top):
    shutil.copy(f"{os.path.dirname(RAFTFS)}/ctl/raftfsctl", top)
    r = user("""
        set -e
        start n1
        ctl() { ../raftfsctl -m mnt "$@" >&2; }
        describe() { (cd mnt/$1 && find . -printf '%p %y %m %n %T@\\n' -type f -exec cksum {} ';' | sort); }
        mkdir -p mnt/app/dir
        echo old >mnt/app/dir/file
        ln mnt/app/dir/file mnt/app/link
        chmod -R a-w mnt/app
        describe app >saved
        ctl backup backup.db
        ctl restore now copy --from app
        describe copy | diff saved -

        chmod -R u+w mnt/app
        echo new | tee mnt/app/dir/{file,later}
        chmod -R a-w mnt/app
        ctl restore --yes backup.db app
        describe app | diff saved -

        chmod 0 mnt/app/dir
        ctl restore --yes backup.db app || echo refused
        chmod -R u+rwX mnt/app
        ctl restore --yes backup.db app
        describe app | diff saved -
        fusermount3 -uz mnt
        flock -w 60 ~/.local/state/raftfs/n1/lock true
    """)
    assert r.returncode == 0 and r.stdout == "new\nrefused\n", r
    assert "app/dir: Permission denied; nothing was changed" in r.stderr, r


def test_a_user_s_mount_says_noatime(user):
    r = user("start one -data one && findmnt --noheadings --output VFS-OPTIONS mnt && stop one")
    assert r.returncode == 0 and "noatime" in r.stdout.strip().split(","), r


def test_a_user_restores_attributes_that_need_write_permission(user, top):
    """An ACL may take that permission away: a file's own, or the default one of its directory."""
    shutil.copy(CTL, f"{top}/raftfsctl")
    r = user("""
        set -e
        start n1
        ctl() { ../raftfsctl -m "$HOME/mnt" "$@" >&2; }
        until grep -q 'feature_level: [^0]' mnt/.status; do sleep 0.01; done
        cd mnt
        mkdir -p app/{own,inherited}/dir
        for place in app/own app/inherited; do
            echo small >$place/small
            truncate -s 2M $place/large
            setfattr -n user.note -v old $place/*
        done
        setfacl -m u::rX,u:5:r app/own/*
        setfacl -d -m u::rx app/inherited
        cd ..
        describe() { (cd "$1" && getfattr -d -m - . */ */* && stat -c '%n %a %s %y' . */ */*); }
        ctl restore now /copy --from /app
        diff <(describe mnt/app) <(describe mnt/copy)
        setfacl -m u::rwX,u:6:r mnt/copy/own/*
        setfattr -n user.note -v new mnt/copy/own/*
        ctl restore --yes now /copy --from /app
        diff <(describe mnt/app) <(describe mnt/copy)
        getfattr --only-values -n user.note mnt/copy/own/small
    """)
    assert (r.returncode, r.stdout) == (0, "old"), r
