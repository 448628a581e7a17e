# SPDX-License-Identifier: MIT
"""random_trees.py - makes and changes trees with every kind of file and lasting attribute. As root."""
import os
import shutil
import stat
import struct
import subprocess

MIB = 1024 * 1024
NAMES = [b"a", b"b", b"c", b"d", b"a.b", b"x y", b"-", b"new\nline\\", b"\xff\xfe", b"n" * 255]
SIZES = [0, 1, 100, 100, 100, 512, 513, 5000, 70000]
NET_RAW = struct.pack("<5I", 0x02000001, 1 << 13, 0, 0, 0)  # as security.capability


def paths(top):
    """All below it, sorted. Names are bytes."""
    return sorted(os.path.join(folder, name) for folder, dirs, files in os.walk(os.fsencode(top))
                  for name in dirs + files)


def is_directory(path):
    return stat.S_ISDIR(os.lstat(path).st_mode)


def remove(path):
    if os.path.lexists(path):
        (shutil.rmtree if is_directory(path) else os.unlink)(path)


def acl(rng):
    entries = (1, -1), (2, rng.randrange(1000, 1003)), (4, -1), (16, -1), (32, -1)
    return struct.pack("<I", 2) + b"".join(struct.pack("<HHi", tag, rng.randrange(8), who)
                                           for tag, who in entries)


def set_attribute(rng, path):
    mode = os.lstat(path).st_mode
    names = os.listxattr(path, follow_symlinks=False)

    def set_xattr(name, value):
        os.setxattr(path, name, value, follow_symlinks=False)

    choices = [lambda: os.lchown(path, rng.randrange(3), rng.randrange(3)),
               lambda: os.utime(path, ns=(0, rng.randrange(-10**17, 2 * 10**18)), follow_symlinks=False),
               lambda: set_xattr(rng.choice(["trusted.t", "security.s"]), rng.randbytes(rng.randrange(3)))]
    if names:
        choices.append(lambda: os.removexattr(path, rng.choice(sorted(names)), follow_symlinks=False))
    if not stat.S_ISLNK(mode):
        choices += [lambda: os.chmod(path, rng.randrange(0o10000)),
                    lambda: set_xattr("system.posix_acl_access", acl(rng))]
    if stat.S_ISREG(mode) or stat.S_ISDIR(mode):
        choices += [lambda: set_xattr(rng.choice(["user.a", "user.b c"]),
                                      rng.randbytes(rng.choice(SIZES[:-1]))),
                    lambda: set_xattr("user.raftfs.ttl", b"%dh" % rng.randrange(100, 103))]
    if stat.S_ISREG(mode):
        choices.append(lambda: set_xattr("security.capability", NET_RAW))
    if stat.S_ISDIR(mode):
        choices.append(lambda: set_xattr("system.posix_acl_default", acl(rng)))
    rng.choice(choices)()


def write(rng, path):
    with open(path, "wb") as f:
        if rng.random() < 0.1:  # too large for a transaction, and with holes
            f.truncate(rng.randrange(MIB, 3 * MIB))
            f.seek(rng.randrange(2 * MIB))
        f.write(rng.choice([b"x", b"\n"]) * rng.choice(SIZES) if rng.random() < 0.5
                else rng.randbytes(rng.choice(SIZES)))


def create(rng, path, others):
    """`others` are paths that it may link to."""
    leaves = [other for other in others if os.path.lexists(other) and not is_directory(other)]
    kind = rng.choice(["file"] * 4 + ["dir"] * 3 + ["link"] * 3 + ["symlink", "special"])
    if kind == "dir":
        os.mkdir(path)
    elif kind == "link" and leaves:
        os.link(rng.choice(leaves), path, follow_symlinks=False)
    elif kind == "symlink":
        os.symlink(rng.choice([b"a", b"..", *others[:3]]), path)
    elif kind == "special":
        os.mknod(path, rng.choice([stat.S_IFIFO, stat.S_IFSOCK, stat.S_IFCHR, stat.S_IFBLK]) | 0o600,
                 os.makedev(240, rng.choice([1, 300])))
    else:
        write(rng, path)


def change(rng, top, steps, outside=()):
    """Links may also lead to the paths `outside`."""
    top = os.fsencode(top)
    for _ in range(steps):
        known = paths(top)
        old = rng.choice(known) if known else top
        dirs = [top, *filter(is_directory, known)]
        new = os.path.join(rng.choice(dirs), rng.choice(NAMES))
        draw = rng.random()
        if draw < 0.5 or not known:
            path = new if draw < 0.42 or not known else old
            remove(path)
            create(rng, path, [*outside, *known])
            for _ in range(rng.randrange(3)):
                set_attribute(rng, path)
        elif draw < 0.75:
            set_attribute(rng, rng.choice([top, *known]))
        elif draw < 0.87 and stat.S_ISREG((before := os.lstat(old)).st_mode):
            with open(old, "r+b") as f:  # neither its size nor its time need tell
                f.seek(rng.randrange(before.st_size or 1))
                f.write(b"!")
            os.utime(old, ns=(0, before.st_mtime_ns))
        elif draw < 0.94 and not os.path.lexists(new) and not new.startswith(old + b"/"):
            os.rename(old, new)
        elif not is_directory(old):
            remove(old)


def describe(top):
    """What a restore covers, by relative path. A file's first name stands for its inode."""
    top, found, first_names = os.fsencode(top), {}, {}
    for path in top, *paths(top):
        s, name, content = os.lstat(path), os.path.relpath(path, top), None
        if stat.S_ISREG(s.st_mode):
            with open(path, "rb") as f:
                content = hash(f.read())
        elif stat.S_ISLNK(s.st_mode):
            content = os.readlink(path)
        xattrs = {key: os.getxattr(path, key, follow_symlinks=False)
                  for key in os.listxattr(path, follow_symlinks=False)}
        found[name] = (oct(s.st_mode), s.st_uid, s.st_gid, s.st_mtime_ns, s.st_rdev, content, xattrs,
                       first_names.setdefault(s.st_ino, name))
    return found


def rsync_differences(old, new):
    r = subprocess.run(["rsync", "-acAXHn", "--delete", "--itemize-changes", f"{old}/", f"{new}/"],
                       capture_output=True, check=True)
    return r.stdout + r.stderr
