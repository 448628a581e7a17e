#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
# download.sh DIRECTORY - checks the files that `release.sh DIRECTORY registry.example.org/raftfs` has
# built, and publishes them to stand-ins for podman and gh.
[ $# = 1 ] || { echo "usage: download.sh DIRECTORY" >&2 && exit 2; }
files=$(realpath "$1")
cd "$(dirname "$0")/../.." || exit
# shellcheck source=tests/tarball/lib.sh
. tests/tarball/lib.sh
isolate "$files"

version=$(sed -n "s/^  version: '\(.*\)',\$/\1/p" meson.build)

each_file_is_there_with_its_checksum() {
    printf '%s\n' "raftfs-$version"{.tar.gz,.tgz,-linux-{x86_64,aarch64}.tar.gz} \
        raftfs{,-http,-csi}_"$version"_{amd64,arm64}.deb | sort >"$top/expected"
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
    for package in "$files"/*_"$2".deb; do dpkg-deb --extract "$package" "$top/$2-packages"; done
    is_for "$3" "$top/$2-packages"
}

the_programs_are_for_their_processors() {
    has_programs x86_64 amd64 'Advanced Micro Devices X86-64'
    has_programs aarch64 arm64 AArch64
    "$top/x86_64/bin/raftfs" --version | grep -x "raftfs $version ([0-9a-f]*).*"
}

the_chart_names_the_image() {
    tar -x -O -f "$files/raftfs-$version.tgz" raftfs/values.yaml |
        grep -x '  repository: "registry.example.org/raftfs"'
}

the_image_is_published_before_the_files() {
    mkdir "$top/bin"
    # shellcheck disable=SC2016 # the stand-ins expand it
    printf '#!/bin/sh\necho "${0##*/} $*" >>%s\n' "$top/calls" | tee "$top/bin/podman" >"$top/bin/gh"
    chmod +x "$top"/bin/*
    PATH=$top/bin:$PATH
    fails packaging/publish.sh "$files" registry.example.org/raftfs v0.0.1
    [ ! -e "$top/calls" ]
    packaging/publish.sh "$files" registry.example.org/RaftFS "v$version"
    [ "$(cut -d ' ' -f 1,2 "$top/calls" | xargs)" = 'podman build podman build podman manifest gh release gh release' ]
    grep -q "linux/arm64 --manifest registry.example.org/raftfs:$version .*-aarch64\$" "$top/calls"
}

run_cases each_file_is_there_with_its_checksum the_programs_are_for_their_processors the_chart_names_the_image \
    the_image_is_published_before_the_files
