# SPDX-License-Identifier: MIT
"""Each file but test_chart.py has a Kubernetes of its own, and its tests build on each other.

Run those under isolate.sh, with --exitfirst, and with $RAFTFS naming the daemon in a build directory.
"""
import os
from pathlib import Path

import pytest
import yaml

import images
from kube import PAUSE_IMAGE, Kubernetes
from user import BUSYBOX, CHART, NEXT_VERSION, REPOSITORY, VERSION, User


@pytest.fixture(scope="session")
def all_images(tmp_path_factory):
    assert "RAFTFS_KUBE_TOP" in os.environ, "run this under isolate.sh: tests/run.sh release kubernetes"
    top = tmp_path_factory.mktemp("images")
    built = Path(os.environ["RAFTFS"]).parent
    programs = [built / path for path in ("raftfs", "ctl/raftfsctl", "http/raftfs-http", "csi/raftfs-csi")]
    # What the chart's scripts use is Debian's, as in the real image.
    programs += [Path("/bin", name) for name in ("sh", "chmod", "chown", "grep", "ls", "mkdir", "timeout")]
    os.environ["PATH"] = f"{built}:{os.environ['PATH']}"
    controller = yaml.safe_load((CHART / "values.yaml").read_text())["controller"]
    idle = [PAUSE_IMAGE, controller["provisionerImage"], controller["resizerImage"]]
    tags = {VERSION, NEXT_VERSION, "0.6.0"}  # the last is the keeper's
    return [images.with_programs(top / "raftfs", [f"{REPOSITORY}:{tag}" for tag in tags], programs),
            images.with_programs(top / "busybox", [BUSYBOX], [Path("/usr/bin/flock")]),
            images.idle(top / "idle", idle)]


@pytest.fixture(scope="module")
def user(request, all_images, tmp_path_factory):
    """Of a Kubernetes without hosts, with the module's NETWORK and KUBELET_DIRECTORY."""
    from sidecars import Sidecars  # test_chart.py needs no gRPC
    kube = Kubernetes(tmp_path_factory.mktemp("kube"), request.module.NETWORK, all_images,
                      request.module.KUBELET_DIRECTORY)
    request.addfinalizer(kube.down)
    kube.up()
    sidecars = Sidecars(kube)
    sidecars.start()
    request.addfinalizer(sidecars.stop)
    return User(kube)


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item):
    report = (yield).get_result()
    if report.failed and "user" in item.funcargs:
        report.sections.append(("Kubernetes", item.funcargs["user"].describe()))
