# SPDX-License-Identifier: MIT
"""raftfsctl sync, and the examples that use it."""
import mmap
import os
import pathlib
import pty
import random
import shutil
import signal
import stat
import subprocess
from concurrent.futures import ThreadPoolExecutor

import pytest

from cluster import PATIENCE_S, free_port, until_done
from commands import CTL, SOURCE, ctl_json, fails
from transactions import commit, revision
from waiting import eventually

MIB = 1024 * 1024
USER = 4242
AS_USER = ("setpriv", f"--reuid={USER}", f"--regid={USER}", "--clear-groups")


@pytest.fixture
def src(top):
    os.chmod(top, 0o755)
    os.mkdir(f"{top}/src")
    return f"{top}/src"


def shell(directory, script):
    subprocess.run(["bash", "-ec", script], cwd=directory, check=True)


def run(*argv, status=0, **options):
    r = subprocess.run(argv, capture_output=True, text=True, errors="replace", timeout=2 * PATIENCE_S,
                       **options)
    assert r.returncode == status, r
    return r


def sync(node, src, *args, dest="app", ctl=(CTL,)):
    return run(*ctl, "-m", node.mount, "sync", src, dest, *args).stdout.splitlines()


def tree(path):
    mode = os.lstat(path).st_mode
    if stat.S_ISDIR(mode):
        return mode, {name: tree(f"{path}/{name}") for name in os.listdir(path)}
    if stat.S_ISLNK(mode):
        return mode, os.readlink(path)
    with open(path, "rb") as f:
        return mode, f.read()


def make_files(src, count, value):
    for i in range(count):
        with open(f"{src}/{i:04}", "w") as f:
            f.write(value)
        os.chmod(f"{src}/{i:04}", 0o640)


def test_only_what_differs_is_changed(one, src):
    shell(src, r"""mkdir -p empty 'a b/c'; chmod 2750 empty; echo 1 > same; echo 1 > edited; echo 1 > mode
        printf '\0\r\n\\' > $'a b/c/x\ncommit\n\xff'; echo 1 > gone; ln -s /etc/passwd link; touch nothing""")
    done = ctl_json(one.mount, "sync", src, "deep/er/app/")
    assert (done["atomic"], done["transactions"], len(done["changes"])) == (True, 1, 11)
    assert done["changes"][0] == {"action": "create", "key": "deep/er/app", "type": "dir"}
    one.shell("mv deep/er/app app; setfattr -n user.note -v kept app/edited")
    assert tree(one.path("app")) == tree(src)
    before = commit(one.mount, "tree app").text.split("\n")[1:]
    assert ctl_json(one.mount, "sync", src, one.path("app"), "--delete") == {
        "index": None, "undo_to": None, "dry_run": False, "atomic": True, "transactions": 0, "remaining": 0,
        "changes": []}
    shell(src, "echo 2 > edited; chmod 4711 mode; rm -r gone 'a b'; ln -sf same link; echo > new; touch same")
    changes = ["update app/edited", "update app/link", "attributes app/mode", "create app/new"]
    assert sync(one, src, "--dry-run") == changes
    assert commit(one.mount, "tree app").text.split("\n")[1:] == before
    kept = [revision(one.path("app/same")), revision(one.path("app/mode")),
            os.stat(one.path("app/edited")).st_ino]
    with open(one.path(".raft/events")) as events:
        assert sync(one, src, "--atomic") == changes
        one.write("end", "")
        seen = iter(lambda: events.readline().split()[-1], "/end")
        assert {path for path in seen if path[0] == "/"} == {"/app/edited", "/app/link", "/app/mode",
                                                             "/app/new"}
    assert kept == [revision(one.path("app/same")), revision(one.path("app/mode")),
                    os.stat(one.path("app/edited")).st_ino]
    assert sync(one, src, "--delete")[1:] == [r"delete app/a\040b/c/", r"delete app/a\040b/",
                                              "delete app/gone"]
    assert tree(one.path("app")) == tree(src) and os.getxattr(one.path("app/edited"), "user.note") == b"kept"


def test_links_and_programs_in_the_destination(one, src):
    shell(src,
          "mkdir dir; echo new > dir/f; echo new > file; echo new > hard; echo new > full; cp /bin/true run")
    one.shell("""mkdir -p app/full outside; echo old > outside/f; touch app/full/f; cp /bin/cat app/run
        ln -s ../outside app/dir; ln -s ../outside/f app/file; ln outside/f app/hard; ln -s outside via
        ln -s ../outside app/extra; chown 7:8 app/run; setfattr -n user.a -v b app/run""")
    before = tree(one.mount)
    for dest, words in [("app", "app/full: a directory that is not empty"), ("via", "not followed"),
                        ("via/d", "not followed"), ("outside/f", "Not a directory")]:
        fails([CTL, "-m", one.mount, "sync", src, dest], 1, words, "nothing was changed")
    assert tree(one.mount) == before
    with subprocess.Popen([one.path("app/run")], stdin=subprocess.PIPE):
        sync(one, src, "--delete")
    assert tree(one.path("app")) == tree(src) and tree(one.path("outside")) == before[1]["outside"]
    assert one.shell("stat -c %u:%g app/run; getfattr --only-values -n user.a app/run").stdout == "7:8\nb"


def test_bad_arguments_change_nothing(one, src, top):
    shell(top, "mkdir -p pipe special/.raft; mkfifo pipe/p; touch src/f")
    one.shell("mkdir -p app/sub; touch app/sub/k")
    before = tree(one.mount)
    for source, dest, status, words in [
        (f"{top}/none", "app", 1, "No such file"), ("", "app", 1, "No such file"),
        (f"{src}/f", "app", 1, "Not a directory"), (f"{top}/pipe", "app", 1, "no file, directory"),
        (src, ".raft/x", 1, "special files"),
        (src, "app/../x", 1, "without .."), (src, "", 2, "DEST is empty"), (src, ".", 2, "not in the mount"),
        (src, f"{top}/pipe", 2, "not in the mount"), (one.path("app/sub"), "app", 2, "inside the other"),
        (one.path("app"), "app/sub/x", 2, "inside the other"), (src, f"{top}/new/dir", 2, "not in the mount"),
        (one.path("app"), f"{top}/export", 2, "use cp -a"),
        (one.path("app"), "/no-such/export", 2, "use cp -a"),
    ]:
        fails([CTL, "-m", one.mount, "sync", "--delete", source, dest], status, words)
    fails([CTL, "-m", one.mount, "sync", "--delete", f"{top}/special", "/"], 1, "special file", "--exclude",
          lines=2)
    fails([CTL, "-m", one.mount, "get", "k", "--atomic"], 2, "only to sync")
    assert tree(one.mount) == before


def test_an_ordinary_user(one, src, top):
    ctl = (*AS_USER, shutil.copy(CTL, top))
    shell(src,
          f"mkdir ro gone; echo 1 | tee ro/f gone/f; chmod 444 ro/f; chmod 555 ro gone; chown -R {USER} .")
    one.shell(f"mkdir app; chown {USER} app; echo root > app/theirs")
    for change in ("echo 1 > theirs", "echo 2 > ro/f; truncate -s 2M ro/big; chmod 444 ro/big; rm -r gone",
                   ":"):
        shell(src, change)
        changes = sync(one, src, "--delete", ctl=ctl)
        assert tree(one.path("app")) == tree(src)
    assert changes == []
    before = tree(one.path("app"))
    for hidden in "touch secret; chmod 600 secret", "rm secret; mkdir -m 700 secret":
        shell(src, f"rm -f theirs; {hidden}")
        fails([*ctl, "-m", one.mount, "sync", src, "app", "--delete"], 1, "secret: Permission denied")
    assert tree(one.path("app")) == before


def test_batches_and_large_files(one, src):
    make_files(src, 600, "v")
    for name, size in ("large", 2 * MIB + 1), ("limit", MIB), ("lines", MIB - 1000):
        with open(f"{src}/{name}", "wb") as f:
            f.write(b"\n" * size if name == "lines" else random.Random(size).randbytes(size))
    os.chmod(f"{src}/large", 0o751)
    fails([CTL, "-m", one.mount, "sync", src, "app", "--atomic"], 1, "does not fit one transaction")
    assert os.listdir(one.mount) == []
    ours, terminal = pty.openpty()
    with open(one.path(".raft/events")) as events, open(ours, "rb", buffering=0) as screen:
        subprocess.run([CTL, "-m", one.mount, "sync", src, "app"], stdout=subprocess.DEVNULL, stderr=terminal,
                       check=True, timeout=PATIENCE_S)
        one.write("end", "")
        seen = list(iter(lambda: events.readline().split()[1::2], ["create", "/end"]))
        os.write(terminal, b"\0")
        shown = b"".join(iter(lambda: screen.read(1), b"\0"))
        os.close(terminal)
    assert b"goes in batches" in shown and b"#-" in shown and b" of 604 changes" in shown
    assert f"] {MIB + 600} of {4 * MIB - 399} bytes".encode() in shown  # within the first large file
    assert [words[0] for words in seen if words[1:] == ["/app/large"]] == ["moved_to"]
    assert tree(one.path("app")) == tree(src) and sync(one, src) == []
    shell(src, "printf x | dd of=large bs=1 seek=2M conv=notrunc status=none")
    one.write("app/.raftfs-staging.1f", "left by a killed run")
    one.shell("mkdir -p app/.raftfs-staging.2f/not-ours")
    assert sync(one, src) == ["delete app/.raftfs-staging.1f", "update app/large"]
    shutil.rmtree(one.path("app/.raftfs-staging.2f"))
    one.shell("ln -f app/0000 app/lines")  # replaced in different batches
    shell(src, "echo > 0000; echo >> limit")
    assert len(sync(one, src)) == 3
    assert tree(one.path("app")) == tree(src)


@pytest.mark.long
def test_a_change_meanwhile_is_kept_and_a_killed_run_can_be_repeated(one, src):
    """Its output holds it up between batches: the pipe takes 64 KiB."""
    os.mkdir(long := f"{src}/{'d' * 250}")
    make_files(long, 800, "1")
    last = f"app/{'d' * 250}/0799"
    for interfere in "kill", "write":
        with subprocess.Popen([CTL, "-m", one.mount, "sync", src, "app"], stdout=subprocess.PIPE,
                              stderr=subprocess.PIPE, bufsize=0) as process:
            process.stdout.read(1)
            if interfere == "kill":
                process.kill()
            else:
                one.write(last, "theirs")
            _, errors = process.communicate(timeout=PATIENCE_S)
        assert process.returncode == (-signal.SIGKILL if interfere == "kill" else 6)
        if interfere == "write":
            assert b"0799: it was changed meanwhile" in errors and one.read(last) == "theirs"
        assert 0 < len(sync(one, src)) < 800
        assert commit(one.mount, "tree app values").text.count(" 0640 ") == 800 and sync(one, src) == []
        make_files(long, 800, "2")


def sync_beside(node, src, interfere, *args):
    """Calls `interfere` before the second batch, which has the names after "d": the first one's
    output does not fit the pipe. Returns the exit status and the error messages."""
    shutil.rmtree(long := f"{src}/{'d' * 250}", ignore_errors=True)
    os.mkdir(long)
    make_files(long, 500, "")
    commit(node.mount, f"rmtree app/{'d' * 250}")
    with subprocess.Popen([CTL, "-m", node.mount, "sync", src, "app", *args], stdout=subprocess.PIPE,
                          stderr=subprocess.PIPE, bufsize=0) as process:
        process.stdout.read(1)
        interfere()
        errors = process.communicate(timeout=PATIENCE_S)[1].decode()
    return process.returncode, errors


@pytest.mark.long
def test_changes_between_batches(one, src, top):
    shell(src, "echo new | tee a y z")
    for change in "chmod 600 app/z", ":":
        one.shell("mkdir -p app; cd app; rm -f a y z; echo old > a; ln a y; ln a z")
        status, errors = sync_beside(one, src, lambda change=change: one.shell(change))
        assert (status, one.read("app/z")) == ((0, "new\n") if change == ":" else (6, "old\n")), errors

    one.shell("rm app/z; mkdir app/z")
    status, errors = sync_beside(one, src, lambda: one.shell("rmdir app/z; echo theirs > app/z"))
    assert (status, one.read("app/z")) == (6, "theirs\n") and "it was changed meanwhile" in errors

    shell(top, "mkdir src/sub other; echo mine > src/sub/f; echo hers > other/f; chmod 600 other/f")
    status, errors = sync_beside(one, src, lambda: shell(src, "rm -r sub; ln -s ../other sub"))
    assert status == 1 and "sub/f: it has changed meanwhile" in errors
    assert not os.path.exists(one.path("app/sub/f"))


@pytest.mark.each_parameter
@pytest.mark.parametrize("through", ["write", "mapping"])
def test_a_source_that_is_overwritten_while_it_is_read_is_not_published(one, src, top, through):
    """strace stops sync at its first read of the file."""
    with open(f"{src}/f", "w+b", buffering=0) as f:
        f.truncate(2 * MIB)
        with mmap.mmap(f.fileno(), 0) as mapping:
            mapping[:] = b"A" * 2 * MIB  # later stores to these dirty pages leave the times as they are
            shell(top, ": > trace")
            process = subprocess.Popen(
                ["strace", "-o", f"{top}/trace", "-P", f"{src}/f",
                 "-e", "inject=read,pread64:signal=STOP:when=1",
                 CTL, "-m", one.mount, "sync", src, "app"], stderr=subprocess.PIPE, text=True,
                start_new_session=True, env={**os.environ, "ASAN_OPTIONS": "detect_leaks=0"})
            try:
                eventually("the first read", lambda: "stopped by" in pathlib.Path(top, "trace").read_text())
                if through == "write":
                    f.write(b"B" * 2 * MIB)
                else:
                    mapping[:] = b"B" * 2 * MIB
            finally:
                os.killpg(process.pid, signal.SIGCONT)
            errors = process.communicate(timeout=PATIENCE_S)[1]
    assert process.returncode == 1 and "f: it has changed meanwhile" in errors
    assert not os.path.exists(one.path("app/f"))


def test_a_reader_never_sees_two_runs(three, src):
    a, b, _ = three.nodes

    def deploy(numbers):
        for i in numbers:
            shell(src, f"mkdir -p d; echo {i} > a; echo {i} > d/b")
            sync(a, src)

    deploy([0])
    with ThreadPoolExecutor(1) as pool:
        deploying = pool.submit(deploy, range(1, 16))
        first = None
        while first != "15" and not (deploying.done() and deploying.result()):
            first, second = run(CTL, "-m", b.mount, "get", "app/a", "app/d/b").stdout.split()
            assert first == second


def test_random_trees(one, src):
    rng = random.Random(35)

    def fill(path, depth):
        for name in rng.sample(["a", "a-", "a.b", "b", "é"], rng.randint(0, 4)):
            kind = rng.choice("ffld" if depth == 0 else "ffldd")
            if kind == "l":
                os.symlink(rng.choice(["a", "..", "/"]), f"{path}/{name}")
                continue
            if kind == "d":
                os.mkdir(f"{path}/{name}")
                fill(f"{path}/{name}", depth - 1) if depth else None
            else:
                with open(f"{path}/{name}", "w") as f:
                    f.write(rng.choice(["", "1", "2"]))
            os.chmod(f"{path}/{name}", rng.choice([0o644, 0o755, 0o2500]))

    for _ in range(25):
        shutil.rmtree(src)
        os.mkdir(src)
        fill(src, 2)
        assert ctl_json(one.mount, "sync", src, "/", "--delete", "--yes")["transactions"] <= 1
        assert tree(one.mount) == tree(src) and sync(one, src, "--delete", dest="/") == []


# ---- Examples ----

def example(name, *args, status=0, **environment):
    return run(f"{SOURCE}/examples/{name}", *args, status=status,
               env={**os.environ, "PATH": f"{os.path.dirname(CTL)}:{os.environ['PATH']}", **environment})


def test_deploying_from_git(one, src):
    shell(src,
          """git init -q; commit() { git add -A; git -c user.name=t -c user.email=t@localhost commit -qm t; }
        echo 'port export-ignore' > .git/info/attributes
        mkdir conf; echo 1 > conf/port; echo 1 > conf/old; commit
        echo 2 > conf/port; chmod +x conf/port; rm conf/old; commit; echo 3 > conf/port""")
    example("deploy-git.sh", one.mount, src, "HEAD~:conf", "my app")
    assert example("deploy-git.sh", one.mount, src, "HEAD:conf", "my app", "--atomic").stdout == (
        "delete my\\040app/old\nupdate my\\040app/port\n")
    r = subprocess.run([f"{SOURCE}/examples/deploy-git.sh", one.mount, src, "typo", "my app"],
                       capture_output=True)
    assert r.returncode and b"typo" in r.stderr
    assert tree(one.path("my app")) == (0o40755, {"port": (0o100755, b"2\n")})


def test_a_pattern_that_is_written_as_a_path_is_refused(one, src):
    dest = one.path("guarded")
    os.makedirs(f"{dest}/sub")
    os.symlink("sub", f"{src}/link")
    for pattern in "guarded/sub", "/guarded/sub", f"{dest}/sub", f"{src}/sub", "./sub":
        r = run(CTL, "-m", one.mount, "sync", src, "guarded", "--delete", "--exclude", pattern, status=2)
        assert "did you mean --exclude /sub?" in r.stderr and os.listdir(dest) == ["sub"]
    os.makedirs(f"{src}/guarded/sub")  # now the pattern has its own meaning
    sync(one, src, "--delete", "--exclude", "guarded/sub", dest="guarded")
    assert sorted(os.listdir(dest)) == ["guarded", "link"] and not os.listdir(f"{dest}/guarded")


@pytest.mark.long
def test_importing_from_etcd(one, top):
    client, peer = (f"http://127.0.0.1:{free_port()}" for _ in range(2))

    def put(key, value):
        if subprocess.run(["etcdctl", f"--endpoints={client}", "put", key], input=value,
                          capture_output=True).returncode:
            raise TimeoutError(110, "etcd does not answer")

    def etcdctl(*words):
        return subprocess.check_output(["etcdctl", f"--endpoints={client}", *words], text=True)

    def run_import(prefix, status):
        return example("import-etcd.py", one.mount, prefix, "config", "--delete", status=status,
                       ETCDCTL_ENDPOINTS=client)

    etcd = subprocess.Popen(["etcd", f"--data-dir={top}/etcd", f"--listen-client-urls={client}",
                             f"--advertise-client-urls={client}", f"--listen-peer-urls={peer}",
                             f"--initial-advertise-peer-urls={peer}", f"--initial-cluster=default={peer}"],
                            stderr=subprocess.DEVNULL)
    try:
        for key, value in ("/app/db/port", b"5432"), ("/app/a b", bytes(range(256))), ("/apple", b"no"):
            until_done(lambda key=key, value=value: put(key, value))
        lease = etcdctl("lease", "grant", "3600").split()[1]
        etcdctl("put", f"--lease={lease}", "/app/leader", "host")
        assert "'/app/leader': left out" in run_import("/app", 0).stderr
        assert tree(one.path("config")) == (
            0o40700, {"a b": (0o100600, bytes(range(256))), "db": (0o40700, {"port": (0o100600, b"5432")})})
        os.mkdir(one.path("config/svc"))
        for name in "leader", "svc/[a]\\*", "svc/stale":
            one.write(f"config/{name}", "live")
        etcdctl("put", f"--lease={lease}", "/app/svc/[a]\\*", "host")
        r = run_import("/app", 0)
        assert r.stdout == "delete config/svc/stale\n" and "config/leader' stays as it is" in r.stderr
        shutil.rmtree(one.path("config/svc"))
        os.unlink(one.path("config/leader"))
        os.chmod(one.path("config"), 0o751)
        os.chmod(one.path("config/a b"), 0o644)
        etcdctl("put", "/app/a b", "new")
        run_import("/app", 0)
        imported = (0o40751, {"a b": (0o100644, b"new"), "db": (0o40700, {"port": (0o100600, b"5432")})})
        assert tree(one.path("config")) == imported and run_import("/app/", 0).stdout == ""
        subprocess.run(["setfacl", "-m", "d:g:65534:rx,d:o:rx", one.path("config/db")], check=True)
        assert "no key below" in run_import("/typo", 1).stderr
        for key in "/app/db", "/app/db/":
            until_done(lambda key=key: put(key, key.encode()))
        run_import("/app", 0)
        imported[1]["db"][1].update({".#value": (0o100640, b"/app/db"), ".#folder": (0o100640, b"/app/db/")})
        assert tree(one.path("config")) == imported
        for key in "/app/db/.#value", "/app/../x":
            until_done(lambda key=key: put(key, b"v"))
        errors = run_import("/app", 1).stderr
        assert "'/app/db/.#value': its name is reserved" in errors and "'/app/../x': it is no path" in errors
        assert tree(one.path("config")) == imported
    finally:
        etcd.kill()
        etcd.wait()
