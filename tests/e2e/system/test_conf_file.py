# SPDX-License-Identifier: MIT
"""Whatever in the unit's conf file or in the key file has no effect is named; nothing ignored is `ok`."""
import os
import re
import subprocess

import pytest

from cluster import PATIENCE_S, RAFTFS, run
from commands import CTL, SOURCE, ctl, ctl_json, fails
from key_files import hang_up, new_key, put_keys, set_keys

SECRET = "a1" * 32


def write(path, text):
    with open(f"{path}.new", "w", newline="") as f:
        f.write(text)
    os.rename(f"{path}.new", path)


def under_unit(node, text, **variables):
    write(f"{node.data}.conf", text)
    node.environment = {"RAFTFS_UNIT_CONF": f"{node.data}.conf", **variables}
    return f"{node.data}.conf"


def wait_health(node, pattern):
    return node.wait(f"health: {pattern}", lambda s: re.search(pattern, s["health"]))["health"]


def start_is_refused(node):
    node.spawn()
    status = node.reap()
    with open(f"{SOURCE}/src/system/raftfs@.service.in") as f:
        assert str(status) in re.search("^RestartPreventExitStatus=(.*)", f.read(), re.M)[1].split()
    return "\n".join(node.lines)


@pytest.mark.parametrize("text, words", [
    ("OPTIONS=-addr a:1\n    -key /k\n", r"line 2: this line \(-key\) has no effect"),
    ("OPTIONS=-addr a:1 \\ \n-o key=/k", r"line 2: this line \(-o\)"),
    ("OPTIONS=-addr a:1 \\\r\n  -key /k\r\n", r"line 2: this line \(-key\)"),
    ('OPTIONS="-addr a:1"\n# more\n"-key /k"\n', "line 3: this line has no effect"),
    ("OPTIONS=-key /k\nOPTIONS=-addr a:1\n", r"line 1: OPTIONS= \(-key\) has no effect, because line 2"),
    ("MOUNTPOINT=/a\n\nMOUNTPOINT=/b\n", "line 1: MOUNTPOINT= has no effect, because line 3"),
    ("OPTIONS=-addr a:1\nOPTIONS+=-key /k\n", "line 2: "),
    ("KEY=/k\n", "line 1: KEY= has no effect"),
    (f"RAFTFS_KEY={SECRET}\n{SECRET}\n", "(?s)line 1: RAFTFS_KEY= has no effect.*line 2: this line"),
    ("[Service]\nOPTIONS=\n", "line 1: this line"),
    ("#OPTIONS=-join a:1 \\\nOPTIONS=-key /k\n", "line 2: .*comment before it ends with a backslash"),
    ("OPTIONS=-key /k -nonvoter -o ro,key=/other\n", "line 1: the option key is given again"),
    ("OPTIONS=--addr=a:1 -addr b:1\n", "line 1: the option addr is given again"),
])
def test_it_stops_a_first_start(cluster, text, words):
    node = cluster.add()
    conf = under_unit(node, text)
    said = start_is_refused(node)
    assert f"{conf}, line " in said and re.search(words, said) and SECRET[:16] not in said, said
    assert not os.path.exists(node.data)


def test_effective_settings_are_accepted(cluster):
    node = cluster.add()
    under_unit(node, "\ufeff# a node\r\n; KEY=\n\nTZ=UTC\nEXTRA='timeout=7'\n MOUNTPOINT = '/m n' \r\n"
                     'OPTIONS="-join a:1\n  -join b:1 \\\n -o x-a=\\"1\\",x-a=2 -key k -key k"')
    node.start(options=["-o", "timeout=7"])  # as a drop-in with $EXTRA would
    status = node.wait_quorum(1)
    assert (status["health"], status["conf_error"]) == ("ok", "-")
    assert status["options"] == " ".join(node.start_argv[1:])


def test_a_member_starts_and_says_so_beside_other_faults(cluster, top):
    node = cluster.add()
    node.start(options=put_keys(node, new_key()))
    node.write("key", "value")
    node.write(".raft/snapshot", "\n")
    snapshot = re.search("^file: (.*)$", node.read(".raft/snapshot"), re.M)[1]
    node.stop()
    text = "OPTIONS=-o ro\n -key /k\n" + "".join(f"SETTING{i}=x\n" for i in range(20))
    under_unit(node, text)
    node.start(options=put_keys(node, "none"))
    wait_health(node, r"^anyone who reaches.*line 2: this line \(-key\).* more in the log$")
    node.hear("line 22: SETTING19= has no effect")
    assert node.metric("healthy") == 0

    restored = cluster.add()
    run(RAFTFS, "--restore", snapshot, "-id", restored.name, "-data", restored.data)
    under_unit(restored, text)
    assert "line 2" in start_is_refused(restored)


def test_an_edit_is_reported_until_it_is_in_effect(cluster):
    node = cluster.add()
    conf = under_unit(node, "OPTIONS=-o timeout=7\n", OPTIONS="-o  timeout=7")
    node.start(options=["-o", "timeout=7"])
    node.wait_quorum(1)
    write(conf, "OPTIONS=-o timeout=8\n")
    r = ctl(node, "restart")
    assert "restarted" in r.stdout and re.search(f"{conf}, edited.*ignored.*systemctl restart", r.stderr), r
    assert "-o timeout=7 " in node.status()["options"]
    wait_health(node, "edit is ignored")
    assert "edit is ignored" in ctl_json(node.mount, "restart")["conf_error"]
    write(conf, "# as before\nOPTIONS='-o timeout=7'\n")
    wait_health(node, "^ok$")
    assert ctl(node, "restart").stderr == ""
    os.unlink(conf)
    wait_health(node, "cannot be read: No such file")
    write(conf, "export OPTIONS=-o timeout=7\n")
    wait_health(node, "line 1: systemd ignores")


def test_a_key_file_that_the_next_start_would_refuse(cluster):
    node, key = cluster.add(), new_key()
    path = put_keys(node, key)[1]
    node.start(options=["-key", path])
    node.wait_quorum(1)
    put_keys(node, key, "mistyped")
    hang_up(node, "keys not reloaded")
    health = node.status()["health"]
    assert re.match(f"the key file {path} cannot be used: line 2.*next start will fail", health)
    set_keys(node, key)
    assert node.status()["health"] == "ok"
    os.chmod(path, 0o644)  # and no signal
    wait_health(node, "world-readable")
    os.chmod(path, 0o600)
    put_keys(node, new_key(), key)
    wait_health(node, "edited, but not reloaded: send SIGHUP")
    hang_up(node, "keys reloaded")
    assert node.status()["health"] == "ok"


def test_a_key_from_a_pipe_is_not_read_again(cluster):
    node = cluster.add()
    node.key_file = None
    node.start_argv = ["bash", "-c", f'exec "$@" -key <(echo {new_key()})', "bash", *node.argv()]
    node.restart()
    assert node.wait("some seconds", lambda s: int(s["uptime_ms"]) > 2500)["health"] == "ok"


def test_the_unit_does_not_restart_a_removed_member(cluster):
    one, two = cluster.add(), cluster.add()
    under_unit(two, "")
    cluster.start_all()
    subprocess.run([CTL, "-m", one.mount, "members", "remove", two.name], check=True, timeout=PATIENCE_S)
    assert two.reap() == 2
    assert "was removed from its cluster" in start_is_refused(two)


@pytest.mark.parametrize("words", ["# first node /mnt", "/mnt #raft", "-nomount # tie-breaker"])
def test_a_comment_after_a_setting(top, words):
    """systemd passes it on as arguments."""
    fails([RAFTFS, "-data", f"{top}/data", *words.split()], 2, "a comment on a line of its own")
