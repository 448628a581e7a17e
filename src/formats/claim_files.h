/* SPDX-License-Identifier: MIT */
/*
 * claim_files.h - the files of raftfs-csi that a restore must know.
 *
 * CLAIM_RECORDS/NAME says that the driver made the volume CLAIMS/NAME (csi/claim.h). It holds that
 * directory's inode number and a newline, or is empty while the volume is being made.
 *
 * What is in CLAIM_MOUNTS says which hosts have a volume mounted now (csi/mount_records.h).
 */
#ifndef RAFTFS_FORMATS_CLAIM_FILES_H
#define RAFTFS_FORMATS_CLAIM_FILES_H

#define CLAIMS        "kubernetes"
#define CLAIM_RECORDS CLAIMS "/.claims"
#define CLAIM_MOUNTS  CLAIMS "/.mounts"

#endif
