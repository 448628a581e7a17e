/* SPDX-License-Identifier: MIT */
/*
 * refusals.h - what stops a restore before its first change, besides deploy.h and volumes.h.
 *
 * Keys are normalized. Each function returns an exit status, and has reported a refusal.
 */
#ifndef RAFTFS_CTL_RESTORE_REFUSALS_H
#define RAFTFS_CTL_RESTORE_REFUSALS_H

#include "ctl/ctl.h"
#include "ctl/history/backup_reader.h"

/* The restore would destroy its own source, and could not be repeated. */
int refuse_backup_in_path(const struct ctl *ctl, const char *file, const char *path);

/* A lock's holder relies on what it has read. `plan`, unless NULL, also finds other hard links. */
int refuse_lock(const struct ctl *ctl, const char *path, const struct deploy *plan);

/*
 * SQLite applies NAME-wal or NAME-journal to whatever NAME is by then. So one that the restore
 * leaves beside an older database corrupts it. A database that is restored without the source's
 * lacks committed transactions, or has half of one.
 */
int refuse_journal(const struct ctl *ctl, const struct backup_reader *reader, const char *path,
                   const char *other, const struct deploy *plan);

#endif
