#!/bin/sh
# SPDX-License-Identifier: MIT
# install.sh [--remove] - copies this unpacked tarball to /usr/local, or removes its files from there.
#
# The programs also run where they are. The units and `mount -t raftfs` need them installed.
# It starts and stops no process, and never touches a node's key, conf file or data directory.
#
# Each file is replaced by a rename, so running programs keep the old one, and one that starts
# meanwhile never sees half a file. Libraries come before the programs that need them.
set -eu
umask 022

die() { echo "install.sh: $*" >&2; exit 1; }

case $* in
'' | --remove) ;;
*) echo "usage: install.sh [--remove]" >&2 && exit 2 ;;
esac
cd "$(dirname "$0")"
[ -d lib/raftfs ] || die "run the copy that is in the unpacked tarball; packaging/tarball.sh builds that"
[ "$(id -u)" = 0 ] || die "run this as root"

# for_each_file COMMAND: runs COMMAND FILE TARGET.
for_each_file() {
    files=$(find lib bin sbin etc share ! -type d)
    for file in $files; do
        case $file in
        sbin/* | etc/*) "$1" "$file" "/$file" ;; # mount(8) and needrestart do not look in /usr/local
        *) "$1" "$file" "/usr/local/$file" ;;
        esac
    done
}

copy() {
    mkdir -p "${2%/*}"
    rm -f "$2.new"
    cp -P "$1" "$2.new"
    [ -L "$2.new" ] || chmod u+rw,go=u-w "$2.new" # the tarball may have been unpacked with any umask
    mv -f "$2.new" "$2"
}

remove() {
    rm -f "$2"
}

# The package has the same mount helper and unit names, so the two would be mixed.
[ ! -e /usr/bin/raftfs ] || die "/usr/bin/raftfs exists: use that package, or remove it first"

if [ $# = 0 ]; then
    bin/raftfs --version || die "the programs do not run here; they need glibc 2.34 or later, and the processor in the tarball's name"
    for_each_file copy
    mkdir -p /etc/raftfs /etc/raftfs-http
    if command -v systemd-sysusers >/dev/null; then
        systemd-sysusers /usr/local/lib/sysusers.d/raftfs-http.conf
    fi
    echo "Installed in /usr/local. Running nodes keep their version until: raftfsctl restart"
    echo "A member that runs without a cluster key needs one before its next start:" \
        "see \"Adding a cluster key\" in docs/reference/members.md"
else
    for_each_file remove
    rm -rf /usr/local/lib/raftfs /usr/local/share/doc/raftfs # with what earlier versions had there
    echo "Removed from /usr/local. /etc/raftfs, /etc/raftfs-http and /var/lib/raftfs are kept."
    echo "So are the user raftfs-http and your backups. Nodes that run were not stopped."
    if [ -L /etc/systemd/system/timers.target.wants/raftfs-backup.timer ]; then
        echo "The nightly backup is still enabled; end it with: systemctl disable --now raftfs-backup.timer"
    fi
fi
[ -d /run/systemd/system ] || exit 0
systemctl daemon-reload
[ $# = 0 ] || exit 0

# A node that kept running while raftfs was uninstalled has lost its keeper's socket.
# A keeper that runs would stop with its socket.
for unit in $(systemctl list-units --state=active --plain --no-legend 'raftfs@*.service' | cut -d ' ' -f 1); do
    keeper=raftfs-keeper@${unit#*@}
    systemctl is-active --quiet "$keeper" || systemctl restart "${keeper%.service}.socket" || true
done
