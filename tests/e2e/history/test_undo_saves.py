# SPDX-License-Identifier: MIT
"""One undo takes back one save, however the program saves, and nothing before it."""
import os
import re
import subprocess
import sys
import time

import pytest

from cluster import PATIENCE_S, STRETCH_FACTOR
from commands import ctl
from histories import describe, log, shell
from waiting import eventually

VIM = "vim -u NONE -N -e -c 'set backupskip= {}' -c '1s/1/new/' -c 'wq!' f"
PYTHON = sys.executable + " -S -c 'import os, shutil; new = os.environ[\"NEW\"]; {}'"

# Each changes the file f. $NEW is another file of that name, whose mode is $MODE.
SAVES = {
    "dash": "dash -c 'echo new >f'",
    "bash": "bash -c 'cat $NEW >f'",
    "tee": "tee f <$NEW >/dev/null",
    "dd": "dd if=$NEW of=f conv=fsync status=none",
    "sort -o": "sort -r -o f f",
    "cp": "cp $NEW f",
    "cp -a": "cp -a $NEW f",
    "cp -b": "cp -b $NEW f",
    "cp --remove-destination": "cp -p --remove-destination $NEW f",
    "install": "install -m $MODE $NEW f",
    "mv": "cp -p $NEW g; mv g f",
    "mv from another file system": "cp -p $NEW $NEW.2; mv $NEW.2 f",
    "sed -i": "sed -i s/1/new/ f",
    "sed -i.bak": "sed -i.bak s/1/new/ f",
    "perl -i": "perl -i -pe s/1/new/ f",
    "vim": VIM.format("backupcopy=yes"),
    "vim by rename": VIM.format("backupcopy=no"),
    "nano": "printf 'x\\030' | TERM=vt100 script -qec 'nano -I -t f' /dev/null >/dev/null",
    "rsync": "rsync -aI $NEW f",
    "rsync --inplace": "rsync -aI --inplace $NEW f",
    "tar": "tar -C ${NEW%/*} -c f | tar -x",
    "git checkout": "export GIT_DIR=$NEW.git; git init -q --template=; git -C ${NEW%/*} --work-tree=. add f;"
                    "git --work-tree=. checkout -q -- f",
    "Python open": PYTHON.format('open("f", "w").write("new")'),
    "Python copy2": PYTHON.format('shutil.copy2(new, "f")'),
    "Python replace": PYTHON.format('shutil.copy(new, "g"); os.replace("g", "f")'),
    "busybox cp -a": "busybox cp -a $NEW f",
    "busybox sed -i": "busybox sed -i s/1/new/ f",
    "chmod, write, chmod": "chmod u+w f; echo new >f; chmod u-w f",
}

# Each creates the file f.
CREATIONS = {
    **{program: command.replace("1s/1/new/", "call setline(1, 7)") for program, command in SAVES.items()
       if not re.search("sed|perl|chmod", program)},
    "sort -o": "sort -o f $NEW",
}


class Save:
    """A program that is saving a file of its own, which another node has made."""

    def __init__(self, pair, top, program, changes_mode, delay_s=0, is_new=False):
        saver, self.node = pair
        self.name = f"{program}, {'new' if changes_mode else 'same'} mode, delay {delay_s}"
        self.dir = f"save{list(SAVES).index(program)}.{changes_mode}.{delay_s}.{is_new}"
        self.path = self.node.path(f"{self.dir}/f")
        unlocks = program.startswith("chmod")
        old_mode = 0o444 if unlocks else 0o644
        mode = 0o750 if changes_mode and not unlocks else old_mode
        new = f"{top}/{self.dir}/f"
        for path, text, its_mode in (new, "new\n", mode), (self.path, "1\n2\n" * 500, old_mode):
            os.mkdir(os.path.dirname(path))
            with open(path, "w") as f:
                f.write(text)
            os.chmod(path, its_mode)
        if is_new:
            self.dir += "/empty"
            self.path = self.node.path(f"{self.dir}/f")
            os.mkdir(os.path.dirname(self.path))
        self.before = describe(self.path)
        command = (CREATIONS if is_new else SAVES)[program]
        script = f"{command}\ntest $(stat -c %a f) = $MODE || chmod $MODE f"
        calls = "write,pwrite64,writev,sendfile"
        slowly = ["strace", "-fqq", "-o", "/dev/null", "-P", saver.path(f"{self.dir}/f"), "-e", calls,
                  "-e", f"inject={calls}:delay_enter={delay_s}s:when=1"]
        self.process = subprocess.Popen(
            [*(slowly if delay_s else []), "sh", "-ec", script], cwd=saver.path(self.dir),
            stdin=subprocess.DEVNULL, env={**os.environ, "NEW": new, "MODE": f"{mode:o}"})

    def is_undone(self):
        assert self.process.wait(STRETCH_FACTOR + 4 * PATIENCE_S) == 0, self.name
        assert describe(self.path)[-1] != (self.before[-1] if self.before else b""), self.name
        r = ctl(self.node, "undo", self.path, *([] if self.before else ["--yes"]), status=None)
        return r.returncode == 0 and describe(self.path) == self.before


def test_install_is_undone(pair, top):
    save = Save(pair, top, "install", False)
    assert save.is_undone()
    shell(pair[0], f"rm -r {save.dir}")


@pytest.mark.long
@pytest.mark.repeats
@pytest.mark.parametrize("delay_s", [0, STRETCH_FACTOR + 2])  # a truncation is put off for a second
def test_every_way_of_saving_is_undone(pair, top, delay_s):
    saves = [Save(pair, top, program, changes_mode, delay_s)
             for program in SAVES for changes_mode in (False, True)]
    assert [save.name for save in saves if not save.is_undone()] == []


@pytest.mark.long
@pytest.mark.parametrize("delay_s", [0, pytest.param(STRETCH_FACTOR + 2, marks=pytest.mark.release)])
def test_every_way_of_creating_is_undone(pair, top, delay_s):
    saves = [Save(pair, top, program, changes_mode, delay_s, is_new=True)
             for program in CREATIONS for changes_mode in (False, True)]
    assert [save.name for save in saves if not save.is_undone()] == []


@pytest.mark.parametrize("earlier, last", [
    (": >f", "echo new >f"),
    ("echo 2 >f; chmod 600 f", "echo new >f"),
    ("echo line >>f", "chmod 600 f"),
    ("chmod 600 f", "chmod 640 f"),
    ("chown 7 f; echo 2 >f", "setpriv --reuid=7 chmod 600 f"),
    ("mv f g", "mv g f"),
])
@pytest.mark.each_parameter
def test_an_earlier_change_is_no_part_of_the_save(pair, top, earlier, last):
    a, b = pair
    name = os.path.basename(top)
    shell(b, f"mkdir {name}; echo 1 >{name}/f")
    shell(a, f"cd {name}; {earlier}")
    before = describe(a.path(f"{name}/f"))
    shell(a, f"cd {name}; {last}")
    ctl(b, "undo", f"{name}/f", *([] if before else ["--yes"]))
    assert describe(a.path(f"{name}/f")) == before


@pytest.mark.long
@pytest.mark.real_deadlines
def test_a_slow_first_byte_and_a_late_chmod(cluster):
    node = cluster.add()
    node.start()
    node.wait_level()
    shell(node, "echo old >f; for f in f new; do { sleep 2; echo new; } >$f; done")
    time.sleep(1.1)
    os.chmod(node.path("f"), 0o600)
    assert ctl(node, "diff", "f").stdout == "/f: mode 100644 -> 100600\n"
    assert ctl(node, "undo", "new", "--yes").stdout == "delete /new\n"
    with open(node.path("f"), "w") as f:
        eventually("the truncation", lambda: log(node, "f")[0]["size"] == 0)
        f.write("newer")
    ctl(node, "undo", "f")
    assert node.read("f") == "new\n"


@pytest.mark.parametrize("program", ["sed -i", "vim", "vim by rename", "rsync", "Python replace"])
def test_last_takes_back_one_save_and_no_temporary_file(pair, top, program):
    a, b = pair
    name = os.path.basename(top)
    shell(b, f"mkdir {name}; echo 1 >{name}/f; echo new >{top}/f")
    before = describe(a.path(name))
    script = SAVES[program].replace("vim -u NONE", "vim --cmd 'set updatecount=1 directory=.' -u NONE")
    shell(a, f"cd {name}; export NEW={top}/f; {script}")
    assert describe(a.path(name)) != before
    assert "vim" not in program or log(b, f"{name}/.f.swp")
    assert ctl(b, "undo", name, "--last").stdout == f"update /{name}/f\n"
    assert describe(a.path(name)) == before


def test_last_takes_back_a_rename_or_the_deletion_of_a_backup(pair):
    a, b = pair
    shell(b, "mkdir moved; cd moved; echo 1 >f; echo 2 >g; echo 3 >f~")
    before = describe(a.path("moved"))
    for script in "rm f~", "mv f g", "mv f h; echo >.g.swp":
        shell(a, f"cd moved; {script}")
        ctl(b, "undo", "moved", "--last")
        shell(a, "rm -f moved/.g.swp")
        assert describe(a.path("moved")) == before
