/* The lifecycle and the rounds of the repair engine. */
#include "jetstream/group_log/repair_private.h"
#include "base/must.h"
#include "jetstream/stream/loss.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#define ROUND_PAUSE     (2 * RAFT_S) /* between two rounds while the store stays damaged */
#define SLOT_RETRY      (100 * RAFT_MS)
#define RECHECK_FIRST   RAFT_S
#define RECHECK_MOST    (15 * RAFT_S)
#define RECHECKS        8u /* The most background rounds while no message is known to be missing. */
#define PEER_REMEMBERED (5 * RAFT_S)

/* ---- lifecycle ---- */

void repair_log(const struct repair *r, int level, const char *format, ...)
{
    char line[512];
    va_list ap;
    va_start(ap, format);
    vsnprintf(line, sizeof line, format, ap);
    va_end(ap);
    r->sink.log(r->sink.ctx, level, line);
}

void repair_subject(const struct repair *r, raft_id member, char out[CATCHUP_SUBJECT_MAX])
{
    char id[9];
    size_t len = strlen(r->sync);
    raft_id_text(member, id);
    snprintf(out, CATCHUP_SUBJECT_MAX, "$JSC.REPAIR.%.8s.%s",
             r->sync + (len > CATCHUP_NAME ? len - CATCHUP_NAME : 0), id);
}

static bool is_inherited(struct store *store)
{
    struct store_damage d;
    struct store_state st;
    store_repair_status(store, &d);
    store_state(store, &st);
    return d.unlisted && st.last > 0;
}

struct repair *repair_new(const struct repair_sink *sink, struct stream *s, raft_id self, slice sync,
                          uint64_t random)
{
    struct repair *r = must_calloc(1, sizeof *r);
    r->sink = *sink;
    r->stream = s;
    r->store = store_local(stream_store(s));
    r->self = self;
    snprintf(r->sync, sizeof r->sync, "%.*s", (int)sync.len, (const char *)slice_ptr(sync));
    snprintf(r->inbox, sizeof r->inbox, "$JSC.R.%016" PRIx64 ".*", random);
    repair_recheck(r); /* An earlier release may have lost messages without recording the damage. */
    r->is_inherited = is_inherited(r->store);
    repair_subject(r, self, r->requests);
    r->sink.subscribe(r->sink.ctx, slice_str(r->requests), true);
    return r;
}

static void stop_round(struct repair *r)
{
    repair_pass_end(r);
    if (repair_holds_log(r))
        (void)r->sink.hold_slot(r->sink.ctx, false);
    r->round.runs = false;
    if (!r->inbox_open || r->overdue_since != 0)
        return;
    r->sink.subscribe(r->sink.ctx, slice_str(r->inbox), false);
    r->inbox_open = false;
}

void repair_free(struct repair *r)
{
    r->overdue_since = 0;
    stop_round(r);
    r->sink.subscribe(r->sink.ctx, slice_str(r->requests), false);
    entry_scratch_free(&r->room);
    free(r);
}

/* ---- queries ---- */

static struct store_damage damage_of(const struct repair *r)
{
    struct store_damage d;
    store_repair_status(r->store, &d);
    return d;
}

bool repair_is_blocked(const struct repair *r)
{
    const struct store_damage d = damage_of(r);
    return d.damaged || d.unverified;
}

bool repair_suspects_loss(const struct repair *r)
{
    return repair_is_blocked(r) || r->lost > 0;
}

bool repair_store_is_emptied(const struct repair *r)
{
    struct store_state st;
    store_state(r->store, &st);
    return st.msgs == 0 && st.last > 0;
}

raft_id repair_awaited(const struct repair *r)
{
    return r->awaited;
}

bool repair_holds_log(const struct repair *r)
{
    return r->round.runs && r->round.stores;
}

static bool put_range(void *out, uint64_t first, uint64_t last)
{
    buf_u64(out, first);
    buf_u64(out, last);
    return true;
}

void repair_put_missing(const struct repair *r, struct byte_buf *out)
{
    store_repair_each_missing(r->store, put_range, out);
}

void repair_status(const struct repair *r, int64_t now, struct repair_status *out)
{
    const struct store_damage d = damage_of(r);
    *out = (struct repair_status){.damaged = d.damaged,
                                  .blocked = d.damaged || d.unverified,
                                  .missing = d.damaged ? store_repair_missing(r->store) : 0,
                                  .repaired = r->repaired,
                                  .lost = r->lost,
                                  .supplied = r->supplied};
    for (size_t i = 0; i < REPAIR_PEERS_MAX; i++) {
        if (r->damaged_peers[i].id != 0 && now - r->damaged_peers[i].at < PEER_REMEMBERED)
            out->damaged_peers[out->damaged_peer_count++] = r->damaged_peers[i].id;
    }
}

/* ---- the end of a round ---- */

static void report_outcome(struct repair *r, uint64_t missing, bool all_asked)
{
    uint64_t repaired = r->repaired - r->repaired_before;
    r->lost = missing;
    if (missing == 0)
        repair_log(r, 1, "is repaired: %" PRIu64 " messages were restored from other replicas", repaired);
    else
        repair_log(r, 3, "has lost up to %" PRIu64 " messages, which %s; %" PRIu64 " were restored", missing,
                   all_asked ? "no replica has" : "the operator has given up", repaired);
}

/* Schedules the next background round. After a loss the replica repeats its rounds until every member has
 * replied, and otherwise at most RECHECKS times. */
static void plan_recheck(struct repair *r, const struct repair_view *v, bool was_blocked, bool settled)
{
    if (was_blocked)
        repair_recheck(r);
    if (settled && !r->wants_deletions)
        r->rechecks = 0;
    else if (r->rechecks > 0 && (settled || r->lost == 0))
        r->rechecks--;
    r->compared = settled || r->rechecks == 0;
    r->wants_deletions = r->wants_deletions && r->rechecks > 0;
    r->next_round = r->rechecks > 0 ? v->now + r->recheck_wait : 0;
    r->recheck_wait = 2 * r->recheck_wait < RECHECK_MOST ? 2 * r->recheck_wait : RECHECK_MOST;
}

/* Ends the repair and unblocks the replica. `deleted` says that the messages which are still missing are
 * known to be deleted. `settled` says that no further peer could supply any. */
static void finish(struct repair *r, const struct repair_view *v, bool deleted, bool settled)
{
    bool damaged = damage_of(r).damaged, was_blocked = repair_is_blocked(r);
    uint64_t missing = damaged && !deleted ? store_repair_missing(r->store) : 0;
    struct store_state before, after;
    store_state(r->store, &before);
    enum store_rc rc = store_repair_finish(r->store, damaged && missing == 0);
    if (rc != STORE_OK) {
        repair_log(r, 3, "could not rewrite its damaged files: %s", store_rc_text(rc));
        r->next_round = v->now + ROUND_PAUSE;
        return;
    }
    store_state(r->store, &after);
    if (after.msgs < before.msgs) { /* A recount has found holes that this round may not have requested. */
        store_repair_mark_damaged(r->store);
        r->next_round = v->now + 1;
        return;
    }
    if (damaged) {
        report_outcome(r, missing, settled);
        r->sink.restored(r->sink.ctx);
    }
    r->announced = false;
    r->awaited = r->holder = 0;
    plan_recheck(r, v, was_blocked, settled);
}

static void await_silent_member(struct repair *r, const struct repair_view *v)
{
    char command[STREAM_LOSS_COMMAND_MAX];
    if (r->awaited == 0)
        repair_log(r, 3, "waits for the replica that may have its missing messages. To give them up, run: %s",
                   stream_loss_command(r->stream, command));
    r->awaited = r->round.silent;
    if (r->round.silent_is_online) /* The peer may be a Go server, which replies only while it leads. */
        r->sink.step_down(r->sink.ctx);
    r->next_round = v->now + ROUND_PAUSE;
}

static void end_round(struct repair *r, const struct repair_view *v, bool by_verified_peer)
{
    struct store_state st;
    stop_round(r);
    store_state(r->store, &st);
    uint64_t first = stream_tier_first_local(r->stream);
    bool whole = !store_repair_overlaps(r->store, &(struct store_range){first > 0 ? first : 1, st.last}, 1);
    bool settled = by_verified_peer || r->round.silent == 0;
    if (damage_of(r).damaged && (!r->round.stores || (by_verified_peer && !whole)))
        r->next_round = v->now + 1; /* The round itself has found further damage. */
    else if (!r->round.stores || whole || settled || stream_accepts_loss(r->stream))
        finish(r, v, whole, settled);
    else
        await_silent_member(r, v);
}

/* ---- rounds ---- */

static void start_next_pass(struct repair *r, const struct repair_view *v)
{
    if (r->round.next < r->round.count)
        repair_pass_begin(r, v, r->round.peers[r->round.next++]);
    else
        end_round(r, v, false);
}

/* Starts a round. The leader is queried first, because it is the most current peer, and a Go server replies
 * only while it leads. A peer that is known to have a missing message goes first instead, because the leader
 * may lack it too. */
static void begin_round(struct repair *r, const struct repair_view *v, bool damaged)
{
    struct repair_round *round = &r->round;
    if (damaged && !r->sink.hold_slot(r->sink.ctx, true)) {
        r->next_round = v->now + SLOT_RETRY;
        return;
    }
    *round = (struct repair_round){.runs = true, .stores = damaged};
    if (v->leader != 0 && v->leader != r->self)
        round->peers[round->count++] = v->leader;
    for (size_t i = 0; i < v->member_count && round->count < REPAIR_PEERS_MAX; i++) {
        if (v->members[i] != r->self && v->members[i] != v->leader)
            round->peers[round->count++] = v->members[i];
    }
    for (size_t i = 1; damaged && i < round->count; i++) {
        if (round->peers[i] == r->holder) {
            round->peers[i] = round->peers[0];
            round->peers[0] = r->holder;
        }
    }
    if (!r->inbox_open)
        r->sink.subscribe(r->sink.ctx, slice_str(r->inbox), true);
    r->inbox_open = true;
    start_next_pass(r, v);
}

static void give_up_storing(struct repair *r, const struct repair_view *v)
{
    const struct repair_pass *p = &r->pass;
    repair_log(r, 3, "could not store the messages of another replica: %s", store_rc_text(p->rc));
    if (p->rc == STORE_TOO_LARGE && p->verified && p->intact)
        r->sink.reset(r->sink.ctx);
    stop_round(r);
    r->next_round = v->now + ROUND_PAUSE;
}

/* Requests a restart with an empty store, because this store ends after the leader's and would skip the
 * leader's next messages as removed. The Go server and midge 0.2.0 leave such a store when they purge it up
 * to a raised first_seq, outside the log. */
static void replace_diverged(struct repair *r, const struct repair_view *v)
{
    repair_log(r, 2, "is empty and ends after the leader's last sequence: fetching it again");
    r->sink.reset(r->sink.ctx);
    stop_round(r);
    r->next_round = v->now + ROUND_PAUSE;
}

/* After a change of leader, checks an emptied store again. Only a leader can detect that the store has
 * diverged, and the previous leader may have been an older server that does not report it. */
static void follow_leader(struct repair *r, const struct repair_view *v)
{
    if (v->leader == r->leader)
        return;
    r->leader = v->leader;
    if (v->leader != 0 && v->leader != r->self && repair_store_is_emptied(r)) {
        stop_round(r);
        repair_recheck(r);
        r->next_round = 0;
    }
}

static void note_silent(struct repair_round *round, const struct repair_view *v, raft_id peer)
{
    round->silent = peer;
    for (size_t i = 0; i < v->member_count && i < REPAIR_PEERS_MAX; i++)
        round->silent_is_online |= v->members[i] == peer && (v->offline >> i & 1) == 0;
}

/* Advances the round until it has to wait or is complete. */
static void advance(struct repair *r, const struct repair_view *v)
{
    const struct repair_pass *p = &r->pass;
    while (r->round.runs) {
        repair_pass_turn(r, v);
        if (p->state == PASS_WAITING || p->state == PASS_PAUSED)
            return;
        if (p->state == PASS_UNSTORED || p->state == PASS_DIVERGED) {
            (p->state == PASS_UNSTORED ? give_up_storing : replace_diverged)(r, v);
            return;
        }
        bool done = p->state == PASS_DONE;
        if (!done)
            note_silent(&r->round, v, p->peer);
        /* A precautionary check with a Go leader does not end the round, so the other peers are still
         * queried. */
        bool is_extra = p->by_catchup && !repair_suspects_loss(r);
        r->is_inherited &= !(done && p->by_catchup);
        if (done && p->intact && p->verified && !is_extra)
            end_round(r, v, true);
        else
            start_next_pass(r, v);
    }
}

static void on_damage_found(struct repair *r)
{
    uint64_t missing = store_repair_missing(r->store);
    r->announced = r->wants_deletions = true;
    r->repaired_before = r->repaired;
    if (missing > 0)
        repair_log(r, 2, "is damaged: up to %" PRIu64 " messages are missing, asking the other replicas",
                   missing);
    else
        repair_log(r, 2, "is damaged: asking the other replicas for what is missing");
    /* A running round began before the damage was known, so it has not held the log and cannot store
     * messages. */
    stop_round(r);
    r->next_round = 0;
    r->sink.step_down(r->sink.ctx);
}

int64_t repair_turn(struct repair *r, const struct repair_view *v)
{
    struct store_range range;
    const struct store_damage d = damage_of(r);
    if (d.damaged && !r->announced)
        on_damage_found(r);
    if (r->round.runs && !v->current)
        stop_round(r);
    follow_leader(r, v);
    if (!r->round.runs && (d.damaged || d.unverified || r->rechecks > 0)) {
        bool due = v->now >= r->next_round;
        if (due && !r->wants_deletions &&
            store_repair_wanted(r->store, stream_tier_first_local(r->stream), false, &range, 1) == 0)
            finish(r, v, true, true);
        else if (due && v->current)
            begin_round(r, v, d.damaged);
    }
    advance(r, v);
    if (r->round.runs)
        return r->pass.at;
    bool waits = (repair_is_blocked(r) || r->rechecks > 0) && r->next_round > v->now;
    return waits ? r->next_round : REPAIR_NEVER;
}

void repair_recheck(struct repair *r)
{
    r->compared = false;
    r->rechecks = RECHECKS;
    r->recheck_wait = RECHECK_FIRST;
}

void repair_message(struct repair *r, const struct repair_view *v, slice subject, slice reply, slice body)
{
    repair_pass_late(r, subject, v->now);
    if (slice_eq_str(subject, r->requests))
        repair_serve(r, v, reply, body);
    else if (r->round.runs && v->current)
        repair_pass_message(r, v, subject, reply, body);
}
