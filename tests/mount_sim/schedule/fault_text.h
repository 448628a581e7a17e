/* SPDX-License-Identifier: MIT */
/*
 * fault_text.h - faults and events as words. Each takes the rest of the line.
 *
 *     FAULT = KIND [n1 | leader | there] [for DURATION] [delayed DURATION] [when EVENT]
 *     EVENT = SUBJECT VERB [OBJECT] [#COUNT]
 *
 * `there` is the event's node. In an event, * matches any word.
 */
#ifndef RAFTFS_MOUNT_SIM_FAULT_TEXT_H
#define RAFTFS_MOUNT_SIM_FAULT_TEXT_H

#include "cluster/fault.h"
#include "schedule/words.h"

bool fault_text_parse(struct words *line, struct fault *out);
bool fault_text_parse_event(struct words *line, struct trigger *out);

/* NULL: there is no such kind. */
const struct fault_type *fault_text_type(const char *name);

#endif
