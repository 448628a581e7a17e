# SPDX-License-Identifier: MIT
# shellcheck shell=bash
# lib.sh - what image.sh, release.sh and publish.sh share. They call it in the top directory of the source.

die() { echo "${0##*/}: $*" >&2; exit 1; }

source_version() { sed -n "s/^  version: '\(.*\)',\$/\1/p" meson.build; }

# repository NAME: prints it in lower case, as registries want it. It must begin with a host, since
# Podman, Docker and Kubernetes each guess another registry for a name without one.
repository() {
    local name label='[a-z0-9]+(-+[a-z0-9]+)*' port=':[0-9]{1,5}' part='[a-z0-9]+(([._]|__|-+)[a-z0-9]+)*'
    name=$(tr '[:upper:]' '[:lower:]' <<<"$1")
    [[ $name =~ ^(($label(\.$label)+|localhost)($port)?|$label$port)(/$part)+$ ]] ||
        die "'$1' is not a registry's host and a path, such as registry.example.org/raftfs or" \
            "docker.io/USER/raftfs. Leave out https:// and the tag, which is the version"
    echo "$name"
}

# package_chart REPOSITORY DIRECTORY: the chart then needs no tag there but this version. With an empty
# REPOSITORY it stays as it is in the source.
package_chart() (
    copy=$(mktemp -d)
    trap 'rm -rf "$copy"' EXIT
    cp -R packaging/chart/. "$copy"
    [ -z "$1" ] || sed -e "s|^  repository: \"\"\$|  repository: \"$1\"|" \
        -e "s|^  templateTag: .*|  templateTag: \"$(source_version)\"|" \
        packaging/chart/values.yaml >"$copy/values.yaml"
    helm package "$copy" --destination "$2"
)
