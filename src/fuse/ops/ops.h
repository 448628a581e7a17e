/* SPDX-License-Identifier: MIT */
/*
 * ops.h - the operations of the mount, as libfuse calls them. Each answers its request, now or
 * later, and waits for nothing.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_OPS_H
#define RAFTFS_FUSE_OPS_H

#include <fuse_lowlevel.h>
#include <stdint.h>

/* ops_lookup.c */
void op_lookup(fuse_req_t req, fuse_ino_t parent, const char *name);
void op_readlink(fuse_req_t req, fuse_ino_t nodeid);
void op_forget(fuse_req_t req, fuse_ino_t nodeid, uint64_t lookups);
void op_forget_multi(fuse_req_t req, size_t count, struct fuse_forget_data *forgets);

/* ops_getattr.c */
void op_getattr(fuse_req_t req, fuse_ino_t nodeid, struct fuse_file_info *fi);

/* ops_statfs.c */
void op_statfs(fuse_req_t req, fuse_ino_t nodeid);

/* ops_dir.c */
void op_opendir(fuse_req_t req, fuse_ino_t nodeid, struct fuse_file_info *fi);
void op_releasedir(fuse_req_t req, fuse_ino_t nodeid, struct fuse_file_info *fi);
void op_fsyncdir(fuse_req_t req, fuse_ino_t nodeid, int datasync, struct fuse_file_info *fi);
void op_readdir(fuse_req_t req, fuse_ino_t nodeid, size_t bytes, off_t offset,
                struct fuse_file_info *fi);
void op_readdirplus(fuse_req_t req, fuse_ino_t nodeid, size_t bytes, off_t offset,
                    struct fuse_file_info *fi);

/* ops_open.c */
void op_open(fuse_req_t req, fuse_ino_t nodeid, struct fuse_file_info *fi);

/* ops_create.c */
void op_create(fuse_req_t req, fuse_ino_t parent, const char *name, mode_t mode,
               struct fuse_file_info *fi);

/* ops_read.c */
void op_read(fuse_req_t req, fuse_ino_t nodeid, size_t bytes, off_t offset,
             struct fuse_file_info *fi);
void op_copy_file_range(fuse_req_t req, fuse_ino_t from, off_t from_offset,
                        struct fuse_file_info *from_fi, fuse_ino_t to, off_t to_offset,
                        struct fuse_file_info *to_fi, size_t bytes, int flags);
void op_poll(fuse_req_t req, fuse_ino_t nodeid, struct fuse_file_info *fi,
             struct fuse_pollhandle *ph);

/* ops_write.c */
void op_write(fuse_req_t req, fuse_ino_t nodeid, const char *data, size_t bytes, off_t offset,
              struct fuse_file_info *fi);

/* ops_holes.c */
void op_fallocate(fuse_req_t req, fuse_ino_t nodeid, int mode, off_t offset, off_t bytes,
                  struct fuse_file_info *fi);
void op_lseek(fuse_req_t req, fuse_ino_t nodeid, off_t offset, int whence,
              struct fuse_file_info *fi);

/* ops_close.c */
void op_flush(fuse_req_t req, fuse_ino_t nodeid, struct fuse_file_info *fi);
void op_release(fuse_req_t req, fuse_ino_t nodeid, struct fuse_file_info *fi);
void op_fsync(fuse_req_t req, fuse_ino_t nodeid, int datasync, struct fuse_file_info *fi);

/* ops_lock.c and ops_unlock.c */
void op_setlk(fuse_req_t req, fuse_ino_t nodeid, struct fuse_file_info *fi, struct flock *lock,
              int sleep);
void op_flock(fuse_req_t req, fuse_ino_t nodeid, struct fuse_file_info *fi, int op);

/* ops_getlk.c */
void op_getlk(fuse_req_t req, fuse_ino_t nodeid, struct fuse_file_info *fi, struct flock *lock);

/* ops_names.c */
void op_mknod(fuse_req_t req, fuse_ino_t parent, const char *name, mode_t mode, dev_t device);
void op_mkdir(fuse_req_t req, fuse_ino_t parent, const char *name, mode_t mode);
void op_symlink(fuse_req_t req, const char *target, fuse_ino_t parent, const char *name);
void op_link(fuse_req_t req, fuse_ino_t nodeid, fuse_ino_t parent, const char *name);
void op_unlink(fuse_req_t req, fuse_ino_t parent, const char *name);
void op_rmdir(fuse_req_t req, fuse_ino_t parent, const char *name);
void op_rename(fuse_req_t req, fuse_ino_t parent, const char *name, fuse_ino_t new_parent,
               const char *new_name, unsigned flags);

/* ops_setattr.c */
void op_setattr(fuse_req_t req, fuse_ino_t nodeid, struct stat *stat, int to_set,
                struct fuse_file_info *fi);

/* ops_xattr.c */
void op_setxattr(fuse_req_t req, fuse_ino_t nodeid, const char *name, const char *value,
                 size_t bytes, int flags);
void op_getxattr(fuse_req_t req, fuse_ino_t nodeid, const char *name, size_t bytes);
void op_listxattr(fuse_req_t req, fuse_ino_t nodeid, size_t bytes);
void op_removexattr(fuse_req_t req, fuse_ino_t nodeid, const char *name);

#endif
