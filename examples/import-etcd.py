#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""import-etcd.py MOUNT PREFIX DEST [OPTION...] - copies etcd's keys below PREFIX into DEST in MOUNT.

    ETCDCTL_ENDPOINTS=10.0.0.9:2379 import-etcd.py /mnt/raft /config/ config --delete

The key /config/db/port becomes the file config/db/port. All keys are of one revision of etcd. OPTIONs
go to `raftfsctl sync`, so a second run changes only what differs. If a key cannot be a file, it is
named and nothing is changed. A key with a lease is named and left out, since its copy would never expire.
If DEST has a file for such a key, it is named too, and not even --delete touches it.

New files and directories are private, and existing ones keep their modes. To let a group read the keys,
give DEST a default ACL first:

    setfacl -m g:app:rx,d:g:app:rx /mnt/raft/config

As in raftfs-http's Consul API, the key db beside db/port becomes db/.#value, and a value of the key
db/ becomes db/.#folder.
"""
import base64
import json
import os
import pathlib
import re
import subprocess
import sys
import tempfile


def read_keys(prefix: str) -> tuple[dict[bytes, bytes], list[bytes]]:
    """Values by their keys, and the keys that have a lease. All are without the prefix."""
    got = subprocess.run(["etcdctl", "get", "--prefix", "-w", "json", "--", prefix],
                         env={**os.environ, "ETCDCTL_API": "3"}, stdout=subprocess.PIPE)
    if got.returncode:
        sys.exit("import-etcd.py: etcdctl has failed; nothing was changed")
    keys, leased = {}, []
    for pair in json.loads(got.stdout).get("kvs", []):
        key = base64.b64decode(pair["key"]).removeprefix(os.fsencode(prefix))
        if pair.get("lease"):
            leased.append(key)
        else:
            keys[key] = base64.b64decode(pair.get("value", ""))
    return keys, leased


def files_of(key: bytes) -> list[str]:
    """The paths below DEST at which its value can be."""
    path = os.fsdecode(key)
    if "\0" in path:
        return []
    return [path, f"{path}/.#value"] if os.path.basename(path) else [f"{path}.#folder"]


def exclusions(file: str) -> list[str]:
    """Options of sync that protect the file, but not a directory of that name."""
    pattern = re.sub(r"[*?[\\]", r"\\\g<0>", file) if re.search(r"[*?[]", file) else file
    return [f"--exclude=+ /{pattern}/", f"--exclude=/{pattern}"]


def report_leased(name: str, files: list[str]) -> None:
    print(f"import-etcd.py: {name!r}: left out, since it has a lease", file=sys.stderr)
    for file in filter(os.path.isfile, files):
        print(f"import-etcd.py: {file!r} stays as it is; delete it if it is from an earlier import",
              file=sys.stderr)


def write_key(top: bytes, key: bytes, value: bytes) -> str | None:
    """Returns why it cannot be a file. An empty value whose key ends with a slash is a directory."""
    *directories, name = key.split(b"/")
    if {b"", b".", b".."} & {*directories} or name in (b".", b"..") or b"\0" in key:
        return "it is no path"
    if {b".#value", b".#folder", b".#sessions"} & {*directories, name}:
        return "its name is reserved"
    path = os.path.join(top, key)
    try:
        os.makedirs(os.path.join(top, *directories), exist_ok=True)
        if os.path.isdir(path):
            path = os.path.join(path, b".#value" if name else b".#folder")
        if name or value:
            with open(path, "xb") as f:
                f.write(value)
    except OSError as e:
        return e.strerror
    return None


def main(mount: str, prefix: str, dest: str, *options: str) -> int:
    prefix += "/" if prefix and not prefix.endswith("/") else ""  # /app must not match /apple
    keys, leased = read_keys(prefix)
    is_key = not pathlib.Path(dest).resolve().is_relative_to(os.path.realpath(mount))
    directory = f"{mount}/{dest.lstrip('/')}" if is_key else dest
    for key in leased:
        report_leased(prefix + os.fsdecode(key), [f"{directory}/{file}" for file in files_of(key)])
    excludes = [option for key in leased for file in files_of(key) for option in exclusions(file)]
    if not keys:
        sys.exit(f"import-etcd.py: etcd has no key below {prefix!r} to import; nothing was changed")
    os.umask(0o007)  # the most that a default ACL in DEST can grant; without one, sync's umask decides
    with tempfile.TemporaryDirectory() as private:
        top = os.fsencode(f"{private}/tree")
        # In reverse order, a key comes after those below it.
        refused = [f"import-etcd.py: {prefix + os.fsdecode(key)!r}: {why}"
                   for key in sorted(keys, reverse=True) if (why := write_key(top, key, keys[key]))]
        if refused:
            sys.exit("\n".join([*refused, "import-etcd.py: nothing was changed"]))
        return subprocess.run(["raftfsctl", "-m", mount, "sync", "--no-perms", *options, *excludes,
                               "--", top, dest], umask=0o077).returncode


if __name__ == "__main__":
    if len(sys.argv) < 4:
        sys.exit("usage: import-etcd.py MOUNT PREFIX DEST [OPTION...]")
    try:
        sys.exit(main(*sys.argv[1:]))
    except FileNotFoundError as e:
        sys.exit(f"import-etcd.py: {e.filename} is not installed")
