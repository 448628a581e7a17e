/* SPDX-License-Identifier: MIT */
#include "fuse/ops/changed.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "base/memory.h"
#include "fuse/request/request.h"

enum { TEXT_BYTES = NAME_MAX + 128 };

static bool is_revision(const char *attribute)
{
    return strcmp(attribute, "user.raftfs.revision") == 0;
}

bool changed_is_name(const char *attribute)
{
    return is_revision(attribute) || strcmp(attribute, "user.raftfs.changed") == 0;
}

int changed_query(struct request *r)
{
    if (!is_revision(r->name))
        return store_writer(r->store, r->ino, &r->attr, &r->writer);
    /* This finds orphans, too: the file may have been replaced since the kernel looked it up. */
    int status = store_getattr(r->store, r->ino, &r->attr);
    return status == 0 && !S_ISREG(r->attr.mode) ? -ENODATA : status;
}

void changed_format(struct request *r)
{
    char time[64], node[NAME_MAX + 1] = "-";
    struct stat stat;
    struct tm utc;
    const struct backend *backend = r->mount->backend;
    r->out = memory_alloc(TEXT_BYTES);
    if (is_revision(r->name)) {
        r->out_bytes = (size_t)snprintf(r->out, TEXT_BYTES, "%" PRIu64, store_revision(&r->attr));
        return;
    }
    attr_to_stat(&r->attr, &stat);
    strftime(time, sizeof(time), "%Y-%m-%dT%H:%M:%S", gmtime_r(&stat.st_mtim.tv_sec, &utc));
    backend->writer(backend->ctx, r->writer, node, sizeof(node));
    r->out_bytes = (size_t)snprintf(r->out, TEXT_BYTES, "%" PRIu64 " %s.%09ldZ %s", r->attr.version,
                                    time, stat.st_mtim.tv_nsec, node);
}
