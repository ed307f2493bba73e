#include "server/monitor/jsz.h"

#include "base/arena.h"
#include "base/must.h"
#include "server/monitor/stall.h"

#include <stdlib.h>

#define ROW(member, key, type) CODEC_JSON_FIELD(struct jsz_options, member, key, type, 0)

static const struct codec_json_field rows[] = {
    ROW(account, "account", CODEC_JSON_T_STRING),
    ROW(accounts, "accounts", CODEC_JSON_T_BOOL),
    ROW(streams, "streams", CODEC_JSON_T_BOOL),
    ROW(consumers, "consumer", CODEC_JSON_T_BOOL),
    ROW(direct, "direct_consumer", CODEC_JSON_T_BOOL),
    ROW(config, "config", CODEC_JSON_T_BOOL),
    ROW(leader_only, "leader_only", CODEC_JSON_T_BOOL),
    ROW(offset, "offset", CODEC_JSON_T_INT),
    ROW(limit, "limit", CODEC_JSON_T_INT),
    ROW(raft, "raft", CODEC_JSON_T_BOOL),
    ROW(stream_leader_only, "stream_leader_only", CODEC_JSON_T_BOOL),
    ROW(dead_letters, "midge_dead_letters", CODEC_JSON_T_BOOL),
};
static const struct codec_json_table table =
    CODEC_JSON_TABLE("server.JszEventOptions", struct jsz_options, rows);

static void read_query(struct query *q, void *into)
{
    struct jsz_options *o = into;
    o->accounts = query_bool(q, "accounts");
    o->streams = query_bool(q, "streams");
    o->consumers = query_bool(q, "consumers");
    o->direct = query_bool(q, "direct-consumers");
    o->config = query_bool(q, "config");
    o->offset = query_int(q, "offset");
    o->limit = query_int(q, "limit");
    o->leader_only = query_bool(q, "leader-only");
    o->raft = query_bool(q, "raft");
    o->stream_leader_only = query_bool(q, "stream-leader-only");
    o->account = query_string(q, "acc");
}

static const struct view_option_parser options = {.table = &table, .query = read_query};

/* Replies for a server without JetStream, with `disabled: true` and zero counts. */
static void write_disabled(struct view_request *a)
{
    struct codec_json_writer *w = &a->json;
    codec_json_object(w);
    jsz_put_stats(w, &(struct jsz_stats){.memory = 0}, 0);
    view_put_server(a);
    codec_json_put_bool(w, "disabled", true);
    put_object(w, "config");
    codec_json_put_uint(w, "max_memory", 0);
    codec_json_put_uint(w, "max_storage", 0);
    codec_json_object_end(w);
    static const char *const zeros[] = {"streams", "consumers", "messages", "bytes", "total"};
    for (size_t i = 0; i < countof(zeros); i++)
        codec_json_put_uint(w, zeros[i], 0);
    codec_json_object_end(w);
    view_end(a, a->home);
}

static void write_in_job(void *ctx)
{
    struct jsz *z = ctx;
    jsz_write(z);
    jsz_free(z);
}

static void on_gathered(struct jsz *z, struct net_loop *here)
{
    struct view_request *a = z->ask;
    slice account = a->account;
    if (z->refused) {
        jsz_free(z);
        view_fail(a, here, 400, "filtered response: not leader");
    } else if (account.len > 0 && z->shown == 0) {
        const struct accounts *t = accounts_now(&a->monitor->config.host->accounts);
        jsz_free(z);
        if (accounts_find(t, account) == NULL)
            view_fail(a, here, 500, "account \"%.*s\" not found", LOG_SLICE(account));
        else
            view_fail(a, here, 500, "account \"%.*s\" not jetstream enabled", LOG_SLICE(account));
    } else if (z->documents != NULL) {
        view_end_in_job(a, here, write_in_job, z);
    } else {
        write_in_job(z);
        view_end(a, here);
    }
}

struct jsz *jsz_new(struct view_request *a, const struct jsz_options *which)
{
    struct jsz *z = must_calloc(1, sizeof *z);
    struct arena *arena = arena_new(0);
    z->ask = a;
    z->arena = arena;
    z->node = a->monitor->jetstream;
    z->options = *which;
    z->now = env_wall_ns(a->monitor->config.host->env);
    return z;
}

static void start_jsz(struct view_request *a)
{
    struct jsz *z = jsz_new(a, a->view_options);
    jsz_gather(z, on_gathered);
}

static void start_jsz_as_heavy_request(struct view_request *a)
{
    view_begin_heavy(a, start_jsz);
}

void view_jsz(struct view_request *a)
{
    struct jsz_options *o = codec_arena_take(&a->arena, sizeof *o, alignof(struct jsz_options));
    *o = (struct jsz_options){.limit = 0};
    view_count_request(a, MONITOR_JSZ);
    if (!view_read_options(a, &options, o))
        return;
    o->streams = o->streams || o->consumers;
    if (a->account.len > 0)
        o->account = a->account;
    o->accounts = o->accounts || (o->streams && o->account.len == 0);
    a->view_options = o;
    if (a->monitor->jetstream != NULL)
        stall_check(a, STALL_ALL_LOOPS, start_jsz_as_heavy_request, stall_refuse);
    else if (o->leader_only)
        view_fail(a, a->home, 400, "filtered response: not leader");
    else if (a->account.len > 0)
        view_fail(a, a->home, 500, "jetstream not enabled");
    else
        write_disabled(a);
}
