/* Reads a session's queue in $MQTT_msgs (mqtt/queues/queues.h), which is the one feed for all its filters
 * that are not shared subscriptions.
 *
 * The session opens the queue again after a login, a change of filters, a lost delivery and a change of
 * leader. The queue then resends from its filters' positions. The session skips the messages that it has
 * already passed, or that it has in flight. */
#include "mqtt/session/queue_private.h"

#include "account/read_rules.h"
#include "base/hash.h"
#include "base/must.h"
#include <midge/subject.h>
#include <stdio.h>
#include <stdlib.h>

/* The limit is small because each of many sessions holds its own copies of the messages. */
#define READ_AHEAD_BYTES ((size_t)256 << 10)
/* How long a successful save proves that this server owns the session. */
#define PROOF_LIFETIME (2 * NS_PER_SECOND)
#define GAP_DELAY      (NS_PER_SECOND / 10)

enum { READ_AHEAD = 64 }; /* Messages that are fetched beyond the client's window. */
/* A queue lets go of its messages in order, so one that is unacknowledged keeps all later ones in the stream.
 * When more than this many messages or bytes follow it, the session pins it with a filter of its own, and the
 * stream can remove the later ones. */
enum { PASSED_MAX = 1024, PASSED_BYTES_MAX = 1 << 20 };

static void send_queue_request(struct mqtt_feed *f, const char *verb, const struct byte_buf *body,
                               mqtt_session_reply_fn *fn)
{
    char subject[MQTT_NAME];
    struct mqtt_request q = {.kind = "QR", .body = buf_view(body)};
    if (f->state != MQTT_FEED_DELETE) /* The feed repeats `open` itself, with its present filters. */
        q.retry_timeout = MQTT_SHORT_RETRY_TIMEOUT;
    if (!body->failed) /* A request without a subject fails. */
        q.subject = mqtt_link_subject(f->session->account, verb, subject);
    mqtt_session_request(f->session, &q, fn, f);
}

/* Returns the number by which the queue tells this session from earlier ones. It is the sequence of the
 * session's record, or a higher number after the queue has refused that. */
static uint64_t fence_of(const struct mqtt_session *s)
{
    const struct mqtt_reading *r = &s->reading;
    return s->seq > r->refused_at && r->fence > s->seq ? r->fence : s->seq;
}

/* ---- acknowledgements ---- */

/* Returns how many messages and bytes the queue may deliver in total since it was opened. */
static struct queue_credit credit_of(const struct mqtt_session *s)
{
    const struct mqtt_queue *q = &s->queue;
    size_t bytes = atomic_load_explicit(&q->bytes, memory_order_relaxed), waiting = s->reader->waiting;
    size_t messages = READ_AHEAD + mqtt_window_room(s, q->publishes.count);
    struct queue_credit credit = s->reading.received;
    credit.messages += messages > waiting ? messages - waiting : 0;
    credit.bytes += bytes < READ_AHEAD_BYTES ? READ_AHEAD_BYTES - bytes : waiting == 0;
    return credit;
}

/* Returns the sequence up to which all deliveries since the queue was last opened are complete. */
static uint64_t floor_of(const struct mqtt_session *s)
{
    if (s->reading.pinned_at > s->saved && !s->lifecycle.clean)
        return s->reading.floor;
    uint64_t floor = s->reader->waiting > 0 ? s->reader->cursor : s->reading.last;
    for (const struct mqtt_entry *e = s->queue.publishes.first; e != NULL; e = e->next) {
        if (e->source.feed != s->reader)
            continue;
        floor = e->source.seq <= floor ? e->source.seq - 1 : floor;
        if (e->change > s->reading.opened) /* The entries from here on are in the order of the stream. */
            break;
    }
    return floor;
}

static bool is_reading(const struct mqtt_session *s)
{
    return s->reader != NULL && s->reader->state == MQTT_FEED_READY && s->reading.ticket != 0;
}

/* Returns the first sequence since the queue was last opened that the session has not sent, or 0 if that is
 * unknown. A close does not save an unchanged record, so the next login takes the DUP flags from the
 * queue. */
static uint64_t first_unsent(const struct mqtt_session *s)
{
    if (!is_reading(s))
        return 0;
    uint64_t first = s->reading.last + 1;
    for (size_t i = 0; i < s->queue.heap.count; i++) {
        const struct mqtt_entry *e = s->queue.heap.items[i];
        if (e->source.feed == s->reader && e->source.seq < first)
            first = e->source.seq;
    }
    return first;
}

static void send_ack(struct mqtt_session *s, uint64_t floor, bool leaves)
{
    struct mqtt_reading *r = &s->reading;
    if (floor > r->floor)
        r->received_at_floor = r->received;
    r->floor = floor;
    r->granted = leaves ? r->received : credit_of(s);
    mqtt_link_ack(s->account, s->loop,
                  &(struct queue_ack){slice_str(s->hash), r->ticket, floor, r->granted, leaves,
                                      leaves ? first_unsent(s) : 0});
}

/* Returns whether the session could more than double what the queue may still send. */
static bool credit_is_low(uint64_t received, uint64_t granted, uint64_t possible)
{
    return possible - received > 2 * (granted > received ? granted - received : 0);
}

void mqtt_reader_acknowledge(struct mqtt_session *s)
{
    const struct mqtt_reading *r = &s->reading;
    if (!is_reading(s))
        return;
    uint64_t floor = floor_of(s);
    const struct queue_credit credit = credit_of(s);
    if (floor > r->floor || credit_is_low(r->received.messages, r->granted.messages, credit.messages) ||
        credit_is_low(r->received.bytes, r->granted.bytes, credit.bytes))
        send_ack(s, floor, false);
}

void mqtt_reader_leave(struct mqtt_session *s)
{
    if (s->reading.ticket == 0)
        return;
    send_ack(s, is_reading(s) ? floor_of(s) : 0, true);
    s->reading.ticket = 0;
    atomic_fetch_sub(&s->account->link.readers, 1);
}

/* ---- pins ---- */

/* A message has adjacent entries for its subscription identifiers. They share a pin, so only one counts. */
static bool is_first_entry_sharing_pin(const struct mqtt_entry *e)
{
    return mqtt_entry_is_pinned(e) &&
           (e->prev == NULL || !mqtt_entry_is_pinned(e->prev) || e->prev->source.seq != e->source.seq);
}

static uint32_t count_pins(const struct mqtt_session *s)
{
    uint32_t count = 0;
    for (const struct mqtt_entry *e = s->queue.publishes.first; e != NULL; e = e->next)
        count += is_first_entry_sharing_pin(e);
    return count;
}

static void write_pins(struct mqtt_session *s, struct byte_buf *body)
{
    char subject[sizeof QUEUES_PIN + 20];
    s->reading.pins = 0;
    for (const struct mqtt_entry *e = s->queue.publishes.first; e != NULL; e = e->next) {
        if (!is_first_entry_sharing_pin(e))
            continue;
        snprintf(subject, sizeof subject, QUEUES_PIN "%llu", (unsigned long long)e->source.seq);
        queue_filter_write(body, &(struct queue_filter_spec){.subject = slice_str(subject)});
        s->reading.pins++;
    }
}

void mqtt_reader_update_pinned_messages(struct mqtt_session *s)
{
    const struct mqtt_reading *r = &s->reading;
    const uint64_t before = r->pinned_at;
    const bool is_held_up = r->received.messages - r->received_at_floor.messages > PASSED_MAX ||
                            r->received.bytes - r->received_at_floor.bytes > PASSED_BYTES_MAX;
    if ((!is_held_up && r->pins == 0) || !is_reading(s) || s->batch != NULL)
        return;
    for (struct mqtt_entry *e = s->queue.publishes.first; is_held_up && e != NULL && e->skipped;
         e = e->next) {
        if (e->source.feed == s->reader)
            mqtt_entry_pin(s, e);
    }
    if (r->pinned_at != before && !s->lifecycle.clean)
        mqtt_session_save(s, true);
    if (r->pinned_at != before || (r->pins > 0 && count_pins(s) <= r->pins / 2))
        mqtt_reader_reopen(s);
}

/* ---- permissions. The queue uses them to count and keep only what the user may read. The session still
 * checks each message that it sends. ---- */

static slice rules_of(const struct mqtt_session *s)
{
    return s->client != NULL ? read_rules_of(s->client->principal.perms) : SLICE_EMPTY;
}

static uint64_t rules_hash(const struct mqtt_session *s)
{
    slice rules = rules_of(s);
    return rules.len > 0 ? hash_bytes(rules, s->account->host->seed) : 0;
}

void mqtt_reader_authorize(struct mqtt_session *s)
{
    if (s->reading.rules == rules_hash(s))
        return;
    s->changes += s->active && s->reader != NULL;
    mqtt_reader_stop(s);
}

/* Returns whether the user's permissions allow only some of the messages that this part of the filter
 * matches. It returns false for a filter that is forbidden altogether, which keeps its messages until it is
 * allowed again. */
static bool is_restricted(const struct mqtt_session *s, const struct mqtt_filter *f, size_t part)
{
    slice rules = rules_of(s), subject = mqtt_filter_part(f, part);
    if (rules.len == 0 || !client_may_subscribe_part(s->client, f->subject, SLICE_EMPTY))
        return false;
    return !client_may_subscribe(s->client, subject, SLICE_EMPTY) ||
           (codec_subject_has_wildcard(subject) && !read_rules_cover(rules, subject));
}

static bool overlaps_restricted_filter(const void *session, slice pattern)
{
    const struct mqtt_session *s = session;
    MQTT_EACH_FILTER(s, f)
    {
        for (size_t part = 0; part < mqtt_filter_parts(f); part++) {
            if ((f->access & MQTT_ACCESS_RESTRICTED << part) &&
                codec_subject_collide(pattern, mqtt_filter_part(f, part)))
                return true;
        }
    }
    return false;
}

/* Returns a copy of the read permissions. If they are long, only the patterns that `is_wanted` accepts are
 * copied. Returns NULL if even those exceed QUEUE_RULES_MAX, the most that a session's queue stores. */
static char *copy_read_rules_to_fit_queue(slice rules, bool (*is_wanted)(const void *ctx, slice pattern),
                                          const void *ctx)
{
    SCOPED_OUT few = MUST_OUT;
    if (rules.len > QUEUE_SHORT_RULES_MAX) {
        read_rules_copy_if(rules, is_wanted, ctx, &few);
        rules = few.len <= QUEUE_RULES_MAX ? codec_out_slice(&few) : SLICE_EMPTY;
    }
    return rules.len > 0 ? must_copy_as_string(rules.ptr, rules.len) : NULL;
}

bool mqtt_reader_note_access(struct mqtt_session *s)
{
    bool is_connected = s->client != NULL && !s->closed;
    unsigned all = 0;
    MQTT_EACH_FILTER(s, f)
    {
        if (is_connected)
            f->access = (s->queued && s->active ? f->paused
                                                : !client_may_subscribe_part(s->client, f->subject, f->group))
                            ? MQTT_ACCESS_FORBIDDEN
                            : 0;
        for (size_t part = 0; is_connected && part < mqtt_filter_parts(f); part++)
            f->access |= (uint8_t)(is_restricted(s, f, part) ? MQTT_ACCESS_RESTRICTED << part : 0);
        all |= f->access;
    }
    if (is_connected) {
        free(s->rules);
        s->rules = all > MQTT_ACCESS_FORBIDDEN
                       ? copy_read_rules_to_fit_queue(rules_of(s), overlaps_restricted_filter, s)
                       : NULL;
    }
    return all != 0;
}

static bool pattern_overlaps_subject(const void *subject, slice pattern)
{
    return codec_subject_collide(pattern, *(const slice *)subject);
}

bool mqtt_reader_lacks_rules(const struct mqtt_session *s, slice subject)
{
    slice rules = rules_of(s);
    if (rules.len <= QUEUE_RULES_MAX || !codec_subject_has_wildcard(subject) ||
        read_rules_cover(rules, subject))
        return false;
    char *needed = copy_read_rules_to_fit_queue(rules, pattern_overlaps_subject, &subject);
    const bool lacks = needed == NULL;
    free(needed);
    return lacks;
}

/* ---- opening ---- */

uint64_t mqtt_filter_position(const struct mqtt_session *s, const struct mqtt_filter *f, size_t part)
{
    uint64_t cursor = s->reader != NULL && !f->paused ? s->reader->cursor : 0;
    return f->positions[part] > cursor ? f->positions[part] : cursor;
}

uint64_t mqtt_filter_floor(const struct mqtt_session *s, const struct mqtt_filter *f, size_t part)
{
    uint64_t floor = mqtt_filter_position(s, f, part);
    for (const struct mqtt_entry *e = s->queue.publishes.first; e != NULL; e = e->next) {
        if (e->filter == f && e->source.feed != NULL && e->parent == part && e->source.seq - 1 < floor)
            floor = e->source.seq - 1;
    }
    return floor;
}

void mqtt_reader_stop(struct mqtt_session *s)
{
    struct mqtt_feed *reader = s->reader;
    s->reading.outdated = true;
    if (reader == NULL || reader->state != MQTT_FEED_READY)
        return;
    mqtt_reader_acknowledge(s);
    s->reading.passed = 0;
    MQTT_EACH_FILTER(s, f)
    {
        for (size_t part = 0; part < mqtt_filter_parts(f); part++) {
            f->positions[part] = mqtt_filter_position(s, f, part);
            if (f->positions[part] > s->reading.passed)
                s->reading.passed = f->positions[part];
        }
    }
    reader->state = MQTT_FEED_CHECK;
    reader->cursor = 0;
    mqtt_queue_drop_waiting(reader);
    s->reading.received = s->reading.received_at_floor = (struct queue_credit){.messages = 0};
    s->reading.last = s->reading.floor = 0;
}

void mqtt_reader_reopen(struct mqtt_session *s)
{
    if (s->reader == NULL || s->closed)
        return;
    mqtt_reader_stop(s);
    mqtt_feed_sync(s->reader);
}

/* Adopts the filter positions from the reply to `open`. Returns false if the reply is malformed. A position
 * beyond the stream's end is reset: the positions of a lost queue may be those of another stream, and a
 * server that does not sync each write can lose the end of its stream. */
static bool take_positions(struct mqtt_session *s, const struct mqtt_js_response *answer)
{
    size_t at = 0;
    MQTT_EACH_FILTER(s, f)
    {
        for (size_t part = 0; part < mqtt_filter_parts(f); part++) {
            if (at == answer->positions.count || answer->positions.items[at] < 0)
                return false;
            uint64_t position = (uint64_t)answer->positions.items[at++];
            bool is_void =
                f->positions[part] > answer->seq && (answer->did_create || s->account->host->alone);
            f->own_from = is_void ? 0 : f->own_from;
            if (is_void || position > f->positions[part])
                f->positions[part] = position;
        }
    }
    return true;
}

/* After a failed save, the record lists packets that the client has acknowledged since. The queue is past
 * their messages and no longer keeps them, so sending them again would begin an exchange that may not be
 * resumable. */
static void skip_acknowledged_packets(struct mqtt_session *s, const struct codec_json_ints *positions)
{
    int64_t lowest = positions->count > 0 ? INT64_MAX : 0;
    for (size_t i = 0; i < positions->count; i++)
        lowest = positions->items[i] < lowest ? positions->items[i] : lowest;
    for (struct mqtt_entry *e = s->queue.publishes.unsent; e != NULL && lowest > 0; e = e->next)
        e->is_gone |= e->source.feed == s->reader && e->filter != NULL && e->source.seq <= (uint64_t)lowest;
}

static void set_ticket(struct mqtt_session *s, const struct mqtt_js_response *answer)
{
    if (answer->ticket == 0)
        return;
    if (s->reading.ticket == 0)
        atomic_fetch_add(&s->account->link.readers, 1);
    s->reading.ticket = answer->ticket;
    s->reading.link = answer->link;
    mqtt_link_opened(s->account, answer->link);
}

/* Handles a failed `open`. After a conflict or a missing queue the record is saved. That either closes a
 * session that was taken over, or lets the next request create or take over the queue. */
static void on_refused(struct mqtt_session *s, const struct mqtt_js_response *answer)
{
    char why[MQTT_ERROR_MAX];
    if (answer->outcome == MQTT_TRANSIENT)
        s->account->link.in_doubt = true;
    if (s->closed)
        return;
    if (answer->outcome == MQTT_CONFLICT) {
        s->reading.refused_at = s->seq;
        s->reading.fence = answer->seq + 1;
    }
    if (answer->outcome == MQTT_CONFLICT || answer->outcome == MQTT_ABSENT)
        mqtt_session_save(s, true);
    else
        log_limited_key(s->account->host->clients->log, LOG_WRN, SLICE_LIT("mqtt queue"),
                        "Unable to open the queue of an MQTT session, will retry: %s",
                        mqtt_error_text(&answer->error, why));
}

static void on_opened(struct mqtt_session *s, void *ctx, struct mqtt_js_response *answer)
{
    struct mqtt_feed *f = ctx;
    bool current = f == s->reader && !s->reading.outdated;
    bool ok = mqtt_response_has(answer, answer->success && (!current || take_positions(s, answer)));
    if (ok)
        set_ticket(s, answer);
    else
        on_refused(s, answer);
    if (ok && current) {
        if (s->uncertain && !s->active && answer->delivered.stream_seq > f->maybe_sent)
            f->maybe_sent = answer->delivered.stream_seq;
        if (!s->active && !answer->did_create)
            skip_acknowledged_packets(s, &answer->positions);
        f->state = MQTT_FEED_READY;
        s->reading.opened = s->changes;
        s->reading.newest = 0;
        s->reading.backlog = answer->newest;
    }
    mqtt_feed_request_ended(f, ok);
}

/* Returns `floor`, lowered below the sequence of every entry in the list that comes from the session's
 * queue. */
static uint64_t floor_below(const struct mqtt_session *s, const struct mqtt_entries *list, uint64_t floor)
{
    for (const struct mqtt_entry *e = list->first; e != NULL; e = e->next) {
        if (e->source.feed == s->reader && e->source.seq - 1 < floor)
            floor = e->source.seq - 1;
    }
    return floor;
}

/* While the session still has the consumers that its queue replaces, the queue starts where they stood. A
 * queue that was lost resumes before the packets in flight, except for first filters that a SUBSCRIBE is
 * adding. */
static void write_queue_spec(struct mqtt_session *s, struct queue_spec spec, struct byte_buf *body)
{
    uint64_t floor = floor_below(s, &s->queue.publishes, floor_below(s, &s->queue.parked, UINT64_MAX));
    queue_spec_write(body, &spec);
    MQTT_EACH_FILTER(s, f)
    {
        for (size_t part = 0; part < mqtt_filter_parts(f); part++) {
            uint64_t position = mqtt_filter_position(s, f, part),
                     resumed = position < floor ? position : floor;
            const struct queue_filter_spec filter = {
                .subject = mqtt_filter_part(f, part),
                .parent = part == 1,
                .paused = f->access & MQTT_ACCESS_FORBIDDEN,
                .restricted = spec.rules.len > 0 && (f->access & MQTT_ACCESS_RESTRICTED << part),
                .inherits = mqtt_filter_inherits(s, f),
                .has_position = s->strays != NULL,
                .resumes = s->batch == NULL || position > 0,
                .position = s->strays != NULL ? mqtt_filter_floor(s, f, part) : resumed};
            queue_filter_write(body, &filter);
        }
    }
    write_pins(s, body);
    queue_spec_put_long_permissions(body, &spec);
}

const char *mqtt_reader_build_queue_open_request(struct mqtt_session *s, struct queue_spec spec,
                                                 struct byte_buf *body)
{
    spec.name = slice_str(s->hash);
    spec.label = slice_str(s->id);
    spec.session = (uint64_t)s->lifecycle.created;
    spec.rules = mqtt_reader_note_access(s) && s->rules != NULL ? slice_str(s->rules) : SLICE_EMPTY;
    write_queue_spec(s, spec, body);
    return mqtt_link_split_open_request(s->account, s->loop, body);
}

static void open_queue(struct mqtt_session *s)
{
    SCOPED_BUF body = {0};
    struct queue_spec spec = {.fence = fence_of(s),
                              .may_create = s->loop->now - s->saved_at < PROOF_LIFETIME};
    if (s->client != NULL) {
        spec.inbox = slice_str(s->account->link.inbox);
        spec.credit = s->reading.granted = credit_of(s);
    }
    const char *verb = mqtt_reader_build_queue_open_request(s, spec, &body);
    mqtt_save_read_permissions(s);
    s->reading.rules = rules_hash(s);
    s->reading.outdated = false;
    send_queue_request(s->reader, verb, &body, on_opened);
}

static void on_qos0_filters_removed(struct mqtt_session *s, void *, struct mqtt_js_response *answer)
{
    char why[MQTT_ERROR_MAX];
    if (!mqtt_response_has(answer, answer->success) && answer->outcome != MQTT_CONFLICT)
        log_limited_key(s->account->host->clients->log, LOG_WRN, SLICE_LIT("mqtt lowered"),
                        "An MQTT session queues messages for a filter of QoS 0 until its next login: %s",
                        mqtt_error_text(&answer->error, why));
}

void mqtt_reader_end_lowered(struct mqtt_session *s)
{
    SCOPED_BUF body = {0};
    bool any = false;
    MQTT_EACH_FILTER(s, f)
    {
        any |= f->lowered;
        f->lowered = false;
    }
    if (!any || s->lifecycle.clean || s->abandoned)
        return;
    mqtt_reader_leave(s);
    const char *verb =
        mqtt_reader_build_queue_open_request(s, (struct queue_spec){.fence = fence_of(s)}, &body);
    send_queue_request(s->reader, verb, &body, on_qos0_filters_removed);
}

/* ---- deleting ---- */

static void end_delete(struct mqtt_feed *f)
{
    f->state = MQTT_FEED_DELETED;
    mqtt_feed_request_ended(f, true);
}

/* Handles the reply to the queue's deletion. A conflict is no failure: it means that the queue belongs to a
 * later session. */
static void on_deleted(struct mqtt_session *s, void *ctx, struct mqtt_js_response *answer)
{
    char why[MQTT_ERROR_MAX];
    if (!mqtt_response_has(answer, answer->success) && answer->outcome != MQTT_CONFLICT) {
        s->abandoned = true;
        s->account->link.in_doubt = true;
        if (!s->loop->stopping)
            log_limited_key(s->account->host->clients->log, LOG_WRN, SLICE_LIT("mqtt delete"),
                            "Unable to delete the queue of an MQTT session: %s",
                            mqtt_error_text(&answer->error, why));
    }
    end_delete(ctx);
}

static void delete_queue(struct mqtt_feed *f)
{
    SCOPED_BUF body = {0};
    buf_slice(&body, slice_str(f->session->hash));
    buf_uv(&body, fence_of(f->session));
    send_queue_request(f, "delete", &body, on_deleted);
}

/* A stream without an address has no queues. The next login then gives the session consumers. */
static void on_stream_info(struct mqtt_session *s, void *ctx, struct mqtt_js_response *answer)
{
    struct mqtt_feed *f = ctx;
    bool known = mqtt_link_learn(s->account, answer);
    if (mqtt_link_is_known(s->account)) {
        mqtt_feed_request_ended(f, true);
    } else if (f->state == MQTT_FEED_DELETE) {
        s->abandoned |= !known;
        end_delete(f);
    } else {
        f->state = known ? MQTT_FEED_FAILED : f->state;
        if (known && s->active)
            mqtt_fail_for(s->client, MQTT_BUSY, "the stream of MQTT messages no longer serves queues");
        mqtt_feed_request_ended(f, false);
    }
}

void mqtt_reader_request(struct mqtt_feed *f)
{
    if (!mqtt_link_is_known(f->session->account))
        mqtt_session_request(f->session, &MQTT_LINK_LOOKUP, on_stream_info, f);
    else if (f->state == MQTT_FEED_DELETE)
        delete_queue(f);
    else
        open_queue(f->session);
}

/* ---- deliveries ---- */

static void accept_message(struct mqtt_session *s, uint64_t seq, struct mqtt_message *m)
{
    struct mqtt_entry *e = must_calloc(1, sizeof *e);
    e->source = (struct mqtt_source){.feed = s->reader, .seq = seq};
    mqtt_entry_set_message(&s->queue, e, mqtt_message_ref(m));
    mqtt_queue_accept(s, e, 1);
}

void mqtt_reader_on_delivery(struct mqtt_session *s, const struct mqtt_delivery *d)
{
    struct mqtt_reading *r = &s->reading;
    bool probe = d->seq == 0;
    if (s->closed || !is_reading(s) || (d->ticket != r->ticket && !probe))
        return;
    if (d->ticket != r->ticket || d->number != r->received.messages + !probe) {
        mqtt_reader_stop(s);
        mqtt_feed_retry(s->reader, GAP_DELAY);
    } else if (probe) {
        send_ack(s, floor_of(s), false);
    } else {
        if (d->message != NULL)
            accept_message(s, d->seq, d->message);
        if (s->closed)
            return;
        r->received.messages++;
        r->received.bytes += d->size;
        r->last = d->seq;
        r->newest = d->newest;
        mqtt_order_update(s);
        mqtt_session_wake(s);
    }
}
