/* SPDX-License-Identifier: MIT */
#include "store/long_query.h"

#include "base/clock.h"
#include "store/sqlite/shadow.h"
#include "store/sqlite/waiting.h"
#include "store/store_state.h"

enum { PATIENCE_US = 1000 * 1000 };

static int yield_if_blocking(void *ctx)
{
    const struct long_query *q = ctx;
    bool blocks = checkpoint_blocked_count(q->store->checkpoint) != q->blocked_count;
    return blocks && clock_mono_us() > q->began_us + PATIENCE_US ? QUERY_YIELDED : 0;
}

struct sql *long_query_begin(struct store *s, struct long_query *q, int *error)
{
    struct sql *sql = query_begin_saved(s, error);
    if (sql && s->checkpoint && waiting_is_allowed()) { /* a snapshot has no checkpoints */
        *q = (struct long_query){.store = s,
                                 .blocked_count = checkpoint_blocked_count(s->checkpoint),
                                 .began_us = clock_mono_us()};
        sql->check = yield_if_blocking;
        sql->check_ctx = q;
    }
    return sql;
}

bool long_query_commit(struct sql *sql)
{
    if (sql->error == 0)
        sql->check = NULL;
    return sql->error == 0;
}

/* ---- On a shadow ---- */

static int yield_if_installing(void *ctx)
{
    const struct store *s = ctx;
    return s->installing ? QUERY_YIELDED : 0;
}

/* False: the shadow cannot be read, and the query may be run again. */
static bool read_shadow(struct store *s, struct shadow *shadow, long_query_fn *query, void *ctx,
                        int *status)
{
    struct sql sql;
    if (sql_open(&sql, shadow_uri(shadow), SQLITE_OPEN_READONLY | SQLITE_OPEN_URI) < 0)
        return false;
    sql_begin(&sql, false);
    sql.check = yield_if_installing;
    sql.check_ctx = s;
    *status = query(&sql, ctx);
    bool has_committed = !sql.check;
    int error = sql_end(&sql);
    sql_close(&sql);
    if (error)
        *status = error;
    return error == 0 || error == QUERY_YIELDED || has_committed;
}

/* False: there is no shadow to be had, as on a full disk. It yields to an installation. */
static bool run_on_shadow(struct store *s, long_query_fn *query, void *ctx, int *status)
{
    struct shadow *shadow;
    *status = QUERY_YIELDED;
    if (!store_try_copying(s))
        return true;
    waiting_excuse();
    int error = checkpoint_open_shadow(s->checkpoint, &s->installing, &shadow);
    bool has_run = error == -ECANCELED;
    if (error == 0) {
        has_run = read_shadow(s, shadow, query, ctx, status);
        checkpoint_close_shadow(s->checkpoint, shadow, 0);
    }
    store_end_copying(s);
    return has_run;
}

/* Without a shadow the query still succeeds, at the writers' expense. It also reports bad pages. */
int long_query_run(struct store *s, long_query_fn *query, void *ctx)
{
    int status = QUERY_YIELDED;
    for (bool may_yield = true; status == QUERY_YIELDED;) {
        struct long_query q;
        struct sql *sql =
            may_yield ? long_query_begin(s, &q, &status) : query_begin_saved(s, &status);
        if (sql)
            status = query_end(s, sql, query(sql, ctx));
        if (status == QUERY_YIELDED && !run_on_shadow(s, query, ctx, &status)) {
            status = QUERY_YIELDED;
            may_yield = false;
        }
    }
    return status;
}
