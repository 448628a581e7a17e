#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
# arm64.sh - prepares what kernels.sh needs for an arm64 guest.
#
# build/arm64 is a cross-compiled test build, with the store's unit tests. build/arm64-root is a Debian 12
# with two kernels, the libraries and the tests' tools. Its packages are only unpacked, since their
# scripts cannot run here. Needs root and mmdebstrap.
set -euo pipefail
cd "$(dirname "$0")/.."
umask 022
unset TMPDIR # apt works as another user

root=build/arm64-root
packages=base-files,base-passwd,bash,dash,coreutils,diffutils,findutils,grep,sed,mawk,tar,gzip,util-linux,mount
packages+=,libc-bin,procps,iproute2,acl,attr,sqlite3,strace,busybox-static,e2fsprogs,fuse3
packages+=,python3-pytest,python3-pytest-xdist,python3-lmdb
packages+=,libuv1,libsqlite3-0,libisal2,libssl3,libxxhash0,libcmocka0
packages+=,linux-image-arm64,linux-image-6.12-arm64-16k

if [ ! -f $root/etc/passwd ]; then
    rm -rf $root
    mkdir -p $root
    mmdebstrap --quiet --variant=extract --architectures=arm64 --include=$packages \
        --aptopt='Acquire::Retries "5"' bookworm $root
    for modules in "$root"/lib/modules/*; do depmod -b $root "${modules##*/}"; done
    /usr/bin/python3 -m compileall -qq -s $root -p / $root/usr/lib/python3* || true # only saves the guest time
    mkdir -p $root/{proc,sys,dev,run,tmp}
    ln -s mawk $root/usr/bin/awk
    ln -s ../proc/self/mounts $root/etc/mtab
    echo '127.0.0.1 localhost' >$root/etc/hosts
    cp $root/usr/share/base-passwd/group.master $root/etc/group
    cp $root/usr/share/base-passwd/passwd.master $root/etc/passwd
fi

# shellcheck disable=SC2016 # it is expanded there
packaging/in-debian.sh arm64 '
    apt-get install -qq -y libcmocka-dev:arm64 >/dev/null
    meson env2mfile --cross --debarch arm64 -o build/arm64.ini
    [ -f build/arm64/build.ninja ] || meson setup build/arm64 --cross-file build/arm64.ini --werror \
        -Dhooks=true -Db_lundef=false -Doptimization=1 -Ddebug=false
    ninja --quiet -C build/arm64 src/raftfs src/ctl/raftfsctl $(ninja -C build/arm64 -t targets all |
        sed -En "s,^(tests/unit/store/test-[a-z-]+|tests/faults/[a-z_]+\.so): .*,\1,p")'
