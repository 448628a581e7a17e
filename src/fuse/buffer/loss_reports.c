/* SPDX-License-Identifier: MIT */
#include "fuse/buffer/loss_reports.h"

#include "base/array_items.h"
#include "fuse/buffer/buffer.h"
#include "fuse/buffer/loss_processes.h"

void loss_reports_add(struct buffer *b, const struct ledger_loss *loss, pid_t id, uint64_t told_us)
{
    *array_add(struct loss_report, &b->losses->reports) =
        (struct loss_report){loss->volume, loss->at_us, id, told_us};
}

static void record_report(struct loss_record *record, const struct loss_report *report)
{
    loss_record_for_each (loss, record) {
        if (loss->volume != report->volume || loss->at_us != report->at_us)
            continue;
        loss->is_reported = true;
        if (report->told_us)
            loss_record_put(record, loss, report->id, report->told_us);
    }
}

void buffer_note_reply(struct mount *m, bool is_delivered)
{
    struct losses *losses = m->buffer->losses;
    if (!losses)
        return;
    if (is_delivered)
        array_for_each (const struct loss_report, report, &losses->reports)
            record_report(losses_record(m->buffer), report);
    losses->reports.bytes = 0;
}
