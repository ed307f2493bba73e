/* The lifecycle of a stream, its store hooks, its timers and its work in each turn. */
#include "jetstream/stream/stream_private.h"

#include "jetstream/stream/redriven_copies.h"
#include "base/must.h"
#include "base/turn_work.h"
#include "base/sync_exemption.h"
#include "jetstream/config/consumer_settings.h"
#include "jetstream/stream/purge_report_private.h"
#include "jetstream/stream/sync.h"
#include "store/maintenance.h"
#include "store/sync_mode.h"
#include "store/tail.h"

#include <assert.h>
#include <midge/quote.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#define NS_PER_MS             1000000LL
#define NS_PER_S              (1000 * NS_PER_MS)
#define ID_EXPIRY_STEP        1000 /* Expired message IDs that one turn removes. */
#define ID_EXPIRY_INTERVAL_NS (50 * NS_PER_MS)
#define MAINTAIN_MAX          (60 * NS_PER_S)
#define TURN_STEPS            4 /* Steps of long work in one turn. */
#define NO_WAKE_REQUEST       INT64_MAX

void stream_log(struct stream *s, int level, const char *fmt, ...)
{
    char line[512];
    va_list args;
    va_start(args, fmt);
    vsnprintf(line, sizeof(line), fmt, args);
    va_end(args);
    s->options.sink.log(s->options.sink.ctx, level, line);
}

void out_set(struct codec_out *out, slice bytes)
{
    out->len = 0;
    codec_out_put(out, bytes);
}

/* ---- the store's reports ---- */

static void on_changed(void *ctx, int64_t msgs, int64_t bytes, uint64_t seq, slice subject)
{
    struct stream *s = ctx;
    if (s->ended)
        return;
    if (msgs < 0)
        registry_forget_leaving(&s->consumer_registry, seq);
    if (msgs < 0 && s->schedules != NULL && seq != 0)
        schedule_table_removed(s->schedules, subject, seq);
    s->schedules_stale |= msgs < 0 && s->schedules != NULL && seq == 0;
    /* In a tiered stream, an eviction can bring back messages that only the bucket had. Consumers then
     * recount, as after a bulk removal. */
    bool is_back = msgs > 0 && seq == 0 && s->tier != NULL;
    if (s->purging)
        purge_note_change(s, msgs, seq, subject);
    else if (msgs < 0 || is_back)
        registry_removed(&s->consumer_registry, seq, subject,
                         !is_back && s->on_request == 0 && s->removal == NULL);
    if (msgs > 0) {
        bytes -= s->reserved;
        s->reserved = 0;
    }
    if (bytes != 0)
        s->options.quota.changed(s->options.quota.ctx, bytes);
}

static void on_progress(void *ctx, struct store_progress p, enum store_rc rc)
{
    struct stream *s = ctx;
    if (s->ended)
        return;
    if (rc != STORE_OK) {
        reply_queue_fail(&s->waiting, p, rc);
        fast_batches_fail(s, p.durable + 1, p.kept_seq, rc);
        if (s->view.lost_from == 0)
            s->view.lost_from = p.durable + 1;
        s->rewound = s->schedules_invalid = s->consumer_registry.owes_sweep = true;
        registry_interrupted(&s->consumer_registry);
    }
    if (!s->in_turn)
        stream_wake(s, STREAM_NOW);
}

static void on_ready(void *ctx)
{
    struct stream *s = ctx;
    if (s->ended)
        return;
    s->fetched = true;
    stream_wake(s, STREAM_NOW);
}

static void on_log(void *ctx, int level, const char *line)
{
    struct stream *s = ctx;
    s->options.sink.log(s->options.sink.ctx, level, line);
}

struct store_hooks stream_own_hooks(struct stream *s)
{
    return (struct store_hooks){.ctx = s,
                                .changed = on_changed,
                                .progress = on_progress,
                                .log = on_log,
                                .ready = on_ready,
                                .expired = on_expired,
                                .spared_from = jobs_first_seq_to_keep};
}

static void on_local_changed(void *ctx, int64_t msgs, int64_t bytes, uint64_t seq, slice subject)
{
    struct stream *s = ctx;
    if (s->tier != NULL)
        tiering_on_local_store_changed(s, msgs, bytes, seq, subject);
    else
        on_changed(ctx, msgs, bytes, seq, subject);
}

static void on_local_progress(void *ctx, struct store_progress p, enum store_rc rc)
{
    struct stream *s = ctx;
    if (s->tier != NULL)
        tiering_on_local_store_progress(s, rc);
    else
        on_progress(ctx, p, rc);
}

struct store_hooks stream_store_hooks(struct stream *s)
{
    struct store_hooks hooks = stream_own_hooks(s);
    hooks.changed = on_local_changed;
    hooks.progress = on_local_progress;
    return hooks;
}

struct store_limits stream_store_limits(const struct stream_config *c)
{
    return (struct store_limits){.max_age_ns =
                                     stream_max_age_awaits_dead_letters(c) ? 0 : stream_limits(c).max_age_ns,
                                 .discard = c->discard,
                                 .allow_ttl = c->allow_msg_ttl,
                                 .marker_ttl_ns = c->subject_delete_marker_ttl};
}

struct store_limits stream_replica_store_limits(const struct stream_config *c)
{
    struct store_limits limits = stream_store_limits(c);
    limits.max_age_ns = 0;
    return limits;
}

/* ---- long work ---- */

static enum long_step chore_step(struct long_task *task, size_t budget, int64_t now)
{
    const struct chore *c = CONTAINER_OF(task, struct chore, task);
    /* The other chores wait until the bulk removal is complete. */
    if (stream_is_removing(c->stream) && c->step != bulk_removal_step)
        return LONG_DONE;
    return c->step(c->stream, budget, now) ? LONG_MORE : LONG_DONE;
}

static void make_chores(struct stream *s)
{
    static bool (*const steps[CHORES])(struct stream *, size_t, int64_t) = {
        bulk_removal_step,  expire,    jobs_continue_overdue_scan, schedules_fire,
        policy_change_step, purge_step};
    for (size_t i = 0; i < CHORES; i++)
        s->chores[i] = (struct chore){.task.step = chore_step, .stream = s, .step = steps[i]};
}

void stream_start_task(struct stream *s, struct long_task *task, int64_t now)
{
    /* A replica starts its gets after the stream's turn, so another turn is needed. */
    if (long_work_start(&s->work, task, now))
        stream_wake(s, STREAM_NOW);
}

/* Each chore finds out in its step whether it has anything to do. Returns true if work is ready to continue.
 */
static bool run_long_work(struct stream *s, int64_t now)
{
    for (size_t i = 0; i < CHORES; i++)
        long_work_add(&s->work, &s->chores[i].task);
    s->work_remains = long_work_run(&s->work, TURN_STEPS, now);
    return s->work_remains;
}

bool stream_has_long_work(const struct stream *s)
{
    return s->work_remains;
}

/* ---- lifecycle ---- */

/* Builds the constant prefix of every PubAck. The Go server also writes it without a JSON encoder. */
static void write_ack_head(struct stream *s)
{
    struct codec_out *out = &s->ack_head;
    out->len = 0;
    codec_out_put(out, SLICE_LIT("{\"stream\":"));
    codec_quote(out, s->config.name);
    if (s->domain.len > 0) {
        codec_out_put(out, SLICE_LIT(",\"domain\":"));
        codec_quote(out, codec_out_slice(&s->domain));
    }
    codec_out_put(out, SLICE_LIT(",\"seq\":"));
}

/* The first BOUNDED_BUFFERS buffers hold names and IDs. The others can grow as large as a message. */
enum { BOUNDED_BUFFERS = 7, BUFFERS = 16 };

static void buffers_of(struct stream *s, struct codec_out *out[BUFFERS])
{
    struct codec_out *all[BUFFERS] = {&s->domain,   &s->account,     &s->account_hash, &s->ack_head,
                                      &s->last_id,  &s->proposed_id, &s->source_name,  &s->subject,
                                      &s->hdr[0],   &s->hdr[1],      &s->data,         &s->copy_subject,
                                      &s->copy_hdr, &s->ack,         &s->firing,       &s->fired};
    memcpy(out, all, sizeof(all));
}

static void assert_required_callbacks(const struct stream_options *o)
{
    (void)o;
    assert(o->sink.answer != NULL && o->sink.republish != NULL && o->sink.batch_abandoned != NULL);
    assert(o->sink.log != NULL && o->sink.wake_at != NULL);
    assert(o->quota.server_has_room != NULL && o->quota.reserve != NULL && o->quota.changed != NULL);
    assert(o->find_zone != NULL || !o->config->allow_msg_schedules);
    assert(o->atomic_batches != NULL || !o->config->allow_atomic);
    assert(o->fast_batches != NULL || !o->config->allow_batched);
}

struct stream *stream_new(const struct stream_options *o)
{
    assert_required_callbacks(o);
    struct stream *s = must_calloc(1, sizeof(*s));
    struct codec_out *out[BUFFERS];
    buffers_of(s, out);
    for (size_t i = 0; i < BUFFERS; i++)
        *out[i] = i < BOUNDED_BUFFERS ? MUST_OUT : js_out();
    s->options = *o;
    s->options.config = NULL;
    s->leads = o->log.propose == NULL;
    s->expire_at = s->forget_at = s->maintain_at = s->wake_requested = s->atomic_at = s->schedule_at =
        s->fast_at = STORE_TIME_NONE;
    memcpy(&s->ids.seed, o->hash_seed, sizeof(s->ids.seed));
    memcpy(&s->ids.other_seed, o->hash_seed + sizeof(s->ids.seed), sizeof(s->ids.other_seed));
    s->inflight.seed = s->facts.index.seed = s->ids.seed;
    s->inflight.max_per_subject = o->config->max_msgs_per_subject;
    registry_init(&s->consumer_registry, s->ids.seed);
    if (!stream_config_copy(&s->config, o->config) || !mappings_make(&s->mappings, &s->config)) {
        stream_free(s);
        return NULL;
    }
    out_set(&s->domain, o->domain);
    out_set(&s->account, o->account);
    out_set(&s->account_hash, o->account_hash);
    write_ack_head(s);
    policy_start(s);
    make_chores(s);
    s->view = (struct consumer_stream){.config = &s->config,
                                       .traits = stream_traits_of(&s->config),
                                       .created = o->created,
                                       .wall_offset = o->wall_offset,
                                       .account = codec_out_slice(&s->account),
                                       .account_hash = codec_out_slice(&s->account_hash),
                                       .domain = codec_out_slice(&s->domain),
                                       .max_payload = o->max_payload,
                                       .memory = o->memory,
                                       .ack_v2 = o->ack_v2,
                                       .each_copy = redriven_copies_each,
                                       .owner = s};
    return s;
}

/* Cancels the purges and reads in progress, which releases their cursors in the store. */
struct store *stream_end(struct stream *s)
{
    struct store *store = s->store;
    s->ended = true;
    removals_free_requests(s);
    bulk_removal_end(s);
    long_work_cancel(&s->work);
    return store;
}

void stream_free(struct stream *s)
{
    struct codec_out *out[BUFFERS];
    if (!s->ended)
        (void)stream_end(s);
    buffers_of(s, out);
    for (size_t i = 0; i < BUFFERS; i++)
        free(out[i]->ptr);
    atomic_batches_drop(s);
    fast_batches_drop(s);
    buf_free(&s->after);
    buf_free(&s->source_names);
    schedule_table_free(s->schedules);
    source_table_free(s->search);
    buf_free(&s->saved_sources);
    buf_free(&s->history.note);
    facts_free(&s->facts);
    inflight_free(&s->inflight);
    free(s->fetchers);
    buf_free(&s->expired);
    buf_free(&s->unreadable_subject);
    mappings_free(&s->mappings);
    registry_free(&s->consumer_registry);
    awaited_copies_free(&s->awaited_copies);
    mqtt_hooks.stream.free(s);
    msg_ids_free(&s->ids);
    reply_queue_free(&s->waiting);
    reply_queue_free(&s->owed);
    stream_config_free(&s->config);
    free(s);
}

bool stream_ready(const struct stream *s)
{
    return s->ready;
}

struct store *stream_store(const struct stream *s)
{
    return s->store;
}

const struct stream_traits *stream_traits(const struct stream *s)
{
    return &s->view.traits;
}

const struct stream_config *stream_config(const struct stream *s)
{
    return &s->config;
}

int64_t stream_created(const struct stream *s)
{
    return s->options.created;
}

const struct consumer_stream *stream_for_consumers(const struct stream *s)
{
    return &s->view;
}

uint64_t stream_visible(const struct stream *s)
{
    struct store_progress p;
    struct store_state st;
    store_state(s->store, &st);
    if (is_replicated(s))
        return st.last; /* An applied entry is already committed. */
    store_progress(s->store, &p);
    if (p.durable_seq == st.last && !s->rewound)
        return st.last;
    /* An atomic batch stays invisible until all of it is durable, or until a rollback has cut it off. */
    return p.durable_seq - history_batch_part(s, p.durable_seq);
}

enum store_rc stream_read_error(const struct stream *s)
{
    enum store_rc rc = store_read_error(store_local(s->store));
    return rc == STORE_OK && s->rewound && history_batch_part(s, stream_last(s)) > 0 ? STORE_WRITE_FAILED
                                                                                     : rc;
}

/* ---- time ---- */

void stream_wake(struct stream *s, int64_t at)
{
    if (at == s->wake_requested)
        return;
    s->wake_requested = at;
    s->options.sink.wake_at(s->options.sink.ctx, at);
}

bool stream_roll_back(struct stream *s, int64_t now)
{
    struct store_state st;
    if (!s->rewound)
        return true;
    bulk_removal_end(s);
    if (!store_is_loaded(store_local(s->store))) /* Maintenance tries again. */
        return false;
    if (tiering_roll_back(s) != STORE_OK || recover_tail(s, now) != STORE_OK)
        return false;
    store_state(s->store, &st);
    history_undo(s, st.last);
    removals_clamp_to_last_seq(s, st.last);
    if (!is_replicated(s) && (!history_log_after_failure(s) || recover_rollups(s) != STORE_OK))
        return false;
    recover_last_id(s, st.last);
    enum store_rc rc = schedules_recover(s, now);
    if (rc == STORE_MORE)
        stream_wake(s, STREAM_NOW);
    if (rc == STORE_MORE || rc == STORE_AGAIN) /* schedules_fire continues the scan; writes need not wait */
        rc = STORE_OK;
    if (rc != STORE_OK || positions_begin(s) != STORE_OK || recover_lost_sequences(s, now) != STORE_OK)
        return false;
    s->rewound = false;
    s->losses++;
    s->expire_at = stream_wall(s, now); /* The rollback may have brought back an expired message. */
    registry_interrupted(&s->consumer_registry);
    if (is_replicated(s)) /* the log brings the lost messages again, so consumers keep their positions */
        registry_purged(s, &(struct stream_purged){.first = 1, .last = st.last, .some = true}, now);
    else
        registry_rewound(s, st.last, now);
    if (!s->rewound)
        s->view.lost_from = 0;
    /* No message was visible while the store was not loaded, and the consumers run before the next turn. */
    s->view.visible = s->ready && !jobs_must_expire_after_open(s, now) ? stream_visible(s) : 0;
    store_finish_tail(store_local(s->store));
    return !s->rewound;
}

uint64_t stream_losses(const struct stream *s)
{
    return s->losses;
}

/* ---- replication ---- */

bool stream_is_durable(const struct stream *s, uint64_t mark)
{
    struct store_progress p;
    store_progress(s->store, &p);
    return !s->rewound && p.durable >= mark;
}

enum store_rc stream_truncate(struct stream *s, uint64_t last, int64_t now)
{
    TURN_EXEMPT(); /* Messages that the log contradicts must not be served for another turn. */
    enum store_rc rc = store_truncate(s->store, last, stream_wall(s, now));
    s->rewound = s->schedules_invalid = true;
    if (!s->leads) /* The acknowledged sequences may be used again. */
        buf_free(&s->consumer_registry.unproven);
    if (rc != STORE_OK || !stream_roll_back(s, now))
        return rc != STORE_OK ? rc : STORE_NO_MEMORY;
    registry_rewound(s, last, now);
    return STORE_OK;
}

/* Returns the current time for the expiry of message IDs. IDs have the leader's timestamps, so a replica uses
 * the latest such timestamp until a quorum has confirmed the replica's clock. */
static int64_t current_time_for_msg_id_expiry(struct stream *s, int64_t wall)
{
    s->clock_confirmed = s->clock_confirmed || !is_replicated(s) || stream_may_expire(s);
    return s->clock_confirmed || stream_last_time(s) > wall ? wall : stream_last_time(s);
}

/* Returns how many of the oldest message IDs $MQTT_msgs may drop. It always keeps the newest lasting_ids. An
 * ID that leaves that set stays for one more duplicate window, and so do all IDs after a restart. That gives
 * MQTT time to record which QoS 2 messages still await a PUBREL (mqtt/upkeep/releases.c). */
static size_t count_droppable_msg_ids(struct stream *s, size_t most, int64_t time)
{
    if (s->keeps_ids_since == 0 || s->keeps_ids_since > time)
        s->keeps_ids_since = time;
    if (time - s->keeps_ids_since < id_window(s))
        return 0;
    while (most > 0 && time - msg_ids_timestamp_at_index(&s->ids, lasting_ids(s) + most - 1) < id_window(s))
        most /= 2;
    return most;
}

static void expire_msg_ids(struct stream *s, int64_t wall)
{
    int64_t time = s->ids.count > 0 ? current_time_for_msg_id_expiry(s, wall) : wall;
    size_t lasting = lasting_ids(s), excess = s->ids.count > lasting ? s->ids.count - lasting : 0;
    if (excess == 0) /* A rollback may have removed the ID for which `forget_at` was set. */
        s->forget_at = STORE_TIME_NONE;
    if (excess == 0 || (s->forget_at != STORE_TIME_NONE && s->forget_at > wall))
        return;
    size_t most = ID_EXPIRY_STEP;
    if (lasting > 0)
        most = count_droppable_msg_ids(s, excess < most ? excess : most, time);
    if (most > 0)
        msg_ids_expire(&s->ids, time, id_window(s), most, &s->forget_at);
    else
        s->forget_at = wall + ID_EXPIRY_INTERVAL_NS;
    /* Ids that are still overdue go in the next turn, so that expiry keeps up with any rate of publishes. */
    if (s->forget_at > time && s->forget_at < wall + ID_EXPIRY_INTERVAL_NS)
        s->forget_at = wall + ID_EXPIRY_INTERVAL_NS;
}

/* Returns true if the store need not be committed in every turn. No reply of a replica waits for the store,
 * and the Raft log restores what a crash loses. The store therefore writes when much has accumulated, or at
 * the next maintenance. An fsync for each change would delay the log's next fsync. */
static bool may_defer_commit(const struct stream *s)
{
    return is_replicated(s) && !s->log_may_end;
}

bool stream_begin_sync(struct stream *s)
{
    s->sync.last = stream_last(s);
    s->sync.mark = store_sync_later(s->store);
    bool has_ended = store_is_synced(s->store, s->sync.mark);
    s->sync.holds_writers |= !has_ended;
    return has_ended;
}

bool stream_sync(struct stream *s)
{
    if (s->tier != NULL) {
        BLOCKING_EXEMPT(SYNC_FOR_LIFECYCLE);
        return store_sync_now(s->store) == STORE_OK;
    }
    if (!s->sync.holds_writers || s->sync.last != stream_last(s) || is_replicated(s))
        return stream_begin_sync(s);
    return store_is_synced(s->store, s->sync.mark);
}

bool stream_sync_removals_blocking(struct stream *s, int64_t now)
{
    if (is_replicated(s) || s->view.removal_mark == 0)
        return true;
    if (!s->rewound && !stream_is_durable(s, s->view.removal_mark)) {
        BLOCKING_EXEMPT(SYNC_FOR_LIFECYCLE);
        (void)store_sync_now(s->store); /* on_progress reports a failure. */
    }
    if (!stream_roll_back(s, now))
        return false;
    s->view.removal_mark = 0;
    return true;
}

bool stream_awaits_sync(const struct stream *s)
{
    return s->sync.holds_writers && !store_is_synced(s->store, s->sync.mark) && !s->rewound &&
           store_can_sync(s->store);
}

void stream_log_may_end(struct stream *s, bool may)
{
    if (may && !s->log_may_end)
        (void)stream_sync(s); /* The migration waits until the sync has ended. */
    s->log_may_end = may;
}

/* Runs the store's maintenance: every second while the store changes, at doubling intervals while it has work
 * left, and otherwise only at its deadlines. The stream's owner also runs it at least once a minute. */
static void maintain(struct stream *s, int64_t now)
{
    struct store_progress p;
    store_progress(s->store, &p);
    if (p.written != s->maintained || s->consumer_registry.owes_sweep || s->postponed_removals > 0) {
        s->maintained = p.written;
        s->maintain_every = NS_PER_S;
        s->maintain_at = sooner(s->maintain_at, now + NS_PER_S);
    }
    if (s->maintain_at == STORE_TIME_NONE || s->maintain_at > now)
        return;
    (void)store_commit(s->store); /* store_progress reports a failure later. */
    /* The store logs a failure, and retries at the next maintenance. */
    (void)store_maintain(s->store, stream_wall(s, now));
    if (stream_roll_back(s, now))
        retention_retry(s);
    removals_retry_postponed(s, now);
    s->maintain_every = s->maintain_every < MAINTAIN_MAX ? s->maintain_every * 2 : MAINTAIN_MAX;
    const int64_t wall = stream_wall(s, now), due = store_maintenance_due(s->store, wall);
    const bool has_work = s->rewound || s->consumer_registry.owes_sweep || s->postponed_removals > 0;
    if (has_work || (due != STORE_TIME_NONE && due - wall < s->maintain_every))
        s->maintain_at = now + s->maintain_every;
    else
        s->maintain_at = due == STORE_TIME_NONE ? due : now + (due - wall);
}

void stream_when_ready(struct stream *s, stream_done_fn fn, void *ctx)
{
    s->fetchers = must_realloc(s->fetchers, (s->fetcher_count + 1) * sizeof *s->fetchers);
    s->fetchers[s->fetcher_count++] = (struct fetcher){fn, ctx};
}

/* After a read from disk has completed, resumes the tasks, callbacks and consumers that were waiting. Each
 * repeats its call, and may wait again. */
static void notify_fetched(struct stream *s)
{
    struct fetcher *list = s->fetchers;
    size_t count = s->fetcher_count;
    if (!s->fetched)
        return;
    s->fetched = false;
    struct store_status status;
    store_status(s->store, &status);
    if (status.backlog && s->options.sink.upkeep != NULL)
        s->options.sink.upkeep(s->options.sink.ctx);
    long_work_resume(&s->work);
    s->fetchers = NULL;
    s->fetcher_count = 0;
    for (size_t i = 0; i < count; i++)
        list[i].fn(list[i].ctx, NULL, 0);
    free(list);
    if (s->consumer_registry.unmatched.is_reading)
        unmatched_check_oldest_message(s);
    registry_fetched(&s->consumer_registry);
}

int64_t stream_wall(const struct stream *s, int64_t now)
{
    return now + s->view.wall_offset;
}

void stream_set_wall_offset(struct stream *s, int64_t offset, int64_t now)
{
    if (s->ids.count > 0 && offset != s->view.wall_offset)
        history_log_invalidate(s);
    /* When the wall clock steps, the times of the message IDs move with it. A replica's IDs have the leader's
     * times, so they move only if a quorum had confirmed this server's clock before the step. */
    bool is_step = s->clock_confirmed || !is_replicated(s);
    msg_ids_shift(&s->ids, is_step ? offset - s->view.wall_offset : 0, now + offset);
    s->view.wall_offset = offset;
    if (s->store == NULL)
        return;
    s->forget_at = STORE_TIME_NONE;
    s->expire_at = sooner(s->expire_at, now + offset);
    s->schedule_at = sooner(s->schedule_at, now + offset);
}

/* Returns the monotonic time at which a message or an id expires or a schedule fires next. */
static int64_t next_by_wall_clock(const struct stream *s)
{
    int64_t at = sooner(sooner(s->expire_at, s->forget_at), s->schedule_at);
    return at == STORE_TIME_NONE || at == STREAM_NOW ? at : monotonic_of(&s->view, at);
}

void stream_turn(struct stream *s, int64_t now)
{
    bool steps_down = s->steps_down && s->leads && s->options.log.step_down != NULL;
    s->steps_down = false;
    if (steps_down)
        s->options.log.step_down(s->options.log.ctx);
    s->wake_requested = NO_WAKE_REQUEST;
    s->in_turn = true;
    if (s->sync.holds_writers && !stream_awaits_sync(s)) {
        s->sync.holds_writers = false;
        stream_wake(s, STREAM_NOW); /* A replica can continue to apply its log. */
    }
    stream_roll_back(s, now);
    bool more = !s->ready && recover_step(s, now);
    notify_fetched(s);
    expire_msg_ids(s, stream_wall(s, now));
    atomic_batches_expire(s, now);
    fast_batches_expire(s, now);
    jobs_run_initial_expiry(s, now);
    more |= run_long_work(s, now);
    more |= retention_step(s);
    int64_t future_at = expire_future_dated_messages(s, now);
    int64_t tier_at = s->tier != NULL ? tiering_turn(s, now) : STORE_TIME_NONE;
    uint64_t tier_saw = s->tier != NULL ? stream_visible(s) : 0;
    const int64_t copies_at = mqtt_hooks.stream.turn(s, now);
    history_turn(s);
    if (!may_defer_commit(s))
        (void)store_commit(s->store); /* on_progress reports a failure. */
    stream_roll_back(s, now);
    more |= s->tier != NULL && stream_visible(s) > tier_saw; /* A tier evicts only for visible messages. */
    reply_send_due(s);
    registry_notify(s, now);
    maintain(s, now);
    s->in_turn = false;
    int64_t due = sooner(sooner(s->atomic_at, s->fast_at), sooner(s->maintain_at, next_by_wall_clock(s)));
    due = sooner(due, sooner(future_at, copies_at));
    if (s->wake_requested != STREAM_NOW) /* Otherwise this turn has requested the next one. */
        stream_wake(s, more ? STREAM_NOW : s->ready ? sooner(due, tier_at) : now + NS_PER_S);
}
