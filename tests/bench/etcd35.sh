#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
# etcd35.sh DIR - unpacks Debian 13's etcd 3.5 into DIR, unless it is there, and prints the directory of
# its programs. They also run on Debian 12, whose own etcd is the slower 3.4.
#
# Nothing is installed: apt works with a list of sources and a state of its own, and the Debian mirror
# that it uses here.
set -euo pipefail

die() { echo "etcd35.sh: $*" >&2; exit 1; }

fetch() {
    local sources mirror package
    # shellcheck disable=SC2016 # apt-get fills it in
    sources=$(apt-get indextargets --no-release-info --format '$(REPO_URI)' 'Created-By: Packages')
    mirror=$(grep -m 1 '/debian/$' <<<"$sources") ||
        die "apt knows no Debian mirror here; put etcd and etcdctl of version 3.5 into $dir/bin"
    work=$(mktemp -d "$dir/apt.XXXXXX")
    trap 'rm -rf "$work"' EXIT
    mkdir -p "$work"/{lists/partial,cache,none}
    echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror trixie main" >"$work/sources.list"
    local options=(-qq -o Acquire::Retries=5 -o "APT::Sandbox::User=$(id -un)" -o "Dir::Cache=$work/cache"
        -o "Dir::Etc::SourceList=$work/sources.list" -o "Dir::Etc::SourceParts=$work/none"
        -o "Dir::State::Lists=$work/lists" -o Dir::State::Status=/dev/null)
    cd "$work"
    apt-get "${options[@]}" update
    apt-get "${options[@]}" download etcd-server etcd-client
    for package in ./*.deb; do dpkg-deb -x "$package" root; done
    mv -T root/usr/bin "$dir/bin"
}

[ $# = 1 ] || die "usage: etcd35.sh DIR"
dir=$(mkdir -p "$1" && cd "$1" && pwd)
[ -x "$dir/bin/etcd" ] || fetch >&2
[[ $("$dir/bin/etcd" --version) = 'etcd Version: 3.5.'* ]] || die "$dir/bin/etcd is not version 3.5; remove $dir"
echo "$dir/bin"
