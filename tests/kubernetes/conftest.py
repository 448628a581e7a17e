# SPDX-License-Identifier: MIT
"""Each file but test_chart.py has a Kubernetes of its own, and its tests build on each other.

Run those under isolate.sh, with --exitfirst, and with $RAFTFS naming the daemon in a build directory.
With --pdb, the cluster stays up after a failure. $RAFTFS_KUBE_LIMIT_S shortens the wait for one.
"""
import contextlib
import os
from pathlib import Path

import pytest
import yaml

import images
from kube import PAUSE_IMAGE, Kubernetes
from user import BUSYBOX, CHART, NEXT_VERSION, REPOSITORY, VERSION, User


@pytest.fixture(scope="module")
def built():
    assert "RAFTFS_KUBE_TOP" in os.environ, "run this under isolate.sh: tests/run.sh release kubernetes"
    return Path(os.environ["RAFTFS"]).parent


@pytest.fixture(scope="module")
def raftfs_images(built, tmp_path_factory):
    names = [f"{REPOSITORY}:{tag}" for tag in (VERSION, NEXT_VERSION)]
    return [images.raftfs(tmp_path_factory.mktemp("images") / "raftfs", names, built)]


@pytest.fixture(scope="module")
def all_images(built, raftfs_images, tmp_path_factory):
    top = tmp_path_factory.mktemp("images")
    images.install_scripts(top / "bin")
    os.environ["PATH"] = f"{built}:{built}/ctl:{top}/bin:{os.environ['PATH']}"
    controller = yaml.safe_load((CHART / "values.yaml").read_text())["controller"]
    idle = [PAUSE_IMAGE, controller["provisionerImage"], controller["resizerImage"]]
    programs = [Path("/usr/bin/flock"), Path("/usr/bin/sqlite3")]
    return [*raftfs_images, images.with_programs(top / "busybox", [BUSYBOX], programs),
            images.idle(top / "idle", idle)]


@pytest.fixture(scope="module")
def new_kubernetes(request, all_images, tmp_path_factory):
    """Ends the last one, and starts one without hosts, with the module's settings."""
    from sidecars import Sidecars  # test_chart.py needs no gRPC

    def start():
        running.close()
        kube = Kubernetes(tmp_path_factory.mktemp("kube"), request.module.NETWORK, all_images,
                          request.module.KUBELET_DIRECTORY,
                          getattr(request.module, "POD_SECURITY", "privileged"))
        running.callback(kube.down)
        kube.up()
        sidecars = Sidecars(kube)
        sidecars.start()
        running.callback(sidecars.stop)
        return User(kube)

    with contextlib.ExitStack() as running:
        yield start


@pytest.fixture(scope="module")
def user(new_kubernetes):
    return new_kubernetes()


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item):
    report = (yield).get_result()
    user = item.funcargs.get("new_user") or item.funcargs.get("user")
    if report.failed and user:
        report.sections.append(("Kubernetes", user.describe()))
