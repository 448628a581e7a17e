#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""released.py - the programs of earlier releases, built from this repository's history.

An upgrade is tested from the very source that its users run. Each is built once, in
build/released/COMMIT, by the first test that needs it. Run as a program, this builds them ahead:

    released.py                      what CI needs
    released.py --all                also the releases that only tests marked `release` may start
    released.py COMMIT PROGRAM...    only those programs
"""
import fcntl
import functools
import json
import os
import pathlib
import shlex
import shutil
import subprocess
import sys

V0_1_LEVEL_0 = "7478b5e"  # store format 3, log format 2, protocol 5
V0_1_LEVEL_1 = "0730486"  # also called 0.1.0: store format 4, protocol 6
V0_2 = "fa7cf65"  # the first that restarts in place
V0_3 = "c04b373e"  # the first with volumes, clients and history
V0_4 = "9350faf2"  # the first that keeps Consul's prefixes, sessions and locks as files
V0_5 = "dbb0005d"  # the first with a voter limit, standbys and history.db-values
V0_6 = "cffb7522"  # the first with lent votes, remove_after, the keeper and its ledger
V0_7 = "dd372c75"  # the first with lapsed leases, cached volumes and the deposit of a planned stop
V0_8 = "dda267e8"  # the first with buffered volumes, WAL claims and taken files
V0_9 = "96721230"  # the first that records sessions in a buffered volume's spool
# The highest feature level of each, oldest first.
LEVELS = {V0_1_LEVEL_0: 0, V0_1_LEVEL_1: 1, V0_2: 2, V0_3: 3, V0_4: 4, V0_5: 5, V0_6: 6, V0_7: 7, V0_8: 8,
          V0_9: 8}
VERSIONS = {V0_8: "0.8.0", V0_9: "0.9.0"}
PREVIOUS = V0_9  # runs beside this version, and -o max_level leads back to it
TOO_OLD = V0_8  # the newest that is refused. CI builds no earlier one, and only opens its stored data
HTTP_PROGRAM = "http/raftfs-http"
CSI_PROGRAM = "csi/raftfs-csi"
SHORT = "RAFTFS_SHORT_TEST"  # set during a test that is part of the short run
IN_CI = "RAFTFS_CI_TEST"  # set during one that is not marked `release`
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


def configure(top, precompiles):
    """Optimizing would take longer than it saves the tests, and changes no format."""
    setup = ["meson", "setup", "-Dwerror=false", "-Doptimization=0", "-Ddebug=false",
             str(top / "build"), str(top / "source")]
    if not precompiles:
        run(*setup)
        return
    # All targets share the header, so they need the same options, and it must suit the store.
    header = shutil.copy(REPOSITORY / "tests/precompiled.h", top)
    run(*setup, "-Db_staticpic=false", f"-Dc_args=-w -pthread -include {shlex.quote(header)}")
    commands = json.loads((top / "build/compile_commands.json").read_text())
    command = next(c["command"] for c in commands if c["file"].endswith("/store/store.c"))
    words = shlex.split(command.partition(" -MD ")[0])
    at = words.index("-include")
    run(*words[:at], *words[at + 2:], "-x", "c-header", header, "-o", f"{header}.gch")


def released(commit, program="raftfs"):
    """The path of its daemon, or of another of its programs."""
    assert not os.environ.get(SHORT), "the short run has no git history: mark this test `long`"
    assert commit in since(TOO_OLD) or not os.environ.get(IN_CI), (
        f"CI does not build the release {commit}: mark this test `release`")
    return build(commit, program)


@functools.cache
def build(commit, program):
    top = REPOSITORY / "build/released" / commit
    os.makedirs(top, exist_ok=True)
    with open(top / "lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (top / "build/build.ninja").exists():
            extract(commit, top / "source")
            configure(top, precompiles=commit in since(TOO_OLD))
        run("ninja", "-C", str(top / "build"), f"src/{program}")
    return str(top / "build/src" / program)


def main(arguments):
    if len(arguments) > 1:
        wanted = [(arguments[0], program) for program in arguments[1:]]
    elif arguments in ([], ["--all"]):
        commits = list(LEVELS) if arguments else since(TOO_OLD)
        wanted = [(c, "raftfs") for c in commits] + [(PREVIOUS, HTTP_PROGRAM), (PREVIOUS, CSI_PROGRAM)]
    else:
        sys.exit("usage: released.py [--all | COMMIT PROGRAM...]")
    for commit, program in wanted:
        print(build(commit, program))


if __name__ == "__main__":
    main(sys.argv[1:])
