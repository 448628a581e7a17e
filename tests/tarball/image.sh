#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
# image.sh [CASE...] - runs packaging/image.sh in a copy of the source, by the manual's commands.
#
# Two registries run on loopback. One stands in for docker.io, with a base image from mmdebstrap; the
# other is the user's, and needs a login. Only apt leaves this machine. Podman's storage is in memory.
# The first case compiles, and the next two continue it. The last two need only its tarball, which stays
# in build/image. Needs root, helm, docker-registry, podman, netavark and runc.
cd "$(dirname "$0")/../.." || exit
# shellcheck source=tests/tarball/lib.sh
. tests/tarball/lib.sh

# As debian:12-slim, it keeps only the copyright files of the documentation.
make_base bookworm-slim bookworm --dpkgopt='path-exclude=/usr/share/'{doc,man,info,locale}'/*' \
    --dpkgopt='path-include=/usr/share/doc/*/copyright'
isolate --online "$@"

source=$PWD
version=$(sed -n "s/^  version: '\(.*\)',\$/\1/p" meson.build)
tarball=$source/build/image/raftfs-$version-linux-$(uname -m).tar.gz

# start_registry NAME [SETTING]: sets the variable NAME to its address.
start_registry() {
    printf '%s\n' 'version: 0.1' 'log: {level: info}' 'http: {addr: "127.0.0.1:0"}' \
        "storage: {filesystem: {rootdirectory: $top/$1}}" "${2:-}" >"$top/$1.yaml"
    docker-registry serve "$top/$1.yaml" >"$top/$1.log" 2>&1 &
    await grep -qs 'listening on' "$top/$1.log"
    printf -v "$1" %s "$(sed -n 's/.*listening on \([0-9.:]*\).*/\1/p' "$top/$1.log")"
}

set_up() {
    local dir hub
    # shellcheck disable=SC2016 # it is the salt
    perl -e 'print "user:", crypt("secret", q($2y$04$) . "." x 22), "\n"' >"$top/htpasswd"
    start_registry hub
    start_registry registry "auth: {htpasswd: {realm: test, path: $top/htpasswd}}"
    for dir in /run /dev/shm /var/tmp /var/lib/containers; do
        mkdir -p $dir
        mount -t tmpfs tmpfs $dir
    done
    export CONTAINERS_CONF=$top/containers.conf CONTAINERS_REGISTRIES_CONF=$top/registries.conf
    export REGISTRY_AUTH_FILE=$top/auth.json
    echo "{}" >"$REGISTRY_AUTH_FILE"
    printf '%s\n' '[containers]' 'log_driver = "k8s-file"' 'netns = "host"' '[engine]' 'runtime = "runc"' \
        'cgroup_manager = "cgroupfs"' 'events_logger = "file"' '[network]' 'network_backend = "netavark"' \
        >"$CONTAINERS_CONF"
    printf '[[registry]]\nprefix = "%s"\nlocation = "%s"\ninsecure = true\n' \
        docker.io "$hub" "$hub" "$hub" "$registry" "$registry" >"$CONTAINERS_REGISTRIES_CONF"
    trap 'podman rm --all --force --time 0 >/dev/null' EXIT # their cgroups are not in a namespace
    podman import --quiet build/containers/bookworm-slim.tar "$hub/library/debian:12-slim"
    podman push --quiet "$hub/library/debian:12-slim"
    podman rmi --all >/dev/null

    git clone --quiet --shared --no-checkout . "$top/a clone"
    mkdir -p "$top/a clone/build" build/image
    git ls-files -z --cached --others --exclude-standard | tar -c --null -T - | tar -x -C "$top/a clone"
    cd "$top/a clone"
    git reset --quiet
    ln -s "$source/build/image" build/image
}

# refuses TEXT COMMAND...
refuses() {
    fails "${@:2}" >"$top/output" 2>&1
    grep -F -- "$1" "$top/output" || { cat "$top/output" && false; }
    [ ! -e "raftfs-$version.tgz" ]
}

# with_only PROGRAM... -- ARGUMENT...
with_only() {
    local bin program
    bin=$(mktemp -d -p "$top")
    for program in bash dirname sed tr; do ln -s "$(command -v $program)" "$bin"; done
    while [ "$1" != -- ]; do ln -s "$(command -v "$1")" "$bin" && shift; done
    PATH=$bin packaging/image.sh "${@:2}"
}

the_manuals_command_compiles_and_its_push_needs_a_login() {
    local script
    script=$(commands kubernetes.md 'The image and the chart')
    rm -f "$tarball"
    refuses "log in with: podman login $registry" bash -ec "${script//registry.example.org/$registry}"
    sed -n 's/^Then continue, without compiling again: //p' "$top/output" | grep . >"$top/advice"
}

after_a_login_its_advice_pushes_the_image() {
    local commit
    commit=$(git rev-parse --short HEAD)
    podman login --username user --password-stdin "$registry" <<<secret
    bash -e "$top/advice"
    podman rmi --all --force >/dev/null
    podman pull --quiet "$registry/raftfs:$version"
    podman run --rm "$registry/raftfs:$version" raftfs --version | grep "^raftfs $version ($commit"
    podman run --rm "$registry/raftfs:$version" sh -ec 'raftfsctl --version; raftfs-http --version
        raftfs-csi --version; command -v raftfs-backup; command -v raftfs-claims'
}

# The keepers' image is among them.
the_chart_names_only_that_image() {
    helm template raftfs ./raftfs-*.tgz --set existingSecret=key,page.enabled=true \
        --set disks.storageClass=ssd,backup.storageClass=hdd >"$top/rendered"
    grep -q 'name: raftfs-keeper$' "$top/rendered"
    [ "$(sed -n 's/^ *image: //p' "$top/rendered" | grep -v /sig-storage/ | sort -u)" = "\"$registry/raftfs:$version\"" ]
    git check-ignore "raftfs-$version.tgz"
    rm "raftfs-$version.tgz"
}

without_a_registry_it_only_builds() {
    podman rmi --all --force >/dev/null
    bash -ec "$(commands containers.md 'The image') -t ${tarball@Q}"
    podman run --rm --pull never localhost/raftfs raftfs --version
    [ ! -e "raftfs-$version.tgz" ]
}

mistakes_are_named() {
    local name
    for name in '' raftfs user/raftfs "$registry" "$registry/" "http://$registry/raftfs" \
        "$registry/raftfs:$version" "$registry/raftfs@sha256:0" "$registry/a b" "$registry//raftfs"; do
        refuses "is not a registry's host and a path" with_only -- "$name"
    done
    refuses usage: with_only -- -t
    refuses 'first install helm' with_only podman -- "$registry/raftfs"
    refuses 'first install podman or docker' with_only helm -- "$registry/raftfs"
    CONTAINER_ENGINE=false refuses 'false does not work' packaging/image.sh
    refuses 'cannot unpack' packaging/image.sh -t missing.tar.gz
    tar -c -f "$top/other.tar" LICENSE
    refuses "is not a tarball of raftfs $version" packaging/image.sh -t "$top/other.tar"
}

registry=
set_up
[ $# -gt 0 ] || set -- the_manuals_command_compiles_and_its_push_needs_a_login \
    after_a_login_its_advice_pushes_the_image the_chart_names_only_that_image \
    without_a_registry_it_only_builds mistakes_are_named
run_cases "$@"
