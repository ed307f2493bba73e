#include "jetstream/node/clustered/clustered_accounts.h"

#include "base/must.h"
#include "account/loader.h"
#include "jetstream/node/clustered/clustered_api.h"

#define HELD_ACCOUNTS_MAX 1024

/* An account that is being fetched for requests. */
struct awaited_account {
    struct account_load_request wish; /* Must be the first member. */
    struct js_clustered *clustered;
    struct held_queue requests;
};

static const struct accounts_ref *accounts_of(const struct js_clustered *c)
{
    return c->node->options.accounts;
}

/* Returns whether JetStream lacks the account, and the resolver may be able to load it. */
static bool is_missing(const struct js_clustered *c, slice account)
{
    if (js_node_is_off(c->node) || catalog_find_account(c->node->meta, account) != NULL ||
        !accounts_can_load(accounts_of(c), account))
        return false;
    return accounts_find(accounts_now(accounts_of(c)), account) == NULL ||
           js_account_find(c->node, account) == NULL;
}

/* ---- requests ---- */

/* Frees the account's requests, serving each first if `serve` is set. */
static void release_held_requests(struct js_clustered *c, struct awaited_account *a, bool serve)
{
    names_take(&c->accounts->fetching, slice_str(a->wish.account));
    for (; a->requests.first != NULL; held_drop_first(&a->requests)) {
        if (serve)
            js_clustered_request(c, &a->requests.first->msg, REQUEST_FETCHED);
    }
    free(a);
}

static void on_fetched(struct net_task *task, struct net_loop *l)
{
    struct awaited_account *a = (struct awaited_account *)task;
    net_enter(l);
    release_held_requests(a->clustered, a, !a->clustered->ended && !js_clustered_is_excluded(a->clustered));
}

static struct awaited_account *start_account_fetch(struct js_clustered *c, slice account)
{
    if (c->accounts->fetching.count >= HELD_ACCOUNTS_MAX)
        return NULL;
    struct awaited_account *a = must_calloc(1, sizeof *a);
    memcpy(a->wish.account, account.ptr, account.len);
    a->clustered = c;
    names_put(&c->accounts->fetching, slice_make(a->wish.account, account.len), a);
    if (accounts_fetch(accounts_of(c), account, &a->wish, c->node->api_loop, on_fetched))
        return a;
    release_held_requests(c, a, false);
    return NULL;
}

bool js_clustered_hold_request(struct js_clustered *c, slice account, const struct internal_msg *l)
{
    JS_ASSERT_API_LOOP(c->node);
    struct awaited_account *a = names_get(&c->accounts->fetching, account);
    if (a == NULL && !is_missing(c, account))
        return false;
    if (a == NULL)
        a = start_account_fetch(c, account);
    if (a == NULL || held_add(&a->requests, &c->accounts->budget, HELD_FOR_ACCOUNTS,
                              sizeof(struct held_request), l) == NULL)
        log_limited_key(c->node->options.log, LOG_WRN, SLICE_LIT("held requests"),
                        "JetStream request of account %.*s dropped: too many requests wait for the resolver",
                        LOG_SLICE(account));
    return true;
}

/* ---- assignments ---- */

static void retry_unresolved_accounts(void *ctx)
{
    struct js_clustered *c = ctx;
    for (size_t i = c->accounts->unresolved.count; i-- > 0;) {
        slice account = c->accounts->unresolved.items[i].name;
        const struct names *streams = meta_engine_streams(c->table, account);
        if (streams == NULL || streams->count == 0 || accounts_lookup(accounts_of(c), account) != NULL)
            free(names_take(&c->accounts->unresolved, account));
    }
    if (c->accounts->unresolved.count > 0)
        js_node_arm(c->node, &c->accounts->timer, ACCOUNTS_RETRY_NS, retry_unresolved_accounts, c);
}

static void keep_requesting(struct js_clustered *c, slice account)
{
    accounts_lookup(accounts_of(c), account);
    if (c->ended || names_get(&c->accounts->unresolved, account) != NULL)
        return;
    uint8_t *name = must_malloc(account.len);
    memcpy(name, account.ptr, account.len);
    names_put(&c->accounts->unresolved, slice_make(name, account.len),
              name); /* the next request or assignment of the account tries again */
    if (c->accounts->timer.slot == 0)
        js_node_arm(c->node, &c->accounts->timer, ACCOUNTS_RETRY_NS, retry_unresolved_accounts, c);
}

bool js_clustered_lacks_account(struct js_clustered *c, slice account)
{
    JS_ASSERT_API_LOOP(c->node);
    if (!is_missing(c, account))
        return false;
    keep_requesting(c, account);
    /* A deleted account still has its record, through which its files can be removed. */
    return js_account_find(c->node, account) == NULL;
}

void js_clustered_accounts_free(struct js_clustered *c)
{
    while (c->accounts->fetching.count > 0)
        release_held_requests(c, c->accounts->fetching.items[c->accounts->fetching.count - 1].value, false);
    for (size_t i = 0; i < c->accounts->unresolved.count; i++)
        free(c->accounts->unresolved.items[i].value);
    free(c->accounts->fetching.items);
    free(c->accounts->unresolved.items);
}
