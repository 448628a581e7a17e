/* SPDX-License-Identifier: MIT */
#include "daemon/health_conditions.h"

#include <stdarg.h>
#include <stdio.h>

#include "disk/disk_watch.h"

#define ROW(constant, name, reporter) [constant] = {name, HEALTH_BY_##reporter},
static const struct {
    const char *name;
    enum health_reporter reporter;
} conditions[HEALTH_CONDITIONS] = {[HEALTH_OK] = {"ok", HEALTH_BY_BOTH},
                                   HEALTH_CONDITION_LIST(ROW)};

const char *health_name(enum health_condition condition)
{
    return conditions[condition].name;
}

bool health_is_reported_by(enum health_condition condition, enum health_reporter reporter)
{
    return conditions[condition].reporter & reporter;
}

enum health_condition health_add(struct text *t, enum health_condition condition,
                                 const char *format, ...)
{
    char words[HEALTH_BYTES];
    va_list args;
    va_start(args, format);
    vsnprintf(words, sizeof(words), format, args);
    va_end(args);
    text_add(t, "%s", words);
    return condition;
}

enum health_condition health_watched_calls(struct text *t, uint64_t now_us)
{
    switch (disk_watch_describe(t, now_us)) {
    case DISK_WATCH_STALLED:
        return HEALTH_DISK_STALLED;
    case DISK_WATCH_FAILING:
        return HEALTH_DISK_FAILING;
    case DISK_WATCH_OK:
        break;
    }
    return HEALTH_OK;
}

enum health_condition health_finish(struct text *t, enum health_condition condition,
                                    const char *conf_file, const char *key_file)
{
    if (conf_file)
        text_add(t, "%s%s", t->used ? ". Also: " : "", conf_file);
    if (key_file)
        text_add(t, "%s%s", t->used ? ". Also: " : "", key_file);
    if (condition != HEALTH_OK)
        return condition;
    return conf_file  ? HEALTH_CONF_FILE
           : key_file ? HEALTH_KEY_FILE
                      : health_add(t, HEALTH_OK, "ok");
}
