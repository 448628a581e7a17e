/* SPDX-License-Identifier: MIT */
/*
 * next.h - how a preloaded library passes on a call that has a buffer.
 *
 * The next definition may be AddressSanitizer's, which checks the buffer. syscall(2) would skip it.
 * Any thread.
 */
#ifndef RAFTFS_FAULTS_NEXT_H
#define RAFTFS_FAULTS_NEXT_H

#include <dlfcn.h>

static inline void *next_definition(_Atomic(void *) *found, const char *name)
{
    if (!*found)
        *found = dlsym(RTLD_NEXT, name);
    return *found;
}

#define NEXT(function)                                           \
    ({                                                           \
        static _Atomic(void *) found;                            \
        (typeof(&(function)))next_definition(&found, #function); \
    })

#endif
