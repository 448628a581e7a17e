# SPDX-License-Identifier: MIT
"""The paths in raftfsctl txn mean what they mean to put. Those in .raft/txn are literal."""
import os

from commands import ctl
from transactions import attempt, commit, read_text, write_text


def txn(node, *lines, **options):
    return ctl(node, "txn", input="\n".join([*lines, "commit\n"]), **options)


def test_paths_through_the_mount(one, top):
    mount = one.mount.replace(" ", "\\040")
    commit(one.mount, "mkdirs app/sub", "put app/frozen", "put app/config old")
    os.symlink(one.path("app"), f"{top}/link")
    for guard in f"if {mount}/app/frozen absent", f"\ufeff  IF\t{mount}//app/frozen absent\r":
        txn(one, guard, "put app/config new", status=6)
    said = txn(one, "# a comment", "if link/frozen absent", "put link/config new", cwd=top, status=6).stderr
    assert said.count("leads into the mount") == 1 and "line 2" in said
    assert one.read("app/config") == "old"
    commit(one.mount, f"if {mount}/app/frozen absent")

    r = txn(one, f"put {mount}/app/a\\040b {mount}/x 'y' *", f"rename {mount}/app/a\\040b {mount}/app/c",
            f"list {mount}")
    assert one.read("app/c") == f"{one.mount}/x 'y' *" and "entry app dir" in r.stdout and not r.stderr

    said = txn(one, "get config", "get frozen", cwd=one.path("app")).stderr
    assert said.count("relative to the root") == 1 and one.path("app/config") in said
    said = txn(one, "", "rmtree ../sub", cwd=one.path("app/sub"), status=2).stderr
    assert "line 2" in said and "did you mean app/sub?" in said


def test_a_shells_syntax_is_refused(one):
    commit(one.mount, "mkdirs app/keys", "put app/keys/old secret", "put app/frozen")
    for line, words in [
            ('if "app/frozen" absent', "not quoted"), ("if 'app/frozen' absent", "not quoted"),
            ("if \u201capp/frozen\u201d absent", "not quoted"), ('rename app/frozen "x"', "not quoted"),
            ('rmtree app/keys prefix "o"', "not quoted"), ('symlink link "app"', "not quoted"),
            ("rmtree app/keys/*", "no wildcards"), ("if app/froz* absent", "no wildcards"),
            ("tree app values prefix k*", "no wildcards"), ("if app/froze? absent", "no wildcards"),
            ("if app/[ef]rozen absent", "no wildcards"), ("if app/frozen/ ABSENT\r", "remove the slash"),
            ("if $mount/app/frozen absent", "not expanded"), ("rmtree app/$1", "not expanded"),
            ("rmtree app/k${s}", "not expanded"), ("if ~/app/frozen absent", "not expanded"),
            ("rmtree app/{keys,frozen}", "not expanded"),
            ("rmtree app/keys\u00a0", "invisible"), ("rmtree app/keys\x1b[0m", "invisible"),
            ("rmtree\u00a0app/keys", "no-break space"), ("\x1b[1mrmtree app/keys", "colour code"),
            ("rmtree app/keys/.", "end in a dot"), ("rmtree app/./", "end in a dot")]:
        said = txn(one, "put changed 1", line, status=1).stderr
        assert "line 2" in said and words in said, said
    assert os.listdir(one.mount) == ["app"] and one.read("app/keys/old") == "secret"

    ctl(one, "txn", input="# it's *\nput \\042\\052\\047 1\nput v1. 2\ncommit # \"done\"\n")
    txn(one, "put \\044a $b", "put ~a$b{c} 4", "if app/ exists", "if \\133a]\\077[] absent")
    commit(one.mount, "put * 3")
    assert sorted(os.listdir(one.mount)) == ["\"*'", "$a", "*", "app", "v1.", "~a$b{c}"]


def test_blanks_at_the_end_of_a_value_are_reported(one):
    said = txn(one, "put a ", "put b 1\\040\r", "if c absent ", "put c 1 \r", "put d 1\t").stderr
    assert said.count("\n") == 1 and "line 4: the value ends with a space" in said
    assert [one.read(key) for key in "abcd"] == ["", "1 ", "1 ", "1\t"]


def test_a_cr_alone_ends_no_line(one):
    for text in "put k 1\rcommit", "# note\rput k 1\rCOMMIT\r\r":
        fd = os.open(one.path(".raft/txn"), os.O_RDWR)
        try:
            assert write_text(fd, text) == "EINVAL" and "CR alone" in read_text(fd)
        finally:
            os.close(fd)
    assert attempt(one.mount, "# note\rif k exists", "put k 1").error == "EINVAL"
    assert os.listdir(one.mount) == []
    commit(one.mount, "# note\r\r", "put k a\rb")
