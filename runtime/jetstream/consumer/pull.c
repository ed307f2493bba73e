/* Validates and queues a pull request (semantics 13.7, jetstream-api.md 14). */
#include "jetstream/consumer/consumer_private.h"

#include "base/must.h"
#include "base/pull_cancel.h"
#include "account/grants.h"
#include "jetstream/consumer/unfinished.h"
#include "base/memory_admit.h"

#include <midge/ack.h>
#include <midge/duration.h>
#include <midge/headers.h>

/* Returns true if Nats-Required-Api-Level is present and is invalid or above this server's level. The value
 * is parsed like Go's Atoi: an optional sign and digits. */
static bool level_is_too_high(slice hdr)
{
    slice v;
    int level = 0;
    if (!codec_headers_get_unchecked(hdr, SLICE_LIT("Nats-Required-Api-Level"), &v) || v.len == 0)
        return false;
    bool negative = v.ptr[0] == '-';
    if (negative || v.ptr[0] == '+')
        v = slice_from(v, 1);
    if (v.len == 0)
        return true;
    for (size_t i = 0; i < v.len; i++) {
        if (v.ptr[i] < '0' || v.ptr[i] > '9')
            return true;
        level = level > JS_API_LEVEL ? level : level * 10 + (v.ptr[i] - '0');
    }
    return !negative && level > JS_API_LEVEL;
}

/* ---- validation: each function sends a status and returns false if it refuses the request ---- */

static bool refuse(const struct consumer *c, slice reply, const char *status)
{
    answer(c, reply, "NATS/1.0 %s\r\n\r\n", status);
    return false;
}

static bool within_limits(const struct consumer *c, slice reply, const struct codec_pull *p)
{
    const struct consumer_config *config = &c->config;
    char text[CODEC_DURATION_TEXT];
    if (p->idle_heartbeat > 0 && p->idle_heartbeat > p->expires / 2)
        return refuse(c, reply, "400 Bad Request - heartbeat value too large");
    if (config->max_batch > 0 && p->batch > config->max_batch) {
        answer(c, reply, "NATS/1.0 409 Exceeded MaxRequestBatch of %lld\r\n\r\n",
               (long long)config->max_batch);
        return false;
    }
    if (config->max_expires > 0 && p->expires > config->max_expires) {
        codec_duration_text(config->max_expires, text);
        answer(c, reply, "NATS/1.0 409 Exceeded MaxRequestExpires of %s\r\n\r\n", text);
        return false;
    }
    if (config->max_bytes > 0 && p->max_bytes > config->max_bytes) {
        answer(c, reply, "NATS/1.0 409 Exceeded MaxRequestMaxBytes of %lld\r\n\r\n",
               (long long)config->max_bytes);
        return false;
    }
    return true;
}

static bool has_group(const struct consumer_config *config, slice group)
{
    for (size_t i = 0; i < config->priority_groups.count; i++) {
        if (slice_eq(config->priority_groups.items[i], group))
            return true;
    }
    return false;
}

/* Validates the request's priority group fields. A request that is not JSON has no such fields, and is always
 * accepted. */
static bool fits_priority(struct consumer *c, slice reply, const struct codec_pull *p, int64_t now)
{
    enum consumer_priority policy = c->config.priority_policy;
    if (!p->json)
        return true;
    if ((p->min_pending != 0 || p->min_ack_pending != 0) && policy != PRIORITY_OVERFLOW)
        return refuse(c, reply, "400 Bad Request - Not a Overflow Priority consumer");
    if (p->id.len > 0 && policy != PRIORITY_PINNED_CLIENT)
        return refuse(c, reply, "400 Bad Request - Not a Pinned Client Priority consumer");
    if (p->priority < 0 || p->priority > 9)
        return refuse(c, reply, "400 Bad Request - Priority must be between 0 and 9");
    if (policy == PRIORITY_NONE)
        return true;
    if (p->group.len == 0)
        return refuse(c, reply, "400 Bad Request - Priority Group missing");
    if (!has_group(&c->config, p->group))
        return refuse(c, reply, "400 Bad Request - Invalid Priority Group");
    if (!is_pinned(c) || p->id.len == 0)
        return true;
    if (!slice_eq(p->id, slice_make(c->pin, PIN_ID)))
        return refuse(c, reply, "423 Nats-Pin-Id mismatch");
    renew_pin(c, now);
    return true;
}

static int64_t batch_of(const struct codec_pull *p)
{
    return p->batch > 0 ? p->batch : 1;
}

/* Returns true if the request is to be queued. A no_wait request is instead deferred while the replica may
 * lag, or refused if no message is available or the waiting requests already claim all of them. It is queued
 * if the count of messages is incomplete. */
static bool admit_no_wait(struct consumer *c, const struct consumer_request *r, const struct codec_pull *p,
                          int64_t now)
{
    const struct consumer_sink *sink = c->sink;
    if (!p->no_wait || c->counting || c->lasts.stale)
        return true;
    catch_up(c, now);
    if (!count_new(c))
        return true;
    uint64_t pending = num_pending(c) + seq_queue_count(&c->again);
    if (!r->late && pending < (uint64_t)batch_of(p) && sink->postpone != NULL && sink->postpone(c->ctx, r))
        return false;
    if (pending == 0 && p->expires <= 0) {
        used(c, now);
        return refuse(c, r->reply, "404 No Messages");
    }
    if (pending > 0 && pending < waiting_sweep(c, false, now)) {
        used(c, now);
        return refuse(c, r->reply, "408 Requests Pending");
    }
    return true;
}

/* ---- queueing ---- */

/* A client that mistakes seconds for nanoseconds must not keep a thread busy. */
#define HEARTBEAT_MIN (NS_PER_SECOND / 1000)

static void append_denied_subjects_from_hdr(slice hdr, struct codec_out *out)
{
    for (slice value;
         hdr.len > 0 && codec_headers_get_unchecked(hdr, SLICE_LIT(UNFINISHED_DENIED_HEADER), &value);) {
        codec_out_put(out, value);
        codec_out_byte(out, ' ');
        hdr = slice_from(hdr, (size_t)(value.ptr - hdr.ptr) + value.len);
    }
}

static struct request *make_request(const struct codec_pull *p, const struct consumer_request *asked,
                                    int64_t now)
{
    enum { DENIED_MAX = 2048 }; /* bytes of the deny list in a pull's headers; api/screen.c adds fewer */
    uint8_t room[DENIED_MAX];
    struct codec_out out = codec_out_on(room, sizeof room);
    append_denied_subjects_from_hdr(asked->hdr, &out);
    const slice reply = asked->reply, denied = codec_out_ok(&out) ? codec_out_slice(&out) : SLICE_LIT("> ");
    struct request *r = must_calloc(1, sizeof *r + reply.len + p->group.len + denied.len);
    r->denied =
        slice_make(memcpy(r->text + reply.len + p->group.len, slice_ptr(denied), denied.len), denied.len);
    r->is_checked = asked->cid != 0 && slice_starts(reply, SLICE_LIT("_INBOX"));
    memcpy(r->text, slice_ptr(reply), reply.len);
    memcpy(r->text + reply.len, slice_ptr(p->group), p->group.len);
    r->reply = slice_make(r->text, reply.len);
    r->group = slice_make(r->text + reply.len, p->group.len);
    r->left = batch_of(p);
    r->no_batch = p->batch <= 0;
    r->bytes_left = p->max_bytes > 0 ? p->max_bytes : 0;
    /* A negative expiry is the time that was left until a deadline which has passed. */
    r->expires = p->expires == 0 ? 0 : now + span(p->expires > 0 ? p->expires : 0);
    r->heartbeat = p->idle_heartbeat <= 0
                       ? 0
                       : span(p->idle_heartbeat > HEARTBEAT_MIN ? p->idle_heartbeat : HEARTBEAT_MIN);
    r->heartbeat_at = now + r->heartbeat;
    r->min_pending = p->min_pending;
    r->min_ack_pending = p->min_ack_pending;
    r->priority = p->json ? (uint8_t)p->priority : PRIORITY_LAST;
    r->no_wait = p->no_wait;
    r->has_id = p->id.len > 0;
    if (p->id.len == PIN_ID)
        memcpy(r->id, p->id.ptr, PIN_ID);
    return r;
}

/* Makes the pull wait until this replica is known to be current. A lagging replica could deliver messages
 * that a confirmed purge, delete or rollup has removed. The pull still expires and gets heartbeats. Tickets
 * come from the clock, so that they exceed any that an earlier instance of the consumer has issued. */
static void hold_pull_if_replica_may_lag(struct consumer *c, struct request *r, int64_t now)
{
    c->last_ticket = c->last_ticket < now ? now : c->last_ticket + 1;
    if (c->sink->check_replica != NULL && c->sink->check_replica(c->ctx, c->last_ticket))
        r->ticket = c->last_ticket;
}

void consumer_on_replica_up_to_date(struct consumer *c, int64_t ticket)
{
    c->checked_ticket = ticket > c->checked_ticket ? ticket : c->checked_ticket;
    make_ready(c);
}

/* A consumer's first pulls may exceed the memory budget, so that clients can drain a full server. */
static bool has_memory_for_pull(const struct consumer *c, slice reply)
{
    enum { FEW_REQUESTS = 8, REQUEST_BYTES = 512 };
    return c->waiting.count < FEW_REQUESTS ||
           memory_admits((struct memory_budget *)(uintptr_t)c->stream->memory, MEMORY_FOR_OBJECT,
                         REQUEST_BYTES + (int64_t)reply.len, 0);
}

static void queue_request(struct consumer *c, const struct consumer_request *asked,
                          const struct codec_pull *p, int64_t now)
{
    int64_t most = c->config.max_waiting;
    if (most > 0 && c->waiting.count >= most && now - c->waiting.swept > NS_PER_SECOND) {
        c->waiting.swept = now;
        (void)waiting_sweep(c, false, now);
    }
    if (!admit_no_wait(c, asked, p, now))
        return;
    struct request *r = make_request(p, asked, now);
    if (has_memory_for_pull(c, asked->reply) && waiting_add(c, r)) {
        r->worker = client_id_of_pull_request(c, asked);
        if (!asked->late || !p->no_wait)
            hold_pull_if_replica_may_lag(c, r, now);
        used(c, now);
        make_ready(c);
        return;
    }
    free(r);
    /* A client that expects heartbeats gets no status. It notices the missing heartbeat later, and so does
     * not repeat its request at once. */
    if (p->idle_heartbeat <= 0)
        (void)refuse(c, asked->reply, "409 Exceeded MaxWaiting");
}

void pull(struct consumer *c, const struct consumer_request *r, int64_t now)
{
    slice reply = r->reply, body = r->data;
    uint8_t block[1024];
    char text[CODEC_JSON_ERROR_MAX];
    struct codec_arena arena = codec_arena_on(block, sizeof block);
    struct codec_json_error error;
    struct codec_pull p;
    if (reply.len == 0)
        return;
    if (is_push(c)) {
        (void)refuse(c, reply, "409 Consumer is push based");
    } else if (!codec_pull_read_exact(body, &p, &arena, &error)) {
        codec_json_error_text(&error, body, text);
        answer(c, reply, "NATS/1.0 400 Bad Request - %s\r\n\r\n", text);
    } else if (within_limits(c, reply, &p) && fits_priority(c, reply, &p, now)) {
        slice value;
        c->has_granted_pulls |=
            r->hdr.len > 0 && codec_headers_get_unchecked(r->hdr, SLICE_LIT(GRANTS_HEADER), &value);
        queue_request(c, r, &p, now);
    }
}

static void cancel(struct consumer *c, slice target, int64_t now)
{
    struct request *r = c->waiting.first;
    members_note_leaving(c, target);
    while (r != NULL && !pull_cancel_matches(target, r->reply))
        r = r->next;
    if (r == NULL)
        return;
    waiting_end(c, r);
    used(c, now);
}

static bool requests_list_of_pending_msgs(slice hdr)
{
    slice level;
    return codec_headers_get_unchecked(hdr, SLICE_LIT(UNFINISHED_LEVEL_HEADER), &level) &&
           slice_eq_str(level, UNFINISHED_LEVEL);
}

void consumer_pull(struct consumer *c, const struct consumer_request *r, int64_t now)
{
    /* An MQTT shared subscription cancels its pull request (mqtt/feed.c). */
    if (r->reply.len == 0 && slice_starts(r->data, SLICE_LIT(PULL_CANCEL "$MQTT.sub.")))
        cancel(c, slice_from(r->data, sizeof PULL_CANCEL - 1), now);
    else if (r->reply.len == 0)
        cancel(c, pull_cancel_target(r->data), now);
    else if (r->hdr.len > 0 && requests_list_of_pending_msgs(r->hdr))
        unfinished_send_message_list(c, r, now);
    else if (!is_push(c) && r->hdr.len > 0 && level_is_too_high(r->hdr))
        (void)refuse(c, r->reply, "412 Required Api Level");
    else
        pull(c, r, now);
}
