#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
# tarball.sh [-a ARCHITECTURE] [DIRECTORY] - builds raftfs-VERSION-linux-CPU.tar.gz there (default:
# build/tarball). With -a and another Debian architecture, such as arm64, it cross-compiles; in-debian.sh
# provides what that needs.
#
# The tarball is what `meson install` puts into /usr/local, with every library but glibc in
# lib/raftfs, their licences, install.sh and the Containerfile. The programs find those libraries
# by an RPATH relative to themselves. It is not a RUNPATH, which would not apply to the libraries'
# own dependencies; nor a wrapper that sets LD_LIBRARY_PATH, since the daemon starts its helpers
# with an empty environment.
#
# Run it on Debian 12: the libraries are this machine's, and dpkg knows their licences. Those of a
# newer system need a newer glibc, and check-glibc.sh refuses them.
set -euo pipefail
export LC_ALL=C
umask 022

die() { echo "tarball.sh: $*" >&2; exit 1; }

architecture=
[[ ${1:-} != -a || $# -lt 2 ]] || { architecture=$2 && shift 2; }
[[ $# -le 1 && ${1:-} != -* ]] ||
    { echo "usage: packaging/tarball.sh [-a ARCHITECTURE] [DIRECTORY]" >&2 && exit 2; }
source=$(realpath "$(dirname "$0")/..")
out=$(realpath -m "${1:-$source/build/tarball}")
cd "$source"

hash dpkg-query || die "this needs Debian 12, whose libraries and licences go into the tarball"
hash meson objdump dpkg-architecture || die "first run: apt-get build-dep -y ."
native=$(dpkg --print-architecture)
architecture=${architecture:-$native}
triplet=$(dpkg-architecture --force --host-arch "$architecture" --query DEB_HOST_GNU_TYPE 2>/dev/null) ||
    die "$architecture is no Debian architecture; try amd64 or arm64"
hash "$triplet-gcc" || die "for a cross compiler, run this through: packaging/in-debian.sh $architecture"
build=$out/meson-$architecture
CC=$(packaging/compiler.sh)
export CC

# stage: builds, and installs into $out/stage. The hardening flags are those of Debian's packages.
stage() {
    # shellcheck disable=SC2016 # the loader expands it
    local link='-Wl,-z,relro,-z,now,--disable-new-dtags,-rpath,$ORIGIN/../lib/raftfs' cross=()
    if [ "$architecture" != "$native" ]; then
        mkdir -p "$out"
        meson env2mfile --cross --debarch "$architecture" -o "$build.ini"
        cross=(--cross-file "$build.ini")
    fi
    [ -f "$build/build.ninja" ] ||
        meson setup "$build" "${cross[@]}" --prefix=/usr/local -Ddebug=false -Db_pie=true -Dtests=disabled \
            -Dc_args='-fstack-protector-strong -D_FORTIFY_SOURCE=2' -Dc_link_args="$link" ||
        die "meson cannot configure the build; to install what it needs: apt-get build-dep -y ."
    rm -rf "$out/stage"
    meson install -C "$build" --quiet --destdir "$out/stage"
    for program in raftfs-http raftfs-csi; do
        [ -x "$out/stage/usr/local/bin/$program" ] ||
            die "$program was not built; run apt-get build-dep -y . and remove $build"
    done
}

# package_of FILE: dpkg knows a library under /lib or under /usr/lib, whichever its package uses.
package_of() {
    local path
    path=$(realpath "$1")
    { dpkg-query --search "$path" || dpkg-query --search "${path#/usr}"; } 2>/dev/null | sed 's/: .*//' ||
        die "$1 is from no Debian package, so its licence is unknown"
}

# needed_by FILE...: the paths of all libraries that they load, but glibc's. ldd would have to run them.
needed_by() {
    local name path
    for name in $(objdump --private-headers "$@" | awk '$1 == "NEEDED" { print $2 }' | sort -u); do
        path=/usr/lib/$triplet/$name
        [ -e "$path" ] || path=/lib/$triplet/$name
        [[ $(package_of "$path") = libc6:* ]] || { echo "$path" && needed_by "$path"; }
    done
}

# add_libraries: with their licences, and the source package of each.
add_libraries() {
    local licences=$top/share/doc/raftfs/licenses libraries library package text
    libraries=$(needed_by "${programs[@]}" | sort -u)
    install -D -m 644 LICENSE "$licences/raftfs"
    cat >"$licences/README" <<'EOF'
The files in lib/raftfs are unmodified copies from Debian's packages. You may replace them with
compatible ones. Each package's copyright file is here, and the texts to which those refer as
/usr/share/common-licenses are in common-licenses. To get the source code of a library, run
`apt-get source PACKAGE=VERSION` on Debian, or see https://snapshot.debian.org/package/PACKAGE/.

library, copyright file, source PACKAGE=VERSION:

EOF
    for library in $libraries; do
        package=$(package_of "$library")
        install -D -m 644 "$library" "$top/lib/raftfs/${library##*/}"
        install -m 644 "/usr/share/doc/${package%:*}/copyright" "$licences/${package%:*}"
        printf '%-22s %-18s %s\n' "${library##*/}" "${package%:*}" \
            "$(dpkg-query --show -f='${source:Package}=${source:Version}' "$package")" >>"$licences/README"
    done
    # All of them: the LGPL refers to the GPL, and copyright files name them in many ways.
    for text in /usr/share/common-licenses/*; do
        install -D -m 644 "$text" "$licences/common-licenses/${text##*/}"
    done
}

stage
version=$(sed -n "s/^  version: '\(.*\)',\$/\1/p" meson.build)
name=raftfs-$version-linux-${triplet%%-*}
top=$out/$name
rm -rf "$top" "$top".tar.gz{,.sha256}
mv "$out/stage/usr/local" "$top"
mv "$(dirname "$(find "$out/stage" -name mount.raftfs)")" "$top/sbin"
mv "$out/stage/etc" "$top"
rm -r "$out/stage"
programs=("$top"/bin/raftfs{,ctl,-http,-csi}) # raftfs-backup is a script
add_libraries
install -m 755 packaging/install.sh "$top"
install -m 644 packaging/Containerfile "$top"
packaging/check-glibc.sh "${programs[@]}" "$top"/lib/raftfs/* || die "build the tarball on Debian 12"

cd "$out"
tar --create --gzip --sort=name --owner=0 --group=0 --numeric-owner --mode=u+rw,go=u-w \
    --file "$name.tar.gz" "$name"
sha256sum "$name.tar.gz" >"$name.tar.gz.sha256"
echo "$top.tar.gz"
