/* Forwarding queues (wire.h): which messages they skip, and how the receiving stream stores the others. */
#include "base/log.h"
#include "mqtt/delivery/edge.h"
#include "mqtt/delivery/forward.h"
#include "mqtt/queues/queues_private.h"
#include "jetstream/stream/backpressure.h"
#include "store/format/hash.h"

#include <midge/headers.h>
#include <stdio.h>

bool queue_label_is_forwarding(slice label, slice name)
{
    char hash[QUEUE_NAME];
    hash_name8(label, hash);
    return label.len > MQTT_TARGET &&
           (label.ptr[0] == MQTT_TARGET_ACCOUNT || label.ptr[0] == MQTT_TARGET_DOMAIN) &&
           queue_name_is_valid(slice_make(label.ptr + 1, MQTT_NAME_HASH)) &&
           slice_eq(name, slice_make(hash, sizeof hash));
}

bool queue_forwards_to_domain(const struct queue *q)
{
    return queue_is_forwarding(q) && q->label.ptr[0] == MQTT_TARGET_DOMAIN;
}

static bool was_forwarded_through(slice hdr, slice target)
{
    slice via;
    return codec_headers_get_unchecked(hdr, SLICE_LIT(QUEUES_VIA), &via) && via.len > 0 &&
           memmem(via.ptr, via.len, target.ptr, target.len) != NULL;
}

bool queue_follower_already_has_message(const struct queue *q, slice hdr)
{
    return was_forwarded_through(hdr, slice_first(q->label, MQTT_TARGET)) ||
           (queue_forwards_to_domain(q) && slice_starts(hdr, SLICE_LIT(MQTT_SYNCED_HEAD)));
}

bool queues_was_forwarded_from_this_domain(const struct queues *t, slice hdr)
{
    char own[MQTT_TARGET] = {MQTT_TARGET_DOMAIN};
    memcpy(own + 1, t->address + sizeof QUEUES_ADDRESS - 1, MQTT_NAME_HASH);
    return was_forwarded_through(hdr, slice_make(own, sizeof own));
}

uint64_t queues_term(const struct queues *t)
{
    return t->state == QUEUES_SERVING ? t->term.id : 0;
}

bool queues_followers_have_changed(struct queues *t)
{
    const bool have_changed = t->term.followers_have_changed;
    t->term.followers_have_changed = false;
    return have_changed;
}

void queues_for_each_forwarding_queue(const struct queues *t,
                                      void (*fn)(void *ctx, slice target, slice own_reply), void *ctx)
{
    uint8_t order[QUEUE_ORDER_TEXT];
    char reply[sizeof ".MS." + QUEUE_ORDER_TEXT + 23];
    snprintf(reply, sizeof reply, ".MS.%.*s.%022d",
             LOG_SLICE(queue_order_write(&(struct queue_order){.store = t->store}, order)), 0);
    for (const struct queue *q = t->term.followers > 0 ? table_item_after(&t->term.queues, NULL) : NULL;
         q != NULL; q = table_item_after(&t->term.queues, &q->item)) {
        if (queue_is_forwarding(q))
            fn(ctx, slice_first(q->label, MQTT_TARGET), slice_str(reply));
    }
}

bool queues_have_forwarding_queue(struct queues *t, slice name)
{
    const struct queue *q = queue_find(t, name);
    return q != NULL && queue_is_forwarding(q);
}

bool queues_delete_empty_account_queues(struct queues *t, int64_t now)
{
    bool are_left = false;
    if (t->term.followers == 0)
        return false;
    t->now = now;
    EACH_QUEUE(t, q)
    {
        if (!queue_is_forwarding(q) || queue_forwards_to_domain(q))
            continue;
        if (t->state != QUEUES_SERVING || queue_messages(q) > 0) {
            are_left = true;
            continue;
        }
        queue_log_drops(t, q);
        queue_clear(t, q);
        queue_write(t, q);
    }
    return are_left;
}

static void warn_if_forwarded_msg_expired(struct queues *t, slice hdr, int64_t wall)
{
    const uint32_t expires = queue_expiry_of(hdr);
    if (expires == 0 || expires > wall / NS_PER_SECOND || t->now < t->term.warn_of_expiry_at)
        return;
    t->term.warn_of_expiry_at = t->now + 60 * NS_PER_SECOND;
    t->sink.warn(t->sink.ctx,
                 "a forwarded message has expired on its way; unless a link was down, compare the "
                 "clocks of the servers");
}

enum queues_verdict queues_store_forwarded(struct queues *t, const struct stream_message *m,
                                           struct js_failure *why, int64_t now)
{
    const uint64_t size = m->subject.len + m->hdr.len + m->data.len + QUEUES_RECORD_OVERHEAD;
    const int64_t most = stream_config(t->stream)->max_bytes;
    const enum store_rc rc = queues_check_limits(t, size);
    t->now = now;
    if (rc != STORE_OK) {
        js_fail_text(why, JS_ERR_STREAM_STORE_FAILED, "%s", store_rc_text(rc));
        return most > 0 && size > (uint64_t)most ? QUEUES_NEVER : QUEUES_NO_ROOM;
    }
    if (t->state != QUEUES_SERVING || !stream_keeps_up(t->stream, size))
        return QUEUES_LATER;
    const struct stream_entry e = {
        .kind = STREAM_STORE, .sourced = true, .ts = stream_wall(t->stream, now), .message = *m, .why = why};
    why->error = JS_OK;
    switch (stream_ingest(t->stream, &e, now)) {
    case STREAM_APPLIED:
        warn_if_forwarded_msg_expired(t, m->hdr, e.ts);
        return QUEUES_STORED;
    case STREAM_DUPLICATE:
        return QUEUES_KNOWN;
    case STREAM_LATER:
        return QUEUES_LATER;
    case STREAM_REFUSED:
    case STREAM_BROKEN:
        break;
    }
    const bool is_too_large = why->error == JS_ERR_STREAM_MESSAGE_EXCEEDS_MAXIMUM ||
                              why->error == JS_ERR_STREAM_HEADER_EXCEEDS_MAXIMUM ||
                              strstr(why->text, store_rc_text(STORE_TOO_LARGE)) != NULL;
    return is_too_large ? QUEUES_NEVER : QUEUES_NO_ROOM;
}
