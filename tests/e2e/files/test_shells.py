# SPDX-License-Identifier: MIT
"""What shells do to a key, seen from all nodes at once: no empty value, no mixed one, no lost one."""
import os
import subprocess
import sys
import time

import pytest

from cluster import PATIENCE_S

READER = r"""
n=0
while [ ! -e stop ]; do
    value=$(cat key) || exit 1
    n=$((n + 1))
    # A value is one digit repeated: 1, 22, 333 ...
    case $value in
    "") echo "empty"; exit 1 ;;
    esac
    rest=$(printf %s "$value" | tr -d "$(printf %.1s "$value")")
    [ -z "$rest" ] || { echo "mixed: $value"; exit 1; }
done
echo $n
"""

WRITER = r"""
i=0
while [ $i -lt 150 ]; do
    i=$((i + 1))
    d=$((i % 9 + 1))
    value=$(printf "%0$((d * d * 40))d" 0 | tr 0 $d)
    echo $value > key || exit 1
done
"""


def read_while_overwritten(cluster, shell):
    """The exit status and output of each reader."""
    cluster.nodes[0].write("key", "1\n")
    readers = [subprocess.Popen(["dash", "-c", READER], cwd=n.mount, stdout=subprocess.PIPE,
                                text=True) for n in cluster.nodes]
    writer = subprocess.run([shell, "-c", WRITER], cwd=cluster.nodes[1].mount,
                            timeout=3 * PATIENCE_S)
    cluster.nodes[0].write("stop", "")
    outs = [reader.communicate(timeout=PATIENCE_S)[0] for reader in readers]
    os.unlink(cluster.nodes[0].path("stop"))
    assert writer.returncode == 0
    return [(reader.returncode, out) for reader, out in zip(readers, outs)]


def overwrite(cluster, shell):
    results = read_while_overwritten(cluster, shell)
    assert all(status == 0 and int(out) > 0 for status, out in results), results


@pytest.mark.long
def test_readers_see_whole_values_of_bash(three):
    overwrite(three, "bash")


@pytest.mark.long
def test_readers_see_whole_values_of_dash(three):
    overwrite(three, "dash")


def entries_of(three, node, script):
    three.wait_equal()
    before = int(node.status()["applied_index"])
    assert node.shell(script).returncode == 0
    three.nodes[0].read("fresh")  # waits for the end of the rewrite
    return int(three.nodes[0].status()["applied_index"]) - before


def check_entries(three, node, script, entries, value, old="old\n"):
    """Of a script that changes `fresh`, or creates it if `old` is None. An election adds some, so it is
    counted within one term."""
    end = time.monotonic() + PATIENCE_S
    while True:
        node.write("fresh", old or "")
        assert three.nodes[0].read("fresh") == (old or "")  # after the end of that rewrite
        if old is None:
            os.unlink(node.path("fresh"))
        term = three.leader().status()["term"]
        counted = entries_of(three, node, script)
        assert three.nodes[0].read("fresh") == value
        if counted == entries:
            return
        assert three.nodes[0].status()["term"] != term and time.monotonic() < end, (script, counted)


@pytest.mark.common_paths
def test_one_echo_is_one_entry_and_its_end(cluster):
    cluster.start(3)
    node = cluster.nodes[1]
    check_entries(cluster, node, "echo new > fresh", 3, "new\n", old=None)
    check_entries(cluster, node, "echo again > fresh", 2, "again\n")
    check_entries(cluster, node, "echo more >> fresh", 1, "old\nmore\n")


CLOSES = """
import os, sys
os.close(os.open(sys.argv[1], os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o666))
"""


def test_an_empty_file_is_there_when_its_command_returns(three):
    a, b, _ = three.nodes
    commands = [f"{shell} -c ': > $f'" for shell in ("sh", "bash", "dash")]
    commands += ["touch $f", "cp /dev/null $f", "true > $f", f"{sys.executable} -c '{CLOSES}' $f"]
    for i, command in enumerate(commands):
        r = a.shell(f"export f=new{i}; {command}")
        assert r.returncode == 0 and os.path.exists(b.path(f"new{i}")), (command, r.stderr)
        if command.startswith("touch"):
            continue
        b.write("old", "value")
        assert a.shell(f"export f=old; {command}").returncode == 0
        assert b.read("old") == "", command


BEARS = """
import os, sys
fd = os.open(sys.argv[1], os.O_WRONLY | os.O_TRUNC)
if os.fork() == 0:
    os._exit(0)
os.wait()
os.write(fd, b"new")
"""


def test_a_child_that_ends_empties_nothing(three):
    """What a program opens is open in its children, too, which close it before it has written."""
    for _ in range(5):  # two entries: the write, and its end
        check_entries(three, three.nodes[1], f"{sys.executable} -c '{BEARS}' fresh", 2, "new")


def test_scripts_that_people_write(three):
    a, b, c = three.nodes
    r = a.shell("""set -e
        mkdir -p app/config app/logs
        printf 'a=1\\nb=2\\n' > app/config/main.conf
        cp app/config/main.conf app/config/copy.conf
        sed -i 's/a=1/a=9/' app/config/copy.conf
        mv app/config/copy.conf app/config/renamed.conf
        ln -s main.conf app/config/link
        for i in 1 2 3; do echo line $i >> app/logs/log; done
        tar cf all.tar app
        chmod 600 app/config/main.conf
        touch -d @1000000000 app/config/main.conf
    """)
    assert r.returncode == 0, r.stderr
    r = b.shell("""set -e
        cat app/config/renamed.conf; cat app/config/link; cat app/logs/log
        tar tf all.tar | sort | tail -1
        stat -c '%a %Y' app/config/main.conf
        find . -name '*.conf' | sort
        grep -r line . | wc -l
    """)
    assert r.returncode == 0, r.stderr
    assert r.stdout == ("a=9\nb=2\na=1\nb=2\nline 1\nline 2\nline 3\napp/logs/log\n600 1000000000\n"
                        "./app/config/main.conf\n./app/config/renamed.conf\n3\n"), r.stdout
    assert c.shell("rm -rf app all.tar").returncode == 0
    assert a.shell("ls -A").stdout == ""
