# SPDX-License-Identifier: MIT
"""examples/quickstart.sh as it is shipped, and where it cannot build. test_docs.py runs it as README does."""
import pytest

from commands import SOURCE
from machine import run_on_machine

pytestmark = pytest.mark.long


def test_a_shipped_copy_uses_the_programs_beside_it():
    """As in an unpacked tarball, but without raftfs-http, which is a package of its own."""
    run_on_machine("""
        mkdir -p "un packed"/{bin,share/doc/raftfs}
        cp -r /run/examples "un packed/share/doc/raftfs"
        cp /run/bin/raftfs{,ctl} "un packed/bin"
        rm /run/bin/raftfs-http
        ln -s "un packed/share/doc/raftfs/examples/quickstart.sh" link
        ./link >said
        test "$(readlink "/proc/$(cat quickstart/node1.pid)/exe")" = "$PWD/un packed/bin/raftfs"
        grep -x port=443 quickstart/client/config
        test -e /usr/bin/raftfs-http || test -e /usr/local/bin/raftfs-http || grep 'install raftfs-http' said
        (cd "un packed" && ../link down) | grep 'Nothing was started'
        (cd quickstart && ../link down)
        test -z "$(findmnt -t fuse.raftfs)"

        sleep 600 &
        echo $! >quickstart/node1.pid  # another process has got the node's ID
        ./link down
        kill -9 $!
        wait $! || test $? = 137
    """)


def test_without_apt_it_names_what_is_missing():
    run_on_machine("""
        unset CC
        mkdir bin src packaging
        cp -r /run/examples .
        cp /run/compiler.sh packaging
        for tool in bash realpath mkdir; do ln -s "$(type -P $tool)" bin; done
        if PATH=$PWD/bin examples/quickstart.sh 2>said; then false; fi
        grep 'raftfs and raftfsctl are not installed' said

        touch src/main.c
        if PATH=$PWD/bin examples/quickstart.sh 2>said; then false; fi
        grep -F 'cannot find GCC 16 or clang 19, meson' said

        echo '[ "$2" != libuv ]' | tee bin/{cc,ninja,pkg-config}
        chmod +x bin/{cc,ninja,pkg-config}
        if PATH=$PWD/bin examples/quickstart.sh 2>said; then false; fi
        grep -F 'cannot find meson, libuv. Install' said
    """, [f"{SOURCE}/packaging/compiler.sh"])


def test_without_the_device_it_says_what_a_container_needs():
    run_on_machine("""
        mount -t tmpfs tmpfs /dev
        if /run/examples/quickstart.sh 2>said; then false; fi
        grep 'modprobe fuse.*--device /dev/fuse --cap-add SYS_ADMIN' said
    """)
