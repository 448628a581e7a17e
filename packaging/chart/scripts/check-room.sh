#!/bin/sh
# SPDX-License-Identifier: MIT
# check-room.sh MOUNT DATA - fails if a snapshot would make this host's kubelet evict pods.
#
# A backup begins with a snapshot in DATA, which keep_free does not stop. An evicted job would try
# the next host, and so on. The thresholds are the kubelet's defaults, for images and for all else.
# One that the disk has passed already does not apply to it, or this pod would not have started.
set -eu
bytes=$(sed -n 's/^stored_bytes: //p' "$1/.status")
free=$(($(stat -f -c '%a * %S' "$2")))
total=$(($(stat -f -c '%b * %S' "$2")))
for percent in 15 10; do
    room=$((free - total * percent / 100))
    if [ $room -ge 0 ] && [ $room -lt "${bytes:?}" ]; then
        echo "No backup: its snapshot of $((bytes >> 20)) MiB would leave less than $percent% of this host's disk" \
            "free, and the kubelet would evict pods. Delete files, or use hosts with larger disks" >&2
        exit 1
    fi
done
