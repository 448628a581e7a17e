#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
# old_glibc.sh TARBALL SYSROOT - uses the tarball in a root that has only glibc 2.34 and BusyBox.
#
# SYSROOT is a prefix with conda-forge's sysroot_linux-64=2.34. Its loader is that root's own, so the
# daemon's helpers and its successor at a restart in place get it too. Each case starts from the
# state that the one before left. Needs root, /dev/fuse, busybox-static, curl, inotify-tools, openssl.
[ $# = 2 ] || { echo "usage: old_glibc.sh TARBALL SYSROOT" >&2 && exit 2; }
tarball=$(realpath "$1") sysroot=$(realpath "$2")
cd "$(dirname "$0")/../.." || exit
# shellcheck source=tests/tarball/lib.sh
. tests/tarball/lib.sh
isolate "$tarball" "$sysroot"

unpacked='/opt/any directory'
token=0123456789abcdef0123

# inside COMMAND...: the tarball's programs are in PATH only once they are installed.
inside() { env -i PATH=/usr/local/bin:/bin "$(command -v chroot)" "$top" "$@"; }

await_healthy() {
    local node
    for node; do
        await status_has "$top/mnt/$node" "quorum: yes $#/$#"
        await status_has "$top/mnt/$node" 'health: ok'
    done
}

pid_of() { sed -n 's/^pid: //p' "$top/mnt/$1/.status"; }

the_root_has_glibc_2_34() {
    mkdir -p "$top"/{bin,dev,etc,lib64,proc,tmp,mnt/node{1,2,3,4}} "$top$unpacked"
    cp -L "$sysroot"/*/sysroot/lib64/{ld-linux-x86-64.so.2,libc.so.6,libm.so.6} "$top/lib64"
    cp /bin/busybox "$top/bin"
    chroot "$top" /bin/busybox --install -s /bin
    mount --bind /dev "$top/dev"
    mount -t tmpfs tmpfs "$top/dev/shm"
    mount -t proc proc "$top/proc"
    echo '127.0.0.1 localhost' >"$top/etc/hosts"
    [[ $(inside /lib64/libc.so.6) == *'version 2.34.'* ]]
    tar -x -f "$tarball" -C "$top$unpacked" --strip-components 1
}

each_library_has_its_licence() {
    local library licences=$top$unpacked/share/doc/raftfs/licenses
    for library in "$top$unpacked"/lib/raftfs/*; do
        grep -qi copyright "$licences/$(awk -v name="${library##*/}" '$1 == name { print $2 }' "$licences/README")"
    done
    test -s "$licences/raftfs" -a -s "$licences/common-licenses/LGPL-2.1" -a -s "$licences/common-licenses/Apache-2.0"
}

three_nodes_run_where_it_was_unpacked() {
    local join=()
    (umask 077 && inside "$unpacked/bin/raftfs" --new-key >"$top/etc/key")
    ln -s "$unpacked/bin/raftfs" "$top/tmp/link"
    for k in 1 2 3; do
        inside /tmp/link -key /etc/key -id node$k -addr 127.0.0.1:800$k "${join[@]}" /mnt/node$k
        join=(-join localhost:8001)
    done
    await_healthy node{1,2,3}
    echo value >"$top/mnt/node1/key"
    grep -qx value "$top/mnt/node3/key"
    inside "$unpacked/bin/raftfsctl" -m /mnt/node2 verify
}

# await_event NODE: a watcher there sees a change on node2. The daemon runs itself as a helper for that.
await_event() {
    local name=event-$RANDOM watcher
    inotifywait -t 120 -e create "$top/mnt/$1" >"$top/tmp/$name" 2>&1 &
    watcher=$!
    await grep -qs 'Watches established' "$top/tmp/$name"
    mkdir "$top/mnt/node2/$name"
    wait $watcher
}

inotify_works_across_nodes() {
    await_event node1
}

https_serves_a_session() {
    local server curl=(curl -fsS --cacert "$top/etc/cert.pem" -H "X-Consul-Token: $token")
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=localhost \
        -keyout "$top/etc/cert.key" -out "$top/etc/cert.pem" 2>/dev/null
    (umask 077 && echo "$token rw" >"$top/etc/tokens")
    # shellcheck disable=SC2016 # the inner shell expands them
    inside sh -c 'echo $$ >/tmp/http.pid; exec "$@"' sh "$unpacked/bin/raftfs-http" -m /mnt/node1 \
        -tokens /etc/tokens -tls-cert /etc/cert.pem -tls-key /etc/cert.key &
    server=$!
    await "${curl[@]}" https://localhost:8500/health 2>/dev/null
    [ "$("${curl[@]}" 'https://localhost:8500/v1/kv/key?raw')" = value ]
    [[ $("${curl[@]}" -X PUT https://localhost:8500/v1/session/create) == *'"ID"'* ]]
    kill "$(cat "$top/tmp/http.pid")"
    wait $server
}

the_installed_mount_helper_mounts() {
    (umask 077 && inside "$unpacked/install.sh")
    [ -z "$(find "$top/usr/local" "$top/sbin" ! -type l ! -perm -004)" ]
    grep -q '^ExecStart=/usr/local/bin/raftfs ' "$top/usr/local/lib/systemd/system/raftfs@.service"
    test -s "$top/usr/local/share/man/man8/raftfs.8"
    test -x "$top/usr/local/bin/raftfs-backup"
    test -s "$top/usr/local/lib/systemd/system/raftfs-backup.timer"
    test -s "$top/etc/needrestart/conf.d/raftfs.conf"
    inside /sbin/mount.raftfs label /mnt/node4 -o id=node4,key=/etc/key,addr=127.0.0.1:8004,join=127.0.0.1:8001
    await_healthy node{1,2,3,4}
}

an_upgrade_keeps_the_mount_and_its_locks() {
    local file pid
    pid=$(pid_of node4)
    exec {file}>>"$top/mnt/node4/key"
    flock "$file"
    inside "$unpacked/install.sh"
    grep -q 'lib/raftfs/libfuse3.* (deleted)' "/proc/$pid/maps"
    await_event node4 # its helper starts although the daemon's binary was replaced
    inside raftfsctl -m /mnt/node4 restart
    [ "$(pid_of node4)" = "$pid" ]
    fails grep -q 'raftfs/lib.* (deleted)' "/proc/$pid/maps"
    await_healthy node{1,2,3,4}
    fails flock --nonblock "$top/mnt/node2/key" true
    echo more >&"$file"
    exec {file}>&-
    grep -qx more "$top/mnt/node2/key"
    await_event node4
}

a_restart_follows_a_link_to_another_directory() {
    cp -a "$top$unpacked" "$top/opt/next"
    ln -sf /opt/next/bin/raftfs "$top/tmp/link"
    inside raftfsctl -m /mnt/node1 restart
    grep -q /opt/next/lib/raftfs/libfuse3 "/proc/$(pid_of node1)/maps"
    await_healthy node{1,2,3,4}
}

removal_leaves_only_the_data() {
    umount "$top"/mnt/node{4,3,2,1}
    inside "$unpacked/install.sh" --remove
    [ -z "$(find "$top/usr/local" "$top/sbin" "$top/etc/needrestart" ! -type d)" ]
    test -s "$top/var/lib/raftfs/node4/store.db"
}

run_cases the_root_has_glibc_2_34 each_library_has_its_licence three_nodes_run_where_it_was_unpacked \
    inotify_works_across_nodes https_serves_a_session the_installed_mount_helper_mounts \
    an_upgrade_keeps_the_mount_and_its_locks a_restart_follows_a_link_to_another_directory \
    removal_leaves_only_the_data
echo "${tarball##*/} is good with glibc 2.34 on Linux $(uname -r)"
