/* SPDX-License-Identifier: MIT */
#include "ctl/deploy/results.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "access/json.h"
#include "ctl/paths.h"

enum { BAR_COLUMNS = 20 };

void results_print_line(const char *word, const char *key, bool is_directory)
{
    printf("%s %s%s\n", word, *key ? paths_shown(key) : "", is_directory ? "/" : "");
}

void results_print_changes(const struct deploy *d, size_t first, size_t end)
{
    for (size_t i = first; i < end; i++) {
        const struct deploy_change *change = &d->changes[i];
        results_print_line(deploy_action_name(change->action), change->key, S_ISDIR(change->mode));
    }
    fflush(stdout);
}

void results_show_progress(const struct deploy *d, size_t changes_done)
{
    enum { CHANGE_BYTES = 4096 }; /* what a change weighs in the bar, besides its content */
    uint64_t done = d->bytes_done + changes_done * CHANGE_BYTES;
    uint64_t all = d->bytes + d->change_count * CHANGE_BYTES;
    char bar[BAR_COLUMNS + 1] = {0};
    for (size_t i = 0; i < BAR_COLUMNS; i++)
        bar[i] = i * all < done * BAR_COLUMNS ? '#' : '-';
    ctl_progress("[%s] %" PRIu64 " of %" PRIu64 " bytes, %zu of %zu changes", bar, d->bytes_done,
                 d->bytes, changes_done, d->change_count);
}

void results_add_changes(const struct deploy *d, size_t count)
{
    json_begin_array("changes");
    for (size_t i = 0; i < count; i++) {
        json_begin_object(NULL);
        json_add_string("action", deploy_action_name(d->changes[i].action));
        json_add_bytes("key", d->changes[i].key, strlen(d->changes[i].key));
        json_add_string("type", txn_type_name(d->changes[i].mode));
        json_end_object();
    }
    json_end_array();
}
