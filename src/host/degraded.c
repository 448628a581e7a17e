/* SPDX-License-Identifier: MIT */
#include "host/degraded.h"

#include <pthread.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "base/report.h"

#define IS_OFF " is off: "

static const char *const names[FEATURE_COUNT] = {
    [FEATURE_PROCESS_INSPECTION] = "process inspection",
    [FEATURE_REMOTE_INOTIFY] = "inotify across nodes",
    [FEATURE_CONNECTION_GUARD] = "the FUSE connection guard",
    [FEATURE_KEEPER] = "linger",
    [FEATURE_LEDGER] = "linger",
    [FEATURE_MOUNTPOINT_PROTECTION] = "mount point protection",
    [FEATURE_LOCK_RECORD] = "fencing across restarts",
    [FEATURE_BALLAST] = "the disk space reserve",
};

/* Never held while logging, which can block. */
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static char lines[FEATURE_COUNT][DEGRADED_BYTES]; /* empty: the feature is on */

/* Returns whether the feature was off. */
static bool replace_line(enum feature feature, const char *line)
{
    pthread_mutex_lock(&lock);
    bool was_off = lines[feature][0];
    snprintf(lines[feature], DEGRADED_BYTES, "%s", line);
    pthread_mutex_unlock(&lock);
    return was_off;
}

void degraded_set(enum feature feature, const char *format, ...)
{
    char line[DEGRADED_BYTES];
    int used = snprintf(line, sizeof(line), "degraded: %s" IS_OFF, names[feature]);
    va_list args;
    va_start(args, format);
    vsnprintf(line + used, sizeof(line) - (size_t)used, format, args);
    va_end(args);
    if (!replace_line(feature, line))
        report_warn("%s", line);
}

void degraded_clear(enum feature feature)
{
    if (replace_line(feature, ""))
        report_info("%s is on again", names[feature]);
}

bool degraded_describe(char out[DEGRADED_BYTES])
{
    out[0] = '\0';
    pthread_mutex_lock(&lock);
    for (int feature = 0; feature < FEATURE_COUNT && !out[0]; feature++)
        memcpy(out, lines[feature], DEGRADED_BYTES);
    pthread_mutex_unlock(&lock);
    return out[0];
}

bool degraded_reason(enum feature feature, char out[DEGRADED_BYTES])
{
    pthread_mutex_lock(&lock);
    const char *text = strstr(lines[feature], IS_OFF);
    snprintf(out, DEGRADED_BYTES, "%s", text ? text + strlen(IS_OFF) : "");
    pthread_mutex_unlock(&lock);
    return text;
}
