#include "jetstream/assignments/tombstones.h"

#include "jetstream/directory/root.h"

#include <stdio.h>

void tombstone_make(uint8_t out[TOMBSTONE_SIZE], slice account, slice stream, int64_t created, slice peer)
{
    char name[2 * JS_NAME_MAX + 16];
    snprintf(name, sizeof name, "%.*s/%.*s/%.*s", ROOT_TEXT(account), ROOT_TEXT(stream), ROOT_TEXT(peer));
    put_u64(out, (uint64_t)created);
    hash_name8(slice_str(name), (char *)out + 8);
}

bool tombstone_is_in(slice tombstones, const uint8_t *one)
{
    for (size_t i = tombstones.len / TOMBSTONE_SIZE; i-- > 0;) {
        if (memcmp(tombstones.ptr + i * TOMBSTONE_SIZE, one, TOMBSTONE_SIZE) == 0)
            return true;
    }
    return false;
}

static void keep(struct tombstones *d, const uint8_t one[TOMBSTONE_SIZE])
{
    if (d->kept.len >= TOMBSTONES_MAX) {
        d->kept.len -= TOMBSTONES_MAX / 16;
        memmove(d->kept.ptr, d->kept.ptr + TOMBSTONES_MAX / 16, d->kept.len);
    }
    buf_bytes(&d->kept, one, TOMBSTONE_SIZE);
    d->unsaved = true;
}

bool tombstones_note(struct tombstones *d, const struct meta_engine *table, slice entry)
{
    struct js_failure why = {0};
    uint8_t one[TOMBSTONE_SIZE];
    struct stream_assignment *a = entry.len > 0 && entry.ptr[0] == META_REMOVE_STREAM
                                      ? stream_assignment_read(slice_from(entry, 1), &why)
                                      : NULL;
    if (a == NULL)
        return why.error != JS_ERR_INSUFFICIENT_RESOURCES; /* The table reports an invalid entry. */
    d->kept.failed = false;
    slice account = client_info_owner(&a->client);
    const struct asset_stream *s = meta_engine_stream(table, account, a->config.name);
    const struct stream_assignment *last = s != NULL ? s->now : a;
    tombstone_make(one, account, a->config.name, js_time_ns(last->created), SLICE_EMPTY);
    if (!tombstone_is_in(buf_view(&d->kept), one)) {
        uint8_t of_peer[TOMBSTONE_SIZE];
        for (size_t i = 0; i < last->group.peers.count; i++) {
            tombstone_make(of_peer, account, a->config.name, js_time_ns(last->created),
                           last->group.peers.items[i]);
            keep(d, of_peer);
        }
        keep(d, one); /* It comes last, so that a repetition adds what a failure has left out. */
    }
    stream_assignment_free(a);
    return !d->kept.failed;
}

bool tombstones_have(const struct tombstones *d, slice account, slice stream, int64_t created, slice peer)
{
    uint8_t one[TOMBSTONE_SIZE];
    tombstone_make(one, account, stream, created, peer);
    return tombstone_is_in(buf_view(&d->kept), one);
}
