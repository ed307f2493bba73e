#include "jetstream/node/clustered/clustered_marks.h"

#include "base/must.h"
#include "jetstream/node/clustered/clustered_api.h"
#include "jetstream/node/hosted/hosted_stream.h"

#include <inttypes.h>

/* A barrier removes a consumer of a stream whose name is invalid, so it changes no server's table. */
#define BARRIER_BEGIN "{\"stream\":\"midge.barrier\","
#define BARRIER_MAX   256
#define BARRIER_APART NS_PER_SECOND

/* The marks of one shard. One is in flight at a time. */
struct shard_marks {
    struct net_task post; /* Must be the first member. */
    struct js_shard *shard;
    struct js_mark sent;
    bool in_flight;
    bool owed; /* A goal was posted after the mark `sent`, so the shard needs another mark. */
};

struct clustered_marks {
    struct net_task flush; /* Must be the first member. */
    struct js_clustered *clustered;
    bool flush_queued;
    struct js_mark reported; /* The latest mark from js_marks_report. Its serial is not set. */

    /* A random token that distinguishes this process's barriers from all others. */
    char token[CLUSTERED_TOKEN];

    uint64_t barrier_proposed, barrier_applied;
    int64_t barrier_at; /* no proposal before this time */

    struct shard_marks shards[];
};

static struct shard_marks *marks_of(const struct js_shard *s)
{
    return &s->node->clustered->marks->shards[s->loop->index];
}

/* ---- marks ---- */

static void flush_soon(struct js_clustered *c)
{
    if (c->marks->flush_queued || c->ended)
        return;
    c->marks->flush_queued = true;
    net_soon(c->node->api_loop, &c->marks->flush);
}

static void on_mark_delivered(struct net_task *task, struct net_loop *)
{
    struct shard_marks *m = (struct shard_marks *)task;
    m->in_flight = false;
    flush_soon(m->shard->node->clustered);
}

/* [the shard's loop] Installs the mark, wakes the streams that watch it, and returns the task to the API
 * loop. */
static void receive(struct net_task *task, struct net_loop *)
{
    struct shard_marks *m = (struct shard_marks *)task;
    m->shard->mark = m->sent;
    for (const struct js_mark_watcher *w = m->shard->mark_watchers; w != NULL; w = w->next)
        hosted_stream_wake(w->stream);
    task->fn = on_mark_delivered;
    net_post(m->shard->node->api_loop, task);
}

/* Posts a new mark to each shard that needs one. This runs as a task of its own, so that a mark never falls
 * between the goals of one change. */
static void flush(struct net_task *task, struct net_loop *)
{
    struct clustered_marks *all = (struct clustered_marks *)task;
    const struct js_clustered *c = all->clustered;
    all->flush_queued = false;
    for (unsigned i = 0; i < c->node->shard_count && !c->failed && !c->ended; i++) {
        struct shard_marks *m = &all->shards[i];
        if (m->in_flight || m->shard == c->node->api_shard ||
            (!m->owed && m->sent.index == all->reported.index))
            continue;
        m->sent = (struct js_mark){m->sent.serial + 1, all->reported.index, all->reported.barrier};
        m->owed = false;
        m->in_flight = true;
        m->post.fn = receive;
        net_post(m->shard->loop, &m->post);
    }
}

void js_marks_open(struct js_clustered *c)
{
    struct js_node *n = c->node;
    c->marks = must_calloc(1, sizeof *c->marks + n->shard_count * sizeof c->marks->shards[0]);
    c->marks->flush.fn = flush;
    c->marks->clustered = c;
    for (unsigned i = 0; i < n->shard_count; i++)
        c->marks->shards[i].shard = &n->shards[i];
}

void js_marks_report(struct js_clustered *c)
{
    c->marks->reported = (struct js_mark){.index = c->applied, .barrier = c->marks->barrier_applied};
    flush_soon(c);
}

uint64_t js_marks_next(struct js_clustered *c, const struct js_shard *s)
{
    JS_ASSERT_API_LOOP(c->node);
    marks_of(s)->owed = true;
    flush_soon(c);
    return marks_of(s)->sent.serial + 1;
}

/* ---- barriers ---- */

static slice barrier_entry(const struct clustered_marks *m, char entry[BARRIER_MAX])
{
    int len = snprintf(entry, BARRIER_MAX,
                       "%c" BARRIER_BEGIN "\"name\":\"%.*s-%" PRIu64 "\",\"client\":{\"acc\":\"$G\"},"
                       "\"consumer\":{},\"group\":{\"name\":\"\",\"peers\":[],\"store\":\"file\"}}",
                       META_REMOVE_CONSUMER, CLUSTERED_TOKEN, m->token, m->barrier_proposed);
    return slice_make(entry, (size_t)len);
}

void js_marks_propose_barrier(struct js_clustered *c)
{
    struct clustered_marks *m = c->marks;
    char entry[BARRIER_MAX];
    if (c->ended || c->node->api_loop->now < m->barrier_at)
        return;
    if (m->barrier_proposed == 0)
        js_shard_token(c->node->api_shard, m->token, CLUSTERED_TOKEN);
    m->barrier_at = c->node->api_loop->now + BARRIER_APART;
    m->barrier_proposed = atomic_load(&c->node->member.barriers);
    if (c->lead != NULL) /* If the proposal fails, the stream requests a barrier again. */
        (void)raft_group_propose(js_cluster_meta(c->node->cluster), barrier_entry(m, entry));
    else
        js_clustered_publish(c, SLICE_LIT("$NRG.P._meta_"), SLICE_EMPTY, barrier_entry(m, entry));
}

bool js_marks_take_barrier(struct js_clustered *c, slice entry)
{
    char own[BARRIER_MAX];
    if (entry.len == 0 || !slice_starts(slice_from(entry, 1), SLICE_LIT(BARRIER_BEGIN)))
        return false;
    if (slice_eq(entry, barrier_entry(c->marks, own)))
        c->marks->barrier_applied = c->marks->barrier_proposed;
    return true;
}
