/* SPDX-License-Identifier: MIT */
#include "options/table.h"

#include <string.h>

#include "options/values.h"

static const struct option_row rows[] = {
    {"id", FORM_BOTH, true, FOR_ALL, options_set_name},
    {"addr", FORM_BOTH, true, FOR_MEMBERS, options_set_addr},
    {"advertise", FORM_BOTH, true, FOR_MEMBERS, options_set_advertise},
    {"join", FORM_BOTH, true, FOR_MEMBERS, options_set_join},
    {"bootstrap", FORM_BOTH, false, FOR_MEMBERS, options_set_bootstrap},
    {"bootstrap-expect", FORM_BOTH, true, FOR_MEMBERS, options_set_bootstrap_expect},
    {"bootstrap_expect", FORM_O, true, FOR_MEMBERS, options_set_bootstrap_expect},
    {"client-addr", FORM_BOTH, true, FOR_MEMBERS, options_set_client_addr},
    {"connect", FORM_BOTH, true, FOR_ALL, options_set_connect},
    {"data", FORM_BOTH, true, FOR_ALL, options_set_data},
    {"key", FORM_BOTH, true, FOR_ALL, options_set_key_file},
    {"new-key", FORM_DASH, false, FOR_ALL, options_print_new_key},
    {"nonvoter", FORM_BOTH, false, FOR_MEMBERS, options_set_nonvoter},
    {"nomount", FORM_DASH, false, FOR_MEMBERS, options_set_nomount},
    {"recover", FORM_DASH, false, FOR_MEMBERS, options_set_recover},
    {"force", FORM_DASH, false, FOR_ALL, options_set_force},
    {"cut-log", FORM_DASH, false, FOR_ALL, options_set_cut_log},
    {"restore", FORM_DASH, true, FOR_MEMBERS, options_set_restore},
    {"check-backup", FORM_DASH, true, FOR_ALL, options_set_check_backup},
    {"help", FORM_DASH, false, FOR_ALL, options_print_help},
    {"version", FORM_DASH, false, FOR_ALL, options_print_version},
    {"timeout", FORM_O, true, FOR_ALL, options_set_timeout},
    {"lock_lease", FORM_O, true, FOR_MEMBERS, options_set_lock_lease},
    {"consistency", FORM_O, true, FOR_ALL, options_set_consistency},
    {"lease", FORM_O, true, FOR_MEMBERS, options_set_lease},
    {"voters", FORM_O, true, FOR_MEMBERS, options_set_voters},
    {"remove_after", FORM_O, true, FOR_MEMBERS, options_set_remove_after},
    {"snapshot", FORM_O, true, FOR_MEMBERS, options_set_snapshot},
    {"keep", FORM_O, true, FOR_MEMBERS, options_set_retention},
    {"history", FORM_O, true, FOR_MEMBERS, options_set_history},
    {"scrub", FORM_O, true, FOR_MEMBERS, options_set_scrub},
    {"linger", FORM_O, true, FOR_ALL, options_set_linger},
    {"stop", FORM_O, true, FOR_ALL, options_set_stop},
    {"log", FORM_O, true, FOR_ALL, options_set_log},
    {"protect", FORM_O, true, FOR_ALL, options_set_protect},
    {"special", FORM_O, true, FOR_ALL, options_set_special},
    {"spin", FORM_O, true, FOR_ALL, options_set_spin},
};

enum { ROWS = sizeof(rows) / sizeof(rows[0]), FIRST_VAL = 256 /* above the short options */ };

const struct option_row *options_find_row(const char *text, enum option_form form)
{
    size_t bytes = strcspn(text, "=");
    for (const struct option_row *row = rows; row < rows + ROWS; row++)
        if (row->form & form && strlen(row->name) == bytes && strncmp(row->name, text, bytes) == 0)
            return row;
    return NULL;
}

const struct option *options_for_getopt(void)
{
    static struct option all[ROWS + 1];
    struct option *next = all;
    for (int i = 0; i < ROWS; i++)
        if (rows[i].form & FORM_DASH)
            *next++ =
                (struct option){.name = rows[i].name,
                                .has_arg = rows[i].has_value ? required_argument : no_argument,
                                .val = FIRST_VAL + i};
    return all;
}

const struct option_row *options_row_of(int val)
{
    return val >= FIRST_VAL && val < FIRST_VAL + ROWS ? &rows[val - FIRST_VAL] : NULL;
}
