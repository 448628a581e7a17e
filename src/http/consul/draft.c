/* SPDX-License-Identifier: MIT */
#include "http/consul/draft.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/stat.h>

#include "http/consul/privacy.h"
#include "http/consul/prune.h"

/* Further directories stay unmarked, so that the marks do not make a transaction too large. */
enum { MOST_MARKS = 256, MOST_MARKED_BYTES = 64 * 1024 };

enum { LOCKS_DIGITS = 10 };

enum note_kind {
    NOTE_FACT,
    NOTE_ASSUMED,        /* a fact that has its condition */
    NOTE_FILE,           /* was put or moved there */
    NOTE_DIRECTORIES,    /* the path and those above it were made */
    NOTE_REMOVED,        /* with all beneath it */
    NOTE_REMOVED_PREFIX, /* all paths that begin with it */
    NOTE_PRUNE,
    NOTE_REPLACE, /* prune it even if it is not marked */
};

struct note {
    struct item item; /* first, so that an item leads to its note */
    struct note *next;
    enum note_kind kind;
    const struct item *read; /* the file before the transaction */
    size_t made_bytes;       /* NOTE_DIRECTORIES: the length of the first new one's path */
    char path[];
};

static const struct item absent = {.path = "", .key = ""};
static const struct item directory = {.path = "", .key = "", .mode = S_IFDIR, .implicit = true};

void draft_init(struct draft *draft, const char *prefix, const char *label)
{
    *draft = (struct draft){.readout = readout_new(false), .prefix = prefix, .label = label};
}

static void free_notes(struct note *note)
{
    for (struct note *next; note; note = next) {
        next = note->next;
        memory_free(note);
    }
}

void draft_free(struct draft *draft)
{
    for (size_t i = 0; i < draft->reads.bytes / sizeof(struct readout *); i++)
        readout_free(((struct readout **)draft->reads.data)[i]);
    array_free(&draft->reads);
    free_notes(draft->facts);
    free_notes(draft->effects);
    free_notes(draft->to_prune);
    readout_free(draft->readout);
    reply_free(&draft->refusal);
    *draft = (struct draft){0};
}

static struct note *add_note(struct note **list, enum note_kind kind, const char *path,
                             const struct item *item)
{
    struct note *note = memory_alloc(sizeof(*note) + strlen(path) + 1);
    *note = (struct note){.item = *item, .next = *list, .kind = kind};
    memcpy(note->path, path, strlen(path) + 1);
    note->item.path = note->path;
    note->read = &note->item;
    return *list = note;
}

static const struct item *as_read(const struct item *file)
{
    return ((const struct note *)file)->read;
}

static void join(char path[PATH_BYTES], const char *parent, const char *name, size_t name_bytes)
{
    snprintf(path, PATH_BYTES, "%s%s%.*s", parent, *parent ? "/" : "", (int)name_bytes, name);
}

static void value_file_of(char path[PATH_BYTES], const char *parent)
{
    join(path, parent, VALUE_FILE, strlen(VALUE_FILE));
}

static const char *cut(char part[PATH_BYTES], const char *path, size_t bytes)
{
    *(char *)mempcpy(part, path, bytes) = '\0';
    return part;
}

/* ---- Facts and effects ---- */

void draft_learn(struct draft *draft, const struct section *section)
{
    char path[PATH_BYTES];
    value_file_of(path, section->items->path);
    if (S_ISDIR(section->items->mode) && !readout_find(section, path))
        add_note(&draft->facts, NOTE_FACT, path, &absent);
    for (size_t i = 0; i < section->count; i++)
        add_note(&draft->facts, NOTE_FACT, section->items[i].path, &section->items[i]);
}

/* Takes over the readout. NULL after a failure. */
static const struct section *run_read(struct draft *draft, struct readout *readout)
{
    if (!draft->refusal.status)
        draft->refusal = readout_run(&readout);
    array_append(&draft->reads, &readout, sizeof(struct readout *));
    return draft->refusal.status ? NULL : readout->sections;
}

static void require_tag(struct draft *draft, const struct item *file)
{
    txn_if(&draft->readout->script, file->path, "tag %" PRIu64, file->tag);
}

/* Its type only, so that overwriting never conflicts. With a slash, only a directory exists. */
static void assume(struct draft *draft, struct note *fact)
{
    char with_slash[PATH_BYTES];
    bool fits = snprintf(with_slash, sizeof(with_slash), "%s/", fact->path) < KEY_BYTES;
    if (fact->kind == NOTE_ASSUMED)
        return;
    fact->kind = NOTE_ASSUMED;
    if (!S_ISDIR(fact->item.mode))
        txn_if(&draft->readout->script, fact->path, fact->item.mode ? "exists" : "absent");
    if (fact->item.mode && fits)
        txn_if(&draft->readout->script, with_slash, S_ISDIR(fact->item.mode) ? "exists" : "absent");
}

/* NULL: no line has touched the path. */
static const struct item *find_effect(const struct draft *draft, const char *path)
{
    for (const struct note *note = draft->effects; note; note = note->next) {
        if (note->kind == NOTE_FILE && key_is_within(path, note->path))
            return strcmp(path, note->path) == 0 ? &note->item : &absent;
        if (note->kind == NOTE_DIRECTORIES && key_is_within(note->path, path))
            return &directory;
        if (note->kind == NOTE_REMOVED && key_is_within(path, note->path))
            return &absent;
        if (note->kind == NOTE_REMOVED_PREFIX && strncmp(path, note->path, strlen(note->path)) == 0)
            return &absent;
    }
    return NULL;
}

/* That of the path, or else of a name above it that is no directory. */
static struct note *find_fact(const struct draft *draft, const char *path)
{
    struct note *above = NULL;
    for (struct note *fact = draft->facts; fact; fact = fact->next) {
        if (strcmp(path, fact->path) == 0)
            return fact;
        if (!S_ISDIR(fact->item.mode) && !S_ISLNK(fact->item.mode) &&
            key_is_within(path, fact->path))
            above = fact;
    }
    return above;
}

static struct note *read_fact(struct draft *draft, const char *path)
{
    struct note *fact = find_fact(draft, path);
    if (fact)
        return fact;
    struct readout *readout = readout_new(false);
    if (*path)
        readout_add_file(readout, path, READOUT_METADATA);
    else
        readout_add(readout, &(struct scope){.kind = SCOPE_KEY}, READOUT_METADATA);
    const struct section *section = run_read(draft, readout);
    return add_note(&draft->facts, NOTE_FACT, path, section ? section->items : &absent);
}

const struct item *draft_file(struct draft *draft, const char *path)
{
    const struct item *changed = *path ? find_effect(draft, path) : &directory;
    if (changed)
        return changed;
    struct note *fact = read_fact(draft, path);
    assume(draft, fact);
    return strcmp(path, fact->path) == 0 ? &fact->item : &absent;
}

/* Where the key's file is, or will be. */
static const struct item *locate(struct draft *draft, const struct scope *scope,
                                 char path[PATH_BYTES])
{
    const struct item *file = draft_file(draft, cut(path, scope->path, strlen(scope->path)));
    if (!S_ISDIR(file->mode) || strlen(path) + strlen("/" VALUE_FILE) >= KEY_BYTES)
        return file;
    value_file_of(path, scope->path);
    return draft_file(draft, path);
}

const struct item *draft_key(struct draft *draft, const struct scope *scope)
{
    char path[PATH_BYTES];
    const struct item *file = locate(draft, scope, path);
    return S_ISREG(file->mode) ? file : NULL;
}

void draft_require_revision(struct draft *draft, const struct item *file)
{
    file = as_read(file);
    if (!file->revision)
        return;
    txn_if(&draft->readout->script, file->path, "revision %" PRIu64, file->revision);
    if (file->session) /* the end of its session may keep the revision */
        require_tag(draft, file);
}

static void change(struct draft *draft, const char *keyword, const char *path)
{
    txn_line(&draft->readout->script, keyword, path);
    draft->readout->changes = true;
}

static void prune_later(struct draft *draft, enum note_kind kind, const char *path)
{
    for (const struct note *note = draft->to_prune; note; note = note->next)
        if (note->kind == kind && strcmp(note->path, path) == 0)
            return;
    add_note(&draft->to_prune, kind, path, &absent);
}

/* ---- Setting ---- */

/* The length of the shortest prefix that is not a directory. The path itself is not one. */
static size_t find_first_missing(struct draft *draft, const char *path)
{
    char part[PATH_BYTES];
    uint16_t ends[KEY_BYTES];
    size_t low = 0, high = 0, bytes = strlen(path);
    for (size_t i = 0; i < bytes; i++)
        if (path[i] == '/')
            ends[high++] = (uint16_t)i;
    ends[high] = (uint16_t)bytes;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (S_ISDIR(draft_file(draft, cut(part, path, ends[middle]))->mode))
            low = middle + 1;
        else
            high = middle;
    }
    return ends[low];
}

/* Whether to add an optional attribute. */
static bool add_optional(struct draft *draft)
{
    draft->has_optional = !draft->is_minimal;
    return draft->has_optional;
}

/* The directory from which a new file at that path inherits. With -public, none is read. */
static const struct item *find_parent(struct draft *draft, const char *path)
{
    char parent[PATH_BYTES];
    if (privacy_is_public())
        return &directory;
    cut(parent, path, scope_parent_bytes(path));
    for (const struct note *note = draft->effects; note; note = note->next)
        if (note->kind == NOTE_DIRECTORIES && key_is_within(note->path, parent) &&
            strlen(parent) >= note->made_bytes)
            return &note->item;
    return &read_fact(draft, parent)->item;
}

/* Returns whether that takes a line. An ACL that cannot be read may give others access. */
static bool close_file(struct draft *draft, const char *path, uint32_t type,
                       const struct item *parent)
{
    uint32_t allowed = S_ISDIR(type) ? 0777 : 0666;
    uint32_t mode = (parent->denied ? ~privacy_umask() : parent->inherited_mode) & allowed;
    if (!parent->denied && !(mode & S_IRWXO))
        return false;
    change(draft, "chmod", path);
    txn_words(&draft->readout->script, "%o",
              (mode & 0770) | (S_ISDIR(type) ? parent->mode & S_ISGID : 0));
    return true;
}

void draft_close(struct draft *draft, const char *path, uint32_t type)
{
    close_file(draft, path, type, find_parent(draft, path));
}

/*
 * A chmod by a user outside the group would clear the set-group-ID bit. So the directory is made in
 * a temporary one whose default ACL is closed, and is then moved into place.
 */
static void make_closed(struct draft *draft, const char *path, const struct item *parent)
{
    char outer[PATH_BYTES], inner[PATH_BYTES];
    struct txn_script *script = &draft->readout->script;
    size_t bytes = parent->default_acl_bytes;
    char *acl = memcpy(memory_alloc(bytes), parent->default_acl, bytes);
    privacy_close_acl(acl, bytes);
    prune_temporary_path(path, outer);
    join(inner, outer, "d", 1);
    change(draft, "mkdir", outer);
    change(draft, "setxattr", outer);
    txn_name(script, XATTR_DEFAULT_ACL);
    txn_value(script, acl, bytes);
    change(draft, "mkdir", inner);
    change(draft, "rename", inner);
    txn_name(script, path);
    change(draft, "delete", outer);
    memory_free(acl);
}

/* Makes, closes and marks those from `first` on. Closing the first is enough to keep others out. */
static void add_directories(struct draft *draft, const char *path, const char *first)
{
    char part[PATH_BYTES];
    const struct item *above = find_parent(draft, first);
    struct note *note = add_note(&draft->effects, NOTE_DIRECTORIES, path, above);
    struct item *parent = &note->item;
    note->made_bytes = strlen(first);
    bool is_closed = (above->mode & S_ISGID) && (above->inherited_mode & S_IRWXO);
    if (is_closed) {
        make_closed(draft, first, above);
        parent->inherited_mode &= 0770;
    }
    change(draft, "mkdirs", path);
    is_closed |= close_file(draft, first, S_IFDIR, parent);
    if (!add_optional(draft))
        return;
    for (size_t bytes = strlen(path); bytes >= strlen(first); bytes = scope_parent_bytes(part)) {
        draft->marked_bytes += bytes;
        if (++draft->marks > MOST_MARKS || draft->marked_bytes > MOST_MARKED_BYTES)
            return;
        prune_mark(&draft->readout->script, cut(part, path, bytes), is_closed);
        if (bytes > strlen(first))
            close_file(draft, part, S_IFDIR, parent);
    }
}

bool draft_make_directory(struct draft *draft, const char *path)
{
    char first[PATH_BYTES], aside[PATH_BYTES], value[PATH_BYTES];
    if (S_ISDIR(draft_file(draft, path)->mode))
        return true;
    const struct item *file = draft_file(draft, cut(first, path, find_first_missing(draft, path)));
    if (file->mode && !(S_ISREG(file->mode) && key_is_within(first, draft->prefix)))
        return false;
    if (file->mode) {
        prune_temporary_path(first, aside);
        change(draft, "rename", first);
        txn_name(&draft->readout->script, aside);
        add_note(&draft->effects, NOTE_REMOVED, first, &absent);
    }
    add_directories(draft, path, first);
    if (file->mode) {
        value_file_of(value, first);
        change(draft, "rename", aside);
        txn_name(&draft->readout->script, value);
        add_note(&draft->effects, NOTE_FILE, value, file)->read = as_read(file);
    }
    return true;
}

void draft_set_number(struct draft *draft, const char *path, const char *name, uint64_t number)
{
    change(draft, number ? "setxattr" : "removexattr", path);
    txn_name(&draft->readout->script, name);
    if (number)
        txn_words(&draft->readout->script, "%" PRIu64, number);
}

static void set_padded(struct draft *draft, const char *path, const char *name, int digits,
                       uint64_t number)
{
    char text[CONSUL_PROBE_BYTES + 1];
    snprintf(text, sizeof(text), "%0*" PRIu64, digits, number);
    change(draft, "setxattr", path);
    txn_name(&draft->readout->script, name);
    txn_value(&draft->readout->script, text, strlen(text));
}

void draft_set_locks(struct draft *draft, struct item *file, uint64_t locks)
{
    if (file->locks_digits > LOCKS_DIGITS ||
        (file->locks_digits < LOCKS_DIGITS && add_optional(draft)))
        file->locks_digits = LOCKS_DIGITS;
    file->locks = locks;
    set_padded(draft, file->path, XATTR_LOCKS, file->locks_digits, locks);
}

void draft_probe_quota(struct draft *draft, const char *path)
{
    if (!draft->lacks_quota)
        set_padded(draft, path, XATTR_SESSION, CONSUL_PROBE_BYTES, 0);
}

void draft_remove_holder(struct draft *draft, const char *path, uint64_t freed)
{
    if (draft->lacks_quota) {
        set_padded(draft, path, XATTR_SESSION, CONSUL_RESERVATION_BYTES, freed);
        return;
    }
    draft_set_number(draft, path, XATTR_SESSION, 0);
    if (freed)
        draft_set_number(draft, path, XATTR_FREED, freed);
}

struct item *draft_put(struct draft *draft, const struct scope *scope, const char *value,
                       size_t bytes)
{
    char path[PATH_BYTES], parent[PATH_BYTES];
    const struct item *old = locate(draft, scope, path);
    if (!old->mode && !draft_make_directory(draft, cut(parent, path, scope_parent_bytes(path))))
        return NULL;
    if (!old->mode && strcmp(path, scope->path) != 0)
        prune_later(draft, NOTE_REPLACE, scope->path);
    change(draft, "put", path);
    txn_value(&draft->readout->script, bytes ? value : "", bytes);
    if (!old->mode)
        draft_close(draft, path, S_IFREG);
    if (!old->created && old->revision && add_optional(draft)) /* its CreateIndex so far */
        draft_set_number(draft, path, XATTR_CREATED, old->revision);
    if (old->freed)
        draft_set_number(draft, path, XATTR_FREED, 0);
    struct item file = {.mode = S_IFREG,
                        .locks = old->locks,
                        .locks_digits = old->locks_digits,
                        .session = old->session};
    struct note *note = add_note(&draft->effects, NOTE_FILE, path, &file);
    if (S_ISREG(old->mode))
        note->read = as_read(old);
    return &note->item;
}

/* ---- Deleting ---- */

void draft_delete(struct draft *draft, const struct item *file)
{
    char parent[PATH_BYTES];
    cut(parent, file->path, scope_parent_bytes(file->path));
    change(draft, "delete", file->path);
    add_note(&draft->effects, NOTE_REMOVED, file->path, &absent);
    const struct note *fact = find_fact(draft, parent);
    if (!fact || !S_ISDIR(fact->item.mode) || fact->item.implicit)
        prune_later(draft, NOTE_PRUNE, parent);
}

static void remove_path(struct draft *draft, const char *path)
{
    change(draft, "rmtree", path);
    add_note(&draft->effects, NOTE_REMOVED, path, &absent);
}

static void remove_by_prefix(struct draft *draft, const char *parent, const char *name,
                             size_t name_bytes)
{
    char path[PATH_BYTES];
    change(draft, "rmtree", parent);
    txn_words(&draft->readout->script, "prefix");
    if (name_bytes)
        txn_name(&draft->readout->script, cut(path, name, name_bytes));
    join(path, parent, name, name_bytes);
    add_note(&draft->effects, NOTE_REMOVED_PREFIX, path, &absent);
}

/* A recursive deletion. What it spares is within its scope. */
struct removal {
    const struct scope *scope;
    size_t count;
    const char *spared[TXN_LINES]; /* the directory of each needs a line */
};

/* How many bytes the path shares with a spared one, if both ended in a slash. */
static size_t shared_bytes(const struct removal *removal, const char *path)
{
    size_t most = 0;
    for (size_t i = 0; i < removal->count; i++) {
        const char *spared = removal->spared[i];
        size_t same = 0;
        while (path[same] && path[same] == spared[same])
            same++;
        same += (!path[same] || path[same] == '/') && (!spared[same] || spared[same] == '/');
        most = same > most ? same : most;
    }
    return most;
}

/* A directory may be a volume's, which `rmtree` can only empty. */
static void remove_name(struct draft *draft, const char *path)
{
    if (!S_ISDIR(draft_file(draft, path)->mode)) {
        remove_path(draft, path);
        return;
    }
    remove_by_prefix(draft, path, "", 0);
    prune_later(draft, NOTE_PRUNE, path);
}

/*
 * Removes the path by its shortest prefix that no spared one has, so that the number of lines does
 * not grow with that of the names. False: it is spared, or leads to one that is.
 */
static bool remove_unless_spared(struct draft *draft, const struct removal *removal,
                                 const char *path)
{
    char start[PATH_BYTES], parent[PATH_BYTES];
    size_t shared = shared_bytes(removal, path);
    if (shared > strlen(path))
        return false;
    if (find_effect(draft, path) == &absent)
        return true;
    if (!path[shared] || path[shared] == '/') {
        remove_name(draft, cut(start, path, shared));
        return true;
    }
    size_t parent_bytes = scope_parent_bytes(cut(start, path, shared + 1));
    const char *name = start + parent_bytes + (parent_bytes > 0);
    remove_by_prefix(draft, cut(parent, path, parent_bytes), name, strlen(name));
    return true;
}

static void remove_around(struct draft *draft, const struct removal *removal,
                          const struct section *tree)
{
    for (const struct note *note = draft->effects; note; note = note->next)
        if ((note->kind == NOTE_FILE || note->kind == NOTE_DIRECTORIES) &&
            strcmp(note->path, removal->scope->path) != 0 &&
            scope_contains(removal->scope, note->path))
            remove_unless_spared(draft, removal, note->path);
    for (size_t i = 0; i < tree->count && txn_fits(&draft->readout->script); i++) {
        const struct item *item = &tree->items[i];
        if (consul_is_session_path(item->path))
            continue;
        if ((i == 0 || !remove_unless_spared(draft, removal, item->path)) && S_ISDIR(item->mode))
            require_tag(draft, item); /* a new name in it might have no line */
    }
}

static bool is_sessions_directory(const char *path)
{
    char parent[PATH_BYTES];
    return consul_is_session_path(path) &&
           !consul_is_session_path(cut(parent, path, scope_parent_bytes(path)));
}

/* False: one transaction cannot delete the rest. */
static bool spare_sessions(struct removal *removal, const struct section *tree)
{
    size_t names = 0;
    for (size_t i = 1; i < tree->count && removal->count < TXN_LINES; i++) {
        names += !consul_is_session_path(tree->items[i].path);
        if (is_sessions_directory(tree->items[i].path))
            removal->spared[removal->count++] = tree->items[i].path;
    }
    return removal->count < TXN_LINES && names <= TXN_NAMES;
}

/* Only a listing finds the sessions of other servers. It may be large, so it is not kept. */
static void remove_tree(struct draft *draft, struct removal *removal)
{
    const struct scope *scope = removal->scope;
    const char *start = scope->kind == SCOPE_PREFIX ? scope_name_prefix(scope) : "";
    struct readout *readout = readout_new(false);
    readout_add(readout, scope, READOUT_NAMES);
    if (!draft->refusal.status)
        draft->refusal = readout_run(&readout);
    if (draft->refusal.status ? readout && readout->error == -E2BIG
                              : !spare_sessions(removal, readout->sections)) {
        reply_free(&draft->refusal);
        draft->refusal = readout_refuse_large_change();
    }
    if (!draft->refusal.status && removal->count > 0)
        draft->refusal =
            readout_check(&(struct section){readout->sections->items, 1}, scope, READOUT_NAMES);
    if (!draft->refusal.status && removal->count > 0)
        remove_around(draft, removal, readout->sections);
    else
        remove_by_prefix(draft, scope->path, start, strlen(start));
    readout_free(readout);
}

/* The key `a` is not among those of the prefix `a/`, and sessions are no keys. */
void draft_delete_tree(struct draft *draft, const struct scope *scope)
{
    char value[PATH_BYTES];
    struct removal removal = {.scope = scope};
    if (scope->kind == SCOPE_SUBTREE && !S_ISDIR(draft_file(draft, scope->path)->mode)) {
        remove_path(draft, scope->path);
        return;
    }
    value_file_of(value, scope->path);
    if (scope->kind == SCOPE_PREFIX && *scope->path && !*scope_name_prefix(scope) &&
        strlen(value) < KEY_BYTES && draft_file(draft, value)->mode)
        removal.spared[removal.count++] = value;
    if (scope_contains(scope, scope_sessions()))
        draft_file(draft, scope_sessions()); /* for its condition: it must not appear meanwhile */
    remove_tree(draft, &removal);
    prune_later(draft, NOTE_PRUNE, scope->path);
}

struct reply draft_commit(struct draft *draft)
{
    if (draft->refusal.status)
        return reply_clone(&draft->refusal);
    txn_label(&draft->readout->script, draft->label);
    struct reply refusal = readout_run(&draft->readout);
    for (const struct note *note = draft->to_prune; note && !refusal.status; note = note->next)
        if (!prune(note->path, draft->prefix, draft->label, note->kind == NOTE_REPLACE))
            break;
    return refusal;
}
