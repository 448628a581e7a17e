# SPDX-License-Identifier: MIT
"""From the previous release with voters on disks, back, and on. No pod is restarted or gets an error."""
import pytest

import disks
import images
from kube import IPV4, eventually
from load import Load
from user import GUIDE, PREVIOUS, PREVIOUS_LEVEL, REFERENCE, RELEASED, REPOSITORY, VERSION

NETWORK = IPV4
KUBELET_DIRECTORY = "/var/lib/kubelet"


@pytest.fixture(scope="module")
def raftfs_images(built, tmp_path_factory):
    top = tmp_path_factory.mktemp("images")
    builds = {VERSION: built, PREVIOUS: RELEASED[PREVIOUS] / "build/src"}
    return [images.raftfs(top / version.replace(".", "-"), [f"{REPOSITORY}:{version}"], build)
            for version, build in builds.items()]


@pytest.fixture(scope="module")
def load(user):
    return Load(user)


def test_installing_the_release(user):
    user.kube.add_hosts(3)
    disks.offer(user)
    user.get_chart(PREVIOUS)
    user.follow(GUIDE, "Installing", 1)
    disks.await_voters(user)


def test_upgrading_keeps_the_keepers(user, load):
    keepers = user.uids("keeper")
    user.get_chart(VERSION)
    user.follow(GUIDE, "Upgrading", adding=f"--set maxLevel={PREVIOUS_LEVEL}")
    disks.check_upgrade(user, load, VERSION)
    assert (user.uids("keeper"), user.keeper_image()) == (keepers, f"{REPOSITORY}:{PREVIOUS}")


def test_rolling_back(user, load):
    user.sh("helm rollback raftfs -n raftfs --wait --timeout 1h")
    disks.check_upgrade(user, load, PREVIOUS)


def test_upgrading_for_good(user, load):
    user.follow(GUIDE, "Upgrading")
    disks.check_upgrade(user, load, VERSION)
    for host in user.kube.running():
        eventually("the level to rise", lambda: int(user.status(host)["feature_level"]) > PREVIOUS_LEVEL)


def test_the_keepers_are_renewed(user, load):
    def is_held(host):
        statuses = user.pods("keeper").get(host.name, {}).get("status", {}).get("containerStatuses", [])
        return ([(s["image"], s["ready"]) for s in statuses] == [(image, True)]
                and user.status(host)["keeper"] == "standalone")

    image = f"{REPOSITORY}:{VERSION}"
    user.follow(GUIDE, "Upgrading", adding=f"--wait=false --set keeper.image={image}")
    user.follow(REFERENCE, "The keepers")
    eventually("the new keepers", lambda: all(map(is_held, user.kube.running())))
    disks.check_upgrade(user, load, VERSION)
