/* SPDX-License-Identifier: MIT */
#include "fuse/file/pins.h"

#include <assert.h>
#include <string.h>

#include "base/memory.h"
#include "base/number.h"

struct pin {
    struct map_link link; /* by inode number */
    uint64_t version;
    uint32_t refs;
    bool saved; /* in the handover */
    size_t bytes;
    uint8_t data[];
};

void pins_init(struct pins *pins)
{
    map_init(&pins->map);
    pins->bytes = 0;
    multimap_init(&pins->by_thread);
    multimap_init(&pins->by_process);
    pins->changed = NULL;
}

void pins_close(struct pins *pins)
{
    assert(pins->bytes == 0);
    map_close(&pins->map);
    multimap_close(&pins->by_thread);
    multimap_close(&pins->by_process);
}

/* A view reads its pin up to its own size, so that is compared too. */
static bool is_copy_of(const struct pin *pin, const struct store_attr *attr)
{
    return pin->version == attr->version && pin->bytes == attr->size_bytes;
}

static struct pin *find(struct pins *pins, const struct store_attr *attr)
{
    struct map_link *link = map_find(&pins->map, attr->ino);
    while (link && !is_copy_of(map_entry(link, struct pin, link), attr))
        link = map_next(link);
    return map_entry(link, struct pin, link);
}

static void unref(struct pins *pins, struct pin *pin)
{
    if (!pin || --pin->refs > 0)
        return;
    map_remove(&pins->map, &pin->link);
    pins->bytes -= pin->bytes;
    memory_free(pin);
}

/* The pin of this version, made from its whole content unless there is one; NULL: no room. */
static struct pin *share(struct pins *pins, const struct store_attr *attr, const void *data)
{
    struct pin *pin = find(pins, attr);
    if (!pin && data && pins->bytes + attr->size_bytes <= PINS_MAX_BYTES) {
        pin = memory_alloc(sizeof(*pin) + attr->size_bytes);
        pin->version = attr->version;
        pin->refs = 0;
        pin->saved = false;
        pin->bytes = attr->size_bytes;
        memcpy(pin->data, data, pin->bytes);
        pins->bytes += pin->bytes;
        map_insert(&pins->map, attr->ino, &pin->link);
    }
    if (pin)
        pin->refs++;
    return pin;
}

static void announce(struct pins *pins, struct view *view)
{
    if (pins->changed)
        pins->changed(view);
}

void pins_drop(struct pins *pins, struct view *view)
{
    if (!view->active)
        return;
    multimap_remove(&pins->by_thread, &view->of_thread);
    multimap_remove(&pins->by_process, &view->of_process);
    unref(pins, view->pin);
    *view = (struct view){0};
    announce(pins, view);
}

void pins_doubt(struct pins *pins, struct view *view)
{
    unref(pins, view->pin);
    view->pin = NULL;
    view->size_bytes = UINT64_MAX;
    announce(pins, view);
}

void pins_patch(struct pins *pins, struct view *view, uint64_t version, uint64_t offset,
                const void *data, size_t bytes)
{
    struct pin *pin = view->pin;
    if (!pin || offset >= pin->bytes)
        return;
    if (pin->refs > 1) {
        const struct store_attr own = {
            .ino = pin->link.key, .version = version, .size_bytes = pin->bytes};
        view->pin = share(pins, &own, pin->data);
        unref(pins, pin);
        pin = view->pin;
    }
    view->version = version;
    if (pin) {
        pin->version = version;
        memcpy(pin->data + offset, data, min_of(bytes, pin->bytes - offset));
    }
    announce(pins, view);
}

static uint64_t thread_key(const struct process *process)
{
    return process->thread ? (uint64_t)process->thread : process->files;
}

size_t pins_count_of(const struct pins *pins, struct process *process)
{
    process_identify(process);
    return multimap_count(&pins->by_thread, thread_key(process)) +
           (process->id > 0 ? multimap_count(&pins->by_process, (uint64_t)process->id) : 0);
}

/* A thread that has exited has no process, so both indexes are needed. */
void pins_drop_some_of(struct pins *pins, struct process *process, pins_filter_fn *is_outdated,
                       const void *ctx)
{
    multimap_for_each(link, &pins->by_thread, thread_key(process))
    {
        struct view *view = map_entry(link, struct view, of_thread);
        if (is_outdated(view, process, ctx))
            pins_drop(pins, view);
    }
    if (!multimap_is_empty(&pins->by_process)) /* it takes a system call */
        process_identify(process);
    if (process->id <= 0)
        return;
    multimap_for_each(link, &pins->by_process, (uint64_t)process->id)
    {
        struct view *view = map_entry(link, struct view, of_process);
        if (is_outdated(view, process, ctx))
            pins_drop(pins, view);
    }
}

static bool is_read_by(const struct view *view, struct process *process, const void *ctx)
{
    (void)ctx;
    return process_is_same(&view->reader, process);
}

void pins_drop_all_of(struct pins *pins, struct process process)
{
    pins_drop_some_of(pins, &process, is_read_by, NULL);
}

static void note_read(struct pins *pins, struct view *view, uint64_t offset, size_t bytes)
{
    if (view->pin) /* else the read may yet fail, and be repeated */
        view->read_start = offset;
    view->read_end = view->size_bytes - offset < bytes ? view->size_bytes : offset + bytes;
    announce(pins, view);
}

bool pins_look_at(struct pins *pins, struct view *view, struct process reader,
                  const struct store_attr *attr, size_t bytes, const void *data)
{
    pins_drop(pins, view);
    *view = (struct view){.active = true,
                          .reader = reader,
                          .version = attr->version,
                          .size_bytes = attr->size_bytes,
                          .pin = share(pins, attr, data)};
    process_identify(&view->reader); /* its thread may exit before the view ends */
    note_read(pins, view, 0, bytes);
    multimap_insert(&pins->by_thread, thread_key(&view->reader), &view->of_thread);
    multimap_insert(&pins->by_process, (uint64_t)view->reader.id, &view->of_process);
    return view->pin != NULL;
}

bool pins_read(struct pins *pins, struct view *view, uint64_t offset, size_t bytes, void *out,
               size_t *got)
{
    if (offset <= view->read_start || offset > view->read_end) {
        pins_drop(pins, view);
        return false;
    }
    if (offset == view->size_bytes) {
        pins_drop(pins, view); /* told end of file: from here on it reads what is there */
        *got = 0;
        return true;
    }
    note_read(pins, view, offset, bytes);
    if (!view->pin)
        return false;
    *got = view->read_end - offset;
    memcpy(out, view->pin->data + offset, *got);
    return true;
}

void pins_confirm_read(struct pins *pins, struct view *view, uint64_t version, uint64_t offset)
{
    if (view->version != version || offset <= view->read_start || offset > view->read_end)
        return;
    view->read_start = offset;
    announce(pins, view);
}

void pins_save_view(const struct view *view, uint64_t handle, uint64_t ino, struct handover *h)
{
    const struct handover_view record = {.handle = handle,
                                         .ino = ino,
                                         .thread = (uint32_t)view->reader.thread,
                                         .files = view->reader.files,
                                         .version = view->version,
                                         .size_bytes = view->size_bytes,
                                         .read_start = view->read_start,
                                         .read_end = view->read_end};
    handover_add(h, HANDOVER_VIEW, record);
    if (view->pin && !view->pin->saved) {
        handover_add_data(h, view->pin->data, view->pin->bytes);
        view->pin->saved = true;
    }
}

void pins_restore_view(struct pins *pins, struct view *view, const struct handover_view *record,
                       const void *data, size_t bytes)
{
    const struct process reader = {.thread = (pid_t)record->thread, .files = record->files};
    const struct store_attr attr = {
        .ino = record->ino, .version = record->version, .size_bytes = record->size_bytes};
    pins_look_at(pins, view, reader, &attr, 0, bytes ? data : NULL);
    view->read_start = record->read_start;
    view->read_end = record->read_end;
}
