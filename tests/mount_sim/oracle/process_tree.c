/* SPDX-License-Identifier: MIT */
#include "oracle/process_tree.h"

#include "base/number.h"

bool tree_lives(const struct process_record *p, struct span span, enum certainty how)
{
    if (how == POSSIBLY)
        return span_overlaps((struct span){p->born.us, p->ended.us}, span);
    return span_covers((struct span){p->born.us, min_of(p->killed.us, p->exiting.us)}, span);
}

const struct process_record *tree_parent(const struct process_record *p, struct span span,
                                         enum certainty how)
{
    return p->parent && tree_lives(p->parent, span, how) ? p->parent : NULL;
}

bool tree_descends(const struct process_record *p, const struct process_record *ancestor,
                   struct span span, enum certainty how)
{
    while (p && p != ancestor)
        p = tree_parent(p, span, how);
    return p != NULL;
}

bool tree_is_in_session(const struct process_record *p, const struct process_record *leader,
                        struct span span, enum certainty how)
{
    const uint64_t left_us = p->left_session.us;
    if (p->first_session == leader)
        return how == POSSIBLY ? span.from_us <= left_us : span.until_us < left_us;
    return p == leader && (how == POSSIBLY ? left_us <= span.until_us : left_us <= span.from_us);
}

bool tree_is_visible(const struct process_record *p)
{
    return p->obstacles.visibility == TASK_VISIBLE && !p->obstacles.blocks_until_us;
}

static bool was_open(const struct descriptor_record *d, struct span span, enum certainty how)
{
    if (how == POSSIBLY)
        return span_overlaps((struct span){d->since.us, d->close ? d->close->end.us : NEVER}, span);
    const uint64_t until_us = min_of(d->close ? d->close->begin.us : NEVER, d->process->killed.us);
    return span_covers((struct span){d->since.us, until_us}, span);
}

bool tree_has_file(const struct process_record *p, const struct open_record *file, struct span span,
                   enum certainty how)
{
    list_for_each_entry (const struct descriptor_record, d, &file->descriptor_records, link)
        if (d->process == p && was_open(d, span, how))
            return true;
    return false;
}

uint64_t file_closed_us(const struct open_record *file)
{
    uint64_t us = file->last_close ? 0 : NEVER;
    list_for_each_entry (const struct call, call, &history.calls, link)
        if (call->file == file)
            raise_to(&us, call->end.us);
    return us;
}
