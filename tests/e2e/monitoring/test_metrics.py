# SPDX-License-Identifier: MIT
""".raft/metrics: what Prometheus is told, and the alerts and the dashboard that are made of it."""
import json
import os
import re
import stat

import pytest

from cluster import no_quorum
from prometheus import promtool
from waiting import eventually

EXAMPLES = os.path.abspath(f"{os.path.dirname(__file__)}/../../../examples")
SAMPLE = re.compile(r'(raftfs_\w+)\{((?:\w+="[^"]*",?)*)\} (\S+)')


def read(node):
    """{(name, labels without cluster and node): value}; each family has HELP and TYPE before it."""
    samples, family = {}, ""
    for line in node.read(".raft/metrics").splitlines():
        if line.startswith("# HELP "):
            family = line.split()[2]
        elif not line.startswith(f"# TYPE {family} "):
            name, labels, value = SAMPLE.fullmatch(line).groups()
            labels = dict(re.findall(r'(\w+)="([^"]*)"', labels))
            assert labels.pop("node") == node.name and len(labels.pop("cluster")) == 16
            assert name in [family, f"{family}_bucket", f"{family}_sum", f"{family}_count"]
            key = (name, *labels.items())
            assert key not in samples
            samples[key] = float(value)
    return samples


def buckets(samples, name, **labels):
    """The counts of a histogram in its own order."""
    return [value for (key, *has), value in samples.items()
            if key == f"{name}_bucket" and has[:-1] == list(labels.items())]


def check_histogram(samples, name, **labels):
    counts = buckets(samples, name, **labels)
    assert len(counts) == 21 and counts == sorted(counts)
    assert counts[-1] == samples[(f"{name}_count", *labels.items())]
    assert counts[-1] == 0 or samples[(f"{name}_sum", *labels.items())] > 0
    return counts[-1]


def conditions(samples):
    return [key[1][1] for key, value in samples.items() if key[0] == "raftfs_health_condition" and value]


def test_a_cluster(three):
    leader = three.leader()
    other = three.others(leader)[0]
    before = read(other)
    for i in range(20):
        other.write("key", f"value {i}")
    after = read(other)
    name = "raftfs_change_duration_seconds"
    assert check_histogram(after, name) >= check_histogram(before, name) + 20
    name = "raftfs_log_sync_duration_seconds"
    assert check_histogram(after, name) > check_histogram(before, name)
    assert check_histogram(after, "raftfs_fuse_duration_seconds", operation="write") >= 20
    assert check_histogram(after, "raftfs_fuse_duration_seconds", operation="lookup") > 0

    status = other.status()
    assert after[("raftfs_term",)] == int(status["term"])
    assert before[("raftfs_applied_index",)] + 20 <= after[("raftfs_applied_index",)]
    assert after[("raftfs_keys",)] == 1 and after[("raftfs_content_bytes",)] == len("value 19")
    assert 0 < after[("raftfs_disk_free_bytes",)] < after[("raftfs_disk_size_bytes",)]
    assert after[("raftfs_role", ("role", "follower"))] == 1
    assert after[("raftfs_role", ("role", "leader"))] == 0
    assert not any(key[0] == "raftfs_member_lag_entries" for key in after)

    node = three.others(leader)[1]
    node.kill()
    leader.write("key", "that it lacks")
    leader.wait("the loss", lambda s: s["quorum"] == "yes 2/3")
    samples = read(leader)
    assert samples[("raftfs_member_up", ("member", node.name))] == 0
    assert samples[("raftfs_member_lag_entries", ("member", node.name))] > 0
    assert samples[("raftfs_healthy",)] == 0
    assert conditions(samples) == ["voter_down"] and leader.status()["health_condition"] == "voter_down"
    assert before[("raftfs_health_condition", ("condition", "voter_down"))] == 0


def test_failures_are_counted(three):
    one, two, last = three.nodes
    assert read(last)[("raftfs_fuse_failures_total", ("error", "EROFS"))] == 0
    one.kill()
    two.kill()
    last.hear("no quorum for")
    with no_quorum():
        last.write("key", "value")
    samples = read(last)
    failures = [value for key, value in samples.items() if key[0] == "raftfs_fuse_failures_total"]
    assert sum(failures) > 0
    assert samples[("raftfs_quorum",)] == 0
    assert samples[("raftfs_messages_total", ("priority", "warning"))] > 0


def test_it_is_read_as_other_files_are(three):
    """By a user, through a symlink; in small pieces that belong together."""
    node = three.nodes[0]
    path = node.path(".raft/metrics")
    assert stat.S_IMODE(os.stat(path).st_mode) == 0o444
    with pytest.raises(PermissionError):
        os.open(path, os.O_WRONLY)
    link = f"{three.top}/raftfs.prom"
    os.symlink(path, link)
    text = b""
    with open(link, "rb", buffering=0) as f:
        while piece := f.read(1000):
            text += piece
            node.write("key", str(len(text)))
    assert text.endswith(b"\n") and len(text) > 4096
    for series in [line.rsplit(b" ", 1)[0] for line in text.splitlines()]:
        assert text.count(series + b" ") == 1 or series.startswith(b"#")


def test_promtool_finds_nothing(three):
    three.nodes[0].write("key", "value")
    for node in three.nodes:
        promtool("check", "metrics", text=node.read(".raft/metrics"))


def dashboard_queries():
    with open(f"{EXAMPLES}/grafana-dashboard.json") as f:
        panels = json.load(f)["panels"]
    return [target["expr"] for panel in panels for target in panel["targets"]]


def series(name, values, **labels):
    text = ",".join(f'{key}="{value}"' for key, value in {"cluster": "c", **labels}.items())
    return {"series": f"{name}{{{text}}}", "values": values}


@pytest.mark.needs_no_mount
def test_alerts(top):
    """Of three nodes one dies after five minutes, and another after ten: one series a node."""
    one, both = "1x4 _x30", "1x9 _x30"
    world = [series("raftfs_info", one, node="node1"), series("raftfs_info", both, node="node2"),
             series("raftfs_info", "1x40", node="node3"),
             series("raftfs_quorum", one, node="node1"), series("raftfs_quorum", both, node="node2"),
             series("raftfs_quorum", "1x9 0x30", node="node3"),
             series("raftfs_role", "1x9 0x30", node="node3", role="leader"),
             series("raftfs_member_up", "1x4 0x35", node="node3", member="node1"),
             series("raftfs_member_up", "1x9 0x30", node="node3", member="node2"),
             series("raftfs_member_up", "0x9 _x30", node="node2", member="node3"),
             series("raftfs_timing_out", "0x1 1x9", node="node3", instance="i", requests="reads"),
             series("raftfs_stalled", "0x5 1x5", node="node3", instance="i", work="reads"),
             series("raftfs_healthy", "0x20", node="node3", instance="i"),
             *(series("raftfs_health_condition", values, node="node3", instance="i", condition=name)
               for name, values in [("voter_down", "1x9 0x10"), ("no_quorum", "0x9 1x10")]),
             series("raftfs_healthy", "0x20", node="node3", instance="i", mount="/of/0.9.0")]
    down = {"exp_labels": {"severity": "warning", "cluster": "c", "member": "node1"},
            "exp_annotations": {"summary": "node1 cannot be reached by the leader"}}
    lost = {"exp_labels": {"severity": "critical", "cluster": "c"}, "exp_annotations": {
        "summary": "Cluster c has no quorum, so reads and writes fail"}}
    slow = {"exp_labels": {"severity": "critical", "cluster": "c", "node": "node3", "instance": "i"},
            "exp_annotations": {"summary": "Requests on node3 only time out: the health line of its .status "
                                           "says what is slow"}}
    # A change of the condition does not delay this alert.
    sick = [{"exp_labels": {**slow["exp_labels"], "severity": "warning", **labels},
             "exp_annotations": {"summary": f"node3 is unhealthy{cause}: see the health line of its .status"}}
            for labels, cause in [({}, " (no_quorum)"), ({"mount": "/of/0.9.0"}, "")]]
    expected = [("11m", "RaftfsUnhealthy", sick),
                ("1m", "RaftfsTimingOut", []), ("4m", "RaftfsTimingOut", [slow]),
                ("8m", "RaftfsTimingOut", []),  # RaftfsStalled says more
                ("4m", "RaftfsMemberDown", []), ("8m", "RaftfsMemberDown", [down]),
                ("8m", "RaftfsNoQuorum", []), ("17m", "RaftfsNoQuorum", [lost])]
    tests = [{"eval_time": time, "alertname": name, "exp_alerts": alerts}
             for time, name, alerts in expected]
    with open(f"{top}/test.yml", "w") as f:
        json.dump({"rule_files": [f"{EXAMPLES}/prometheus-alerts.yml"], "evaluation_interval": "1m",
                   "tests": [{"interval": "1m", "input_series": world, "alert_rule_test": tests}]}, f)
    promtool("test", "rules", f.name)


@pytest.mark.needs_no_mount
def test_promtool_takes_the_examples(top):
    """The dashboard's queries, too: as rules, with what Grafana puts in."""
    promtool("check", "rules", f"{EXAMPLES}/prometheus-alerts.yml")
    rules = [{"record": f"query_{i}", "expr": query.replace("$__rate_interval", "5m")}
             for i, query in enumerate(dashboard_queries())]
    with open(f"{top}/rules.yml", "w") as f:
        json.dump({"groups": [{"name": "dashboard", "rules": rules}]}, f)
    promtool("check", "rules", f.name)


def test_the_series_of_a_member_and_two_clients_fit_one_exporter(fleet):
    fleet.start(1)
    key = fleet.volume("app")
    odd = fleet.new_client(key)
    odd.mount = odd.mount + '-"%\u00e9'
    os.mkdir(odd.mount)
    odd.start(options=["-id", "node1"])
    fleet.client(key, options=["-id", "node1"])
    texts = [node.read(".raft/metrics") for node in fleet.nodes + fleet.clients]
    for text in texts[1:]:
        promtool("check", "metrics", text=text)
    assert 'client1-%22%25%C3%A9"' in texts[1]
    lines = "".join(texts).splitlines()
    every = [line.rsplit(" ", 1)[0] for line in lines if not line.startswith("#")]
    assert len(every) == len(set(every))
    heads = {line for line in lines if line.startswith("#")}
    assert len(heads) == len({tuple(line.split()[:3]) for line in heads})


def test_examples_ask_for_what_is_there(fleet):
    fleet.start(1)
    client = fleet.client(fleet.volume("app"))
    eventually("the volume's metrics", lambda: "raftfs_volume_bytes" in fleet.nodes[0].read(".raft/metrics"))
    there = {key[0] for key in read(fleet.nodes[0])}
    there |= {name for name, _, _ in SAMPLE.findall(client.read(".raft/metrics"))}
    texts = dashboard_queries()
    with open(f"{EXAMPLES}/prometheus-alerts.yml") as f:
        texts.append(f.read())
    # Those of raftfs-http and backup.sh are checked with their alerts.
    asked = set(re.findall(r"raftfs_(?!http_|backup_)\w+", " ".join(texts)))
    assert len(asked) > 10 and asked <= there, asked - there
