/* Accounts that are not here: other servers are asked, or an account server. */
#include "server/operator/claims_private.h"
#include "server/operator/resolver_url.h"

#include <stdio.h>
#include <stdlib.h>

#define TIMEOUT_NS INT64_C(1900000000)

struct claims_lookup {
    struct claims_lookup *next;
    struct claims *claims;
    struct account_load_request *wish;
    struct net_timer timer;
    char id[24];    /* the last token of its reply subject */
    uint32_t asked; /* servers that may still answer */
};

static void unlink_lookup(struct claims_lookup *l)
{
    struct claims_lookup **at = &l->claims->lookups;
    while (*at != l)
        at = &(*at)->next;
    *at = l->next;
    net_disarm(l->claims->loop, &l->timer);
}

static void give_up(struct claims_lookup *l)
{
    struct jwt_accounts *jwt_accounts = l->claims->jwt_accounts;
    struct account_load_request *wish = l->wish;
    unlink_lookup(l);
    free(l);
    jwt_accounts_finish_load(jwt_accounts, wish);
}

static void on_timeout(void *ctx)
{
    struct claims_lookup *l = ctx;
    log_wrn(l->claims->host->log, "Account [%s]: fetching jwt timed out", l->wish->account);
    give_up(l);
}

void claims_look_up(struct jwt_account_source *s, struct account_load_request *w)
{
    struct claims *c = (struct claims *)(void *)((uint8_t *)s - offsetof(struct claims, source));
    struct claims_lookup *l = calloc(1, sizeof *l);
    char subject[128], reply[CLAIMS_INBOX_MAX + 24];
    if (l == NULL || !codec_nkey_is(slice_str(w->account), CODEC_NKEY_ACCOUNT)) {
        free(l);
        jwt_accounts_finish_load(c->jwt_accounts, w);
        return;
    }
    *l = (struct claims_lookup){.next = c->lookups, .claims = c, .wish = w};
    snprintf(l->id, sizeof l->id, "%llu", (unsigned long long)++c->next_lookup);
    c->lookups = l;
    snprintf(subject, sizeof subject, "$SYS.REQ.ACCOUNT.%s.CLAIMS.LOOKUP", w->account);
    snprintf(reply, sizeof reply, "%s%s", c->inbox, l->id);
    int64_t wait = c->resolver.timeout_ns > 0 ? c->resolver.timeout_ns : TIMEOUT_NS;
    claims_send(c, slice_str(subject), slice_str(reply), SLICE_EMPTY, &l->asked);
    if (l->asked == 0 || !net_arm(c->loop, &l->timer, c->loop->now + wait, on_timeout, l))
        give_up(l); /* there is nobody to ask */
}

static struct claims_lookup *find(struct claims *c, slice id)
{
    struct claims_lookup *l = c->lookups;
    while (l != NULL && !slice_eq_str(id, l->id))
        l = l->next;
    return l;
}

/* To a lookup, or what a full server sends since its tokens are others. */
void claims_on_reply(struct claims *c, const struct internal_msg *letter)
{
    slice id = slice_from(letter->subject, strlen(c->inbox));
    struct claims_lookup *l = find(c, id);
    bool pack = slice_eq_str(id, "PACK");
    if (l != NULL && letter->data.len == 0) {
        if (l->asked <= 1)
            give_up(l);
        else
            l->asked--;
        return;
    }
    if ((l == NULL && !pack) || letter->data.len == 0)
        return;
    struct account_load_request *wish = l == NULL ? NULL : l->wish;
    struct claims_call *call = claims_call_new(
        c, CLAIMS_REPLY, wish == NULL ? SLICE_EMPTY : slice_str(wish->account), letter->data, SLICE_EMPTY);
    if (l != NULL) {
        unlink_lookup(l);
        free(l);
    }
    if (call != NULL)
        call->wish = wish;
    if (call != NULL && jwt_accounts_submit(c->jwt_accounts, &call->task))
        return;
    free(call);
    if (wish != NULL)
        jwt_accounts_finish_load(c->jwt_accounts, wish);
}

/* ---- an account server: a few requests at a time, each a job ---- */

enum { FETCHES_MAX = 2 }; /* of each queue: background loads never hold up a login */

struct claims_fetch {
    struct claims *claims;
    struct account_load_request *wish;
    struct url_resolver *resolver;
    uint8_t *text;
    size_t len;
    char err[JWT_ERROR_MAX];
};

static void next_fetch(struct claims *c, struct claims_queue *q);

static void fetch(void *ctx)
{
    struct claims_fetch *f = ctx;
    f->text = url_resolver_get(f->resolver, f->wish->account, &f->len, f->err);
}

static void fetched(void *ctx)
{
    struct claims_fetch *f = ctx;
    struct claims *c = f->claims;
    struct claims_queue *q = &c->queues[f->wish->background];
    q->fetching--;
    struct claims_call *call = f->text == NULL ? NULL
                                               : claims_call_new(c, CLAIMS_REPLY, slice_str(f->wish->account),
                                                                 slice_make(f->text, f->len), SLICE_EMPTY);
    if (f->text == NULL)
        log_wrn(c->host->log, "Account fetch failed: %s", f->err);
    if (call != NULL) {
        call->wish = f->wish;
        call->resolver = OPT_RESOLVER_URL;
    }
    if (call == NULL || !jwt_accounts_submit(c->jwt_accounts, &call->task)) {
        free(call);
        jwt_accounts_finish_load(c->jwt_accounts, f->wish);
    }
    url_resolver_drop(f->resolver);
    free(f->text);
    free(f);
    next_fetch(c, q);
}

static void next_fetch(struct claims *c, struct claims_queue *q)
{
    while (q->first != NULL && q->fetching < FETCHES_MAX) {
        struct account_load_request *w = q->first;
        struct url_resolver *resolver = c->loop->stopping ? NULL : jwt_accounts_url_resolver(c->jwt_accounts);
        struct claims_fetch *f = resolver == NULL ? NULL : calloc(1, sizeof *f);
        struct env_job job = {.work = fetch, .done = fetched, .ctx = f, .waits = true};
        q->first = w->next;
        if (f != NULL)
            *f = (struct claims_fetch){.claims = c, .wish = w, .resolver = resolver};
        if (f != NULL && env_job(c->loop->el, &job) >= 0) {
            q->fetching++;
            continue;
        }
        url_resolver_drop(resolver);
        free(f);
        jwt_accounts_finish_load(c->jwt_accounts, w);
    }
}

void claims_fetch(struct jwt_account_source *s, struct account_load_request *w)
{
    struct claims *c = (struct claims *)(void *)((uint8_t *)s - offsetof(struct claims, source));
    if (!codec_nkey_is(slice_str(w->account), CODEC_NKEY_ACCOUNT)) {
        jwt_accounts_finish_load(c->jwt_accounts, w);
        return;
    }
    w->next = NULL;
    struct claims_queue *q = &c->queues[w->background];
    *(q->first == NULL ? &q->first : q->last) = w;
    q->last = &w->next;
    next_fetch(c, q);
}

void claims_drop_lookups(struct claims *c)
{
    for (struct claims_queue *q = c->queues; q < c->queues + 2; q++) {
        while (q->first != NULL) {
            struct account_load_request *w = q->first;
            q->first = w->next;
            jwt_accounts_finish_load(c->jwt_accounts, w);
        }
    }
    for (struct claims_lookup *l = c->lookups, *next; l != NULL; l = next) {
        next = l->next;
        give_up(l);
    }
}
