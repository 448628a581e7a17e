/* SPDX-License-Identifier: MIT */
#include "fuse/ops/revision_xattrs.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "fuse/request/request.h"
#include "store/volumes.h"

enum { TEXT_BYTES = NAME_MAX + 128 };

static bool is_revision(const char *attribute)
{
    return strcmp(attribute, "user.raftfs.revision") == 0;
}

bool revision_xattrs_has_name(const char *attribute)
{
    return is_revision(attribute) || strcmp(attribute, "user.raftfs.changed") == 0;
}

/* The value is the name of the credential that the writer may be. */
static int writer_query(const struct request *r, struct query_result *result)
{
    char name[STORE_CREDENTIAL_NAME_BYTES + 1] = "";
    int status = store_writer(r->store, r->ino, &result->attr, &result->number);
    if (status == 0)
        status = store_credential_name(r->store, store_credential_of_writer(result->number), name);
    if (status == 0 && name[0])
        result->value = buf_copy(name, (uint32_t)strlen(name) + 1);
    return status;
}

int revision_xattrs_query(const struct request *r, struct query_result *result)
{
    if (!is_revision(r->name))
        return writer_query(r, result);
    /* This finds orphans, too: the file may have been replaced since the kernel looked it up. */
    int status = store_getattr_versioned(r->store, r->ino, &result->attr);
    return status == 0 && !S_ISREG(result->attr.mode) ? -ENODATA : status;
}

static int format(const struct request *r, char text[TEXT_BYTES])
{
    char time[64], node[NAME_MAX + 1] = "-";
    struct stat stat;
    struct tm utc;
    const struct backend *backend = r->mount->backend;
    if (is_revision(r->name))
        return snprintf(text, TEXT_BYTES, "%" PRIu64, store_revision(&r->result.attr));
    attr_to_stat(&r->result.attr, &stat);
    strftime(time, sizeof(time), "%Y-%m-%dT%H:%M:%S", gmtime_r(&stat.st_mtim.tv_sec, &utc));
    if (!backend->writer(backend->ctx, r->result.number, node, sizeof(node)) && r->result.value)
        snprintf(node, sizeof(node), "%s", (const char *)r->result.value->data);
    return snprintf(text, TEXT_BYTES, "%" PRIu64 " %s.%09ldZ %s", r->result.attr.version, time,
                    stat.st_mtim.tv_nsec, node);
}

void revision_xattrs_format(struct request *r)
{
    char text[TEXT_BYTES];
    uint32_t bytes = (uint32_t)format(r, text);
    buf_unref(r->result.value);
    r->result.value = buf_new(bytes);
    memcpy(r->result.value->data, text, bytes);
}
