/* Catches up on what a directory resolver missed while its server was down or cut off.
 *
 * A round requests the deletions that the full resolvers know of. A cache then requests the JWT of every
 * loaded account, REFRESH_BATCH at a time; a full resolver gets those by its own synchronization. */
#include "server/operator/claims_private.h"

#include "base/must.h"

#include <stdio.h>
#include <stdlib.h>

/* The delay of the first round. It doubles while no server receives the request. */
#define FIRST_NS     INT64_C(250000000)
#define RETRY_MAX_NS INT64_C(4000000000)
#define BATCH_NS     INT64_C(100000000)
#define ROUND_NS     INT64_C(60000000000)

enum { REFRESH_BATCH = 64 };

struct refresh {
    struct jwt_account_task task; /* Must be the first member. */
    struct claims *claims;
    uint64_t hash;
    bool ready;
};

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
        if (a->name.len == CODEC_NKEY_PUBLIC)
            claims_request_jwt(c, a->name);
    }
    int64_t interval = c->resolver.interval_ns > 0 ? c->resolver.interval_ns : ROUND_NS;
    interval = interval < BATCH_NS ? BATCH_NS : interval > ROUND_NS ? ROUND_NS : interval;
    arm(c, a != NULL ? BATCH_NS : interval, a != NULL ? request_batch : begin_round);
}

static void retry_round(struct claims *c)
{
    c->refresh_retry = c->refresh_retry < RETRY_MAX_NS / 2 ? 2 * c->refresh_retry : RETRY_MAX_NS;
    arm(c, c->refresh_retry, begin_round);
}

static void hash_deletions(struct jwt_account_task *task, struct jwt_account_work *w)
{
    struct refresh *r = (struct refresh *)task;
    r->ready = w->resolver != NULL;
    if (r->ready)
        r->hash = deletions_hash(resolver_deletions(w->resolver));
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

static void request_deletions(struct jwt_account_task *task)
{
    struct refresh r = *(struct refresh *)task;
    struct claims *c = r.claims;
    char reply[CLAIMS_INBOX_MAX + sizeof CLAIMS_DELETIONS_INBOX], hash[CLAIMS_HASH_TEXT];
    uint32_t receivers = 0;
    free(task);
    if (!claims_has_directory(c))
        return;
    snprintf(reply, sizeof reply, "%s" CLAIMS_DELETIONS_INBOX, c->inbox);
    if (r.ready)
        claims_send(c, SLICE_LIT(CLAIMS_DELETIONS_SUBJECT), slice_str(reply), claims_hash_text(r.hash, hash),
                    &receivers);
    /* Go servers answer only lookups. */
    if (receivers == 0 && c->resolver.kind == OPT_RESOLVER_CACHE)
        receivers = claims_request_jwt(c, c->account->name);
    if (receivers == 0) {
        if (r.ready)
            warn_of_isolation(c);
        retry_round(c);
        return;
    }
    c->refresh_retry = FIRST_NS;
    c->contact = CONTACT_RESOLVER;
    c->refreshed = 0;
    request_batch(c);
}

static void begin_round(void *ctx)
{
    struct claims *c = ctx;
    struct refresh *r = must_calloc(1, sizeof *r);
    *r = (struct refresh){.task = {.run = hash_deletions, .done = request_deletions}, .claims = c};
    if (jwt_accounts_submit(c->jwt_accounts, &r->task))
        return;
    free(r);
    retry_round(c);
}

void claims_refresh_soon(struct claims *c)
{
    c->refresh_retry = FIRST_NS;
    arm(c, FIRST_NS, begin_round);
}

slice claims_hash_text(uint64_t hash, char text[CLAIMS_HASH_TEXT])
{
    snprintf(text, CLAIMS_HASH_TEXT, "%016llx", (unsigned long long)hash);
    return slice_str(text);
}
