#include "raft/shard.h"

#include "base/must.h"
#include "base/sync_exemption.h"
#include "base/container_of.h"
#include "store/files.h"
#include "store/storage_job.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

/* How long a group waits after a write error before it opens its files again: doubled with each failure. */
#define REOPEN_FIRST (500 * RAFT_MS)
#define REOPEN_MOST  (4 * RAFT_S)

#define LAG_ALLOWED (100 * RAFT_MS)

/* A thing posted to a group, with its bytes behind it. */
struct parcel {
    struct net_task task; /* first */
    struct raft_group *group;
    struct parcel *next;
    size_t subject_len, reply_len, body_len;
    uint8_t bytes[];
};

struct group_list {
    struct raft_group *first, **end;
};

struct raft_group {
    struct raft_shard *shard;
    struct raft_node *node;
    struct raft_upper upper;
    void *upper_ctx;
    struct net_timer timer;
    int64_t due;             /* the engine's deadline, by the loop's clock */
    struct net_timer reopen; /* armed while a write error keeps the node closed */
    int64_t reopen_wait;
    struct raft_group *prev, *next; /* the shard's */
    struct net_task close_task;
    void (*closed)(void *ctx, enum store_rc rc);
    void *closed_ctx;
    struct disk *disk;
    struct storage_port *port;
    char *dir;
    bool remove;           /* the folder when it is closed */
    bool closing;          /* nothing is told to anybody any more */
    bool managed, counted; /* recount */
    bool gone;             /* ... and nothing comes any more: it waits for its last sync */

    bool wants_sync;              /* on the shard's list of those */
    struct raft_group *next_sync; /* in that list */
    bool syncing;                 /* in a batch */
    struct raft_group *next_in_batch;
    bool defers; /* The group is on the shard's `deferred` list. */
    struct raft_group *next_deferred;

    struct parcel *proposals, **proposals_end; /* gathered */
    size_t proposal_count, proposal_bytes;
    struct raft_group *next_proposer; /* on the shard's list of those with proposals */
    bool sync_removal;                /* see raft_group_sync_removal */
};

/* One storage loop's work. */
struct batch {
    struct net_task task; /* first */
    struct raft_shard *shard;
    struct net_loop *storage;
    struct raft_group *groups; /* empty: idle */
};

struct raft_shard {
    struct net_loop *loop;
    struct raft_transport transport;
    void *transport_ctx;
    int64_t hurry;
    struct raft_group *groups;
    atomic_uint group_count;
    struct group_list want_sync;
    struct raft_group *deferred; /* the groups whose syncs wait for `sync_timer` */
    struct net_timer sync_timer;
    struct raft_group *proposers;
    struct net_task turn; /* flush proposals, begin syncs: when the inbox has been drained */
    bool turn_posted;
    bool left_files;            /* a group was closed and its directory kept: it may be opened again */
    unsigned closing;           /* groups that are closed and not freed yet */
    bool leaves;                /* it leads nothing any more */
    struct raft_entry *entries; /* scratch for proposals */
    void (*stopped)(void *ctx);
    void *stopped_ctx;
    unsigned batch_count;
    struct batch batches[];
};

static int64_t now_of(const struct raft_shard *s)
{
    return s->loop->now * s->hurry;
}

/* ---- syncs ---- */

static void list_push(struct group_list *l, struct raft_group *g)
{
    g->next_sync = NULL;
    if (l->first == NULL)
        l->end = &l->first;
    *l->end = g;
    l->end = &g->next_sync;
}

static struct raft_group *list_pop(struct group_list *l)
{
    struct raft_group *g = l->first;
    if (g != NULL)
        l->first = g->next_sync;
    return g;
}

static void next_turn(struct raft_shard *s)
{
    if (s->turn_posted)
        return;
    s->turn_posted = true;
    net_sooner(s->loop, &s->turn); /* the disk works while what was committed is applied */
}

static void free_group(struct raft_group *g);
static void syncs_done(struct net_task *task, struct net_loop *loop);

/* [storage loop] */
static void run_syncs(struct net_task *task, struct net_loop *)
{
    struct batch *b = CONTAINER_OF(task, struct batch, task);
    for (struct raft_group *g = b->groups; g != NULL; g = g->next_in_batch)
        raft_node_sync_run(g->node);
    b->task.fn = syncs_done;
    net_post(b->shard->loop, &b->task);
}

static void syncs_done(struct net_task *task, struct net_loop *)
{
    struct batch *b = CONTAINER_OF(task, struct batch, task);
    struct raft_shard *s = b->shard;
    while (b->groups != NULL) {
        struct raft_group *g = b->groups;
        b->groups = g->next_in_batch;
        g->syncing = false;
        raft_node_sync_end(g->node, now_of(s));
        if (g->gone)
            free_group(g);
    }
    if (s->want_sync.first != NULL)
        next_turn(s);
}

/* The storage is done with what the group has handed over. */
static void on_synced(void *ctx)
{
    struct raft_group *g = ctx;
    struct raft_shard *s = g->shard;
    g->syncing = false;
    raft_node_sync_end(g->node, now_of(s));
    if (s->want_sync.first != NULL)
        next_turn(s);
    if (g->gone)
        free_group(g);
}

/* Groups that have a storage hand over what they wait for; one whose last sync has begun waits for that. */
static void submit_syncs(struct raft_shard *s)
{
    struct group_list all = s->want_sync;
    struct raft_group *g;
    s->want_sync.first = NULL;
    while ((g = list_pop(&all)) != NULL) {
        if (g->syncing && raft_node_sync_extend(g->node)) {
            g->wants_sync = false;
            continue;
        }
        if (g->syncing || !raft_node_has_port(g->node)) {
            list_push(&s->want_sync, g);
            continue;
        }
        g->wants_sync = false;
        g->syncing = raft_node_sync_begin(g->node);
        if (g->syncing)
            raft_node_sync_submit(g->node, on_synced, g);
    }
}

/* Fill the idle storage loops evenly with the groups that wait. A group whose last sync is not over waits for
 * the next round. */
static void begin_syncs(struct raft_shard *s)
{
    size_t waiting = 0, idle = 0;
    submit_syncs(s);
    for (const struct raft_group *g = s->want_sync.first; g != NULL; g = g->next_sync)
        waiting++;
    for (unsigned i = 0; i < s->batch_count; i++)
        idle += s->batches[i].groups == NULL;
    if (idle == 0)
        return;
    size_t share = (waiting + idle - 1) / idle;
    struct group_list later = {0};
    for (unsigned i = 0; i < s->batch_count; i++) {
        struct batch *b = &s->batches[i];
        if (b->groups != NULL)
            continue;
        for (size_t n = 0; n < share && s->want_sync.first != NULL; n++) {
            struct raft_group *g = list_pop(&s->want_sync);
            if (g->syncing || raft_node_has_port(g->node)) {
                list_push(&later, g);
                continue;
            }
            g->wants_sync = false;
            if (raft_node_sync_begin(g->node)) {
                g->syncing = true;
                g->next_in_batch = b->groups;
                b->groups = g;
            }
        }
        if (b->groups != NULL) {
            b->task.fn = run_syncs;
            net_post(b->storage, &b->task);
        }
    }
    struct raft_group *g;
    while ((g = list_pop(&later)) != NULL)
        list_push(&s->want_sync, g);
}

/* ---- the node's host ---- */

static void on_subscribe(void *ctx, slice subject, bool on)
{
    struct raft_group *g = ctx;
    if (!g->closing)
        g->shard->transport.subscribe(g->shard->transport_ctx, g, subject, on);
}

static void on_send(void *ctx, slice subject, slice reply, slice body)
{
    struct raft_group *g = ctx;
    if (!g->closing)
        g->shard->transport.send(g->shard->transport_ctx, g, subject, reply, body);
}

static void on_apply(void *ctx, uint64_t index, uint64_t term, const struct raft_entry *entries, size_t count)
{
    struct raft_group *g = ctx;
    if (!g->closing)
        g->upper.apply(g->upper_ctx, index, term, entries, count);
}

static void on_apply_snapshot(void *ctx, uint64_t index, slice data)
{
    struct raft_group *g = ctx;
    if (!g->closing)
        g->upper.apply_snapshot(g->upper_ctx, index, data);
}

static void reopen_due(void *ctx);

static void reopen_later(struct raft_group *g)
{
    struct raft_shard *s = g->shard;
    g->reopen_wait = g->reopen_wait == 0 ? REOPEN_FIRST : 2 * g->reopen_wait;
    if (g->reopen_wait > REOPEN_MOST)
        g->reopen_wait = REOPEN_MOST;
    net_disarm(s->loop, &g->reopen);
    net_arm(s->loop, &g->reopen, s->loop->now + g->reopen_wait / s->hurry, reopen_due, g);
}

static void reopen_due(void *ctx)
{
    struct raft_group *g = ctx;
    struct raft_shard *s = g->shard;
    uint64_t seed;
    if (g->closing || s->leaves)
        return;
    env_random(s->loop->env, &seed, sizeof seed);
    if (g->syncing || raft_node_reopen(&g->node, now_of(s), env_wall_ns(s->loop->env), seed) != 0)
        reopen_later(g);
}

/* Keeps raft_shard_groups up to date. */
static void recount(struct raft_group *g)
{
    struct raft_status s;
    raft_get_status(raft_node_raft(g->node), &s);
    bool counts = !g->closing && (!g->managed || s.peers.count > 1);
    if (counts && !g->counted)
        atomic_fetch_add_explicit(&g->shard->group_count, 1, memory_order_relaxed);
    else if (!counts && g->counted)
        atomic_fetch_sub_explicit(&g->shard->group_count, 1, memory_order_relaxed);
    g->counted = counts;
}

static void on_note(void *ctx, const struct raft_effect *note)
{
    struct raft_group *g = ctx;
    if (g->closing)
        return;
    if (note->note == RAFT_NOTE_CLOSED)
        reopen_later(g);
    if (note->note == RAFT_NOTE_MEMBERS && g->node != NULL)
        recount(g);
    g->upper.note(g->upper_ctx, note);
}

/* An overloaded shard must not take its own backlog for the silence of a leader: the elections would add to
 * the load. So a member that does not lead sees a deadline only after the messages that came before it. */
static bool is_behind_its_messages(const struct raft_group *g)
{
    const struct raft_shard *s = g->shard;
    struct raft_status status;
    raft_get_status(raft_node_raft(g->node), &status);
    return status.role != RAFT_LEADER && s->transport.lags != NULL &&
           s->transport.lags(s->transport_ctx, g->due - LAG_ALLOWED);
}

static void timer_due(void *ctx)
{
    struct raft_group *g = ctx;
    struct net_loop *l = g->shard->loop;
    if (is_behind_its_messages(g)) {
        net_arm(l, &g->timer, l->now + LAG_ALLOWED, timer_due, g);
        return;
    }
    raft_node_tick(g->node, now_of(g->shard), env_wall_ns(g->shard->loop->env));
}

/* Converts the engine's deadline to the loop's time, rounding up so that the timer never fires early. */
static void on_arm(void *ctx, int64_t deadline)
{
    struct raft_group *g = ctx;
    struct raft_shard *s = g->shard;
    if (deadline == INT64_MAX) {
        net_disarm(s->loop, &g->timer);
        return;
    }
    g->due = (deadline + s->hurry - 1) / s->hurry;
    net_arm(s->loop, &g->timer, g->due, timer_due, g);
}

static void on_want_sync(void *ctx)
{
    struct raft_group *g = ctx;
    if (g->wants_sync || g->gone)
        return;
    g->wants_sync = true;
    list_push(&g->shard->want_sync, g);
    next_turn(g->shard);
}

static void start_deferred_syncs(void *ctx)
{
    struct raft_shard *s = ctx;
    while (s->deferred != NULL) {
        struct raft_group *g = s->deferred;
        s->deferred = g->next_deferred;
        g->defers = false;
        raft_node_end_sync_deferral(g->node, now_of(s));
    }
}

/* All shards' timers fire at the same multiples of the clock, so that their deferred syncs share one write of
 * the journal. */
static void schedule_deferred_sync(void *ctx)
{
    struct raft_group *g = ctx;
    struct raft_shard *s = g->shard;
    int64_t period = RAFT_SYNC_DEFERRAL / s->hurry;
    if (g->defers || g->gone)
        return;
    if (s->deferred == NULL)
        net_arm(s->loop, &s->sync_timer, (s->loop->now / period + 1) * period, start_deferred_syncs, s);
    g->defers = true;
    g->next_deferred = s->deferred;
    s->deferred = g;
}

/* ---- messages and proposals ---- */

static struct parcel *pack(struct raft_group *g, slice subject, slice reply, slice body)
{
    struct parcel *p = malloc(sizeof *p + subject.len + reply.len + body.len);
    if (p == NULL)
        return NULL;
    *p =
        (struct parcel){.group = g, .subject_len = subject.len, .reply_len = reply.len, .body_len = body.len};
    uint8_t *at = p->bytes;
    memcpy(at, slice_ptr(subject), subject.len);
    memcpy(at + subject.len, slice_ptr(reply), reply.len);
    memcpy(at + subject.len + reply.len, slice_ptr(body), body.len);
    return p;
}

static slice body_of(const struct parcel *p)
{
    return slice_make(p->bytes + p->subject_len + p->reply_len, p->body_len);
}

static void take_message(struct net_task *task, struct net_loop *)
{
    struct parcel *p = CONTAINER_OF(task, struct parcel, task);
    struct raft_group *g = p->group;
    if (!g->closing)
        raft_node_message(g->node, now_of(g->shard), slice_make(p->bytes, p->subject_len),
                          slice_make(p->bytes + p->subject_len, p->reply_len), body_of(p));
    free(p);
}

void raft_group_message(struct raft_group *g, slice subject, slice reply, slice body)
{
    struct parcel *p = pack(g, subject, reply, body);
    if (p == NULL)
        return;
    p->task.fn = take_message;
    net_post(g->shard->loop, &p->task);
}

/* What was gathered becomes one event, and the group leaves the list of those with proposals. */
static void step_proposals(struct raft_group *g)
{
    struct raft_shard *s = g->shard;
    struct raft_group **at = &s->proposers;
    size_t n = 0;
    while (*at != g)
        at = &(*at)->next_proposer;
    *at = g->next_proposer;
    for (const struct parcel *p = g->proposals; p != NULL; p = p->next)
        s->entries[n++] = (struct raft_entry){RAFT_NORMAL, body_of(p)};
    enum raft_rc rc = RAFT_IS_CLOSED;
    if (!g->closing) {
        struct raft_event e = {.type = RAFT_EV_PROPOSE, .now = now_of(s), .entries = s->entries, .count = n};
        rc = raft_node_event(g->node, &e, NULL);
    }
    struct parcel *p = g->proposals;
    g->proposals = NULL;
    g->proposal_count = g->proposal_bytes = 0;
    while (p != NULL) {
        struct parcel *next = p->next;
        if (rc != RAFT_OK && g->upper.refused != NULL)
            g->upper.refused(g->upper_ctx, body_of(p), rc);
        free(p);
        p = next;
    }
}

static void take_proposal(struct net_task *task, struct net_loop *)
{
    struct parcel *p = CONTAINER_OF(task, struct parcel, task);
    struct raft_group *g = p->group;
    if (g->proposals == NULL) {
        g->proposals_end = &g->proposals;
        g->next_proposer = g->shard->proposers;
        g->shard->proposers = g;
        next_turn(g->shard);
    }
    *g->proposals_end = p;
    g->proposals_end = &p->next;
    g->proposal_count++;
    g->proposal_bytes += p->body_len;
    if (g->proposal_count == RAFT_SHARD_GATHER_ENTRIES || g->proposal_bytes >= RAFT_SHARD_GATHER_BYTES)
        step_proposals(g);
}

bool raft_group_propose(struct raft_group *g, slice data)
{
    struct parcel *p = pack(g, SLICE_EMPTY, SLICE_EMPTY, data);
    if (p == NULL)
        return false;
    p->task.fn = take_proposal;
    net_post(g->shard->loop, &p->task);
    return true;
}

/* All that was posted before has been taken. */
static void take_turn(struct net_task *task, struct net_loop *)
{
    struct raft_shard *s = CONTAINER_OF(task, struct raft_shard, turn);
    s->turn_posted = false;
    while (s->proposers != NULL)
        step_proposals(s->proposers);
    begin_syncs(s);
}

/* ---- life ---- */

struct raft_shard *raft_shard_new(const struct raft_shard_config *c)
{
    unsigned batches = c->storage == NULL ? 0 : c->storage->count;
    struct raft_shard *s = must_calloc(1, sizeof *s + batches * sizeof s->batches[0]);
    s->entries = must_malloc(RAFT_SHARD_GATHER_ENTRIES * sizeof *s->entries);
    s->loop = c->loop;
    s->transport = *c->transport;
    s->transport_ctx = c->transport_ctx;
    s->hurry = c->hurry > 0 ? c->hurry : 1;
    s->turn.fn = take_turn;
    s->batch_count = batches;
    for (unsigned i = 0; i < batches; i++) {
        s->batches[i].shard = s;
        s->batches[i].storage = &c->storage->loops[i];
    }
    return s;
}

static enum store_rc remove_by_journal(struct raft_group *g)
{
    struct storage_job job = {.dir = g->dir, .sync = true};
    storage_edits_add(&job.edits, JOURNAL_REMOVE, g->dir, NULL, 1, SLICE_EMPTY);
    if (!g->sync_removal || job.edits.error != 0)
        return files_rc(storage_edit_later(g->port, g->dir, &job.edits));
    int rc = storage_run_job(g->port, &job);
    storage_edits_free(&job.edits);
    return files_rc(rc);
}

static enum store_rc remove_files(struct raft_group *g)
{
    BLOCKING_EXEMPT(SYNC_FOR_LIFECYCLE);
    if (g->port != NULL)
        return remove_by_journal(g);
    enum store_rc rc = files_remove_tree(g->disk, g->dir);
    char *slash = strrchr(g->dir, '/');
    if (rc != STORE_OK || !g->sync_removal || slash == NULL)
        return rc;
    *slash = '\0';
    return files_rc(disk_sync_dir(g->disk, g->dir));
}

static void on_drafts_ended(void *group)
{
    free_group(group);
}

static void free_group(struct raft_group *g)
{
    struct raft_shard *s = g->shard;
    net_disarm(s->loop, &g->timer);
    net_disarm(s->loop, &g->reopen);
    if (!g->remove && raft_node_owes_sync(g->node) && raft_node_sync_begin(g->node)) {
        g->syncing = true;
        raft_node_sync_submit(g->node, on_synced, g);
        return;
    }
    if (g->remove)
        raft_node_cancel_drafts(g->node);
    if (raft_node_await_drafts(g->node, on_drafts_ended))
        return;
    if (!g->remove)
        raft_node_leave_files(g->node);
    raft_node_close(g->node);
    enum store_rc rc = g->remove ? remove_files(g) : STORE_OK;
    s->closing--;
    if (g->prev != NULL)
        g->prev->next = g->next;
    else
        s->groups = g->next;
    if (g->next != NULL)
        g->next->prev = g->prev;
    if (g->closed != NULL)
        g->closed(g->closed_ctx, rc);
    free(g->dir);
    free(g);
    if (s->groups == NULL && s->stopped != NULL)
        s->stopped(s->stopped_ctx);
}

unsigned raft_shard_groups(const struct raft_shard *s)
{
    return atomic_load_explicit(&s->group_count, memory_order_relaxed);
}

bool raft_shard_is_closing_groups(const struct raft_shard *s)
{
    return s->closing > 0;
}

void raft_shard_free(struct raft_shard *s)
{
    if (s == NULL)
        return;
    assert(s->groups == NULL);
    free(s->entries);
    free(s);
}

int64_t raft_shard_configure(const struct raft_shard *s, struct raft_node_config *config)
{
    static const struct raft_host host = {.subscribe = on_subscribe,
                                          .send = on_send,
                                          .apply = on_apply,
                                          .apply_snapshot = on_apply_snapshot,
                                          .note = on_note,
                                          .arm = on_arm,
                                          .want_sync = on_want_sync,
                                          .defer_sync = schedule_deferred_sync};
    config->host = &host;
    config->was_open = s->left_files;
    return now_of(s);
}

int raft_group_open(struct raft_shard *s, const struct raft_node_config *config,
                    const struct raft_upper *upper, void *upper_ctx, struct raft_group **out)
{
    struct raft_node_config c = *config;
    struct raft_node *node;
    int64_t now = raft_shard_configure(s, &c);
    int rc = raft_node_open(&c, now, env_wall_ns(s->loop->env), &node);
    if (rc == 0)
        raft_group_start(s, config, node, upper, upper_ctx, out);
    return rc;
}

void raft_group_start(struct raft_shard *s, const struct raft_node_config *config, struct raft_node *node,
                      const struct raft_upper *upper, void *upper_ctx, struct raft_group **out)
{
    struct raft_group *g = must_calloc(1, sizeof *g);
    g->dir = must_strdup(config->dir);
    g->shard = s;
    g->node = node;
    g->disk = config->disk;
    g->port = config->port;
    g->upper = *upper;
    g->upper_ctx = upper_ctx;
    raft_node_adopt(node, g, env_wall_ns(s->loop->env));
    g->next = s->groups;
    if (g->next != NULL)
        g->next->prev = g;
    s->groups = g;
    g->managed = config->raft.managed;
    recount(g);
    *out = g;
    if (raft_node_has_port(node)) /* What the start saves joins the next group commit. */
        raft_node_step_ignoring_result(node, &(struct raft_event){.type = RAFT_EV_START, .now = now_of(s)});
    else
        raft_node_start(node, now_of(s));
    if (s->leaves)
        raft_node_step_ignoring_result(
            g->node, &(struct raft_event){.type = RAFT_EV_OBSERVER, .now = now_of(s), .on = true});
}

static void leave_sync_list(struct raft_group *g)
{
    struct group_list keep = {0};
    struct raft_group *other;
    while ((other = list_pop(&g->shard->want_sync)) != NULL) {
        if (other != g)
            list_push(&keep, other);
    }
    g->shard->want_sync = keep;
}

/* What was posted to the group before lay ahead of this in the inbox. */
static void on_closed(struct net_task *task, struct net_loop *loop)
{
    struct raft_group *g = CONTAINER_OF(task, struct raft_group, close_task);
    if (g->proposals != NULL)
        step_proposals(g);
    if (g->defers) { /* Start all deferred syncs, which saves searching the list for this group. */
        net_disarm(loop, &g->shard->sync_timer);
        start_deferred_syncs(g->shard);
    }
    if (g->wants_sync)
        leave_sync_list(g);
    g->gone = true;
    if (!g->syncing)
        free_group(g); /* else syncs_done does it */
}

void raft_group_sync_removal(struct raft_group *g)
{
    g->sync_removal = true;
}

void raft_group_close(struct raft_group *g, bool remove, void (*closed)(void *ctx, enum store_rc rc),
                      void *ctx)
{
    struct raft_shard *s = g->shard;
    if (g->closing)
        return;
    g->remove = remove;
    g->closed = closed;
    g->closed_ctx = ctx;
    s->transport.forget(s->transport_ctx, g);
    g->closing = true;
    recount(g);
    s->closing++;
    s->left_files |= !remove;
    g->close_task.fn = on_closed;
    net_post(s->loop, &g->close_task);
}

static void tell_all(struct raft_shard *s, const struct raft_event *e)
{
    for (struct raft_group *g = s->groups; g != NULL; g = g->next) {
        if (!g->closing)
            raft_node_step_ignoring_result(g->node, e);
    }
}

void raft_shard_leave(struct raft_shard *s)
{
    s->leaves = true;
    tell_all(s, &(struct raft_event){.type = RAFT_EV_STOP, .now = now_of(s)});
}

void raft_shard_hand_over(struct raft_shard *s, const struct raft_peers *to)
{
    tell_all(s, &(struct raft_event){.type = RAFT_EV_HAND_OVER, .now = now_of(s), .peers = *to});
}

void raft_shard_peer_gone(struct raft_shard *s, raft_id peer)
{
    tell_all(s, &(struct raft_event){.type = RAFT_EV_PEER_GONE, .now = now_of(s), .peer = peer});
}

void raft_shard_stop(struct raft_shard *s, void (*stopped)(void *ctx), void *ctx)
{
    s->stopped = stopped;
    s->stopped_ctx = ctx;
    if (s->groups == NULL)
        stopped(ctx);
    for (struct raft_group *g = s->groups; g != NULL; g = g->next)
        raft_group_close(g, false, NULL, NULL);
}

struct raft_node *raft_group_node(const struct raft_group *g)
{
    return g->node;
}

int64_t raft_group_now(const struct raft_group *g)
{
    return now_of(g->shard);
}

unsigned raft_group_loop(const struct raft_group *g)
{
    return g->shard->loop->index;
}
