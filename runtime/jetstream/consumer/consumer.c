/* The lifecycle, the timer and the turn of a consumer. */
#include "jetstream/consumer/consumer_private.h"

#include "base/must.h"
#include "jetstream/config/document.h"
#include "jetstream/config/metadata.h"

#include <stdarg.h>
#include <stdio.h>

#define INACTIVE_REPEAT (30 * NS_PER_SECOND)
#define FLOOR_CHECK     (60 * NS_PER_SECOND)

/* The value of wake_requested during consumer_run. It suppresses calls of sink->wake, because consumer_run
 * requests the next turn when it ends. */
#define RUNNING INT64_MIN

void consumer_log(const struct consumer *c, int level, const char *fmt, ...)
{
    char line[1024];
    int at =
        snprintf(line, sizeof line, "JetStream consumer '%.*s > %.*s > %.*s' ", (int)c->stream->account.len,
                 (const char *)slice_ptr(c->stream->account), (int)c->stream->config->name.len,
                 (const char *)slice_ptr(c->stream->config->name), (int)c->name_len, (const char *)c->name);
    va_list args;
    if (c->sink->log == NULL || at < 0 || (size_t)at >= sizeof line)
        return;
    va_start(args, fmt);
    (void)vsnprintf(line + at, sizeof line - (size_t)at, fmt, args);
    va_end(args);
    c->sink->log(c->ctx, level, line);
}

/* ---- the timer ---- */

/* A postponed deadline is not reported to the owner. consumer_run is then called early, finds nothing to do,
 * and requests the new time. */
void set_timer(struct consumer *c, enum timer which, int64_t at)
{
    c->timers[which] = at;
    if (at < c->wake_requested) {
        c->wake_requested = at;
        c->sink->wake(c->ctx, at);
    }
}

static bool is_due(struct consumer *c, enum timer which, int64_t now)
{
    if (c->timers[which] > now)
        return false;
    c->timers[which] = CONSUMER_IDLE;
    return true;
}

static void request_wake(struct consumer *c)
{
    int64_t next = CONSUMER_IDLE;
    for (int i = 0; i < TIMERS; i++)
        next = c->timers[i] < next ? c->timers[i] : next;
    c->wake_requested = next;
    c->sink->wake(c->ctx, next);
}

/* ---- durable state ---- */

struct consumer_policy consumer_policy_of(const struct consumer_config *c, const struct stream_config *stream)
{
    return (struct consumer_policy){.ack = c->ack_policy,
                                    .max_deliver = c->max_deliver > 0 ? (uint64_t)c->max_deliver : 0,
                                    .work_queue = stream->retention == RETENTION_WORKQUEUE};
}

enum store_rc consumer_apply(struct consumer_store *s, const struct consumer_entry *e, int64_t wall)
{
    const struct consumer_delivery d = {e->consumer, e->stream, e->count, e->ts};
    bool moves = e->kind == CONSUMER_ENTRY_SKIPPED || e->kind == CONSUMER_ENTRY_RESET;
    if (moves && e->count > 0)
        consumer_store_set_lasts_through(s, e->count);
    if (moves && e->consumer != 0)
        consumer_store_set_filters(s, e->consumer);
    switch (e->kind) {
    case CONSUMER_ENTRY_DELIVERED:
        consumer_store_note_activity(s, false, wall);
        return consumer_store_delivered(s, &d);
    case CONSUMER_ENTRY_ACKED:
        consumer_store_note_activity(s, true, wall);
        return consumer_store_acked(s, e->consumer, e->stream);
    case CONSUMER_ENTRY_SKIPPED:
        consumer_store_raise(s, e->stream - 1);
        return STORE_OK;
    case CONSUMER_ENTRY_RESET:
        return consumer_store_reset(s, e->stream - 1, wall);
    }
    return STORE_INVALID;
}

void catch_up(struct consumer *c, int64_t now)
{
    if (c->undo_positions.len > 0)
        undo_trim(c);
    follow_epochs(c, now);
    if (c->stream->report_removals != NULL)
        c->stream->report_removals(c->stream->owner, now);
    check_refiltered(c, now);
    if (c->revives != may_revive(c))
        apply_max_deliver(c, now);
}

void flush_soon(struct consumer *c, int64_t now)
{
    if (c->timers[TIMER_FLUSH] > now + CONSUMER_FLUSH_NS)
        set_timer(c, TIMER_FLUSH, now + CONSUMER_FLUSH_NS);
}

void consumer_adopt_times(struct consumer_store *s, int64_t wall)
{
    int64_t written_at = consumer_store_state(s)->written_at;
    if (wall > 0 && written_at - wall > NS_PER_SECOND)
        consumer_store_shift_times(s, wall - written_at);
}

bool decide(struct consumer *c, const struct consumer_entry *e, int64_t now)
{
    enable_problem_scans(c);
    enum store_rc rc = consumer_apply(c->store, e, wall_of(c, now));
    flush_soon(c, now);
    /* The message's dead letter is about to be sent, so the state is flushed at once. */
    if (consumer_is_dying(e->ts))
        set_timer(c, TIMER_FLUSH, now);
    if (rc != STORE_OK && rc != STORE_NOT_FOUND)
        consumer_log(c, 3, "could not keep its state: %s", store_rc_text(rc));
    if (rc == STORE_OK && c->sink->decided != NULL)
        c->sink->decided(c->ctx, e);
    if ((c->order != NULL || c->dead != NULL) && seqmap_get(&state_of(c)->pending, e->stream) == NULL) {
        if (c->order != NULL)
            order_forget(c, e->stream);
        if (c->dead != NULL)
            dead_letters_forget(c, e->stream);
    }
    return rc == STORE_OK;
}

bool remark(struct consumer *c, struct remark r, int64_t now)
{
    const struct remark old = remark_on(c, r.kind, r.key);
    if (old.a == r.a && old.b == r.b && slice_eq(old.text, r.text))
        return true;
    enable_problem_scans(c);
    enum store_rc rc = consumer_store_remark(c->store, &r);
    flush_soon(c, now);
    if (rc != STORE_OK)
        consumer_log(c, 3, "could not keep its state: %s", store_rc_text(rc));
    else if (c->sink->remarked != NULL)
        c->sink->remarked(c->ctx, &r);
    return rc == STORE_OK;
}

uint64_t stored_cursor(const struct consumer *c)
{
    uint64_t next = state_of(c)->delivered.stream + 1, passed = remark_on(c, REMARK_PASSED, REMARK_ONLY).a;
    /* A reconnecting mirror or source can move its consumer to before the configured start. */
    bool went_back = c->config.sourcing && (next > 1 || passed > 0);
    if (next < c->config.opt_start_seq && !went_back) /* A power cut has lost the consumer's state. */
        next = c->config.opt_start_seq;
    return passed > next ? passed : next;
}

void apply_settings(struct consumer *c)
{
    c->settings = consumer_settings_of(&c->config);
    c->is_granted = js_metadata_get(&c->config.metadata, JS_GRANTED_KEY).len > 0;
    c->expired_through = c->called_through = 0;
    order_free(c);
    dead_letters_restart(c);
}

/* Once the state is saved, lets retention remove the messages that a reset has skipped (see
 * release_skipped). */
static void finish_reset(struct consumer *c, int64_t now)
{
    const struct remark r = remark_on(c, REMARK_RESET, REMARK_ONLY);
    if (r.b == 0)
        return;
    if (!consumer_store_is_saved(c->store)) {
        set_timer(c, TIMER_FLUSH, now + MS);
        return;
    }
    /* If clearing the flag fails, the removal is only repeated. */
    (void)remark(c, (struct remark){REMARK_RESET, REMARK_ONLY, .a = r.a}, now);
    c->sink->settled(c->ctx, 0);
}

static void flush(struct consumer *c, int64_t now)
{
    int64_t due = STORE_TIME_NONE;
    undo_trim(c);
    enum store_rc rc = consumer_store_flush(c->store, wall_of(c, now), &due);
    if (rc != STORE_OK)
        consumer_log(c, 3, "could not write its state: %s", store_rc_text(rc));
    set_timer(c, TIMER_FLUSH, due == STORE_TIME_NONE ? CONSUMER_IDLE : monotonic_of(c->stream, due));
    if (rc == STORE_OK)
        finish_reset(c, now);
}

/* ---- inactivity (semantics 13.15) ---- */

static int64_t jitter(const struct consumer *c, int64_t from, int64_t range)
{
    uint32_t r;
    c->sink->random(c->ctx, &r, sizeof r);
    return from + (int64_t)(r % (uint64_t)range);
}

/* Starts the inactivity timeout, with jitter so that consumers do not all expire at once. A push consumer
 * gets no jitter, unless it is ephemeral and has the default threshold. */
void start_inactivity_timer(struct consumer *c, int64_t now)
{
    struct consumer_config *config = &c->config;
    const bool ephemeral = config->durable_name.len == 0;
    if (config->inactive_threshold <= 0 && ephemeral)
        config->inactive_threshold = EPHEMERAL_THRESHOLD;
    const bool exact = is_push(c) && !(ephemeral && config->inactive_threshold == EPHEMERAL_THRESHOLD);
    c->inactive_after = config->inactive_threshold <= 0 ? 0 : span(config->inactive_threshold);
    if (c->inactive_after > 0 && !exact)
        c->inactive_after += jitter(c, 100 * MS, 900 * MS);
    c->last_use = now;
    bool counts = c->inactive_after > 0 && (!is_push(c) || !c->bound);
    set_timer(c, TIMER_INACTIVE, counts ? now + c->inactive_after : CONSUMER_IDLE);
}

/* The inactivity timer is not moved. check_inactive reads last_use when the timer fires. */
void used(struct consumer *c, int64_t now)
{
    c->last_use = now;
    c->unread = false;
}

/* Returns the time at which the last ack wait of the pending messages ends, but at most `now`. */
static int64_t last_ack_deadline(const struct consumer *c, int64_t now)
{
    const struct seqmap *pending = &state_of(c)->pending;
    int64_t last = 0;
    for (const struct seqmap_entry *e = seqmap_after(pending, 0); e != NULL && last < now;
         e = seqmap_after(pending, e->key)) {
        int64_t until = delivered_at(c, e) + ack_wait_of(c, e->key);
        last = until > last ? until : last;
    }
    return last < now ? last : now;
}

static void check_inactive(struct consumer *c, int64_t now)
{
    if (c->inactive_after == 0 || (is_push(c) && c->bound))
        return;
    /* Deleting the consumer would lose the dead letters that are not stored yet. */
    int64_t from = dead_letters_count(c) > 0 ? now : c->last_use;
    if (c->config.has_pause_until) {
        int64_t end = consumer_paused(c, now) ? now : monotonic_of(c->stream, paused_until(c));
        from = end > from ? end : from; /* Paused time does not count as inactivity. */
    }
    if (!is_push(c)) {
        (void)waiting_sweep(c, false, now);
        if (c->waiting.count > 0)
            from = now;
        int64_t waited = from + c->inactive_after <= now ? last_ack_deadline(c, now) : 0;
        from = waited > from ? waited : from;
    }
    bool inactive = from + c->inactive_after <= now;
    /* In a cluster the meta leader deletes the consumer. The request may be lost, so the report is
     * repeated. */
    set_timer(c, TIMER_INACTIVE, inactive ? now + INACTIVE_REPEAT : from + c->inactive_after);
    if (inactive)
        c->sink->inactive(c->ctx);
}

/* ---- turns ---- */

static enum sent deliver(struct consumer *c, int64_t now, unsigned budget)
{
    enum sent sent = send_batch(c, &budget, now);
    c->budget_spent = sent <= SENT_ELSE;
    if (c->budget_spent)
        make_ready(c);
    else if (is_ordered(c))
        order_look_ahead(c, now, budget + 1);
    return sent;
}

static void run_timers(struct consumer *c, int64_t now)
{
    if (is_due(c, TIMER_PAUSE, now)) {
        advise_pause(c, now);
        make_ready(c);
    }
    if (is_due(c, TIMER_PIN, now) && is_pinned(c))
        release_pin(c, "timeout", now);
    if (is_due(c, TIMER_ACK_WAIT, now))
        check_due(c, now);
    if (is_due(c, TIMER_MEMBERS, now))
        members_check(c, now);
    if (is_due(c, TIMER_FLOOR, now)) {
        check_floor(c, now);
        if (state_of(c)->pending.count > 0)
            set_timer(c, TIMER_FLOOR, jitter(c, now + FLOOR_CHECK, FLOOR_CHECK));
    }
}

/* After a step of the wall clock, converts the stored delivery times, because a restart or another leader
 * reads them by the new clock. A pause ends at a time of day, so its timer is set again. */
static void follow_wall_clock(struct consumer *c, int64_t now)
{
    if (c->stamp_offset == c->stream->wall_offset)
        return;
    consumer_store_shift_times(c->store, c->stream->wall_offset - c->stamp_offset);
    c->stamp_offset = c->stream->wall_offset;
    flush_soon(c, now);
    if (c->timers[TIMER_PAUSE] != CONSUMER_IDLE || consumer_paused(c, now))
        set_timer(c, TIMER_PAUSE, monotonic_of(c->stream, paused_until(c)));
}

void consumer_run(struct consumer *c, int64_t now, unsigned budget)
{
    c->wake_requested = RUNNING;
    c->budget_spent = false;
    follow_wall_clock(c, now);
    catch_up(c, now);
    run_timers(c, now);
    if (is_due(c, TIMER_REDRIVE, now))
        redrive_run(c, now);
    if (is_due(c, TIMER_UNREAD, now))
        check_readers(c, now);
    if ((is_due(c, TIMER_EXPIRY, now) || c->timers[TIMER_READY] <= now) && expire_after(c) > 0)
        expire_undelivered(c, now, budget);
    if (is_due(c, TIMER_DEAD_LETTERS, now))
        dead_letters_run(c, now, budget);
    if (is_due(c, TIMER_READY, now)) {
        enum sent sent = deliver(c, now, budget);
        if (c->waiting.no_wait > 0 && sent == SENT_FULL && num_pending(c) > 0)
            waiting_await_acks(c, now);
        else if (c->waiting.no_wait > 0 && (sent == SENT_NONE || sent == SENT_FULL))
            (void)waiting_sweep(c, sent == SENT_FULL || !more_to_come(c), now);
    }
    if (is_due(c, TIMER_REQUESTS, now))
        (void)waiting_sweep(c, false, now);
    if (is_due(c, TIMER_HEARTBEAT, now))
        push_heartbeat(c, now);
    if (is_due(c, TIMER_FLUSH, now))
        flush(c, now);
    watch_readers(c, now);
    bool inactive = is_due(c, TIMER_INACTIVE, now);
    if (!inactive) {
        request_wake(c);
        return;
    }
    check_inactive(c, now);
    request_wake(c);
}

bool consumer_has_long_work(const struct consumer *c)
{
    return c->budget_spent || consumer_counting(c);
}

/* ---- lifecycle ---- */

static void resume_from_state(struct consumer *c, int64_t now)
{
    consumer_adopt_times(c->store, wall_of(c, now));
    c->next = stored_cursor(c);
    missed_add_expired_while_leaderless(c, now);
    if (awaits_reset(c))
        consumer_log(c, 2, "delivers nothing: %s", LOST_STATE_TEXT);
    requeue_early(c);
    for (const struct seqmap_entry *e = seqmap_after(remarked(c, REMARK_UNSENT), 0); e != NULL;
         e = seqmap_after(remarked(c, REMARK_UNSENT), e->key)) {
        if (awaits_ack(c, e->key) != NULL)
            consumer_delivery_not_sent(c, e->key, awaits_ack(c, e->key)->b);
    }
    if (remark_on(c, REMARK_RESET, REMARK_ONLY).b != 0) /* finish_reset has not run yet. */
        set_timer(c, TIMER_FLUSH, now);
    if (remarked(c, REMARK_SPENT)->count > 0)
        set_timer(c, TIMER_REDRIVE, now);
    (void)lasts_load(c, state_of(c)->lasts_through); /* If the load fails, find_next reports the failure. */
    apply_max_deliver(c, now);
    record_filters(c, now);
    if (has_filter(c) && c->stream->config->num_replicas > 1) /* The old leader may have missed an update. */
        note_refiltered(c, now);
    if (state_of(c)->delivered_at != 0) /* The state has the time of the previous leader's last delivery. */
        c->last_delivery = state_of(c)->delivered_at;
    if (state_of(c)->acked_at != 0)
        c->last_ack = state_of(c)->acked_at;
    if (state_of(c)->redelivered.count > 0)
        set_timer(c, TIMER_FLOOR, now);
    if (state_of(c)->pending.count > 0) {
        int64_t wait = span(c->config.ack_wait), first = jitter(c, now + 500 * MS, NS_PER_SECOND);
        rebuild_ack_timeouts(c, wait < first - now ? now + wait : first);
        set_timer(c, TIMER_FLOOR, now);
    }
}

struct consumer *consumer_new(const struct consumer_options *o, int64_t now)
{
    struct consumer *c = must_calloc(1, sizeof *c + o->name.len);
    c->stream = o->stream;
    c->sink = o->sink;
    c->ctx = o->ctx;
    c->store = o->state;
    c->state = consumer_store_state(o->state);
    c->config = o->config;
    c->created = o->created;
    c->stamp_offset = o->stream->wall_offset;
    c->attached_epoch = stream_raft_history_fingerprint(c);
    c->name_len = o->name.len;
    memcpy(c->name, slice_ptr(o->name), o->name.len);
    c->wake_requested = RUNNING;
    for (int i = 0; i < TIMERS; i++)
        c->timers[i] = CONSUMER_IDLE;
    c->pinned_at = c->last_delivery = c->last_ack = STORE_TIME_NONE;
    filters_index(c);
    c->is_new = !consumer_store_has_state(c->store);
    enum store_rc rc = c->is_new ? choose_start(c, now) : STORE_OK;
    if (rc != STORE_OK) {
        if (o->why != NULL)
            *o->why = rc;
        c->config = (struct consumer_config){0}; /* The caller still owns the configuration. */
        consumer_free(c);
        return NULL;
    }
    c->seeking |= start_may_be_early(c);
    apply_settings(c);
    c->original = js_out();
    warn_of_settings(c, !c->is_new);
    c->unchecked_from = c->is_new ? UINT64_MAX : 1;
    c->no_redrive_since = wall_of(c, now);
    if (!c->is_new)
        resume_from_state(c, now);
    else if (c->stream->config->retention == RETENTION_WORKQUEUE)
        consumer_store_set_filters(c->store, consumer_config_filter_digest(&c->config));
    if (!consumer_store_is_saved(c->store))
        flush_soon(c, now);
    c->begun = state_of(c)->delivered;
    start_inactivity_timer(c, now);
    reset_pace(c, now);
    if (consumer_paused(c, now))
        set_timer(c, TIMER_PAUSE, monotonic_of(c->stream, paused_until(c)));
    if (c->config.flow_control)
        begin_flow_control(c);
    count_restart(c);
    make_ready(c);
    request_wake(c);
    return c;
}

void consumer_free(struct consumer *c)
{
    filters_free(c);
    lasts_free(c);
    waiting_free(c);
    order_free(c);
    dead_letters_free(c);
    redrive_free(c);
    redriven_free(c);
    members_free(c);
    workers_free(c);
    free(c->original.ptr);
    buf_free(&c->undo);
    buf_free(&c->undo_positions);
    seq_queue_free(&c->again);
    seq_queue_free(&c->revived);
    seqmap_free(&c->unsent);
    seqmap_free(&c->foreign);
    due_heap_free(&c->due);
    consumer_config_free(&c->config);
    free(c);
}

void consumer_end(struct consumer *c, enum consumer_end why)
{
    static const char *const status[] = {"409 Consumer Deleted", "409 Server Shutdown",
                                         "409 Leadership Change"};
    while (c->waiting.first != NULL) {
        if (why == CONSUMER_SHUTDOWN) {
            waiting_refuse(c, c->waiting.first, status[why]);
        } else {
            answer(c, c->waiting.first->reply, "NATS/1.0 %s\r\n\r\n", status[why]);
            waiting_end(c, c->waiting.first);
        }
    }
}

slice consumer_name(const struct consumer *c)
{
    return name_of(c);
}

const struct consumer_config *consumer_config(const struct consumer *c)
{
    return &c->config;
}

int64_t consumer_created(const struct consumer *c)
{
    return c->created;
}

struct consumer_store *consumer_state_store(const struct consumer *c)
{
    return c->store;
}
