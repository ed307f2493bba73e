/* The sources of accounts that this server lacks: other servers, or an account server. */
#include "server/operator/claims_private.h"
#include "server/operator/resolver_url.h"

#include "base/duration.h"
#include "base/must.h"
#include "net/pending.h"

#include <stdio.h>
#include <stdlib.h>

#define TIMEOUT_NS INT64_C(1900000000)
/* How long a lookup goes on after every connection has returned an empty reply. One connection can lead to
 * many servers, and their number is not known. */
#define STRAGGLERS_NS NS_PER_SECOND

/* Ends a search that could not be carried out. It is marked `busy`, so that its clients retry. */
static void finish_busy(struct account_search *q)
{
    q->busy = true;
    account_search_finish(q);
}

/* Passes a search to a job that reads the JWT in `text`. */
static void read_jwt(struct claims *c, struct account_search *q, slice text, enum opt_resolver_kind resolver)
{
    struct claims_call *call = claims_call_new(c, CLAIMS_REPLY, slice_str(q->account), text, SLICE_EMPTY);
    if (call != NULL) {
        call->search = q;
        call->resolver = resolver;
    }
    if (call != NULL && jwt_accounts_submit(c->jwt_accounts, &call->task))
        return;
    free(call);
    finish_busy(q);
}

/* ---- other servers ---- */

struct claims_lookup {
    struct pending pending; /* in claims.lookups, by the account */
    struct claims *claims;
    struct account_search *search;
    int64_t deadline;
    uint32_t silent; /* receivers of the request that have not replied */
};

/* Frees the lookup and returns its search. */
static struct account_search *end_lookup(struct claims_lookup *l)
{
    struct account_search *q = l->search;
    pending_end(&l->claims->lookups, &l->pending, l->claims->loop);
    free(l);
    return q;
}

static void on_timeout(void *ctx)
{
    struct claims_lookup *l = ctx;
    if (l->silent > 0)
        log_limited_key(l->claims->host->log, LOG_WRN, SLICE_LIT("account lookup"),
                        "Account [%s]: fetching jwt timed out", l->search->account);
    l->search->busy |= l->silent > 0 && l->claims->resolver.kind == OPT_RESOLVER_CACHE;
    account_search_finish(end_lookup(l));
}

uint32_t claims_request_jwt(struct claims *c, slice account)
{
    char subject[40 + NKEY_ID_MAX], reply[CLAIMS_INBOX_MAX + NKEY_ID_MAX];
    uint32_t receivers;
    snprintf(subject, sizeof subject, "$SYS.REQ.ACCOUNT.%.*s.CLAIMS.LOOKUP", LOG_SLICE(account));
    snprintf(reply, sizeof reply, "%s%.*s", c->inbox, LOG_SLICE(account));
    claims_send(c, slice_str(subject), slice_str(reply),
                c->resolver.kind == OPT_RESOLVER_CACHE ? SLICE_LIT(CLAIMS_WANTS_DELETION) : SLICE_EMPTY,
                &receivers);
    return receivers;
}

void claims_look_up(struct account_source *s, struct account_search *q)
{
    struct claims *c = CONTAINER_OF(s, struct claims, source);
    struct claims_lookup *l = must_calloc(1, sizeof *l);
    int64_t wait = c->resolver.timeout_ns > 0 ? c->resolver.timeout_ns : TIMEOUT_NS;
    *l = (struct claims_lookup){.claims = c, .search = q, .deadline = c->loop->now + wait};
    pending_begin(&c->lookups, &l->pending, slice_str(q->account));
    l->silent = claims_request_jwt(c, slice_str(q->account));
    /* A cache that reaches no other resolver knows nothing about the account, so its clients retry. */
    q->busy |= l->silent == 0 && c->resolver.kind == OPT_RESOLVER_CACHE;
    if (l->silent == 0)
        account_search_finish(end_lookup(l));
    else
        pending_arm(&l->pending, c->loop, l->deadline, on_timeout);
}

static void on_empty_reply(struct claims_lookup *l)
{
    struct net_loop *loop = l->claims->loop;
    if (l->silent == 0 || --l->silent > 0 || loop->now + STRAGGLERS_NS >= l->deadline)
        return;
    pending_arm(&l->pending, loop, loop->now + STRAGGLERS_NS, on_timeout);
}

/* Handles a reply, whose subject ends in an account ID or CLAIMS_PACK_INBOX. A JWT is processed even if its
 * lookup has ended, because a later reply may carry a newer JWT than the first. */
void claims_on_reply(struct claims *c, const struct internal_msg *reply)
{
    slice id = slice_from(reply->subject, strlen(c->inbox));
    struct claims_lookup *l = pending_find(&c->lookups, id);
    if (l != NULL && reply->data.len == 0)
        on_empty_reply(l);
    else if (l != NULL)
        read_jwt(c, end_lookup(l), reply->data, c->resolver.kind);
    if (l != NULL || reply->data.len == 0)
        return;
    struct claims_call *call = claims_call_new(
        c, CLAIMS_REPLY, nkey_is_id(id, CODEC_NKEY_ACCOUNT) ? id : SLICE_EMPTY, reply->data, SLICE_EMPTY);
    if (call != NULL && !jwt_accounts_submit(c->jwt_accounts, &call->task))
        free(call); /* The next synchronization delivers the dropped data again. */
}

/* ---- an account server: each request is a job ---- */

struct claims_fetch {
    struct claims *claims;
    struct account_search *search;
    enum account_need need; /* The class of urgency against whose limit this fetch counts. */
    struct url_resolver *resolver;
    struct url_reply reply;
};

static void fetch(void *ctx)
{
    struct claims_fetch *f = ctx;
    url_resolver_fetch(f->resolver, f->search->account, &f->reply);
}

static void fetched(void *ctx)
{
    struct claims_fetch *f = ctx;
    struct claims *c = f->claims;
    c->fetching[f->need]--;
    if (f->reply.body != NULL) {
        read_jwt(c, f->search, slice_make(f->reply.body, f->reply.len), OPT_RESOLVER_URL);
    } else {
        log_limited_key(c->host->log, LOG_WRN, SLICE_LIT("account server"), "Account fetch failed: %s",
                        f->reply.err);
        f->search->busy = f->reply.busy;
        account_search_finish(f->search);
    }
    url_resolver_drop(f->resolver);
    free(f->reply.body);
    free(f);
    claims_start_fetches(&c->source);
}

static void start_fetch(struct claims *c, struct account_search *q)
{
    struct url_resolver *resolver = c->loop->stopping ? NULL : jwt_accounts_url_resolver(c->jwt_accounts);
    struct claims_fetch *f = resolver == NULL ? NULL : must_calloc(1, sizeof *f);
    const struct env_job job = {.work = fetch, .done = fetched, .ctx = f, .waits = true};
    if (f != NULL)
        *f = (struct claims_fetch){.claims = c, .search = q, .need = q->need, .resolver = resolver};
    if (f != NULL && env_job(c->loop->el, &job) >= 0) {
        c->fetching[q->need]++;
        return;
    }
    url_resolver_drop(resolver);
    free(f);
    finish_busy(q);
}

void claims_start_fetches(struct account_source *s)
{
    static const unsigned most[NEEDS] = {[NEED_LOGIN] = 32, [NEED_EXPORTER] = 16, [NEED_BACKGROUND] = 2};
    struct claims *c = CONTAINER_OF(s, struct claims, source);
    for (struct account_search **at = &c->unfetched; *at != NULL;) {
        struct account_search *q = *at;
        if (c->fetching[q->need] >= most[q->need]) {
            at = &q->next;
        } else {
            *at = q->next;
            start_fetch(c, q);
        }
    }
}

void claims_fetch(struct account_source *s, struct account_search *q)
{
    struct account_search **end = &CONTAINER_OF(s, struct claims, source)->unfetched;
    while (*end != NULL)
        end = &(*end)->next;
    q->next = NULL;
    *end = q;
    claims_start_fetches(s);
}

void claims_drop_lookups(struct claims *c)
{
    while (c->unfetched != NULL) {
        struct account_search *q = c->unfetched;
        c->unfetched = q->next;
        finish_busy(q);
    }
    for (struct claims_lookup *l; (l = pending_any(&c->lookups)) != NULL;)
        finish_busy(end_lookup(l));
}
