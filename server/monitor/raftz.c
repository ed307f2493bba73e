/* /raftz: the Raft groups of one account of which this server is a member. Each loop writes the JSON of its
 * own groups, one stream in each step. */
#include "base/container_of.h"
#include "base/must.h"
#include "server/monitor/view_request.h"
#include "server/monitor/stepper.h"

#include "jetstream/raft_groups/manager.h"
#include "jetstream/node/view.h"
#include "server/monitor/stall.h"

#include <stdlib.h>

struct raftz_options {
    slice account, group;
};

struct group {
    struct group *next;
    struct text document; /* The group's JSON, indented for its place in the response. */
    slice name;
    uint8_t bytes[];
};

/* The state of one loop's part of the work. */
struct part {
    struct work work; /* Must be the first member. */
    struct net_task task;
    struct raftz *z;
    struct js_view_walk walk;
    struct group *groups;
};

struct raftz {
    struct net_task task; /* Must be the first member. */
    struct view_request *ask;
    struct js_node *node;
    struct raftz_options options;
    /* The number of loops that have not finished their part yet. */
    atomic_uint left;
    unsigned count;
    struct part parts[];
};

#define ROW(member, key) CODEC_JSON_FIELD(struct raftz_options, member, key, CODEC_JSON_T_STRING, 0)
static const struct codec_json_field rows[] = {ROW(account, "account"), ROW(group, "group")};
static const struct codec_json_table table =
    CODEC_JSON_TABLE("server.RaftzEventOptions", struct raftz_options, rows);

static void read_query(struct query *q, void *into)
{
    struct raftz_options *o = into;
    o->account = query_string(q, "acc");
    o->group = query_string(q, "group");
}

/* ---- the answer ---- */

static int by_name(const void *a, const void *b)
{
    return slice_cmp((*(const struct group *const *)a)->name, (*(const struct group *const *)b)->name);
}

static size_t list_groups(const struct raftz *z, struct group **list)
{
    size_t n = 0;
    for (unsigned i = 0; i < z->count; i++) {
        for (struct group *g = z->parts[i].groups; g != NULL; g = g->next) {
            if (list != NULL)
                list[n] = g;
            n++;
        }
    }
    return n;
}

static void write_answer(struct raftz *z)
{
    struct codec_json_writer *w = &z->ask->json;
    size_t count = list_groups(z, NULL);
    struct group **list = must_malloc((count + 1) * sizeof *list);
    codec_json_object(w);
    if (count > 0) {
        list_groups(z, list);
        qsort(list, count, sizeof *list, by_name);
        codec_json_key(w, z->options.account);
        codec_json_object(w);
        for (size_t i = 0; i < count; i++) {
            codec_json_key(w, list[i]->name);
            codec_json_raw(w, codec_out_slice(&list[i]->document.out));
        }
        codec_json_object_end(w);
    }
    codec_json_object_end(w);
    free(list);
}

static void reply_and_free(struct raftz *z, struct net_loop *here)
{
    struct view_request *a = z->ask;
    write_answer(z);
    for (unsigned i = 0; i < z->count; i++) {
        while (z->parts[i].groups != NULL) {
            struct group *g = z->parts[i].groups;
            z->parts[i].groups = g->next;
            text_free(&g->document);
            free(g);
        }
    }
    free(z);
    view_end(a, here);
}

/* ---- gathering ---- */

static void add_group(void *ctx, slice name, const struct raft_group *group)
{
    struct part *p = ctx;
    const struct raftz *z = p->z;
    if (z->options.group.len > 0 && !slice_eq(z->options.group, name))
        return;
    struct group *g = must_malloc(sizeof *g + name.len);
    memcpy(g->bytes, slice_ptr(name), name.len);
    g->name = slice_make(g->bytes, name.len);
    text_init(&g->document);
    struct codec_json_writer w = codec_json_writer_on(&g->document.out);
    w.indent = z->ask->json.indent;
    w.depth = 2;
    w.value = true;
    js_group_put(js_node_cluster(z->node), group, &w);
    g->next = p->groups;
    p->groups = g;
}

static bool on_step(struct work *w, struct net_loop *l)
{
    struct part *p = CONTAINER_OF(w, struct part, work);
    struct raftz *z = p->z;
    struct hosted_stream *h = js_view_next(&p->walk);
    if (h != NULL) {
        struct js_stream_view v;
        js_view_stream(h, &v);
        if (slice_eq(v.account, z->options.account))
            js_view_groups(h, add_group, p);
        return true;
    }
    js_view_end(z->node, l, &p->walk);
    if (atomic_fetch_sub(&z->left, 1) == 1)
        reply_and_free(z, l);
    return false;
}

static void start_stream_walk(struct net_task *task, struct net_loop *l)
{
    struct part *p = CONTAINER_OF(task, struct part, task);
    js_view_begin(p->z->node, l, &p->walk);
    stepper_add(&p->z->ask->monitor->stepper[l->slot], &p->work);
}

/* [API loop] Adds the meta group, which belongs to the system account, and then starts the walk on every
 * loop. */
static void start_on_api_loop(struct net_task *task, struct net_loop *l)
{
    struct raftz *z = CONTAINER_OF(task, struct raftz, task);
    struct net_loops *loops = l->group;
    const struct account *system = accounts_system(accounts_now(&z->ask->monitor->config.host->accounts));
    const struct raft_group *meta = js_cluster_meta(js_node_cluster(z->node));
    if (meta != NULL && system != NULL && slice_eq(system->name, z->options.account))
        add_group(&z->parts[l->index], SLICE_LIT("_meta_"), meta);
    /* The count is kept in `n`, because the last loop to finish frees z. */
    for (unsigned i = 0, n = z->count; i < n; i++)
        net_post(&loops->loops[i], &z->parts[i].task);
}

static void start_raftz(struct view_request *a)
{
    unsigned count = net_workers(a->home->group)->count;
    struct raftz *z = must_calloc(1, sizeof *z + count * sizeof z->parts[0]);
    z->task.fn = start_on_api_loop;
    z->ask = a;
    z->node = a->monitor->jetstream;
    z->options = *(const struct raftz_options *)a->view_options;
    z->count = count;
    atomic_init(&z->left, count);
    for (unsigned i = 0; i < count; i++)
        z->parts[i] = (struct part){.work = {.step = on_step}, .task = {.fn = start_stream_walk}, .z = z};
    net_post(js_view_api_loop(z->node), &z->task);
}

static void start_raftz_as_heavy_request(struct view_request *a)
{
    view_begin_heavy(a, start_raftz);
}

/* Copies an account's name into the request's arena, because a reload may remove the account during the
 * request. */
static slice copy_to_request(struct view_request *a, slice name)
{
    uint8_t *copy = codec_arena_take(&a->arena, name.len, 1);
    if (copy != NULL)
        memcpy(copy, name.ptr, name.len);
    return copy == NULL ? SLICE_EMPTY : slice_make(copy, name.len);
}

void view_raftz(struct view_request *a)
{
    static const struct view_option_parser how = {.table = &table, .query = read_query};
    struct raftz_options *o = codec_arena_take(&a->arena, sizeof *o, alignof(struct raftz_options));
    const struct account *system = accounts_system(accounts_now(&a->monitor->config.host->accounts));
    *o = (struct raftz_options){.account = SLICE_EMPTY};
    if (!view_read_options(a, &how, o))
        return;
    a->view_options = o;
    if (o->account.len == 0 && system != NULL)
        o->account = copy_to_request(a, system->name);
    if (a->monitor->jetstream == NULL || js_node_cluster(a->monitor->jetstream) == NULL)
        view_fail(a, a->home, 404, "No Raft nodes registered");
    else if (o->account.len == 0)
        view_fail(a, a->home, 404, "No Raft nodes returned, check supplied filters");
    else
        stall_check(a, STALL_ALL_LOOPS, start_raftz_as_heavy_request, stall_refuse);
}
