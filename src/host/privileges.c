/* SPDX-License-Identifier: MIT */
#include "host/privileges.h"

#include <errno.h>
#include <linux/capability.h>
#include <stdint.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

const uint64_t privileges_of_daemon = 1ull << CAP_SYS_ADMIN | 1ull << CAP_SYS_PTRACE |
                                      1ull << CAP_DAC_OVERRIDE | 1ull << CAP_NET_BIND_SERVICE |
                                      1ull << CAP_SYS_RESOURCE;

uint64_t privileges_of_replayer(bool read_only)
{
    return 1ull << CAP_DAC_OVERRIDE | (read_only ? 1ull << CAP_SYS_ADMIN : 0);
}

int privileges_drop(uint64_t kept)
{
    struct __user_cap_header_struct header = {.version = _LINUX_CAPABILITY_VERSION_3};
    struct __user_cap_data_struct sets[2];
    if (geteuid() != 0)
        return 0;
    for (int bit = 0; prctl(PR_CAPBSET_READ, bit) >= 0; bit++)
        if (!(kept >> bit & 1))
            (void)prctl(PR_CAPBSET_DROP, bit); /* a container may not let us, and has less anyway */
    if (syscall(SYS_capget, &header, sets) < 0)
        return -errno;
    for (int i = 0; i < 2; i++) {
        sets[i].permitted &= (uint32_t)(kept >> 32 * i);
        sets[i].effective = sets[i].permitted;
        sets[i].inheritable = 0;
    }
    if (syscall(SYS_capset, &header, sets) < 0 || prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) < 0)
        return -errno;
    return 0;
}

bool privileges_have(int capability)
{
    struct __user_cap_header_struct header = {.version = _LINUX_CAPABILITY_VERSION_3};
    struct __user_cap_data_struct sets[2];
    return syscall(SYS_capget, &header, sets) == 0 &&
           (sets[CAP_TO_INDEX(capability)].effective & CAP_TO_MASK(capability));
}
