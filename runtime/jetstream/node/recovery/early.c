#include "jetstream/node/consumers/hosted_consumer.h"
#include "base/must.h"
#include "jetstream/node/control/control.h"
#include "jetstream/node/recovery/recovery.h"

/* A stream that is subscribed before its assignment is known. Each of its two tasks goes to the stream's loop
 * and back, so `end` returns last and frees the struct. */
struct early_stream {
    struct js_startup start;
    struct net_task end;
    bool taken;
};

static void free_early(struct early_stream *e)
{
    stored_free_consumers(e->start.goal.consumers);
    stream_config_free(&e->start.config);
    free(e);
}

static void add(struct js_account *a, slice name)
{
    struct early_stream *e = must_calloc(1, sizeof *e);
    int64_t created = stored_read_stream(js_stored(a), name, &e->start.config);
    if (created == STORE_TIME_NONE) {
        free(e);
        return;
    }
    bool wanted = e->start.config.num_replicas <= 1 && slice_eq(e->start.config.name, name);
    struct hosted_stream *h = wanted ? hosted_stream_new(js_node_next_shard(a->node), a, name) : NULL;
    if (h == NULL) {
        free_early(e);
        return;
    }
    names_put(&a->early, e->start.config.name, e);
    e->start.goal = (struct js_goal){
        .stream = h, .created = created, .consumers = stored_read_consumers(js_stored(a), name)};
    js_start_subscribe(&e->start);
}

void js_early_begin(struct js_account *a)
{
    JS_ASSERT_API_LOOP(a->node);
    char dir[DISK_PATH_MAX];
    SCOPED_FILES list = {0};
    /* clustered_stored.c reports a directory that cannot be read. */
    if (root_path(&a->node->root, dir, "%.*s/streams", ROOT_TEXT(a->account->name)) &&
        files_list_dir(a->node->root.disk, dir, &list) == STORE_OK) {
        for (size_t i = 0; i < list.count; i++) {
            slice name = slice_str(list.names[i]);
            if (list.is_dir[i] && list.names[i][0] != '.' && names_get(&a->streams, name) == NULL &&
                names_get(&a->early, name) == NULL)
                add(a, name);
        }
    }
}

static void run_ended(struct net_task *task, struct net_loop *)
{
    free_early(CONTAINER_OF(task, struct early_stream, end));
}

/* [stream's loop] Lets an early stream serve if a goal has taken it over, and otherwise closes and releases
 * it. */
static void run_end(struct net_task *task, struct net_loop *)
{
    const struct early_stream *e = CONTAINER_OF(task, struct early_stream, end);
    struct hosted_stream *h = e->start.goal.shard->stopped ? NULL : e->start.goal.stream;
    if (h != NULL && e->taken) {
        h->awaits_table = false;
        internal_sub_resume(&h->box);
        if (!h->tasks.is_paused) /* Otherwise hosted_stream_resume drops them after the last task. */
            hosted_consumers_drop_prepared(h);
    } else if (h != NULL) {
        (void)hosted_stream_close(h, false); /* It has no store that could fail. */
        hosted_stream_release(h);
    }
    task->fn = run_ended;
    net_post(e->start.goal.shard->node->api_loop, task);
}

static void end(struct js_account *a, slice name)
{
    struct early_stream *e = names_take(&a->early, name);
    const struct hosted_stream *h = names_get(&a->streams, name);
    if (e->taken && (h != e->start.goal.stream || h->control->ending))
        e->start.goal.stream = NULL; /* It was removed meanwhile. */
    e->end.fn = run_end;
    net_post(e->start.goal.shard->loop, &e->end);
}

struct hosted_stream *js_early_take(struct js_account *a, const struct js_goal *g)
{
    struct early_stream *e = names_get(&a->early, g->name);
    if (e == NULL)
        return NULL;
    if (e->taken || g->replica != NULL || g->created != e->start.goal.created ||
        !js_lists_equal(e->start.config.subjects.items, e->start.config.subjects.count,
                        g->config->subjects.items, g->config->subjects.count)) {
        end(a, g->name);
        return NULL;
    }
    e->taken = true;
    return e->start.goal.stream;
}

void js_early_end(struct js_account *a)
{
    JS_ASSERT_API_LOOP(a->node);
    while (a->early.count > 0)
        end(a, a->early.items[a->early.count - 1].name);
}

void js_early_free(struct js_account *a)
{
    for (size_t i = 0; i < a->early.count; i++)
        free_early(a->early.items[i].value);
    free(a->early.items);
}
