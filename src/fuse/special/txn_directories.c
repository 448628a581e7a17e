/* SPDX-License-Identifier: MIT */
#include "fuse/special/txn_directories.h"

#include <errno.h>
#include <sys/stat.h>

/* 1, 0, or a negative errno. What is wrong with the path is for the command to say. */
static int is_directory(struct store *store, struct slice path)
{
    struct store_attr attr = {.ino = STORE_ROOT_INO, .mode = S_IFDIR};
    struct slice name;
    while (S_ISDIR(attr.mode) && steps_next_name(&path, &name)) {
        int status = store_lookup(store, attr.ino, name.data, name.bytes, &attr);
        if (status < 0)
            return status == -ENOENT || status == -ESTALE ? 0 : status;
    }
    return S_ISDIR(attr.mode);
}

/* A rename replaces a directory only by another, so its source tells. */
int txn_directories_find(struct store *store, const struct txn_text *text,
                         struct query_result *result)
{
    struct bytes_reader steps = bytes_reader(text->steps.data, text->steps.bytes);
    struct step step;
    int found = 0;
    while (found == 0 && steps_next(&steps, &step)) {
        if ((STEPS_REMOVING & 1u << step.kind) || step.kind == STEP_RENAME)
            found = is_directory(store, step.path);
        if (found == 0 && step.kind == STEP_RENAME &&
            (txn_text_has(text, STEP_MKDIR) || txn_text_has(text, STEP_MKDIRS)))
            found = is_directory(store, step.argument); /* its source may be new */
    }
    result->number = found > 0;
    return found < 0 ? found : 0;
}
