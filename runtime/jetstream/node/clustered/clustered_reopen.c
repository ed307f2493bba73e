#include "jetstream/node/clustered/clustered_reopen.h"

#include "base/must.h"
#include "base/sync_exemption.h"
#include "jetstream/assignments/group_builder.h"
#include "jetstream/node/clustered/clustered_goals.h"
#include "jetstream/node/clustered/clustered_meta.h"
#include "jetstream/node/clustered/clustered_stored.h"
#include "jetstream/node/clustered/clustered_sweep.h"
#include "jetstream/node/clustered/copy_evidence.h"
#include "jetstream/node/control/control.h"
#include "jetstream/node/replica/replica.h"
#include "jetstream/node/requests/requests.h"

#define DELAY_FIRST NS_PER_SECOND
#define DELAY_MOST  (30 * NS_PER_SECOND)
#define FORGET      (4 * DELAY_MOST) /* The backoff is reset after this long without another failure. */

struct clustered_reopen {
    struct clustered_reopen *next;
    struct js_account *account;
    struct net_timer timer;
    int64_t delay;
    /* If true, the timer starts an attempt to reopen. If false, it frees this record. */
    bool due;
    bool closes;          /* The attempt closes the stream first. */
    struct js_args reset; /* The arguments of a postponed reset. Their `identity` is NULL if there is none. */
    char stream[JS_NAME_MAX + 1];
};

static struct clustered_reopen **find(struct js_clustered *c, const struct js_account *a, slice stream)
{
    struct clustered_reopen **at = &c->reopens;
    while (*at != NULL && ((*at)->account != a || !slice_eq_str(stream, (*at)->stream)))
        at = &(*at)->next;
    return at;
}

static void drop(struct js_clustered *c, struct clustered_reopen **at)
{
    struct clustered_reopen *r = *at;
    *at = r->next;
    net_disarm(c->node->api_loop, &r->timer);
    free(r);
}

/* ---- one attempt to reopen ---- */

/* Returns the stream's assignment if this server is to run it, and `h` is still its hosted stream. */
static const struct asset_stream *assignment_of(const struct js_account *a, slice name,
                                                const struct hosted_stream *h)
{
    const struct js_clustered *c = a->node->clustered;
    if (c->ended || h == NULL || names_get(&a->streams, name) != h || h->control->ending)
        return NULL;
    const struct asset_stream *s = meta_engine_stream(c->table, a->account->name, name);
    return s != NULL && s->stopped == NULL && js_clustered_runs_here(c, &s->now->group) ? s : NULL;
}

/* Returns whether the table may be ahead of the goals, so that it may describe another stream of the name. */
static bool table_may_be_ahead_of_goals(const struct js_clustered *c)
{
    return c->staging || c->failed;
}

/* Posts the goals of the stream and its consumers again. */
static void repost_goals(struct js_clustered *c, const struct asset_stream *s)
{
    struct meta_change m = {.effect = META_RUN, .account = s->account, .stream = s->now};
    bool ok = js_clustered_want(c, &m, true);
    for (size_t i = 0; ok && i < s->consumers.count; i++) {
        const struct asset_consumer *k = s->consumers.items[i].value;
        m.consumer = k->now;
        if (k->now != NULL && k->stopped == NULL && js_clustered_runs_here(c, &k->now->group))
            ok = js_clustered_want(c, &m, true);
    }
    if (ok)
        js_clustered_sweep(c, s);
    else
        js_clustered_lost_goal(c);
}

/* Closes or empties the stream, and then runs it again. Returns false if that has to be tried later. */
static bool restart(struct js_account *a, const struct asset_stream *s, enum js_want want,
                    enum js_removal_reason why)
{
    struct js_goal *g =
        table_may_be_ahead_of_goals(a->node->clustered) ? NULL : js_goal_new(want, s->name, SLICE_EMPTY);
    if (g == NULL)
        return false;
    g->why = why;
    (void)js_goal_post(g, a); /* It cannot fail for a hosted stream. */
    repost_goals(a->node->clustered, s);
    return true;
}

static struct clustered_reopen *schedule_reopen(struct js_account *, slice stream, bool closes,
                                                bool failed_again);

/* Removes the replica's files and runs it again, or schedules that for later. `why->number` is the
 * js_removal_reason. A stream that no longer has a Raft group is left alone, because its files are the only
 * replica. */
static void reset(struct js_account *a, slice stream, const struct js_args *why)
{
    const struct asset_stream *s = assignment_of(a, stream, why->identity);
    if (s == NULL || !group_has_log(&s->now->group) ||
        restart(a, s, JS_WANT_EMPTIED, (enum js_removal_reason)why->number))
        return;
    struct clustered_reopen *r = schedule_reopen(a, stream, false, false);
    r->reset = (struct js_args){.number = why->number, .identity = why->identity};
}

/* Handles the result of `probe`: restarts the replica if `writable->number` is not 0, and otherwise schedules
 * another attempt. The Raft log holds whatever the store has not saved. */
static void on_probe_result(struct js_account *a, slice name, const struct js_args *writable)
{
    const struct asset_stream *s = assignment_of(a, name, writable->identity);
    if (s == NULL)
        return;
    if (group_has_log(&s->now->group) && writable->number != 0 &&
        restart(a, s, JS_WANT_SUSPENDED, JS_REMOVAL_REQUESTED))
        log_inf(a->node->options.log, "JetStream cluster stream '%.*s > %.*s' is opened again",
                LOG_SLICE(s->account), ROOT_TEXT(name));
    else
        schedule_reopen(a, name, group_has_log(&s->now->group), false);
}

/* [stream's loop] Checks whether the stream may be closed, which requires that all its data is durable, and
 * reports the result to the API loop. A store whose write has failed retries in store_maintain. */
static void probe(struct hosted_stream *h, const struct js_args *)
{
    BLOCKING_EXEMPT(SYNC_FOR_REPAIR);
    struct store *store = hosted_stream_is_open(h) ? stream_store(h->engine) : NULL;
    bool writable = store == NULL || (store_maintain(store, js_shard_wall(h->shard)) == STORE_OK &&
                                      store_sync_now(store) == STORE_OK);
    writable = writable && replica_may_reopen(h);
    if (store != NULL)
        hosted_stream_wake(h);
    js_call_api(h->js_account, h->name, on_probe_result, (struct js_args){.number = writable, .identity = h});
}

/* ---- the schedule ---- */

static bool must_postpone_open(const struct js_clustered *c, const struct asset_stream *s)
{
    const struct copy_evidence e = js_copy_of_assignment(c, s->account, s->now);
    return copy_judge(&e).action == COPY_WAIT;
}

static void on_reopen_timer(void *ctx)
{
    struct clustered_reopen *r = ctx;
    struct js_clustered *c = r->account->node->clustered;
    slice name = slice_str(r->stream);
    struct hosted_stream *h = names_get(&r->account->streams, name);
    const struct asset_stream *s = assignment_of(r->account, name, h);
    const struct js_args postponed = r->reset;
    bool closes = r->closes;
    if (!r->due || s == NULL) {
        drop(c, find(c, r->account, name));
        return;
    }
    r->due = r->closes = false;
    r->reset.identity = NULL;
    js_node_arm(c->node, &r->timer, FORGET, on_reopen_timer, r);
    if (postponed.identity != NULL)
        reset(r->account, name, &postponed);
    else if (table_may_be_ahead_of_goals(c) || (!closes && must_postpone_open(c, s)))
        schedule_reopen(r->account, name, closes, false);
    else if (closes)
        js_call_stream(h->shard, h, probe, (struct js_args){.in_order = true});
    else
        repost_goals(c, s);
}

/* Schedules an attempt to reopen the stream, unless one is due already. `failed_again` doubles the delay.
 * Returns the record. */
static struct clustered_reopen *schedule_reopen(struct js_account *a, slice stream, bool closes,
                                                bool failed_again)
{
    struct js_clustered *c = a->node->clustered;
    struct clustered_reopen **at = find(c, a, stream), *r = *at;
    if (r == NULL) {
        r = *at = must_calloc(1, sizeof *r);
        r->account = a;
        r->delay = DELAY_FIRST;
        memcpy(r->stream, stream.ptr, stream.len < JS_NAME_MAX ? stream.len : JS_NAME_MAX);
    } else if (!r->due && failed_again) {
        r->delay = 2 * r->delay < DELAY_MOST ? 2 * r->delay : DELAY_MOST;
    }
    if (!r->due)
        js_node_arm(c->node, &r->timer, r->delay, on_reopen_timer, r);
    r->due = true;
    r->closes |= closes;
    return r;
}

void js_reopen_schedule(struct js_account *a, slice stream, const struct hosted_stream *h, bool closes)
{
    JS_ASSERT_API_LOOP(a->node);
    if (assignment_of(a, stream, h) != NULL)
        schedule_reopen(a, stream, closes, true);
}

void js_reopen_cancel(struct js_clustered *c, slice account, slice stream)
{
    struct clustered_reopen **at = find(c, js_account_find(c->node, account), stream);
    if (*at != NULL)
        drop(c, at);
}

void js_reopen_end(struct js_clustered *c)
{
    JS_ASSERT_API_LOOP(c->node);
    while (c->reopens != NULL)
        drop(c, &c->reopens);
}

void js_reopen_reset(const struct js_report *r)
{
    reset(r->account, r->stream, &(struct js_args){.number = r->number, .identity = r->identity});
}
