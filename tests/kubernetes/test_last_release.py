# SPDX-License-Identifier: MIT
"""From the real 0.8.0 with voters on disks, back, and on again. No pod is restarted or gets an error."""
import pytest

import disks
import images
from kube import IPV4
from load import Load
from user import GUIDE, RELEASED, REPOSITORY, VERSION

NETWORK = IPV4
KUBELET_DIRECTORY = "/var/lib/kubelet"
LAST = "0.8.0"


@pytest.fixture(scope="module")
def raftfs_images(built, tmp_path_factory):
    top = tmp_path_factory.mktemp("images")
    return [images.raftfs(top / version.replace(".", "-"), [f"{REPOSITORY}:{version}"], build)
            for version, build in ((VERSION, built), (LAST, RELEASED[LAST] / "build/src"))]


@pytest.fixture(scope="module")
def load(user):
    return Load(user)


def test_installing_the_release(user):
    user.kube.add_hosts(3)
    disks.offer(user)
    user.get_chart(LAST)
    user.follow(GUIDE, "Installing", 1)
    disks.await_voters(user)


def test_upgrading_keeps_the_keepers(user, load):
    keepers = user.uids("keeper")
    user.get_chart(VERSION)
    user.follow(GUIDE, "Upgrading")
    disks.check_upgrade(user, load, VERSION)
    assert (user.uids("keeper"), user.keeper_image()) == (keepers, f"{REPOSITORY}:{LAST}")


def test_rolling_back(user, load):
    user.sh("helm rollback raftfs -n raftfs --wait --timeout 1h")
    disks.check_upgrade(user, load, LAST)


def test_upgrading_again(user, load):
    user.follow(GUIDE, "Upgrading")
    disks.check_upgrade(user, load, VERSION)
