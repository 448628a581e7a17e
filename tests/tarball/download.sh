#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
# download.sh DIRECTORY [CASE...] - checks the files that `release.sh DIRECTORY registry.example.org/raftfs`
# has built, installs the packages in bare roots, and publishes to stand-ins for podman and gh. Needs
# root, mmdebstrap and the Debian mirror that apt uses here.
[ $# -gt 0 ] || { echo "usage: download.sh DIRECTORY [CASE...]" >&2 && exit 2; }
files=$(realpath "$1")
shift
cd "$(dirname "$0")/../.." || exit
# shellcheck source=tests/tarball/lib.sh
. tests/tarball/lib.sh
make_base bookworm bookworm
make_base trixie trixie
isolate --online "$files" "$@"

version=$(sed -n "s/^  version: '\(.*\)',\$/\1/p" meson.build)

each_file_is_there_with_its_checksum() {
    printf '%s\n' "raftfs-$version"{.tar.gz,.tgz,-linux-{x86_64,aarch64}.tar.gz} \
        raftfs{,-http,-csi}_"$version"+deb{12,13}_{amd64,arm64}.deb | sort >"$top/expected"
    cut -c 67- "$files/SHA256SUMS" | sort | diff "$top/expected" -
    (cd "$files" && sha256sum --check --quiet SHA256SUMS)
}

# is_for MACHINE DIRECTORY: all of its programs and libraries are.
is_for() {
    find "$2" -type f -exec readelf --file-header {} \; >"$top/headers" 2>/dev/null
    [ "$(sed -n 's/^ *Machine: *//p' "$top/headers" | sort -u)" = "$1" ]
}

# has_programs CPU ARCHITECTURE MACHINE
has_programs() {
    local package
    mkdir "$top/$1" "$top/$2-packages"
    tar -x -f "$files/raftfs-$version-linux-$1.tar.gz" -C "$top/$1" --strip-components 1
    ls "$top/$1"/bin/raftfs{,ctl,-http,-csi} "$top/$1/lib/raftfs/libfuse3.so.3" >/dev/null
    is_for "$3" "$top/$1"
    for package in "$files"/*_"$2".deb; do dpkg-deb --extract "$package" "$top/$2-packages/${package##*/}"; done
    is_for "$3" "$top/$2-packages"
}

the_programs_are_for_their_processors() {
    has_programs x86_64 amd64 'Advanced Micro Devices X86-64'
    has_programs aarch64 arm64 AArch64
    "$top/x86_64/bin/raftfs" --version | grep -x "raftfs $version ([0-9a-f]*).*"
}

# inside SUITE SCRIPT: in that bare root, in a directory with the files.
inside() {
    local root=$top/$1
    if [ ! -d "$root" ]; then
        mkdir "$root"
        tar -x -f "build/containers/$1.tar" -C "$root"
        cp /etc/resolv.conf "$root/etc"
        mount --bind -o ro "$files" "$root/media"
        mount --rbind /dev "$root/dev"
        mount -t proc proc "$root/proc"
    fi
    env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin DEBIAN_FRONTEND=noninteractive \
        chroot "$root" bash -euo pipefail -c "cd /media; $2" >"$top/output" 2>&1 || { tail -n 30 "$top/output" && false; }
}

# installs SUITE NUMBER: the manual's command, and the other two packages.
installs() {
    local script
    script=$(commands installing.md Downloads)
    inside "$1" "apt-get update; ${script//deb13/deb$2} --no-install-recommends
        apt-get install -y --no-install-recommends ./raftfs-{http,csi}_*+deb$2_amd64.deb
        for name in raftfs{,-http,-csi}; do [ \$(dpkg-query -W -f '\${Version}' \$name) = $version+deb$2 ]; done
        for name in raftfs{,ctl,-http,-csi}; do \$name --version; done"
}

# resolves SUITE NUMBER: arm64's packages cannot run here, so apt only plans to install them in an empty root.
resolves() {
    local apt='apt-get -o APT::Architecture=arm64 -o APT::Architectures=arm64 -o Dir::State::status=/dev/null'
    inside "$1" "$apt update; $apt install --simulate ./*+deb$2_arm64.deb"
}

each_debian_installs_its_packages() {
    resolves trixie 13
    installs trixie 13
    resolves bookworm 12
    installs bookworm 12
}

# It continues the last case. With -y, apt refuses a downgrade.
debian_12_is_upgraded_to_13() {
    inside bookworm 'sed -i s/bookworm/trixie/ /etc/apt/sources.list
        apt-get update; apt-get dist-upgrade -y --no-install-recommends
        raftfs --version'
    installs bookworm 13
}

the_chart_names_the_image() {
    tar -x -O -f "$files/raftfs-$version.tgz" raftfs/values.yaml >"$top/values"
    grep -x '  repository: "registry.example.org/raftfs"' "$top/values"
    grep -x "  templateTag: \"$version\"" "$top/values"
}

the_image_is_published_before_the_files() {
    mkdir "$top/bin"
    # shellcheck disable=SC2016 # the stand-ins expand it
    printf '#!/bin/sh\necho "${0##*/} $*" >>%s\n' "$top/calls" | tee "$top/bin/podman" >"$top/bin/gh"
    chmod +x "$top"/bin/*
    PATH=$top/bin:$PATH
    fails unshare --net packaging/publish.sh "$files" registry.example.org/raftfs v0.0.1
    [ ! -e "$top/calls" ]
    unshare --net packaging/publish.sh "$files" registry.example.org/RaftFS "v$version"
    [ "$(cut -d ' ' -f 1,2 "$top/calls" | xargs)" = 'podman build podman build podman manifest gh release gh release' ]
    grep -q "linux/arm64 --manifest registry.example.org/raftfs:$version .*-aarch64\$" "$top/calls"
    [ "$(grep -o '+deb1[23]_a[a-z]*64\.deb' "$top/calls" | wc -l)" = 12 ]
}

[ $# -gt 0 ] || set -- each_file_is_there_with_its_checksum the_programs_are_for_their_processors \
    each_debian_installs_its_packages debian_12_is_upgraded_to_13 the_chart_names_the_image \
    the_image_is_published_before_the_files
run_cases "$@"
