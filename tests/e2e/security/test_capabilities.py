# SPDX-License-Identifier: MIT
"""A caller with capabilities, but not uid 0, may do what it may on a local filesystem.

The same operations run on the mount and in a local directory, each on a fresh copy of one small
tree. Their errors, and the owners and modes that they leave, must be equal.
"""
import ctypes
import errno
import os
import stat
import struct

import pytest

USER, OTHER, UNMAPPED = 65533, 1234, 4321
CAPABILITIES = {"chown": 0, "dac_override": 1, "dac_read_search": 2, "fowner": 3, "fsetid": 4,
                "sys_admin": 21, "mknod": 27}
LIBC = ctypes.CDLL(None, use_errno=True)
PR_SET_KEEPCAPS, CAPABILITY_VERSION_3, CLONE_NEWUSER = 8, 0x20080522, 0x10000000
ACL = struct.pack("<I" + "HHi" * 5, 2, 1, 6, -1, 2, 0, USER, 4, 4, -1, 16, 4, -1, 32, 0, -1)


def write(path, flags, mode=0o644):
    fd = os.open(path, os.O_WRONLY | flags, mode)
    try:
        os.write(fd, b"new")
    finally:
        os.close(fd)


def chown_unlinked():
    fd = os.open("open/file", os.O_RDONLY)
    try:
        os.unlink("open/file")
        os.fchown(fd, USER, -1)
    finally:
        os.close(fd)


OPERATIONS = {
    "chown": lambda: os.chown("file", USER, -1),
    "chgrp": lambda: os.chown("file", -1, USER),
    "give away": lambda: os.chown("own", OTHER, OTHER),
    "chown unlinked": chown_unlinked,
    "chmod": lambda: os.chmod("file", 0o600),
    "chmod u-s": lambda: os.chmod("suid", 0o2777),
    "chmod g+s": lambda: os.chmod("own", 0o2755),
    "utime": lambda: os.utime("file", (1, 1)),
    "touch": lambda: os.utime("file"),
    "truncate": lambda: os.truncate("file", 1),
    "truncate suid": lambda: os.truncate("suid", 1),
    "truncate against acl": lambda: os.truncate("acl", 1),
    "overwrite": lambda: write("file", os.O_TRUNC),
    "create": lambda: write("new", os.O_CREAT),
    "create exclusively": lambda: write("new", os.O_CREAT | os.O_EXCL),
    "create sgid": lambda: os.mknod("sgid/new", stat.S_IFREG | 0o2755),
    "tmpfile": lambda: write(".", os.O_TMPFILE),
    "mkdir": lambda: os.mkdir("new"),
    "symlink": lambda: os.symlink("file", "new"),
    "link": lambda: os.link("own", "new"),
    "device": lambda: os.mknod("open/new", stat.S_IFCHR | 0o600, os.makedev(1, 3)),
    "unlink": lambda: os.unlink("file"),
    "unlink sticky": lambda: os.unlink("sticky/file"),
    "rename": lambda: os.rename("file", "open/new"),
    "rename directory": lambda: os.rename("open/closed", "sticky/new"),
    "read": lambda: os.close(os.open("open/closed/file", os.O_RDONLY)),
    "list": lambda: os.listdir("open/closed"),
    "set acl": lambda: os.setxattr("file", "system.posix_acl_access", ACL),
    "set user attribute": lambda: os.setxattr("file", "user.a", b"1"),
    "set user attribute sticky": lambda: os.setxattr("sticky", "user.a", b"1"),
    "set trusted attribute": lambda: os.setxattr("file", "trusted.b", b"1"),
    "list trusted attributes": lambda: "trusted.a" in os.listxattr("file"),
}
TREE = {".": 0o40755, "open": 0o40777, "open/closed": 0o40700, "sticky": 0o41777, "sgid": 0o42777,
        "file": 0o644, "open/file": 0o644, "open/closed/file": 0o600, "sticky/file": 0o644,
        "suid": 0o6777, "acl": 0o644, "own": 0o644}


def make_tree(top, uid, gid):
    for name, mode in TREE.items():
        path = os.path.normpath(f"{top}/{name}")
        if stat.S_ISDIR(mode):
            os.mkdir(path)
        else:
            os.mknod(path)
        os.chown(path, USER if name == "own" else uid, gid)
        os.chmod(path, stat.S_IMODE(mode))
    os.setxattr(f"{top}/file", "trusted.a", b"1")
    os.setxattr(f"{top}/acl", "system.posix_acl_access", ACL)


def describe_tree(top):
    found = {}
    for folder, folders, files in os.walk(top):
        for path in (f"{folder}/{name}" for name in folders + files):
            s = os.lstat(path)
            found[os.path.relpath(path, top)] = (oct(s.st_mode), s.st_uid, s.st_gid)
    return found


def become_user(capabilities, in_namespace):
    assert LIBC.prctl(PR_SET_KEEPCAPS, 1, 0, 0, 0) == 0
    os.setgroups([])
    os.setresgid(USER, USER, USER)
    os.setresuid(USER, USER, USER)
    bits = sum(1 << CAPABILITIES[name] for name in capabilities)
    header = ctypes.create_string_buffer(struct.pack("Ii", CAPABILITY_VERSION_3, 0))
    assert LIBC.capset(header, struct.pack("6I", bits, bits, 0, 0, 0, 0)) == 0
    if in_namespace:
        assert LIBC.unshare(CLONE_NEWUSER) == 0, os.strerror(ctypes.get_errno())


def attempt(top, operation, capabilities, in_namespace):
    """In a child process. Its namespace, in which it has all capabilities, maps USER and OTHER."""
    ready, go = os.pipe(), os.pipe()
    pid = os.fork()
    if pid == 0:
        status = 255
        try:
            os.chdir(top)
            become_user(capabilities, in_namespace)
            os.write(ready[1], b".")
            os.read(go[0], 1)
            status = 254 if operation() is False else 0
        except OSError as e:
            status = e.errno
        finally:
            os._exit(status)
    os.close(ready[1])
    assert os.read(ready[0], 1), "the child could not change its credentials"
    for name in ("uid_map", "gid_map") if in_namespace else ():
        with open(f"/proc/{pid}/{name}", "w") as f:
            f.write(f"{USER} {USER} 1\n{OTHER} {OTHER} 1\n")
    os.write(go[1], b".")
    for fd in ready[0], *go:
        os.close(fd)
    status = os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])
    assert 0 <= status < 255
    return {0: "ok", 254: "false"}.get(status) or errno.errorcode[status]


def compare(node, local, label, capabilities, uid=OTHER, gid=OTHER, in_namespace=False):
    """The operations that succeed."""
    allowed = set()
    for name, operation in OPERATIONS.items():
        results = []
        for top in f"{local}/{label} {name}", node.path(f"{label} {name}"):
            make_tree(top, uid, gid)
            results.append((attempt(top, operation, capabilities, in_namespace), describe_tree(top)))
        assert results[1] == results[0], f"{label}: {name}"
        if results[0][0] == "ok":
            allowed.add(name)
    return allowed


def allowed_locally(local):
    """The operations that succeed in a local directory without any capability."""
    for name in OPERATIONS:
        make_tree(f"{local}/none {name}", OTHER, OTHER)
    return {name for name, operation in OPERATIONS.items()
            if attempt(f"{local}/none {name}", operation, [], False) == "ok"}


def start(cluster):
    cluster.start(1)
    cluster.nodes[0].wait_level()
    return cluster.nodes[0]


GAINED = {"chown": {"chown", "give away", "chown unlinked"},
          "dac_override": {"create", "overwrite", "unlink", "truncate against acl"},
          "dac_read_search": {"read", "list"},
          "fowner": {"chmod", "utime", "unlink sticky", "set acl"}}


@pytest.mark.long
@pytest.mark.in_cached_volume
@pytest.mark.in_buffered_volume
def test_without_capabilities(cluster, top):
    assert not compare(start(cluster), top, "none", []) & set.union(*GAINED.values())


@pytest.mark.parametrize("name", CAPABILITIES)
@pytest.mark.in_cached_volume
@pytest.mark.in_buffered_volume
def test_each_capability(cluster, top, name):
    """One test each: together they are ten thousand commits in a row, too long on a slow disk."""
    allowed = compare(start(cluster), top, name, [name])
    assert allowed >= GAINED.get(name, set())
    if name == "dac_read_search":
        assert allowed - allowed_locally(top) == GAINED[name]


@pytest.mark.long
@pytest.mark.in_cached_volume
@pytest.mark.in_buffered_volume
def test_in_a_user_namespace_they_reach_mapped_ids_only(cluster, top):
    node = start(cluster)

    def allowed(uid, gid):
        return compare(node, top, f"{uid}:{gid}", ["sys_admin"], uid, gid, in_namespace=True)

    assert {"chown", "chmod", "create"} <= allowed(OTHER, OTHER)
    assert not {"chown", "chmod", "create"} & allowed(UNMAPPED, OTHER)
    assert not {"chown", "create"} & allowed(OTHER, UNMAPPED)
