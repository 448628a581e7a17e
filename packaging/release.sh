#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
# release.sh DIRECTORY [IMAGE] - builds the files of a release into DIRECTORY, from the commit HEAD.
#
# They are the source archive, the tarballs and the Debian packages for x86-64 and arm64, the Helm
# chart, and SHA256SUMS. The programs are built from that archive, in a new Debian. IMAGE is the
# repository to which publish.sh will push the image, and becomes the chart's default.
#
# Debian 12 and 13 have different libfuse packages, so each gets its own build: VERSION+deb12 and
# VERSION+deb13. To apt, the second is an upgrade of the first, and both are of a clone's plain VERSION.
#
# Needs root, git, mmdebstrap and helm. DIRECTORY gets the files only when all have been built.
set -euo pipefail
export LC_ALL=C
umask 022

[[ $# -ge 1 && $# -le 2 && $1 != -* ]] || { echo "usage: packaging/release.sh DIRECTORY [IMAGE]" >&2 && exit 2; }
out=$(realpath -m "$1") image=${2:-}
cd "$(dirname "$0")/.."
# shellcheck source=packaging/lib.sh
. packaging/lib.sh

[ -z "$image" ] || image=$(repository "$image")
[[ ! -e $out || (-d $out && -z $(ls -A "$out")) ]] || die "$out is in use: name a new or empty directory"
for program in git mmdebstrap helm; do
    command -v $program >/dev/null || die "first install $program"
done
[ "$(id -u)" = 0 ] || die "must be root, to make another Debian's root directory"
git=(git -c "safe.directory=$PWD") # under sudo, the clone is another user's
changed=$("${git[@]}" status --porcelain --untracked-files=no) || die "run this in a clone of the repository"
[ -z "$changed" ] || die "commit your changes first: they would not be in the release"

version=$(source_version)
for file in "packaging/chart/Chart.yaml:version: $version" "debian/changelog:raftfs ($version) "; do
    grep -q "^${file#*:}" "${file%%:*}" || die "${file%%:*} lacks the version $version of meson.build"
done
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
files=$work/files source=$work/raftfs-$version
mkdir -p "$files" "$out"

"${git[@]}" archive --prefix="raftfs-$version/" --output="$files/raftfs-$version.tar.gz" HEAD
for debian in 12:bookworm 13:trixie; do
    number=${debian%:*} suite=${debian#*:}
    for architecture in amd64 arm64; do
        echo "== Debian $number, $architecture"
        rm -rf "$source"
        tar -x -f "$files/raftfs-$version.tar.gz" -C "$work"
        cd "$source"
        mkdir build
        packaging/in-debian.sh $architecture "
            sed -i '1s/(.*)/($version+deb$number)/' debian/changelog
            DEB_BUILD_OPTIONS='terse nocheck noautodbgsym' dpkg-buildpackage -b -us -uc --host-arch $architecture
            [ $number != 12 ] || packaging/tarball.sh -a $architecture build # it needs the older glibc
            mv ../*.deb build" "$suite"
        find build -maxdepth 1 \( -name '*.deb' -o -name '*.tar.gz' \) -exec mv -t "$files" {} +
    done
done
package_chart "$image" "$files"

cd "$files"
sha256sum -- * >../SHA256SUMS
mv -- * ../SHA256SUMS "$out"
ls -l "$out"
