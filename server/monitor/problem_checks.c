/* Finds the problems of the server itself and of its links (problem_scan.h). */
#include "base/descriptors.h"
#include "fabric/gateway/gateway_view.h"
#include "fabric/gateway/gateways.h"
#include "fabric/leaf/leaf_problems.h"
#include "fabric/route/route_problems.h"
#include "server/monitor/view_request.h"
#include "server/oidc/key_service.h"

#include "base/duration.h"

#define DAY           86400 /* seconds */
#define SLOW_FSYNC_NS ((uint64_t)NS_PER_SECOND)

static void check_clients(const struct client_host *h, const struct options *o,
                          const struct finding_sink *sink)
{
    int64_t connections = ledger_used(&h->connections);
    uint64_t slow = 0;
    if (problem_is_near_limit((double)connections, (double)o->max_connections))
        problem_report(sink, PROBLEM_CONNECTIONS_NEAR_LIMIT, (struct finding){0}, "it has %lld of %lld",
                       (long long)connections, (long long)o->max_connections);
    for (unsigned i = 0; i < h->delivery->count; i++)
        slow += atomic_load_explicit(&h->per_loop[i].counters.slow_consumers, memory_order_relaxed);
    if (slow > 0)
        problem_report(sink, PROBLEM_SLOW_CONSUMERS, (struct finding){.stamp = slow}, "%llu since the start",
                       (unsigned long long)slow);
}

static void check_certificates(struct env *env, const struct options *o, const struct finding_sink *sink)
{
    int64_t now = env_wall_ns(env) / NS_PER_SECOND;
    if (o->tls_not_after <= 0)
        return;
    if (now >= o->tls_not_after)
        sink->take(sink->ctx, &(struct finding){.problem = PROBLEM_CERTIFICATE_EXPIRED});
    else if (now > o->tls_renew_by)
        problem_report(sink, PROBLEM_CERTIFICATE_EXPIRING, (struct finding){0}, "%.1f days are left",
                       (double)(o->tls_renewal_expiry - now) / DAY);
}

static void check_logins(const struct client_host *h, const struct finding_sink *sink)
{
    const struct accounts *accounts = accounts_now(&h->accounts);
    const struct account *a;
    uint64_t count = h->loops->accept_failures;
    if (count > 0)
        problem_report(sink, PROBLEM_CONNECTIONS_REFUSED, (struct finding){.stamp = count}, "%s",
                       strerror(-h->loops->accept_error));
    if ((count = atomic_load(&h->callout_timeouts)) > 0)
        problem_report(sink, PROBLEM_AUTH_CALLOUT_FAILING, (struct finding){.stamp = count},
                       "%llu logins have timed out", (unsigned long long)count);
    for (size_t i = 0; (a = accounts_at(accounts, i)) != NULL; i++) {
        if ((count = atomic_load(&a->clients_refused)) > 0)
            problem_report(
                sink, PROBLEM_REQUESTS_REFUSED,
                (struct finding){.account = a->name, .subject = SLICE_LIT("connections"), .stamp = count},
                "logins exceed its max_connections");
        if ((count = atomic_load(&a->publishes_denied)) > 0)
            problem_report(sink, PROBLEM_PUBLISHES_DENIED,
                           (struct finding){.account = a->name, .stamp = count}, "%llu since the start",
                           (unsigned long long)count);
    }
}

static void check_fsyncs(struct env *env, const struct finding_sink *sink)
{
    struct disk_sync_times times;
    uint64_t slow = 0;
    if (env->disk == NULL || !disk_sync_times(descriptors_inner(env->disk), &times))
        return;
    for (size_t i = 0; i < DISK_SYNC_BOUNDS; i++)
        slow += disk_sync_bounds[i] >= SLOW_FSYNC_NS ? times.counts[i + 1] : 0;
    if (slow > 0)
        problem_report(sink, PROBLEM_DISK_SLOW, (struct finding){.stamp = slow},
                       "%llu fsyncs have taken more than a second", (unsigned long long)slow);
}

/* Reports an issuer whose keys cannot be fetched. The cause appears only in the log, because it may quote the
 * issuer's reply. */
static void check_issuer(void *ctx, const struct oidc_issuer_status *status)
{
    const struct finding_sink *sink = ctx;
    if (status->problem != NULL)
        sink->take(sink->ctx,
                   &(struct finding){.problem = PROBLEM_OIDC_ISSUER_FAILING, .subject = status->issuer});
}

struct gateway_search {
    slice cluster;
    bool is_connected;
};

static void match_gateway(void *ctx, const struct gateway_view *v)
{
    struct gateway_search *s = ctx;
    s->is_connected = s->is_connected || (v->outbound && slice_eq(v->cluster, s->cluster));
}

/* Reports configured gateways without an outbound connection. Gateways known only from gossip are not
 * checked, because their cluster may have been shut down for good. */
static void check_gateways(const struct fabric *f, const struct opt_gateway *g,
                           const struct finding_sink *sink)
{
    for (size_t i = 0; i < g->remote_count; i++) {
        struct gateway_search s = {g->remotes[i].name, slice_eq(g->remotes[i].name, g->name)};
        fabric_each_gateway(f, match_gateway, &s);
        if (!s.is_connected)
            sink->take(sink->ctx,
                       &(struct finding){.problem = PROBLEM_GATEWAY_UNREACHABLE, .subject = s.cluster});
    }
}

void problem_check_server(struct monitor *m, const struct finding_sink *sink)
{
    struct client_host *h = m->config.host;
    const struct options *o = client_settings(h)->owner;
    struct finding_sink issuers = *sink;
    check_clients(h, o, sink);
    check_logins(h, sink);
    check_fsyncs(h->env, sink);
    if (atomic_load(&m->reload_failed))
        sink->take(sink->ctx, &(struct finding){.problem = PROBLEM_RELOAD_FAILED});
    check_certificates(h->env, o, sink);
    oidc_service_each(h->oidc_keys, check_issuer, &issuers);
    leaf_find_problems(m->fabric, sink);
    check_gateways(m->fabric, &o->gateway, sink);
    if (m->jetstream == NULL) /* The meta group knows its members better. */
        route_find_problems(m->fabric, sink);
}
