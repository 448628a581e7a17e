/* SPDX-License-Identifier: MIT */
#include "fuse/fence/lineage.h"

#include "base/array_items.h"

struct walk {
    struct holder_search *search;
    enum search_kind kind;
    struct lost_holder found;
    int count;
    pid_t below[PROCESS_MAX_GENERATIONS]; /* the processes on the way up */
};

static bool has_locked(const struct holder_search *s, const pid_t *processes, int count,
                       uint64_t ino)
{
    array_for_each (const struct open_file, file, &s->files->sound)
        for (int i = 0; i < count && file->is_locked && open_file_is(file, ino); i++)
            if (processes[i] == process_table_id(s->table, file->opener))
                return true;
    return false;
}

/* An opener that has taken a lock again has closed that file's lost descriptor. */
static uint64_t find_by_opener(const struct walk *w, pid_t thread)
{
    const struct holder_search *s = w->search;
    const pid_t process = process_table_id(s->table, thread);
    array_for_each (const struct open_file, lost, &s->files->lost)
        if (lost_descriptors_is_opener(s, lost, thread) &&
            !has_locked(s, w->below, w->count, lost->nodeid) &&
            !has_locked(s, &process, 1, lost->nodeid))
            return lost->nodeid;
    return 0;
}

static bool examine(struct walk *w, pid_t id)
{
    struct holder_search *s = w->search;
    const pid_t thread = process_table_live_thread(s->table, id);
    const pid_t child = w->count ? w->below[w->count - 1] : 0;
    struct finding f =
        s->find ? s->find(s, thread, w->kind, child) : lost_descriptors_find(s, thread, w->kind);
    const bool is_hidden = f.answer == ANSWER_UNKNOWN;
    uint64_t ino = is_hidden || w->kind == SEARCH_AT_LOSS ? find_by_opener(w, thread) : 0;
    array_for_each (const struct evidence, e, &f.evidence)
        if (!ino && !has_locked(s, w->below, w->count, e->ino))
            ino = e->ino;
    array_free(&f.evidence);
    if (ino) {
        const pid_t process = process_table_id(s->table, thread);
        w->found = (struct lost_holder){ANSWER_YES, process ? process : thread, ino};
    } else if (is_hidden) {
        w->found.answer = answer_or(w->found.answer, ANSWER_UNKNOWN);
    }
    return ino != 0;
}

/* The leader of the process's session, if its parents leave that session without passing it. */
static pid_t find_bypassed_leader(struct process_table *t, pid_t process)
{
    const pid_t leader = process_table_session(t, process);
    if (leader == process || leader == process_table_session(t, process_table_parent(t, process)) ||
        !process_table_id(t, leader))
        return 0;
    return process_table_fact(t, process_table_live_thread(t, leader), FACT_IS_ZOMBIE) ? 0 : leader;
}

static bool examine_all(struct walk *w, pid_t thread)
{
    struct process_table *t = w->search->table;
    if (examine(w, thread))
        return true;
    for (pid_t process = process_table_id(t, thread); process;) {
        if (w->count == PROCESS_MAX_GENERATIONS) {
            w->found.answer = ANSWER_YES;
            return false;
        }
        w->below[w->count++] = process;
        const pid_t leader = find_bypassed_leader(t, process);
        process = process_table_parent(t, process);
        if ((leader && examine(w, leader)) || (process && examine(w, process)))
            return true;
    }
    return false;
}

struct lost_holder lineage_find_self(struct holder_search *s, pid_t thread, enum search_kind kind)
{
    struct walk w = {.search = s, .kind = kind};
    examine(&w, thread);
    return w.found;
}

struct lost_holder lineage_find(struct holder_search *s, pid_t thread, enum search_kind kind)
{
    struct walk w = {.search = s, .kind = kind};
    examine_all(&w, thread);
    return w.found;
}

struct lost_holder lineage_find_highest(struct holder_search *s, pid_t thread)
{
    struct walk w = {.search = s, .kind = SEARCH_ALL};
    bool goes_on = examine_all(&w, thread);
    for (int i = 0; goes_on && i < PROCESS_MAX_GENERATIONS; i++) {
        const pid_t parent = process_table_parent(s->table, w.found.process);
        goes_on = parent && examine(&w, parent);
    }
    return w.found;
}
