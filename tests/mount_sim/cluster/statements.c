/* SPDX-License-Identifier: MIT */
#include "cluster/statements.h"

#include <string.h>

#include "machine/daemon.h"
#include "machine/wrap.h"
#include "schedule/outcome.h"
#include "store/sqlite/readers.h"
#include "store/store_state.h"

enum { READERS = 4, MOST_CONNECTIONS = 32 }; /* further ones are only slower */

static struct connection {
    struct sql *sql; /* NULL: the slot is free */
    const struct daemon *daemon;
} connections[MOST_CONNECTIONS];

static void replace(const struct sql *old, struct sql *sql)
{
    for (struct connection *c = connections; c < connections + MOST_CONNECTIONS; c++) {
        if (c->sql == old) {
            *c = (struct connection){sql, daemon_current()};
            return;
        }
    }
}

WRAP(int, sql_open, struct sql *sql, const char *path, int flags)
{
    const int status = __real_sql_open(sql, path, flags);
    if (status == 0)
        replace(NULL, sql);
    return status;
}

WRAP(void, sql_close, struct sql *sql)
{
    replace(sql, NULL);
    __real_sql_close(sql);
}

/* One that names a table which this database lacks stays NULL. A pragma would run at once. */
static void prepare(struct sql *sql)
{
    const struct sql_statement *statement;
    for (unsigned slot = 0; (statement = sql_statement_at(slot)); slot++)
        if (!sql->statements[slot] && sqlite3_strnicmp(statement->text, "PRAGMA", 6) != 0)
            sqlite3_prepare_v3(sql->db, statement->text, -1, SQLITE_PREPARE_PERSISTENT,
                               &sql->statements[slot], NULL);
}

static void open_readers(struct readers *readers)
{
    struct sql *taken[READERS];
    int error;
    for (int i = 0; i < READERS; i++)
        if (!(taken[i] = readers_take(readers, &error)))
            fail("simulator: no reader: %s", strerror(-error));
    for (int i = 0; i < READERS; i++)
        readers_give(readers, taken[i]);
}

void statements_prepare_all(struct store *store)
{
    open_readers(store->readers);
    for (struct connection *c = connections; c < connections + MOST_CONNECTIONS; c++)
        if (c->sql && c->daemon == daemon_current())
            prepare(c->sql);
}
