/* Routes a published message to the store, the log or a batch (docs/spec/jetstream-semantics.md 1.2), and
 * handles changes of leader. */
#include "jetstream/stream/stream_private.h"

#include "jetstream/consumer/dead_copy.h"

#include "account/reply_prefix.h"
#include "jetstream/stream/loops.h"
#include "jetstream/stream/republished.h"
#include "store/room.h"
#include "store/tail.h"
#include <midge/headers.h>
#include <stdlib.h>

static uint64_t size_of(const struct incoming *d)
{
    return message_size(d->s->config.storage, d->subject, d->hdr, d->data);
}

/* Admits a message to a replicated stream and proposes it. The message is in flight until it is applied or
 * dropped. Returns false if the caller must try again later. */
static bool propose(struct incoming *d)
{
    struct stream *s = d->s;
    slice reply = d->entry->message.reply;
    if (!s->leads) /* The next leader may have received it too, and an error would overtake its reply. */
        return true;
    enum verdict v = batch_check_first(d);
    if (v == VERDICT_PASS)
        v = stream_admit(d);
    if (d->entry->trace != NULL && v != VERDICT_LATER) {
        d->checked = v == VERDICT_PASS;
        d->no_interest = policy_skips(d);
        trace_outcome(d);
    }
    if (v == VERDICT_REFUSED)
        republished_note_refusal(d);
    if (v == VERDICT_REFUSED && !owed_postpone_refusal(d, reply))
        reply_error(s, reply, d->why, 0);
    if (v == VERDICT_DUPLICATE)
        reply_puback(d, d->duplicate_of, true);
    if (v != VERDICT_PASS || d->entry->trace_only)
        return v != VERDICT_LATER;
    struct stream_entry e = *d->entry;
    e.admitted = true;
    e.trace = NULL;
    e.message.hdr = d->hdr; /* The subject is proposed unchanged, because each replica transforms it. */
    e.message.data = d->data;
    if (propose_message(d, &e))
        owed_note_proposal(s, reply);
    else
        stream_reply_unavailable(s, &e.message, true);
    return true;
}

bool propose_message(const struct incoming *d, const struct stream_entry *e)
{
    struct stream *s = d->s;
    const struct inflight_message m = {.subject = d->subject,
                                       .id = header_value(&d->headers, HEADER_MSG_ID),
                                       .bytes = size_of(d),
                                       .schedule = header_value(&d->headers, HEADER_SCHEDULE).len > 0,
                                       .rolls_up_all = rollup_requested(d) == ROLLUP_ALL,
                                       .keep = s->config.allow_msg_counter,
                                       .hdr = d->hdr,
                                       .data = d->data};
    struct stream_entry timed = *e;
    mqtt_hooks.stream.prepare_copy(d);
    timed.ts = e->ts == STORE_TIME_NONE ? d->ts : e->ts;
    timed.decision = (struct stream_decision){.made = s->options.log.decides,
                                              .no_interest = policy_skips(d),
                                              .subject = d->subject,
                                              .origin = e->decision.origin};
    if (!inflight_add(&s->inflight, &m))
        return false;
    if (s->options.log.propose(s->options.log.ctx, &timed)) {
        out_set(&s->proposed_id, m.id);
        return true;
    }
    inflight_remove(&s->inflight, m.subject, m.id, m.bytes, m.rolls_up_all);
    return false;
}

static enum stream_applied admit_and_propose_ingested(struct incoming *d)
{
    static const enum stream_applied came[] = {[VERDICT_PASS] = STREAM_APPLIED,
                                               [VERDICT_REFUSED] = STREAM_REFUSED,
                                               [VERDICT_DUPLICATE] = STREAM_DUPLICATE,
                                               [VERDICT_LATER] = STREAM_LATER};
    enum verdict v = d->entry->mirrored ? VERDICT_PASS : batch_check_first(d);
    if (v == VERDICT_PASS && !d->entry->mirrored)
        v = stream_admit(d);
    /* The original with this ID precedes all later messages in the log, so it commits if any of them does. */
    if (v == VERDICT_REFUSED && d->why->error == JS_ERR_STREAM_DUPLICATE_MESSAGE_CONFLICT)
        v = VERDICT_DUPLICATE;
    if (v != VERDICT_PASS)
        return came[v];
    struct stream_entry e = *d->entry;
    e.admitted = true;
    e.message.hdr = d->hdr;
    e.message.data = d->data;
    return propose_message(d, &e) ? STREAM_APPLIED : STREAM_LATER;
}

bool stream_keeps_up(struct stream *s, uint64_t bytes)
{
    bool had_failed = s->rewound;
    return !stream_defers_changes(s) && !s->sync.holds_writers && store_keeps_up(s->store, bytes) &&
           s->rewound == had_failed;
}

static bool can_write_now(struct stream *s, const struct stream_message *m)
{
    return stream_keeps_up(s, message_size(s->config.storage, m->subject, m->hdr, m->data));
}

enum stream_applied stream_ingest(struct stream *s, const struct stream_entry *e, int64_t now)
{
    struct js_failure why = {0};
    struct incoming d = {
        .s = s, .entry = e, .now = now, .ts = stream_wall(s, now), .why = e->why != NULL ? e->why : &why};
    if (!s->leads)
        return STREAM_LATER;
    /* The failed write may have lost earlier messages from the same origin. */
    if (s->rewound && !is_replicated(s) && (e->sourced || e->kind == STREAM_SKIP)) {
        (void)refuse_text(&d, JS_ERR_STREAM_STORE_FAILED, store_rc_text(STORE_WRITE_FAILED));
        (void)stream_roll_back(s, now);
        return STREAM_REFUSED;
    }
    if (e->kind != STREAM_STORE && rule_sealed(&d) != VERDICT_PASS)
        return STREAM_REFUSED;
    if (e->kind == STREAM_STORE && e->mirrored && admit_mirrored(&d) != VERDICT_PASS)
        return STREAM_REFUSED;
    if (s->options.log.propose == NULL)
        return stream_apply(s, e, now, NULL);
    if (e->kind == STREAM_STORE)
        return incoming_begin(&d) ? admit_and_propose_ingested(&d) : STREAM_LATER;
    return s->options.log.propose(s->options.log.ctx, e) ? STREAM_APPLIED : STREAM_LATER;
}

uint64_t stream_last_proposed(const struct stream *s)
{
    struct store_state st;
    store_state(s->store, &st);
    return st.last + s->inflight.msgs;
}

uint64_t stream_proposal_mark(const struct stream *s)
{
    return s->landed + s->inflight.msgs;
}

bool stream_has_committed(const struct stream *s, uint64_t mark)
{
    return !s->dropped_sourced_entry && (s->landed >= mark || s->inflight.msgs == 0);
}

static void leave_inflight(struct incoming *d)
{
    if (d->s->inflight.msgs > 0)
        inflight_remove(&d->s->inflight, d->subject, header_value(&d->headers, HEADER_MSG_ID), size_of(d),
                        rollup_requested(d) == ROLLUP_ALL);
}

void inflight_resolved(struct incoming *d)
{
    d->s->landed += d->s->inflight.msgs > 0;
    leave_inflight(d);
}

void stream_proposal_dropped(struct stream *s, const struct stream_entry *e)
{
    struct incoming d = {.s = s, .entry = e};
    registry_interrupted(&s->consumer_registry);
    registry_forget_leaving(&s->consumer_registry, 0);
    s->dropped_sourced_entry |= e->sourced;
    if (e->kind != STREAM_STORE || !incoming_begin(&d))
        return;
    leave_inflight(&d);
    /* The ID of the previous proposal is not kept, so no expected ID matches until that proposal is
     * applied. */
    s->proposed_id.len = 0;
    fast_lost(&d);
    char text[FAST_REPLY_MAX];
    struct fast_position place;
    if (!e->sourced && !fast_position_read(&e->message, text, &place)) /* A fast batch reports a gap. */
        stream_reply_unavailable(s, &e->message, true);
}

static void change_role(struct stream *s, bool leads, int64_t now)
{
    owed_settle(s, true);
    s->leads = leads;
    registry_interrupted(&s->consumer_registry);
    tiering_step_down(s);
    inflight_free(&s->inflight);
    registry_forget_leaving(&s->consumer_registry, 0);
    retention_end_leases(&s->consumer_registry);
    s->dropped_sourced_entry = false;
    fast_batches_lead(s, now);
    s->expire_at = stream_wall(s, now);
    if (leads)
        stream_check_interest(s);
    if (s->schedules != NULL)
        schedule_table_reset(s->schedules);
    schedules_plan(s, now);
}

void stream_set_leader(struct stream *s, bool leads, int64_t now)
{
    if (!leads)
        atomic_batches_drop(s);
    change_role(s, leads, now);
}

/* The log cannot change during a purge or a bulk removal, because only a part of it would be in the log. */
bool stream_set_log(struct stream *s, struct stream_log log, int64_t now)
{
    if (s->purges != NULL || s->removal != NULL || s->postponed_removals > 0)
        return false;
    if (log.propose == NULL &&
        (stream_set_policy(s, NULL) != STORE_OK || stream_resume_policy(s) != STORE_OK))
        return false;
    /* After a crash, an outdated assignment can reopen a stream as a replica although it had already run
     * unreplicated. */
    if (log.propose == NULL && s->store != NULL && recover_rollups(s) != STORE_OK)
        return false;
    s->options.log = log;
    stream_tier_hold_reads(s, false);
    s->policy.uninformed &= log.propose != NULL;
    change_role(s, log.propose == NULL, now);
    return true;
}

static bool begin_or_refuse(struct incoming *d)
{
    if (incoming_begin(d))
        return true;
    refuse_no_memory(d);
    reply_error(d->s, d->entry->message.reply, d->why, 0);
    return false;
}

/* Refuses a dead letter that an interest stream would drop for lack of a consumer. A PubAck would make the
 * origin settle the message, which would then be lost. After a refusal the origin keeps it and retries.
 * Returns true if a reply was sent. */
static bool refuse_unread_dead_letter(const struct incoming *unbegun)
{
    const struct stream_message *m = &unbegun->entry->message;
    if (unbegun->s->config.retention != RETENTION_INTEREST || m->reply.len == 0 ||
        unbegun->entry->trace != NULL || dead_copy_hops(m->hdr) == 0)
        return false;
    struct incoming d = *unbegun;
    if (!begin_or_refuse(&d))
        return true;
    if (registry_has_interest(&d.s->consumer_registry, d.subject))
        return false;
    js_fail_text(d.why, JS_ERR_STREAM_GENERAL, "%s",
                 "the interest stream has no consumer for this dead letter");
    reply_error(d.s, m->reply, d.why, 0);
    return true;
}

/* Refuses a dead letter that arrives through an import but claims to come from this account. A redrive would
 * store it under a subject that the account has not exported. The importer's own dead letters name the
 * importer's account. Returns true if it has refused the message. */
static bool refuse_imported_dead_letter(const struct incoming *unbegun)
{
    struct stream *s = unbegun->s;
    const struct stream_message *m = &unbegun->entry->message;
    if (!header_found(&unbegun->headers, HEADER_REQUEST_INFO) ||
        !dead_copy_is_from(m->hdr, s->view.account, s->view.domain))
        return false;
    js_fail_text(unbegun->why, JS_ERR_STREAM_GENERAL, "%s",
                 "a dead letter of this account cannot come through an import");
    reply_error(s, m->reply, unbegun->why, 0);
    return true;
}

static bool route_publish(struct stream *s, const struct stream_publish *p, int64_t now)
{
    if (!s->leads) /* See propose. A staged message would also spoil its batch when this replica leads again.
                    */
        return true;
    if (s->policy.change.running) /* An append would have to finish enforcing the new limits in one call. */
        return false;
    const struct stream_message *m = &p->message;
    if (!can_write_now(s, m))
        return false;
    const slice reply = mqtt_is_response_topic(m->hdr, m->reply) ? SLICE_EMPTY : m->reply;
    const struct stream_entry e = {.kind = STREAM_STORE,
                                   .ts = stream_wall(s, now),
                                   .message = {m->subject, reply, m->hdr, m->data},
                                   .trace = p->trace,
                                   .trace_only = p->trace_only};
    struct js_failure why;
    struct incoming d = {.s = s, .entry = &e, .now = now, .ts = e.ts, .why = &why};
    char text[FAST_REPLY_MAX];
    struct fast_position place;
    why.error = JS_OK;
    why.text[0] = 0;
    headers_read(&d.headers, e.message.hdr);
    const bool fast = e.message.reply.len > 0 && fast_position_read(&e.message, text, &place);
    const bool batch = header_value(&d.headers, HEADER_BATCH_ID).len > 0;
    if (p->trace_only && (fast || (batch && s->config.allow_atomic))) {
        /* The error appears only in the trace. The batch treats the message as lost. */
        js_fail_text(&why, JS_ERR_STREAM_STORE_FAILED, "batch publish does not support trace-only messages");
        trace_outcome(&d);
        return true;
    }
    if (e.message.hdr.len > 0 &&
        (refuse_imported_dead_letter(&d) || (!fast && !batch && refuse_unread_dead_letter(&d))))
        return true;
    if (s->rewound) /* The disk may work again. */
        store_load_again(store_local(s->store));
    if (!fast && !batch && s->options.log.propose == NULL)
        return stream_apply(s, &e, now, NULL) != STREAM_LATER;
    stream_roll_back(s, now);
    if (!begin_or_refuse(&d))
        return true;
    return fast ? fast_publish(&d, &place) : batch ? atomic_publish(&d) : propose(&d);
}

static bool strip_headers_and_publish(struct stream *s, const struct stream_publish *p, int64_t now)
{
    if (p->message.hdr.len == 0)
        return route_publish(s, p, now);
    struct stream_publish copy = *p;
    SCOPED_OUT hdr = js_out();
    if (republished_strip(&s->config, &p->message, &hdr)) {
        if (codec_out_ok(&hdr))
            copy.message.hdr = codec_out_slice(&hdr);
        else
            stream_log(s, 3, "Out of memory: a republished message may be refused");
    }
    return route_publish(s, &copy, now);
}

bool stream_publish(struct stream *s, const struct stream_publish *p, int64_t now)
{
    struct codec_out hdr = js_out();
    if (!loop_check_publish_for_cycle(s, &p->message, &hdr, now))
        return true;
    if (hdr.len == 0 && hdr.ptr == NULL)
        return strip_headers_and_publish(s, p, now);
    struct stream_publish copy = *p;
    if (hdr.len > 0 && codec_out_ok(&hdr)) /* On allocation failure the headers stay unchanged. */
        copy.message.hdr = codec_out_slice(&hdr);
    bool taken = strip_headers_and_publish(s, &copy, now);
    free(hdr.ptr);
    return taken;
}

bool stream_redrive(struct stream *s, const struct stream_message *m, int64_t now)
{
    const struct stream_entry e = {.kind = STREAM_STORE,
                                   .sourced = true,
                                   .copy = COPY_REDRIVE,
                                   .as_stored = true,
                                   .ts = stream_wall(s, now),
                                   .message = *m};
    struct js_failure why = {0};
    struct incoming d = {.s = s, .entry = &e, .now = now, .ts = e.ts, .why = &why};
    if (s->policy.change.running || !can_write_now(s, m))
        return false;
    if (s->rewound)
        store_load_again(store_local(s->store));
    stream_roll_back(s, now);
    if (!begin_or_refuse(&d))
        return true;
    if (is_replicated(s))
        return propose(&d);
    if (stream_admit(&d) != VERDICT_REFUSED) /* The store itself would make room with discard old. */
        return stream_apply(s, &e, now, NULL) != STREAM_LATER;
    reply_error(s, m->reply, &why, 0);
    return true;
}
