/* SPDX-License-Identifier: MIT */
#include "raft/net/details.h"

#include <assert.h>
#include <string.h>

#include "base/bytes.h"
#include "raft/net/net.h"

enum { DISK_FULL = 1, DISK_STALLED = 2, STALLS_SHIFT = 2 };

static void put_voters(struct bytes_writer *w, const struct voter_names *v)
{
    bytes_put_u64(w, v->config_index);
    bytes_put_u8(w, (uint8_t)v->count);
    for (uint32_t i = 0; i < v->count; i++)
        bytes_put_string(w, v->names[i]);
}

static bool get_voters(struct bytes_reader *r, struct voter_names *v)
{
    v->config_index = bytes_get_u64(r);
    v->count = bytes_get_u8(r);
    bool valid = v->count <= RAFT_MAX_VOTERS;
    for (uint32_t i = 0; valid && i < v->count; i++) {
        bytes_get_string(r, v->names[i], RAFT_NAME_BYTES);
        valid = !r->bad && raft_net_is_name(v->names[i]);
    }
    return valid;
}

size_t details_put(uint8_t out[DETAILS_MAX_BYTES], const struct details *d)
{
    struct bytes_writer w = bytes_writer(out, DETAILS_MAX_BYTES);
    bytes_put_u8(&w, (uint8_t)d->keys.count);
    bytes_put(&w, d->keys.list, (size_t)d->keys.count * KEY_ID_BYTES);
    bytes_put_u64(&w, d->lags.term);
    bytes_put_u8(&w, (uint8_t)d->lags.count);
    for (uint32_t i = 0; i < d->lags.count; i++) {
        bytes_put_u64(&w, d->lags.members[i]);
        bytes_put_u32(&w, d->lags.entries[i]);
        struct raft_disk_state disk = d->lags.disks[i];
        bytes_put_u8(&w, (uint8_t)(disk.full * DISK_FULL | disk.stalled * DISK_STALLED |
                                   d->lags.stalls[i] << STALLS_SHIFT));
    }
    const bool reaches_voters = d->voters.count || d->disclaimed;
    if (d->client_address[0] || d->lags.throttles || d->troubles || reaches_voters)
        bytes_put_string(&w, d->client_address);
    if (d->lags.throttles || d->troubles || reaches_voters)
        bytes_put_u8(&w, d->lags.throttles);
    if (d->troubles || reaches_voters)
        bytes_put_u8(&w, d->troubles);
    if (reaches_voters)
        put_voters(&w, &d->voters);
    if (d->disclaimed)
        bytes_put_u64(&w, d->disclaimed);
    assert(!w.bad);
    return bytes_written(&w);
}

static bool decode(struct details *d, struct bytes_reader *r)
{
    d->keys.count = bytes_get_u8(r);
    if (d->keys.count > KEYS_MAX)
        return false;
    for (uint32_t i = 0; i < d->keys.count; i++)
        for (size_t k = 0; k < KEY_ID_BYTES; k++)
            d->keys.list[i][k] = bytes_get_u8(r);
    d->lags.term = bytes_get_u64(r);
    d->lags.count = bytes_get_u8(r);
    if (d->lags.count > RAFT_MAX_MEMBERS)
        return false;
    for (uint32_t i = 0; i < d->lags.count; i++) {
        d->lags.members[i] = bytes_get_u64(r);
        d->lags.entries[i] = bytes_get_u32(r);
        uint8_t disk = bytes_get_u8(r);
        d->lags.disks[i] =
            (struct raft_disk_state){.full = disk & DISK_FULL, .stalled = disk & DISK_STALLED};
        d->lags.stalls[i] = disk >> STALLS_SHIFT;
    }
    return !r->bad;
}

void details_get(struct details *details, const uint8_t *data, size_t bytes)
{
    struct bytes_reader r = bytes_reader(data, bytes);
    if (!decode(details, &r)) {
        *details = (struct details){0};
        return;
    }
    bytes_get_string(&r, details->client_address, sizeof(details->client_address));
    if (!raft_net_is_address(details->client_address, strlen(details->client_address)))
        details->client_address[0] = '\0';
    details->lags.throttles = bytes_get_u8(&r) == 1;
    details->troubles = bytes_get_u8(&r);
    const bool is_valid = get_voters(&r, &details->voters);
    details->disclaimed = is_valid ? bytes_get_u64(&r) : 0;
    if (!is_valid || details->voters.count == 0)
        details->voters = (struct voter_names){0};
}

bool details_equal(const struct details *a, const struct details *b)
{
    uint8_t x[DETAILS_MAX_BYTES], y[DETAILS_MAX_BYTES];
    size_t bytes = details_put(x, a);
    return details_put(y, b) == bytes && memcmp(x, y, bytes) == 0;
}
