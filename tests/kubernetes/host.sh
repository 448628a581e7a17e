#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
# host.sh DISK ADDRESS/LENGTH KUBELET_OPTION... - a host with containerd and a kubelet, for kube.py.
#
# The directory DISK is named like the host. It has the configuration, the host's /var/lib and
# /var/log, and images to import. The host is plugged into the bridge br0. SIGTERM cuts its power.
# shellcheck source=tests/kubernetes/lib.sh
. "$(dirname "$0")/lib.sh"
disk=$1 address=$2 name=${1##*/}

if ! is_machine; then
    exec 9</proc/self/ns/net
    become_machine "$name" 1 "$@" &
    # The link goes first: the peers of a machine without power get no reset.
    trap 'ip link delete "$name" || true; kill -KILL $! || true; remove_cgroups "$name"' EXIT
    wait
    exit
fi

boot "$name"
mkdir -p "$disk"/{lib,log}
mount --bind "$disk/lib" /var/lib
mount --bind "$disk/log" /var/log
# The kubelet wants these global settings. With protectKernelDefaults it only reads them.
for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \
    kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
    file=$(mktemp -p /run)
    echo "${setting#*=}" >"$file"
    mount --bind "$file" "/proc/sys/${setting%=*}"
done
mount --make-rshared / # as systemd does; these mounts have no peers outside

echo 0 >/proc/sys/net/ipv6/conf/default/accept_dad
mac=02$(md5sum <<<"$address" | cut -c 1-10 | sed 's/../:&/g') # the same after a reboot
ip link add eth0 address "$mac" type veth peer name "$name" netns /proc/self/fd/9
nsenter --net=/proc/self/fd/9 ip link set "$name" master br0 up
exec 9<&-
ip address add "$address" dev eth0
ip link set eth0 up
ip -batch "$disk/routes"

containerd --config "$disk/containerd.toml" >>/var/log/containerd 2>&1 &
until ctr version >/dev/null 2>&1; do sleep 0.1; done
for image in "$disk"/*.tar; do
    [ -e "$image" ] || continue
    ctr --namespace k8s.io images import "$image"
    rm "$image"
done
kubelet --config "$disk/kubelet.json" --node-ip "${address%/*}" "${@:3}" >>/var/log/kubelet 2>&1
