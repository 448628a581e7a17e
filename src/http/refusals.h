/* SPDX-License-Identifier: MIT */
/*
 * refusals.h - counts the requests that lacked the rights, and logs them at a limited rate.
 *
 * Each reason has its own rate, so a scanner does not hide a service that oversteps its token.
 * Any thread.
 */
#ifndef RAFTFS_HTTP_REFUSALS_H
#define RAFTFS_HTTP_REFUSALS_H

#include "http/request.h"

enum refusal { REFUSAL_NO_TOKEN, REFUSAL_UNKNOWN_TOKEN, REFUSAL_DENIED, REFUSAL_REASONS };

/* `path` is logged, so it has no token. REFUSAL_DENIED names request->grant. */
void refusals_add(const struct request *request, enum refusal reason, const char *path);

void refusals_append_metrics(struct array *text);

#endif
