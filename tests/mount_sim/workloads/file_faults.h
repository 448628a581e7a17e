/* SPDX-License-Identifier: MIT */
/* file_faults.h - the faults of the workloads on plain files. */
#ifndef RAFTFS_MOUNT_SIM_FILE_FAULTS_H
#define RAFTFS_MOUNT_SIM_FILE_FAULTS_H

/* After the programs. A third of the seeds get none, since much is promised only then. */
void file_faults_add(void);

#endif
