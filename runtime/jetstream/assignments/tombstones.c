#include "jetstream/assignments/tombstones.h"

#include "jetstream/assignments/group_builder.h"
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

static void make_for(uint8_t out[TOMBSTONE_SIZE], const struct stream_assignment *s, slice peer, bool left)
{
    char name[16];
    snprintf(name, sizeof name, "%.*s%s", ROOT_TEXT(peer), left ? "-" : "");
    tombstone_make(out, client_info_owner(&s->client), s->config.name, js_time_ns(s->created),
                   slice_str(name));
}

static void forget(struct tombstones *d, const uint8_t one[TOMBSTONE_SIZE])
{
    for (size_t at = 0; at < d->kept.len; at += TOMBSTONE_SIZE) {
        if (memcmp(d->kept.ptr + at, one, TOMBSTONE_SIZE) == 0) {
            memset(d->kept.ptr + at, 0, TOMBSTONE_SIZE);
            d->unsaved = true;
        }
    }
}

/* Records which servers leave the stream's group, and forgets the record of those that join it. With
 * `in_order`, the group's leader has reported this change, so the remaining peers have the messages. */
static void note_peers(struct tombstones *d, const struct stream_assignment *old,
                       const struct asset_group *next, bool in_order)
{
    uint8_t one[TOMBSTONE_SIZE];
    for (size_t i = 0; in_order && i < old->group.peers.count; i++) {
        make_for(one, old, old->group.peers.items[i], true);
        if (!asset_group_has(next, old->group.peers.items[i]) &&
            !group_lingers(next, old->group.peers.items[i]))
            keep(d, one);
    }
    for (size_t i = 0; i < next->peers.count; i++) {
        make_for(one, old, next->peers.items[i], true);
        if (!asset_group_has(&old->group, next->peers.items[i]))
            forget(d, one);
    }
}

static void note_delete(struct tombstones *d, const struct stream_assignment *last,
                        const struct raft_peers *members)
{
    uint8_t whole[TOMBSTONE_SIZE], one[TOMBSTONE_SIZE];
    make_for(whole, last, SLICE_EMPTY, false);
    if (tombstone_is_in(buf_view(&d->kept), whole))
        return;
    for (size_t i = 0; i < last->group.peers.count; i++) {
        make_for(one, last, last->group.peers.items[i], false);
        keep(d, one);
    }
    for (size_t i = 0; i < members->count; i++) {
        slice peer = slice_make(&members->ids[i], sizeof(raft_id));
        make_for(one, last, peer, true);
        if (asset_group_has(&last->group, peer) || !tombstone_is_in(buf_view(&d->kept), one))
            continue;
        make_for(one, last, peer, false);
        keep(d, one);
    }
    keep(d, whole); /* It comes last, so that a repetition adds what a failure has left out. */
}

bool tombstones_note(struct tombstones *d, const struct meta_engine *table, slice entry,
                     const struct raft_peers *members)
{
    struct js_failure why = {0};
    int op = entry.len > 0 ? entry.ptr[0] : -1;
    struct stream_assignment *a =
        op == META_REMOVE_STREAM || op == META_UPDATE_STREAM || op == META_ASSIGN_STREAM
            ? stream_assignment_read(slice_from(entry, 1), &why)
            : NULL;
    if (a == NULL)
        return why.error != JS_ERR_INSUFFICIENT_RESOURCES; /* The table reports an invalid entry. */
    d->kept.failed = false;
    const struct asset_stream *s = meta_engine_stream(table, client_info_owner(&a->client), a->config.name);
    if (op == META_REMOVE_STREAM)
        note_delete(d, s != NULL ? s->now : a, members);
    else if (s != NULL)
        note_peers(d, s->now, &a->group, op == META_UPDATE_STREAM && s->now->group.has_desired);
    stream_assignment_free(a);
    return !d->kept.failed;
}

bool tombstones_have(const struct tombstones *d, slice account, slice stream, int64_t created, slice peer)
{
    uint8_t one[TOMBSTONE_SIZE];
    tombstone_make(one, account, stream, created, peer);
    return tombstone_is_in(buf_view(&d->kept), one);
}
