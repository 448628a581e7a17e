/* SPDX-License-Identifier: MIT */
/*
 * keeper.h - the process that holds a mount while no daemon serves it (-o linger).
 *
 * The kernel ends a FUSE connection when its last descriptor closes. The *keeper* has one, with the
 * ledger (ledger.h), so after the daemon's death the mount *lingers*: calls wait in the kernel. The
 * next daemon takes it over (takeover.h). If none comes in time, the keeper closes it.
 *
 * A killed daemon can be stuck until some request is answered (guard.h), and keeps its ports and
 * its directory meanwhile. So after a second the keeper fails the requests that may hold a lock of
 * the kernel, until that daemon has exited. Its children can be stuck too, and a container restarts
 * only once it is empty. For those, the keeper at first spares the requests that can be repeated.
 *
 * A daemon starts its *own* keeper unless one runs for its directory (supervisor.h). That one exits
 * with the mount. A *standalone* keeper runs until it is stopped, and needs no privilege. It takes
 * the socket and the mount from any keeper that is there already.
 *
 * Under systemd an own keeper shares the daemon's cgroup, and would not learn of a stop. So it is
 * *interim*: it lets no mount linger, and the *unit's* keeper, raftfs-keeper@.service, takes its
 * place. That starts when the daemon sends DIR to its socket unit, and exits with the mount.
 * systemd stops it once no daemon runs or is due, and at a shutdown.
 *
 * A keeper whose socket has left the directory can be found by no daemon, so it closes its mount.
 *
 * Closing a lingering mount loses the buffered changes in its ledger (spool.h). The keeper logs
 * that, and exits with the status 1 unless it gets another mount first.
 */
#ifndef RAFTFS_FUSE_KEEPER_KEEPER_H
#define RAFTFS_FUSE_KEEPER_KEEPER_H

/*
 * An own keeper's argv[0]. DIR and its socket's inode number follow, and a third word if it is
 * interim. Descriptor 0 is the socket.
 */
#define KEEPER_NAME "raftfs-keeper"

/* Each is a main(), and returns the exit status. `dir` is absolute. */
int keeper_main_own(const char *dir, const char *socket_ino, bool is_interim);
int keeper_main_standalone(const char *dir);
int keeper_main_of_unit(void); /* KEEPER_NAME without arguments; descriptor 0 has DIR's datagram */

#endif
