/* SPDX-License-Identifier: MIT */
#include "disk/disk_watch.h"

#include <errno.h>
#include <limits.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "base/stretch.h"
#include "disk/disk_error.h"

static const uint64_t SECOND_US = 1000000;

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct list calls = {{&calls.head, &calls.head}}; /* the oldest first */

/* Failures with less than DISK_RECOVERY_S between them. */
static struct {
    uint64_t first_us, last_us;
    int status; /* of the last; 0: there was none */
    char path[PATH_MAX];
} failures;

static bool has_recent_failure(uint64_t now_us)
{
    return failures.status && now_us < failures.last_us + DISK_RECOVERY_S * SECOND_US;
}

void disk_call_begin(struct disk_call *call, const char *path)
{
    *call = (struct disk_call){.path = path, .began_us = clock_mono_us()};
    pthread_mutex_lock(&lock);
    list_push_back(&calls, &call->link);
    pthread_mutex_unlock(&lock);
}

int disk_call_end_at(struct disk_call *call, int status, uint64_t now_us)
{
    pthread_mutex_lock(&lock);
    list_remove(&call->link);
    if (status < 0 && status != -ENOSPC && status != -EDQUOT) {
        if (!has_recent_failure(now_us))
            failures.first_us = now_us;
        failures.last_us = now_us;
        failures.status = status;
        snprintf(failures.path, sizeof(failures.path), "%s", call->path);
    }
    pthread_mutex_unlock(&lock);
    return status;
}

int disk_call_end(struct disk_call *call, int status)
{
    return disk_call_end_at(call, status, status < 0 ? clock_mono_us() : 0);
}

/* Under the lock; NULL: none. */
static const struct disk_call *stalled_call(uint64_t now_us)
{
    const struct disk_call *oldest = list_entry(list_first(&calls), struct disk_call, link);
    return oldest && now_us >= oldest->began_us + stretched(DISK_STALL_S * SECOND_US) ? oldest
                                                                                      : NULL;
}

bool disk_watch_is_stalled(uint64_t now_us)
{
    pthread_mutex_lock(&lock);
    bool stalled = stalled_call(now_us) != NULL;
    pthread_mutex_unlock(&lock);
    return stalled;
}

enum disk_watch_state disk_watch_describe(struct text *t, uint64_t now_us)
{
    pthread_mutex_lock(&lock);
    const struct disk_call *stalled = stalled_call(now_us);
    bool failing = has_recent_failure(now_us) &&
                   failures.last_us >= failures.first_us + stretched(DISK_FAILING_S * SECOND_US);
    if (stalled)
        text_add(t, "disk stalled: a call on %s has not completed for over %d s; check the disk",
                 stalled->path, DISK_STALL_S);
    else if (failing)
        text_add(t, "disk failing: %s: %s, repeatedly; %s", failures.path,
                 strerror(-failures.status), disk_error_remedy(failures.status));
    pthread_mutex_unlock(&lock);
    return stalled ? DISK_WATCH_STALLED : failing ? DISK_WATCH_FAILING : DISK_WATCH_OK;
}
