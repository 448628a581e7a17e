#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
# release.sh DIRECTORY [IMAGE] - builds the files of a release into DIRECTORY, from the commit HEAD.
#
# They are the source archive, the tarballs and the Debian packages for x86-64 and arm64, the Helm
# chart, and SHA256SUMS. The programs are built from that archive, in a new Debian 12. IMAGE is the
# repository to which publish.sh will push the image, and becomes the chart's default.
#
# Needs root, git, mmdebstrap and helm. DIRECTORY gets the files only when all have been built.
set -euo pipefail
export LC_ALL=C
umask 022

die() { echo "release.sh: $*" >&2; exit 1; }

[[ $# -ge 1 && $# -le 2 && $1 != -* ]] || { echo "usage: packaging/release.sh DIRECTORY [IMAGE]" >&2 && exit 2; }
out=$(realpath -m "$1") image=${2:-}
image=${image,,} # registries want lower case, and the name of a repository may have capitals
cd "$(dirname "$0")/.."

[[ -z $image || $image =~ ^[a-z0-9.-]+(:[0-9]+)?(/[a-z0-9._-]+)+$ ]] ||
    die "IMAGE must be a registry and a path without a tag, such as registry.example.org/raftfs"
[[ ! -e $out || (-d $out && -z $(ls -A "$out")) ]] || die "$out is in use: name a new or empty directory"
for program in git mmdebstrap helm; do
    command -v $program >/dev/null || die "first install $program"
done
[ "$(id -u)" = 0 ] || die "must be root, to make another Debian's root directory"
git=(git -c "safe.directory=$PWD") # under sudo, the clone is another user's
changed=$("${git[@]}" status --porcelain --untracked-files=no) || die "run this in a clone of the repository"
[ -z "$changed" ] || die "commit your changes first: they would not be in the release"

version=$(sed -n "s/^  version: '\(.*\)',\$/\1/p" meson.build)
for file in "packaging/chart/Chart.yaml:version: $version" "debian/changelog:raftfs ($version) "; do
    grep -q "^${file#*:}" "${file%%:*}" || die "${file%%:*} lacks the version $version of meson.build"
done
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
files=$work/files source=$work/raftfs-$version
mkdir -p "$files" "$out"

"${git[@]}" archive --prefix="raftfs-$version/" --output="$files/raftfs-$version.tar.gz" HEAD
for architecture in amd64 arm64; do
    echo "== $architecture"
    rm -rf "$source"
    tar -x -f "$files/raftfs-$version.tar.gz" -C "$work"
    cd "$source"
    packaging/in-debian.sh $architecture "
        DEB_BUILD_OPTIONS='terse nocheck noautodbgsym' dpkg-buildpackage -b -us -uc --host-arch $architecture
        packaging/tarball.sh -a $architecture build
        mv ../*.deb build"
    mv build/*.deb build/*.tar.gz "$files"
done

sed -i "s|^  repository: \"\"\$|  repository: \"$image\"|" packaging/chart/values.yaml
helm package packaging/chart --destination "$files"

cd "$files"
sha256sum -- * >../SHA256SUMS
mv -- * ../SHA256SUMS "$out"
ls -l "$out"
