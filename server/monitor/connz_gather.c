/* Collects the open clients of all loops for /connz. Each loop first selects the clients that can be on the
 * page, and then copies their data. */
#include "server/monitor/connz_private.h"

#include "base/container_of.h"
#include "net/walk.h"
#include "server/monitor/stepper.h"

#include "base/heap.h"
#include "base/must.h"

#include <stdlib.h>

/* The limits on the work of one step. */
#define SCANS_PER_STEP  256 /* clients examined */
#define COPIES_PER_STEP 32  /* clients copied */

/* A client that is among the first so far in the requested order. The pick holds a reference to its
 * connection. */
struct pick {
    int64_t rank;
    uint64_t cid;
    struct net_conn *conn;
};

HEAP_STRUCT(picks, struct pick);

/* The state of one loop's part of the work. */
struct part {
    struct work work; /* Must be the first member. */
    struct net_task task;
    struct gathering *g;
    struct net_walk walk;
    bool walking;
    uint64_t total;
    size_t want;        /* The most picks to keep: offset + limit. */
    struct picks picks; /* A heap whose top is the pick that sorts last. */
    /* The number of picks that have been processed, with or without a snapshot. */
    size_t copied;
    /* The snapshots of the picked clients made so far. A client that has closed since it was picked gets
     * none. */
    struct client_view **views;
    size_t view_count;
    size_t sub_at; /* The position up to which the subscriptions of the last view are copied. */
    /* The subscriptions of the last view are not completely copied yet. */
    bool in_subs;
};

struct gathering {
    struct connz *z;
    void (*done)(struct connz *z, struct net_loop *here);
    /* The number of loops that have not finished their part yet. */
    atomic_uint left;
    unsigned count;
    struct part parts[];
};

/* ---- the heap of picks ---- */

static bool sorts_after(const struct pick *a, const struct pick *b)
{
    return a->rank != b->rank ? a->rank > b->rank : a->cid > b->cid;
}

HEAP_FUNCTIONS(picks, sorts_after, HEAP_UNPLACED)

/* Keeps the client if it is among the first `want` in the sort order. In a full heap it replaces the pick
 * that sorts last. */
static void offer_pick(struct part *p, const struct pick *one)
{
    if (p->picks.count < p->want && picks_push(&p->picks, *one)) {
        net_conn_hold(one->conn);
    } else if (p->picks.count > 0 && sorts_after(&p->picks.items[0], one)) {
        net_conn_hold(one->conn);
        net_conn_unhold(p->picks.items[0].conn);
        p->picks.items[0] = *one;
        picks_fix(&p->picks, 0);
    }
}

/* ---- selecting clients ---- */

static void examine_client(struct part *p, struct client *c, struct net_conn *conn)
{
    const struct connz *z = p->g->z;
    const struct connz_options *o = &z->options;
    struct client_key key;
    client_key(c, &key);
    if (o->account.len > 0 && (key.account == NULL || !slice_eq(key.account->name, o->account)))
        return;
    if (!connz_passes_filters(o, key.cid, key.user, key.mqtt_client) ||
        (o->filter_subject.len > 0 && !client_overlaps(c, o->filter_subject)))
        return;
    p->total++;
    struct pick one = {.rank = (int64_t)key.cid, .cid = key.cid, .conn = conn};
    if (o->order != CONNZ_BY_CID) {
        struct client_view numbers = {0};
        client_view_update_counters(&numbers, c);
        one.rank = connz_rank(o->order, &numbers, z->now);
    }
    offer_pick(p, &one);
}

static void scan_clients(struct part *p, struct net_loop *l)
{
    struct net_conn *conn = NULL;
    for (int i = 0; i < SCANS_PER_STEP && (conn = net_walk_next(&p->walk)) != NULL; i++) {
        struct client *c = client_of_conn(conn);
        if (c != NULL)
            examine_client(p, c, conn);
    }
    if (conn != NULL)
        return;
    net_walk_end(l, &p->walk);
    p->walking = false;
}

/* ---- copying ---- */

/* Copies the next block of subscriptions of the client that was copied last, and releases its connection
 * after the last block. */
static void copy_subs(struct part *p)
{
    struct net_conn *conn = p->picks.items[p->copied - 1].conn;
    struct client *c = client_of_conn(conn);
    p->in_subs = c != NULL && client_view_add_subs(p->views[p->view_count - 1], c, &p->sub_at);
    if (!p->in_subs)
        net_conn_unhold(conn);
}

static void copy_next_client(struct part *p)
{
    const struct connz_options *o = &p->g->z->options;
    struct net_conn *conn = p->picks.items[p->copied++].conn;
    struct client *c = client_of_conn(conn); /* NULL if the client has closed since it was picked. */
    struct client_view *v = c == NULL ? NULL : client_view_new(c);
    if (v == NULL) {
        net_conn_unhold(conn);
        return;
    }
    p->views[p->view_count++] = v;
    if (o->auth)
        client_view_add_cert(v, c);
    p->sub_at = 0;
    p->in_subs = true;
    if (o->subs || o->subs_detail) {
        copy_subs(p);
    } else {
        p->in_subs = false;
        net_conn_unhold(conn);
    }
}

static void copy(struct part *p)
{
    if (p->in_subs) {
        copy_subs(p); /* A large set of subscriptions is copied one block in each step. */
        return;
    }
    for (int i = 0; i < COPIES_PER_STEP && p->copied < p->picks.count && !p->in_subs; i++)
        copy_next_client(p);
}

/* ---- merging the results of the loops ---- */

static void merge_loop_results(struct gathering *g)
{
    struct connz *z = g->z;
    size_t count = 0;
    for (unsigned i = 0; i < g->count; i++)
        count += g->parts[i].view_count;
    z->views = must_malloc((count + 1) * sizeof(struct client_view *));
    for (unsigned i = 0; i < g->count; i++) {
        struct part *p = &g->parts[i];
        z->total += p->total;
        for (size_t k = 0; k < p->view_count; k++)
            z->views[z->count++] = p->views[k];
        free(p->views);
        picks_free(&p->picks);
    }
}

static bool on_step(struct work *w, struct net_loop *l)
{
    struct part *p = CONTAINER_OF(w, struct part, work);
    struct gathering *g = p->g;
    if (p->walking) {
        scan_clients(p, l);
        return true;
    }
    if (p->views == NULL)
        p->views = must_malloc((p->picks.count + 1) * sizeof(struct client_view *));
    if (p->copied < p->picks.count || p->in_subs) {
        copy(p);
        return true;
    }
    if (atomic_fetch_sub(&g->left, 1) != 1)
        return false;
    merge_loop_results(g);
    g->done(g->z, l);
    free(g);
    return false;
}

static void start_scan_on_loop(struct net_task *task, struct net_loop *l)
{
    struct part *p = CONTAINER_OF(task, struct part, task);
    net_walk_begin(l, &p->walk);
    p->walking = true;
    stepper_add(&p->g->z->ask->monitor->stepper[l->slot], &p->work);
}

void connz_gather(struct connz *z, void (*done)(struct connz *z, struct net_loop *here))
{
    struct view_request *a = z->ask;
    struct net_loops *loops = a->monitor->config.host->loops;
    struct gathering *g = must_calloc(1, sizeof *g + loops->count * sizeof g->parts[0]);
    /* The sum cannot overflow, because both are non-negative int64 values. */
    uint64_t want = (uint64_t)z->options.offset + (uint64_t)z->options.limit;
    g->z = z;
    g->done = done;
    g->count = loops->count;
    atomic_init(&g->left, loops->count);
    for (unsigned i = 0; i < loops->count; i++)
        g->parts[i] = (struct part){.work = {.step = on_step},
                                    .task = {.fn = start_scan_on_loop},
                                    .g = g,
                                    .want = want > SIZE_MAX ? SIZE_MAX : (size_t)want};
    /* The count is kept in `n`, because the last loop to finish frees g. */
    for (unsigned i = 0, n = loops->count; i < n; i++)
        net_post(&loops->loops[i], &g->parts[i].task);
}
