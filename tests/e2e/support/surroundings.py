# SPDX-License-Identifier: MIT
"""surroundings.py - gives the tests the same umask, environment and kind of paths on every machine.

cluster.py calls settle(), so this holds for every program that starts nodes, and for its children.
A test of another umask, locale or time zone sets it for the process concerned.

Python fixes the encoding of file names when it starts. In a locale such as ISO 8859-9, tests with
other characters in names therefore need pytest's --numprocesses, or PYTHONUTF8=1.
"""
import atexit
import locale
import os
import pathlib
import re
import secrets
import shutil
import stat
import sys
import tempfile
import time

SETTLED = "RAFTFS_SETTLED"
KEY_FILE = "RAFTFS_TEST_KEY"  # names the cluster key of this run
# The settings of the tests, and what it takes to build an earlier release from a user's clone.
KEPT = re.compile(r"RAFTFS(?!_QUICKSTART|_UNIT).*|BENCH|PYTEST_.*|[A-Z]+SAN_.*|TMPDIR"
                  r"|CC|CCACHE_.*|PKG_CONFIG_PATH|LD_LIBRARY_PATH|SUDO_UID")
SYSTEM_PATH = "/usr/sbin:/usr/bin:/sbin:/bin:/usr/local/sbin:/usr/local/bin"
PROGRAMS = "ctl/raftfsctl", "http/raftfs-http", "csi/raftfs-csi"  # beside the daemon
TMPDIR_BYTES = 32  # the path of a socket has 108
KERNEL = tuple(map(int, re.findall(r"\d+", os.uname().release)[:2]))


def is_plain(path):
    """Whether a shell or LD_PRELOAD takes it unquoted, and every user can execute or enter it."""
    real = pathlib.Path(path).resolve()
    return bool(re.fullmatch(r"[\w/.-]+", f"{path}{real}", re.ASCII)) and real.exists() and all(
        part.stat().st_mode & stat.S_IXOTH for part in (real, *real.parents))


def reset_environment():
    path = os.environ.get("PATH")
    if compiler := shutil.which(os.environ.get("CC", "cc")):  # the system's may be too old
        os.environ["CC"] = compiler
    for name in [name for name in os.environ if not KEPT.fullmatch(name)]:
        del os.environ[name]
    os.environ.update(PATH=f"{SYSTEM_PATH}:{path}" if path else SYSTEM_PATH, LANG="C.UTF-8", TZ="UTC0")
    locale.setlocale(locale.LC_CTYPE, "")
    time.tzset()


def check_tmpdir():
    if given := os.environ.pop("TMPDIR", ""):
        real = os.path.realpath(given)
        if is_plain(real) and len(real) <= TMPDIR_BYTES:
            os.environ["TMPDIR"] = real
        else:
            print(f"TMPDIR={given} is ignored: it must be open to all users, have no spaces or the like, "
                  f"and have at most {TMPDIR_BYTES} characters", file=sys.stderr)
    tempfile.tempdir = None


def make_directory():
    """It lasts as long as this process, whatever its forks do."""
    path, owner = tempfile.mkdtemp(prefix="raftfs-run-"), os.getpid()
    os.chmod(path, 0o755)
    atexit.register(lambda: os.getpid() == owner and shutil.rmtree(path))
    return path


def plain_daemon(daemon, copy):
    """The daemon, or if its path is not plain, the one in a copy of its build directory."""
    daemon = os.path.abspath(daemon)
    if not os.access(daemon, os.X_OK) or is_plain(daemon):
        return daemon
    folder, name = os.path.split(daemon)
    for program in name, *PROGRAMS:
        if os.path.exists(f"{folder}/{program}"):  # a build may lack some
            os.makedirs(os.path.dirname(f"{copy}/src/{program}"), exist_ok=True)
            os.chmod(shutil.copyfile(f"{folder}/{program}", f"{copy}/src/{program}"), 0o755)
    os.symlink(f"{folder}/../tests", f"{copy}/tests")  # only root uses these
    return f"{copy}/src/{name}"


def make_key_file(path):
    with open(path, "x", opener=lambda name, flags: os.open(name, flags, 0o600)) as f:
        print(secrets.token_hex(32), file=f)
    return path


def settle():
    """A child keeps what its parent has given it."""
    if SETTLED in os.environ:
        return
    os.umask(0o022)
    reset_environment()
    check_tmpdir()
    directory = make_directory()
    os.mkdir(f"{directory}/home")
    os.environ.update({"HOME": f"{directory}/home", SETTLED: "1"})
    os.environ[KEY_FILE] = make_key_file(f"{directory}/cluster.key")
    os.environ.setdefault("RAFTFS", "build/none/src/raftfs")
    for name in "RAFTFS", "RAFTFS_PLAIN":
        if name in os.environ:
            os.environ[name] = plain_daemon(os.environ[name], f"{directory}/{name.lower()}")
