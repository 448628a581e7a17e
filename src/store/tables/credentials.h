/* SPDX-License-Identifier: MIT */
/*
 * credentials.h - the rows of credentials: which key gives a client which access to which volume.
 *
 * Only the ID is indexed, because only that is looked up for each command of a client.
 *
 * Threads: the one with the writer's transaction; any, where `sql` is given.
 */
#ifndef RAFTFS_STORE_TABLES_CREDENTIALS_H
#define RAFTFS_STORE_TABLES_CREDENTIALS_H

#include "store/tables/tree.h"

bool credentials_read(struct sql *sql, uint64_t id, struct store_credential *credential);
bool credentials_find(struct sql *sql, struct name name, struct store_credential *credential);
bool credentials_have_secret(struct sql *sql, const uint8_t secret[STORE_SECRET_BYTES]);
void credentials_list(struct sql *sql, store_credential_fn *each, void *ctx); /* by name */
uint64_t credentials_count(struct sql *sql);

/* Both give "" unless `node` is a credential that exists. A replica has none. */
void credentials_name(struct sql *sql, uint64_t node, char name[STORE_CREDENTIAL_NAME_BYTES + 1]);
void credentials_name_in(struct txn *t, uint64_t node, char name[STORE_CREDENTIAL_NAME_BYTES + 1]);

/* Gives the credential its ID. Both keep the count in the volume's row. */
void credentials_add(struct txn *t, struct store_credential *credential);
void credentials_remove(struct txn *t, const struct store_credential *credential);

#endif
