# SPDX-License-Identifier: MIT
"""What people run on a filesystem: git, packages, compilers, mail and backups."""
import mailbox
import multiprocessing
import os
import stat
import subprocess

import pytest

LETTERS = 25


@pytest.fixture
def two(cluster):
    cluster.start(2, options=["-o", "suid,dev"])
    return cluster.nodes


def run(script, directory):
    """The output of a bash script that must succeed."""
    r = subprocess.run(["bash", "-euo", "pipefail", "-c", script], cwd=directory, text=True,
                       capture_output=True, check=False,
                       env={**os.environ, "HOME": directory, "GIT_CONFIG_NOSYSTEM": "1"})
    assert r.returncode == 0, r.stdout + r.stderr
    return r.stdout


# ---- Files by the hundred, locks and mappings ----------------------------------------------------

@pytest.mark.long
def test_git_works_on_a_clone_of_another_node(two):
    a, b = two
    identity = "git config --global user.name n && git config --global user.email n@localhost\n"
    run(identity + """
        git init -q -b main origin && cd origin
        for i in {1..9}; do seq $i 2000 > $i; done
        git add . && git commit -qm first
        seq 3000 > 1 && git commit -qam second
        git branch kept && git gc -q --prune=now
        git fsck --full --strict""", a.mount)
    run("""
        git clone -q --no-local origin clone && cd clone
        echo more > new && git add new && git commit -qm third
        git push -q origin main:theirs
        git gc -q && git fsck --full --strict""", b.mount)
    assert run("cd origin && git merge -q theirs && git fsck --full --strict && git status --short"
               " && cat new", a.mount) == "more\n"


@pytest.mark.long
def test_a_package_is_unpacked_and_a_program_built(two, top):
    a, b = two
    run("""
        mkdir -p package/DEBIAN package/usr/{bin,include,share/doc}
        printf '%s\\n' 'Package: p' 'Version: 1' 'Architecture: all' 'Maintainer: p' \\
            'Description: p' > package/DEBIAN/control
        for i in {1..50}; do echo "int f$i(void);" > package/usr/include/$i.h; done
        ln -s ../../include package/usr/share/doc/include
        touch -d 2001-02-03 package/usr/include/*
        install -m 4755 /bin/true package/usr/bin/true
        dpkg-deb --root-owner-group -b package p.deb""", top)
    run(f"""
        dpkg-deb -x {top}/p.deb root
        rm -r {top}/package/DEBIAN
        diff -r --no-dereference {top}/package root
        for i in {{1..10}}; do
            printf '#include "root/usr/include/%s.h"\\nint f%s(void) {{ return %s; }}\\n' $i $i $i > $i.c
            gcc -c $i.c
        done
        ar rcs libf.a {{1..10}}.o
        echo 'int f10(void); int main(void) {{ return f10(); }}' > main.c
        gcc -o main main.c -L. -lf""", a.mount)
    assert run("root/usr/bin/true; stat -c %A root/usr/bin/true; ./main || echo $?",
               b.mount) == "-rwsr-xr-x\n10\n"


# ---- Mail ----------------------------------------------------------------------------------------

def deliver(path, kind, sender):
    """As a mail server does: an mbox under fcntl(2) and a lock file, a maildir by rename alone."""
    delivered = 0
    while delivered < LETTERS:
        box = kind(path)
        try:
            box.lock()
            box.add(f"From: {sender}\nSubject: {delivered}\n\n{'text ' * 100}\n")
            delivered += 1
        except mailbox.ExternalClashError:
            pass  # another one has it
        finally:
            box.close()  # unlocks


@pytest.mark.long
@pytest.mark.parametrize("kind", [mailbox.mbox, mailbox.Maildir], ids=lambda kind: kind.__name__)
def test_two_nodes_deliver_to_one_mailbox(two, kind):
    kind(two[0].path("box")).close()
    senders = [multiprocessing.get_context("fork").Process(target=deliver,
                                                           args=(n.path("box"), kind, n.name))
               for n in two]
    for sender in senders:
        sender.start()
    for sender in senders:
        sender.join()
        assert sender.exitcode == 0
    letters = sorted((m["From"], int(m["Subject"]), m.get_payload().count("text "))
                     for m in kind(two[0].path("box")))
    assert letters == [(n.name, i, 100) for n in two for i in range(LETTERS)]


# ---- Backups -------------------------------------------------------------------------------------

def tree(top):
    """All that a backup should keep of a directory's content, by path."""
    found, first_names = {}, {}
    for directory, directories, files in os.walk(top):
        for name in sorted(directories + files):
            path = f"{directory}/{name}"
            s = os.lstat(path)
            first_names.setdefault(s.st_ino, os.path.relpath(path, top))
            content = os.readlink(path) if stat.S_ISLNK(s.st_mode) else None
            if stat.S_ISREG(s.st_mode):
                with open(path, "rb") as f:
                    content = f.read()
            attributes = {a: os.getxattr(path, a, follow_symlinks=False)
                          for a in os.listxattr(path, follow_symlinks=False)}
            found[os.path.relpath(path, top)] = (
                stat.filemode(s.st_mode), s.st_uid, s.st_gid, s.st_rdev, s.st_mtime_ns,
                s.st_nlink, first_names[s.st_ino], content, attributes)
    return found


FILES = """
mkdir -p dir/{sub,empty} && chmod 2750 dir/sub && chmod 1777 dir/empty
echo text > dir/file && ln dir/file dir/sub/linked && ln -s ../nowhere dir/symlink
echo $'odd' > $'dir/a\\nname \\xff' && : > dir/nothing
mkfifo dir/fifo && mknod dir/null c 1 3
install -m 4711 -o 1 -g 2 /bin/true dir/setuid
truncate -s 3M dir/sparse && echo end >> dir/sparse
seq 300000 > dir/large
# rsync leaves the time of what is no file if it is right to the second.
find dir -depth -exec touch -hd '1999-12-31 23:59:59.123456789' {} +
"""

BACKUPS = {
    "tar": "tar -C {0} --xattrs --acls --format=posix -cf - . | tar -C {1} --xattrs --acls -xpf -",
    "cp": "cp -a {0}/. {1}",
    "rsync": "rsync -aHAX {0}/ {1}",
}


@pytest.mark.parametrize("how", BACKUPS)
def test_a_backup_of_the_mount_comes_back_whole(two, top, how):
    a, b = two
    run(FILES, a.mount)
    os.setxattr(a.path("dir/file"), "user.note", b"\0value")
    os.setxattr(a.path("dir/sub"), "system.posix_acl_default", bytes.fromhex(
        "02000000 01000700ffffffff 0200050001000000 04000500ffffffff 10000700ffffffff 20000000ffffffff"))
    files = tree(a.mount)
    os.mkdir(f"{top}/disk")
    run(BACKUPS[how].format(b.mount, f"{top}/disk"), top)
    assert tree(f"{top}/disk") == files
    run("rm -r dir", a.mount)
    run(BACKUPS[how].format(f"{top}/disk", a.mount), top)
    assert tree(b.mount) == files
