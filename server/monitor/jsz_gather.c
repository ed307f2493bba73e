#include "server/monitor/jsz.h"

#include "base/arena.h"
#include "base/array.h"
#include "base/container_of.h"
#include "jetstream/raft_groups/manager.h"
#include "base/must.h"
#include "base/size.h"
#include "server/monitor/dead_letters.h"
#include "server/monitor/stall.h"

#include <stdlib.h>

#define STREAMS_PER_STEP 8 /* The number of streams that one step examines. */

/* The state of one loop's part of the work. */
struct part {
    struct work work; /* Must be the first member. */
    struct net_task task;
    struct gathering *g;
    struct js_view_walk walk;
    uint64_t streams, consumers, messages, bytes, streams_led, consumers_led;
    struct jsz_stream *documents;
};

struct gathering {
    struct net_task task; /* Must be the first member. */
    struct jsz *z;
    void (*done)(struct jsz *z, struct net_loop *here);
    /* The number of loops that have not finished their part yet. */
    atomic_uint left;
    unsigned count;
    struct part parts[];
};

/* ---- streams ---- */

static struct jsz_stream *new_stream_json(const struct jsz *z, struct hosted_stream *h,
                                          const struct js_stream_view *v)
{
    const struct jsz_options *o = &z->options;
    struct jsz_stream *d = must_calloc(1, sizeof *d + v->account.len + v->name.len);
    *d = (struct jsz_stream){.account = slice_make(d->bytes, v->account.len),
                             .name = slice_make(d->bytes + v->account.len, v->name.len)};
    memcpy(d->bytes, v->account.ptr, v->account.len);
    memcpy(d->bytes + v->account.len, v->name.ptr, v->name.len);
    text_init(&d->document);
    struct codec_json_writer w = codec_json_writer_on(&d->document.out);
    w.indent = z->ask->json.indent;
    w.depth = z->ask->account.len > 0 ? 2 : 4; /* The nesting depth of this object in the response. */
    w.value = true;
    codec_json_object(&w);
    js_view_write(h, &w,
                  (o->config ? JS_VIEW_CONFIG : 0) | (o->consumers ? JS_VIEW_CONSUMERS : 0) |
                      (o->direct ? JS_VIEW_DIRECT : 0) | (o->raft ? JS_VIEW_RAFT : 0));
    if (z->dead_letters != NULL && v->leads)
        dead_letter_write_consumer_counts(z->dead_letters, z->node, h, &w);
    codec_json_object_end(&w);
    return d;
}

static void add_stream(struct part *p, struct hosted_stream *h)
{
    const struct jsz *z = p->g->z;
    struct js_stream_view v;
    js_view_stream(h, &v);
    p->streams++;
    p->consumers += v.consumers;
    p->streams_led += v.leads;
    p->consumers_led += v.consumers_led;
    p->messages += v.messages;
    p->bytes += v.bytes;
    if (z->visit != NULL)
        z->visit(z->visit_ctx, (unsigned)(p - p->g->parts), h);
    bool wanted = z->options.streams && (v.leads || !z->options.stream_leader_only);
    struct jsz_stream *d = wanted && jsz_shows(z, v.account) ? new_stream_json(z, h, &v) : NULL;
    if (d == NULL)
        return;
    d->next = p->documents;
    p->documents = d;
}

static void merge_loop_results(struct gathering *g)
{
    struct jsz *z = g->z;
    for (unsigned i = 0; i < g->count; i++) {
        struct part *p = &g->parts[i];
        z->streams += p->streams;
        z->consumers += p->consumers;
        z->streams_led += p->streams_led;
        z->consumers_led += p->consumers_led;
        z->messages += p->messages;
        z->bytes += p->bytes;
        while (p->documents != NULL) {
            struct jsz_stream *d = p->documents;
            p->documents = d->next;
            d->next = z->documents;
            z->documents = d;
        }
    }
}

static bool on_step(struct work *w, struct net_loop *l)
{
    struct part *p = CONTAINER_OF(w, struct part, work);
    struct gathering *g = p->g;
    struct hosted_stream *h = NULL;
    for (int i = 0; i < STREAMS_PER_STEP && (h = js_view_next(&p->walk)) != NULL; i++)
        add_stream(p, h);
    if (h != NULL)
        return true;
    js_view_end(g->z->node, l, &p->walk);
    if (atomic_fetch_sub(&g->left, 1) != 1)
        return false;
    merge_loop_results(g);
    g->done(g->z, l);
    free(g);
    return false;
}

static void start_stream_walk(struct net_task *task, struct net_loop *l)
{
    struct part *p = CONTAINER_OF(task, struct part, task);
    js_view_begin(p->g->z->node, l, &p->walk);
    stepper_add(&p->g->z->ask->monitor->stepper[l->slot], &p->work);
}

/* ---- the meta group ---- */

/* [API loop] Fills in the cluster's part of the statistics, with the JSON of the meta group. `depth` is the
 * nesting depth of that object in the response. */
static void describe_meta(const struct view_request *a, struct jsz_stats *s, unsigned depth)
{
    const struct js_cluster *c = js_node_cluster(a->monitor->jetstream);
    s->ha_assets = c == NULL ? 0 : js_cluster_groups(c);
    s->clock_ahead = c == NULL ? 0 : js_cluster_clock_ahead(c);
    if (c == NULL || js_cluster_meta(c) == NULL)
        return;
    s->meta = must_malloc(sizeof *s->meta);
    text_init(s->meta);
    struct codec_json_writer w = codec_json_writer_on(&s->meta->out);
    w.indent = a->json.indent;
    w.depth = depth;
    w.value = true;
    codec_json_object(&w);
    js_cluster_put_meta(c, &w);
    codec_json_object_end(&w);
}

static void free_meta_json(struct jsz_stats *s)
{
    if (s->meta != NULL)
        text_free(s->meta);
    free(s->meta);
}

/* ---- accounts ---- */

static void add_stats(struct jsz_stats *s, const struct js_account_view *a)
{
    s->memory += a->memory;
    s->storage += a->storage;
    s->reserved_memory += a->reserved_memory;
    s->reserved_storage += a->reserved_storage;
    s->requests += a->requests;
    s->errors += a->errors;
    s->accounts++;
}

/* Corrects `storage` to the use of the local disk, by which peers place streams. The accounts count whole
 * streams, so bytes in the remote tier are subtracted and the tier's cache is added. */
static void adjust_storage_for_tier(const struct js_node *node, struct jsz_stats *s)
{
    struct tier_service_stats tier;
    tier_service_stats(js_view_options(node)->tier, &tier);
    s->storage = (s->storage > tier.remote_bytes ? s->storage - tier.remote_bytes : 0) + tier.cache_bytes;
}

static void add_account(void *ctx, const struct js_account_view *a)
{
    struct jsz *z = ctx;
    add_stats(&z->stats, a);
    ARRAY_MUST_RESERVE(z->accounts, z->account_room, z->account_count + 1, 64);
    z->accounts[z->account_count] = *a;
    z->accounts[z->account_count].tag = arena_copy(z->arena, a->tag);
    z->accounts[z->account_count++].name = arena_copy(z->arena, a->name);
}

static int by_name(const void *a, const void *b)
{
    return slice_cmp(((const struct js_account_view *)a)->name, ((const struct js_account_view *)b)->name);
}

/* Sets z->first and z->shown to the range of accounts that are shown in detail. */
static void choose_page(struct jsz *z)
{
    const struct jsz_options *o = &z->options;
    while (o->account.len > 0 && z->first < z->account_count &&
           !slice_eq(z->accounts[z->first].name, o->account))
        z->first++;
    if (o->account.len > 0 && z->first < z->account_count) {
        z->shown = 1;
    } else if (o->accounts) {
        size_t offset = size_clamp(o->offset), limit = o->limit == 0 ? 1024 : size_clamp(o->limit);
        bool all = o->limit < 0;
        z->first = all ? 0 : offset < z->account_count ? offset : z->account_count;
        z->shown = z->account_count - z->first;
        if (!all && z->shown > limit)
            z->shown = limit;
    }
}

bool jsz_shows(const struct jsz *z, slice account)
{
    for (size_t i = z->first; i < z->first + z->shown; i++) {
        if (slice_eq(z->accounts[i].name, account))
            return true;
    }
    return false;
}

/* Counts a stream that is on disk but is not served, if it belongs to the requested account. */
static void count_unserved(void *ctx, slice account, slice, const char *)
{
    struct jsz *z = ctx;
    z->unserved += slice_eq(account, z->options.account);
}

/* [API loop] Lists the accounts, chooses the page, and then starts the walk of the streams on every loop. */
static void list_accounts_on_api_loop(struct net_task *task, struct net_loop *l)
{
    struct gathering *g = CONTAINER_OF(task, struct gathering, task);
    struct jsz *z = g->z;
    const struct js_cluster *c = js_node_cluster(z->node);
    z->refused = z->options.leader_only && c != NULL && !js_cluster_leads(c);
    if (z->refused) {
        g->done(z, l);
        free(g);
        return;
    }
    js_view_accounts(z->node, add_account, z);
    adjust_storage_for_tier(z->node, &z->stats);
    describe_meta(z->ask, &z->stats, 1);
    if (z->account_count > 1)
        qsort(z->accounts, z->account_count, sizeof *z->accounts, by_name);
    choose_page(z);
    if (z->options.account.len > 0 && z->shown == 0)
        js_view_unserved(z->node, count_unserved, z);
    if (z->options.dead_letters) {
        z->dead_letters = must_calloc(1, sizeof *z->dead_letters);
        dead_letter_subjects_find(z->dead_letters, z->node, true);
    }
    if (z->prepare_visits != NULL)
        z->prepare_visits(z->visit_ctx);
    struct net_loops *loops = l->group;
    /* The count is kept in `n`, because the last loop to finish frees g. */
    for (unsigned i = 0, n = g->count; i < n; i++)
        net_post(&loops->loops[i], &g->parts[i].task);
}

void jsz_gather(struct jsz *z, void (*done)(struct jsz *z, struct net_loop *here))
{
    unsigned count = js_view_options(z->node)->loops->count;
    struct gathering *g = must_calloc(1, sizeof *g + count * sizeof g->parts[0]);
    g->task.fn = list_accounts_on_api_loop;
    g->z = z;
    g->done = done;
    g->count = count;
    atomic_init(&g->left, count);
    for (unsigned i = 0; i < count; i++)
        g->parts[i] = (struct part){.work = {.step = on_step}, .task = {.fn = start_stream_walk}, .g = g};
    net_post(js_view_api_loop(z->node), &g->task);
}

void jsz_free(struct jsz *z)
{
    while (z->documents != NULL) {
        struct jsz_stream *d = z->documents;
        z->documents = d->next;
        text_free(&d->document);
        free(d);
    }
    free_meta_json(&z->stats);
    if (z->dead_letters != NULL)
        dead_letter_subjects_free(z->dead_letters);
    free(z->dead_letters);
    free(z->accounts);
    arena_free(z->arena);
    free(z);
}

/* ---- totals only (jsz_sum) ---- */

struct summing {
    struct net_task task; /* Must be the first member. */
    struct view_request *ask;
    const struct js_node *node;
    void *view_options; /* The request's own view_options, which are saved here during stall_check. */
    struct jsz_stats stats;
    void (*done)(struct view_request *a, const struct jsz_stats *stats);
};

static void add_sum(void *ctx, const struct js_account_view *a)
{
    add_stats(ctx, a);
}

static void cache_totals(struct monitor *m, const struct jsz_stats *stats)
{
    pthread_mutex_lock(&m->lock);
    if (m->last_sums == NULL)
        m->last_sums = must_malloc(sizeof *m->last_sums);
    *m->last_sums = *stats;
    m->last_sums->meta = NULL;
    pthread_mutex_unlock(&m->lock);
}

static void finish_with_cached_totals(struct view_request *a)
{
    struct summing *s = a->view_options;
    pthread_mutex_lock(&a->monitor->lock);
    if (a->monitor->last_sums != NULL)
        s->stats = *a->monitor->last_sums;
    pthread_mutex_unlock(&a->monitor->lock);
    a->view_options = s->view_options;
    s->done(a, &s->stats);
    free(s);
}

static void on_summed(struct net_task *task, struct net_loop *)
{
    struct summing *s = CONTAINER_OF(task, struct summing, task);
    cache_totals(s->ask->monitor, &s->stats);
    s->done(s->ask, &s->stats);
    free_meta_json(&s->stats);
    free(s);
}

static void sum_accounts_on_api_loop(struct net_task *task, struct net_loop *)
{
    struct summing *s = CONTAINER_OF(task, struct summing, task);
    js_view_accounts(s->node, add_sum, &s->stats);
    adjust_storage_for_tier(s->node, &s->stats);
    describe_meta(s->ask, &s->stats, 2);
    task->fn = on_summed;
    net_post(s->ask->home, task);
}

static void begin_sum(struct view_request *a)
{
    struct summing *s = a->view_options;
    a->view_options = s->view_options;
    net_post(js_view_api_loop(s->node), &s->task);
}

void jsz_sum(struct view_request *a, void (*done)(struct view_request *a, const struct jsz_stats *stats))
{
    const struct js_node *node = a->monitor->jetstream;
    if (node == NULL) {
        done(a, NULL);
        return;
    }
    struct summing *s = must_calloc(1, sizeof *s);
    *s = (struct summing){.task = {.fn = sum_accounts_on_api_loop},
                          .ask = a,
                          .node = node,
                          .view_options = a->view_options,
                          .done = done};
    a->view_options = s;
    stall_check(a, STALL_API_LOOP, begin_sum, finish_with_cached_totals);
}
