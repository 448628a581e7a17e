# SPDX-License-Identifier: MIT
"""Each alert of examples/prometheus-alerts.yml, evaluated by promtool on metrics of real failures.

A Recording reads the nodes' metrics as node_exporter would. Time is compressed: each scrape counts as
a minute.
"""
import concurrent.futures
import contextlib
import json
import os
import re
import shutil
import socket
import subprocess
import time

import pytest

from certificates import DAY_S, Files, connect, request
from cluster import RAFTFS, no_quorum, run, write_until_done
from commands import CTL, SOURCE, ctl_json
from disks import MIB, small_disks
from faults import FaultyDisk, WrongClock
from mock_client import MockClient
from prometheus import promtool
from slowness import SlowLink
from waiting import eventually
from web import Server

RULES = f"{SOURCE}/examples/prometheus-alerts.yml"


class Recording:
    def __init__(self, cluster, host=None):
        """With `host`, one node_exporter there reads all nodes."""
        self.cluster = cluster
        self.host = host
        with open(RULES) as f:
            self.used = set(re.findall(r"raftfs_\w+", f.read()))
        self.minutes = 0
        self.series = {}
        self.expected = []

    def scrape(self, minutes=1):
        for _ in range(minutes):
            time.sleep(0.002)  # an uptime is in milliseconds
            for node in self.cluster.nodes + getattr(self.cluster, "clients", []):
                directory = node.data if "-nomount" in node.start_argv else node.mount
                with contextlib.suppress(OSError), open(f"{directory}/.raft/metrics") as f:
                    for name, labels, value in re.findall(r"^(\w+)\{(.*)\} (\S+)$", f.read(), re.M):
                        if name in self.used:
                            series = f'{name}{{instance="{self.host or node.name}:9100",{labels}}}'
                            self.series.setdefault(series, {})[self.minutes] = value
            self.minutes += 1

    def add_dates(self, instance, text, age_s=0):
        """Those of its metrics that are dates, for the last minute. promtool's time starts at 0."""
        for name, labels, value in re.findall(r"^(\w+_timestamp_seconds)\{?(.*?)\}? (\d+)$", text, re.M):
            if name in self.used:
                date = int(value) - int(time.time()) - age_s + 60 * (self.minutes - 1)
                series = f'{name}{{instance="{instance}",{labels}}}'
                self.series.setdefault(series, {})[self.minutes - 1] = str(date)

    def expect(self, alerts, *subjects, minutes_later=0):
        """Of the alerts that match, exactly these fire: "NAME", or "NAME MEMBER_OR_NODE"."""
        firing = f'ALERTS{{alertstate="firing",alertname=~"Raftfs({alerts})"}}'
        for label in "node", "member":
            firing = f'label_replace({firing}, "of", "$1", "{label}", "(.+)")'
        samples = []
        for subject in subjects:
            name, _, of = subject.partition(" ")
            labels = f'alertname="Raftfs{name}"' + (f',of="{of}"' if of else "")
            samples.append({"labels": f"{{{labels}}}", "value": 1})
        self.expected.append({"expr": f"group by (alertname, of) ({firing})", "exp_samples": samples,
                              "eval_time": f"{self.minutes - 1 + minutes_later}m"})

    def check(self):
        def values(samples):
            return " ".join(samples.get(m, "stale" if m - 1 in samples else "_")
                            for m in range(self.minutes + 1))
        series = [{"series": name, "values": values(samples)} for name, samples in self.series.items()]
        with open(f"{self.cluster.top}/test.yml", "w") as f:
            json.dump({"rule_files": [RULES], "evaluation_interval": "1m", "tests": [
                {"interval": "1m", "input_series": series, "promql_expr_test": self.expected}]}, f)
        promtool("test", "rules", f.name)


AVAILABILITY = "NoQuorum|NodeGone|MemberDown|MemberBehind"


def lead(node):
    write_until_done(node, ".leader", node.name)
    node.wait("its quorum", lambda s: s["state"] == "leader" and s["quorum"].startswith("yes"))


@pytest.mark.long
def test_nodes_die_one_by_one(three):
    one, two, last = three.nodes
    lead(one)
    r = Recording(three)
    r.scrape(4)
    r.expect(AVAILABILITY + "|Failures|ManyElections")
    last.kill()
    for i in range(1001):
        os.mkdir(one.path(str(i)))
    one.wait("the loss", lambda s: s["quorum"] == "yes 2/3")
    two.wait("the loss", lambda s: s["quorum"] == "yes 2/3")
    r.scrape(12)
    r.expect(AVAILABILITY + "|Unhealthy", "MemberDown node3", "MemberBehind node3", "NodeGone node3",
             "Unhealthy node1", "Unhealthy node2")
    two.kill()
    one.wait("no quorum", lambda s: s["quorum"].startswith("no"))
    with no_quorum():
        one.write("key", "value")
    r.scrape(3)
    r.expect("NoQuorum|NodeGone|Failures", "NoQuorum", "NodeGone node2", "NodeGone node3", "Failures node1")
    one.kill()
    r.scrape()
    r.expect(".*", "NoQuorum", "NodeGone node1", "NodeGone node2", "NodeGone node3", minutes_later=120)
    r.check()


@pytest.mark.parametrize("end", ["kill", "pause"])
def test_the_files_of_a_dead_node_hide_nothing(cluster, end):
    """A paused daemon leaves its files as a power loss does."""
    one, two, breaker = (cluster.add() for _ in range(3))
    one.start()
    two.start(join=one.address)
    breaker.start_argv = breaker.argv(one.address, ["-nomount"])[:-1]
    breaker.restart()
    one.wait_quorum(3)

    def has_quorum(_):
        with open(f"{breaker.data}/.raft/metrics") as f:
            return re.search(r"^raftfs_quorum\{.*\} 1$", f.read(), re.M)
    one.wait("the tie-breaker's quorum", has_quorum)
    r = Recording(cluster, host="shared")
    r.scrape(2)
    r.expect("NoQuorum|NodeGone")
    getattr(breaker, end)()
    two.kill()
    one.wait("no quorum", lambda s: s["quorum"].startswith("no") and s["leader"] == "-")
    r.scrape(5)
    r.expect("NoQuorum|NodeGone", "NoQuorum", "NodeGone node2", "NodeGone node3")
    r.check()


def test_elections_then_a_removal_and_a_restore(three, top):
    one, two, last = three.nodes
    r = Recording(three)
    r.scrape()
    for node in [two, one] * 4:
        lead(node)
        r.scrape()
    r.expect("ManyElections", "ManyElections")
    ctl_json(one.mount, "members", "remove", last.name)
    assert last.reap() == 1
    for node in one, two:
        node.wait_quorum(2)
    r.scrape(3)
    r.expect(AVAILABILITY)
    ctl_json(one.mount, "backup", f"{top}/backup.db")
    for node in two, one:
        node.stop()
    shutil.rmtree(one.data)
    run(RAFTFS, "--restore", f"{top}/backup.db", "-id", one.name, "-addr", one.address, "-data", one.data)
    one.restart()
    one.wait_quorum(1)
    r.scrape(3)
    r.expect(AVAILABILITY)
    r.check()


def test_a_disk_is_slow_and_then_stalls(cluster):
    node = cluster.add()
    disk = FaultyDisk(node, "log/")
    node.start(options=["-o", "timeout=60"])
    node.wait_quorum(1)
    r = Recording(cluster)
    r.scrape(2)
    r.expect("SlowDisk|DiskStalled")

    @contextlib.contextmanager
    def stalled_write():
        with concurrent.futures.ThreadPoolExecutor() as pool, disk.stall():
            pool.submit(os.utime, node.mount)
            disk.wait_stalled()
            yield

    for _ in range(5):
        with stalled_write():
            time.sleep(0.25)  # the delay that is injected
        r.scrape(3)
    r.expect("SlowDisk|DiskStalled", "SlowDisk node1")
    with stalled_write():
        node.wait("the stall", lambda s: "disk stalled" in s["health"])
        r.scrape(2)
    r.expect("DiskStalled", "DiskStalled node1")
    r.check()


@pytest.mark.long
def test_reads_time_out_behind_a_slow_link(cluster):
    cluster.add_namespaces(3)
    leader, slow, _ = cluster.nodes
    link = SlowLink(slow)
    cluster.start_all()
    lead(leader)
    r = Recording(cluster)
    r.scrape(2)
    r.expect("TimingOut")
    link.set(True)
    for i in range(10):
        leader.write(f"large{i}", "x" * 1_000_000)

    def only_times_out(status):
        with contextlib.suppress(OSError):
            slow.read("large0")
        return "reads" in status["timing_out"]
    slow.wait("timeouts", only_times_out)
    r.scrape(2)
    r.expect("TimingOut", "TimingOut node2")
    link.set(False)
    r.check()


def test_a_store_cannot_be_written(cluster):
    node = cluster.add()
    disk = FaultyDisk(node, "store.db-wal")
    node.start()
    node.wait_quorum(1)
    node.write("key", "value")
    r = Recording(cluster)
    r.scrape(2)
    r.expect("Stalled")
    disk.make("unwritable")
    with concurrent.futures.ThreadPoolExecutor() as pool:
        pool.submit(os.utime, node.mount)
        node.wait("the stall", lambda s: s["stalled"] == "applying")
        r.scrape(2)
        disk.remove("unwritable")
    r.expect("Stalled", "Stalled node1")
    r.check()


def test_a_disk_fills_up(cluster):
    node = cluster.add()
    with small_disks(cluster, [node]) as (disk,):
        node.start()
        node.wait_quorum(1)
        r = Recording(cluster)
        r.scrape(12)
        r.expect("DiskFull|DiskFillsUp")
        disk.fill_whole()
        with pytest.raises(OSError, match="No space left"):
            for i in range(200):
                node.write(str(i), "x" * MIB)
        node.wait("a full disk", lambda s: "disk full" in s["health"])
        r.scrape(12)
        r.expect("DiskFull|DiskFillsUp", "DiskFull node1", "DiskFillsUp node1")
    r.check()


@pytest.mark.long
def test_clients_are_revoked_displaced_cut_off_and_killed(fleet):
    fleet.start(1)
    (member,) = fleet.nodes
    key = fleet.volume("app", "rw")
    writer = fleet.client(key, options=["-id", "writer"])
    revoked = fleet.client(fleet.credential("old", "app"), options=["-id", "revoked"])
    r = Recording(fleet)
    r.scrape(12)
    r.expect("Client.*|Unhealthy|NodeGone|NoQuorum")

    fleet.ctl("client", "remove", "old")
    second = fleet.client(key, options=["-id", "second"])
    writer.wait_health("read-only: another client has started")
    revoked.wait_health("was revoked")
    for _ in range(4):
        before = member.metric("client_refusals_total")
        with socket.create_connection(member.client_address.split(":")) as s:
            s.sendall(b"GET / HTTP/1.0\r\n\r\n")
            eventually("a refusal", lambda before=before: member.metric("client_refusals_total") > before)
        r.scrape(3)
    r.expect("Client.*|Unhealthy", "ClientKeyRefused revoked", "ClientsRefused node1",
             "Unhealthy revoked", "ClientDisplaced writer", "Unhealthy writer")

    for client in writer, revoked:
        client.kill()
    member.kill()
    second.wait_health("no member is reachable")
    r.scrape(7)
    r.expect("Client.*", "ClientStale second", "ClientGone writer", "ClientGone revoked")
    r.expect("Client.*", minutes_later=65)
    r.check()


def test_a_member_nears_its_limit_of_clients(fleet):
    member = fleet.add()
    member.start_argv = ["prlimit", "--nofile=160", *member.argv()]
    member.restart()
    member.wait_level()
    key = fleet.volume("app")
    r = Recording(fleet)
    r.scrape(7)
    r.expect("ClientsNearLimit")
    with contextlib.ExitStack() as stack:
        for _ in range(member.metric("clients_limit")):
            stack.enter_context(MockClient(member.client_address, key)).handshake()
        r.scrape(7)
    r.expect("ClientsNearLimit", "ClientsNearLimit node1")
    r.check()


@pytest.mark.long
@pytest.mark.parametrize("quota, gauge", [("--quota=3", "volume_bytes"), ("--files=1", "volume_files")])
def test_a_volume_fills_up(fleet, quota, gauge):
    fleet.start(1)
    (member,) = fleet.nodes
    fleet.ctl("volume", "create", "app", quota)
    eventually("its metrics", lambda: gauge in member.read(".raft/metrics"))
    r = Recording(fleet)
    r.scrape(7)
    r.expect("VolumeFillsUp")
    member.write("app/key", "abc")
    eventually("its use", lambda: member.metric(gauge) > 0)
    r.scrape(7)
    r.expect("VolumeFillsUp", "VolumeFillsUp")
    r.check()


@pytest.mark.long
def test_a_clock_is_wrong(cluster):
    *_, last = (cluster.add() for _ in range(3))
    WrongClock(last).set(3600)
    cluster.start_all()
    for node in cluster.nodes:
        node.wait("all clocks", lambda s: s["health"].startswith("wrong clock"))
    r = Recording(cluster)
    r.scrape(4)
    r.expect("WrongClock", "WrongClock node3")
    r.check()


def test_a_certificate_nears_its_expiry(cluster, top):
    cluster.start(1)
    files = Files(top)
    r = Recording(cluster)
    for start_days, expiry_days, late in (-70, 20, False), (-80, 10, True), (-4, 2, False), (-5, 1, True):
        files.issue(start_days * DAY_S, expiry_days * DAY_S)
        with Server(top, cluster.nodes[0].mount, files.options) as server:
            with contextlib.closing(connect(server)) as connection:
                metrics = request(connection, "/metrics").text
        assert (" expires at " in server.log()) == late
        r.scrape()
        r.add_dates("node1:8500", metrics)
        r.expect("CertificateExpires", *["CertificateExpires"] * late)
    r.expect("CertificateExpires", "CertificateExpires", minutes_later=30)  # scrapes have stopped
    r.check()
    promtool("check", "metrics", text=metrics)


def test_backups_stop(cluster, top):
    cluster.start(1)
    path = f"{os.path.dirname(RAFTFS)}:{os.path.dirname(CTL)}:{os.environ['PATH']}"
    for target, status in (top, 1), (f"{top}/metrics", 0):  # in a directory, no alert would find it
        assert subprocess.run([f"{SOURCE}/examples/backup.sh", cluster.nodes[0].mount, f"{top}/backups",
                               "1", target], env={**os.environ, "PATH": path}).returncode == status
    with open(f"{top}/metrics") as f:
        metrics = f.read()
    r = Recording(cluster)
    r.scrape()
    r.add_dates("node1:9100", metrics, age_s=36 * 3600 - 600)
    r.expect("BackupOld")
    r.scrape(12)  # the machine that took it has gone
    r.expect("BackupOld", "BackupOld")
    r.scrape()
    r.add_dates("node2:9100", metrics)
    r.expect("BackupOld")
    r.check()
    promtool("check", "metrics", text=metrics)


@pytest.mark.needs_no_mount
def test_no_alert_is_left_out():
    with open(RULES) as rules, open(__file__) as tests:
        text = tests.read()
        for name in re.findall(r"alert: Raftfs(\w+)", rules.read()):
            assert re.search(f', "{name}[ "]', text), name
