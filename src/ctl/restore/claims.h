/* SPDX-License-Identifier: MIT */
/*
 * claims.h - keeps the CSI driver's records (formats/claim_files.h) valid through a restore.
 *
 * A record holds the inode number of its directory, and a restored directory may have another. So
 * each record that is valid in the source is restored with the present number. If the directory
 * does not exist yet, the record is empty at first, and completed after the deployment.
 *
 * Only directories that are restored in their own place count, never copies. If PATH is one of
 * them, its record is the one file outside PATH that is written.
 *
 * Functions that return an int return an exit status, and have reported a failure.
 */
#ifndef RAFTFS_CTL_RESTORE_CLAIMS_H
#define RAFTFS_CTL_RESTORE_CLAIMS_H

#include "ctl/ctl.h"
#include "ctl/history/backup_reader.h"

/* All zero at first. */
struct claims {
    struct array records;         /* private */
    struct backup_reader outside; /* of the record of PATH, if that is needed */
};

/* Before the plan: changes the content of the reader's records, which `claims` then owns. */
int claims_prepare(struct claims *claims, int mount_fd, struct backup_reader *reader,
                   const char *file, const char *path);

/* After the deployment. */
int claims_complete(struct claims *claims, const struct deploy *applied);

void claims_free(struct claims *claims);

#endif
