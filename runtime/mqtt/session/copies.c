/* Keeps the unacknowledged messages of a consumer that is deleted, or the pinned ones of a queue that
 * consumers replace. Each becomes the side message "sent-<packet id>-<sequence>" before the deletion, so the
 * window bounds them. Its body has the subject and the header block, each after its length as a varint, and
 * the payload.
 *
 * If a copy cannot be made, the deletion fails and the connection is closed. The client then gets the message
 * again, and can unsubscribe once it has acknowledged that. */
#include "mqtt/session/queue_private.h"

#include "base/must.h"

#include <stdio.h>
#include <stdlib.h>

enum { ROUND_MAX = 32 }; /* The most messages that are copied at the same time. */

/* A copy in progress. The client may acknowledge the message before the copy is stored. */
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

void mqtt_load_unacked_copy(struct mqtt_session *s, const struct mqtt_entry *e, mqtt_session_reply_fn *fn)
{
    char name[MQTT_NAME];
    mqtt_side_message_load(s, name_of(e->id, e->source.seq, name), fn, NULL);
}

struct mqtt_message *mqtt_parse_unacked_copy(slice body)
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

/* Counts one copy of the current round as ended. An abandoned session must not delete its consumer: the
 * record still names it, and another server may be using it by now. */
static void count_one_copy_as_finished(struct mqtt_feed *f)
{
    if (--f->copying > 0)
        return;
    if (f->session->abandoned)
        f->state = MQTT_FEED_DELETED;
    mqtt_feed_request_ended(f, true);
}

static void end_copying(struct copying *c)
{
    struct mqtt_feed *f = c->feed;
    free(c);
    count_one_copy_as_finished(f);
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
    end_copying(c);
}

static void write_copy(struct mqtt_session *s, struct copying *c, const struct mqtt_js_message *m)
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
        end_copying(c);
    else if (mqtt_response_has(answer, answer->has_message))
        write_copy(s, c, &answer->message);
    else
        on_written(s, c, answer);
}

bool mqtt_copy_unacked_messages(struct mqtt_feed *f)
{
    struct mqtt_session *s = f->session;
    struct mqtt_entry *e = s->queue.publishes.first;
    while (e != NULL && e->copy_before != f)
        e = e->next;
    if (e == NULL)
        return false;
    f->copying = 1; /* The count starts at 1 for this function itself, because a request can fail at once. */
    for (; e != NULL && f->copying <= ROUND_MAX && !s->abandoned; e = e->next) {
        if (e->copy_before != f)
            continue;
        struct copying *c = must_malloc(sizeof *c);
        *c = (struct copying){f, e->source.seq, e->id};
        e->copy_before = NULL;
        f->copying++;
        mqtt_stored_load(s, e->source.seq, on_loaded, c);
    }
    count_one_copy_as_finished(f);
    return true;
}
