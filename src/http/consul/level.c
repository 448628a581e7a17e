/* SPDX-License-Identifier: MIT */
#include "http/consul/level.h"

#include <dirent.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "http/consul/swap.h"
#include "http/consul/walk.h"
#include "http/mount.h"
#include "http/tree.h"

enum {
    ATTEMPTS = 3,
    MOST_SUBDIRECTORIES = (TXN_LINES - 10) / 2, /* each takes two lines */
    SEARCHED_DIRECTORIES = 64,                  /* for one witness */
    PAGE_BYTES = 4096,                          /* of each, only the first entries are read */
};

/* Such names hold the keys `a` and `a/` of their directory `a`, or no key at all. */
static const char reserved[] = ".#";

struct subdirectory {
    char *path;
    char *witness; /* NULL: none was found */
    bool has_key;  /* in the last readout */
};

struct plan {
    size_t count;
    struct subdirectory all[MOST_SUBDIRECTORIES]; /* sorted */
};

static void free_plan(void *argument)
{
    struct plan *plan = argument;
    for (size_t i = 0; plan && i < plan->count; i++) {
        memory_free(plan->all[i].path);
        memory_free(plan->all[i].witness);
    }
    memory_free(plan);
}

/* ---- Finding witnesses, on a call's thread ---- */

static ssize_t read_page(int replica, const char *directory, void *page)
{
    struct tree_file file;
    if (tree_find(replica, directory, &file) < 0)
        return -1;
    int fd = open(file.link, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    close(file.fd);
    if (fd < 0)
        return -1;
    ssize_t bytes = getdents64(fd, page, PAGE_BYTES);
    close(fd);
    return bytes;
}

/* Returns a file in it, or NULL. Its subdirectories are pushed, each as a NUL and a path. */
static char *search(int replica, const char *directory, struct array *stack)
{
    alignas(struct dirent64) char page[PAGE_BYTES + sizeof(struct dirent64)];
    ssize_t bytes = read_page(replica, directory, page);
    for (ssize_t at = 0; at < bytes;) {
        const struct dirent64 *entry = (const struct dirent64 *)(page + at);
        const char *name = entry->d_name;
        char path[KEY_BYTES];
        at += entry->d_reclen;
        if (strcmp(name, ".") == 0 || strcmp(name, "..") == 0 ||
            strncmp(name, reserved, strlen(reserved)) == 0 ||
            snprintf(path, sizeof(path), "%s/%s", directory, name) >= KEY_BYTES)
            continue;
        if (entry->d_type == DT_REG && !swap_has_name(name))
            return memory_strdup(path);
        if (entry->d_type == DT_DIR && !consul_is_session_path(path)) {
            array_append(stack, "", 1);
            array_append(stack, path, strlen(path));
        }
    }
    return NULL;
}

/* Depth first. An error only means that there is no witness: the transaction reports it. */
static char *find_witness(int replica, const char *top)
{
    struct array stack = {0};
    char *witness = search(replica, top, &stack);
    for (int count = 1; !witness && stack.bytes > 0 && count < SEARCHED_DIRECTORIES; count++) {
        char directory[KEY_BYTES];
        size_t start = (size_t)((char *)memrchr(stack.data, '\0', stack.bytes) - stack.data);
        *(char *)mempcpy(directory, stack.data + start + 1, stack.bytes - start - 1) = '\0';
        stack.bytes = start;
        witness = search(replica, directory, &stack);
    }
    array_free(&stack);
    return witness;
}

static struct reply find_witnesses(int root, void *argument)
{
    struct plan *plan = argument;
    int replica = openat(root, ".raft/local", O_PATH | O_DIRECTORY | O_CLOEXEC);
    if (replica < 0)
        return (struct reply){0};
    for (size_t i = 0; i < plan->count; i++)
        plan->all[i].witness = find_witness(replica, plan->all[i].path);
    close(replica);
    return (struct reply){0};
}

/* ---- Plans and readouts ---- */

/* The end of the name that a path has in the level. */
static const char *end_of_name(const struct scope *scope, const char *path)
{
    return strchrnul(path + strnlen(path, strlen(scope->path) + 1), '/');
}

static bool is_subdirectory(const struct scope *scope, const struct item *item)
{
    return S_ISDIR(item->mode) && !*end_of_name(scope, item->key) &&
           !consul_is_session_path(item->key);
}

/* NULL if there are too many. */
static struct plan *new_plan(const struct scope *scope, const struct section *section)
{
    struct plan *plan = memory_zalloc(sizeof(*plan));
    for (size_t i = 1; i < section->count; i++) {
        const struct item *item = &section->items[i];
        if (!is_subdirectory(scope, item) ||
            (plan->count > 0 && strcmp(plan->all[plan->count - 1].path, item->key) == 0))
            continue; /* one that was read whole is there twice */
        if (plan->count == MOST_SUBDIRECTORIES) {
            free_plan(plan);
            return NULL;
        }
        plan->all[plan->count++].path = memory_strdup(item->key);
    }
    return plan;
}

static int by_path(const void *path, const void *subdirectory)
{
    return strcmp(path, ((const struct subdirectory *)subdirectory)->path);
}

/* The one that is or holds that path, or NULL. */
static struct subdirectory *look_up(struct plan *plan, const struct scope *scope, const char *path)
{
    char top[KEY_BYTES];
    size_t bytes = (size_t)(end_of_name(scope, path) - path);
    if (!plan || bytes >= sizeof(top))
        return NULL;
    *(char *)mempcpy(top, path, bytes) = '\0';
    return bsearch(top, plan->all, plan->count, sizeof(*plan->all), by_path);
}

/* Whether the section tells of each subdirectory if it holds a key. */
static bool is_complete(struct plan *plan, const struct scope *scope, const struct section *section)
{
    size_t cursor = 0;
    for (const struct item *item; (item = readout_next_key(section, scope, &cursor));) {
        struct subdirectory *holder =
            *end_of_name(scope, item->key) ? look_up(plan, scope, item->key) : NULL;
        if (holder)
            holder->has_key = true;
    }
    for (size_t i = 1; i < section->count; i++) {
        if (!is_subdirectory(scope, &section->items[i]))
            continue;
        const struct subdirectory *planned = look_up(plan, scope, section->items[i].key);
        if (!planned || (planned->witness && !planned->has_key))
            return false;
    }
    return true;
}

static struct readout *new_readout(const struct plan *plan, const struct scope *scope, bool stale)
{
    struct readout *readout = readout_new(stale);
    readout_add(readout, scope, READOUT_LEVEL);
    for (size_t i = 0; plan && i < plan->count; i++) {
        const struct subdirectory *one = &plan->all[i];
        txn_line(&readout->script, one->witness ? "list" : "tree", one->path);
        if (one->witness) {
            txn_words(&readout->script, "prefix %s", reserved);
            txn_line(&readout->script, "stat", one->witness);
        }
    }
    return readout;
}

/* False: the whole tree must be read. Else *refusal is the outcome. */
static bool read_with_witnesses(struct readout **readout, const struct scope *scope, bool stale,
                                struct reply *refusal)
{
    void *plan = NULL;
    bool done = false;
    for (int attempt = 1;; attempt++) {
        *readout = new_readout(plan, scope, stale);
        *refusal = readout_run(readout);
        if (refusal->status) /* a witness can be the cause, but not of an outage */
            done = !plan || refusal->status == 503;
        else
            done = is_complete(plan, scope, (*readout)->sections);
        if (done || refusal->status || attempt == ATTEMPTS)
            break;
        free_plan(plan);
        plan = new_plan(scope, (*readout)->sections);
        if (!plan)
            break;
        readout_free(*readout);
        *readout = NULL;
        *refusal = mount_call_with(MOUNT_KEYS, find_witnesses, &plan, free_plan);
        done = refusal->status != 0;
        if (done)
            break;
    }
    free_plan(plan);
    return done;
}

static struct reply read_one_view(struct readout **readout, const struct scope *scope, bool stale)
{
    struct reply refusal;
    if (read_with_witnesses(readout, scope, stale, &refusal))
        return refusal;
    reply_free(&refusal);
    readout_free(*readout);
    *readout = readout_new(stale);
    readout_add(*readout, scope, READOUT_NAMES);
    return readout_run(readout);
}

/* ---- A level that is too large for that ---- */

/* The transaction is the read barrier. Its index precedes any change during the walk, so a blocking
 * query with it reads again. */
static struct reply read_by_walk(struct readout **readout, const struct scope *scope, bool stale)
{
    struct scope directory = *scope;
    directory.kind = SCOPE_KEY;
    *readout = readout_new(stale);
    readout_add(*readout, &directory, READOUT_NAMES);
    struct reply refusal = readout_run(readout);
    if (!refusal.status)
        refusal = walk_level(scope, &(*readout)->found);
    if (!refusal.status)
        readout_take_found(*readout);
    return refusal;
}

struct reply level_read(struct readout **readout, const struct scope *scope, bool stale)
{
    struct reply refusal = read_one_view(readout, scope, stale);
    if (refusal.status != 413)
        return refusal;
    reply_free(&refusal);
    readout_free(*readout);
    return read_by_walk(readout, scope, stale);
}
