/* Saves copies of a session's unacknowledged messages before the consumer or session queue that keeps them in
 * the stream is deleted. Each copy is the side message (session.h) "sent-<packet id>-<sequence>", so the
 * in-flight window bounds their number. Its body has the subject and the header block, each preceded by its
 * length as a varint, and then the payload.
 *
 * If a copy cannot be made, the deletion fails and the connection is closed. The client then gets the message
 * again, and can unsubscribe once it has acknowledged that. */
#include "mqtt/session/queue_private.h"

#include "base/must.h"

#include <stdio.h>
#include <stdlib.h>

enum { ROUND_MAX = 32 }; /* The most messages that are copied at the same time. */

/* An unacknowledged message that is being saved as a side message. The client may acknowledge it meanwhile.
 */
struct copying {
    struct mqtt_feed *feed;
    uint64_t seq;
    uint16_t id;
};

static const char *name_of(uint16_t id, uint64_t seq, char out[MQTT_NAME])
{
    snprintf(out, MQTT_NAME, "sent-%u-%llu", id, (unsigned long long)seq);
    return out;
}

/* ---- using a copy ---- */

void mqtt_load_saved_unacked_message(struct mqtt_session *s, const struct mqtt_entry *e,
                                     mqtt_session_reply_fn *fn)
{
    char name[MQTT_NAME];
    mqtt_side_message_load(s, name_of(e->id, e->source.seq, name), fn, NULL);
}

struct mqtt_message *mqtt_parse_saved_unacked_message(slice body)
{
    struct byte_reader r = byte_reader_of(body);
    const slice subject = take_bytes(&r, take_uv(&r));
    const slice hdr = take_bytes(&r, take_uv(&r));
    const slice payload = take_bytes(&r, reader_left(&r));
    return r.bad || !mqtt_has_topic(subject) ? NULL
                                             : mqtt_message_new(subject, hdr, payload, mqtt_stored_qos(hdr));
}

static void on_deleted(struct mqtt_session *s, void *, struct mqtt_js_response *answer)
{
    char why[MQTT_ERROR_MAX];
    if (answer->has_error && !s->loop->stopping)
        log_limited_key(s->account->host->clients->log, LOG_WRN, SLICE_LIT("mqtt copy left"),
                        "An acknowledged MQTT message stays in $MQTT_qos2in until its session ends: %s",
                        mqtt_error_text(&answer->error, why));
}

void mqtt_discard_unacked_copy(struct mqtt_session *s, struct mqtt_entry *e)
{
    char name[MQTT_NAME];
    if (e->has_copy)
        mqtt_side_message_delete(s, name_of(e->id, e->source.seq, name), on_deleted, NULL);
    e->has_copy = false;
}

/* ---- making copies ---- */

static struct mqtt_entry *entry_of(const struct mqtt_session *s, const struct copying *c)
{
    struct mqtt_entry *e = table_get(&s->queue.by_id, slice_make(&c->id, sizeof c->id));
    return e != NULL && e->state == MQTT_ENTRY_PUBLISH && e->source.seq == c->seq ? e : NULL;
}

static void fail(struct mqtt_session *s, const struct mqtt_js_response *answer)
{
    char why[MQTT_ERROR_MAX];
    s->abandoned = true;
    if (!s->loop->stopping)
        log_limited_key(s->account->host->clients->log, LOG_WRN, SLICE_LIT("mqtt copy"),
                        "Unable to copy an unacknowledged MQTT message, so its subscription stays: %s",
                        mqtt_error_text(&answer->error, why));
}

/* Counts one message as copied, and after the last one lets the feed go on to delete its consumer. An
 * abandoned session skips that: its record still names the consumer, which another server may be using. */
static void on_copy_finished(struct mqtt_feed *f)
{
    if (--f->copying > 0)
        return;
    if (f->session->abandoned)
        f->state = MQTT_FEED_DELETED;
    mqtt_feed_request_ended(f, true);
}

static void free_finished_copy(struct copying *c)
{
    struct mqtt_feed *f = c->feed;
    free(c);
    on_copy_finished(f);
}

static void on_written(struct mqtt_session *s, void *ctx, struct mqtt_js_response *answer)
{
    struct copying *c = ctx;
    struct mqtt_entry *e = entry_of(s, c);
    char name[MQTT_NAME];
    const bool is_stored = answer->outcome == MQTT_CONFLICT || mqtt_response_has(answer, answer->seq > 0);
    if (is_stored && e != NULL)
        e->has_copy = true;
    else if (is_stored)
        mqtt_side_message_delete(s, name_of(c->id, c->seq, name), on_deleted, NULL);
    else if (e != NULL)
        fail(s, answer);
    free_finished_copy(c);
}

static void save_unacked_message(struct mqtt_session *s, struct copying *c, const struct mqtt_js_message *m)
{
    const slice subject = slice_from(m->subject, sizeof QUEUES_TOPICS - 1);
    SCOPED_BUF body = {0};
    char name[MQTT_NAME];
    buf_uv(&body, subject.len);
    buf_slice(&body, subject);
    buf_uv(&body, m->hdrs.len);
    buf_slice(&body, m->hdrs);
    buf_slice(&body, m->data);
    if (body.failed)
        on_written(s, c, &MQTT_NO_MEMORY);
    else
        mqtt_side_message_write(s, name_of(c->id, c->seq, name), buf_view(&body), on_written, c);
}

static void on_loaded(struct mqtt_session *s, void *ctx, struct mqtt_js_response *answer)
{
    struct copying *c = ctx;
    if (entry_of(s, c) == NULL || answer->outcome == MQTT_ABSENT || mqtt_stream_is_gone(s->account, answer))
        free_finished_copy(c);
    else if (mqtt_response_has(answer, answer->has_message))
        save_unacked_message(s, c, &answer->message);
    else
        on_written(s, c, answer);
}

bool mqtt_save_unacked_as_side_messages(struct mqtt_feed *f)
{
    struct mqtt_session *s = f->session;
    struct mqtt_entry *e = s->queue.publishes.first;
    while (e != NULL && e->copy_before != f)
        e = e->next;
    if (e == NULL)
        return false;
    f->copying = 1; /* The loop holds one count, so a load that fails at once cannot finish the batch. */
    for (; e != NULL && f->copying <= ROUND_MAX && !s->abandoned; e = e->next) {
        if (e->copy_before != f)
            continue;
        struct copying *c = must_malloc(sizeof *c);
        *c = (struct copying){f, e->source.seq, e->id};
        e->copy_before = NULL;
        f->copying++;
        mqtt_load_stored_message(s, e->source.seq, on_loaded, c);
    }
    on_copy_finished(f);
    return true;
}
