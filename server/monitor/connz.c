#include "server/monitor/connz_private.h"

#include "base/must.h"
#include "client/closed.h"

#include <stdlib.h>

/* The most connections that a loop writes itself. A longer list is written in a job. */
#define BATCH_SIZE 64

bool connz_passes_filters(const struct connz_options *o, uint64_t cid, slice user, slice mqtt_client)
{
    return (o->cid == 0 || cid == o->cid) && (o->user.len == 0 || slice_eq(user, o->user)) &&
           (o->mqtt_client.len == 0 || slice_eq(mqtt_client, o->mqtt_client));
}

static void free_connz(struct connz *z)
{
    for (size_t i = 0; i < z->count; i++)
        client_view_drop(z->views[i]);
    free(z->views);
    free(z);
}

/* ---- closed connections ---- */

static bool closed_conn_matches(const struct connz *z, const struct client_view *v)
{
    const struct connz_options *o = &z->options;
    /* The requested cid was already found among the open connections. */
    bool found = o->cid > 0 && z->count > 0;
    return !found && connz_passes_filters(o, v->cid, v->user, v->mqtt_client);
}

static void add_closed_connections(struct connz *z)
{
    size_t count;
    struct closed_ring *ring = z->ask->monitor->config.host->closed;
    struct client_view **all = closed_ring_all(ring, &count);
    z->views = must_realloc(z->views, (z->count + count + 1) * sizeof(struct client_view *));
    for (size_t i = 0; all != NULL && i < count; i++) {
        struct client_view *v = all[i];
        bool here = z->options.account.len == 0 || slice_eq(v->account, z->options.account);
        here = here && closed_conn_matches(z, v);
        z->total += here;
        if (here)
            z->views[z->count++] = v;
        else
            client_view_drop(v);
    }
    free(all);
}

/* ---- the answer ---- */

static void write_in_job(void *ctx)
{
    struct connz *z = ctx;
    connz_write(z);
    free_connz(z);
}

static void on_gathered(struct connz *z, struct net_loop *here)
{
    struct view_request *a = z->ask;
    if (z->options.state != CONNZ_CLOSED)
        connz_add_leafs(z);
    if (z->options.state != CONNZ_OPEN)
        add_closed_connections(z);
    if (z->count > BATCH_SIZE) {
        view_end_in_job(a, here, write_in_job, z);
        return;
    }
    write_in_job(z);
    view_end(a, here);
}

/* Replies to a request for an unknown account as the Go server does: with an empty server_id and a null
 * list. */
static void reply_unknown_account(struct view_request *a, const struct connz_options *o)
{
    struct codec_json_writer *w = &a->json;
    codec_json_object(w);
    codec_json_put_string(w, "server_id", SLICE_EMPTY);
    put_time(w, "now", env_wall_ns(a->monitor->config.host->env));
    codec_json_put_uint(w, "num_connections", 0);
    codec_json_put_uint(w, "total", 0);
    codec_json_put_int(w, "offset", o->offset);
    codec_json_put_int(w, "limit", o->limit);
    codec_json_key(w, SLICE_LIT("connections"));
    codec_json_null(w);
    codec_json_object_end(w);
    view_end(a, a->home);
}

static void start_connz(struct view_request *a)
{
    struct connz *z = must_calloc(1, sizeof *z);
    z->ask = a;
    z->now = env_wall_ns(a->monitor->config.host->env);
    z->options = *(const struct connz_options *)a->view_options;
    if (z->options.state == CONNZ_CLOSED)
        on_gathered(z, a->home);
    else
        connz_gather(z, on_gathered);
}

void view_connz(struct view_request *a)
{
    char error[QUERY_ERROR_MAX];
    struct connz_options *o = codec_arena_take(&a->arena, sizeof *o, alignof(struct connz_options));
    *o = (struct connz_options){.limit = 0};
    if (!view_read_options(a, &connz_options, o))
        return;
    view_count_request(a, MONITOR_CONNZ);
    if (a->account.len > 0)
        o->account = a->account;
    if (!connz_validate(o, error)) {
        view_fail(a, a->home, 400, "%s", error);
    } else if (o->account.len > 0 &&
               accounts_find(accounts_now(&a->monitor->config.host->accounts), o->account) == NULL) {
        reply_unknown_account(a, o);
    } else {
        a->view_options = o;
        view_begin_heavy(a, start_connz);
    }
}
