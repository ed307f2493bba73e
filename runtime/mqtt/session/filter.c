/* A session's filters. Each is a NATS subscription of the connection, for messages of QoS 0, and with QoS 1
 * or 2 also a part of the session's queue or a feed of its own. A filter that ends in "#" has a second
 * subscription and a second part or feed for its parent topic. */
#include "mqtt/session/session.h"

#include "base/must.h"
#include "mqtt/retained/sync.h"
#include <midge/subject.h>
#include <stdlib.h>

enum { FILTER_BYTES = 40 }; /* Bytes that a filter takes in the session record, without its subject. */

/* ---- the connection's subscriptions ---- */

slice mqtt_parent_id(slice key, struct codec_out *out)
{
    codec_out_put(out, mqtt_parent_of(key));
    codec_out_put(out, SLICE_LIT(" fwc"));
    return codec_out_slice(out);
}

static void unsubscribe(struct client *c, slice sid)
{
    struct sub *sub = sid_map_find(&c->subs, sid);
    if (sub != NULL)
        client_drop_sub(c, sub);
}

void mqtt_unlisten(struct client *c, slice key)
{
    SCOPED_OUT sid = MUST_OUT;
    if (c->conn.closing)
        return;
    unsubscribe(c, key);
    if (mqtt_parent_of(key).len > 0)
        unsubscribe(c, mqtt_parent_id(key, &sid));
}

/* A user who may subscribe to "home.>" but not to "home" gets the filter "home/#" without its parent. */
static bool listen_to_parent(struct client *c, slice key, uint8_t flags, uint32_t options)
{
    SCOPED_OUT sid = MUST_OUT;
    slice subject = key, group = mqtt_take_group(&subject), parent = mqtt_parent_of(subject);
    if (parent.len == 0 || !client_may_subscribe_part(c, parent, group))
        return true;
    const slice id = mqtt_parent_id(key, &sid);
    return sid_map_find(&c->subs, id) != NULL ||
           client_add_sub(c, parent, group, id, DELIVERY_MQTT, flags, options) != NULL;
}

bool mqtt_listen(struct client *c, slice key, bool stored, uint32_t options)
{
    slice subject = key, group = mqtt_take_group(&subject);
    uint8_t flags = (uint8_t)((stored || group.len > 0 ? MQTT_SUB_STORED : 0) |
                              (mqtt_starts_with_wildcard(subject) ? MQTT_SUB_RESERVED : 0));
    if (c->conn.closing)
        return false;
    if (mqtt_is_jetstream(subject) && !client_is_granted_by_name(c, false, subject)) {
        client_log(c, LOG_ERR,
                   "Subscription Violation - an MQTT user needs an allow entry that begins with $JS");
        return false;
    }
    const struct sub *before = sid_map_find(&c->subs, key);
    if (before != NULL && (before->flags & (MQTT_SUB_STORED | MQTT_SUB_RESERVED)) == flags &&
        ((before->max ^ options) & MQTT_OPTIONS_ALL) == 0)
        return listen_to_parent(c, key, flags, options);
    mqtt_unlisten(c, key);
    if (client_add_sub(c, subject, group, key, DELIVERY_MQTT, flags, options) != NULL &&
        listen_to_parent(c, key, flags, options))
        return true;
    mqtt_unlisten(c, key);
    return false;
}

/* ---- filters and their feeds ---- */

struct mqtt_filter *mqtt_filter_add(struct mqtt_session *s, slice key)
{
    struct mqtt_filter *f = must_calloc(1, sizeof *f + key.len);
    memcpy(f->bytes, slice_ptr(key), key.len);
    f->subject = slice_make(f->bytes, key.len);
    table_put(&s->filters, &f->link, f->subject);
    f->group = mqtt_take_group(&f->subject);
    s->filter_bytes += mqtt_filter_key_bytes(key) + FILTER_BYTES;
    s->reading.outdated = true;
    mqtt_match_add(s, f);
    return f;
}

static void free_filter(struct mqtt_session *s, struct mqtt_filter *f, void (*end)(struct mqtt_feed *))
{
    for (size_t i = 0; i < 2; i++) {
        if (f->feeds[i] != NULL)
            end(f->feeds[i]);
    }
    s->filter_bytes -= mqtt_filter_key_bytes(f->link.key) + FILTER_BYTES;
    s->reading.outdated = true;
    mqtt_match_remove(s, f);
    free(f->retained_from);
    free(f->inherited);
    free(f);
}

bool mqtt_filter_inherits(const struct mqtt_session *s, const struct mqtt_filter *f)
{
    return f->inherited != NULL && mqtt_filter_parts(f) > 0 &&
           (mqtt_filter_position(s, f, 0) < f->own_from ||
            mqtt_filter_position(s, f, mqtt_filter_parts(f) - 1) < f->own_from);
}

/* A part of a filter is its own subject (0) or its parent topic (1). This makes a part of `heir` take over
 * the undelivered messages of a part of `old`, by moving its position back. Returns false on allocation
 * failure. */
static bool inherit(struct mqtt_session *s, struct mqtt_filter *heir, size_t part,
                    const struct mqtt_filter *old, size_t old_part)
{
    struct byte_buf list = {0};
    bool inherits = mqtt_filter_inherits(s, heir);
    buf_slice(&list, inherits ? slice_str(heir->inherited) : SLICE_EMPTY);
    buf_slice(&list, mqtt_filter_part(old, old_part));
    buf_bytes(&list, " ", sizeof " ");
    if (list.failed) {
        buf_free(&list);
        return false;
    }
    free(heir->inherited);
    heir->inherited = (char *)list.ptr;
    heir->own_from = inherits ? heir->own_from : heir->positions[part];
    if (old->positions[old_part] < heir->positions[part])
        heir->positions[part] = old->positions[old_part];
    return true;
}

/* Before a filter is removed, passes its undelivered messages on to the overlapping filters of the session.
 * Only filters that started later inherit messages. An older filter has them in its queue already. */
void mqtt_filter_bequeath(struct mqtt_session *s, struct mqtt_filter *f)
{
    enum { INHERITED_MAX = 128 << 10 }; /* bytes that one filter may add to the record */
    size_t added = 0;
    if (!s->queued || f->paused || mqtt_filter_parts(f) == 0)
        return;
    mqtt_reader_stop(s);
    MQTT_EACH_FILTER(s, heir)
    {
        for (size_t i = 0; heir != f && i < mqtt_filter_parts(heir) * mqtt_filter_parts(f); i++) {
            size_t part = i / mqtt_filter_parts(f), old = i % mqtt_filter_parts(f);
            uint64_t start = mqtt_filter_inherits(s, heir) ? heir->own_from : heir->positions[part];
            if (f->positions[old] >= start || added > INHERITED_MAX ||
                !codec_subject_collide(mqtt_filter_part(heir, part), mqtt_filter_part(f, old)))
                continue;
            added += f->subject.len + FILTER_BYTES;
            if (!inherit(s, heir, part, f, old))
                mqtt_fail(s->client, "out of memory");
        }
    }
    for (struct mqtt_entry *e = s->queue.publishes.first; added > 0 && e != NULL; e = e->next)
        e->overlaps |= e->filter == f && !e->retained;
}

void mqtt_filters_want(struct mqtt_session *s)
{
    MQTT_EACH_FILTER(s, f)
    {
        if (f->group.len == 0 && s->client != NULL)
            mqtt_sync_want(s->account->sync, s->loop, f->subject);
    }
}

void mqtt_filter_remove(struct mqtt_session *s, struct mqtt_filter *f)
{
    if (mqtt_filter_parts(f) > 0)
        mqtt_reader_stop(s);
    mqtt_match_remove(s, f);
    mqtt_unlisten(s->client, f->link.key);
    mqtt_queue_forget_filter(s, f);
    table_drop(&s->filters, &f->link);
    free_filter(s, f, mqtt_feed_delete);
    s->changes++;
}

void mqtt_delete_left_queue(struct mqtt_session *s)
{
    if (s->queue_left) {
        mqtt_feed_new(s, MQTT_FEED_QUEUE, NULL, NULL);
        mqtt_feed_delete(s->reader);
    }
    s->queue_left = false;
}

void mqtt_filters_clear(struct mqtt_session *s, bool delete_consumers)
{
    void (*end)(struct mqtt_feed *) = delete_consumers ? mqtt_feed_delete : mqtt_feed_close;
    for (struct table_link *item = table_take_all(&s->filters), *next; item != NULL; item = next) {
        next = item->next;
        free_filter(s, CONTAINER_OF(item, struct mqtt_filter, link), end);
    }
    if (s->pubrel != NULL)
        end(s->pubrel);
    while (s->strays != NULL)
        end(s->strays);
    if (s->reader != NULL)
        end(s->reader);
    if (delete_consumers)
        mqtt_delete_left_queue(s);
    s->queued = s->queue_left = false;
}

void mqtt_filter_adjust_feeds(struct mqtt_session *s, struct mqtt_filter *f)
{
    bool stored = f->qos > 0 || f->group.len > 0;
    if (s->queued && f->group.len == 0) {
        if (stored && s->reader == NULL)
            mqtt_feed_new(s, MQTT_FEED_QUEUE, NULL, NULL);
        return;
    }
    if (f->qos == 2 && s->pubrel == NULL)
        mqtt_feed_new(s, MQTT_FEED_PUBREL, NULL, NULL);
    for (size_t i = 0; i < 2; i++) {
        bool wanted = stored && (i == 0 || mqtt_parent_of(f->subject).len > 0);
        if (!wanted && f->feeds[i] != NULL)
            mqtt_feed_delete(f->feeds[i]);
        else if (wanted && f->feeds[i] == NULL)
            mqtt_feed_new(s, i == 0 ? MQTT_FEED_FILTER : MQTT_FEED_PARENT, f, NULL);
    }
}

void mqtt_each_feed(struct mqtt_session *s, void (*fn)(struct mqtt_feed *f))
{
    if (s->reader != NULL)
        fn(s->reader);
    else if (s->pubrel != NULL)
        fn(s->pubrel);
    for (struct mqtt_filter *f = table_item_after(&s->filters, NULL); f != NULL;
         f = table_item_after(&s->filters, &f->link)) {
        for (size_t i = 0; i < 2; i++) {
            if (f->feeds[i] != NULL)
                fn(f->feeds[i]);
        }
    }
}

/* ---- permissions ---- */

static bool is_admitted(const struct client *c, const struct mqtt_filter *f)
{
    return client_may_subscribe_part(c, f->subject, f->group) &&
           (!f->refused || sid_map_find(&c->subs, f->link.key) != NULL);
}

static bool is_allowed(const struct mqtt_feed *f)
{
    const struct client *c = f->session->client;
    return f->filter == NULL || (is_admitted(c, f->filter) &&
                                 client_may_subscribe_part(c, mqtt_feed_subject(f), f->filter->group));
}

static void suspend_if_forbidden(struct mqtt_feed *f)
{
    if (f->suspended || is_allowed(f))
        return;
    f->suspended = true;
    mqtt_feed_mute(f);
    mqtt_queue_suspend(f);
}

static void resume_if_allowed(struct mqtt_feed *f)
{
    if (!f->suspended || !is_allowed(f))
        return;
    f->suspended = false;
    if (f->state != MQTT_FEED_CREATE)
        f->state = f->shared ? MQTT_FEED_CREATE : MQTT_FEED_CHECK;
    mqtt_queue_suspend(f);
}

static void pause_if_forbidden(struct mqtt_session *s, struct mqtt_filter *f)
{
    bool paused = s->queued && f->group.len == 0 && !is_admitted(s->client, f);
    if (paused != f->paused) {
        mqtt_reader_stop(s);
        f->paused = paused;
        mqtt_queue_pause(s, f);
    }
    mqtt_match_follow(s, f);
}

void mqtt_filter_authorize(struct mqtt_session *s, struct mqtt_filter *f)
{
    pause_if_forbidden(s, f);
    for (size_t i = 0; i < 2; i++) {
        if (f->feeds[i] != NULL) {
            suspend_if_forbidden(f->feeds[i]);
            resume_if_allowed(f->feeds[i]);
        }
    }
}

void mqtt_filters_authorize(struct mqtt_session *s)
{
    mqtt_reader_authorize(s);
    mqtt_each_feed(s, suspend_if_forbidden);
    MQTT_EACH_FILTER(s, f)
    {
        if (!f->paused)
            pause_if_forbidden(s, f);
    }
    if (s->reader != NULL)
        mqtt_feed_sync(s->reader);
}

void mqtt_filters_resume(struct mqtt_session *s)
{
    MQTT_EACH_FILTER(s, f)
    {
        if (client_may_subscribe_part(s->client, f->subject, f->group) &&
            mqtt_listen(s->client, f->link.key, mqtt_filter_is_stored(f), f->options))
            mqtt_filter_authorize(s, f);
    }
    mqtt_each_feed(s, mqtt_feed_sync);
}

size_t mqtt_filter_key_bytes(slice key)
{
    struct codec_out counter = codec_out_on(NULL, 0);
    struct codec_json_writer w = codec_json_writer_on(&counter);
    codec_json_string(&w, key);
    return counter.len - 2; /* The two quotes do not count. */
}
