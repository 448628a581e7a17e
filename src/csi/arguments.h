/* SPDX-License-Identifier: MIT */
/* arguments.h - checks the fields that several requests have. Pure; any thread. */
#ifndef RAFTFS_CSI_ARGUMENTS_H
#define RAFTFS_CSI_ARGUMENTS_H

#include <limits.h>

#include "csi.pb-c.h"
#include "csi/reply.h"

/* Any text without control characters, but not an empty one. `what` names the field. */
bool arguments_text(ProtobufCBinaryData field, const char *what, char out[PATH_MAX],
                    struct reply *reply);

/* A path from the root of the tree, in its only spelling. */
bool arguments_id(ProtobufCBinaryData field, char out[PATH_MAX], struct reply *reply);

/* Adds the MOUNT_ATTR_ flags that it asks for to *attributes. `capability` may be NULL. */
bool arguments_capability(const Csi__Capability *capability, uint64_t *attributes,
                          struct reply *reply);
bool arguments_capabilities(Csi__Capability *const *all, size_t count, struct reply *reply);

/* The driver has no parameters or attributes, so only Kubernetes' own keys pass. */
bool arguments_no_keys(Csi__Pair *const *pairs, size_t count, const char *what,
                       struct reply *reply);

#endif
