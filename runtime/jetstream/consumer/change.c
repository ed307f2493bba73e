/* Changes a consumer: update, pause and reset (semantics 13.12 to 13.14). */
#include "jetstream/consumer/consumer_private.h"

#include "jetstream/config/metadata.h"
#include "jetstream/config/probe.h"

#include <stdlib.h>

/* ---- pause ---- */

bool consumer_paused(const struct consumer *c, int64_t now)
{
    return c->config.has_pause_until && wall_of(c, now) < paused_until(c);
}

static void start_pause(struct consumer *c, int64_t now)
{
    if (c->timers[TIMER_PAUSE] != CONSUMER_IDLE) /* The inactivity period begins again when a pause ends. */
        c->last_use = now;
    set_timer(c, TIMER_PAUSE,
              consumer_paused(c, now) ? monotonic_of(c->stream, paused_until(c)) : CONSUMER_IDLE);
    advise_pause(c, now);
    make_ready(c);
}

void consumer_pause(struct consumer *c, int64_t until, int64_t now)
{
    if (until == paused_until(c))
        return;
    c->config.has_pause_until = until != STORE_TIME_NONE;
    c->config.pause_until = js_time_at(until);
    start_pause(c, now);
}

/* ---- update ---- */

static bool same_ack_timeouts(const struct consumer_config *a, const struct consumer_config *b)
{
    size_t bytes = a->backoff.count * sizeof a->backoff.items[0];
    return a->ack_wait == b->ack_wait && a->backoff.count == b->backoff.count &&
           (bytes == 0 || memcmp(a->backoff.items, b->backoff.items, bytes) == 0);
}

/* Redelivers the pending messages, because the subscribers of the new deliver subject have seen none of
 * them. */
static void move_to_new_subject(struct consumer *c, int64_t now)
{
    bool failed;
    struct seqmap_entry *pending = seqmap_sorted(&state_of(c)->pending, &failed);
    for (size_t i = 0, n = pending == NULL ? 0 : state_of(c)->pending.count; i < n; i++) {
        if (!consumer_is_mark(pending[i].b))
            retry_early(c, pending[i].key, now);
    }
    free(pending);
    if (failed)
        consumer_log(c, 2, "out of memory: pending messages are redelivered only after their ack wait");
    consumer_bound(c, false, now);
}

void note_refiltered(struct consumer *c, int64_t now)
{
    if (state_of(c)->pending.count + state_of(c)->redelivered.count > 0)
        (void)remark(c, (struct remark){REMARK_REFILTERED, REMARK_ONLY, .a = stored_cursor(c) - 1}, now);
}

void record_filters(struct consumer *c, int64_t now)
{
    uint64_t digest = consumer_config_filter_digest(&c->config), recorded = state_of(c)->filters;
    if (c->stream->config->retention != RETENTION_WORKQUEUE || digest == recorded)
        return;
    /* A state without a filter digest is assumed to have had the current filters, so the entry skips no
     * message. */
    const struct consumer_entry e = {
        .kind = CONSUMER_ENTRY_SKIPPED, .consumer = digest, .stream = recorded == 0 ? 1 : c->next};
    (void)decide(c, &e, now); /* A SKIPPED entry cannot fail. */
}

/* Keeps the key index if the update leaves the keys alone, because building it reads every pending message.
 */
static void update_settings(struct consumer *c, const struct consumer_config *old)
{
    const struct consumer_settings was = c->settings, next = consumer_settings_of(&c->config);
    bool same_keys = was.order_by == next.order_by && was.tokens == next.tokens &&
                     slice_eq(was.header, next.header) && was.per_key == next.per_key &&
                     was.stop_key == next.stop_key && consumer_config_same_filters(&c->config, old);
    if (same_keys) {
        c->settings = next;
        c->is_granted = js_metadata_get(&c->config.metadata, JS_GRANTED_KEY).len > 0;
        c->called_through = 0;
        dead_letters_restart(c);
    } else {
        apply_settings(c);
    }
    warn_of_update(c, old);
}

/* When the filters of a sourcing consumer on a work queue change, resets the consumer to its configured
 * start, so that it also delivers the messages that its old filters skipped. */
static void rewind_source(struct consumer *c, int64_t now)
{
    uint64_t first = c->config.opt_start_seq > 0 ? c->config.opt_start_seq : 1;
    struct js_failure why = {0};
    if (!c->config.sourcing || c->stream->config->retention != RETENTION_WORKQUEUE)
        return;
    bool found =
        !c->config.has_opt_start_time ||
        store_seq_from_time(c->stream->store, js_time_ns(c->config.opt_start_time), &first) == STORE_OK;
    if (!found || !consumer_reset(c, first, now, &first, &why))
        consumer_log(c, 2, "could not go back for its new filters: older jobs stay in the work queue");
}

void consumer_prepare_update(struct consumer *c, const struct consumer_config *next, int64_t now)
{
    if (!consumer_config_same_filters(&c->config, next))
        note_refiltered(c, now);
}

/* Moves c->next back to the cursor in the durable state, from which new filters apply. How far this leader
 * has searched beyond that cursor depends on timing. */
static void return_to_stored_cursor(struct consumer *c, int64_t now)
{
    c->next = stored_cursor(c);
    /* Retention uses the delivered sequence, so it must be raised to the cursor. */
    if (c->next > state_of(c)->delivered.stream + 1)
        (void)decide(c, &(struct consumer_entry){.kind = CONSUMER_ENTRY_SKIPPED, .stream = c->next}, now);
}

void consumer_update(struct consumer *c, struct consumer_config *config, int64_t now)
{
    struct consumer_config old = c->config;
    int64_t pause = paused_until(c);
    consumer_prepare_update(c, config, now);
    enable_problem_scans(c);
    c->config = *config;
    *config = old;
    const struct consumer_policy policy = consumer_policy_of(&c->config, c->stream->config);
    consumer_store_set_policy(c->store, &policy);
    if (!consumer_config_same_filters(&c->config, &old))
        return_to_stored_cursor(c, now);
    record_filters(c, now);
    update_settings(c, &old);
    if (c->config.max_deliver != old.max_deliver || c->revives != may_revive(c))
        apply_max_deliver(c, now);
    if (!slice_eq(c->config.deliver_subject, old.deliver_subject))
        move_to_new_subject(c, now);
    if (!same_ack_timeouts(&c->config, &old))
        rebuild_ack_timeouts(c, now + 100 * MS);
    if (c->config.rate_limit_bps != old.rate_limit_bps)
        reset_pace(c, now);
    if (c->config.inactive_threshold != old.inactive_threshold)
        start_inactivity_timer(c, now);
    if (paused_until(c) != pause)
        start_pause(c, now);
    if (is_pinned(c) && c->config.priority_policy != PRIORITY_PINNED_CLIENT)
        release_pin(c, NULL, now);
    if (!consumer_config_same_filters(&c->config, &old)) {
        filters_index(c);
        /* If the load fails, find_next reports the failure. */
        (void)lasts_load(c, state_of(c)->lasts_through);
        count_restart(c);
        rewind_source(c, now);
    }
    make_ready(c);
}

/* ---- reset ---- */

bool consumer_reset_waits(struct consumer *c, uint64_t seq)
{
    uint64_t first;
    bool waits =
        seq > 0 && c->config.deliver_policy == DELIVER_BY_START_TIME &&
        store_seq_from_time(c->stream->store, js_time_ns(c->config.opt_start_time), &first) == STORE_AGAIN;
    c->fetching |= waits;
    return waits;
}

static bool may_start_at(const struct consumer *c, uint64_t seq, struct js_failure *f)
{
    uint64_t first;
    enum store_rc rc;
    switch (c->config.deliver_policy) {
    case DELIVER_ALL:
        return true;
    case DELIVER_BY_START_SEQUENCE:
        return seq >= c->config.opt_start_seq ||
               js_fail_text(f, JS_ERR_CONSUMER_INVALID_RESET, "below start seq");
    case DELIVER_BY_START_TIME:
        rc = store_seq_from_time(c->stream->store, js_time_ns(c->config.opt_start_time), &first);
        if (rc != STORE_OK)
            return js_fail_text(f, JS_ERR_CONSUMER_INVALID_RESET, "%s",
                                store_rc_text(rc == STORE_AGAIN ? STORE_UNAVAILABLE : rc));
        return seq >= first || js_fail_text(f, JS_ERR_CONSUMER_INVALID_RESET, "below start time");
    case DELIVER_LAST:
    case DELIVER_NEW:
    case DELIVER_LAST_PER_SUBJECT:
        break;
    }
    return js_fail_text(f, JS_ERR_CONSUMER_INVALID_RESET, "not allowed");
}

/* Lets retention remove the messages that a reset has skipped. A crash must not undo the reset but keep the
 * removals. So while the reset is not saved, this function only sets `b` in the REMARK_RESET. That flag keeps
 * the messages (consumer_needs) until finish_reset starts their removal after the flush. */
static void release_skipped(struct consumer *c, bool skips, bool written, int64_t now)
{
    /* A value of 0 would delete the remark, and 1 has no effect. */
    uint64_t beyond = remark_on(c, REMARK_RESET, REMARK_ONLY).a;
    const struct remark owed = {REMARK_RESET, REMARK_ONLY, .a = beyond > 0 ? beyond : 1, .b = 1};
    if (skips && !(written && consumer_store_is_saved(c->store)) && remark(c, owed, now))
        set_timer(c, TIMER_FLUSH, now);
    else if (written)
        c->sink->settled(c->ctx, 0);
}

bool start_again(struct consumer *c, uint64_t at, uint64_t lasts_through, int64_t now)
{
    const struct consumer_entry e = {.kind = CONSUMER_ENTRY_RESET, .stream = at, .count = lasts_through};
    bool written = decide(c, &e, now); /* The state in memory is reset even if its write fails. */
    /* Without this remark, stored_cursor takes position 1 for a lost state and skips to opt_start_seq. */
    if (c->config.sourcing && at == 1 && c->config.opt_start_seq > 1)
        written &= remark(c, (struct remark){.kind = REMARK_PASSED, .key = REMARK_ONLY, .a = at}, now);
    c->next = at;
    members_free(c);
    workers_forget_deliveries(c);
    c->missed.through = c->oldest.seq = 0;
    redriven_reset(c);
    (void)lasts_load(c, state_of(c)->lasts_through); /* If the load fails, find_next reports the failure. */
    buf_free(&c->undo);
    buf_free(&c->undo_positions);
    seq_queue_free(&c->again);
    seq_queue_free(&c->revived);
    seqmap_free(&c->unsent);
    due_heap_free(&c->due);
    apply_settings(c);
    c->last_delivery = c->last_ack = STORE_TIME_NONE;
    /* An outstanding flow control request covers deliveries that the reset has voided. */
    c->flow = (struct flow){.window = c->flow.window};
    count_restart(c);
    make_ready(c);
    return written;
}

/* For deliver policy last_per_subject, clears the marks on messages that were not their subject's last at the
 * start (REMARK_NOT_LAST), and returns the stream's last sequence. Returns 0 for other policies. */
static uint64_t clear_last_per_subject_skips(struct consumer *c, int64_t now)
{
    struct store_state st;
    const struct seqmap_entry *e;
    if (!needs_lasts(c))
        return 0;
    for (uint64_t seq = 0; (e = seqmap_after(remarked(c, REMARK_NOT_LAST), seq)) != NULL;) {
        seq = e->key;
        (void)remark(c, (struct remark){.kind = REMARK_NOT_LAST, .key = seq}, now);
    }
    store_state(c->stream->store, &st);
    return st.last;
}

static bool reset_consumer_to_sequence(struct consumer *c, uint64_t seq, int64_t now, uint64_t *at,
                                       struct js_failure *f)
{
    if (seq > STORE_SEQUENCE_MAX)
        return js_fail_text(f, JS_ERR_CONSUMER_INVALID_RESET, "not allowed");
    follow_epochs(c, now);
    uint64_t unneeded = consumer_needs_none_through(c);
    /* The default start is the stored cursor and not c->next, because how far this leader has searched
     * depends on timing. */
    *at = seq > 0 ? seq : state_of(c)->pending.count == 0 ? stored_cursor(c) : consumer_floor(c) + 1;
    bool skips = *at > unneeded + 1 || remark_on(c, REMARK_REFILTERED, REMARK_ONLY).a > unneeded ||
                 remark_on(c, REMARK_RESET, REMARK_ONLY).b != 0;
    undo_note_start(c, *at, seq == 0);
    bool written = remark(c, (struct remark){.kind = REMARK_LOST, .key = REMARK_ONLY}, now);
    written &= start_again(c, *at, clear_last_per_subject_skips(c, now), now);
    if (seq > c->stream->visible + 1)
        written &= remark(c, (struct remark){.kind = REMARK_RESET, .key = REMARK_ONLY, .a = seq}, now);
    /* A mirror or source that attaches resets its consumer, which may supersede a direct one. */
    if (c->stream->config->retention == RETENTION_INTEREST && (skips || c->config.sourcing))
        release_skipped(c, skips, written, now); /* A work queue keeps its jobs. */
    return written || js_fail_text(f, JS_ERR_CONSUMER_INVALID_RESET, "could not be written");
}

bool consumer_reset(struct consumer *c, uint64_t seq, int64_t now, uint64_t *at, struct js_failure *f)
{
    return (seq == 0 || may_start_at(c, seq, f)) && reset_consumer_to_sequence(c, seq, now, at, f);
}

/* Sets *seq to the start sequence that the consumer's metadata requests in RESTART_KEY, or to 0 if none. */
static enum store_rc read_start_seq_from_metadata(const struct consumer *c, uint64_t *seq)
{
    char text[24] = "";
    slice value = js_metadata_get(&c->config.metadata, RESTART_KEY);
    if (value.len < sizeof text)
        memcpy(text, slice_ptr(value), value.len);
    *seq = strtoull(text, NULL, 10);
    return text[0] == 't' ? store_seq_from_time(c->stream->store, strtoll(text + 1, NULL, 10), seq)
                          : STORE_OK;
}

/* Returns whether a reconnecting mirror or source may reset its consumer to `seq`. A mirror always may. A
 * source may only rewind it to before the configured start. Unless this stream is a work queue, the consumer
 * must not have delivered anything yet, or messages would be sent twice. */
static bool may_move_source_consumer_to(const struct consumer *c, uint64_t seq)
{
    const struct consumer_config *k = &c->config;
    if (js_metadata_get(&k->metadata, "_nats.mirror.stream").len > 0)
        return true;
    if (seq >= stored_cursor(c) || (seq >= k->opt_start_seq && !k->has_opt_start_time))
        return false;
    return c->stream->config->retention == RETENTION_WORKQUEUE || stored_cursor(c) <= k->opt_start_seq;
}

bool consumer_reset_for_source_reconnect(struct consumer *c, int64_t now, struct js_failure *f)
{
    uint64_t seq;
    enum store_rc rc = read_start_seq_from_metadata(c, &seq);
    if (rc != STORE_OK)
        return js_fail_text(f, JS_ERR_CONSUMER_INVALID_RESET, "%s",
                            store_rc_text(rc == STORE_AGAIN ? STORE_UNAVAILABLE : rc));
    c->was_attached = true;
    c->attached_epoch = stream_raft_history_fingerprint(c);
    return reset_consumer_to_sequence(c, seq > 0 && may_move_source_consumer_to(c, seq) ? seq : 0, now, &seq,
                                      f);
}
