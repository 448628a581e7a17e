#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""released.py - the programs of earlier releases, built from this repository's history.

An upgrade is tested from the very source that its users run. Each is built once, in
build/released/COMMIT, by the first test that needs it. Run as a program, this builds them all, or
with the arguments COMMIT PROGRAM... only those.
"""
import fcntl
import functools
import os
import pathlib
import subprocess
import sys

FIRST = "7478b5e"  # store format 3, log format 2, protocol 5
SECOND = "0730486"  # store format 4, protocol 6
THIRD = "fa7cf65"  # version 0.2.0, the first that restarts in place
FOURTH = "c04b373e"  # version 0.3.0, the first with volumes, clients and history
FIFTH = "9350faf2"  # version 0.4.0, the first that keeps Consul's prefixes, sessions and locks as files
SIXTH = "dbb0005d"  # version 0.5.0, the first with a voter limit, standbys and history.db-values
SEVENTH = "cffb7522"  # version 0.6.0, the first with lent votes, remove_after, the keeper and its ledger
# The highest feature level of each, oldest first. The newest may have this version's level.
LEVELS = {FIRST: 0, SECOND: 1, THIRD: 2, FOURTH: 3, FIFTH: 4, SIXTH: 5, SEVENTH: 6}
# Of those that restart in place.
VERSIONS = {THIRD: "0.2.0", FOURTH: "0.3.0", FIFTH: "0.4.0", SIXTH: "0.5.0", SEVENTH: "0.6.0"}
# For tests that CI does not repeat with each release. At least one has a lower level than this version.
RECENT = list(LEVELS)[-2:]
PREVIOUS = SEVENTH  # the newest with a lower level than this version: -o max_level leads back to it
HTTP_PROGRAM = "http/raftfs-http"
SHORT = "RAFTFS_SHORT_TEST"  # set during a test that is part of the short run
REPOSITORY = pathlib.Path(__file__).resolve().parents[3]


def since(commit):
    """That release and the later ones."""
    releases = list(LEVELS)
    return releases[releases.index(commit):]


def run(*argv, **options):
    done = subprocess.run(argv, cwd=REPOSITORY, capture_output=True, **options)
    assert done.returncode == 0, f"{argv}: {(done.stdout + done.stderr)[-2000:].decode(errors='replace')}"
    return done.stdout


def extract(commit, source):
    found = subprocess.run(["git", "rev-parse", "--verify", "--quiet", f"{commit}^{{commit}}"],
                           cwd=REPOSITORY, capture_output=True)
    assert found.returncode == 0, (
        f"the release {commit} is not in the git history of {REPOSITORY}: fetch all of it "
        f"(git fetch --unshallow). {found.stderr.decode()}")
    os.makedirs(source, exist_ok=True)
    run("tar", "-x", "-C", str(source), input=run("git", "archive", commit))


def released(commit, program="raftfs"):
    """The path of its daemon, or of another of its programs."""
    assert not os.environ.get(SHORT), "the short run has no git history: mark this test `long`"
    return build(commit, program)


@functools.cache
def build(commit, program):
    top = REPOSITORY / "build/released" / commit
    os.makedirs(top, exist_ok=True)
    with open(top / "lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (top / "build/build.ninja").exists():
            extract(commit, top / "source")
            # Optimizing would take longer than it saves the tests, and changes no format.
            run("meson", "setup", "-Dwerror=false", "-Doptimization=0", "-Ddebug=false",
                str(top / "build"), str(top / "source"))
        run("ninja", "-C", str(top / "build"), f"src/{program}")
    return str(top / "build/src" / program)


if __name__ == "__main__" and sys.argv[1:]:
    for name in sys.argv[2:]:
        print(released(sys.argv[1], name))
elif __name__ == "__main__":
    for release in LEVELS:
        print(released(release))
    for release in since(FIFTH):
        print(released(release, HTTP_PROGRAM))
