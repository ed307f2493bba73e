/* /subsz: subscription statistics, and one page of subscriptions. The sublists are scanned in steps. The page
 * is written to a separate text, because the total precedes it in the response. */
#include "server/monitor/subsz.h"

#include "base/container_of.h"
#include "base/must.h"
#include "client/client_view.h"
#include <midge/subject.h>

#include <stdlib.h>

#define STEPS 4 /* The number of sublist scan steps in one step of the stepper. */

struct subsz_options {
    int64_t offset, limit;
    bool subs;
    slice account, test;
};

struct subsz {
    struct work work; /* Must be the first member. */
    struct view_request *ask;
    struct subsz_options options;
    int64_t now;
    struct sublist_stats stats;
    size_t account; /* The index of the next account to scan. */
    /* The account that is being scanned, with a reference held, or NULL. */
    struct account *at;
    struct sublist_scan scan;
    uint64_t total;
    struct text list;
    struct codec_json_writer json; /* The writer that appends to `list`. */
};

/* ---- options ---- */

#define ROW(member, key, type) CODEC_JSON_FIELD(struct subsz_options, member, key, type, 0)

static const struct codec_json_field rows[] = {
    ROW(offset, "offset", CODEC_JSON_T_INT),       ROW(limit, "limit", CODEC_JSON_T_INT),
    ROW(subs, "subscriptions", CODEC_JSON_T_BOOL), ROW(account, "account", CODEC_JSON_T_STRING),
    ROW(test, "test", CODEC_JSON_T_STRING),
};
static const struct codec_json_table table =
    CODEC_JSON_TABLE("server.SubszEventOptions", struct subsz_options, rows);

static void read_query(struct query *q, void *into)
{
    struct subsz_options *o = into;
    o->subs = query_bool(q, "subs");
    o->offset = query_int(q, "offset");
    o->limit = query_int(q, "limit");
    o->test = query_string(q, "test");
    o->account = query_string(q, "acc");
}

static const struct view_option_parser options = {.table = &table, .query = read_query};

/* ---- statistics ---- */

static double ratio(uint64_t part, uint64_t all)
{
    return all == 0 ? 0 : (double)part / (double)all;
}

void put_sublist_stats(struct codec_json_writer *w, const struct sublist_stats *s, uint64_t cached)
{
    codec_json_put_uint(w, "num_subscriptions", s->count);
    codec_json_put_uint(w, "num_cache", cached);
    codec_json_put_uint(w, "num_inserts", s->inserts);
    codec_json_put_uint(w, "num_removes", s->removes);
    codec_json_put_uint(w, "num_matches", s->matches);
    codec_json_put_float(w, "cache_hit_rate", ratio(s->hits, s->matches));
    codec_json_put_uint(w, "max_fanout", s->fanout_max);
    codec_json_put_float(w, "avg_fanout", ratio(s->fanout_sum, s->matches));
}

void subsz_stats(const struct account *a, struct sublist_stats *out)
{
    sublist_stats(a->sublist, out);
    out->count = subsz_count(a);
}

static void add_stats(struct sublist_stats *sum, const struct account *of)
{
    struct sublist_stats s;
    subsz_stats(of, &s);
    sum->count += s.count;
    sum->inserts += s.inserts;
    sum->removes += s.removes;
    sum->matches += s.matches;
    sum->hits += s.hits;
    sum->fanout_sum += s.fanout_sum;
    if (s.fanout_max > sum->fanout_max)
        sum->fanout_max = s.fanout_max;
}

void subsz_gather(const struct monitor *m, struct sublist_stats *sum)
{
    const struct accounts *t = accounts_now(&m->config.host->accounts);
    const struct account *a;
    *sum = (struct sublist_stats){0};
    for (size_t i = 0; (a = accounts_at(t, i)) != NULL; i++)
        add_stats(sum, a);
}

uint64_t subsz_cached(const struct client_host *h)
{
    uint64_t n = 0;
    for (unsigned i = 0; i < h->delivery->count; i++)
        n += sublist_scratch_cached(h->delivery->per_loop[i].scratch);
    return n;
}

/* ---- the answer ---- */

static void write_answer(struct subsz *s)
{
    struct view_request *a = s->ask;
    struct codec_json_writer *w = &a->json;
    bool all = s->options.account.len == 0;
    codec_json_object(w);
    codec_json_put_string(w, "server_id", slice_str(a->monitor->config.identity->id));
    put_time(w, "now", s->now);
    put_sublist_stats(w, &s->stats, all ? subsz_cached(a->monitor->config.host) : 0);
    codec_json_put_uint(w, "total", s->total);
    codec_json_put_int(w, "offset", s->options.offset);
    codec_json_put_int(w, "limit", s->options.limit);
    if (s->json.comma && codec_out_ok(&s->list.out)) { /* The list has at least one element. */
        codec_json_array_end(&s->json);
        put_raw(w, "subscriptions_list", codec_out_slice(&s->list.out));
    }
    codec_json_object_end(w);
}

static void reply_and_free(struct subsz *s, struct net_loop *here)
{
    struct view_request *a = s->ask;
    write_answer(s);
    text_free(&s->list);
    free(s);
    view_end(a, here);
}

/* ---- scanning ---- */

/* Counts a local subscription, and writes it if it is on the page. Runs under the lock of the sublist. */
static void on_sub(void *ctx, struct sub *sub)
{
    struct subsz *s = ctx;
    const struct subsz_options *o = &s->options;
    if (delivery_kind(sub) >= DELIVERY_ROUTE || sub_closed(sub))
        return;
    if (o->test.len > 0 && !codec_subject_matches(sub_subject(sub), o->test))
        return;
    uint64_t at = s->total++;
    if (at < (uint64_t)o->offset || at - (uint64_t)o->offset >= (uint64_t)o->limit)
        return;
    struct client_sub_view v;
    uint64_t cid = client_sub_view_fill(sub, &v);
    struct codec_json_writer *w = &s->json;
    codec_json_object(w);
    codec_json_put_string(w, "account", s->at->name);
    codec_json_put_string(w, "account_tag", s->at->name);
    codec_json_put_string(w, "subject", v.subject);
    put_string_if(w, "qgroup", v.queue);
    codec_json_put_string(w, "sid", v.sid);
    codec_json_put_uint(w, "msgs", v.delivered);
    put_uint_if(w, "max", v.max);
    codec_json_put_uint(w, "cid", cid);
    codec_json_object_end(w);
}

/* Returns the next selected account, or NULL. The caller gets a reference, because a reload may remove the
 * account during the scan. */
static struct account *next_account(struct subsz *s)
{
    const struct accounts *t = accounts_now(&s->ask->monitor->config.host->accounts);
    struct account *a;
    while ((a = accounts_at(t, s->account)) != NULL) {
        s->account++;
        if ((s->options.account.len == 0 || slice_eq(s->options.account, a->name)) && account_ref(a) != NULL)
            return a;
    }
    return NULL;
}

static bool on_step(struct work *work, struct net_loop *l)
{
    struct subsz *s = CONTAINER_OF(work, struct subsz, work);
    if (s->at == NULL) {
        s->at = next_account(s);
        if (s->at == NULL) {
            reply_and_free(s, l);
            return false;
        }
        add_stats(&s->stats, s->at);
        s->scan = (struct sublist_scan){0};
    }
    bool more = s->options.subs;
    for (int i = 0; i < STEPS && more; i++)
        more = sublist_scan_step(s->at->sublist, &s->scan, SUBLIST_ALL, SLICE_EMPTY, on_sub, s);
    if (!more) {
        account_unref(s->at, &l->reader);
        s->at = NULL;
    }
    return true;
}

static void start_subsz(struct view_request *a)
{
    struct subsz *s = must_calloc(1, sizeof *s);
    s->work.step = on_step;
    s->ask = a;
    s->options = *(const struct subsz_options *)a->view_options;
    s->now = env_wall_ns(a->monitor->config.host->env);
    text_init(&s->list);
    s->json = codec_json_writer_on(&s->list.out);
    s->json.indent = a->json.indent; /* Indent the list for its place in the response. */
    s->json.depth = 1;
    s->json.value = true;
    codec_json_array(&s->json);
    stepper_add(&a->monitor->stepper[a->home->slot], &s->work);
}

void view_subsz(struct view_request *a)
{
    struct subsz_options *o = codec_arena_take(&a->arena, sizeof *o, alignof(struct subsz_options));
    /* An account's own request always gets the list. */
    *o = (struct subsz_options){.subs = a->account.len > 0};
    view_count_request(a, MONITOR_SUBSZ);
    if (!view_read_options(a, &options, o))
        return;
    if (a->account.len > 0) {
        o->account = a->account;
        o->subs = true;
    }
    o->offset = o->offset < 0 ? 0 : o->offset;
    o->limit = o->limit <= 0 ? 1024 : o->limit;
    if (o->test.len > 0 && !codec_subject_is_literal(o->test)) {
        view_fail(a, a->home, 400, "invalid test subject, must be valid publish subject: %.*s",
                  LOG_SLICE(o->test));
        return;
    }
    a->view_options = o;
    view_begin_heavy(a, start_subsz);
}
