/* SPDX-License-Identifier: MIT */
#include "fuse/special/txn/lookups.h"

#include <errno.h>
#include <sys/stat.h>

/* attr->mode is 0 if nothing is there. What is wrong with the path is for the command to say. */
static int resolve(struct store *store, struct slice path, struct store_attr *attr)
{
    struct slice name;
    int status = 0;
    *attr = (struct store_attr){.ino = STORE_ROOT_INO, .mode = S_IFDIR};
    while (status == 0 && S_ISDIR(attr->mode) && steps_next_name(&path, &name))
        status = store_lookup(store, attr->ino, name.data, name.bytes, attr);
    if (status < 0)
        attr->mode = 0;
    return status == -ENOENT || status == -ESTALE ? 0 : status;
}

int txn_lookups_find_files(struct store *store, const struct txn_text *text,
                           struct query_result *result)
{
    struct bytes_reader steps = bytes_reader(text->steps.data, text->steps.bytes);
    struct step step;
    struct store_attr attr;
    struct array found = {0};
    int status = 0;
    while (status == 0 && steps_next(&steps, &step)) {
        if (step.kind != STEP_PUT && step.kind != STEP_RENAME)
            continue;
        status = resolve(store, step.path, &attr);
        if (S_ISREG(attr.mode))
            array_append(&found, &attr.ino, sizeof(attr.ino));
    }
    if (status == 0 && found.bytes)
        result->value = buf_copy(found.data, (uint32_t)found.bytes);
    array_free(&found);
    return status;
}

/* Where a name is missing, `attr` stays that of its directory. */
static int add_volume(struct store *store, struct slice path, struct array *volumes)
{
    struct store_attr attr = {.ino = STORE_ROOT_INO, .mode = S_IFDIR}, next;
    struct slice name;
    int status = 0;
    while (!attr.volume && S_ISDIR(attr.mode) && steps_next_name(&path, &name) &&
           (status = store_lookup(store, attr.ino, name.data, name.bytes, &next)) == 0)
        attr = next;
    array_append(volumes, &attr.volume, sizeof(attr.volume));
    return status == -ENOENT || status == -ESTALE ? 0 : status;
}

static int note_if_older(struct store *store, struct slice path, struct store_attr *oldest)
{
    struct store_attr attr;
    const int status = resolve(store, path, &attr);
    if (attr.mode && (!oldest->mode || attr.atime_ns < oldest->atime_ns))
        *oldest = attr;
    return status;
}

/* No rename leaves a volume, so its source tells. */
int txn_lookups_find_volumes(struct store *store, const struct txn_text *text,
                             struct query_result *result)
{
    struct bytes_reader steps = bytes_reader(text->steps.data, text->steps.bytes);
    struct step step;
    struct array volumes = {0};
    int status = 0;
    while (status == 0 && steps_next(&steps, &step)) {
        if (step_changes(&step))
            status = add_volume(store, step.path, &volumes);
        if (status == 0 && (step.kind == STEP_RENAME || (STEPS_REMOVING & 1u << step.kind)))
            status = note_if_older(store, step.path, &result->attr);
        if (status == 0 && step.kind == STEP_RENAME)
            status = note_if_older(store, step.argument, &result->attr);
    }
    if (status == 0 && volumes.bytes)
        result->value = buf_copy(volumes.data, (uint32_t)volumes.bytes);
    array_free(&volumes);
    return status;
}
