/* SPDX-License-Identifier: MIT */
#include "node/identity/filing.h"

#include <string.h>

#include "base/clock.h"
#include "base/report.h"
#include "node/node_state.h"

enum { RETRY_US = 1000 * 1000 };

static void write_copy(uv_work_t *work)
{
    struct node *n = work->data;
    struct filing *f = &n->filing;
    if (f->counts)
        gaps_save(&n->gaps, f->copy.path);
    f->status = f->counts ? datadir_count_start(&f->copy) : datadir_save(&f->copy);
}

static void note_count(struct node *n)
{
    struct filing *f = &n->filing;
    f->counted = f->status == 0;
    f->retry_us = clock_mono_us() + RETRY_US;
    if (f->counted)
        n->dir.boot = f->copy.boot;
    else if (!f->told)
        report_warn(
            "%s/identity cannot be written: %s. Retrying; this node accepts no changes until then",
            n->dir.path, strerror(-f->status));
    f->told = !f->counted;
}

static void note_joined(struct node *n)
{
    if (n->filing.status < 0)
        report_fatal("%s/identity cannot be written: %s. Free up space or repair the disk, then "
                     "restart this node",
                     n->dir.path, strerror(-n->filing.status));
    report_info("this node is a member now");
}

static void begin(struct node *n, bool counts);

static void on_written(uv_work_t *work, int status)
{
    (void)status;
    struct node *n = work->data;
    struct filing *f = &n->filing;
    f->writes = false;
    if (f->counts)
        note_count(n);
    if (f->joins)
        note_joined(n);
    if (f->outdated)
        begin(n, false);
}

static void begin(struct node *n, bool counts)
{
    struct filing *f = &n->filing;
    f->joins = n->dir.state == DATADIR_MEMBER && f->copy.state == DATADIR_JOINING;
    f->copy = n->dir;
    f->counts = counts;
    f->outdated = false;
    f->writes = true;
    f->work.data = n;
    uv_queue_work(&n->loop, &f->work, write_copy, on_written);
}

void node_file_identity(struct node *n)
{
    if (n->filing.writes)
        n->filing.outdated = true;
    else
        begin(n, false);
}

bool node_counts_start(struct node *n, uint64_t now_us, uint64_t *again_us)
{
    struct filing *f = &n->filing;
    if (f->counted)
        return true;
    *again_us = f->told && now_us < f->retry_us ? f->retry_us : UINT64_MAX;
    if (!f->writes && now_us >= f->retry_us && n->fault == FAULT_NONE &&
        raft_driver_leader(n->driver) != 0)
        begin(n, true);
    return false;
}
