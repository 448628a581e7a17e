#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
# publish.sh DIRECTORY IMAGE TAG - publishes what `release.sh DIRECTORY IMAGE` has built.
#
# It pushes one image for both processors to IMAGE, and then attaches the files to the GitHub release
# of the git tag TAG. The image comes first, since the chart names it. Needs podman and gh, both logged
# in, and qemu-user-static, because the Containerfile runs the programs.
set -euo pipefail

[ $# = 3 ] || { echo "usage: packaging/publish.sh DIRECTORY IMAGE TAG" >&2 && exit 2; }
files=$(realpath "$1") tag=$3 version=${3#v}
cd "$(dirname "$0")/.."
# shellcheck source=packaging/lib.sh
. packaging/lib.sh
image=$(repository "$2")
[ -f "$files/raftfs-$version.tar.gz" ] || die "$files has no release $version: the tag must be v and the version"
(cd "$files" && sha256sum --check --quiet SHA256SUMS)

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
for names in x86_64:amd64 aarch64:arm64; do
    top=raftfs-$version-linux-${names%:*}
    tar -x -f "$files/$top.tar.gz" -C "$work"
    podman build --platform "linux/${names#*:}" --manifest "$image:$version" "$work/$top"
done
podman manifest push --all "$image:$version" "docker://$image:$version"

sed -n '3,/^ -- /{/^ -- /q; s/^  //p}' debian/changelog >"$work/notes"
printf '\n%s\n' "The packages with +deb12 in their names are for Debian 12, and those with +deb13 for Debian 13." \
    >>"$work/notes"
if gh release view "$tag" >/dev/null 2>&1; then # it was made by hand, or by a run that failed half way
    gh release upload "$tag" --clobber "$files"/*
else
    gh release create "$tag" --verify-tag --title "raftfs $version" --notes-file "$work/notes" "$files"/*
fi
