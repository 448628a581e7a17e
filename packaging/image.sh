#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
# image.sh [-t TARBALL] [REPOSITORY] - builds the image localhost/raftfs, for this machine's processor.
# With REPOSITORY, such as registry.example.org/raftfs, it also pushes the image there with the version as
# its tag, and writes the Helm chart that names it, raftfs-VERSION.tgz, to the working directory.
#
# tarball.sh compiles the working tree in a new container, so this machine needs no compiler and no
# Debian, and the libraries have today's security updates. The tarball stays in build/image. With -t,
# that or another one is used instead. The chart comes last, so that it never names a missing image.
#
# Needs podman or docker, which CONTAINER_ENGINE may name. For REPOSITORY it needs helm, and a login.
set -euo pipefail
export LC_ALL=C
umask 022 # the image's files get the modes with which they are unpacked

absolute() { if [[ $1 = /* ]]; then echo "$1"; else echo "$PWD/$1"; fi; }

tarball=
[[ ${1:-} != -t || $# -lt 2 ]] || { tarball=$(absolute "$2") && shift 2; }
[[ $# -le 1 && ${1:-} != -* ]] || { echo "usage: packaging/image.sh [-t TARBALL] [REPOSITORY]" >&2 && exit 2; }
out=$PWD
cd "$(dirname "$0")/.."
# shellcheck source=packaging/lib.sh
. packaging/lib.sh
version=$(source_version)

image=
if [ $# = 1 ]; then
    image=$(repository "$1")
    command -v helm >/dev/null || die "first install helm, which packages the chart"
    [ -w "$out" ] || die "cannot write the chart to $out: run this in another directory"
fi
engine=${CONTAINER_ENGINE:-$(command -v podman || command -v docker)} || die "first install podman or docker"
"$engine" info >/dev/null || die "$engine does not work for this user; CONTAINER_ENGINE can name another"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# compile: writes the tarball to standard output, in an archive that gives its name. The source is
# copied in, since a bind mount would depend on SELinux's labels and on who owns the files.
compile() {
    local commit=
    [ ! -e .git ] || commit=$(git -c "safe.directory=$PWD" describe --always --dirty --exclude='*') || true
    # shellcheck disable=SC2016 # the container's shell expands them
    tar -c -f - meson.build meson_options.txt LICENSE ./*.md debian docs examples packaging src |
        "$engine" run --rm --interactive --env DEBIAN_FRONTEND=noninteractive docker.io/library/debian:12-slim \
            bash -euc 'exec 3>&1 >&2
                mkdir /raftfs && cd /raftfs
                tar -x --no-same-owner
                [ -z "$0" ] || sed -i "s/[$]Format:%h[$]/$0/" src/meson.build # as git archive does
                apt-get -qq -o Acquire::Retries=5 update
                apt-get -qq -o Acquire::Retries=5 upgrade >/dev/null
                apt-get -qq -o Acquire::Retries=5 --no-install-recommends build-dep . >/dev/null
                packaging/tarball.sh /out
                cd /out && tar -c ./*.tar.gz >&3' "$commit"
}

if [ -z "$tarball" ]; then
    echo "== Compiling in a container of Debian 12. This takes a few minutes."
    mkdir -p build/image
    compile >"$work/compiled.tar" || die "the build failed. It needs to reach docker.io and Debian's mirrors"
    tar -x -f "$work/compiled.tar" -C build/image
    tarball=$PWD/build/image/$(basename "$(tar -t -f "$work/compiled.tar")")
fi

echo "== Building the image from $tarball"
tar -x -f "$tarball" -C "$work" || die "cannot unpack $tarball"
top=$(echo "$work/raftfs-$version-linux-"*)
[ -f "$top/Containerfile" ] || die "$tarball is not a tarball of raftfs $version. Without -t, this builds one"
"$engine" build --tag localhost/raftfs --file "$top/Containerfile" "$top" ||
    die "$engine cannot build the image from $tarball"
[ -n "$image" ] || { echo "Built localhost/raftfs." && exit; }

echo "== Pushing $image:$version"
"$engine" tag localhost/raftfs "$image:$version"
"$engine" push "$image:$version" || die "cannot push $image:$version, so no chart was written.
Check the name, and log in with: ${engine##*/} login ${image%%/*}
A registry without TLS must be listed as insecure in the settings of ${engine##*/}.
Then continue, without compiling again: $(printf '%q ' "$0" -t "$tarball")$image"
package_chart "$image" "$out"
echo "Pushed $image:$version. The chart raftfs-$version.tgz names it."
