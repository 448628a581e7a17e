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

/* The settings of -o are those with a line "  -o NAME=VALUE" in the help. NULL: none is near. */
static const char *nearest_setting(const char *name, const char *rival)
{
    enum { MOST = 32 };
    static const char start[] = "\n  -o ";
    char names[MOST][SPELLING_NAME_BYTES];
    const char *words[MOST + 1] = {rival}, *lines[MOST + 1] = {NULL};
    size_t count = 1;
    for (const char *at = options_usage; count <= MOST && (at = strstr(at, start));) {
        at += strlen(start);
        if (at[strcspn(at, "= ")] != '=')
            continue;
        spelling_option_name(at, names[count - 1]);
        words[count] = names[count - 1];
        lines[count++] = at;
    }
    const char *nearest = spelling_nearest(name, words, count);
    while (--count > 0 && words[count] != nearest)
        continue;
    return lines[count];
}

/* `value` is the word's own, the word after it, or NULL. False: nothing is near. */
static bool find_right_form(const char *word, const char *value, bool behind_o,
                            char form[OPTIONS_FORM_BYTES])
{
    char typed[SPELLING_NAME_BYTES];
    spelling_option_name(word, typed);
    const char *name = equivalent_of(typed);
    const struct option *option = spelling_nearest_option(name, options_for_getopt());
    const char *setting = nearest_setting(name, option ? option->name : "");
    if (*name == '-')
        snprintf(form, OPTIONS_FORM_BYTES, "%s", name);
    else if (setting && value)
        snprintf(form, OPTIONS_FORM_BYTES, "-o %.*s=%s", (int)strcspn(setting, "="), setting,
                 value);
    else if (setting)
        snprintf(form, OPTIONS_FORM_BYTES, "-o %.*s", (int)strcspn(setting, " \n"), setting);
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
