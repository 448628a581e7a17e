# SPDX-License-Identifier: MIT
"""Properties of diff, undo and sync on random trees: with renamed directories, appends from two nodes,
large files, Consul's keys, and volumes."""
import errno
import json
import os
import pathlib
import random
import re
import shutil
import stat
import subprocess

import pytest

from cluster import PATIENCE_S
from commands import CTL, ctl
from histories import change, describe, index

LARGE = 1024 * 1024 + 1
NAMES = ["a", "a", "b", ".#value"]
USER = 4242
AS_USER = ["setpriv", f"--reuid={USER}", f"--regid={USER}", "--clear-groups"]
WARNING = "only root on a member can tell"
SEEDS = [0, 1, *(pytest.param(seed, marks=pytest.mark.release) for seed in range(2, 30))]


def flatten(tree, path):
    """By path, with no content for a directory."""
    if tree is None or not stat.S_ISDIR(tree[0]):
        return {path: tree} if tree else {}
    paths = {path: tree[:-1]}
    for name, below in tree[-1].items():
        paths |= flatten(below, f"{path}/{name}")
    return paths


def differing(old, new):
    return {path for path in old | new if old.get(path) != new.get(path)}


def is_large(version):
    return stat.S_ISREG(version[0]) and len(version[-1]) >= LARGE


def create_top(node, name, is_volume):
    if is_volume:
        ctl(node, "volume", "create", f"/{name}")
    else:
        os.mkdir(node.path(name))
    return f"/{name}"


@pytest.mark.long
@pytest.mark.parametrize("seed", SEEDS)
def test_diff_shows_what_undo_then_does(pair, seed):
    rng = random.Random(seed)
    top = create_top(pair[0], f"shown{seed}", seed % 2)
    trees, restored = {}, 0

    def look():
        return flatten(describe(pair[0].mount + top), top)

    for _ in range(8):
        for _ in range(15):
            node = rng.choice(pair)
            if change(rng, node, top[1:], True, NAMES, [LARGE] * (seed % 4 > 0)):
                trees[index(node)] = look()
        if not trees:
            continue
        now, then, node = look(), rng.choice(list(trees)[-10:]), rng.choice(pair)
        shown = ctl(node, "-o", "json", "diff", top, "--to", then, status=None)
        text = ctl(node, "diff", top, "--to", then, status=shown.returncode).stdout
        done = ctl(node, "-o", "json", "undo", top, "--to", then, "--delete", "--yes",
                   status=shown.returncode)
        if done.returncode:
            lacking = re.findall(r"undo (/\S+): (.*)", done.stderr)
            assert lacking and look() == now and "nothing was changed" in done.stderr, done
            for path, why in lacking:
                assert f"diff {path}: {why}" in shown.stderr
            continue
        restored += 1
        changed = differing(now, trees[then])
        assert look() == trees[then], (then, done)
        assert {f"/{c['key']}" for c in json.loads(done.stdout)["changes"]} == changed
        assert changed <= {c["path"] for c in json.loads(shown.stdout)}
        named = re.findall(rf"^(?:--- |\+\+\+ )?({top}[^\t:\n]*)[\t:]", text, re.M)
        assert set(named) == changed, text
    assert restored


def fill(rng, path, depth=2):
    os.mkdir(path)
    for name in rng.sample(["a", "b", "c", ".#value", ".#folder"], rng.randint(1, 4)):
        kind = rng.choice("fffldd" if depth else "ffl")
        if kind == "l":
            os.symlink(rng.choice("ab"), f"{path}/{name}")
        elif kind == "d":
            fill(rng, f"{path}/{name}", depth - 1)
        else:
            with open(f"{path}/{name}", "wb") as f:
                f.write(rng.choice([b"1", b"2"]) * rng.choice([0, 1, 1, 2000, 600000, 600000, LARGE]))
            os.chmod(f"{path}/{name}", rng.choice([0o644, 0o644, 0o755, 0o444]))


def new_source(rng, top):
    shutil.rmtree(f"{top}/src", ignore_errors=True)
    fill(rng, f"{top}/src")
    return f"{top}/src"


@pytest.mark.long
@pytest.mark.parametrize("seed", SEEDS)
def test_a_command_that_is_printed_works(pair, top, seed):
    """All comes back; if a large file cannot, sync has said so and prints no command."""
    a, b = pair
    rng = random.Random(seed)
    dest = create_top(a, f"printed{seed}", seed % 2) + rng.choice(["", "", "/new/app"])
    followed = 0
    while followed < 3:
        before = flatten(describe(a.mount + dest), dest)
        said = ctl(a, "sync", new_source(rng, top), dest, "--delete").stderr
        after = flatten(describe(a.mount + dest), dest)
        printed = re.search(r"to take it back.*?: raftfsctl (.*)", said)
        assert bool(printed) == ("in batches" in said and "for good" not in said), said
        lost = {path for path in differing(before, after) if path in before and is_large(before[path])
                and before[path][-1] != after.get(path, [None])[-1]}
        assert all(re.search(f"warning: .* {re.escape(path)} .*for good", said) for path in lost), said
        if not printed:
            continue
        last = ctl(b, "undo", dest, "--last", "--dry-run", "--skip-missing", "-o", "json")
        partly = {f"/{c['key']}" for c in json.loads(last.stdout)["changes"]}
        assert partly >= differing(before, after) or "--to" in last.stderr, (said, last)
        ctl(a, *printed[1].split(), "--yes")
        assert flatten(describe(a.mount + dest), dest) == before, said
        followed += 1
        ctl(a, "sync", f"{top}/src", dest, "--delete")


def create_users_volume(node, top, name):
    """Returns it, and a raftfsctl that the user may run."""
    volume = create_top(node, name, True)
    os.chown(node.mount + volume, USER, USER)
    os.chmod(top, 0o755)
    return volume, shutil.copy(CTL, top)


def check_sync(node, volume, program, src, dest, *options):
    """It completes, changes nothing, or has warned and says how far it got. Returns the real run."""
    before = flatten(describe(node.mount + volume), volume)
    dry, real = (subprocess.run([*program, "-m", node.mount, "sync", src, dest, *options, *more],
                                capture_output=True, text=True, timeout=2 * PATIENCE_S)
                 for more in (["--dry-run"], []))
    changed = differing(before, flatten(describe(node.mount + volume), volume))
    assert (WARNING in dry.stderr) == (WARNING in real.stderr), (dry, real)
    if real.returncode == 0:
        found = flatten(describe(node.mount + dest), "")
        for path, version in flatten(describe(src), "").items():
            assert ".#sessions" in path or found[path][-1] == version[-1], (path, real)
        assert (dry.returncode, dry.stdout) == (0, real.stdout)
    elif WARNING in real.stderr:
        assert program[:-1] == AS_USER and os.strerror(errno.EDQUOT) in real.stderr, real
        assert dry.returncode == 0 and dry.stdout.startswith(real.stdout), (dry, real)
        made, planned = real.stdout.splitlines(), dry.stdout.splitlines()
        assert changed == {"/" + line.split(" ", 1)[1].rstrip("/") for line in made}, real
        said = f"{len(made)} of {len(planned)} changes were made" if made else "nothing was changed"
        assert said in real.stderr, real
    else:
        assert not changed and "nothing was changed" in real.stderr, real
        assert dry.returncode == real.returncode, (dry, real)
    return real


@pytest.mark.long
@pytest.mark.parametrize("seed", SEEDS)
def test_sync_completes_or_changes_nothing(pair, top, seed):
    """Against quotas, other users' files, directories in the way and a volume's rule for links."""
    a, _ = pair
    rng = random.Random(seed)
    volume, program = create_users_volume(a, top, f"whole{seed}")
    outcomes = []
    while len(outcomes) < 8 or len(set(outcomes)) < 2:
        src, dest = new_source(rng, top), volume + rng.choice(["", "", "", "/a", "/b/c"])
        if rng.random() < 0.3:
            os.symlink(rng.choice(["/etc", "..", "../..", "a/../.."]), f"{src}/z")
        if rng.random() < 0.2:
            os.makedirs(f"{src}/y/.#sessions")
        ctl(a, "volume", "set", volume, "--quota", rng.choice(["1M", "2M", "4M", "64M", "64M"]),
            "--files", rng.choice([6, 12, 1000, 1000]))
        user = rng.choice([[], AS_USER])
        options = rng.choice([[], ["--delete"], ["--delete"], ["--delete", "--no-perms"]])
        real = check_sync(a, volume, [*user, program], src, dest, *options)
        outcomes.append(real.returncode == 0)


@pytest.mark.long
def test_a_sync_that_has_warned_says_how_far_it_got(pair, top):
    """Few seeds come within the margin by which a user's view of the quota may be wrong."""
    a, _ = pair
    volume, program = create_users_volume(a, top, "warned")
    os.mkdir(src := f"{top}/src")
    for name in "abc":
        pathlib.Path(src, name).write_bytes(b"1" * 600000)
    ctl(a, "volume", "set", volume, "--quota", 3 * 600000 - 100)
    for said in "changes were made", "nothing was changed":
        real = check_sync(a, volume, [*AS_USER, program], src, volume)
        assert WARNING in real.stderr and said in real.stderr, real
    ctl(a, "volume", "set", volume, "--quota", "2M")
    assert check_sync(a, volume, [*AS_USER, program], src, volume).returncode == 0
