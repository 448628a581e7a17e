/* SPDX-License-Identifier: MIT */
/*
 * The last 8 bytes of a page are XXH3-64 over its other bytes, seeded with its page number: a
 * flipped bit, a page of zeroes and a page written to the wrong place are all told from a good one.
 *
 * Checksums are made when a page is written to the database file (by the checkpoint, and when the
 * file is created) and checked when it is read from there. SQLite writes that file in whole pages.
 * It reads parts of them too: since version 3.45 the content of large values, of which the whole
 * page is then read and checked; and a few bytes of the file's header, without a lock, so that they
 * cannot be checked. Those it reads again with page one. Pages on their way through the write-ahead
 * log bear no checksum of ours, since SQLite has summed up their frames before the VFS sees them;
 * SQLite's own are checked (wal.h).
 *
 * All other files go straight through.
 */
#include "store/sqlite/vfs.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <string.h>
#include <xxhash.h>

#include "base/clock.h"
#include "base/report.h"
#include "disk/disk_watch.h"
#include "disk/file.h"
#include "disk/pace.h"
#include "store/sqlite/ballast.h"
#include "store/sqlite/shm.h"
#include "store/sqlite/waiting.h"
#include "store/sqlite/wal.h"
#include "store/sqlite/wal_buffer.h"

struct vfs_file {
    sqlite3_file base;
    const char *path;     /* SQLite's own; lives as long as the file */
    sqlite3_file *system; /* stands right behind this struct */
    bool is_wal;
    bool blind;
    bool quiet;
    const struct pace *pace; /* NULL: not paced */
    int unsynced_bytes;      /* while paced */
    int extent_fd;           /* of vfs_set_small_extents(); -1: none */
    unsigned written_pages;
    uint64_t reported_us; /* that it cannot be read; 0: never */
    uint64_t damage_reported_us;
    struct shm_link shm;
    bool resets_wal; /* and holds the checkpoint lock for that */
    struct wal_watch wal;
    struct wal_buffer buffer;
    struct vfs_file *log;        /* of a database: its write-ahead log, while that is open */
    struct vfs_file *database;   /* of a write-ahead log; it outlives that */
    _Atomic(uint64_t) own_salts; /* of a write-ahead log that has no shared index */
    struct ballast *ballast;     /* NULL: none */
    vfs_write_hook *write_hook;  /* NULL: none */
    void *write_hook_ctx;
    vfs_overlay *overlay; /* NULL: none */
    void *overlay_ctx;
};

/* Numbers of our own for xFileControl; SQLite leaves those above 100 to applications. */
enum { CONTROL_BLIND = 7401, CONTROL_PACE, CONTROL_BALLAST, CONTROL_EXTENTS, CONTROL_QUIET };

enum { DATABASE_HEADER_BYTES = 100, EXTENT_PAGES = 64 };

static sqlite3_vfs *system_vfs;
static _Atomic(uint64_t) read_failed_us;
static _Atomic(uint64_t) transfers;
static _Thread_local bool counts_reads;
static _Thread_local int write_error; /* an errno; 0: none, or the disk is full */

/* The same hash with the processor's widest vectors. Only some builds of the library have it. */
__attribute__((weak)) XXH64_hash_t XXH3_64bits_withSeed_dispatch(const void *data, size_t bytes,
                                                                 XXH64_hash_t seed);

static uint64_t page_checksum(const uint8_t *page, uint64_t number)
{
    const size_t bytes = VFS_PAGE_BYTES - VFS_RESERVED_BYTES;
    return XXH3_64bits_withSeed_dispatch ? XXH3_64bits_withSeed_dispatch(page, bytes, number)
                                         : XXH3_64bits_withSeed(page, bytes, number);
}

static uint64_t page_number(sqlite3_int64 offset)
{
    return (uint64_t)offset / VFS_PAGE_BYTES + 1;
}

static void seal_page(uint8_t page[VFS_PAGE_BYTES], uint64_t number)
{
    uint64_t sum = page_checksum(page, number);
    memcpy(page + VFS_PAGE_BYTES - VFS_RESERVED_BYTES, &sum, sizeof(sum));
}

/* SQLite's locks stand for the byte at 1 GiB, so it never writes the page that holds it. */
static bool is_never_written(const uint8_t page[VFS_PAGE_BYTES], uint64_t number)
{
    static const uint8_t zeroes[VFS_PAGE_BYTES];
    return number == VFS_LOCK_PAGE && memcmp(page, zeroes, VFS_PAGE_BYTES) == 0;
}

bool vfs_page_is_good(const uint8_t page[VFS_PAGE_BYTES], uint64_t number)
{
    uint64_t want;
    if (is_never_written(page, number))
        return true;
    memcpy(&want, page + VFS_PAGE_BYTES - VFS_RESERVED_BYTES, sizeof(want));
    return page_checksum(page, number) == want;
}

static bool is_page(int bytes, sqlite3_int64 offset)
{
    return bytes == VFS_PAGE_BYTES && offset % VFS_PAGE_BYTES == 0;
}

static sqlite3_file *system_of(sqlite3_file *file)
{
    return ((struct vfs_file *)file)->system;
}

/* ---- Calls that may wait for the disk are watched (disk/disk_watch.h) ---- */

static void begin_call(struct vfs_file *f, struct disk_call *call)
{
    if (waiting_is_allowed())
        disk_call_begin(call, f->path);
}

static int end_call(struct vfs_file *f, struct disk_call *call, int rc)
{
    int error = 0;
    if (!waiting_is_allowed())
        return rc;
    bool unwritten = rc == SQLITE_IOERR_WRITE || rc == SQLITE_FULL;
    if (rc == SQLITE_IOERR_READ || rc == SQLITE_IOERR_FSYNC || unwritten)
        f->system->pMethods->xFileControl(f->system, SQLITE_FCNTL_LAST_ERRNO, &error);
    if (unwritten)
        write_error = error;
    disk_call_end(call, -error);
    return rc;
}

/* ---- The database ---- */

/*
 * The result code of a read as the store goes by it. SQLite takes a read that the disk fails for
 * damage of the data (SQLITE_IOERR_CORRUPTFS). It is none: a moment later it may be read well.
 */
static int result_of_read(struct vfs_file *f, int rc)
{
    if (rc != SQLITE_IOERR_READ && rc != SQLITE_IOERR_CORRUPTFS)
        return rc;
    if (!waiting_is_allowed())
        return SQLITE_IOERR_READ;
    int error = EIO;
    read_failed_us = clock_mono_us();
    f->system->pMethods->xFileControl(f->system, SQLITE_FCNTL_LAST_ERRNO, &error);
    if (report_is_due(&f->reported_us))
        report_error("%s cannot be read: %s; check this node's disk", f->path, strerror(error));
    return SQLITE_IOERR_READ;
}

/* Each scrub and snapshot reopens the file, so a limit per connection is not enough. */
static bool page_report_is_due(struct vfs_file *f, uint64_t page)
{
    static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
    static uint64_t last_page, reported_us;
    pthread_mutex_lock(&lock);
    if (page != last_page)
        reported_us = 0;
    last_page = page;
    bool due = report_is_due(&f->damage_reported_us) && report_is_due(&reported_us);
    pthread_mutex_unlock(&lock);
    return due;
}

/* SQLite accepts a short read, filled up with zeroes, so that is checked like any other page. */
static int read_page(struct vfs_file *f, uint8_t page[VFS_PAGE_BYTES], sqlite3_int64 offset)
{
    int rc = f->system->pMethods->xRead(f->system, page, VFS_PAGE_BYTES, offset);
    if (counts_reads)
        transfers++;
    if (rc == SQLITE_IOERR_SHORT_READ)
        rc = SQLITE_OK;
    int replaced = f->overlay ? f->overlay(f->overlay_ctx, page_number(offset), page) : 0;
    if (replaced)
        return replaced < 0 ? SQLITE_IOERR_READ : SQLITE_OK;
    if (rc != SQLITE_OK || vfs_page_is_good(page, page_number(offset)))
        return result_of_read(f, rc);
    if (!f->quiet && waiting_is_allowed() && page_report_is_due(f, (uint64_t)page_number(offset)))
        report_error("%s: page %lld does not match its checksum (disk corruption)", f->path,
                     (long long)page_number(offset));
    return SQLITE_IOERR_DATA;
}

static int read_database(struct vfs_file *f, void *out, int bytes, sqlite3_int64 offset)
{
    int at = (int)(offset % VFS_PAGE_BYTES);
    if (offset + bytes <= DATABASE_HEADER_BYTES)
        return result_of_read(f, f->system->pMethods->xRead(f->system, out, bytes, offset));
    if (at + bytes > VFS_PAGE_BYTES)
        return SQLITE_NOTADB; /* its pages are larger: no store of ours */
    if (f->blind && offset >= VFS_PAGE_BYTES) {
        memset(out, 0, (size_t)bytes);
        return SQLITE_OK;
    }
    if (is_page(bytes, offset))
        return read_page(f, out, offset);
    uint8_t page[VFS_PAGE_BYTES];
    int rc = read_page(f, page, offset - at);
    memcpy(out, page + at, (size_t)bytes);
    return rc;
}

static int file_read(sqlite3_file *file, void *out, int bytes, sqlite3_int64 offset)
{
    struct vfs_file *f = (struct vfs_file *)file;
    struct disk_call call;
    begin_call(f, &call);
    return end_call(f, &call, read_database(f, out, bytes, offset));
}

/*
 * SQLite would go on after a failed sync: a checkpoint has counted its frames as copied by then.
 * Only a database without a write-ahead log is still being made, and is discarded by its maker.
 */
static int sync_file(sqlite3_file *file, int flags)
{
    struct vfs_file *f = (struct vfs_file *)file;
    struct disk_call call;
    begin_call(f, &call);
    int rc = end_call(f, &call, f->system->pMethods->xSync(f->system, flags));
    if (rc == SQLITE_OK || f->quiet || !(f->is_wal || f->shm.shm))
        return rc;
    int error = EIO;
    f->system->pMethods->xFileControl(f->system, SQLITE_FCNTL_LAST_ERRNO, &error);
    file_sync_failed(f->path, -error);
}

/* After each written page: syncs what has come together, and rests. */
static int keep_pace(struct vfs_file *f)
{
    f->unsynced_bytes += VFS_PAGE_BYTES;
    if (f->unsynced_bytes < pace_piece_bytes(f->pace) || f->pace->hurry)
        return SQLITE_OK;
    uint64_t since_us = clock_mono_us();
    int rc = sync_file(&f->base, SQLITE_SYNC_NORMAL | SQLITE_SYNC_DATAONLY);
    f->unsynced_bytes = 0;
    pace_rest(f->pace, since_us);
    return rc;
}

static int file_write(sqlite3_file *file, const void *data, int bytes, sqlite3_int64 offset)
{
    struct vfs_file *f = (struct vfs_file *)file;
    sqlite3_file *sys = f->system;
    transfers++;
    if (!is_page(bytes, offset))
        return sys->pMethods->xWrite(sys, data, bytes, offset);
    uint8_t page[VFS_PAGE_BYTES];
    memcpy(page, data, VFS_PAGE_BYTES);
    seal_page(page, page_number(offset));
    if (f->write_hook)
        f->write_hook(f->write_hook_ctx, page_number(offset));
    struct disk_call call;
    begin_call(f, &call);
    int rc = end_call(f, &call, ballast_write_page(f->ballast, sys, page, bytes, offset));
    if (f->extent_fd >= 0 && ++f->written_pages % EXTENT_PAGES == 0)
        sync_file_range(f->extent_fd, 0, 0, SYNC_FILE_RANGE_WRITE); /* the sync finds errors */
    return rc == SQLITE_OK && f->pace ? keep_pace(f) : rc;
}

static int file_close(sqlite3_file *file)
{
    sqlite3_file *sys = system_of(file);
    return sys->pMethods->xClose(sys);
}

static int file_truncate(sqlite3_file *file, sqlite3_int64 bytes)
{
    sqlite3_file *sys = system_of(file);
    return sys->pMethods->xTruncate(sys, bytes);
}

static int file_size(sqlite3_file *file, sqlite3_int64 *bytes)
{
    sqlite3_file *sys = system_of(file);
    return sys->pMethods->xFileSize(sys, bytes);
}

static int file_lock(sqlite3_file *file, int level)
{
    sqlite3_file *sys = system_of(file);
    return sys->pMethods->xLock(sys, level);
}

static int file_unlock(sqlite3_file *file, int level)
{
    sqlite3_file *sys = system_of(file);
    return sys->pMethods->xUnlock(sys, level);
}

static int file_check_reserved_lock(sqlite3_file *file, int *taken)
{
    sqlite3_file *sys = system_of(file);
    return sys->pMethods->xCheckReservedLock(sys, taken);
}

static int file_control(sqlite3_file *file, int op, void *arg)
{
    struct vfs_file *f = (struct vfs_file *)file;
    switch (op) {
    case CONTROL_BLIND:
        f->blind = *(bool *)arg;
        return SQLITE_OK;
    case CONTROL_PACE:
        f->pace = arg;
        f->unsynced_bytes = 0;
        return SQLITE_OK;
    case CONTROL_BALLAST:
        f->ballast = arg;
        return SQLITE_OK;
    case CONTROL_EXTENTS:
        f->extent_fd = *(int *)arg;
        return SQLITE_OK;
    case CONTROL_QUIET:
        f->quiet = true;
        return SQLITE_OK;
    default:
        return f->system->pMethods->xFileControl(f->system, op, arg);
    }
}

static int file_sector_size(sqlite3_file *file)
{
    sqlite3_file *sys = system_of(file);
    return sys->pMethods->xSectorSize(sys);
}

static int file_device_characteristics(sqlite3_file *file)
{
    sqlite3_file *sys = system_of(file);
    return sys->pMethods->xDeviceCharacteristics(sys);
}

static int file_shm_map(sqlite3_file *file, int region, int bytes, int extend, void volatile **out)
{
    struct vfs_file *f = (struct vfs_file *)file;
    (void)extend;
    return shm_map(&f->shm, f->path, region, bytes, out);
}

/*
 * Before SQLite 3.51.3 a checkpoint does not notice that a writer resets the WAL after its header
 * was read. It then marks new frames as copied, and they are lost (sqlite.org/wal.html, "The
 * WAL-Reset Bug"). So a reset, the only request of a writer for all reader slots but the first,
 * takes the checkpoint lock as well. If that is busy the writer appends, as it does for a reader.
 */
static int file_shm_lock(sqlite3_file *file, int offset, int n, int flags)
{
    /* sqlite.org/walformat.html */
    enum { WRITE_SLOT = 0, CHECKPOINT_SLOT = 1, RESET_SLOT = 4, RESET_SLOTS = 4 };
    struct vfs_file *f = (struct vfs_file *)file;
    if (offset == WRITE_SLOT && flags & SQLITE_SHM_UNLOCK && f->log)
        wal_buffer_discard(&f->log->buffer);
    bool checkpoints = f->shm.exclusive & 1u << CHECKPOINT_SLOT && !f->resets_wal;
    if (offset != RESET_SLOT || n != RESET_SLOTS || checkpoints)
        return shm_lock(&f->shm, offset, n, flags);
    int rc = shm_lock(&f->shm, CHECKPOINT_SLOT, 1, flags);
    if (rc == SQLITE_OK && (rc = shm_lock(&f->shm, offset, n, flags)) != SQLITE_OK)
        shm_lock(&f->shm, CHECKPOINT_SLOT, 1, SQLITE_SHM_UNLOCK | SQLITE_SHM_EXCLUSIVE);
    f->resets_wal = rc == SQLITE_OK && flags & SQLITE_SHM_LOCK;
    return rc;
}

static void file_shm_barrier(sqlite3_file *file)
{
    (void)file;
    shm_barrier();
}

static int file_shm_unmap(sqlite3_file *file, int delete)
{
    return shm_unmap(&((struct vfs_file *)file)->shm, delete);
}

/* Version 2: an index of the write-ahead log, but no mapped pages, which nobody could check. */
static const sqlite3_io_methods methods = {
    .iVersion = 2,
    .xClose = file_close,
    .xRead = file_read,
    .xWrite = file_write,
    .xTruncate = file_truncate,
    .xSync = sync_file,
    .xFileSize = file_size,
    .xLock = file_lock,
    .xUnlock = file_unlock,
    .xCheckReservedLock = file_check_reserved_lock,
    .xFileControl = file_control,
    .xSectorSize = file_sector_size,
    .xDeviceCharacteristics = file_device_characteristics,
    .xShmMap = file_shm_map,
    .xShmLock = file_shm_lock,
    .xShmBarrier = file_shm_barrier,
    .xShmUnmap = file_shm_unmap,
};

/* ---- The write-ahead log ---- */

static _Atomic(uint64_t) *salts_of(struct vfs_file *f)
{
    return f->database->shm.shm ? shm_salts(&f->database->shm) : &f->own_salts;
}

/* SQLite reads the header when it recovers, and writes it when no frame is in use. */
static void note_salts(struct vfs_file *f, const void *data, int bytes, sqlite3_int64 offset)
{
    uint64_t salts;
    if (wal_header_salts(data, bytes, offset, &salts))
        atomic_store(salts_of(f), salts);
}

static int read_wal(struct vfs_file *f, void *out, int bytes, sqlite3_int64 offset)
{
    int rc = wal_buffer_flush_before(&f->buffer, f->ballast, f->system, offset + bytes);
    if (rc != SQLITE_OK)
        return rc;
    int64_t frame = wal_frame_of_page(bytes, offset);
    if (frame < 0 || f->blind || !wal_is_settled(&f->wal, frame)) {
        rc = f->system->pMethods->xRead(f->system, out, bytes, offset);
        if (rc == SQLITE_OK)
            note_salts(f, out, bytes, offset);
        return result_of_read(f, rc);
    }
    rc = wal_read_page(f->system, frame, atomic_load(salts_of(f)), out);
    if (rc == SQLITE_IOERR_DATA && !f->quiet && waiting_is_allowed() &&
        report_is_due(&f->damage_reported_us))
        report_error("%s: frame %lld does not match its checksum; check this node's disk", f->path,
                     (long long)frame + 1);
    return result_of_read(f, rc);
}

static int wal_read(sqlite3_file *file, void *out, int bytes, sqlite3_int64 offset)
{
    struct vfs_file *f = (struct vfs_file *)file;
    struct disk_call call;
    begin_call(f, &call);
    return end_call(f, &call, read_wal(f, out, bytes, offset));
}

static int wal_write(sqlite3_file *file, const void *data, int bytes, sqlite3_int64 offset)
{
    struct vfs_file *f = (struct vfs_file *)file;
    if (!waiting_is_allowed())
        return SQLITE_IOERR_WRITE;
    struct disk_call call;
    begin_call(f, &call);
    int rc = wal_buffer_write(&f->buffer, f->ballast, f->system, data, bytes, offset);
    end_call(f, &call, rc);
    if (rc == SQLITE_OK) {
        wal_watch_write(&f->wal, data, bytes, offset);
        note_salts(f, data, bytes, offset);
    }
    return rc;
}

static int wal_close(sqlite3_file *file)
{
    struct vfs_file *f = (struct vfs_file *)file;
    f->database->log = NULL;
    wal_buffer_free(&f->buffer);
    return file_close(file);
}

static const sqlite3_io_methods wal_methods = {
    .iVersion = 1,
    .xClose = wal_close,
    .xRead = wal_read,
    .xWrite = wal_write,
    .xTruncate = file_truncate,
    .xSync = sync_file,
    .xFileSize = file_size,
    .xLock = file_lock,
    .xUnlock = file_unlock,
    .xCheckReservedLock = file_check_reserved_lock,
    .xFileControl = file_control,
    .xSectorSize = file_sector_size,
    .xDeviceCharacteristics = file_device_characteristics,
};

static int vfs_open(sqlite3_vfs *vfs, const char *path, sqlite3_file *file, int flags,
                    int *out_flags)
{
    (void)vfs;
    if (!(flags & (SQLITE_OPEN_MAIN_DB | SQLITE_OPEN_WAL)))
        return system_vfs->xOpen(system_vfs, path, file, flags, out_flags);
    struct vfs_file *f = (struct vfs_file *)file;
    *f = (struct vfs_file){.path = path, .system = (sqlite3_file *)(f + 1), .extent_fd = -1};
    f->is_wal = flags & SQLITE_OPEN_WAL;
    if (f->is_wal)
        f->database = (struct vfs_file *)sqlite3_database_file_object(path);
    /* SQLite would open another file, or make an empty log, and read it by the old one's index. */
    if (path && shm_file_is_lost(f->is_wal ? f->database->path : path, f->is_wal)) {
        errno = ENOENT;
        return SQLITE_CANTOPEN;
    }
    int rc = system_vfs->xOpen(system_vfs, path, f->system, flags, out_flags);
    if (f->is_wal) {
        f->database->log = rc == SQLITE_OK ? f : NULL;
        f->quiet = f->database->quiet;
    }
    if (f->system->pMethods)
        f->base.pMethods = f->is_wal ? &wal_methods : &methods;
    wal_watch_init(&f->wal);
    return rc;
}

/* For the connection's database and for its write-ahead log. */
static void control_both(sqlite3 *db, int op, void *arg)
{
    sqlite3_file *wal = NULL;
    sqlite3_file_control(db, "main", op, arg);
    sqlite3_file_control(db, "main", SQLITE_FCNTL_JOURNAL_POINTER, &wal);
    if (wal && wal->pMethods)
        wal->pMethods->xFileControl(wal, op, arg);
}

void vfs_set_blind(sqlite3 *db, bool on)
{
    control_both(db, CONTROL_BLIND, &on);
}

void vfs_set_ballast(sqlite3 *db, struct ballast *ballast)
{
    control_both(db, CONTROL_BALLAST, ballast);
}

void vfs_set_pace(sqlite3 *db, const struct pace *pace)
{
    sqlite3_file_control(db, "main", CONTROL_PACE, (void *)pace);
}

void vfs_set_small_extents(sqlite3 *db, int fd)
{
    sqlite3_file_control(db, "main", CONTROL_EXTENTS, &fd);
}

void vfs_set_write_hook(sqlite3 *db, vfs_write_hook *hook, void *ctx)
{
    struct vfs_file *f = NULL;
    sqlite3_file_control(db, "main", SQLITE_FCNTL_FILE_POINTER, (void *)&f);
    f->write_hook = hook;
    f->write_hook_ctx = ctx;
}

void vfs_set_overlay(sqlite3_file *file, vfs_overlay *overlay, void *ctx)
{
    struct vfs_file *f = (struct vfs_file *)file;
    f->overlay = overlay;
    f->overlay_ctx = ctx;
}

void vfs_set_quiet(sqlite3 *db)
{
    sqlite3_file_control(db, "main", CONTROL_QUIET, NULL);
}

/* SQLite tells that only after a commit or a checkpoint. */
int vfs_wal_pages(sqlite3 *db)
{
    enum { REGION_BYTES = 32768, MX_FRAME_WORD = 4 }; /* sqlite.org/walformat.html */
    struct vfs_file *f = NULL;
    void volatile *index = NULL;
    sqlite3_file_control(db, "main", SQLITE_FCNTL_FILE_POINTER, (void *)&f);
    if (f->shm.shm)
        shm_map(&f->shm, f->path, 0, REGION_BYTES, &index);
    return index ? (int)((const volatile uint32_t *)index)[MX_FRAME_WORD] : 0;
}

uint64_t vfs_transfers(void)
{
    return transfers;
}

void vfs_count_reads(void)
{
    counts_reads = true;
}

int vfs_take_write_error(int status)
{
    int error = write_error;
    write_error = 0;
    return error && (status == -EIO || status == -ENOSPC) ? -error : status;
}

bool vfs_read_failed_recently(void)
{
    enum { RECENT_US = 60 * 1000 * 1000 };
    uint64_t failed_us = read_failed_us;
    return failed_us && clock_mono_us() < failed_us + RECENT_US;
}

/* Before SQLite tries again to get a lock. */
static int vfs_sleep(sqlite3_vfs *vfs, int us)
{
    (void)vfs;
    return waiting_is_allowed() ? system_vfs->xSleep(system_vfs, us) : 0;
}

static sqlite3_vfs checksum_vfs;
static sqlite3_vfs template_vfs; /* the same, but SQLite never changes it */
static int register_rc;

static void register_once(void)
{
    /* Its statistics, which are never read, cost a lock for all threads at each allocation. */
    sqlite3_config(SQLITE_CONFIG_MEMSTATUS, 0);
    /* The library chooses its vectors at the first call, without a lock. */
    volatile uint64_t first_sum = page_checksum((const uint8_t[VFS_PAGE_BYTES]){0}, 1);
    (void)first_sum;
    system_vfs = sqlite3_vfs_find(NULL);
    if (!system_vfs || waiting_watch_reads(system_vfs) != SQLITE_OK) {
        register_rc = -EIO;
        return;
    }
    checksum_vfs = *system_vfs; /* all else is the system's */
    checksum_vfs.zName = VFS_NAME;
    checksum_vfs.szOsFile = (int)sizeof(struct vfs_file) + system_vfs->szOsFile;
    checksum_vfs.xOpen = vfs_open;
    checksum_vfs.xSleep = vfs_sleep;
    template_vfs = checksum_vfs;
    register_rc = sqlite3_vfs_register(&checksum_vfs, 0) == SQLITE_OK ? 0 : -EIO;
}

int vfs_register(void)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, register_once);
    return register_rc;
}

void vfs_register_copy(sqlite3_vfs *copy, const char *name,
                       int (*open_file)(sqlite3_vfs *, const char *, sqlite3_file *, int, int *))
{
    *copy = template_vfs;
    copy->zName = name;
    copy->xOpen = open_file;
    sqlite3_vfs_register(copy, 0); /* fails only if SQLite cannot be initialized */
}
