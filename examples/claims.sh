#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
# claims.sh - says which Kubernetes claim each volume belongs to. The image has it as raftfs-claims.
#
# It uses kubernetes/.owners/VOLUME, in which raftfs-csi writes "NAMESPACE CLAIM MODES [OPTIONS]".
# raftfs-csi(8) describes the commands, under "Restoring claims".
set -euo pipefail
export LC_ALL=C
umask 077
warn() { echo "raftfs-claims: $*" >&2; }
die() { warn "$@"; exit 1; }
usage() { die "usage: raftfs-claims [-m MOUNT] list | print [CLASS [DRIVER]] | record"; }

word='[a-z0-9][a-z0-9.-]*'
owner_form="^$word $word Read[A-Za-z,]+( [a-z,]+)?\$" # safe in YAML
names=()
declare -A quota owner newest

read_volumes() {
    local lines line form="^kubernetes/($word) .* quota=([0-9]+)"
    raftfsctl -m "$mount" -t 60 wait >/dev/null
    lines=$(cat "$mount/.raft/volumes")
    while read -r line; do
        [[ $line =~ $form ]] || continue
        names+=("${BASH_REMATCH[1]}")
        quota[${BASH_REMATCH[1]}]=${BASH_REMATCH[2]}
    done <<<"$lines"
}

# By listings, since `test -e` would take an error for a missing record.
read_owners() {
    local files name space claim
    [ ${#names[@]} != 0 ] || return 0
    files=$(ls -A "$mount/kubernetes")
    [[ $files == *.owners* ]] || return 0
    files=$(ls -tr "$owners")
    for name in $files; do
        [ -n "${quota[$name]:-}" ] || continue
        owner[$name]=$(cat "$owners/$name")
        [[ ${owner[$name]} =~ $owner_form ]] || die "$owners/$name is not NAMESPACE CLAIM MODES: correct or delete it"
        read -r space claim _ <<<"${owner[$name]}"
        newest[$space/$claim]=$name
    done
}

list() {
    local name space claim
    read_owners
    for name in "${names[@]}"; do
        read -r space claim _ <<<"${owner[$name]:--}"
        echo "kubernetes/$name $space${claim:+/$claim}"
    done
}

print() {
    local class=${1-raftfs} driver=${2:-raftfs.csi} name space claim modes options
    read_owners
    for name in "${names[@]}"; do
        read -r space claim modes options <<<"${owner[$name]:-}"
        if [ -z "$claim" ]; then
            warn "left out kubernetes/$name: no claim is recorded"
        elif [ "${newest[$space/$claim]}" != "$name" ]; then
            warn "left out kubernetes/$name: $space/$claim has a later volume"
        else
            cat <<END
---
apiVersion: v1
kind: PersistentVolume
metadata:
  name: "$name"
  annotations: {pv.kubernetes.io/provisioned-by: "$driver"}
spec:
  claimRef: {namespace: "$space", name: "$claim"}
  capacity: {storage: "${quota[$name]}"}
  accessModes: [$modes]
  mountOptions: [$options]
  storageClassName: "$class"
  persistentVolumeReclaimPolicy: Retain
  csi: {driver: "$driver", volumeHandle: "kubernetes/$name"}
END
        fi
    done
}

record() {
    local handle phase space claim modes options name line count=0
    while read -r handle phase space claim modes options || [ -n "$handle" ]; do
        name=${handle#kubernetes/} line="$space $claim $modes"
        [[ $handle == kubernetes/?* && -n ${quota[$name]:-} ]] || continue
        [[ -z $options || $options = '<none>' ]] || line+=" $options"
        if [ "$phase" = Released ]; then
            rm -f "$owners/$name"
        elif [ "$phase" = Bound ]; then
            [[ $line =~ $owner_form ]] || die "$handle: '$line' is not NAMESPACE CLAIM MODES; see raftfs-csi(8)"
            mkdir -p "$owners"
            echo "$line" >"$owners/$name"
        fi
        count=$((count + 1))
    done
    [[ $count != 0 || ${#names[@]} = 0 ]] || die "the input names none of the volumes; see raftfs-csi(8)"
    list
}

mount=/mnt/raft
if [[ $# -ge 2 && $1 = -m ]]; then mount=$2 && shift 2; fi
owners=$mount/kubernetes/.owners
case ${1:-}:$# in list:1 | print:[123] | record:1) ;; *) usage ;; esac
read_volumes
"$@"
