# SPDX-License-Identifier: MIT
"""raftfs-csi makes buffered volumes, commits a pod's changes when it ends, and measures without a recall."""
import os
from collections.abc import Iterator

import pytest

from buffering import buffer_one, is_applied, paused, start
from cluster import Cluster
from csi_driver import MIB, Driver, creation, mounts_below, volumes
from lingering import Programs

pytestmark = pytest.mark.long


@pytest.fixture
def programs(cluster: Cluster, monkeypatch: pytest.MonkeyPatch) -> Iterator[Programs]:
    monkeypatch.setenv("RAFTFS_DELEGATE", "1")
    started = Programs()
    yield started
    started.close(cluster.nodes)


def test_a_class_asks_for_a_buffered_volume(csi: Driver) -> None:
    for name, cached, buffered in ("fast", "true", "true"), ("plain", "false", "false"):
        parameters = [{1: "cached", 2: cached}, {1: "buffered", 2: buffered}]
        csi.call("Controller/CreateVolume", creation(name) | {4: parameters})
        csi.expand(f"kubernetes/{name}", 2 * MIB)
        volume = volumes(csi.node)[f"kubernetes/{name}"]
        assert ("cached" in volume, "buffered" in volume) == (name == "fast",) * 2


def test_a_pod_ends_when_its_changes_are_durable(cluster: Cluster, programs: Programs) -> None:
    node, = start(cluster, 1)
    with Driver(node) as csi:
        name = buffer_one(node, programs(csi.publish("web")), "a")
        csi.unpublish("web")
        assert is_applied(node, f"web/{name}")

        target = csi.publish("web")
        name = buffer_one(node, programs(target), "b")
        with paused(node):
            ending = csi.begin("Node/NodeUnpublishVolume", {1: "web", 2: target})
            assert csi.is_ready() and not ending.done()
        ending.result()
        assert is_applied(node, f"web/{name}")
        assert os.listdir(csi.pods) == ["socket"] and not mounts_below(csi.pods)


def test_a_pod_can_end_without_a_mount(cluster: Cluster) -> None:
    node, = start(cluster, 1)
    with Driver(node) as csi:
        csi.publish("web")
        node.kill()
        csi.unpublish("web")
        csi.hear("may not be durable")
    node.restart()


def test_statistics_wait_for_no_holder(cluster: Cluster, programs: Programs) -> None:
    here, there, _ = start(cluster, 3)
    writer = programs(here.path("web"))
    with Driver(there) as csi:
        csi.publish("web")
        buffer_one(here, writer, "a")
        with paused(here):
            assert csi.usage("web")[1][1] == 100000
            csi.unpublish("web")
    writer.do("fsync(open('.', O_RDONLY))")
