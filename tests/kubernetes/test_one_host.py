# SPDX-License-Identifier: MIT
"""One host that becomes three, with IPv6, another directory for the kubelet, and the page."""
import urllib.request

import pytest

from kube import IPV6, with_port
from user import GUIDE, REFERENCE, VERSION, commands

NETWORK = IPV6
KUBELET_DIRECTORY = "/var/lib/k0s/kubelet"
OPTIONS = f"--set bootstrapExpect=1,kubeletDirectory={KUBELET_DIRECTORY}"


def test_installing_says_that_hosts_are_missing(user):
    user.kube.add_hosts(1)
    with pytest.raises(AssertionError, match="Kubernetes has 1. .* --set bootstrapExpect=1"):
        user.follow(GUIDE, "Installing", 2)


def test_installing_with_a_key_of_ones_own(user):
    user.follow(GUIDE, "Installing")
    user.sh(commands(REFERENCE, "The cluster key").replace(" | kubectl apply", f" {OPTIONS} | kubectl apply"))
    user.await_health()
    assert [s["metadata"]["name"] for s in user.kube.items("/api/v1/namespaces/raftfs/secrets")] == ["my-key"]
    user.sh("kubectl delete namespace raftfs; kubectl delete clusterrole,clusterrolebinding,csidriver,sc "
            "-l app.kubernetes.io/name=raftfs")


def test_installing_over_data_whose_key_is_lost(user):
    user.get_chart(VERSION, repository="")
    user.follow(GUIDE, "Installing", 3, adding=OPTIONS)
    user.await_health()
    user.create_claim("shared")
    user.start_pod("first", "shared")
    user.in_pod("first", "echo one >/data/file")


def test_the_page_is_turned_on_under_a_pod(user):
    user.follow(GUIDE, "Upgrading", adding="--set page.enabled=true")
    user.await_health()
    user.in_pod("first", "echo two >>/data/file")
    address = with_port(user.kube.hosts["host1"].address, 8500)
    for path, text in ("", "<title>"), ("health", "ok"), ("metrics", "raftfs_info"):
        with urllib.request.urlopen(f"http://{address}/{path}") as reply:
            assert text in reply.read().decode()


def test_further_hosts_join(user):
    user.kube.add_hosts(2)
    user.await_health()
    user.start_pod("second", "shared", nodeName="host3")
    assert user.in_pod("second", "cat /data/file") == "one\ntwo\n"
