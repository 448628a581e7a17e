# SPDX-License-Identifier: MIT
"""commands.py - the project's programs and files, running commands, and checks of what must fail."""
import json
import os
import subprocess
from errno import errorcode

from cluster import PATIENCE_S, RAFTFS

SOURCE = os.path.abspath(f"{os.path.dirname(__file__)}/../../..")
CTL = os.path.abspath(f"{os.path.dirname(RAFTFS)}/ctl/raftfsctl")


def ctl(where, *args, status=0, **options):
    """
    Runs raftfsctl with -m for `where`, a node or a directory, or without -m if that is None. It must
    exit with `status`, unless that is None. The options, such as text=False, are subprocess.run()'s.
    """
    mount = [] if where is None else ["-m", getattr(where, "mount", where)]
    words = [arg if isinstance(arg, bytes) else str(arg) for arg in args]
    defaults = {"text": True, "timeout": 2 * PATIENCE_S}
    if "input" not in options:
        defaults["stdin"] = subprocess.DEVNULL
    if options.get("text", True) and "json" not in words:
        defaults["errors"] = "surrogateescape"  # names and values are bytes, but JSON is UTF-8
    r = subprocess.run([CTL, *mount, *words], capture_output=True, **defaults | options)
    assert status in (None, r.returncode), r
    return r


def ctl_ok(where, *args, **options):
    """What it prints. It must succeed, and write nothing to standard error."""
    r = ctl(where, *args, timeout=PATIENCE_S, **options)
    assert not r.stderr, r
    return r.stdout


def ctl_json(where, *args, statuses=(0,), **options):
    """What it prints with -o json, which must be one line."""
    r = ctl(where, "-o", "json", *args, status=None, **options)
    assert r.returncode in statuses and r.stdout.count("\n") == 1, r
    return json.loads(r.stdout)


def as_user(uid, *argv, groups=(), **options):
    """Runs a program with `uid` as its user and group, and `groups` as its supplementary groups."""
    return subprocess.run(argv, user=uid, group=uid, extra_groups=groups, capture_output=True, text=True,
                          timeout=PATIENCE_S, **options)


def fails(argv, status, *words, lines=1):
    r = subprocess.run(argv, capture_output=True, text=True, timeout=PATIENCE_S)
    assert r.returncode == status, (argv, r)
    for word in words:
        assert word in r.stderr, r.stderr
    # With -f the log goes there, too: a lone node may have been elected meanwhile.
    said = [line for line in r.stderr.splitlines() if " is the leader in term " not in line]
    assert len(said) == lines, r.stderr
    return r.stderr


def errno_of(call, *args):
    """The call must fail."""
    try:
        call(*args)
    except OSError as e:
        return e.errno
    raise AssertionError(f"{call}{args!s:.200} does not fail")


def fails_with(number, call, *args):
    seen = errno_of(call, *args)
    assert seen == number, f"{call}{args!s:.200} fails with {errorcode.get(seen)}, not {errorcode[number]}"
