/* The lifecycle, proposals, leadership and turns of a stream group. */
#include "jetstream/group_log/stream_group_private.h"
#include "base/must.h"
#include "jetstream/consumer/dead_copy.h"
#include "jetstream/stream/epoch_facts.h"
#include "jetstream/stream/sync.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum {
    /* The buffer for proposals is kept for the next turn unless it has grown beyond this many bytes. */
    OUT_KEPT = 8 << 20,
    GAP_A_TURN = 10000 /* The most proposals that a gap causes in one turn. */
};
#define GAP_AHEAD \
    UINT64_C(50000) /* proposals that are not applied yet: a log with too many loses its leader */

/* ---- lifecycle ---- */

void stream_group_set_log_formats(struct stream_group *g, bool snapshots_sources, bool one_by_one)
{
    g->snapshots_sources = snapshots_sources;
    g->one_by_one = one_by_one;
}

struct stream_group *stream_group_new(const struct stream_group_options *o)
{
    struct stream_group *g = must_calloc(1, sizeof *g);
    g->sink = o->sink;
    g->link = o->link;
    g->outstanding = o->outstanding;
    g->log_bytes = o->log_bytes;
    g->decides = o->decides;
    stream_group_set_log_formats(g, o->snapshots_sources, o->one_by_one);
    g->state_at = g->fetch.at = STORE_TIME_NONE;
    memcpy(g->self, o->self, CATCHUP_NAME);
    snprintf(g->sync, sizeof g->sync, "%.*s", (int)o->sync.len, (const char *)slice_ptr(o->sync));
    return g;
}

void stream_group_join(struct stream_group *g, struct stream *s)
{
    assert(g->stream == NULL && !group_leads(g));
    g->stream = s;
    g->losses = stream_losses(s);
}

void stream_group_adopt(struct stream_group *g, struct stream *s)
{
    stream_group_join(g, s);
    group_lead_become(&g->lead, GROUP_ALONE);
}

/* After the creation, only the server that assigns sequences applies first_seq, because an update may have
 * changed it since the stream began. A failure stops the group. */
static void apply_first_seq(struct stream_group *g)
{
    uint64_t first_seq = stream_config(g->stream)->first_seq;
    if (g->stopped || first_seq <= 1 || group_state(g).last > 0)
        return;
    enum store_rc rc = stream_trim(g->stream, first_seq, SLICE_EMPTY);
    if (rc != STORE_OK)
        group_stop(g, STREAM_GROUP_BROKEN, store_rc_text(rc));
}

/* The Raft log is about to be deleted, so all its entries must be durable in the store first. */
bool stream_group_release(struct stream_group *g, int64_t now)
{
    g->leaving = true;
    bool idle = g->stopped || (g->out.count == 0 && g->log.first == NULL && !g->purging &&
                               (!group_leads(g) || g->sink.has_settled(g->sink.ctx)));
    if (idle)
        apply_first_seq(g);
    return idle && stream_sync(g->stream) && stream_set_log(g->stream, (struct stream_log){.ctx = NULL}, now);
}

bool stream_group_has_proposals(const struct stream_group *g)
{
    return g->out.count > 0;
}

bool stream_group_must_sync(const struct stream_group *g)
{
    return g->out.must_sync;
}

bool stream_group_is_leaving(const struct stream_group *g)
{
    return g->leaving;
}

void stream_group_free(struct stream_group *g)
{
    group_subscribe_sync(g, false);
    catchup_fetch_end(&g->fetch);
    committed_free(&g->log);
    entry_scratch_free(&g->room);
    buf_free(&g->batch.id);
    buf_free(&g->batch.held);
    buf_free(&g->purge);
    buf_free(&g->missed_erases);
    buf_free(&g->out.bytes);
    free(g);
}

void stream_group_hold(struct stream_group *g, bool on)
{
    g->waits = on;
}

void stream_group_spare_disk(struct stream_group *g, bool on)
{
    if (g->spares_disk && !on && g->log.first != NULL)
        g->sink.wake(g->sink.ctx);
    g->spares_disk = on;
}

void group_stop(struct stream_group *g, enum stream_group_trouble trouble, const char *why)
{
    if (g->stopped)
        return;
    g->stopped = true;
    g->sink.trouble(g->sink.ctx, trouble, why);
}

/* ---- what the leader proposes ---- */

static void put_store(struct stream_group *g, struct byte_buf *b, const struct stream_entry *e)
{
    struct entry_message m = {.lseq = e->mirrored ? e->seq - 1 + g->failed : g->next,
                              .ts = e->ts,
                              .subject = e->message.subject,
                              .reply = e->message.reply,
                              .hdr = e->message.hdr,
                              .data = e->message.data,
                              .sourced = e->sourced,
                              .decided = e->decision.made,
                              .no_interest = e->decision.no_interest,
                              .stored_subject = e->decision.subject,
                              .origin_ts = e->decision.origin.ts,
                              .origin_latest = e->decision.origin.latest};
    struct entry_batch batch = {e->batch, g->out_batch + 1};
    entry_put_message(b, &m, e->batch.len > 0 ? &batch : NULL, !e->more);
    g->out_batch = e->more ? g->out_batch + 1 : 0;
    g->next = m.lseq + 1;
}

static void put_skip(struct stream_group *g, struct byte_buf *b, const struct stream_entry *e)
{
    uint64_t first = e->seq != 0 ? e->seq : g->next - g->failed + 1;
    if (e->count == 1)
        entry_put_gap(b, first - 1 + g->failed);
    else
        entry_put_range(b, first, e->count);
    g->next = first - 1 + g->failed + e->count;
}

static void put_entry(struct stream_group *g, struct byte_buf *b, const struct stream_entry *e)
{
    slice name = stream_config(g->stream)->name;
    const struct entry_remove remove = {.requester = {.stream = name}, .seq = e->seq, .no_erase = !e->erase};
    const struct entry_purge purge = {
        .requester = {.stream = name},
        .last = g->next - g->failed,
        .has_request = true,
        .request = {.below = e->seq, .keep = e->count, .filter = e->message.subject}};
    switch (e->kind) {
    case STREAM_STORE:
        put_store(g, b, e);
        return;
    case STREAM_SKIP:
        put_skip(g, b, e);
        return;
    case STREAM_REMOVE:
        entry_put_remove(b, &remove);
        return;
    case STREAM_FACT:
        entry_put_remove(b, &(struct entry_remove){
                                .requester = {.stream = name}, .no_erase = true, .fact = e->message.data});
        return;
    case STREAM_PURGE:
        entry_put_purge(b, &purge);
        return;
    }
}

/* Begins a proposal in g->out, and sets *at for out_end. Returns false if this replica cannot propose. */
static bool out_begin(struct stream_group *g, size_t *at)
{
    g->refusal[0] = '\0';
    if (!group_leads(g) || g->stopped || g->leaving || g->gap.count > 0)
        return false;
    if (g->out.count == 0)
        g->out_from = g->next;
    *at = proposals_begin_entry(&g->out);
    return true; /* out_end deals with a failed allocation. */
}

/* Completes the proposal that out_begin has begun. Returns false, and discards it, on allocation failure or
 * if it is too large. Every proposal passes this check, so the log gets none that a replica could not
 * read. */
static bool out_end(struct stream_group *g, size_t at)
{
    if (g->out.bytes.failed || !entry_fits(proposals_last_entry_at(&g->out, at), g->refusal)) {
        proposals_discard(&g->out, at);
        return false;
    }
    proposals_end_entry(&g->out, at);
    g->sink.wake(g->sink.ctx);
    return true;
}

static bool propose_one(struct stream_group *g, const struct stream_entry *e)
{
    uint64_t next = g->next, batch = g->out_batch;
    size_t at;
    if (!out_begin(g, &at))
        return false;
    g->out.must_sync |= e->kind == STREAM_PURGE || (e->kind == STREAM_REMOVE && e->erase) ||
                        (e->kind == STREAM_STORE && dead_copy_must_sync_before_ack(e->message.hdr));
    put_entry(g, &g->out.bytes, e);
    if (out_end(g, at))
        return true;
    g->next = next;
    g->out_batch = batch;
    return false;
}

/* Proposes the skipped sequences of g->gap one by one, as far as GAP_A_TURN and GAP_AHEAD allow. */
static void propose_gap(struct stream_group *g)
{
    uint64_t count = g->gap.count, applied = group_state(g).last;
    g->gap.count = 0;
    for (; count > 0 && g->out.count < GAP_A_TURN && g->gap.first <= applied + GAP_AHEAD; count--) {
        const struct stream_entry one = {.kind = STREAM_SKIP, .seq = g->gap.first, .count = 1};
        if (!propose_one(g, &one))
            break;
        g->gap.first++;
    }
    g->gap.count = count;
}

static bool on_propose(void *ctx, const struct stream_entry *e)
{
    struct stream_group *g = ctx;
    if (!g->one_by_one || e->kind != STREAM_SKIP || e->count <= 1)
        return propose_one(g, e);
    if (!group_leads(g) || g->stopped || g->leaving || g->gap.count > 0)
        return false;
    g->gap.first = e->seq != 0 ? e->seq : g->next - g->failed + 1;
    g->gap.count = e->count;
    g->sink.wake(g->sink.ctx);
    return true;
}

static bool on_propose_tier(void *ctx, slice record)
{
    struct stream_group *g = ctx;
    const struct entry_remove e = {
        .requester = {.stream = stream_config(g->stream)->name}, .no_erase = true, .tier = record};
    return stream_group_remove(g, &e);
}

static void step_down(void *ctx)
{
    struct stream_group *g = ctx;
    g->sink.step_down(g->sink.ctx);
}

/* Returns true while a proposed purge or delete may not be applied yet. The caller proposes nothing
 * meanwhile, so the log drains and the wait ends. */
static bool is_removing(void *ctx)
{
    struct stream_group *g = ctx;
    g->removal_proposed = g->removal_proposed && (g->out.count > 0 || g->log.first != NULL || g->purging ||
                                                  !g->sink.has_settled(g->sink.ctx));
    return g->removal_proposed;
}

/* Returns true if the message fits into a Raft entry. It is encoded as for a proposal, because only its
 * compressed size has to fit. The dummy batch ID reserves room for all that a batch and the leader's decision
 * can add. */
static bool message_fits_log(const struct stream_message *m, struct js_failure *why)
{
    static const uint8_t id[512];
    char text[ENTRY_WHY_MAX];
    SCOPED_BUF b = {0};
    const struct entry_message e = {.subject = m->subject, .reply = m->reply, .hdr = m->hdr, .data = m->data};
    entry_put_message(&b, &e, &(struct entry_batch){.id = slice_make(id, sizeof id)}, false);
    bool fits = b.failed || entry_fits(buf_view(&b), text); /* The proposal reports a failed allocation. */
    return fits || js_fail_text(why, JS_ERR_STREAM_STORE_FAILED, "message %s", text);
}

struct stream_log stream_group_log(struct stream_group *g)
{
    return (struct stream_log){.ctx = g,
                               .step_down = step_down,
                               .is_removing = is_removing,
                               .propose = on_propose,
                               .takes = message_fits_log,
                               .decides = g->decides,
                               .replays = true,
                               .propose_tier = on_propose_tier};
}

bool stream_group_purge(struct stream_group *g, const struct entry_purge *p)
{
    struct entry_purge mine = *p;
    size_t at;
    if (!out_begin(g, &at))
        return false;
    mine.last = g->next - g->failed;
    g->removal_proposed = g->out.must_sync = true;
    entry_put_purge(&g->out.bytes, &mine);
    return out_end(g, at);
}

bool stream_group_remove(struct stream_group *g, const struct entry_remove *r)
{
    size_t at;
    if (!out_begin(g, &at))
        return false;
    g->removal_proposed |= r->seq > 0;
    g->out.must_sync |= !r->no_erase;
    entry_put_remove(&g->out.bytes, r);
    return out_end(g, at);
}

const char *stream_group_refusal(const struct stream_group *g)
{
    return g->refusal[0] != '\0' ? g->refusal : NULL;
}

/* Tells the stream that a proposed message was dropped, so that it will never be applied. */
static void report_dropped_proposal(struct stream_group *g, slice bytes)
{
    struct entry e;
    if (entry_read(bytes, &g->room, &e) != ENTRY_OK ||
        (e.op != ENTRY_MESSAGE && e.op != ENTRY_BATCH && e.op != ENTRY_BATCH_END))
        return;
    const struct stream_entry s = {.kind = STREAM_STORE,
                                   .decision = group_decision_of(&e.message),
                                   .sourced = e.message.sourced,
                                   .ts = e.message.ts,
                                   .message = {.subject = e.message.subject,
                                               .reply = e.message.reply,
                                               .hdr = e.message.hdr,
                                               .data = e.message.data}};
    stream_proposal_dropped(g->stream, &s);
}

static void propose_all(struct stream_group *g)
{
    size_t count = g->out.count;
    if (count == 0)
        return;
    struct raft_entry *list = proposals_to_raft_entries(&g->out);
    enum raft_rc rc =
        !group_leads(g) ? RAFT_NOT_LEADER : g->sink.propose(g->sink.ctx, g->lead.term, list, count);
    if (rc != RAFT_OK) { /* These were the latest proposals, so their message numbers can be used again. */
        g->next = g->out_from;
        g->policy.owed = true; /* A policy entry may have been among the dropped proposals. */
        for (size_t i = 0; i < count; i++)
            report_dropped_proposal(g, list[i].data);
    }
    free(list);
    proposals_clear(&g->out);
    if (g->out.bytes.cap > OUT_KEPT)
        buf_free(&g->out.bytes);
    if (rc == RAFT_NO_MEMORY) /* Sources and retention repeat lost proposals only under a new leader. */
        g->sink.step_down(g->sink.ctx);
}

/* ---- leadership ---- */

void stream_group_on_leader_change(struct stream_group *g, bool we, uint64_t term)
{
    g->lead.won = we ? term : 0;
    g->sink.wake(g->sink.ctx);
}

const struct group_lead *stream_group_lead(const struct stream_group *g)
{
    return &g->lead;
}

void stream_group_serve(struct stream_group *g)
{
    assert(!g->stopped);
    group_lead_become(&g->lead, GROUP_LEADER);
}

/* Returns whether the stream has anything that a new replica lacks. A tier has a manifest before the stream
 * has a message. */
static bool has_contents(const struct stream_group *g)
{
    SCOPED_BUF manifest = {0};
    if (group_state(g).last > 0)
        return true;
    stream_tier_encode(g->stream, &manifest);
    return manifest.len > 0 || manifest.failed;
}

/* Proposes the stream's state as a snapshot entry, and saves a snapshot. The stream has messages that this
 * log lacks, and the entry makes the followers fetch them. Returns false on allocation failure. */
static bool propose_initial_state(struct stream_group *g, bool is_synced, int64_t now)
{
    uint8_t *state = NULL;
    size_t len = 0;
    assert(g->lead.role == GROUP_ELECTED);
    enum store_rc rc = group_encode(g, &state, &len);
    if (rc == STORE_OK) {
        const struct raft_entry e = {RAFT_SNAPSHOT, slice_make(state, len)};
        /* A failure means that another replica leads. */
        (void)g->sink.propose(g->sink.ctx, g->lead.term, &e, 1);
    }
    free(state);
    g->has_state = rc != STORE_NO_MEMORY && (is_synced ? group_draft(g, now) : group_save(g, now));
    return rc != STORE_NO_MEMORY;
}

/* Drops the unsent proposals, numbers the next ones from the stream's end, and tells the stream. */
static void begin_role(struct stream_group *g, int64_t now)
{
    proposals_clear(&g->out);
    g->out_batch = 0;
    g->gap.count = 0;
    g->next = group_state(g).last + g->failed;
    stream_set_leader(g->stream, group_leads(g), now);
}

static void become_follower(struct stream_group *g, int64_t now)
{
    group_lead_become(&g->lead, GROUP_FOLLOWER);
    begin_role(g, now);
}

static bool may_take_lead(const struct stream_group *g)
{
    return group_lead_is_due(&g->lead) && (g->sink.may_lead == NULL || g->sink.may_lead(g->sink.ctx));
}

/* Raft reports an election after all entries of earlier terms are applied, so the stream's end is the log's.
 * If a step fails, the next turn tries again. */
static void take_lead(struct stream_group *g, int64_t now)
{
    assert(!group_leads(g) && stream_ready(g->stream));
    bool is_synced = false;
    if (g->lead.role == GROUP_ALONE) {
        is_synced = stream_sync(g->stream); /* The first entry promises the peers all messages. */
        if (stream_awaits_sync(g->stream) || !stream_set_log(g->stream, stream_group_log(g), now))
            return;
        g->losses = stream_losses(g->stream);
    }
    group_lead_become(&g->lead, GROUP_ELECTED);
    apply_first_seq(g);
    begin_role(g, now);
    bool beyond_log = group_is_replaying(g) || (!g->has_state && has_contents(g));
    group_advance(g, group_state(g).last);
    g->ahead_through = 0;
    if (!g->decides)
        group_follow_configuration(g);
    group_resume(g);
    if (beyond_log && !propose_initial_state(g, is_synced, now)) {
        become_follower(g, now);
        return;
    }
    stream_epochs_begin(g->stream, g->lead.term, g->processed);
    group_policy_restart(g);
    group_propose_policy(g, now);
}

/* ---- turns ---- */

void group_report(struct stream_group *g)
{
    if (g->processed == g->reported_processed && g->applied == g->reported_applied)
        return;
    assert(g->applied <= g->processed);
    g->reported_processed = g->processed;
    g->reported_applied = g->applied;
    g->sink.applied(g->sink.ctx, g->processed, g->applied);
}

void stream_group_turn(struct stream_group *g, int64_t now)
{
    bool more = false;
    if (g->stream == NULL)
        return;
    /* stream_losses counts a failed write only after its rollback has finished. */
    bool rolling_back = !stream_is_durable(g->stream, 0);
    if ((rolling_back || stream_losses(g->stream) != g->losses) && g->lead.role != GROUP_ALONE)
        group_stop(g, STREAM_GROUP_BROKEN, "a write has failed");
    if (stream_ready(g->stream)) {
        group_subscribe_sync(g, true);
        more = group_apply(g, now);
        group_report(g); /* Reporting the applied index may make this replica the leader. */
        if (group_lead_is_lost(&g->lead))
            become_follower(g, now);
        if (may_take_lead(g))
            take_lead(g, now);
        more |= group_peers_turn(g, now);
        stream_tier_hold_reads(g->stream, catchup_fetch_runs(&g->fetch) || g->processed < g->ahead_through);
    }
    stream_turn(g->stream, now);
    if (!stream_ready(g->stream))
        return;
    if (g->gap.count > 0)
        propose_gap(g);
    group_propose_policy(g, now);
    propose_all(g);
    group_save_when_due(g, now);
    if (g->stopped && g->lead.role == GROUP_LEADER)
        group_lead_become(&g->lead, GROUP_ELECTED);
    if (more || may_take_lead(g) || g->out.count > 0)
        g->sink.wake(g->sink.ctx);
}

int64_t stream_group_deadline(const struct stream_group *g)
{
    int64_t at = group_peers_deadline(g);
    if (g->since_entries > 0 && !g->snapshot_pending && g->state_at != STORE_TIME_NONE &&
        (at == STORE_TIME_NONE || g->state_at < at))
        at = g->state_at;
    return at;
}

void stream_group_status(const struct stream_group *g, struct stream_group_status *out)
{
    const struct committed *now = g->log.first;
    *out =
        (struct stream_group_status){.leads = group_leads(g),
                                     .term = g->lead.term,
                                     .failed = g->failed,
                                     .catching_up = catchup_fetch_runs(&g->fetch),
                                     .fetch_postponed = g->postpones_fetch && catchup_fetch_runs(&g->fetch),
                                     .broken = g->stopped,
                                     .applied = g->applied,
                                     .processed = g->processed,
                                     .begun = now != NULL && now->at > 0 ? now->index : g->processed};
}
