/* Pulls a peer's retained messages, and stores those that are newer: sync_private.h. */
#include "mqtt/retained/sync_private.h"

#include "base/array.h"
#include "base/must.h"

#include <midge/headers.h>
#include <midge/subject.h>
#include <stdio.h>
#include <stdlib.h>

#define ROUND_INTERVAL (300 * NS_PER_SECOND)
#define PULL_TIMEOUT   (20 * NS_PER_SECOND) /* The longest wait for the next message of a response. */
#define RETRY_PAUSE    (5 * NS_PER_SECOND)
/* The pause after the store was full, in which an edge server evicts unused values of other domains. */
#define FULL_PAUSE (2 * RETRY_PAUSE)
/* The time after which the hub has stored a value that it has forwarded. */
#define COPY_SETTLED  (5 * NS_PER_SECOND)
#define DEFENCE_PAUSE (NS_PER_SECOND / 2)

enum { PREFIX = sizeof MQTT_RETAINED_PREFIX - 1, DEFENCE_CHECKS_MAX = 60, DEFENDED_MAX = 8192 };

/* ---- storing ---- */

struct import {
    struct sync_peer *peer;
    struct mqtt_message *message; /* Its subject includes the stream's prefix. */
    const char *kind;             /* a header line of sync_private.h, or "" */
    /* The write replaces a removal marker, which may have been deleted from the stream already. */
    bool follows_marker;
};

static void on_stored(void *ctx, const struct mqtt_reply *r);

/* Stores a pulled value. The write is conditional on the sequence `replaced`, which the index has shown.
 * Returns false if it could not be sent. */
static bool write_import(struct import *i, uint64_t replaced)
{
    const struct mqtt_message *m = i->message;
    SCOPED_BUF hdr = {0};
    char head[3 * MQTT_NAME];
    snprintf(head, sizeof head, MQTT_SYNCED_HEAD "%sNats-Expected-Last-Subject-Sequence:%llu\r\n", i->kind,
             (unsigned long long)replaced);
    buf_slice(&hdr, slice_str(head));
    sync_put_lines(m->hdr, (struct mqtt_stamp){mqtt_stamp_of(m->hdr).domain, m->time}, &hdr);
    const struct mqtt_request q = {
        .kind = "MS", .subject = m->subject, .hdr = buf_view(&hdr), .body = m->payload};
    return !hdr.failed && mqtt_send_request(i->peer->sync->account, i->peer->sync->loop, &q, on_stored, i);
}

/* Ends an import, and fails the pull if a retry could help. A conflict needs no retry, because a value was
 * published on the topic meanwhile. A permanent refusal would only recur. */
static void end_import(struct import *i, enum mqtt_outcome outcome)
{
    struct sync_peer *p = i->peer;
    p->pull.failed |= outcome == MQTT_TRANSIENT || outcome == MQTT_FULL;
    if (outcome == MQTT_FULL)
        p->sync->full_at = p->sync->loop->now;
    if (--p->pull.writes == 0 && !p->sync->stopped)
        sync_kick(p->sync);
    mqtt_message_drop(i->message);
    free(i);
}

/* Returns the outcome of a write, and logs a failure. */
static enum mqtt_outcome outcome_of(const struct import *i, const struct mqtt_reply *r)
{
    SCOPED_RESPONSE answer;
    char why[MQTT_ERROR_MAX];
    if (!mqtt_parse_response(r, &answer) && answer.outcome != MQTT_CONFLICT)
        log_limited_key(i->peer->sync->account->host->clients->log, LOG_WRN, SLICE_LIT("mqtt sync"),
                        "Unable to store a retained message of another domain: %s",
                        mqtt_error_text(&answer.error, why));
    return answer.outcome;
}

/* Sets *found to a reference to the value or removal that a write on this subject would replace, or to NULL.
 * Returns false if the account's mappings take the write out of the stream. */
static bool find_mapped(const struct mqtt_sync *y, slice subject, struct mqtt_message **found)
{
    struct mqtt_account *a = y->account;
    struct message mapped = {.subject = subject};
    delivery_map(delivery_on(a->host->clients->delivery, y->loop), a->account, &mapped);
    bool stays = slice_starts(mapped.subject, SLICE_LIT(MQTT_RETAINED_PREFIX));
    *found = stays ? mqtt_retained_find(a->retained, slice_from(mapped.subject, PREFIX)) : NULL;
    return stays;
}

/* Returns a reference to a value or removal that has replaced the import, or NULL. */
static struct mqtt_message *find_successor(const struct import *i)
{
    struct mqtt_message *m;
    if (find_mapped(i->peer->sync, i->message->subject, &m) && m != NULL && m->time > i->message->time)
        return m;
    mqtt_message_drop(m);
    return NULL;
}

/* Stores `m` in $MQTT_msgs on the import's topic, for the sessions of this domain. It gets QoS 1, because
 * they may also have received the publisher's original. */
static bool write_for_sessions(struct import *i, const struct mqtt_message *m, mqtt_reply_fn *done)
{
    SCOPED_OUT subject = MUST_JOIN(SLICE_LIT(QUEUES_TOPICS), slice_from(i->message->subject, PREFIX));
    SCOPED_BUF hdr = {0};
    buf_slice(&hdr, SLICE_LIT(MQTT_SYNCED_HEAD "Nmqtt-Pub:1\r\n" MQTT_RETAIN_LINE));
    sync_put_lines(m->hdr, mqtt_stamp_of(m->hdr), &hdr);
    const struct mqtt_request q = {
        .kind = "MS", .subject = codec_out_slice(&subject), .hdr = buf_view(&hdr), .body = m->payload};
    return !hdr.failed && mqtt_send_request(i->peer->sync->account, i->peer->sync->loop, &q, done, i);
}

static void on_successor_queued(void *ctx, const struct mqtt_reply *r)
{
    end_import(ctx, outcome_of(ctx, r));
}

/* A newer value may have overtaken the queued one. The newer value is then queued again, so that sessions
 * receive it last. */
static void on_queued(void *ctx, const struct mqtt_reply *r)
{
    struct import *i = ctx;
    enum mqtt_outcome outcome = outcome_of(i, r);
    struct mqtt_message *next = outcome == MQTT_DONE ? find_successor(i) : NULL;
    if (next == NULL || next->partial || !write_for_sessions(i, next, on_successor_queued))
        end_import(i, outcome);
    mqtt_message_drop(next);
}

static void queue_import(struct import *i)
{
    struct mqtt_message *next = find_successor(i);
    if (next != NULL || slice_starts(i->message->hdr, SLICE_LIT(SYNC_FORWARDED_HEAD)))
        end_import(i, MQTT_DONE);
    else if (!write_for_sessions(i, i->message, on_queued))
        on_queued(i, &(struct mqtt_reply){.failed = "out of memory, or server shutdown"});
    mqtt_message_drop(next);
}

static void on_stored(void *ctx, const struct mqtt_reply *r)
{
    struct import *i = ctx;
    enum mqtt_outcome outcome = outcome_of(i, r);
    /* A repeated write may have conflicted with its own first attempt. */
    bool is_stored = outcome == MQTT_DONE || (outcome == MQTT_CONFLICT && r->repeated && !i->follows_marker);
    if (is_stored && strcmp(i->kind, SYNC_QUEUED) == 0) {
        queue_import(i);
        return;
    }
    bool again = outcome == MQTT_CONFLICT && i->follows_marker;
    i->follows_marker = false;
    if (!again || !write_import(i, 0))
        end_import(i, again ? MQTT_TRANSIENT : outcome);
}

bool sync_is_removal(const struct mqtt_message *m)
{
    return m == NULL || (m->payload.len == 0 && !m->partial);
}

static bool differs(const struct mqtt_message *m, const struct mqtt_message *old)
{
    return sync_is_removal(m) ? !sync_is_removal(old) : old == NULL || !slice_eq(old->payload, m->payload);
}

/* Returns whether the value or removal was published with QoS 1 or 2, by the last hex digit of its flags. */
static bool has_qos(const struct mqtt_message *m)
{
    slice flags;
    if (!codec_headers_get_unchecked(m->hdr, SLICE_LIT("Nmqtt-RFlags"), &flags) || flags.len == 0)
        return false;
    uint8_t digit = flags.ptr[flags.len - 1];
    return digit == '3' || digit == '5' || digit == 'b' || digit == 'd';
}

/* Stores `m` with this time in place of `old`, which may be NULL. Takes the reference to `m`. */
static void import(struct sync_peer *p, struct mqtt_message *m, int64_t time, const struct mqtt_message *old)
{
    struct import *i = m == NULL || p->pull.writes >= SYNC_PAGE ? NULL : must_malloc(sizeof *i);
    if (i == NULL) {
        mqtt_message_drop(m);
        p->pull.failed = true;
        return;
    }
    *i = (struct import){
        .peer = p, .message = m, .kind = "", .follows_marker = old != NULL && sync_is_removal(old)};
    if (p == &p->sync->self)
        i->kind = has_qos(m) ? SYNC_QUEUED : SYNC_RESTORED;
    else if (p->pull.is_first && !sync_is_removal(m))
        i->kind = SYNC_FETCHED;
    else if (!p->pull.is_first && has_qos(m) && mqtt_sync_is_foreign(p->sync, m->hdr))
        i->kind = SYNC_QUEUED;
    m->time = time;
    p->pull.writes++;
    if (!write_import(i, old != NULL ? old->seq : 0))
        end_import(i, MQTT_TRANSIENT);
}

/* Returns `time`, raised above the will's if needed. A client wrote the value with this time after it had
 * reconnected, so the value must win over the will of the earlier connection in all domains. */
static int64_t raise_timestamp_above_will(const struct mqtt_message *will, int64_t time)
{
    return will->time >= time && will->time < INT64_MAX ? will->time + 1 : time;
}

static void warn_of_conflict(const struct mqtt_sync *y, slice subject, const char *outcome)
{
    log_limited_key(y->account->host->clients->log, LOG_WRN, slice_str(outcome),
                    "MQTT account \"%.*s\": two domains have written the retained topic \"%.*s\". %s",
                    LOG_SLICE(y->account->account->name), LOG_SLICE(subject), outcome);
}

#define CLOCKS_DECIDE "The value that is later by their clocks stays"
#define MAY_DIFFER    "Their values may differ until the next write"

/* Compares the retained value that a hub has `listed` with this server's `own`. If both come from one domain
 * and the hub's is older, the hub has lost `own`, as after a restore, and is asked to pull again. A recent
 * `own` is ignored, because it may have been written after the hub's response. */
static void offer_value_if_hub_lost_it(struct sync_peer *p, const struct mqtt_message *listed,
                                       struct mqtt_message *own)
{
    const struct mqtt_stamp theirs = mqtt_stamp_of(listed->hdr);
    if (!p->is_hub || theirs.time >= own->time ||
        own->time >= env_wall_ns(p->sync->loop->env) - COPY_SETTLED ||
        !slice_eq(theirs.domain, mqtt_stamp_of(own->hdr).domain))
        return;
    own->is_owed = true;
    if (!p->is_owed_values)
        sync_send(p, "news", &(struct byte_buf){0});
    p->is_owed_values = true;
}

/* The write will pass the account's mappings, as the live one would have. */
void sync_on_value(struct sync_peer *p, const struct mqtt_message *m)
{
    const struct mqtt_stamp stamp = mqtt_stamp_of(m->hdr);
    struct mqtt_message *old;
    if (p->pull.state != PULL_ASKED || stamp.domain.len == 0 || !codec_subject_is_literal(m->subject))
        return;
    p->pull.heard_at = p->sync->loop->now;
    if (!find_mapped(p->sync, m->subject, &old))
        return;
    /* The peer has stamped a value that this server published under an earlier release. That release kept no
     * removals, so the absence of the value is the only sign of one. */
    if (old == NULL && mqtt_retained_is_from_here(p->sync->account->host, m->hdr) &&
        mqtt_sync_is_foreign(p->sync, m->hdr))
        return;
    if (old != NULL)
        old->seen = p->pull.id;
    if (old != NULL && mqtt_sync_is_will_superseded(old, m)) {
        import(p, mqtt_message_new(m->subject, m->hdr, m->payload, 0),
               raise_timestamp_above_will(old, stamp.time), old);
    } else if (differs(m, old) && (old == NULL || (!mqtt_sync_is_will_superseded(m, old) &&
                                                   (stamp.time > old->time || mqtt_sync_outranks(m, old))))) {
        if (old != NULL && mqtt_sync_is_foreign(p->sync, m->hdr) &&
            slice_eq_str(mqtt_stamp_of(old->hdr).domain, p->sync->domain))
            warn_of_conflict(p->sync, old->subject, CLOCKS_DECIDE);
        import(p, mqtt_message_new(m->subject, m->hdr, m->payload, 0), stamp.time, old);
    } else if (old != NULL && differs(m, old)) {
        offer_value_if_hub_lost_it(p, m, old);
    }
    mqtt_message_drop(old);
}

/* ---- writes that have crossed ---- */

/* Each domain stores its own write first and the other's second, so the two would swap their values. The
 * domain that is left with the earlier one stores the later one again. */
struct defence {
    struct net_task task;
    struct mqtt_sync *sync;
    struct mqtt_message *message;
    unsigned looks;
};

static void end_defence(struct defence *d)
{
    d->sync->defended--;
    mqtt_message_drop(d->message);
    free(d);
}

/* Returns true if the defended value `m` must replace `old`. Several values of one topic can be defended at
 * once, and an earlier one of the same domain may be stored first. Equal contents are replaced too, because
 * their older stamp could lose against a third value. */
static bool must_replace(const struct mqtt_message *m, const struct mqtt_message *old)
{
    if (mqtt_sync_is_will_superseded(m, old))
        return false;
    return mqtt_sync_outranks(m, old) || mqtt_sync_is_will_superseded(old, m) ||
           (m->time > old->time && slice_starts(old->hdr, SLICE_LIT(MQTT_SYNCED_HEAD)));
}

/* Starts a write if the value has to be stored again. Returns whether another check is needed, because that
 * write or one of a client may change the topic. */
static bool defend(struct mqtt_sync *y, const struct mqtt_message *m)
{
    SCOPED_OUT subject = MUST_JOIN(SLICE_LIT(MQTT_RETAINED_PREFIX), m->subject);
    struct mqtt_message *old = NULL;
    bool is_beaten = find_mapped(y, codec_out_slice(&subject), &old) && old != NULL &&
                     slice_eq(old->subject, m->subject) && must_replace(m, old);
    if (is_beaten && old->seq != 0 && !m->partial) {
        bool is_will = mqtt_sync_is_will_superseded(old, m);
        if (!is_will)
            warn_of_conflict(y, m->subject, CLOCKS_DECIDE);
        import(&y->self, mqtt_message_new(codec_out_slice(&subject), m->hdr, m->payload, 0),
               is_will ? raise_timestamp_above_will(old, m->time) : m->time, old);
    }
    mqtt_message_drop(old);
    return is_beaten;
}

static void recheck_defended_value(void *ctx, const struct mqtt_reply *)
{
    struct defence *d = ctx;
    struct mqtt_sync *y = d->sync;
    if (!y->stopped && (d->looks++ == 0 || defend(y, d->message))) {
        if (d->looks <= DEFENCE_CHECKS_MAX &&
            mqtt_pause(y->account, y->loop, DEFENCE_PAUSE, recheck_defended_value, d, NULL))
            return;
        warn_of_conflict(y, d->message->subject, MAY_DIFFER);
    }
    end_defence(d);
}

static void run_defence(struct net_task *task, struct net_loop *)
{
    recheck_defended_value(CONTAINER_OF(task, struct defence, task), NULL);
}

/* Queues a task that stores `m` again if a delayed, older value has overwritten it, and takes the reference.
 * Returns false, and leaves the reference with the caller, if too many values wait. */
static bool post_rewrite_of_retained_message(struct mqtt_sync *y, struct mqtt_message *m)
{
    if (y->defended >= DEFENDED_MAX)
        return false;
    struct defence *d = must_malloc(sizeof *d);
    *d = (struct defence){.task = {.fn = run_defence}, .sync = y, .message = m};
    y->defended++;
    net_post(y->loop, &d->task);
    return true;
}

void mqtt_sync_defend(struct mqtt_sync *y, struct mqtt_message *m)
{
    if (post_rewrite_of_retained_message(y, m))
        return;
    warn_of_conflict(y, m->subject, MAY_DIFFER);
    mqtt_message_drop(m);
}

/* A removal rarely crosses a write. So removals may use only half of the queue, which leaves room for real
 * conflicts, and an excess causes no warning. */
void mqtt_sync_own_removal(struct mqtt_sync *y, slice subject, slice hdr)
{
    struct mqtt_message *m =
        y != NULL && y->defended < DEFENDED_MAX / 2 ? mqtt_message_new(subject, hdr, SLICE_EMPTY, 0) : NULL;
    if (m == NULL)
        return;
    m->time = mqtt_stamp_of(hdr).time;
    if (!post_rewrite_of_retained_message(y, m))
        mqtt_message_drop(m);
}

/* ---- values that the hub no longer has ---- */

/* Removes up to a page of an edge server's foreign values that its only hub no longer lists, and has
 * therefore removed. Each marker is stamped just before its value, so a later pull can bring the value
 * back. */
static void remove_unlisted(struct sync_peer *p)
{
    const struct mqtt_sync *y = p->sync;
    struct mqtt_matches *own = &p->pull.own;
    while (own->count > 0 && p->pull.writes < SYNC_PAGE) {
        struct mqtt_message *m = own->items[--own->count];
        SCOPED_BUF b = {0};
        if (m->seen != p->pull.id && !m->replaced && !sync_is_removal(m) && mqtt_sync_is_foreign(y, m->hdr) &&
            m->time < env_wall_ns(y->loop->env) - COPY_SETTLED) {
            buf_slice(&b, SLICE_LIT(MQTT_RETAINED_PREFIX));
            buf_slice(&b, m->subject);
            size_t subject = b.len;
            buf_slice(&b, SLICE_LIT("NATS/1.0\r\nNmqtt-RFlags:-1\r\n"));
            sync_put_lines(SLICE_EMPTY, mqtt_stamp_of(m->hdr), &b);
            import(p,
                   b.failed ? NULL
                            : mqtt_message_new(slice_first(buf_view(&b), subject),
                                               slice_from(buf_view(&b), subject), SLICE_EMPTY, 0),
                   m->time - 1, m);
            m->seen = p->pull.id;
        }
        mqtt_message_drop(m);
    }
}

/* ---- pull requests ---- */

static uint64_t last_serial(struct mqtt_sync *y)
{
    pthread_mutex_lock(&y->lock);
    uint64_t serial = y->serial;
    pthread_mutex_unlock(&y->lock);
    return serial;
}

static void put_filter(struct byte_buf *body, slice filter)
{
    buf_uv(body, filter.len);
    buf_slice(body, filter);
}

/* Appends the filters of the next wants whose serial is above `after` and at most `last`. Returns the last
 * serial that it has covered. */
static uint64_t put_wants(struct sync_peer *p, uint64_t after, uint64_t last, struct byte_buf *body)
{
    struct mqtt_sync *y = p->sync;
    const struct mqtt_want *chosen[SYNC_FILTERS] = {NULL}, *w;
    size_t room = (size_t)client_settings(y->account->host->clients)->max_payload / 16;
    uint64_t first = last + 1;
    pthread_mutex_lock(&y->lock);
    for (w = NULL; (w = table_item_after(&y->wants, (const struct table_item *)w)) != NULL;)
        first = w->serial > after && w->serial < first ? w->serial : first;
    while ((w = table_item_after(&y->wants, (const struct table_item *)w)) != NULL) {
        if (w->serial - first < SYNC_FILTERS)
            chosen[w->serial - first] = w;
    }
    pthread_mutex_unlock(&y->lock); /* Only this loop frees wants. */
    uint64_t n = 0;
    for (; n < SYNC_FILTERS && first + n <= last && (n == 0 || body->len < room); n++) {
        if (chosen[n] == NULL)
            continue;
        put_filter(body, slice_from(chosen[n]->item.key, PREFIX));
        if (p->pull.own.count <= p->pull.own.total)
            mqtt_retained_collect(y->account->retained, slice_from(chosen[n]->item.key, PREFIX),
                                  &p->pull.own);
    }
    return first + n - 1;
}

/* Sends a pull request. New wants go first, because a SUBSCRIBE waits for them. */
static void send_pull(struct sync_peer *p)
{
    struct mqtt_sync *y = p->sync;
    struct byte_buf body = {0};
    uint64_t last = last_serial(y);
    p->pull.is_first = p->known < last && (p->answers || !p->round.is_open);
    p->pull.state = PULL_ASKED;
    p->pull.id = ++y->last_id;
    p->pull.heard_at = y->loop->now;
    p->pull.losses = y->losses;
    p->pull.failed = false;
    buf_uv(&body, p->pull.id);
    buf_slice(&body, sync_own_domain_hash_for_peer(p));
    buf_uv(&body, p->epoch);
    buf_uv(&body, p->pull.is_first ? 0 : p->since);
    if (!y->is_edge)
        put_filter(&body, SLICE_LIT(">"));
    p->pull.through =
        p->pull.is_first ? put_wants(p, p->known, last, &body) : put_wants(p, p->round.done, p->known, &body);
    sync_send(p, "pull", &body);
}

void sync_on_page(struct sync_peer *p, slice body)
{
    struct byte_reader r = byte_reader_of(body);
    if (p->pull.state != PULL_ASKED || take_uv(&r) != p->pull.id)
        return;
    p->pull.flags = take_u8(&r);
    uint64_t epoch = take_uv(&r), seq = take_uv(&r);
    p->pull.failed |= r.bad || p->pull.losses != p->sync->losses;
    p->pull.state = PULL_STORING;
    if (!p->pull.is_first && p->round.done == 0) {
        p->round.epoch = epoch;
        p->round.seq = seq;
    }
}

static void end_pull(struct sync_peer *p)
{
    struct mqtt_sync *y = p->sync;
    p->pull.state = PULL_NONE;
    p->retry_at = p->pull.failed ? y->loop->now + (y->is_edge && y->full_at >= p->pull.heard_at ? FULL_PAUSE
                                                                                                : RETRY_PAUSE)
                                 : 0;
    mqtt_matches_free(&p->pull.own);
    if (p->pull.failed)
        return;
    *(p->pull.is_first ? &p->known : &p->round.done) = p->pull.through;
    if (!p->pull.is_first && p->round.done >= p->known) {
        p->round.is_open = false;
        p->answers = true;
        p->epoch = p->round.epoch;
        p->since = p->round.seq;
    }
}

static void end_page(struct sync_peer *p)
{
    struct byte_buf body = {0};
    if (!p->pull.failed && (p->pull.flags & SYNC_MORE)) {
        p->pull.state = PULL_ASKED;
        p->pull.heard_at = p->sync->loop->now;
        buf_uv(&body, p->pull.id);
        sync_send(p, "more", &body);
        return;
    }
    if (!p->pull.failed && (p->pull.flags & SYNC_WHOLE) && p->sync->has_one_hub)
        remove_unlisted(p);
    if (p->pull.writes == 0)
        end_pull(p);
}

bool sync_pull_advance(struct sync_peer *p)
{
    struct mqtt_sync *y = p->sync;
    int64_t now = y->loop->now;
    if (p->pull.writes == 0 && p->pull.state == PULL_STORING)
        end_page(p);
    if (p->pull.state == PULL_ASKED && now - p->pull.heard_at >= PULL_TIMEOUT) {
        p->pull.failed = true;
        end_pull(p);
    }
    if (!p->round.is_open && now >= p->round.next_at) {
        p->round.is_open = true;
        p->round.done = 0;
        p->round.next_at = now + ROUND_INTERVAL;
    }
    if (p->pull.state == PULL_NONE && p->pull.writes == 0 && now >= p->retry_at &&
        (p->round.is_open || p->known < last_serial(y))) {
        p->pull.state = PULL_PREPARING;
        p->pull.ticket = mqtt_retained_ticket(y->account->retained, now);
    }
    if (p->pull.state == PULL_PREPARING && mqtt_retained_is_current(y->account, y->loop, p->pull.ticket))
        send_pull(p);
    return p->pull.state == PULL_PREPARING;
}
