#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
# kernels.sh KERNEL... -- COMMAND... - runs a command on Debian 12's kernels, under QEMU.
#
# FUSE's caching and the locks of /proc differ between kernel versions, even between point releases.
# A KERNEL is `6.1` or `6.12`, the newest of that series; `oldest`, the oldest 6.1 that the archive
# still offers; or a release as uname -r names it, such as 6.1.0-50-amd64. Kernels are unpacked into
# build/kernels, and not installed.
#
# The guest sees this machine's root directory read-only, under a writable overlay, so it runs the
# programs and the build that are here. What it writes to /results stays, in build/kernels/results.
#
# The KERNELs `arm64` (6.1) and `arm64-16k` (6.12, with pages of 16 KiB) are those of the root directory
# that arm64.sh has made, and the guest sees that one. Set RAFTFS to build/arm64/src/raftfs.
#
# Run one guest for each two idle cores. Its processors spin while they wait for each other, so a wakeup
# takes over ten times as long on a busy machine.
#
# COMMAND runs in the top directory of the source. Environment:
#   RAFTFS         the daemon (default: build/none/src/raftfs)
#   QEMU_ACCEL     kvm is much faster, where it works (default: tcg)
#   QEMU_NIC       the guest's network card, as for QEMU's -nic (default: none)
#   QEMU_LIMIT_S   a guest that runs for longer is stopped, and fails (default: no limit)
set -euo pipefail
cd -P "$(dirname "$0")/.."
export LC_ALL=C.UTF-8 # apt-cache translates its output

declare -A metapackages=([6.1]=linux-image-amd64 [6.12]=linux-image-6.12-amd64)
declare -A arm64_kernels=([arm64]='6.1.*-arm64' [arm64-16k]='6.12*-arm64-16k')
modules=(virtio_pci virtio_blk virtio_net 9pnet_virtio 9p crc32c_generic ext4 loop overlay fuse veth bridge)
results=build/kernels/results
usage="usage: kernels.sh oldest|6.1|6.12|arm64|arm64-16k|RELEASE... -- COMMAND..."
patience_s=300
x86_cpu=max,-erms,-fsrm,-la57,-smap # these are slow when emulated

die() { echo "kernels.sh: $*" >&2; exit 2; }

find_package() {
    if [ "$1" = oldest ]; then
        apt-cache search --names-only '^linux-image-6\.1\.0-[0-9]+-amd64$' | cut -d ' ' -f 1 | sort -V | sed -n 1p
    elif [[ $1 = *-amd64 ]]; then
        echo "linux-image-$1"
    else
        apt-cache depends "${metapackages[$1]}" | awk '/Depends: linux-image/ { print $2 }'
    fi
}

# unpack VERSION: leaves that kernel in $root, and its name in $release.
unpack() {
    local package
    package=$(find_package "$1") || true
    [ -n "$package" ] || die "apt knows no kernel for $1; run apt-get update on Debian 12"
    release=${package#linux-image-}
    root=$PWD/build/kernels/$release
    [ ! -f "$root/lib/modules/$release/modules.dep" ] || return 0
    mkdir -p "$root"
    (cd "$root" && apt-get download -qq -o Acquire::Retries=5 -o APT::Sandbox::User=root "$package")
    dpkg-deb -x "$root/$package"_*.deb "$root"
    rm "$root/$package"_*.deb
    depmod -b "$root" "$release"
}

# choose VERSION: also sets the guest's root directory, its machine and its console.
choose() {
    if [ -z "${arm64_kernels[$1]:-}" ]; then
        unpack "$1"
        system=/ console=ttyS0 machine=(qemu-system-x86_64 -accel "${QEMU_ACCEL:-tcg}" -cpu "$x86_cpu")
    else
        root=$PWD/build/arm64-root
        [ -f "$root/etc/passwd" ] || die "first run tests/arm64.sh"
        release=$(find "$root/lib/modules" -maxdepth 1 -name "${arm64_kernels[$1]}" -printf %f)
        system=$root console=ttyAMA0 machine=(qemu-system-aarch64 -machine virt -cpu neoverse-n1)
    fi
    command -v "${machine[0]}" >/dev/null || die "install ${machine[0]} first"
}

# make_initrd: of $release, in $work. Its init runs $job and prints the exit status.
make_initrd() {
    local tree=$work/initrd module number=100
    rm -rf "$tree"
    mkdir -p "$tree"/{bin,modules,dev,host,disk,new,lower/{system,clone}}
    cp "$system/bin/busybox" "$tree/bin/"
    while read -r module; do
        number=$((number + 1))
        xz -dcf "$root/lib/modules/$module" >"$tree/modules/$number.ko"
    done < <(modprobe -d "$root" -S "$release" --show-depends -a "${modules[@]}" |
        awk '$1 == "insmod" && sub(".*/lib/modules/", "") && !seen[$1]++ { print $1 }')
    printf %s "$PWD" >"$tree/clone"
    printf %s "$system" >"$tree/system"
    printf '%s\n' "cd ${PWD@Q}" "export RAFTFS=${RAFTFS@Q} RAFTFS_PATIENCE_S=$patience_s" \
        "export PATH=/usr/sbin:/usr/bin:/sbin:/bin HOME=/root TMPDIR=/scratch CC=${CC@Q}" "$job" >"$tree/job"
    cat >"$tree/init" <<'INIT'
#!/bin/busybox sh
/bin/busybox --install -s /bin
set -e
mount -t devtmpfs dev /dev
for module in /modules/*; do insmod "$module" 2>/dev/null || true; done # some need a CPU feature
mount -t 9p -o ro,trans=virtio,version=9p2000.L,cache=loose,msize=512000 host /host
mount -t ext4 /dev/vda /disk
mkdir -m 1777 /disk/tmp
overlay() {
    mkdir -p "/disk/$1.upper" "/disk/$1.work" "$2"
    mount --bind "/host$(cat "/$1")" "/lower/$1" # an option cannot have every path
    mount -t overlay -o "lowerdir=/lower/$1,upperdir=/disk/$1.upper,workdir=/disk/$1.work" "$1" "$2"
}
overlay system /new
mkdir -p /new/scratch && mount --bind /disk/tmp /new/scratch
mkdir -p /new/results && mount -t 9p -o trans=virtio,version=9p2000.L results /new/results
mount -t proc proc /new/proc
mount -t sysfs sys /new/sys
mount -t devtmpfs dev /new/dev
mount -t tmpfs run /new/run
mkdir /new/dev/shm && mount -t tmpfs shm /new/dev/shm
overlay clone "/new$(cat /clone)" # last, or /run or /dev could hide it
ln -s /proc/self/fd /new/dev/fd
chmod 666 /new/dev/fuse
ip link set lo up
hostname guest # the default name of a node
cp /job /bin/busybox /new/run/
exec switch_root /new /bin/bash -c 'bash /run/job </dev/null 2>&1 | cat
    echo "guest exit status: ${PIPESTATUS[0]}"; /run/busybox poweroff -f'
INIT
    chmod +x "$tree/init"
    (cd "$tree" && find . | cpio --quiet -o -H newc) >"$work/initrd.cpio"
}

# boot LOG: succeeds if the job did. With randomized addresses QEMU would translate each program
# anew at every start, and get slower as the translations pile up. Without the TSC, each reading of
# the clock would go to an emulated device.
boot() {
    rm -f "$work/disk"
    truncate -s 8G "$work/disk"
    mkfs.ext4 -q "$work/disk"
    timeout --foreground --verbose --kill-after 60 "${QEMU_LIMIT_S:-0}" \
        "${machine[@]}" -smp 2 -m 3G -nodefaults -no-reboot \
        -display none -serial stdio -nic "${QEMU_NIC:-none}" \
        -kernel "$root/boot/vmlinuz-$release" -initrd "$work/initrd.cpio" \
        -append "console=$console quiet panic=-1 mitigations=off norandmaps tsc=reliable" \
        -drive "file=$work/disk,format=raw,if=virtio,cache=unsafe" \
        -virtfs local,path=/,mount_tag=host,security_model=none,readonly=on,multidevs=remap \
        -virtfs local,path=$results,mount_tag=results,security_model=none \
        </dev/null | tee "$1"
    grep -q '^guest exit status: 0' "$1"
}

versions=()
while [ $# -gt 0 ] && [ "$1" != -- ]; do
    [[ $1 = oldest || $1 = *-amd64 || -n ${metapackages[$1]:-}${arm64_kernels[$1]:-} ]] || die "$usage"
    versions+=("$1")
    shift
done
[[ ${#versions[@]} -gt 0 && $# -gt 1 ]] || die "$usage"
shift
job=${*@Q}

for package in busybox-static cpio kmod xz-utils e2fsprogs; do
    dpkg-query -W -f='${db:Status-Status}' "$package" 2>/dev/null | grep -qx installed ||
        die "install this Debian package first: $package"
done
RAFTFS=$(realpath -m "${RAFTFS:-build/none/src/raftfs}")
CC=${CC:-cc}
[ -x "$RAFTFS" ] || die "$RAFTFS is not executable; build it, or set RAFTFS to the daemon"

mkdir -p $results
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
failed=()
for version in "${versions[@]}"; do
    choose "$version"
    echo "== Linux $release"
    make_initrd
    boot "build/kernels/$version.log" || failed+=("$version")
done
[ ${#failed[@]} = 0 ] || { echo "kernels.sh: failed on ${failed[*]}; see build/kernels/*.log" >&2; exit 1; }
