/* SPDX-License-Identifier: MIT */
/* steps_names.c - the steps on names, directories and the attributes of a path. */
#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "base/number.h"
#include "base/text.h"
#include "kernel/system_calls.h"
#include "schedule/actor.h"
#include "schedule/outcome.h"

enum { DIRECTORY_MODE = 0777, NAMES_AT_ONCE = 32, MOST_NAMES = 1000 };

/* ---- Names ---- */

static int64_t step_rename(struct actor *actor, const struct argument *a)
{
    struct call *call = actor_begin_on_path(actor, CALL_RENAME, "rename", a[0].text);
    call->new_path = actor_path(actor, a[1].text);
    call->flags = (int)a[2].number;
    return actor_end(actor, sys_rename(actor->task, a[0].text, a[1].text, (unsigned)call->flags));
}

static int64_t step_link(struct actor *actor, const struct argument *a)
{
    actor_begin_on_path(actor, CALL_LINK, "link", a[0].text)->new_path =
        actor_path(actor, a[1].text);
    return actor_end(actor, sys_link(actor->task, a[0].text, a[1].text));
}

static int64_t step_unlink(struct actor *actor, const struct argument *a)
{
    actor_begin_on_path(actor, CALL_UNLINK, "unlink", a[0].text);
    return actor_end(actor, sys_unlink(actor->task, a[0].text));
}

/* ---- Directories ---- */

static int64_t step_mkdir(struct actor *actor, const struct argument *a)
{
    actor_begin_on_path(actor, CALL_MKDIR, "mkdir", a[0].text);
    return actor_end(actor, sys_mkdir(actor->task, a[0].text, DIRECTORY_MODE));
}

static int64_t step_rmdir(struct actor *actor, const struct argument *a)
{
    actor_begin_on_path(actor, CALL_RMDIR, "rmdir", a[0].text);
    return actor_end(actor, sys_rmdir(actor->task, a[0].text));
}

static int64_t step_getcwd(struct actor *actor, const struct argument *a)
{
    (void)a;
    return sys_getcwd(actor->task);
}

static int64_t step_chdir(struct actor *actor, const struct argument *a)
{
    const struct call *call = actor_begin_on_path(actor, CALL_OTHER_READ, "chdir", a[0].text);
    const int status = sys_chdir(actor->task, a[0].text);
    if (status == 0)
        actor->process->directory = call->path;
    return actor_end(actor, status);
}

static int list_some(struct actor *actor, int fd, int most, struct array *text)
{
    struct listed_name names[NAMES_AT_ONCE];
    const int count = sys_getdents(actor->task, fd, names, most);
    for (int i = 0; i < count; i++)
        if (strcmp(names[i].name, ".") != 0 && strcmp(names[i].name, "..") != 0)
            text_append(text, "%s/", names[i].name);
    return count;
}

/* A whole listing is one call. */
static int64_t step_list(struct actor *actor, const struct argument *a)
{
    const int fd = actor_fd(actor, a[0].number);
    const int most = a[1].number ? (int)min_of(a[1].number, NAMES_AT_ONCE) : NAMES_AT_ONCE;
    struct call *call = actor_begin_on_slot(actor, CALL_LIST, "list", a[0].number);
    struct array text = {0};
    actor->data.bytes = 0;
    text_append(&text, "/");
    sys_lseek(actor->task, fd, 0, SEEK_SET);
    int count = list_some(actor, fd, most, &text);
    call->started = history_now();
    for (int total = 0; count > 0; total += count) {
        if (total > MOST_NAMES)
            fail("a listing does not end: %s", call_text(call));
        if (a[2].number)
            sys_sleep(actor->task, (uint64_t)a[2].number);
        count = task_is_killed(actor->task) ? -EINTR : list_some(actor, fd, most, &text);
    }
    actor_note_data(actor, text.data, count < 0 ? count : (int64_t)strlen(text.data));
    array_free(&text);
    return actor_end(actor, count);
}

/* ---- Attributes ---- */

static int64_t step_chmod(struct actor *actor, const struct argument *a)
{
    actor_begin_on_path(actor, CALL_SET_ATTRIBUTE, "chmod", a[0].text)->mode = (mode_t)a[1].number;
    return actor_end(actor, sys_chmod(actor->task, a[0].text, (mode_t)a[1].number));
}

static int64_t step_setxattr(struct actor *actor, const struct argument *a)
{
    struct call *call = actor_begin_on_path(actor, CALL_SET_ATTRIBUTE, "setxattr", a[0].text);
    call->attribute = HISTORY_XATTR;
    call->data = a[1].text;
    call->data_bytes = a[1].bytes;
    return actor_end(actor,
                     sys_setxattr(actor->task, a[0].text, HISTORY_XATTR, a[1].text, a[1].bytes, 0));
}

const struct step_type name_steps[] = {
    {"rename FROM TO [FLAGS]", step_rename,
     .arguments = {ARGUMENT_PATH, ARGUMENT_PATH, ARGUMENT_CONSTANTS}, .optional_from = 2},
    {"link FROM TO", step_link, .arguments = {ARGUMENT_PATH, ARGUMENT_PATH}},
    {"unlink PATH", step_unlink, .arguments = {ARGUMENT_PATH}},
    {"mkdir PATH", step_mkdir, .arguments = {ARGUMENT_PATH}},
    {"rmdir PATH", step_rmdir, .arguments = {ARGUMENT_PATH}},
    {"chdir PATH", step_chdir, .arguments = {ARGUMENT_PATH}},
    {"getcwd: fails if the kernel has dropped the name", step_getcwd, .arguments = {ARGUMENT_NONE}},
    {"list FD [NAMES [PAUSE]]: rewinds, and reads so many at a time; gives \"/a/b/\"", step_list,
     .arguments = {ARGUMENT_FD, ARGUMENT_COUNT, ARGUMENT_DURATION}, .optional_from = 1},
    {"chmod PATH MODE", step_chmod, .arguments = {ARGUMENT_PATH, ARGUMENT_NUMBER}},
    {"setxattr PATH DATA: of " HISTORY_XATTR, step_setxattr,
     .arguments = {ARGUMENT_PATH, ARGUMENT_TEXT}},
    {0},
};
