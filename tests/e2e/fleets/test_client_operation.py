# SPDX-License-Identifier: MIT
"""Operating a client: raftfsctl, health, its conf and key files, and a restart in place."""
import fcntl
import os
import re
import shlex
import signal
import struct
import subprocess
import time

from blocked_logs import blocked_log
from clients import Client
from cluster import PATIENCE_S
from commands import CTL, SOURCE, ctl_json, ctl_ok, fails
from fleets import refused
from key_files import hang_up, new_key, put_keys
from locking import opened
from restarts import try_restart


def under_unit(client, text):
    with open(f"{client.data}.new", "w") as f:
        f.write(text)
    os.rename(f"{client.data}.new", f"{client.data}.conf")
    client.environment = {"RAFTFS_UNIT_CONF": f"{client.data}.conf"}


def test_raftfsctl_works_or_says_why_not(shared, top):
    (member,) = shared.nodes
    writer = shared.client(shared.volume("ctl", "rw"))
    reader = shared.client(shared.credential("ctl-ro", "ctl"))
    os.mkdir(f"{top}/source")
    open(f"{top}/source/file", "w").close()
    ctl_ok(writer, "put", "key", "value")
    ctl_ok(writer, "sync", f"{top}/source", "dir")
    ctl_ok(writer, "lock", "key", "--", "true")
    assert os.listdir(member.path("ctl/dir")) == ["file"]
    for client, mode in (writer, r"ctl \(rw, linearizable"), (reader, r"ctl-ro \(ro, local"):
        assert ctl_ok(client, "get", "key") == "value"
        assert ctl_ok(client, "members") == f"{member.name} {member.address} voter\n"
        assert ctl_json(client.mount, "wait")["history"] == "off"
        shown = ctl_ok(client, "status")
        assert re.match(rf"health: ok\nclient: {mode}\) +connected: node1 \S+ +age: \d", shown)
        assert f"version: {client.status()['version']}" in shown and "unknown" not in shown
        for command in ("volume list", "volume create new", "client list", "client add a . ro", "lead node1",
                        "volume set . --buffered",
                        "snapshot", f"backup {top}/backup", "verify", "log", "diff key", "undo key",
                        "forget key", "members remove node1"):
            refused(client, command, 1, "is a client's mount; run this on a member")
    assert not os.path.exists(f"{top}/backup") and not os.path.exists(writer.path("new"))
    refused(reader, "put key other", 1, "read-only")
    refused(reader, f"sync {top}/source other", 1, "read-only")
    refused(reader, "lock key -- true", 1, "needs an rw credential")

    words = f"""source {shlex.quote(SOURCE)}/src/system/completion/raftfsctl.bash
        COMP_WORDS=(raftfsctl -m {member.mount} client remove ctl) COMP_CWORD=5
        _raftfsctl && echo ${{COMPREPLY[*]}}"""
    r = subprocess.run(["bash", "-c", words], capture_output=True, text=True, timeout=PATIENCE_S,
                       env={"PATH": f"{os.path.dirname(CTL)}:{os.environ['PATH']}"})
    assert r.stdout == "ctl ctl-ro\n", r


def test_raftfsctl_names_the_cause_of_a_failed_change(shared):
    key = shared.volume("cause", "rw")
    first = shared.client(key)
    second = shared.client(key)
    first.wait_health("read-only: another client has started")
    assert first.status()["health_condition"] == "displaced"
    assert re.findall(r'condition="(\w+)"} 1', first.read(".raft/metrics")) == ["displaced"]
    for command in "put key value", "lock key -- true":
        fails([CTL, "-m", first.mount, *command.split()], 1, "another client has started", lines=2)
    shared.ctl("client", "remove", "cause")
    second.wait_health("was revoked")
    assert second.status()["health_condition"] == "key_refused"
    fails([CTL, "-m", second.mount, "get", "key"], 4, "was revoked", lines=2)


def test_a_blocked_log_holds_up_nothing(shared):
    client = shared.client(shared.volume("blocked", "rw"))
    with blocked_log(client):
        client.process.send_signal(signal.SIGUSR2)
        client.wait("a restart in place", lambda s: s["restarts"] == "1" and s["health"] == "ok")
        client.write("k", "v")
        assert shared.nodes[0].read("blocked/k") == "v"
    client.hear("log lines because the log was blocked")


def crc32c(data):
    crc = 0xffffffff
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ 0x82f63b78 * (crc & 1)
    return crc ^ 0xffffffff


def backdate(client, seconds):
    """As if it had been current that long ago (src/client/cache_dir.c)."""
    with open(f"{client.data}/client", "r+b") as f:
        notes = bytearray(f.read()[:-8])  # without its checksum, and that of -connect after it
        struct.pack_into("<Q", notes, 20, time.time_ns() - seconds * 10**9)
        f.seek(0)
        f.write(notes + struct.pack("<I", crc32c(notes)))


def test_health_gives_the_age_in_an_outage(fleet):
    fleet.start(1)
    client = fleet.client(fleet.volume("app"))
    fleet.nodes[0].kill()
    # Either half may come first: a dying member resets a connection, and a round must have failed.
    client.wait("a refusal", lambda s: re.match("no member is reachable: .*Connection refused", s["health"]))
    for seconds, age in (600, "1[01] min"), (3 * 86400, "72 hours"), (-3600, None):
        client.stop()
        backdate(client, seconds)
        client.restart()
        ending = f"which is {age} old" if age else "whose age is unknown"
        assert re.search(f"Serving the last known state, {ending}$", client.wait_health("no member"))
        ctl_ok(client, "wait", "-t", "0")
    assert ctl_json(client.mount, "status", statuses=(5,))["age_ms"] is None


def test_the_conf_file_is_checked(shared):
    client = shared.new_client(shared.volume("conf"))
    wrapped = "OPTIONS=-connect a:1 -connect b:1\n  -o consistency=linearizable\n"
    under_unit(client, wrapped)
    client.spawn()
    assert client.reap() == 2 and "line 2: this line (-o) has no effect" in "\n".join(client.lines)

    under_unit(client, "OPTIONS=-connect a:1 -connect c:1\n")
    client.restart()
    status = client.wait_healthy()
    assert status["conf_error"] == "-" and f"-connect {client.address}" in status["options"]
    under_unit(client, wrapped)
    client.wait_health("edited since the start")
    r = try_restart(client.mount)
    assert r.returncode == 0 and "edited since the start" in r.stderr, r

    client.stop()  # once it has run, a slip in that file must not keep it from serving after a reboot
    client.restart()
    client.wait("a connection", lambda s: s["connected"] != "-")  # or it is not told of the revocation
    shared.ctl("client", "remove", "conf")
    assert "line 2: this line" in client.wait_health("was revoked")


def test_the_key_file_is_checked(shared, top):
    key = shared.volume("keyed")
    client = shared.client(key)
    put_keys(client, new_key())
    client.wait_health("was edited, but not reloaded")
    put_keys(client, "")
    hang_up(client, "keys not reloaded")
    client.wait_health("the next start will fail")
    refused(client, "restart", 1, "keeps serving", "raftfsctl client add")
    put_keys(client, key)
    client.wait_healthy()

    new = Client(top, "new", "", [client.address])  # as a failed `client add > FILE` leaves it
    fails(new.argv(), 1, "has no key", "raftfsctl client add")
    put_keys(new, key)
    fails(new.argv(options=["-o", "history=1G"]), 2, "history is for members")
    os.chmod(new.key_options[1], 0o644)
    fails(new.argv(), 1, "chmod")


def test_a_restart_in_place_keeps_the_session(shared):
    (member,) = shared.nodes
    client = shared.client(shared.volume("session", "rw"))
    client.write("ephemeral", "here")
    os.setxattr(client.path("ephemeral"), "user.raftfs.lease", b"")
    with opened(client.path("file"), os.O_RDWR | os.O_CREAT) as fd, \
            open(member.path(".raft/events")) as events:
        fcntl.lockf(fd, fcntl.LOCK_EX)
        for _ in range(2):
            ctl_ok(client, "restart")
        os.write(fd, b"after")
        client.write("done", "")
        seen = []
        while not seen or not seen[-1].endswith("/done\n"):
            seen.append(events.readline())
        assert not any("session_end" in line for line in seen)
        r = member.shell("python3 -c 'import fcntl; fcntl.lockf(open(\"session/file\", \"a\"), 6)'")
        assert "BlockingIOError" in r.stderr
    assert (member.read("session/file"), member.read("session/ephemeral")) == ("after", "here")
    assert client.wait_healthy()["restarts"] == "2"
