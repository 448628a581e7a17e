/* SPDX-License-Identifier: MIT */
/*
 * snapshot_files.h - what raftfsctl must know to read a snapshot or a backup.
 *
 * It has no SQLite, so it runs `raftfs --read-backup FILE PATH` (store/snapshot/export.h). That
 * checks the whole file, and then prints the *export* of PATH. Words are escaped as in
 * base/escape.h, numbers are decimal, and paths start with a slash:
 *
 *     raftfs-export 1
 *     backup CLUSTER TIME in hexadecimal, and that of its last change in UTC; "-" if unknown
 *     volume PATH WORD... each volume of the backup, with its settings as .raft/volumes takes them
 *     entry PATH INODE MODE UID GID LINKS RDEV SIZE STORED_BYTES MTIME_NS
 *     xattr NAME VALUE    of that entry
 *     data VALUE          its target, or its content if that has at most EXPORT_INLINE_BYTES
 *     journal PATH        if that entry is PATH, a regular file: SQLite would apply this one to it
 *     end
 *
 * The entries are the directories that lead to PATH, then PATH and all below it, if it exists. A
 * directory precedes its names. Then it answers the lines of its standard input, until that ends:
 *
 *     read INODE OFFSET BYTES    exactly those bytes, at most EXPORT_READ_BYTES
 *     seek INODE OFFSET 0        the line "START END" of the next range that is no hole; both are
 *                                the size if there is none
 *
 * At any failure it says why on standard error, and exits with 1. The chart's restore-claim.sh
 * reads an export too.
 */
#ifndef RAFTFS_FORMATS_SNAPSHOT_FILES_H
#define RAFTFS_FORMATS_SNAPSHOT_FILES_H

#define EXPORT_OPTION   "--read-backup"
#define EXPORT_GREETING "raftfs-export 1\n"

/* SQLite applies a file with such a suffix to the database whose name precedes that. */
#define EXPORT_JOURNAL_SUFFIXES "-wal", "-journal"

enum { EXPORT_INLINE_BYTES = 512, EXPORT_READ_BYTES = 1024 * 1024 };

/* A snapshot that the mount has open has a second link in DIR/orphans, with a name like this. */
#define SNAPSHOT_LINK_PREFIX "snapshot-"

/*
 * Written to .raft/snapshot, these words ask for a snapshot of that purpose, without a barrier. The
 * same descriptor then describes it.
 */
#define SNAPSHOT_WORD_RESTORE "for-restore"
#define SNAPSHOT_WORD_DRY_RUN "for-dry-run"

enum snapshot_purpose {
    SNAPSHOT_ORDINARY,
    SNAPSHOT_FOR_RESTORE, /* `restore now`: the latest is kept beside the ordinary ones */
    SNAPSHOT_FOR_DRY_RUN, /* never listed; its reader holds a shared flock(2), and deletes it */
};

/* While only one for a restore exists, .raft/snapshot has just the line "directory: PATH". */

/* How their files' names end. */
#define SNAPSHOT_SUFFIX_RESTORE ".now.db"
#define SNAPSHOT_SUFFIX_DRY_RUN ".dry-run"

#endif
