/* /metrics: runs a scrape, and writes the series that need no JSON view.
 *
 * Names and labels are those of the NATS exporter for Prometheus, so that its dashboards work. The number of
 * series is bounded: client connections have none, and at most METRICS_ACCOUNTS accounts have theirs. */
#include "server/monitor/metrics_private.h"
#include "server/monitor/metrics_rows.h"
#include "server/monitor/subsz.h"
#include "server/oidc/key_service.h"

#include "base/arena.h"
#include "base/duration.h"
#include "fabric/view.h"
#include "base/float_text.h"
#include "server/monitor/stall.h"
#include "base/descriptors.h"
#include "base/memory_budget.h"

#include <math.h>

#define METRICS_ACCOUNTS 256
#define PREFIX_MAX       64 /* bytes */

/* ---- subsz ---- */

static void put_subsz(const struct metrics *m, const struct sublist_stats *s, uint64_t cached)
{
    metrics_put_number(m, "subsz_num_subscriptions", "Subscriptions of all accounts.", (double)s->count);
    metrics_put_number(m, "subsz_num_cache", "Subjects in the match cache.", (double)cached);
    metrics_put_number(m, "subsz_num_inserts", "Subscriptions added since the start.", (double)s->inserts);
    metrics_put_number(m, "subsz_num_removes", "Subscriptions removed since the start.", (double)s->removes);
    metrics_put_number(m, "subsz_num_matches", "Subjects looked up since the start.", (double)s->matches);
    metrics_put_number(m, "subsz_max_fanout", "Most subscriptions that one message matched.",
                       (double)s->fanout_max);
    double matches = s->matches > 0 ? (double)s->matches : 1;
    metrics_put_number(m, "subsz_avg_fanout", "Subscriptions that a message matched on average.",
                       (double)s->fanout_sum / matches);
    metrics_put_number(m, "subsz_cache_hit_rate", "Share of the lookups that the cache served.",
                       (double)s->hits / matches);
}

/* ---- accstatz ---- */

static double account_stat_value(const struct account *a, size_t which)
{
    struct account_traffic t;
    uint64_t withheld = 0;
    account_traffic(a, &t);
    for (unsigned i = 0; i < a->slots; i++)
        withheld += atomic_load_explicit(&a->cells[i].withheld, memory_order_relaxed);
    const double all[] = {
        (double)account_clients(a),
        (double)ledger_used(&a->connections),
        (double)subsz_count(a),
        (double)ledger_used(&a->leafnodes),
        (double)t.out_msgs,
        (double)t.out_bytes,
        (double)t.in_msgs,
        (double)t.in_bytes,
        (double)t.slow_consumers,
        (double)atomic_load(&a->rates.waits),
        (double)atomic_load(&a->rates.wait_ns) / 1e9,
        (double)withheld,
        (double)atomic_load(&a->publishes_denied),
    };
    return all[which];
}

/* Chooses the accounts that get series, preferring those with connections. Returns their number, and sets
 * *total to the number of all accounts. */
static size_t choose_accounts(const struct accounts *t, const struct account *chosen[METRICS_ACCOUNTS],
                              size_t *total)
{
    const struct account *a, *idle[METRICS_ACCOUNTS];
    size_t count = 0, idle_count = 0;
    for (*total = 0; (a = accounts_at(t, *total)) != NULL; ++*total) {
        bool used = account_clients(a) > 0 || ledger_used(&a->leafnodes) > 0;
        if (used && count < METRICS_ACCOUNTS)
            chosen[count++] = a;
        else if (!used && idle_count < METRICS_ACCOUNTS)
            idle[idle_count++] = a;
    }
    for (size_t i = 0; i < idle_count && count < METRICS_ACCOUNTS; i++)
        chosen[count++] = idle[i];
    return count;
}

/* Returns an account's value for metric number `which` of put_account_details. The limits are NAN for an
 * account without a JWT. */
static double account_detail_value(const struct view_request *ask, const struct accounts *t,
                                   const struct account *a, size_t which)
{
    const struct jwt *claims = accounts_trust(t) == NULL ? NULL : accounts_claims(t, a->name);
    const struct account_jetstream *js = accounts_jetstream_of(t, a->name);
    int64_t now = env_wall_ns(ask->monitor->config.host->env) / NS_PER_SECOND;
    const double state[] = {
        (double)account_clients(a),
        (double)ledger_used(&a->leafnodes),
        (double)subsz_count(a),
        atomic_load(&a->system),
        claims != NULL && claims->expires > 0 && claims->expires <= now,
        1,
        ask->monitor->jetstream != NULL && js != NULL && js->enabled,
    };
    const size_t first_limit = countof(state);
    if (which < first_limit)
        return state[which];
    if (claims == NULL)
        return NAN;
    const struct claim_account_limits *l = &claims->account.limits;
    const int64_t limits[] = {l->subscriptions, l->data,      l->payload,     l->imports,
                              l->exports,       l->wildcards, l->connections, l->leafnodes};
    return (double)limits[which - first_limit];
}

static void put_account_details(const struct metrics *m, const struct view_request *ask,
                                const struct accounts *t, const struct account *const *chosen, size_t count)
{
    static const char *const rows[][2] = {
        {"accountz_client_connections", "Open client connections of the account."},
        {"accountz_leafnode_connections", "Open leaf node connections of the account."},
        {"accountz_subscriptions", "Subscriptions of the account."},
        {"accountz_is_system", "1: it is the system account."},
        {"accountz_expired", "1: the account's JWT has expired."},
        {"accountz_complete", "1: the account is loaded."},
        {"accountz_jetstream_enabled", "1: the account has JetStream."},
        {"accountz_limit_subs", "Subscriptions that the JWT allows; -1: no limit."},
        {"accountz_limit_data", "Bytes that the JWT allows; -1: no limit."},
        {"accountz_limit_payload", "Bytes of a message that the JWT allows; -1: no limit."},
        {"accountz_limit_imports", "Imports that the JWT allows; -1: no limit."},
        {"accountz_limit_exports", "Exports that the JWT allows; -1: no limit."},
        {"accountz_limit_wildcards", "1: the JWT allows exports with wildcards."},
        {"accountz_limit_conn", "Client connections that the JWT allows; -1: no limit."},
        {"accountz_limit_leaf", "Leaf node connections that the JWT allows; -1: no limit."},
    };
    for (size_t row = 0; row < countof(rows); row++) {
        bool declared = false;
        for (size_t i = 0; i < count; i++) {
            double value = account_detail_value(ask, t, chosen[i], row);
            if (isnan(value))
                continue;
            if (!declared)
                metrics_declare(m, rows[row][0], rows[row][1]);
            declared = true;
            metrics_begin_sample(m, rows[row][0]);
            metrics_put_label(m, "account_id", chosen[i]->name);
            metrics_put_label(m, "account_name", accounts_tag(t, chosen[i]));
            metrics_end_sample(m, value);
        }
    }
}

static void put_accounts(const struct metrics *m, const struct view_request *ask, const struct accounts *t)
{
    static const char *const rows[][2] = {
        {"accstatz_current_connections", "Open client connections of the account."},
        {"accstatz_total_connections", "Open client and leaf node connections of the account."},
        {"accstatz_subscriptions", "Subscriptions of the account."},
        {"accstatz_leaf_nodes", "Open leaf node connections of the account."},
        {"accstatz_sent_messages", "Messages delivered in the account."},
        {"accstatz_sent_bytes", "Bytes of messages delivered in the account."},
        {"accstatz_received_messages", "Messages received in the account."},
        {"accstatz_received_bytes", "Bytes of messages received in the account."},
        {"accstatz_slow_consumers", "Times that a connection of the account did not read fast enough."},
        {"accstatz_rate_limit_waits", "Times that a message of the account waited for a rate limit."},
        {"accstatz_rate_limit_wait_seconds", "Time that its connections waited for rate limits in all."},
        {"accstatz_withheld_messages",
         "Times that a connection's permissions dropped a message without an error."},
        {"accstatz_denied_publishes",
         "Messages of clients that permissions refused, apart from $JS.API and $SYS."},
    };
    const struct account *chosen[METRICS_ACCOUNTS];
    size_t total, count = choose_accounts(t, chosen, &total);
    for (size_t row = 0; row < countof(rows); row++) {
        metrics_declare(m, rows[row][0], rows[row][1]);
        for (size_t i = 0; i < count; i++) {
            metrics_begin_sample(m, rows[row][0]);
            metrics_put_label(m, "account", chosen[i]->name);
            metrics_put_label(m, "account_id", chosen[i]->name);
            metrics_put_label(m, "account_name", accounts_tag(t, chosen[i]));
            metrics_end_sample(m, account_stat_value(chosen[i], row));
        }
    }
    metrics_put_number(m, "hardening_would_refuse",
                       "Messages that have passed only because check_targets or check_reads is false.",
                       (double)atomic_load(&ask->monitor->config.host->delivery->rehearsed));
    metrics_put_number(m, "accstatz_omitted_accounts", "Accounts without series.", (double)(total - count));
    put_account_details(m, ask, t, chosen, count);
}

/* ---- the disk ---- */

/* Writes the histogram of fsync durations, for which streams and Raft groups wait. */
static void put_fsync_histogram(const struct metrics *m, struct disk *disk)
{
    static const char name[] = "disk_sync_seconds";
    struct disk_sync_times t;
    uint64_t count = 0;
    char text[FLOAT_TEXT_MAX];
    if (!disk_sync_times(descriptors_inner(disk), &t))
        return;
    text_printf(m->text,
                "# HELP %s_%s Duration of fsync calls.\n"
                "# TYPE %s_%s histogram\n",
                m->prefix, name, m->prefix, name);
    for (size_t i = 0; i <= DISK_SYNC_BOUNDS; i++) {
        bool last = i == DISK_SYNC_BOUNDS;
        count += t.counts[i];
        metrics_begin_sample(m, "disk_sync_seconds_bucket");
        metrics_put_label(m, "le",
                          slice_str(last ? "+Inf" : float_text((double)disk_sync_bounds[i] / 1e9, text)));
        metrics_end_sample(m, (double)count);
    }
    metrics_begin_sample(m, "disk_sync_seconds_sum");
    metrics_end_sample(m, (double)t.total_ns / 1e9);
    metrics_begin_sample(m, "disk_sync_seconds_count");
    metrics_end_sample(m, (double)count);
}

/* ---- the budgets ---- */

static void put_budgets(const struct metrics *m, struct env *env)
{
    static const char *const parts[MEMORY_PARTS] = {
        [MEMORY_CACHES] = "caches",   [MEMORY_OUTBOXES] = "outboxes",      [MEMORY_QUEUES] = "stream_queues",
        [MEMORY_BATCHES] = "batches", [MEMORY_STREAMS] = "memory_streams", [MEMORY_INDEXES] = "indexes"};
    const struct memory_budget *b = env->memory;
    metrics_put_number(m, "store_open_files", "Descriptors that streams and Raft groups hold.",
                       (double)(descriptors_held(env->disk) + descriptors_kept(env->disk)));
    if (b == NULL)
        return;
    metrics_put_number(m, "memory_limit_bytes", "The limit of the cgroup, or GOMEMLIMIT.", (double)b->limit);
    metrics_put_number(m, "memory_pressure", "From 0, ample, to 4, slow consumers are closed.",
                       (double)memory_budget_pressure(b));
    metrics_put_number(m, "memory_closed_connections", "Slow consumers closed to keep the memory limit.",
                       (double)atomic_load(&b->closed));
    metrics_declare(m, "memory_part_bytes", "Memory by its use.");
    for (size_t i = 0; i < MEMORY_PARTS; i++) {
        metrics_begin_sample(m, "memory_part_bytes");
        metrics_put_label(m, "part", slice_str(parts[i]));
        metrics_end_sample(m, (double)atomic_load(&b->parts[i]));
    }
}

/* ---- logins and OIDC issuers ---- */

#define REFUSAL_LABEL(name, label) label,
static void put_refused_logins(const struct metrics *m, struct client_host *h)
{
    static const char *const reasons[] = {AUTH_REFUSALS(REFUSAL_LABEL)};
    metrics_declare(m, "refused_logins", "Logins of clients and leaf nodes that were refused, by reason.");
    for (size_t i = 0; i < AUTH_REFUSAL_KINDS; i++) {
        metrics_begin_sample(m, "refused_logins");
        metrics_put_label(m, "reason", slice_str(reasons[i]));
        metrics_end_sample(m, (double)atomic_load(&h->refused_logins[i]));
    }
}

static const char *const issuer_rows[][2] = {
    {"oidc_issuer_failing", "1: the last fetch of the issuer's keys has failed, or has brought none."},
    {"oidc_issuer_keys", "Usable keys of the issuer."},
    {"oidc_issuer_fetches", "Times that the issuer's keys were requested."},
};

struct issuer_row {
    const struct metrics *metrics;
    size_t row;
    bool declared;
};

static void put_issuer(void *ctx, const struct oidc_issuer_status *status)
{
    struct issuer_row *r = ctx;
    const double values[] = {status->problem != NULL, (double)status->keys, (double)status->fetches};
    if (!r->declared)
        metrics_declare(r->metrics, issuer_rows[r->row][0], issuer_rows[r->row][1]);
    r->declared = true;
    metrics_begin_sample(r->metrics, issuer_rows[r->row][0]);
    metrics_put_label(r->metrics, "issuer", status->issuer);
    metrics_end_sample(r->metrics, values[r->row]);
}

/* ---- a scrape ---- */

static void put_health(const struct metrics *m, slice json)
{
    metrics_put_healthz(m, json);
    metrics_put_problems(m, json);
}

static const struct {
    enum monitor_view view;
    void (*put)(const struct metrics *m, slice json);
    const char *options;
} views[] = {
    {MONITOR_VARZ, metrics_put_varz, ""},
    {MONITOR_HEALTHZ, put_health, "{\"midge_items\":100}"},
    {MONITOR_CONNZ, metrics_put_connz, ""},
    {MONITOR_ROUTEZ, metrics_put_routez, ""},
    {MONITOR_HEALTHZ, metrics_put_probe, "{\"js-server-only\":true}"},
    {MONITOR_LEAFZ, metrics_put_leafz, ""},
    {MONITOR_GATEWAYZ, metrics_put_gatewayz, ""},
};
enum { VIEWS = countof(views) };

/* The state of one /metrics request. It lives in its own arena until the text is written. */
struct scrape {
    struct arena *arena;
    struct view_request *ask;
    struct metrics server, jetstream; /* The two writers differ in their default prefix. */
    slice server_name, domain;        /* copies, since a reload may free the settings */
    /* The text that ends the page: "# EOF" for OpenMetrics, and otherwise empty. */
    const char *trailer;
    struct body *answers[VIEWS];
    /* The number of views whose JSON replies are in `answers`. */
    size_t answered;
    struct jsz *jsz; /* NULL without JetStream */
    struct metrics_collector *collector;
};

static void free_scrape(struct scrape *s)
{
    for (size_t i = 0; i < s->answered; i++)
        body_drop(s->answers[i]);
    metrics_collector_free(s->collector);
    if (s->jsz != NULL)
        jsz_free(s->jsz);
    arena_free(s->arena);
}

/* [job] Converts the collected JSON replies and the JetStream data to metric series, and frees the scrape. */
static void write_views(void *ctx)
{
    struct scrape *s = ctx;
    for (size_t i = 0; i < VIEWS; i++)
        views[i].put(&s->server, slice_make(s->answers[i]->bytes, s->answers[i]->len));
    metrics_put_jetstream(&s->jetstream, s->server_name, s->domain, s->ask->monitor->jetstream != NULL,
                          s->jsz, s->collector);
    codec_out_put(&s->ask->text.out, slice_str(s->trailer));
    free_scrape(s);
}

static void on_jetstream(struct jsz *z, struct net_loop *here)
{
    view_end_in_job(z->ask, here, write_views, z->ask->view_options);
}

static void gather_jetstream(struct view_request *a)
{
    static const struct jsz_options all = {.accounts = true, .limit = -1};
    struct scrape *s = a->view_options;
    s->jsz = jsz_new(a, &all);
    s->collector = metrics_attach_collector(s->jsz);
    jsz_gather(s->jsz, on_jetstream);
}

static void finish_with_jetstream(struct view_request *a)
{
    view_begin_heavy(a, gather_jetstream);
}

static void finish_without_jetstream(struct view_request *a)
{
    view_end_in_job(a, a->home, write_views, a->view_options);
}

static void on_view(void *ctx, const struct monitor_result *answer);

/* Requests the next view, or the JetStream data after the last view. Only then does the scrape take one of
 * the limited slots for expensive requests (view_begin_heavy): /connz needs such a slot too, so scrapes that
 * held every slot would deadlock. */
static void request_next(struct scrape *s)
{
    struct view_request *a = s->ask;
    if (s->answered < VIEWS)
        monitor_run(a->monitor, a->home,
                    &(struct monitor_query){.view = views[s->answered].view,
                                            .form = MONITOR_JSON,
                                            .options = slice_str(views[s->answered].options),
                                            .done = on_view,
                                            .ctx = s});
    else if (a->monitor->jetstream != NULL)
        stall_check(a, STALL_ALL_LOOPS, finish_with_jetstream, finish_without_jetstream);
    else
        finish_without_jetstream(a);
}

static void on_view(void *ctx, const struct monitor_result *answer)
{
    struct scrape *s = ctx;
    struct view_request *a = s->ask;
    bool valid = answer->status == 200 || views[s->answered].view == MONITOR_HEALTHZ;
    if (answer->text != NULL)
        s->answers[s->answered++] = answer->text;
    if (valid && answer->text != NULL) {
        request_next(s);
        return;
    }
    free_scrape(s);
    view_fail(a, a->home, 500, "a monitoring view failed with status %d", answer->status);
}

/* Writes the series that come directly from the server's state, which only an event loop's thread may
 * read. */
static void put_in_process_series(const struct metrics *m, struct view_request *a)
{
    struct client_host *h = a->monitor->config.host;
    struct sublist_stats stats;
    subsz_gather(a->monitor, &stats);
    metrics_put_number(m, "varz_max_connections", "Client connections allowed.",
                       (double)view_server_options(a)->max_connections);
    put_subsz(m, &stats, subsz_cached(h));
    put_accounts(m, a, accounts_now(&h->accounts));
    put_fsync_histogram(m, h->env->disk);
    put_budgets(m, h->env);
    put_refused_logins(m, h);
    for (size_t row = 0; row < countof(issuer_rows); row++)
        oidc_service_each(h->oidc_keys, put_issuer, &(struct issuer_row){m, row, false});
}

static bool is_valid_metric_prefix(slice s)
{
    for (size_t i = 0; i < s.len; i++) {
        uint8_t c = s.ptr[i];
        if (!((c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || c == '_' ||
              (i > 0 && c >= '0' && c <= '9')))
            return false;
    }
    return s.len <= PREFIX_MAX;
}

static void scrape(struct view_request *a, const char *trailer)
{
    struct query q = {.text = a->options, .arena = &a->arena};
    slice prefix = query_string(&q, "prefix");
    if (q.error[0] != '\0' || !is_valid_metric_prefix(prefix)) {
        view_fail(a, a->home, 400,
                  "prefix must be at most %d letters, digits and underscores, and not begin with a digit",
                  PREFIX_MAX);
        return;
    }
    struct arena *arena = arena_new(0);
    struct scrape *s = arena_alloc(arena, sizeof *s);
    char *name = s == NULL ? NULL : arena_alloc(arena, PREFIX_MAX + 1);
    if (name != NULL) {
        const struct client_settings *settings = client_settings(a->monitor->config.host);
        slice id = slice_str(a->monitor->config.identity->id);
        char cluster[256];
        fabric_cluster_name(a->monitor->fabric, cluster, sizeof cluster);
        memcpy(name, slice_ptr(prefix), prefix.len);
        name[prefix.len] = '\0';
        *s = (struct scrape){
            .arena = arena,
            .ask = a,
            .server = {&a->text, prefix.len > 0 ? name : "gnatsd", id, arena_copy(arena, slice_str(cluster))},
            .jetstream = {&a->text, prefix.len > 0 ? name : "jetstream", id, SLICE_EMPTY},
            .server_name = arena_copy(arena, settings->info.server_name),
            .domain = arena_copy(arena, view_server_options(a)->jetstream.domain),
            .trailer = trailer};
    }
    if (name == NULL || arena_failed(arena)) {
        arena_free(arena);
        view_fail(a, a->home, 500, "out of memory");
        return;
    }
    a->view_options = s;
    put_in_process_series(&s->server, a);
    request_next(s);
}

void view_metrics(struct view_request *a)
{
    a->type = "text/plain; version=0.0.4; charset=utf-8";
    scrape(a, "");
}

void view_openmetrics(struct view_request *a)
{
    a->type = "application/openmetrics-text; version=1.0.0; charset=utf-8";
    scrape(a, "# EOF\n");
}
