# SPDX-License-Identifier: MIT
"""A ReadWriteOnce claim moves between hosts, and is on one at a time."""
from kube import IPV4, eventually, has_condition
from user import GUIDE, REFERENCE, pod_spec

NETWORK = IPV4
KUBELET_DIRECTORY = "/var/lib/kubelet"
SECTION = "Claims for one host"


def await_refusal(user, holder):
    def is_refused(event):
        return "is for one host" in event["message"] and f"{holder} has it mounted" in event["message"]

    eventually("the driver's refusal",
               lambda: any(map(is_refused, user.kube.items("/api/v1/namespaces/default/events"))))


def ready_hosts(user):
    pods = user.kube.items("/api/v1/namespaces/default/pods")
    return sorted(pod["spec"]["nodeName"] for pod in pods if has_condition(pod, "Ready"))


def test_a_rolling_update_waits_and_recreate_moves_the_claim(user):
    user.kube.add_hosts(3)
    user.follow(GUIDE, "Installing", 2)
    user.await_health()
    user.create_claim("db", accessModes=["ReadWriteOnce"])
    pod = {"metadata": {"labels": {"app": "db"}}, "spec": pod_spec("db", "sleep 1d", nodeName="host1")}
    user.create("Deployment", "db", {"selector": {"matchLabels": {"app": "db"}}, "template": pod}, "apps/v1")
    eventually("the first pod", lambda: ready_hosts(user) == ["host1"])
    user.in_pod("deployment/db", "echo one >/data/file")

    user.sh("""kubectl patch deployment db -p '{"spec": {"template": {"spec": {"nodeName": "host2"}}}}'""")
    await_refusal(user, "host1")
    assert ready_hosts(user) == ["host1"]
    user.follow(REFERENCE, SECTION)
    eventually("the move", lambda: ready_hosts(user) == ["host2"])
    assert user.in_pod("deployment/db", "cat /data/file") == "one\n"


def test_the_claim_can_be_shared_on_purpose(user):
    user.follow(REFERENCE, SECTION, 1)
    user.start_pod("beside", "db", nodeName="host3")
    assert user.in_pod("beside", "cat /data/file") == "one\n"
    assert ready_hosts(user) == ["host2", "host3"]
