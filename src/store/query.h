/* SPDX-License-Identifier: MIT */
/*
 * query.h - a read transaction that does not wait for what is unsaved. store_state.h has
 * query_begin_saved(), which does, and query_end(), which ends both.
 */
#ifndef RAFTFS_STORE_QUERY_H
#define RAFTFS_STORE_QUERY_H

struct sql;
struct store;

/* A reader whose transaction shows at least what was saved last; NULL with the error. */
struct sql *query_begin(struct store *store, int *error);

#endif
