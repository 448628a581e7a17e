/* SPDX-License-Identifier: MIT */
#include "ctl/parser.h"

#include <ctype.h>
#include <getopt.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>

#include "base/spelling.h"
#include "base/text.h"
#include "ctl/suggestion.h"

/* ---- The table in getopt's form ---- */

enum { LONG_FLAG = UCHAR_MAX + 1 }; /* getopt returns a letter, or this plus a flag */

/* Whose flags are being read, or NULL. Before its name, that is the first word that names one. */
static const struct command *command;
static bool is_after_name;

static bool may_take(enum flag flag)
{
    for (const struct command *form = command; form; form = command_next_form(form))
        if (command_flag(form, flag))
            return true;
    return false;
}

/* Whether its name means an older flag here, as --at means --atomic to sync. */
static bool is_hidden(const struct flag_row *row)
{
    for (enum flag flag = FLAG_FIRST; flag < FLAG_END; flag++) {
        const struct flag_row *older = &flag_table[flag];
        if (older->name && older->generation < row->generation &&
            strncmp(older->name, row->name, strlen(row->name)) == 0 && may_take(flag))
            return true;
    }
    return false;
}

/* Whether an abbreviation of that flag also fits later flags, and no others. */
static bool wins_abbreviation(const struct flag_row *row, size_t bytes)
{
    bool is_shared = false;
    for (const struct flag_row *other = flag_table; other < flag_table + FLAG_END; other++) {
        if (other == row || !other->name || strncmp(other->name, row->name, bytes) != 0 ||
            is_hidden(other))
            continue;
        if (other->generation <= row->generation || !other->name[bytes])
            return false;
        is_shared = true;
    }
    return is_shared;
}

static void add_long_option(struct array *options, enum flag flag, size_t bytes)
{
    const struct flag_row *row = &flag_table[flag];
    char *name = memory_strdup(row->name);
    name[bytes] = '\0';
    int has_arg = row->implied    ? optional_argument
                  : row->argument ? required_argument
                                  : no_argument;
    struct option option = {name, has_arg, NULL, LONG_FLAG + (int)flag};
    array_append(options, &option, sizeof(option));
}

/* getopt accepts only unique abbreviations, so the others that have a meaning become names. */
static const struct option *long_options(void)
{
    static struct array tables[2]; /* before and after the command's name; until the exit */
    struct array *options = &tables[is_after_name];
    if (options->data)
        return (void *)options->data;
    for (enum flag flag = FLAG_FIRST; flag < FLAG_END; flag++) {
        const char *name = flag_table[flag].name;
        for (size_t bytes = name && !is_hidden(&flag_table[flag]) ? strlen(name) : 0; bytes > 0;
             bytes--)
            if (!name[bytes] || wins_abbreviation(&flag_table[flag], bytes))
                add_long_option(options, flag, bytes);
    }
    array_append(options, &(struct option){0}, sizeof(struct option));
    return (void *)options->data;
}

static void add_letters(struct text *letters)
{
    for (const struct flag_row *row = flag_table; row < flag_table + FLAG_END; row++)
        if (row->letter)
            text_add(letters, "%c%s", row->letter, row->argument ? ":" : "");
}

/* FLAG_NONE if getopt has returned an error. */
static enum flag flag_of(int option)
{
    for (enum flag flag = FLAG_FIRST; flag < FLAG_END; flag++)
        if (option == flag_table[flag].letter || option == LONG_FLAG + (int)flag)
            return flag;
    return FLAG_NONE;
}

/* ---- Refusals ---- */

/* "; " and the right form of an option that was typed as `word`, or "". */
static const char *advise(const char *word)
{
    static char advice[64];
    char name[SPELLING_NAME_BYTES];
    spelling_option_name(word, name);
    const char *form = suggestion_option(name);
    const struct option *nearest =
        strlen(name) > 1 ? spelling_nearest_option(name, long_options()) : NULL;
    if (form)
        snprintf(advice, sizeof(advice), "; use %s", form);
    else if (nearest)
        snprintf(advice, sizeof(advice), "; did you mean --%s%s?",
                 flag_table[flag_of(nearest->val)].name,
                 !nearest->has_arg && strchr(word, '=') ? ", without a value" : "");
    return form || nearest ? advice : "";
}

/*
 * Whether getopt has taken a word such as -ttl for -t with a value, which would then be refused.
 * Any word may be the directory of -m.
 */
static bool lacks_a_dash(enum flag flag, const char *word)
{
    return flag != FLAG_MOUNT && optarg == word + 2 && isalpha((unsigned char)*optarg) &&
           *advise(word);
}

/* An unknown option may be a secret, so only its start is shown. */
static int refuse(int option, char **argv)
{
    enum { SHOWN_BYTES = 32 };
    const char *word = argv[optind - 1], *next = argv[optind];
    size_t bytes = strcspn(word, "= \t\r\n");
    if (option == ':')
        return ctl_fail(CTL_USAGE, "%s needs a value", word);
    if (option == '?' && optopt && optopt < LONG_FLAG) {
        /* getopt passes a word such as -json only at its last letter. */
        bool is_inside = next && next[0] == '-' && next[1] != '-' && strchr(next, optopt);
        return ctl_fail(CTL_USAGE, "unknown option -%c%s", optopt, advise(is_inside ? next : word));
    }
    return ctl_fail(CTL_USAGE, "unknown option %.*s%s%s",
                    (int)(bytes < SHOWN_BYTES ? bytes : SHOWN_BYTES), word,
                    word[bytes] == '=' ? "=…" : "", advise(word));
}

/* ---- Reading ---- */

static int store(struct ctl *ctl, const struct flag_row *row, const char *value)
{
    void *member = (char *)ctl + row->member;
    if (row->set)
        return row->set(ctl, value);
    if (row->argument)
        *(const char **)member = value;
    else
        *(bool *)member = true;
    return CTL_DONE;
}

int parser_read_flags(struct ctl *ctl, const struct command *of, bool given[FLAG_END])
{
    const bool anywhere = of && !(of->traits & COMMAND_RUNS_PROGRAM);
    char letters[2 * FLAG_END + 1], **argv = ctl->args;
    struct text text = {.out = letters, .bytes = sizeof(letters)};
    text_add(&text, "%s:", anywhere ? "" : "+");
    add_letters(&text);
    int option, status = CTL_DONE;
    command = of;
    is_after_name = of != nullptr;
    for (int i = 1; !command && i < ctl->arg_count; i++)
        command = command_find(argv[i]);
    optind = 0;
    while (status == CTL_DONE &&
           (option = getopt_long(ctl->arg_count, argv, letters, long_options(), NULL)) != -1) {
        enum flag flag = flag_of(option);
        if (flag == FLAG_NONE) {
            status = ctl->help ? CTL_DONE : refuse(option, argv);
        } else if (lacks_a_dash(flag, argv[optind - 1])) {
            status = refuse(option, argv);
        } else {
            given[flag] = true;
            status = store(ctl, &flag_table[flag], optarg ? optarg : flag_table[flag].implied);
        }
    }
    ctl->args += optind;
    ctl->arg_count -= optind;
    return status;
}
