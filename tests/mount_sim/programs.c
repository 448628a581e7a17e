/* SPDX-License-Identifier: MIT */
/*
 * programs.c - shells that run small programs, and the record of what their calls have returned.
 *
 * A seed enables only some kinds of programs, so that rare combinations are not crowded out.
 */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/syscall.h>

#include "explore.h"

enum { A, B, ABSENT, COUNTER, LOCK, TEMPORARY };
enum { SHELLS = 6, MOST_PROGRAMS = 16, PROMPT_US = 200 * MS };

struct record record;
static uint64_t moment;
static unsigned forks, hesitations, think_us, used_names, kinds, naps, kills, name_count,
    first_name, shells_running, programs_left;
static int temporaries;
static uint8_t last_cell;
static struct value last_read[NAMES];
static unsigned grants, holders;

/* A file that a program has open. */
struct opened {
    struct task *p;
    struct use *use;
    int fd, writes;
    uint64_t opened_us;
    struct value so_far;
    bool has_failed, has_written, has_forked;
    bool is_busy; /* it has only waited for its node since the open */
};

const char *name_text(int name)
{
    static const char *const names[NAMES] = {"a",  "b",  "c",  "count", "lock", "t1",
                                             "t2", "t3", "t4", "t5",    "t6",   "t7"};
    return names[name];
}

const char *value_text(const struct value *value)
{
    static char text[CELLS * CELL_BYTES + 1];
    text[0] = '\0';
    for (int i = 0; i < value->count; i++)
        sprintf(text + i * CELL_BYTES, "%03d,", value->cells[i]);
    return text;
}

/* ---- The record ---- */

static struct use *new_use(const struct task *p, int name, int flags)
{
    used_names |= 1u << name;
    if (record.use_count == MOST_USES)
        fail("explorer: too many files");
    record.uses[record.use_count] = (struct use){.node = p->node,
                                                 .pid = p->pid,
                                                 .grant = p->grant,
                                                 .name = name,
                                                 .flags = flags,
                                                 .began = ++moment};
    return &record.uses[record.use_count++];
}

static struct op *begin(struct use *use, unsigned does)
{
    if (record.op_count == MOST_OPS)
        fail("explorer: too many calls");
    use->changes |= does & (TRUNCATE | WRITE | RENAME | UNLINK);
    moment++;
    record.ops[record.op_count] = (struct op){does, use, .begin = moment, .called = moment};
    return &record.ops[record.op_count++];
}

static bool is_in_doubt(int status)
{
    return status == -ETIMEDOUT || status == -EINTR;
}

/* Whether the contract has a reason for this error. */
static bool is_explained(const struct task *p, int status, bool changes)
{
    switch (-status) {
    case EINTR:
        return p->is_killed;
    case ETIMEDOUT:
        return cluster_was_troubled(p->node, p->entered_us);
    case EROFS:
        return cluster_was_troubled(p->node, p->entered_us) && changes;
    case ENOSPC:
        return had_full_disks && changes;
    case EIO:
        return changes && ((had_lapse && p->has_locked) || cluster_has_lost(p->node));
    case ESTALE:
        return (record.moves_names && p->arguments[0] == AT_FDCWD) || cluster_has_lost(p->node);
    default:
        return status >= 0 || (status == -ENOENT && cluster_has_lost(p->node));
    }
}

static int note(struct task *p, const char *call, int name, int status, int expected, bool changes)
{
    trace("p%d on n%d: %s %s = %s", p->pid - FIRST_PID, p->node + 1, call, name_text(name),
          status < 0 ? strerrorname_np(-status) : "ok");
    if (status != expected && !is_explained(p, status, changes))
        fail("wrong error: %s gives %s", call, strerrorname_np(-status));
    outcome->counts[FAILED] += status < 0 && status != expected;
    outcome->counts[FENCED] += status == -EIO;
    return status;
}

/* A failed change has not happened, unless it is in doubt. */
static void end(struct op *op, int status, bool is_answer)
{
    op->status = status < 0 ? status : 0;
    op->end = op->returned = ++moment;
    op->is_optional = is_in_doubt(status) && !(op->does & (READ | SIZE));
    if (status < 0 && !is_answer && !op->is_optional)
        op->does = 0;
}

/* ---- Calls ---- */

static void nap(struct task *p)
{
    static const unsigned ms[] = {1, 5, 15, 30, 60, 120, 300, 700, 1100, 1300, 2300};
    p->call = SYS_nanosleep;
    if (!p->is_killed)
        fiber_wait(p, clock_us + (chance(naps) ? ms[roll(COUNT(ms))] * MS : 0) + roll(think_us));
}

static bool open_file(struct opened *f, struct task *p, int name, int flags)
{
    struct use *use = new_use(p, name, flags);
    const bool is_write_only = (flags & O_ACCMODE) == O_WRONLY;
    const int expected = flags & O_EXCL ? -EEXIST : flags & O_CREAT ? 0 : -ENOENT;
    const uint64_t began_us = clock_us;
    struct op *bind = use->bind = begin(use, BIND);
    *f = (struct opened){.p = p, .use = use, .fd = sys_open(p, name_text(name), flags)};
    note(p, "open", name, f->fd, expected, flags != O_RDONLY);
    end(bind, f->fd, f->fd == expected);
    use->opened = use->closed = moment;
    use->changes |= flags & O_CREAT;
    use->is_rewrite = (flags & O_TRUNC) || (flags & O_EXCL);
    if (f->fd >= 0)
        bind->is_deferred = p->fds[f->fd]->was_created && is_write_only && !(flags & O_EXCL);
    if ((flags & O_TRUNC) && (f->fd >= 0 || f->fd == -EINTR || !is_write_only)) {
        struct op *t = use->truncation = begin(use, TRUNCATE);
        t->begin = t->called = bind->begin;
        end(t, f->fd, false);
        t->is_deferred = f->fd >= 0 && is_write_only;
    }
    struct op *deferred[] = {bind, use->truncation};
    for (int i = 0; i < 2; i++)
        if (deferred[i] && deferred[i]->is_deferred)
            deferred[i]->is_optional = true; /* until a call commits it */
    f->opened_us =
        f->fd >= 0 && is_write_only && !(flags & O_EXCL) ? p->fds[f->fd]->opened_us : began_us;
    p->idle_us = p->longest_idle_us = 0;
    if (f->fd >= 0 && flags != O_RDONLY && chance(hesitations)) { /* while a change is deferred */
        fiber_sleep(chance(3) ? SECOND + roll(300 * MS) : roll(150 * MS));
        cluster_tempt(p->node, 5);
    }
    return f->fd >= 0;
}

static void note_committed(struct opened *f)
{
    struct op *deferred[] = {f->use->bind, f->use->truncation};
    for (int i = 0; i < 2; i++) {
        if (deferred[i] && deferred[i]->is_deferred && deferred[i]->is_optional) {
            deferred[i]->is_optional = false;
            deferred[i]->end = ++moment;
        }
    }
}

static bool write_value(struct opened *f, struct value value)
{
    struct use *use = f->use;
    const struct file *file = f->p->fds[f->fd];
    struct op *op = begin(use, WRITE);
    char data[CELLS * CELL_BYTES];
    op->value = value;
    op->offset = file->flags & O_APPEND ? -1 : (int)file->position / CELL_BYTES;
    if (op->offset >= 0) {
        memcpy(f->so_far.cells + op->offset, value.cells, value.count);
        f->so_far.count = (uint8_t)(op->offset + value.count);
        op->so_far = f->so_far;
    }
    memcpy(data, value_text(&value), value.count * CELL_BYTES);
    for (int i = 0; i < value.count; i++)
        if (!value.cells[i])
            memset(data + i * CELL_BYTES, 0, CELL_BYTES);
    if (f->writes++ == 0) {
        use->first_write = op->begin;
        use->is_quick = clock_us - f->opened_us < (use->bind->is_deferred ? 10 : 700) * MS;
    }
    const int status = sys_write(f->p, f->fd, data, value.count * CELL_BYTES);
    if (f->writes == 1 && f->p->longest_idle_us > (use->bind->is_deferred ? 10 : 700) * MS)
        use->is_quick = false;
    end(op, note(f->p, "write", use->name, status, 0, true), false);
    /* A known fault: a creation's deadline does not wait for the barrier of a range. */
    use->is_quick &= status != -EINTR && !(use->bind->is_deferred && op->offset > 0);
    if (use->last_write && use->last_write->status == -EROFS && !f->has_written)
        use->first_write = op->begin;
    use->last_write = op;
    f->has_failed |= status < 0;
    f->has_written |= status >= 0;
    use->is_prompt = use->is_rewrite && !f->has_failed && f->p->longest_idle_us < PROMPT_US &&
                     clock_us - f->opened_us < (f->has_forked ? PROMPT_US : 1800 * MS);
    if (status >= 0)
        note_committed(f);
    return status >= 0;
}

/* Some programs try once more. */
static bool write_cell(struct opened *f)
{
    const struct value value = {1, {last_cell = last_cell % 230 + 1}};
    nap(f->p);
    if (f->p->is_killed)
        return f->use->is_prompt = false;
    if (write_value(f, value))
        return true;
    if (chance(4) && !f->p->is_killed)
        note(f->p, "fgetxattr", f->use->name, sys_fgetxattr(f->p, f->fd), -ENODATA, false);
    if (f->p->is_killed || chance(3))
        return false;
    cluster_sleep_through(f->p->node);
    return write_value(f, value);
}

static void sync_file(struct opened *f)
{
    const uint64_t began = ++moment;
    if (f->p->is_killed || f->has_failed)
        return;
    if (note(f->p, "fsync", f->use->name, sys_fsync(f->p, f->fd), 0, true) < 0) {
        f->has_failed = true;
        return;
    }
    f->use->synced = began;
    note_committed(f);
}

static void close_file(struct opened *f)
{
    f->use->closed = NEVER; /* if its process's exit has to */
    if (f->p->is_killed)
        return;
    struct statx st;
    kinode_statx(f->p->fds[f->fd]->inode, 0, &st);
    const uint64_t before = cluster_lone_changes(f->p->node, st.stx_ino);
    const int status = note(f->p, "close", f->use->name, sys_close(f->p, f->fd), 0, true);
    if (status == 0 && !f->has_failed && !f->p->is_killed)
        note_committed(f);
    if (f->writes && !f->has_written && f->use->last_write->status != -EINTR)
        f->use->was_committed_late = cluster_lone_changes(f->p->node, st.stx_ino) > before;
    if (!f->writes && status == -EROFS && !f->use->bind->is_deferred)
        f->use->is_quick = f->is_busy;
    f->use->closed = ++moment;
}

/* As a shell does for `>`: the first close comes before the first write. */
static void redirect(struct opened *f)
{
    sys_dup2(f->p, f->fd, 1);
    f->has_failed |= note(f->p, "first close", f->use->name, sys_close(f->p, f->fd), 0, true) < 0;
    f->fd = 1;
}

/* It sees at least what its open has seen. */
static bool read_value(struct opened *f, struct value *value)
{
    char data[2 * CELLS * CELL_BYTES + 1];
    const size_t piece = chance(3) ? CELL_BYTES : CELLS * CELL_BYTES;
    struct task *p = f->p;
    struct op *op = begin(f->use, READ);
    int bytes = 0, got;
    op->begin = f->use->bind->begin;
    p->fds[f->fd]->position = 0;
    do {
        nap(p);
        got = note(p, "read", f->use->name, sys_read(p, f->fd, data + bytes, piece), 0, false);
        if (bytes == 0 || got < 0)
            end(op, got, false);
    } while (got > 0 && (bytes += got) < CELLS * CELL_BYTES);
    for (char *at = data; at < data + bytes && op->value.count < CELLS; at += CELL_BYTES) {
        unsigned cell = 0;
        if (memcmp(at, "\0\0\0", CELL_BYTES) != 0 &&
            (at[3] != ',' || sscanf(at, "%3u", &cell) != 1))
            fail("a read returns bytes that were never written");
        op->value.cells[op->value.count++] = (uint8_t)cell;
    }
    if (got > 0)
        op->does = 0; /* too long for the oracle */
    trace("p%d on n%d: has read '%s'", p->pid - FIRST_PID, p->node + 1, value_text(&op->value));
    *value = op->value;
    return got == 0;
}

static bool read_all(struct task *p, int name, struct value *value)
{
    struct opened f;
    if (!open_file(&f, p, name, O_RDONLY))
        return false;
    const bool has_read = read_value(&f, value);
    close_file(&f);
    return has_read;
}

/* ---- Programs ---- */

static int any_name(void)
{
    return (int)((first_name + roll(name_count)) % (ABSENT + 1));
}

static void cat(struct task *p)
{
    read_all(p, any_name(), &(struct value){0});
}

static void watch(struct task *p)
{
    struct opened f;
    if (!open_file(&f, p, any_name(), O_RDONLY))
        return;
    for (int i = 0; i < 5 && !p->is_killed && read_value(&f, &(struct value){0}); i++)
        fiber_sleep(roll(2 * think_us));
    close_file(&f);
}

/* `{ echo a; /bin/echo b; } > file` */
static bool write_by_child(struct opened *f)
{
    struct task *parent = f->p;
    if (parent->is_killed)
        return f->use->is_prompt = false;
    f->p = task_fork(parent);
    f->p->answered_us = clock_us;
    f->has_forked = true;
    const bool has_written = chance(4) || write_cell(f);
    task_exit(f->p);
    f->p = parent;
    return has_written;
}

/* A child that asks about the file while its parent writes. */
static void *peek(void *arg)
{
    struct opened *f = arg;
    for (uint64_t i = 1 + roll(3); i > 0; i--) {
        nap(f->p);
        note(f->p, "fgetxattr", f->use->name, sys_fgetxattr(f->p, f->fd), -ENODATA, false);
    }
    task_exit(f->p);
    fiber_wake(f);
    return NULL;
}

static bool rewrite(struct opened *f)
{
    bool has_written = true;
    struct opened child = *f;
    if ((child.p = chance(2 * forks) ? task_fork(f->p) : NULL))
        fiber_start(NULL, peek, &child);
    if (chance(6) && !f->p->is_killed)
        note(f->p, "fstat", f->use->name, sys_fstat(f->p, f->fd), 0, false);
    if (chance(12) && !f->p->is_killed)
        note(f->p, "fgetxattr", f->use->name, sys_fgetxattr(f->p, f->fd), -ENODATA, false);
    for (uint64_t parts = 1 + roll(3); parts > 0 && has_written; parts--)
        has_written = chance(forks) ? write_by_child(f) : write_cell(f);
    nap(f->p);
    if (chance(5))
        sync_file(f);
    while (child.p && child.p->phase != GONE)
        fiber_wait(&child, NEVER);
    close_file(f);
    return has_written && !f->has_failed;
}

static bool echo_to(struct task *p, int name)
{
    struct opened f;
    if (!open_file(&f, p, name, O_WRONLY | O_CREAT | O_TRUNC))
        return false;
    if (chance(2))
        redirect(&f);
    return rewrite(&f);
}

static void echo(struct task *p)
{
    echo_to(p, any_name());
}

/* As fopen() with "w+" or "wx". */
static void save(struct task *p)
{
    struct opened f;
    if (open_file(&f, p, any_name(), O_CREAT | (chance(4) ? O_WRONLY | O_EXCL : O_RDWR | O_TRUNC)))
        rewrite(&f);
}

/* As vim. */
static void edit(struct task *p)
{
    struct opened f;
    if (!open_file(&f, p, any_name(), O_WRONLY | O_CREAT))
        return;
    struct op *op = f.use->truncation = begin(f.use, TRUNCATE);
    end(op, note(p, "ftruncate", f.use->name, sys_ftruncate(p, f.fd), 0, true), false);
    f.use->is_rewrite = true;
    f.has_failed = op->status < 0;
    if (f.has_failed) {
        close_file(&f);
        return;
    }
    note_committed(&f);
    rewrite(&f);
}

static void empty(struct task *p)
{
    struct opened f;
    if (!open_file(&f, p, any_name(), O_WRONLY | O_CREAT | O_TRUNC))
        return;
    redirect(&f);
    nap(p);
    close_file(&f);
}

static void write_part(struct task *p, int flags, uint64_t cell)
{
    struct opened f;
    if (!open_file(&f, p, any_name(), O_WRONLY | flags))
        return;
    p->fds[f.fd]->position = cell * CELL_BYTES;
    if (write_cell(&f) && chance(3))
        write_cell(&f);
    if (chance(5))
        sync_file(&f);
    close_file(&f);
}

static void append(struct task *p)
{
    write_part(p, O_CREAT | O_APPEND, 0);
}

static void overwrite(struct task *p)
{
    write_part(p, 0, roll(4));
}

/* As `dd seek=` on a file that it opens with O_TRUNC. */
static void write_range(struct task *p)
{
    write_part(p, O_CREAT | O_TRUNC, 1 + roll(4));
}

/* `cat b > a` */
static void copy(struct task *p)
{
    const int to = any_name();
    struct opened f;
    struct value value;
    if (!open_file(&f, p, to, O_WRONLY | O_CREAT | O_TRUNC))
        return;
    redirect(&f);
    f.is_busy = note(p, "fstat", to, sys_fstat(p, f.fd), 0, false) < 0 && p->idle_us < PROMPT_US;
    const bool has_read = !f.is_busy && read_all(p, to == B ? A : B, &value);
    f.opened_us -= clock_us - f.opened_us > PROMPT_US ? 2 * SECOND : 0; /* it has idled meanwhile */
    if (has_read && value.count && !p->is_killed)
        write_value(&f, value);
    close_file(&f);
}

static void stat_file(struct task *p)
{
    struct use *use = new_use(p, any_name(), O_RDONLY);
    struct op *bind = use->bind = begin(use, BIND), *size = begin(use, SIZE);
    const int status =
        note(p, "stat", use->name, sys_stat(p, name_text(use->name)), -ENOENT, false);
    end(bind, is_in_doubt(status) ? -EIO : status, status == -ENOENT);
    end(size, status, false);
    size->offset = status / CELL_BYTES;
}

static void move_name(struct task *p, int from, int to)
{
    struct op *op = begin(new_use(p, from, 0), to < 0 ? UNLINK : RENAME);
    const int status =
        to < 0 ? sys_unlink(p, name_text(from)) : sys_rename(p, name_text(from), name_text(to));
    op->offset = to;
    used_names |= to < 0 ? 0 : 1u << to;
    end(op, note(p, to < 0 ? "unlink" : "rename", from, status, -ENOENT, true), status == -ENOENT);
    op->use->closed = moment;
}

/* `echo v > tmp && mv tmp a` */
static void replace(struct task *p)
{
    const int name = TEMPORARY + temporaries++;
    if (name < NAMES && echo_to(p, name) && !p->is_killed)
        move_name(p, name, any_name());
}

static void remove_file(struct task *p)
{
    move_name(p, any_name(), -1);
}

/* As flock(1) with -n, with -w or with neither. It may try once more. */
static bool take_lock(struct task *p, int fd, int how)
{
    for (int tries = 0; tries < 2 && !p->is_killed; tries++) {
        const bool waits = !chance(5);
        p->alarm_us = waits && chance(4) ? clock_us + roll(UINT64_C(1000) << roll(14)) : 0;
        const int status = sys_flock(p, fd, how | (waits ? 0 : LOCK_NB));
        note(p, "flock", LOCK, status, p->alarm_us ? -EINTR : waits ? 0 : -EAGAIN, true);
        p->alarm_us = 0;
        if (status == 0 || chance(2))
            return status == 0 && !p->is_killed;
        if (chance(2))
            cluster_sleep_through(p->node);
    }
    return false;
}

/* `flock lock sh -c 'read n < count; echo $((n + 1)) > count'`, or only the read under `flock -s`
 */
static void count(struct task *p)
{
    const int fd = note(p, "open", LOCK, sys_open(p, "lock", O_RDWR), 0, true);
    const unsigned weight = chance(4) ? 1 : MOST_PROGRAMS;
    if (fd < 0 || !take_lock(p, fd, weight == 1 ? LOCK_SH : LOCK_EX))
        return;
    p->grant = ++grants;
    if ((holders += weight) > MOST_PROGRAMS && !had_lapse && !cluster_has_lost(0) &&
        !cluster_has_lost(1) && !cluster_has_lost(2))
        fail("two processes hold a lock");
    if (read_all(p, COUNTER, &(struct value){0}) && !p->is_killed && weight > 1)
        echo_to(p, COUNTER);
    holders -= weight;
    const uint64_t began = ++moment;
    if (chance(2) || p->is_killed ||
        note(p, "unlock", LOCK, sys_flock(p, fd, LOCK_UN), 0, true) < 0)
        return;
    for (struct use *use = record.uses; use < record.uses + record.use_count; use++)
        use->synced = use->pid == p->pid ? began : use->synced;
}

static void (*const programs[])(struct task *p) = {
    cat,  watch,     echo,        echo,      save,  edit,    empty,      append,
    copy, overwrite, write_range, stat_file, count, replace, remove_file};

/* ---- Shells ---- */

static void *kill_later(void *arg)
{
    struct task *p = arg;
    const pid_t pid = p->pid;
    fiber_sleep(roll(UINT64_C(1000) << roll(14)));
    if (p->pid == pid && p->phase == LIVES) {
        trace("-- p%d is killed", p->pid - FIRST_PID);
        outcome->counts[KILLS]++;
        task_kill(p);
    }
    return NULL;
}

static void *run_shell(void *arg)
{
    struct task *shell = arg;
    while (programs_left > 0 && record.op_count < MOST_OPS - 24 - 7 * (int)shells_running) {
        const uint64_t kind = roll(COUNT(programs)), failed = outcome->counts[FAILED];
        if (!(kinds & 1u << kind))
            continue;
        programs_left--;
        nap(shell);
        struct task *p = task_new(shell->node, shell);
        outcome->counts[PROGRAMS]++;
        if (chance(kills))
            fiber_start(NULL, kill_later, p);
        programs[kind](p);
        task_exit(p);
        if (outcome->counts[FAILED] > failed && chance(2))
            cluster_sleep_through(shell->node);
    }
    task_exit(shell);
    shells_running--;
    fiber_wake(&shells_running);
    return NULL;
}

static void put(struct task *p, int name, struct value value)
{
    char data[CELLS * CELL_BYTES + 1];
    const int fd = sys_open(p, name_text(name), O_WRONLY | O_CREAT | O_TRUNC);
    if (fd < 0 ||
        sys_write(p, fd, strcpy(data, value_text(&value)), value.count * CELL_BYTES) < 0 ||
        sys_close(p, fd) < 0)
        fail("a file cannot be written although nothing is wrong");
}

static void enter(const char *directory)
{
    for (int node = 0; node < NODES; node++) {
        struct task *p = task_new(node, NULL);
        sys_chdir(p, directory);
        task_exit(p);
    }
}

void programs_prepare(void)
{
    static const char *const directories[] = {"plain", "volume"};
    struct task *p = task_new(0, NULL);
    sys_mkdir(p, directories[0]);
    cluster_make_volume(sys_mkdir(p, directories[1]));
    record.initial[A] = (struct value){3, {251, 252, 253}};
    record.initial[B] = (struct value){2, {241, 242}};
    record.initial[COUNTER] = record.initial[LOCK] = (struct value){1, {231}};
    for (int i = 0; i < 2; i++) {
        enter(directories[i]);
        for (int name = 0; name < NAMES; name++)
            if (record.initial[name].count)
                put(p, name, record.initial[name]);
    }
    task_exit(p);
    fiber_sleep(20 * SECOND);
}

/* All is quiet again, so nothing may fail. */
static void read_back(void)
{
    struct task *p = task_new((int)roll(NODES), NULL);
    const uint64_t failed = outcome->counts[FAILED];
    naps = 0;
    memcpy(last_read, record.initial, sizeof(last_read));
    for (int name = 0; name < LOCK; name++)
        if ((used_names & 1u << name) && !read_all(p, name, &last_read[name]))
            last_read[name].count = 0;
    const bool was_locked = kinds >> (COUNT(programs) - 3) & 1;
    const int fd = was_locked ? sys_open(p, "lock", O_RDWR) : 0;
    if (outcome->counts[FAILED] > failed || fd < 0)
        fail("a file cannot be read after all faults have ended");
    if (was_locked && sys_flock(p, fd, LOCK_EX | LOCK_NB) < 0 && (fiber_sleep(15 * SECOND), true) &&
        sys_flock(p, fd, LOCK_EX | LOCK_NB) < 0)
        fail("a lock outlives its holder");
    task_exit(p);
}

bool programs_clean_up(void)
{
    if (cluster_has_lost(0) || cluster_has_lost(1) || cluster_has_lost(2))
        return false;
    struct task *p = task_new((int)roll(NODES), NULL);
    memset(&record, 0, sizeof(record));
    for (int name = 0; name < NAMES; name++) {
        struct value *value = &record.initial[name];
        *value = last_read[name];
        if (!(used_names & 1u << name))
            continue;
        if (name == ABSENT || name >= TEMPORARY) {
            sys_unlink(p, name_text(name));
            *value = (struct value){0};
        } else if (value->count == 0 || value->count > 4) {
            put(p, name, *value = (struct value){2, {241 + name, 251 + name}});
        }
    }
    task_exit(p);
    cluster_await_rest();
    used_names = temporaries = grants = 0;
    had_faults = had_full_disks = had_lapse = false;
    return true;
}

void programs_run(void)
{
    static const unsigned nap_chances[] = {0, 20, 8, 3};
    const unsigned faults = plan.faults, strangers = (unsigned)roll(4),
                   home = (unsigned)roll(NODES);
    plan.faults = 0;
    if (outcome->counts[SCHEDULES] == 1)
        enter(plan.is_buffered ? "volume" : "plain");
    plan.faults = faults;
    for (kinds = 1 + roll(3); kinds < 4;)
        kinds |= (unsigned)(roll(1 << COUNT(programs)) & roll(1 << COUNT(programs)));
    if (plan.only_locks)
        kinds = 1u << (COUNT(programs) - 3) | (chance(2) ? 1u << roll(COUNT(programs)) : 0);
    record.moves_names = kinds >> (COUNT(programs) - 2);
    naps = nap_chances[roll(COUNT(nap_chances))];
    think_us = plan.link_us << roll(3);
    hesitations = chance(2) ? 3 : 0;
    forks = chance(3) ? 2 : 0;
    kills = chance(4) ? 5 : 0;
    name_count = chance(3) ? 2 : 1;
    first_name = chance(4) ? ABSENT : A;
    programs_left = 4 + (unsigned)roll(MOST_PROGRAMS - 3);
    shells_running = 2 + (unsigned)roll(SHELLS - 1);
    for (unsigned i = 0; i < shells_running; i++)
        fiber_start(NULL, run_shell,
                    task_new((int)(home + (i < strangers ? 1 + i : 0)) % NODES, NULL));
    const uint64_t until_us = clock_us + 600 * SECOND;
    while (shells_running)
        if (!fiber_wait(&shells_running, until_us))
            fail("hang: a request is never answered");
    cluster_await_rest();
    read_back();
}
