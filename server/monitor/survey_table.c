/* Copies the meta group's members and its table of assignments for a survey. */
#include "server/monitor/survey_private.h"

#include "base/arena.h"
#include "base/container_of.h"
#include "base/must.h"

#include <stdlib.h>

#define STEP_ENTRIES 128

struct copying {
    struct net_task task; /* Must be the first member. */
    struct work work;
    struct monitor *monitor;
    struct survey_table *table;
    struct js_assignment_cursor cursor;
    bool assignments, failed;
    void (*done)(void *ctx, struct survey_table *t);
    void *ctx;
};

void survey_table_free(struct survey_table *t)
{
    if (t != NULL)
        arena_free(t->arena);
}

static void count_replica(struct survey_table *t, raft_id peer, bool consumer)
{
    size_t i = 0;
    while (i < t->load_count && t->loads[i].peer != peer)
        i++;
    if (i == SURVEY_SERVERS_MAX)
        return;
    t->load_count += i == t->load_count;
    t->loads[i].peer = peer;
    t->loads[i].streams += !consumer;
    t->loads[i].consumers += consumer;
}

static bool copy_entry(struct survey_table *t, const struct js_assignment_view *v)
{
    const struct js_view_name *last = t->assignments == NULL ? NULL : &t->assignments->name;
    struct survey_assignment *a = arena_alloc(t->arena, sizeof *a + v->peers.count * sizeof a->peers[0]);
    if (a == NULL)
        return false;
    bool same_account = last != NULL && slice_eq(last->account, v->name.account);
    bool same_stream = last != NULL && slice_eq(last->stream, v->name.stream);
    a->name.account = same_account ? last->account : arena_copy(t->arena, v->name.account);
    a->name.stream = same_stream ? last->stream : arena_copy(t->arena, v->name.stream);
    a->name.consumer = arena_copy(t->arena, v->name.consumer);
    a->config = arena_copy(t->arena, v->config);
    a->created = v->created;
    for (size_t i = 0; i < v->peers.count; i++) {
        if (v->peers.items[i].len == sizeof(raft_id))
            a->peers[a->peer_count++] = raft_id_of((const char *)v->peers.items[i].ptr);
    }
    for (size_t i = 0; i < a->peer_count; i++)
        count_replica(t, a->peers[i], a->name.consumer.len > 0);
    a->next = t->assignments;
    t->assignments = a;
    t->count++;
    return !arena_failed(t->arena);
}

static void deliver_table(struct net_task *task, struct net_loop *)
{
    struct copying *c = CONTAINER_OF(task, struct copying, task);
    if (c->failed)
        survey_table_free(c->table);
    c->done(c->ctx, c->failed ? NULL : c->table);
    free(c);
}

static bool on_step(struct work *w, struct net_loop *l)
{
    struct copying *c = CONTAINER_OF(w, struct copying, work);
    const struct js_node *node = c->monitor->jetstream;
    struct js_assignment_view v;
    c->failed = l->stopping;
    for (int n = 1; !c->failed && c->assignments && js_view_next_assignment(node, &c->cursor, &v); n++) {
        c->failed = !copy_entry(c->table, &v);
        if (!c->failed && n == STEP_ENTRIES)
            return true;
    }
    if (!c->failed)
        c->table->member_count = js_view_meta_members(node, c->table->members, SURVEY_SERVERS_MAX);
    c->task.fn = deliver_table;
    net_post(&c->monitor->config.host->loops->loops[0], &c->task);
    return false;
}

static void on_api_loop(struct net_task *task, struct net_loop *l)
{
    struct copying *c = CONTAINER_OF(task, struct copying, task);
    stepper_add(&c->monitor->stepper[l->slot], &c->work);
}

bool survey_copy_table(struct monitor *m, bool assignments, void (*done)(void *ctx, struct survey_table *t),
                       void *ctx)
{
    struct arena *arena = arena_new(0);
    struct survey_table *t = arena_alloc(arena, sizeof *t);
    struct copying *c = t == NULL ? NULL : must_malloc(sizeof *c);
    if (c == NULL) {
        arena_free(arena);
        return false;
    }
    t->arena = arena;
    *c = (struct copying){.task.fn = on_api_loop,
                          .work.step = on_step,
                          .monitor = m,
                          .table = t,
                          .assignments = assignments,
                          .done = done,
                          .ctx = ctx};
    net_post(js_view_api_loop(m->jetstream), &c->task);
    return true;
}
