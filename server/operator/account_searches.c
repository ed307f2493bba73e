#include "server/operator/account_searches_private.h"

#include "base/must.h"
#include "server/operator/jwt_account_set_private.h"

#include <assert.h>
#include <stdlib.h>

/* ---- the end of a search ---- */

static void expire_failed_searches(struct account_searches *s, int64_t now)
{
    while (s->missing != NULL && s->missing->until <= now) {
        struct account_search *q = s->missing;
        s->missing = q->next;
        if (table_get(&s->all, q->item.key) == q)
            table_drop(&s->all, &q->item);
        free(q);
    }
}

void account_searches_retry(struct account_searches *s, slice account)
{
    struct account_search *q = table_get(&s->all, account);
    if (q != NULL && q->state == SEARCH_MISSING)
        /* The search stays in the list `missing`, from which expire_failed_searches frees it. */
        table_drop(&s->all, &q->item);
}

/* Completes the waiting requests, and frees the search or remembers its failure. */
static void end(struct account_search *q)
{
    struct account_searches *s = q->owner;
    struct account_load_request *waiters = q->waiters;
    for (struct account_load_request *w = waiters; w != NULL; w = w->next) {
        w->found = q->found;
        w->busy = q->busy && !q->found;
    }
    s->running--;
    s->background -= q->background;
    jwt_unref(q->jwt);
    if (q->found || s->loop == NULL) {
        table_drop(&s->all, &q->item);
        free(q);
    } else {
        q->state = SEARCH_MISSING;
        q->until = s->loop->now + ACCOUNT_MISSING_NS;
        q->jwt = NULL;
        q->next = NULL;
        *(s->missing == NULL ? &s->missing : &s->last_missing->next) = q;
        s->last_missing = q;
    }
    if (waiters != NULL)
        jwt_accounts_finish_load(s->loader, waiters);
}

/* ---- loading what was found ---- */

/* [job] Adds the search's account to the set. A JWT in the resolver's directory takes precedence: it is the
 * newest one, even if it was pushed during the search. A cache also falls back on it when no other server has
 * replied. */
static void run_load(struct jwt_account_task *task, struct jwt_account_work *w)
{
    struct account_search *q = CONTAINER_OF(task, struct account_search, task);
    slice account = q->item.key;
    char why[RESOLVER_ERROR_MAX];
    q->found = jwt_account_set_is_usable(w->set, account, w->now);
    if (q->found)
        return;
    /* A late reply must not add an account from a resolver that a reload has replaced. */
    bool may_use = q->jwt != NULL && q->resolver == resolver_kind(w->resolver);
    if (resolver_has(w->resolver, account)) {
        q->found = jwt_account_set_refresh(w->set, w->resolver, account, w->now, why);
    } else if (may_use && resolver_check_not_superseded(w->resolver, q->jwt) == NULL &&
               jwt_account_set_put(w->set, q->jwt, w->now) == NULL) {
        jwt_account_set_load_exporters(w->set, w->resolver, account, w->now);
        q->found = true;
    }
    w->changed = w->changed || q->found;
}

static void on_loaded(struct jwt_account_task *task)
{
    end(CONTAINER_OF(task, struct account_search, task));
}

static void load(struct account_search *q)
{
    q->state = SEARCH_LOADING;
    q->task = (struct jwt_account_task){.run = run_load, .done = on_loaded};
    if (jwt_accounts_submit(q->owner->loader, &q->task))
        return;
    q->busy = true;
    end(q);
}

/* ---- waiting for exporters ---- */

static bool waits_for_exporter(const struct account_search *q)
{
    const struct claim_import *imports = q->jwt == NULL ? NULL : q->jwt->account.imports.items;
    for (size_t i = 0; imports != NULL && i < q->jwt->account.imports.count; i++) {
        const struct account_search *e = table_get(&q->owner->all, imports[i].account);
        if (e != NULL && e->need != NEED_BACKGROUND &&
            (e->state == SEARCH_ASKING || (e->state == SEARCH_FETCHED && e->blocked)))
            return true;
    }
    return false;
}

/* Loads the fetched accounts that depend on no unanswered search, directly or through others. Accounts that
 * import from each other are released together. */
static void review(void *ctx)
{
    struct account_searches *s = ctx;
    for (struct account_search *q = s->fetched; q != NULL; q = q->next)
        q->blocked = false;
    for (bool again = s->loop != NULL; again;) {
        again = false;
        for (struct account_search *q = s->fetched; q != NULL; q = q->next) {
            if (!q->blocked && waits_for_exporter(q))
                again = q->blocked = true;
        }
    }
    /* Hold the tasks, so that one job builds one accounts table for all of them. */
    jwt_accounts_hold(s->loader, true);
    for (struct account_search **at = &s->fetched; *at != NULL;) {
        struct account_search *q = *at;
        if (q->blocked) {
            at = &q->next;
        } else {
            *at = q->next;
            load(q);
        }
    }
    jwt_accounts_hold(s->loader, false);
}

/* Returns a new search that the caller must pass to the source, or NULL if there is no room for one. */
static struct account_search *new_search(struct account_searches *s, slice account, enum account_need need)
{
    bool background = need == NEED_BACKGROUND;
    /* Searches that are not for a login start only while less than half of the capacity is in use. */
    if (s->running >= ACCOUNT_SEARCHES_MAX / (need == NEED_LOGIN ? 1 : 2) ||
        (background && s->background == ACCOUNT_SEARCHES_BACKGROUND_MAX))
        return NULL;
    struct account_search *q = must_calloc(1, sizeof *q);
    assert(account.len <= NKEY_ID_MAX);
    if (s->all.count == 0)
        env_random(s->host->env, &s->all.seed, sizeof s->all.seed);
    memcpy(q->account, account.ptr, account.len);
    q->owner = s;
    q->need = need;
    q->background = background;
    s->running++;
    s->background += background;
    table_put(&s->all, &q->item, slice_str(q->account));
    return q;
}

static void raise_need(struct account_search *q, enum account_need need)
{
    struct account_source *source = q->owner->source;
    if (need >= q->need)
        return;
    q->need = need;
    if (q->state == SEARCH_ASKING && source != NULL)
        source->hurry(source);
}

static void search_exporters(struct account_searches *s, const struct jwt *t)
{
    const struct accounts_ref *accounts = &s->host->accounts;
    const struct claim_import *imports = t->account.imports.items;
    size_t started = 0;
    expire_failed_searches(s, s->loop->now);
    for (size_t i = 0; i < t->account.imports.count; i++) {
        slice name = imports[i].account;
        struct account_search *e = table_get(&s->all, name);
        if (e != NULL) {
            raise_need(e, NEED_EXPORTER);
            continue;
        }
        if (accounts_find(accounts_now(accounts), name) != NULL || !accounts_can_load(accounts, name))
            continue;
        e = started++ < ACCOUNT_SEARCH_EXPORTERS_MAX ? new_search(s, name, NEED_EXPORTER) : NULL;
        if (e != NULL)
            s->source->look(s->source, e);
        else
            accounts_lookup(accounts, name);
    }
}

void account_search_finish(struct account_search *q)
{
    struct account_searches *s = q->owner;
    assert(q->state == SEARCH_ASKING);
    if (s->loop == NULL) {
        q->busy = true;
        end(q);
        return;
    }
    net_enter(s->loop);
    if (q->jwt != NULL && s->source != NULL)
        search_exporters(s, q->jwt);
    q->state = SEARCH_FETCHED;
    q->next = s->fetched;
    s->fetched = q;
    net_arm(s->loop, &s->review, s->loop->now, review, s);
}

/* ---- requests ---- */

void account_searches_add(struct account_searches *s, struct account_load_request *w)
{
    assert(s->loop != NULL && s->source != NULL && w->next == NULL);
    enum account_need need = w->background ? NEED_BACKGROUND : NEED_LOGIN;
    expire_failed_searches(s, s->loop->now);
    struct account_search *known = table_get(&s->all, slice_str(w->account));
    if (known != NULL && known->state == SEARCH_MISSING && need < known->need) {
        /* A failed search of lower urgency, such as one for an import, must not refuse a login, so search
         * again. */
        account_searches_retry(s, slice_str(w->account));
        known = NULL;
    }
    struct account_search *q = known != NULL ? known : new_search(s, slice_str(w->account), need);
    if (q == NULL || q->state == SEARCH_MISSING || q->waiter_count == ACCOUNT_SEARCH_WAITERS_MAX) {
        w->busy = q == NULL || q->state != SEARCH_MISSING || q->busy;
        jwt_accounts_finish_load(s->loader, w);
        return;
    }
    w->next = q->waiters;
    q->waiters = w;
    q->waiter_count++;
    if (known != NULL)
        raise_need(q, need);
    else
        s->source->look(s->source, q);
}

/* ---- lifecycle ---- */

void account_searches_start(struct account_searches *s, struct jwt_accounts *loader, struct client_host *host,
                            struct net_loop *loop)
{
    s->loader = loader;
    s->host = host;
    s->loop = loop;
}

void account_searches_stop(struct account_searches *s)
{
    net_disarm(s->loop, &s->review);
    s->loop = NULL;
    review(s);
}

void account_searches_free(struct account_searches *s)
{
    expire_failed_searches(s, INT64_MAX);
    table_free_items(&s->all);
}
