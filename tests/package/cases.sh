#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
# cases.sh first_boot|second_boot - uses the installed package under a real systemd.
#
# boot.sh runs this inside its container; it rewrites /etc, so never run it on a real machine. Each
# case starts from the state that the one before left: three nodes under the unit.
set -Eeuo pipefail
trap 'echo "FAILED: line $LINENO: $BASH_COMMAND" >&2' ERR
[ "$(systemd-detect-virt --container)" = systemd-nspawn ]

# `! COMMAND` would not trigger `set -e`.
fails() { if "$@"; then return 1; fi; }

await() {
    local end=$((SECONDS + 50))
    until "$@"; do
        [ $SECONDS -lt $end ] || { echo "timed out: $*" >&2 && return 1; }
        sleep 0.1
    done
}

has() { [ "$(systemctl show --property "$2" --value "$1")" = "$3" ]; }
logged() { [[ $(journalctl --boot --unit "$1") == *"$2"* ]]; }
status_has() { grep -qs "^$2" "/mnt/$1/.status"; }

await_healthy() {
    for node in node1 node2 node3; do
        await status_has "$node" 'quorum: yes 3/3'
        await status_has "$node" 'health: ok'
    done
}

# ---- First boot ----

three_nodes_start() {
    raftfs --new-key >/etc/raftfs/key
    local options=('' '' '-join 127.0.0.1:8001 -data /data/node2' '-join 127.0.0.1:8001')
    for k in 1 2 3; do
        mkdir -p /mnt/node$k
        printf 'MOUNTPOINT=/mnt/node%s\nOPTIONS=-addr 127.0.0.1:800%s -key /etc/raftfs/key %s\n' \
            $k $k "${options[k]}" >/etc/raftfs/node$k.conf
        raftfs --check-conf /etc/raftfs/node$k.conf
        systemctl enable --now raftfs@node$k
    done
    echo value >/mnt/node1/key
    grep -qx value /mnt/node3/key
    await_healthy
    ls /usr/share/doc/raftfs/{README.md,docs/{setup.md,troubleshooting.md,reference/performance/peers.svg}}
}

one_command_enables_the_nightly_backup() {
    has raftfs-backup.timer UnitFileState disabled
    has raftfs-backup.timer ActiveState inactive
    mkdir /etc/systemd/system/raftfs-backup.service.d
    printf '[Service]\nEnvironment=MOUNTPOINT=/mnt/node1\n' >/etc/systemd/system/raftfs-backup.service.d/override.conf
    systemctl daemon-reload
    systemctl enable --now raftfs-backup.timer
    has raftfs-backup.timer ActiveState active
    systemctl start raftfs-backup.service
    ls /var/backups/raftfs/raftfs-*.db /var/lib/raftfs-backup/metrics
    systemctl disable --now raftfs-backup.timer
}

# watch_as_nobody NODE: changes that are made through node2.
watch_as_nobody() {
    mkdir -m 777 "/mnt/node2/on-$1"
    PYTHONPATH=/opt setpriv --reuid nobody --regid nogroup --clear-groups python3 -c '
import inotify, os, sys
os.chdir(f"/mnt/node2/on-{sys.argv[1]}")
with inotify.Watcher(f"/mnt/{sys.argv[1]}/on-{sys.argv[1]}") as watcher:
    with open("a", "w") as f:
        f.write("value")
    watcher.wait(("create", "a"), ("close_write", "a"))
    os.rename("a", "b")
    watcher.wait(("moved_from", "a"), ("moved_to", "b"))' "$1"
    await_healthy
}

# Replaying on a read-only mount needs other system calls.
another_users_watcher_sees_remote_changes() {
    watch_as_nobody node1
    sed -i '/^OPTIONS=/s/$/ -o ro/' /etc/raftfs/node3.conf
    systemctl restart raftfs@node3
    fails touch /mnt/node3/key
    watch_as_nobody node3
    sed -i 's/ -o ro$//' /etc/raftfs/node3.conf
    systemctl restart raftfs@node3
}

a_stricter_sandbox_is_reported() {
    mkdir /etc/systemd/system/raftfs@node3.service.d
    printf '[Service]\nRestrictSUIDSGID=yes\n' >/etc/systemd/system/raftfs@node3.service.d/strict.conf
    systemctl daemon-reload
    systemctl restart raftfs@node3
    await status_has node3 'health: degraded: inotify across nodes is off: openat2'
    await logged raftfs@node3 'inotify across nodes is off'
    systemctl revert raftfs@node3
    systemctl restart raftfs@node3
    await_healthy
}

a_mistyped_name_fails() {
    fails systemctl start raftfs@typo
    has raftfs@typo ActiveState inactive # and is not restarted for ever
    await logged raftfs@typo /etc/raftfs/typo.conf
}

a_skipped_setting_fails() {
    echo 'export OPTIONS=-nomount' >/etc/raftfs/exported.conf
    fails systemctl start raftfs@exported
    has raftfs@exported ActiveState failed
    [ ! -e /var/lib/raftfs/exported ]
    systemctl reset-failed raftfs@exported
    printf 'OPTIONS=-nomount -addr 127.0.0.1:8099\n  -key /etc/raftfs/key\n' >/etc/raftfs/wrapped.conf
    fails systemctl start raftfs@wrapped
    has raftfs@wrapped ActiveState failed
    [ ! -e /var/lib/raftfs/wrapped ]
    systemctl reset-failed raftfs@wrapped
}

writes_fail_while_a_node_is_down() {
    systemctl stop raftfs@node3
    has raftfs@node3 Result success
    fails mountpoint -q /mnt/node3
    fails touch /mnt/node3/lost
    systemctl start raftfs@node3
    grep -qx value /mnt/node3/key
}

reload_rereads_the_keys() {
    systemctl reload raftfs@node1
    await logged raftfs@node1 'keys reloaded'
}

a_killed_node_is_restarted() {
    systemctl kill --kill-whom=main --signal KILL raftfs@node3
    await has raftfs@node3 NRestarts 1
    await_healthy
}

# answers STATUS PATH [TOKEN]
answers() {
    [ "$(curl -s -o /run/reply -w '%{http_code}' -H "Authorization: Bearer ${3:-}" "http://127.0.0.1:8500$2")" = "$1" ]
}

# The commands are those in the documentation. The service stays up for the remaining cases.
the_status_page_runs_as_its_own_user() {
    mkdir -m 750 /mnt/node1/app
    (umask 027 && echo 5432 >/mnt/node1/app/port && echo secret >/mnt/node1/private)
    cd /root
    echo 'first-token-0123456789 ro' >tokens
    sed -n '/^## As a service/,/^### /s/^    //p' /usr/share/doc/raftfs/docs/http.md |
        sed 's,/mnt/raft,/mnt/node1,' | bash -e
    [ "$(stat -c %U "/proc/$(systemctl show --property MainPID --value raftfs-http@node1)")" = raftfs-http ]
    [ "$(id -u raftfs-http)" = 60851 ]
    await answers 200 /health
    answers 200 /api/keys/app/port first-token-0123456789
    grep -q 5432 /run/reply
    answers 403 /api/keys/private first-token-0123456789
    echo 'second-token-0123456789 rw' >/etc/raftfs-http/tokens
    systemctl reload raftfs-http@node1
    await answers 403 /api/keys/app/port first-token-0123456789
    answers 200 /api/keys/app/port second-token-0123456789
    curl -sSf -o /run/reply -X PUT -d 10 'http://127.0.0.1:8500/v1/kv/app/pool/size?token=second-token-0123456789'
    [ "$(cat /mnt/node1/app/pool/size)" = 10 ]
    fails logged raftfs-http@node1 token-0123456789
}

# consul METHOD PATH [BODY]: prints the answer, unless it is a refusal.
consul() {
    curl -sSf -X "$1" -d "${3:-}" -H 'X-Consul-Token: second-token-0123456789' "http://127.0.0.1:8500/v1/$2"
}

new_session() { consul PUT session/create "$1" | cut -d '"' -f 4; }
acquires() { [ "$(consul PUT "kv/app/leader?acquire=$1")" = true ]; }
is_free() { [[ $(consul GET "kv/$1") == *'"Value":null,"CreateIndex"'* ]]; }

# Without the documentation's line for sessions, the refusal must name one that is enough.
sessions_work_under_the_unit() {
    local holder rival
    holder=$(new_session '{}')
    [ "$(consul PUT "session/destroy/$holder")" = true ]
    rm -r '/mnt/node1/.#sessions'
    curl -s -X PUT 'http://127.0.0.1:8500/v1/session/create?token=second-token-0123456789' |
        sed -n 's/.*As root, run: //p' | bash -e
    holder=$(new_session '{"TTL": "1h", "LockDelay": "1s"}')
    rival=$(new_session '{"Behavior": "delete"}')
    acquires "$holder"
    systemctl restart raftfs-http@node1
    consul PUT "session/renew/$holder" >/run/reply
    [ "$(consul PUT "kv/app/leader?acquire=$rival")" = false ]
    [ "$(consul PUT "session/destroy/$holder")" = true ]
    await acquires "$rival"
    [ "$(consul PUT "session/destroy/$rival")" = true ]
    [ ! -e /mnt/node2/app/leader ]
    holder=$(new_session '{"TTL": "2s"}')
    [ "$(consul PUT "kv/app/brief?acquire=$holder")" = true ]
    await is_free app/brief
}

# Its sandbox has a mount namespace, which must neither keep the old mount nor miss the new one.
the_status_page_follows_its_mount() {
    systemctl stop raftfs@node1
    answers 503 /health
    grep -q 'no raftfs is mounted' /run/reply
    systemctl restart raftfs-http@node1
    systemctl start raftfs@node1
    await answers 200 /api/keys/app/port second-token-0123456789
    await_healthy
}

# The drop-in is the reference's. Setup's differs only by Wants=, which start_holder uses.
a_service_follows_its_mount() {
    mkdir /etc/systemd/system/app.service.d
    sed -n '/^## A service that stops with its node/,/^## /s/^    //p' \
        /usr/share/doc/raftfs/docs/reference/nodes.md |
        sed 's,node1,node3,; s,/mnt/raft,/mnt/node3,' >/etc/systemd/system/app.service.d/raftfs.conf
    cat >/etc/systemd/system/app.service <<'UNIT'
[Service]
ExecStart=/bin/sh -c 'cat /mnt/node3/key >/run/app.read && exec sleep infinity'
ExecStop=-/bin/cp /mnt/node3/.status /srv/app.stopped
[Install]
WantedBy=multi-user.target
UNIT
    systemctl stop raftfs@node3
    systemctl enable --now app
    await grep -qsx value /run/app.read
    rm /run/app.read
    systemctl restart raftfs@node3
    await grep -qsx value /run/app.read
    rm /run/app.read
    systemctl kill --kill-whom=main --signal KILL raftfs@node3
    await grep -qsx value /run/app.read
    systemctl stop raftfs@node3
    fails systemctl is-active --quiet app
    systemctl start app
}

fstab_mounts_again_at_once() {
    local node4=id=node4,addr=127.0.0.1:8004,join=127.0.0.1:8001,key=/etc/raftfs/key,nonvoter
    mkdir /mnt/node4
    echo "raftfs /mnt/node4 raftfs _netdev,nofail,$node4" >>/etc/fstab
    systemctl daemon-reload
    mount /mnt/node4
    mount -o remount /mnt/node4
    for _ in 1 2 3; do
        umount /mnt/node4
        mount /mnt/node4
        grep -qx value /mnt/node4/key
    done
    for _ in 1 2 3; do
        systemctl restart mnt-node4.mount
        grep -qx value /mnt/node4/key
    done
    await status_has node4 'health: ok'
}

an_upgrade_restarts_no_node() {
    local pid server
    pid=$(systemctl show --property MainPID --value raftfs@node1)
    server=$(systemctl show --property MainPID --value raftfs-http@node1)
    chmod o+r /etc/raftfs-http/tokens
    dpkg -i /opt/raftfs-http_*.deb 2>/run/said
    grep -q 'still runs the previous version' /run/said
    has raftfs-http@node1 MainPID "$server"
    chmod o= /etc/raftfs-http/tokens
    dpkg -i /opt/raftfs{,-http}_*.deb
    fails has raftfs-http@node1 MainPID "$server"
    has raftfs@node1 MainPID "$pid"
    has raftfs@node1 NeedDaemonReload no
    await answers 200 /health
    for k in 1 2 3; do systemctl restart raftfs@node$k; done
    echo "before the reboot" >/mnt/node2/key
}

# The processes of the nodes and of the service that depends on one, with their binaries.
processes() {
    local unit pid
    for unit in raftfs@node{1,2,3} app; do
        pid=$(systemctl show --property MainPID --value "$unit")
        echo "$pid $(readlink "/proc/$pid/exe")"
    done
}

an_upgrade_in_place_keeps_files_and_locks() {
    local before node
    await_healthy
    await has app SubState running
    before=$(processes)
    exec 8>>/mnt/node1/held 9>>/mnt/node4/held
    flock 8
    dpkg -i /opt/raftfs_*.deb 8>&- 9>&-
    [[ $(processes) == *"(deleted)"* ]]
    for node in node1 node2 node3 node4; do
        raftfsctl -m "/mnt/$node" restart
        await_healthy
    done
    [ "$before" = "$(processes)" ]
    has raftfs@node1 SubState running
    has mnt-node4.mount SubState mounted
    await logged raftfs@node1 'restarted in place'
    fails flock --nonblock /mnt/node2/held true
    echo one >&8
    echo four >&9
    exec 8>&- 9>&-
    [ "$(flock /mnt/node2/held xargs -a /mnt/node2/held)" = "one four" ]
    rm -r /mnt/node2/on-node1
    watch_as_nobody node1
}

the_watchdog_is_fed_after_a_restart() {
    local fed
    mkdir /etc/systemd/system/raftfs@node1.service.d
    printf '[Service]\nWatchdogSec=20s\n' >/etc/systemd/system/raftfs@node1.service.d/watchdog.conf
    systemctl daemon-reload
    systemctl restart raftfs@node1
    raftfsctl -m /mnt/node1 restart
    for _ in 1 2; do
        fed=$(systemctl show --property WatchdogTimestampMonotonic --value raftfs@node1)
        await fails has raftfs@node1 WatchdogTimestampMonotonic "$fed"
    done
    status_has node1 'restarts: 1'
    systemctl revert raftfs@node1
}

# An rw client under the unit, and an ro one in fstab. Both stay for the second boot.
clients_run_under_the_unit_and_from_fstab() {
    sed -i '/^OPTIONS=/s/$/ -client-addr 127.0.0.1:8101/' /etc/raftfs/node1.conf
    systemctl restart raftfs@node1
    raftfsctl -m /mnt/node1 volume create web
    raftfsctl -m /mnt/node1 client add writer web rw >/etc/raftfs/writer.key
    raftfsctl -m /mnt/node1 client add reader web ro >/etc/raftfs/reader.key
    mkdir /mnt/writer /mnt/reader
    printf 'MOUNTPOINT=/mnt/writer\nOPTIONS=-key /etc/raftfs/writer.key -connect 127.0.0.1:8101\n' \
        >/etc/raftfs/writer.conf
    systemctl enable --now raftfs@writer
    echo "web /mnt/reader raftfs _netdev,nofail,id=reader,key=/etc/raftfs/reader.key,connect=127.0.0.1:8101" >>/etc/fstab
    systemctl daemon-reload
    systemctl start mnt-reader.mount
    exec 8>/mnt/writer/key
    flock 8
    raftfsctl -m /mnt/writer restart
    fails flock --nonblock /mnt/node2/web/key true
    echo "from a client" >&8
    exec 8>&-
    await grep -qx "from a client" /mnt/reader/key
    systemctl reload raftfs@writer
    await logged raftfs@writer 'keys reloaded'
    await status_has writer 'health: ok'
    await status_has reader 'health: ok'
    [ "$(raftfsctl -m /mnt/node2 client list | grep -c member=node1)" = 2 ]
}

# ---- -o linger, on node3. The service `holder` has a file open there. ----

keepers() { { grep -lsx raftfs-keeper /proc/[0-9]*/comm || true; } | cut -d / -f 3; }
has_no_keeper() { [ -z "$(keepers)" ]; }
main_pid() { systemctl show --property MainPID --value "$1"; }
has_unit_keeper() { has raftfs-keeper@node3 MainPID "$(keepers)" && status_has node3 'keeper: standalone'; }

# node3_unit SETTING...: replaces those of the last call.
node3_unit() {
    mkdir -p /run/systemd/system/raftfs@node3.service.d
    printf '%s\n' '[Service]' "$@" >/run/systemd/system/raftfs@node3.service.d/test.conf
    systemctl daemon-reload
}

# node3_options OPTIONS: likewise.
node3_options() { sed -i "/^OPTIONS=/ { s/ -o linger=.*//; s/\$/${1:+ $1}/ }" /etc/raftfs/node3.conf; }

# start_holder Wants|Requires: with the manual's drop-in. At each SIGHUP it writes to its one descriptor.
start_holder() {
    mkdir -p /run/systemd/system/holder.service.d
    sed "s/^Requires=/$1=/" /etc/systemd/system/app.service.d/raftfs.conf \
        >/run/systemd/system/holder.service.d/raftfs.conf
    cat >/run/systemd/system/holder.service <<'UNIT'
[Service]
ExecStart=/usr/bin/python3 -c 'import os, signal; signal.pthread_sigmask(signal.SIG_BLOCK, [1]); \
    fd = os.open("/mnt/node3/holder", os.O_WRONLY | os.O_CREAT | os.O_APPEND); os.ftruncate(fd, 0); os.write(fd, b"."); \
    [os.write(fd, b".") for _ in iter(lambda: signal.sigwait([1]), 0)]'
TimeoutStopSec=infinity
UNIT
    systemctl daemon-reload
    systemctl stop holder
    rm -f /mnt/node2/holder
    systemctl start holder
    await test -s /mnt/node2/holder
    holder=$(main_pid holder)
}

holder_goes_on() {
    local before
    before=$(cat /mnt/node2/holder)
    kill -HUP "$holder"
    await grep -qxF "$before." /mnt/node2/holder
    has holder MainPID "$holder"
}

# outlives COMMAND...: which ends node3's daemon.
outlives() {
    local daemon keeper
    await has raftfs@node3 SubState running
    await has_unit_keeper
    daemon=$(main_pid raftfs@node3) keeper=$(keepers)
    "$@"
    await fails has raftfs@node3 MainPID "$daemon"
    await has raftfs@node3 SubState running
    holder_goes_on
    has raftfs-keeper@node3 MainPID "$keeper"
}

kill_node3() { systemctl kill --kill-whom=main --signal KILL raftfs@node3; }

# The next daemon is not due before the tests' end.
between_two_daemons() {
    node3_unit RestartSec=1h
    kill_node3
    await has raftfs@node3 SubState auto-restart
}

mount_has_ended() {
    await has_no_keeper
    [[ $(cat /mnt/node3/key 2>&1 || true) == *"not connected"* ]]
}

without_linger_no_process_outlives_the_daemon() {
    has_no_keeper
    between_two_daemons
    await fails grep -qs raftfs@node3 /proc/[0-9]*/cgroup
    mount_has_ended
    node3_unit RestartSec=100ms
    systemctl restart raftfs@node3
}

linger_begins_under_an_open_file() {
    systemctl stop app # it has Requires=
    start_holder Wants
    node3_options '-o linger=1h'
    raftfsctl -m /mnt/node3 restart --reread
    status_has node3 'keeper: standalone'
    outlives kill_node3
    outlives systemctl kill --signal KILL raftfs@node3
    raftfsctl -m /mnt/node3 restart
    outlives kill_node3
    await_healthy
}

a_keeper_that_is_killed_or_cannot_start_is_replaced() {
    local keeper
    keeper=$(keepers)
    kill -KILL "$keeper"
    await fails has raftfs-keeper@node3 MainPID "$keeper"
    outlives kill_node3
    systemctl stop raftfs-keeper@node3.socket
    await status_has node3 'health: degraded: linger is off: raftfs-keeper@node3.service'
    systemctl restart raftfs-keeper@node3.socket
    await_healthy
    outlives kill_node3
}

an_upgrade_starts_the_keepers_socket_and_stops_no_keeper() {
    local keeper
    keeper=$(keepers)
    systemctl stop raftfs-keeper@node2.socket
    dpkg -i /opt/raftfs_*.deb
    has raftfs-keeper@node2.socket SubState listening
    has raftfs-keeper@node3 MainPID "$keeper"
}

# As the daemon's child that replays changes for inotify may be. Its exit waits for the next daemon.
a_process_in_a_call_delays_no_restart() {
    sleep infinity >>/mnt/node3/stuck &
    await test -e /mnt/node2/stuck
    echo $! >"/sys/fs/cgroup$(systemctl show --property ControlGroup --value raftfs@node3)/cgroup.procs"
    outlives systemctl kill --signal KILL raftfs@node3
    fails wait $!
}

freeze_node3() { kill -STOP "$(main_pid raftfs@node3)"; }

the_mount_outlives_the_watchdog() {
    node3_unit RestartSec=100ms WatchdogSec=10s
    outlives kill_node3
    node3_unit RestartSec=100ms
    outlives freeze_node3
    logged raftfs@node3 'Watchdog timeout'
}

# Without the memory controller in cgroup v2, systemd cannot do it, and boot.sh lends one of v1.
exhaust_memory() {
    if [ -d /run/memory ]; then
        main_pid raftfs@node3 >/run/memory/cgroup.procs
        await oom_kills_daemon "$(main_pid raftfs@node3)"
        grep -qx 'oom_kill [1-9][0-9]*' /run/memory/memory.oom_control
    else
        node3_unit RestartSec=1h OOMPolicy=kill MemorySwapMax=0 MemoryMax=64K
        await logged raftfs@node3 'killed by the OOM killer'
        await has raftfs@node3 SubState auto-restart
        node3_unit RestartSec=100ms
        await has raftfs@node3 SubState running
    fi
}

# oom_kills_daemon PID: only what it allocates in that cgroup counts.
oom_kills_daemon() {
    head -c 4M /dev/urandom >/mnt/node2/ballast
    fails has raftfs@node3 MainPID "$1"
}

the_mount_outlives_an_oom_kill() {
    outlives exhaust_memory
    rm -f /mnt/node2/ballast
}

programs_outlive_kills_under_the_unit() {
    python3 /opt/kills_under_unit.py node3 node2 20
    holder_goes_on
    rm -r /mnt/node2/jobs
}

a_stop_ends_a_lingering_mount() {
    systemctl stop raftfs@node3
    await has_no_keeper
    fails mountpoint -q /mnt/node3
    start_holder Wants
    between_two_daemons
    kill -HUP "$holder"
    systemctl stop raftfs@node3
    mount_has_ended
    await has holder Result exit-code
    node3_unit RestartSec=100ms
}

stop_linger_lasts_for_a_restart_only() {
    node3_options '-o linger=1h,stop=linger'
    start_holder Wants
    outlives systemctl restart raftfs@node3
    systemctl stop raftfs@node3
    mount_has_ended
}

# Why the manual prescribes Wants=: the daemon waits for the service's stop, which waits in close(2).
requires_holds_up_the_next_daemon() {
    node3_options '-o linger=5s'
    start_holder Requires
    kill_node3
    await logged raftfs-keeper@node3 'no daemon has come in time'
    await has raftfs@node3 SubState running
    await fails has holder MainPID "$holder"
}

linger_ends_under_an_open_file() {
    start_holder Wants
    node3_options ''
    raftfsctl -m /mnt/node3 restart --reread
    await has_no_keeper
    holder_goes_on
    systemctl stop holder
    without_linger_no_process_outlives_the_daemon
}

# The second boot finds out whether the service has stopped before its mount.
a_shutdown_begins_with_a_daemon() {
    node3_options '-o linger=1h,stop=linger'
    systemctl restart raftfs@node3
    start_holder Wants
    systemctl start app
}

# ---- The first boot's end ----

# From the next boot on, node1's default data directory and node2's -data are on disks that appear
# only when /run/disks-ready does.
data_moves_to_late_disks() {
    systemctl is-active --quiet app
    rm /srv/app.stopped
    systemctl stop raftfs@node1 raftfs@node2
    mv /var/lib/raftfs/node1 /srv/disk1
    mv /data /srv/disk2
    mkdir /var/lib/raftfs/node1 /data
    cat >/etc/systemd/system/late-disks.service <<'UNIT'
[Unit]
DefaultDependencies=no
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=/bin/sh -c 'until [ -e /run/disks-ready ]; do sleep 0.1; done'
UNIT
    cat >>/etc/fstab <<'FSTAB'
/srv/disk1 /var/lib/raftfs/node1 none bind,nofail,x-systemd.requires=late-disks.service
/srv/disk2 /data none bind,nofail,x-systemd.requires=late-disks.service
FSTAB
}

first_boot=(three_nodes_start one_command_enables_the_nightly_backup
    another_users_watcher_sees_remote_changes a_stricter_sandbox_is_reported
    a_mistyped_name_fails a_skipped_setting_fails writes_fail_while_a_node_is_down
    reload_rereads_the_keys a_killed_node_is_restarted the_status_page_runs_as_its_own_user
    sessions_work_under_the_unit the_status_page_follows_its_mount a_service_follows_its_mount
    fstab_mounts_again_at_once an_upgrade_restarts_no_node an_upgrade_in_place_keeps_files_and_locks
    the_watchdog_is_fed_after_a_restart clients_run_under_the_unit_and_from_fstab
    without_linger_no_process_outlives_the_daemon linger_begins_under_an_open_file
    a_keeper_that_is_killed_or_cannot_start_is_replaced
    an_upgrade_starts_the_keepers_socket_and_stops_no_keeper a_process_in_a_call_delays_no_restart
    the_mount_outlives_the_watchdog the_mount_outlives_an_oom_kill
    programs_outlive_kills_under_the_unit a_stop_ends_a_lingering_mount
    stop_linger_lasts_for_a_restart_only requires_holds_up_the_next_daemon linger_ends_under_an_open_file
    a_shutdown_begins_with_a_daemon data_moves_to_late_disks)

# ---- Second boot: of the voters, only node3 has its data ----

logins_work_without_a_quorum() {
    await has raftfs@node3 SubState start-post
    await has systemd-user-sessions ActiveState active
    [ ! -e /run/nologin ]
    has raftfs@node3 SubState start-post
    [ ! -e /run/app.read ]
}

a_client_serves_its_last_state() {
    await has mnt-reader.mount SubState mounted
    grep -qx "from a client" /mnt/reader/key
    await status_has reader 'health: no member is reachable'
}

the_service_stopped_before_its_mount() {
    grep -q '^health: ' /srv/app.stopped
}

nodes_wait_for_their_disks() {
    await logged raftfs@node2 '/data, which is in /etc/fstab but not mounted'
    has raftfs@node1 ExecMainPID 0
    [ -z "$(find /data /var/lib/raftfs/node1 -mindepth 1)" ]
    fails touch /mnt/node1/lost # protected since the last boot
    touch /run/disks-ready
    await_healthy
    await answers 200 /health
    await grep -qsx "before the reboot" /run/app.read
    await grep -qsx "before the reboot" /mnt/node4/key
    await status_has writer 'health: ok'
    await status_has reader 'health: ok'
}

data_survives_a_purge() {
    umount /mnt/node4 /mnt/reader
    systemctl stop raftfs@{writer,node1,node2}
    has raftfs-http@node1 ActiveState active
    apt-get purge -y -q raftfs raftfs-http >/tmp/purge.log 2>&1
    grep -q 'raftfs@node3.service is still active' /tmp/purge.log
    systemctl stop raftfs@node3
    has raftfs-http@node1 MainPID 0
    [ ! -e /usr/bin/raftfs ]
    ls /var/lib/raftfs/node3/store.db /etc/raftfs/key /etc/raftfs/node1.conf
    dpkg -i /opt/raftfs_*.deb
    systemctl start raftfs@node{1,2,3}
    grep -qx "before the reboot" /mnt/node2/key
}

# boot.sh fails unless the shutdown ends. With -o linger=1h, the holder would delay it for so long.
a_shutdown_begins_between_two_daemons() {
    start_holder Wants
    await has_unit_keeper
    between_two_daemons
}

second_boot=(logins_work_without_a_quorum a_client_serves_its_last_state
    the_service_stopped_before_its_mount nodes_wait_for_their_disks data_survives_a_purge
    a_shutdown_begins_between_two_daemons)

case $1 in
first_boot) cases=("${first_boot[@]}") && systemctl is-system-running --wait ;;
second_boot) cases=("${second_boot[@]}") ;;
esac
for name in "${cases[@]}"; do
    "$name"
    echo "ok: $name"
done
