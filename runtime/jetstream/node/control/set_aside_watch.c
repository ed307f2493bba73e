#include "jetstream/directory/reseal.h"
#include "base/must.h"
#include "jetstream/node/control/removal.h"
#include "jetstream/node/hosted/hosted_stream.h"

#define CHECK_INTERVAL (10 * NS_PER_SECOND)

struct js_set_aside {
    struct net_task relist; /* must be first */
    atomic_bool posted;     /* [any] `relist` is in the API loop's inbox */
    struct js_node *node;
    struct set_aside_list list;
    _Atomic uint64_t count, bytes; /* [any] */
    struct net_timer timer;
};

static void list_items(struct js_set_aside *w)
{
    struct set_aside_list list;
    uint64_t bytes = 0;
    enum store_rc rc = set_aside_list(&w->node->root, &list);
    if (rc != STORE_OK) {
        log_err(w->node->options.log, "JetStream could not list what is set aside: %s", store_rc_text(rc));
        set_aside_list_free(&list);
        return;
    }
    set_aside_list_free(&w->list);
    w->list = list;
    for (size_t i = 0; i < list.count; i++)
        bytes += list.items[i].bytes;
    atomic_store(&w->count, list.count);
    atomic_store(&w->bytes, bytes);
}

static bool has_lost_item(const struct js_set_aside *w)
{
    char path[DISK_PATH_MAX];
    for (size_t i = 0; i < w->list.count; i++) {
        if (set_aside_path(&w->node->root, &w->list.items[i], path) && !root_has(&w->node->root, path))
            return true;
    }
    return false;
}

static bool is_replaced(const struct js_node *n, const struct set_aside_item *item)
{
    if (!slice_eq_str(item->reason, js_removal_word(JS_REMOVAL_DIVERGED)))
        return false;
    const struct hosted_stream *h = js_node_hosted(n, item->account, item->stream);
    if (h == NULL)
        return false;
    uint64_t next_seq = atomic_load(&h->role.whole_below);
    return set_aside_is_replaced(item, (struct whole_copy){next_seq, atomic_load(&h->role.whole_since)});
}

static void discard_replaced(struct js_set_aside *w)
{
    for (size_t i = 0; i < w->list.count; i++) {
        const struct set_aside_item *item = &w->list.items[i];
        if (!is_replaced(w->node, item))
            continue;
        enum store_rc rc = set_aside_discard(&w->node->root, item);
        log_at(w->node->options.log, rc == STORE_OK ? LOG_INF : LOG_ERR,
               "JetStream stream '%.*s > %.*s' has a new copy, and discards %.*s: %s",
               ROOT_TEXT(item->account), ROOT_TEXT(item->stream), ROOT_TEXT(item->id), store_rc_text(rc));
    }
}

static void check_items(void *ctx)
{
    struct js_set_aside *w = ctx;
    struct net_loop *l = w->node->api_loop;
    discard_replaced(w);
    if (has_lost_item(w))
        list_items(w);
    net_disarm(l, &w->timer);
    if (w->list.count == 0)
        return;
    js_event_raise(w->node, JS_EVENT_ITEMS_REMAIN);
    net_arm(l, &w->timer, l->now + CHECK_INTERVAL, check_items, w);
}

static void run_relist(struct net_task *task, struct net_loop *)
{
    struct js_set_aside *w = (struct js_set_aside *)task;
    atomic_store(&w->posted, false);
    if (w->node->api_shard->stopped)
        return;
    list_items(w);
    check_items(w);
}

void js_set_aside_open(struct js_node *n)
{
    struct js_set_aside *w = n->set_aside = must_calloc(1, sizeof *w);
    w->relist.fn = run_relist;
    w->node = n;
    list_items(w);
    for (size_t i = 0; i < w->list.count; i++)
        reseal_item_or_log(&n->root, &w->list.items[i], n->options.log);
}

void js_set_aside_start(struct js_node *n)
{
    JS_ASSERT_API_LOOP(n);
    check_items(n->set_aside);
}

void js_set_aside_stop(struct js_node *n)
{
    JS_ASSERT_API_LOOP(n);
    net_disarm(n->api_loop, &n->set_aside->timer);
}

void js_set_aside_free(struct js_node *n)
{
    if (n->set_aside != NULL)
        set_aside_list_free(&n->set_aside->list);
    free(n->set_aside);
}

void js_set_aside_changed(struct js_node *n)
{
    if (!atomic_exchange(&n->set_aside->posted, true))
        net_post(n->api_loop, &n->set_aside->relist);
}

const struct set_aside_list *js_set_aside_items(const struct js_node *n)
{
    JS_ASSERT_API_LOOP(n);
    return &n->set_aside->list;
}

enum store_rc js_set_aside_purge(struct js_node *n, slice account)
{
    JS_ASSERT_API_LOOP(n);
    struct js_set_aside *w = n->set_aside;
    enum store_rc rc = STORE_OK;
    list_items(w);
    for (size_t i = 0; rc == STORE_OK && i < w->list.count; i++) {
        if (slice_eq(w->list.items[i].account, account))
            rc = set_aside_discard(&n->root, &w->list.items[i]);
    }
    js_set_aside_changed(n);
    return rc;
}

struct js_set_aside_totals js_view_set_aside(const struct js_node *n)
{
    return (struct js_set_aside_totals){atomic_load(&n->set_aside->count), atomic_load(&n->set_aside->bytes)};
}
