/* Catches up on what a directory resolver missed while its server was down or cut off.
 *
 * Each refresh first checks that a `full` resolver is reachable. A `cache` resolver then requests the JWT or
 * deletion of every loaded account, REFRESH_BATCH at a time. A `full` resolver uses PACK requests instead. */
#include "server/operator/claims_private.h"

/* The delay of the first round. It doubles while no server receives the request. */
#define FIRST_NS     INT64_C(250000000)
#define RETRY_MAX_NS INT64_C(4000000000)
#define BATCH_NS     INT64_C(100000000)
#define ROUND_NS     INT64_C(60000000000)

enum { REFRESH_BATCH = 64 };

static void begin_round(void *ctx);

static void arm(struct claims *c, int64_t wait, void (*fn)(void *))
{
    net_arm(c->loop, &c->refresh, c->loop->now + wait, fn, c);
}

static void request_batch(void *ctx)
{
    struct claims *c = ctx;
    net_enter(c->loop);
    const struct accounts *t = accounts_now(&c->host->accounts);
    const struct account *a = NULL;
    for (unsigned i = 0; c->resolver.kind == OPT_RESOLVER_CACHE && i < REFRESH_BATCH; i++) {
        a = accounts_at(t, c->refreshed++);
        if (a == NULL)
            break;
        if (nkey_is_id(a->name, CODEC_NKEY_ACCOUNT))
            claims_request_jwt(c, a->name);
    }
    int64_t interval = c->resolver.interval_ns > 0 ? c->resolver.interval_ns : ROUND_NS;
    interval = interval < BATCH_NS ? BATCH_NS : interval > ROUND_NS ? ROUND_NS : interval;
    arm(c, a != NULL ? BATCH_NS : interval, a != NULL ? request_batch : begin_round);
}

/* Warns once that no full resolver receives the requests. That is normal for a single server, and for the
 * only full resolver among caches. */
static void warn_of_isolation(struct claims *c)
{
    const struct options *o = settings_options(client_settings(c->host));
    bool lacks_peers = c->contact == CONTACT_NONE && (o->cluster.port != 0 || o->gateway.port != 0);
    if (c->refresh_retry < RETRY_MAX_NS || c->contact == CONTACT_WARNED ||
        !(lacks_peers || c->contact == CONTACT_RESOLVER || c->resolver.kind == OPT_RESOLVER_CACHE))
        return;
    c->contact = CONTACT_WARNED;
    log_wrn(c->host->log, "The account resolver reaches no other full resolver. Until it does, this server "
                          "admits users whose revocation it has missed");
}

static void begin_round(void *ctx)
{
    struct claims *c = ctx;
    net_enter(c->loop);
    if (claims_request_jwt(c, c->account->name) == 0) {
        warn_of_isolation(c);
        c->refresh_retry = c->refresh_retry < RETRY_MAX_NS / 2 ? 2 * c->refresh_retry : RETRY_MAX_NS;
        arm(c, c->refresh_retry, begin_round);
        return;
    }
    c->refresh_retry = FIRST_NS;
    c->contact = CONTACT_RESOLVER;
    c->refreshed = 0;
    request_batch(c);
}

void claims_refresh_soon(struct claims *c)
{
    c->refresh_retry = FIRST_NS;
    arm(c, FIRST_NS, begin_round);
}
