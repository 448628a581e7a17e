/* SPDX-License-Identifier: MIT */
#include "options/suggestion.h"

#include <stdio.h>
#include <string.h>

#include "base/spelling.h"
#include "options/message.h"
#include "options/table.h"

/* What other programs call the options here, and the two of FUSE that are in common use. */
static const char *equivalent_of(const char *name)
{
    static const char *const equivalents[][2] = {{"data-dir", "data"},
                                                 {"datadir", "data"},
                                                 {"dir", "data"},
                                                 {"name", "id"},
                                                 {"node", "id"},
                                                 {"node-id", "id"},
                                                 {"address", "addr"},
                                                 {"bind", "addr"},
                                                 {"listen", "addr"},
                                                 {"port", "addr"},
                                                 {"peers", "join"},
                                                 {"retry-join", "join"},
                                                 {"initial-cluster", "join"},
                                                 {"advertise-addr", "advertise"},
                                                 {"key-file", "key"},
                                                 {"keyfile", "key"},
                                                 {"verify", "check-backup"},
                                                 {"configtest", "check-conf"},
                                                 {"validate", "check-conf"},
                                                 {"foreground", "-f"},
                                                 {"d", "-o log=debug"},
                                                 {"debug", "-o log=debug"},
                                                 {"verbose", "-o log=debug"},
                                                 {"allow-other", "-o allow_other"},
                                                 {"ro", "-o ro"},
                                                 {"read-only", "-o ro"}};
    for (size_t i = 0; i < sizeof(equivalents) / sizeof(equivalents[0]); i++)
        if (strcasecmp(name, equivalents[i][0]) == 0)
            return equivalents[i][1];
    return name;
}

/* The option that only -o takes, and that is nearer than the rival; or NULL. */
static const struct option_row *nearest_setting(const char *name, const char *rival)
{
    const struct option_row *nearest = nullptr;
    char best[SPELLING_NAME_BYTES], next[SPELLING_NAME_BYTES];
    const char *const words[] = {best, next};
    spelling_option_name(rival, best);
    for (const struct option_row *row = option_rows; row->name; row++) {
        spelling_option_name(row->name, next);
        if (row->form == FORM_O && spelling_nearest(name, words, 2) == next) {
            memcpy(best, next, sizeof(best));
            nearest = row;
        }
    }
    return nearest;
}

/* `value` is the word's own, the word after it, or NULL. False: nothing is near. */
static bool find_right_form(const char *word, const char *value, bool behind_o,
                            char form[OPTIONS_FORM_BYTES])
{
    char typed[SPELLING_NAME_BYTES];
    spelling_option_name(word, typed);
    const char *name = equivalent_of(typed);
    const struct option *option = spelling_nearest_option(name, options_for_getopt());
    const struct option_row *setting = nearest_setting(name, option ? option->name : "");
    if (*name == '-')
        snprintf(form, OPTIONS_FORM_BYTES, "%s", name);
    else if (setting && setting->operand)
        snprintf(form, OPTIONS_FORM_BYTES, "-o %s=%s", setting->name,
                 value ? value : setting->operand);
    else if (setting)
        snprintf(form, OPTIONS_FORM_BYTES, "-o %s", setting->name);
    else if (option && behind_o && option->has_arg && options_find_row(option->name, FORM_O))
        snprintf(form, OPTIONS_FORM_BYTES, "-o %s=%s", option->name, value ? value : "VALUE");
    else if (option && option->has_arg)
        snprintf(form, OPTIONS_FORM_BYTES, "-%s %s", option->name, value ? value : "VALUE");
    else if (option)
        snprintf(form, OPTIONS_FORM_BYTES, "-%s", option->name);
    return *name == '-' || setting || option;
}

int options_refuse_unknown(const char *word, const char *next)
{
    char form[OPTIONS_FORM_BYTES];
    const char *equals = strchr(word, '=');
    const char *value = equals ? equals + 1 : next && *next != '-' ? next : NULL;
    if (find_right_form(word, value, false, form))
        return options_fail(OPTIONS_USAGE, "unknown option %s; did you mean %s?", word, form);
    return options_fail(OPTIONS_USAGE, "unknown option %s", word);
}

bool options_find_mount_form(const char *option, char form[OPTIONS_FORM_BYTES])
{
    const char *equals = strchr(option, '=');
    return find_right_form(option, equals ? equals + 1 : NULL, true, form);
}
