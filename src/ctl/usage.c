/* SPDX-License-Identifier: MIT */
#include "ctl/usage.h"

#include <string.h>

#include "base/spelling.h"
#include "base/text.h"
#include "ctl/help.h"
#include "ctl/suggestion.h"

enum { TEXT_BYTES = 512 };

/* ---- Choosing ---- */

static bool has_action(const struct ctl *ctl, const struct command *form)
{
    if (!form->action)
        return true;
    return ctl->args[0] ? strcmp(ctl->args[0], form->action) == 0 : command_is_default(form);
}

static int count_operands(const struct ctl *ctl, const struct command *form)
{
    return ctl->arg_count - (form->action && ctl->args[0]);
}

static bool has_all_it_needs(const struct ctl *ctl, const struct command *form,
                             const bool given[FLAG_END])
{
    for (size_t i = 0; i < COMMAND_FLAGS; i++)
        if (form->flags[i].style == STYLE_REQUIRED && !given[form->flags[i].flag])
            return false;
    return count_operands(ctl, form) >= form->least;
}

/* Of the rows with the right action, the last that has all it needs, or else the first; or NULL. */
static const struct command *find_form(const struct ctl *ctl, const struct command *command,
                                       const bool given[FLAG_END])
{
    const struct command *found = NULL;
    for (const struct command *form = command; form; form = command_next_form(form))
        if (has_action(ctl, form) && (!found || has_all_it_needs(ctl, form, given)))
            found = form;
    return found;
}

/* ---- Refusals ---- */

static int refuse_action(const struct ctl *ctl, const struct command *command)
{
    char actions[TEXT_BYTES];
    struct text text = {.out = actions, .bytes = sizeof(actions)};
    text_add(&text, "%s", command->action);
    for (const struct command *form = command; (form = command_next_form(form));)
        text_add(&text, "%s%s", command_next_form(form) ? ", " : " or ", form->action);
    return ctl_fail(CTL_USAGE, "%s %s: use %s", command->name, ctl->args[0] ? ctl->args[0] : "…",
                    actions);
}

static int refuse_too_few(const struct command *form, int count)
{
    char missing[TEXT_BYTES] = "";
    struct text text = {.out = missing, .bytes = sizeof(missing)};
    const char *word = form->operands;
    for (int i = 0; i < form->least; i++) {
        if (i >= count)
            text_add(&text, " %.*s", (int)strcspn(word, " …"), word);
        word += strcspn(word, " ");
        word += strspn(word, " ");
    }
    return ctl_fail(CTL_USAGE, "%s: missing argument%s", form->name, missing);
}

static int check_operands(const struct ctl *ctl, const struct command *form)
{
    int count = count_operands(ctl, form);
    if (count >= form->least && count <= form->most)
        return CTL_DONE;
    if (form->action) {
        char synopsis[TEXT_BYTES];
        help_add_synopsis(&(struct text){.out = synopsis, .bytes = sizeof(synopsis)}, form);
        return ctl_fail(CTL_USAGE, "usage: %s", synopsis);
    }
    if (count < form->least)
        return refuse_too_few(form, count);
    if (form->traits & COMMAND_HAS_SECRET)
        return ctl_fail(CTL_USAGE, "%s: unexpected argument; quote a value that has spaces",
                        form->name);
    const char *advice = suggestion_equivalent(form->name, ctl->args[0]);
    return ctl_fail(CTL_USAGE, "%s: unexpected argument '%s'%s%s", form->name,
                    ctl->args[form->most], advice ? "; " : "", advice ? advice : "");
}

/* The first row from this one on that lists the flag, or NULL. */
static const struct command *find_user(const struct command *form, enum flag flag)
{
    while (form->name && !command_flag(form, flag))
        form++;
    return form->name ? form : NULL;
}

/* As in "--quota applies only to volume create and set". */
static int refuse_flag(enum flag flag)
{
    char message[TEXT_BYTES];
    struct text text = {.out = message, .bytes = sizeof(message)};
    help_add_flag_name(&text, flag);
    text_add(&text, " applies only to");
    const struct command *previous = NULL, *next;
    for (const struct command *form = find_user(command_table, flag); form; form = next) {
        next = find_user(form + 1, flag);
        while (next && !form->action && strcmp(next->name, form->name) == 0)
            next = find_user(next + 1, flag);
        if (previous)
            text_add(&text, "%s", next ? "," : " and");
        if (!previous || !form->action || strcmp(previous->name, form->name) != 0)
            text_add(&text, " %s", form->name);
        if (form->action)
            text_add(&text, " %s", form->action);
        previous = form;
    }
    return ctl_fail(CTL_USAGE, "%s", message);
}

/* As in "volume set: give --quota, --files or --cached". */
static int ask_for_flag(const struct command *form)
{
    char message[TEXT_BYTES];
    struct text text = {.out = message, .bytes = sizeof(message)};
    text_add(&text, "%s", form->name);
    if (form->action)
        text_add(&text, " %s", form->action);
    for (size_t i = 0; i < COMMAND_FLAGS && form->flags[i].flag; i++) {
        bool is_last = i + 1 == COMMAND_FLAGS || !form->flags[i + 1].flag;
        text_add(&text, "%s", i == 0 ? ": give " : is_last ? " or " : ", ");
        help_add_flag_name(&text, form->flags[i].flag);
    }
    return ctl_fail(CTL_USAGE, "%s", message);
}

/* A flag that another form of the command takes, while a required one has chosen this form. */
static int refuse_combination(const struct command *form, enum flag flag)
{
    char message[TEXT_BYTES];
    struct text text = {.out = message, .bytes = sizeof(message)};
    help_add_flag_name(&text, flag);
    text_add(&text, " and ");
    help_add_flag_name(&text, form->flags[0].flag);
    return ctl_fail(CTL_USAGE, "%s: %s cannot be combined; give one", form->name, message);
}

static bool is_rival(const struct command *command, const struct command *form, enum flag flag)
{
    const struct command *user = find_user(command, flag);
    return user && strcmp(user->name, form->name) == 0 && !form->action &&
           form->flags[0].style == STYLE_REQUIRED;
}

static int check_flags(const struct command *command, const struct command *form,
                       const bool given[FLAG_END])
{
    bool has_one = false;
    for (enum flag flag = FLAG_FIRST; flag < FLAG_END; flag++) {
        if (!given[flag] || flag_table[flag].is_common)
            continue;
        if (!command_flag(form, flag))
            return is_rival(command, form, flag) ? refuse_combination(form, flag)
                                                 : refuse_flag(flag);
        has_one = true;
    }
    return has_one || !(form->traits & COMMAND_NEEDS_FLAG) ? CTL_DONE : ask_for_flag(form);
}

const struct command *usage_choose(const struct ctl *ctl, const struct command *command,
                                   const bool given[FLAG_END])
{
    const struct command *form = find_form(ctl, command, given);
    int status = form ? check_operands(ctl, form) : refuse_action(ctl, command);
    if (form && status == CTL_DONE)
        status = check_flags(command, form, given);
    return status == CTL_DONE ? form : NULL;
}

int usage_refuse_command(const char *name)
{
    struct array names = {0};
    for (const struct command *command = command_table; command; command = command_next(command))
        array_append(&names, &command->name, sizeof(command->name));
    const char *advice = suggestion_equivalent(name, NULL);
    const char *nearest = spelling_nearest(name, (void *)names.data, names.bytes / sizeof(name));
    array_free(&names);
    if (advice)
        return ctl_fail(CTL_USAGE, "unknown command %s; %s", name, advice);
    if (nearest)
        return ctl_fail(CTL_USAGE, "unknown command %s; did you mean %s?", name, nearest);
    return ctl_fail(CTL_USAGE, "unknown command %s", name);
}
