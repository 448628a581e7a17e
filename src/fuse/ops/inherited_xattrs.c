/* SPDX-License-Identifier: MIT */
#include "fuse/ops/inherited_xattrs.h"

#include <errno.h>
#include <string.h>

#include "base/buf.h"
#include "store/apply/acl.h"
#include "store/apply/expiry.h"
#include "store/store.h"

static const char all_names[] = ACL_ACCESS "\0" EXPIRY_LEASE "\0" EXPIRY_TTL;

static int inherit_acl(struct store *store, struct heir heir, struct buf **value)
{
    struct buf *stored = NULL;
    struct acl acl;
    uint8_t encoded[ACL_BYTES];
    const int status = store_getxattr(store, heir.parent, ACL_DEFAULT, &stored);
    const bool has_acl = status == 0 && acl_decode(&acl, stored->data, stored->bytes) && acl.count;
    buf_unref(stored);
    if (!has_acl || acl_inherit(&acl, &heir.mode))
        return status < 0 ? status : -ENODATA;
    *value = buf_copy(encoded, (uint32_t)acl_encode(&acl, encoded));
    return 0;
}

int inherited_xattrs_value(struct store *store, struct heir heir, const char *name,
                           struct buf **value)
{
    int status = -ENODATA;
    if (strcmp(name, ACL_ACCESS) == 0)
        status = inherit_acl(store, heir, value);
    else if (strcmp(name, EXPIRY_LEASE) == 0 || strcmp(name, EXPIRY_TTL) == 0)
        status = store_getxattr(store, heir.parent, name, value);
    return status == -ESTALE ? -ENODATA : status;
}

int inherited_xattrs_names(struct store *store, struct heir heir, struct buf **names)
{
    char list[sizeof(all_names)];
    char *end = list;
    for (const char *name = all_names; name < all_names + sizeof(all_names);
         name += strlen(name) + 1) {
        struct buf *value = NULL;
        const int status = inherited_xattrs_value(store, heir, name, &value);
        buf_unref(value);
        if (status == 0)
            end = stpcpy(end, name) + 1;
        else if (status != -ENODATA)
            return status;
    }
    *names = buf_copy(list, (uint32_t)(end - list));
    return 0;
}
