/* SPDX-License-Identifier: MIT */
/*
 * The query plans of the store's statements, and the list of its tables.
 *
 * A plan depends on the SQLite that is loaded, and a bad one gives right results, only slowly. So
 * every statement must seek and need no temporary B-tree, unless its definition says otherwise
 * (struct sql_statement). The store never runs ANALYZE, so empty tables give the plans of full
 * ones.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "store/sqlite/vfs.h"
#include "store/tables/schema.h"
#include "store/tables/table.h"

static struct sql sql;

static int create_all_tables(void **state)
{
    (void)state;
    print_message("SQLite %s\n", sqlite3_libversion());
    assert_int_equal(vfs_register(), 0);
    assert_int_equal(sql_open(&sql, ":memory:", SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE), 0);
    assert_int_equal(schema_create(&sql, 1), 0);
    for (const struct table *const *t = table_list; *t; t++)
        if ((*t)->creation == TABLE_ON_DEMAND)
            assert_int_equal(sql_exec(&sql, (*t)->schema), 0);
    return 0;
}

static int close_database(void **state)
{
    (void)state;
    sql_close(&sql);
    return 0;
}

/* ---- Plans ---- */

static bool has_word(const char *words, const char *word)
{
    char padded[256], wanted[128];
    snprintf(padded, sizeof(padded), " %s ", words ? words : "");
    snprintf(wanted, sizeof(wanted), " %s ", word);
    return strstr(padded, wanted) != NULL;
}

/*
 * `step` is a line of EXPLAIN QUERY PLAN. An automatic index is filled by a scan, at each run. For
 * min() and max(), SQLite calls a scan SEARCH too, but names no constraint in parentheses.
 */
static bool is_expected(const struct sql_statement *statement, const char *step)
{
    char table[64];
    if (strstr(step, "TEMP B-TREE"))
        return statement->sorts;
    if (strstr(step, "AUTOMATIC"))
        return statement->sorts && sscanf(step, "SEARCH %63s", table) == 1 &&
               has_word(statement->scans, table);
    if (!strchr(step, '(') && sscanf(step, "SEARCH %63s", table) == 1)
        return has_word(statement->scans, table);
    if (strstr(step, "CONSTANT ROW") || sscanf(step, "SCAN %63s", table) != 1)
        return true;
    bool is_subquery = table[0] == '('; /* its own steps say where its rows come from */
    return is_subquery || has_word(statement->scans, table);
}

static int count_unexpected(const struct sql_statement *statement, bool prints)
{
    enum { DETAIL_COLUMN = 3 };
    int count = 0, rc;
    sqlite3_stmt *plan;
    char *text = sqlite3_mprintf("EXPLAIN QUERY PLAN %s", statement->text);
    if (sqlite3_prepare_v2(sql.db, text, -1, &plan, NULL) != SQLITE_OK)
        fail_msg("%s: %s", statement->text, sqlite3_errmsg(sql.db));
    while ((rc = sqlite3_step(plan)) == SQLITE_ROW) {
        const char *step = (const char *)sqlite3_column_text(plan, DETAIL_COLUMN);
        if (is_expected(statement, step))
            continue;
        count++;
        if (prints)
            print_error("%s: %s\n", step, statement->text);
    }
    assert_int_equal(rc, SQLITE_DONE);
    sqlite3_finalize(plan);
    sqlite3_free(text);
    return count;
}

/* SQLite may change the wording of plans. */
static void bad_plans_are_recognized(void **state)
{
    (void)state;
    static const struct sql_statement bad[] = {
        {.text = "SELECT ino FROM inode WHERE size=?1"},
        {.text = "SELECT ino FROM inode WHERE size=?1", .scans = "dentry", .sorts = true},
        {.text = "SELECT max(size) FROM inode"},
        {.text = "SELECT min(cookie) FROM dentry WHERE ino=?1"},
        {.text = "SELECT ino FROM dentry ORDER BY parent, cookie"},
        {.text = "SELECT ino FROM dentry WHERE parent=?1 ORDER BY ino"},
        {.text = "SELECT 1 FROM inode a CROSS JOIN inode b ON a.size=b.size", .scans = "a"},
    };
    for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++)
        if (count_unexpected(&bad[i], false) == 0)
            fail_msg("not recognized: %s", bad[i].text);
}

static void no_plan_has_an_unexpected_scan_or_temporary_b_tree(void **state)
{
    (void)state;
    int unexpected = 0;
    unsigned slot = 0;
    for (; sql_statement_at(slot); slot++)
        unexpected += count_unexpected(sql_statement_at(slot), true);
    assert_in_range(slot, 150, SQL_MOST_STATEMENTS); /* all tables are linked */
    assert_int_equal(unexpected, 0);
}

/* ---- The list ---- */

static void each_order_is_scrubbed_once(void **state)
{
    (void)state;
    int scans[ORDER_END] = {0};
    for (const struct table *const *t = table_list; *t; t++)
        for (int i = 0; i < TABLE_MOST_SCANS; i++)
            scans[(*t)->scans[i].order] += (*t)->scans[i].rows != NULL;
    for (int order = 0; order < ORDER_END; order++)
        assert_int_equal(scans[order], 1);
}

static void what_is_hashed_is_copied(void **state)
{
    (void)state;
    for (const struct table *const *t = table_list; *t; t++)
        if (((*t)->hash_all || (*t)->scans[0].rows) && !(*t)->copy)
            fail_msg("snapshots lack the rows of %s", (*t)->name);
}

static void assert_exists(const char *name)
{
    sqlite3_stmt *s;
    const char *text = "SELECT 1 FROM sqlite_schema WHERE name=?1";
    assert_int_equal(sqlite3_prepare_v2(sql.db, text, -1, &s, NULL), SQLITE_OK);
    sqlite3_bind_text(s, 1, name, -1, SQLITE_STATIC);
    if (sqlite3_step(s) != SQLITE_ROW)
        fail_msg("there is no table or index %s", name);
    sqlite3_finalize(s);
}

/* A scrub skips what a database lacks, so a misspelled name would turn a check off. */
static void what_is_scrubbed_exists(void **state)
{
    (void)state;
    for (const struct table *const *t = table_list; *t; t++) {
        if ((*t)->creation != TABLE_ON_DEMAND)
            assert_exists((*t)->name);
        for (int i = 0; i < TABLE_MOST_CHECKS; i++)
            if ((*t)->checks[i].rows)
                assert_exists((*t)->checks[i].needs);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(bad_plans_are_recognized),
        cmocka_unit_test(no_plan_has_an_unexpected_scan_or_temporary_b_tree),
        cmocka_unit_test(each_order_is_scrubbed_once),
        cmocka_unit_test(what_is_hashed_is_copied),
        cmocka_unit_test(what_is_scrubbed_exists),
    };
    return cmocka_run_group_tests(tests, create_all_tables, close_database);
}
