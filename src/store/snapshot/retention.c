/* SPDX-License-Identifier: MIT */
#include "store/snapshot/retention.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/debug_assert.h"
#include "store/snapshot/snapshot_dir.h"
#include "store/sqlite/waiting.h"

static const char letters[RETENTION_UNITS + 1] = "hdw";

/* The epoch began on a Thursday. */
static const struct {
    int64_t seconds;
    int64_t first_s;
} units[RETENTION_UNITS] = {{3600, 0}, {86400, 0}, {7 * 86400, -3 * 86400}};

bool retention_parse(struct retention *k, const char *text)
{
    uint32_t all = 0;
    *k = (struct retention){0};
    for (const char *at = text; at; at = *at ? at + 1 : NULL) {
        char *end = NULL;
        unsigned long periods = isdigit((unsigned char)*at) ? strtoul(at, &end, 10) : 0;
        if (periods == 0 || periods > RETENTION_MAX_PERIODS)
            return false;
        const char *letter = *end ? strchr(letters, *end) : NULL;
        if (!letter || k->periods[letter - letters] || (end[1] != '+' && end[1] != '\0'))
            return false;
        k->periods[letter - letters] = (uint32_t)periods;
        all += (uint32_t)periods;
        at = end + 1;
    }
    return all <= RETENTION_MAX_PERIODS;
}

bool retention_any(const struct retention *k)
{
    return k->periods[RETENTION_HOURS] || k->periods[RETENTION_DAYS] || k->periods[RETENTION_WEEKS];
}

static int64_t period(int unit, int64_t time_ns)
{
    return (time_ns / 1000000000 - units[unit].first_s) / units[unit].seconds;
}

int64_t retention_period(const struct retention *k, int64_t time_ns)
{
    int unit = 0;
    while (k->periods[unit] == 0 && unit < RETENTION_UNITS - 1)
        unit++;
    return period(unit, time_ns);
}

/* Whether no older snapshot is in the same period. */
static bool is_first(const struct snapshot *all, int count, int i, int unit)
{
    int older = i + 1;
    while (older < count && period(unit, all[older].made_ns) != period(unit, all[i].made_ns))
        older++;
    return older == count;
}

int retention_count_ordinary(const struct snapshot *all, int count)
{
    while (count > 0 && all[count - 1].purpose != SNAPSHOT_ORDINARY)
        count--;
    return count;
}

int retention_prune(const struct retention *k, const char *dir, struct snapshot *all, int count,
                    bool again)
{
    debug_assert(waiting_is_allowed());
    char path[SNAPSHOT_PATH_BYTES];
    bool stays[SNAPSHOT_MOST_LISTED] = {false};
    int newest = again && !retention_any(k) ? 1 : SNAPSHOT_KEPT, left = 0;
    const int ordinary = retention_count_ordinary(all, count);
    if (ordinary < count)
        stays[ordinary] = true;
    for (int i = 0; i < ordinary && i < newest; i++)
        stays[i] = true;
    for (int unit = 0; unit < RETENTION_UNITS; unit++)
        for (uint32_t i = 0, found = 0; i < (uint32_t)ordinary && found < k->periods[unit]; i++)
            if (is_first(all, ordinary, (int)i, unit)) {
                stays[i] = true;
                found++;
            }
    for (int i = 0; i < count; i++) {
        snapshot_path(path, dir, all[i].name);
        if (stays[i])
            all[left++] = all[i];
        else
            unlink(path);
    }
    return left;
}
