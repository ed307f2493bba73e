/* loader.h: looking up accounts that may not be loaded yet.
 *
 * In operator mode the table holds only the accounts that something has needed. Code that learns an account's
 * name from a login, a peer, a leaf remote or a JetStream assignment uses one of two calls:
 *
 *     accounts_fetch    when it waits for the outcome (a login, an API request);
 *     accounts_lookup   when it keeps what it was told and looks again after the table has changed.
 *
 * Without an operator there is nothing to load, and both only consult the table.
 * server/operator/jwt_accounts.c implements the loader. Threads: any loop, online. */
#ifndef ACCOUNT_LOADER_H
#define ACCOUNT_LOADER_H

#include "account/accounts.h"
#include "base/duration.h"
#include "net/loop.h"
#include <midge/nkeys.h>

/* A request to load one account's JWT. The caller owns the memory and keeps it until the task has run. */
struct account_load_request {
    struct net_task task; /* first */
    struct net_loop *loop;
    /* No client waits for this request, so requests for logins go first. */
    bool background;
    bool found;                        /* the outcome */
    bool busy;                         /* it was not found because of overload, so the client should retry */
    struct account_load_request *next; /* This field and the following ones are private. */
    void *owner;
    void (*done)(struct net_task *task, struct net_loop *loop);
    char account[NKEY_ID_MAX + 1];
};

struct account_loader {
    bool (*fetch)(struct account_loader *l, struct account_load_request *w);
    void (*demand)(struct account_loader *l, slice account);
    bool (*is_gone)(struct account_loader *l, slice account);
};

/* Returns whether a resolver could have an account of this name. */
static inline bool accounts_can_load(const struct accounts_ref *ref, slice name)
{
    return ref->loader != NULL && accounts_trust(accounts_now(ref)) != NULL &&
           nkey_is_id(name, CODEC_NKEY_ACCOUNT);
}

/* Loads the account, then runs `done` on `loop`. By then every loop has seen the table that holds the
 * account, or the account could not be had. Returns false, and never runs `done`, when nothing can load the
 * account or too many requests are waiting; the latter sets w->busy. An account that has expired is loaded
 * again. */
static inline bool accounts_fetch(const struct accounts_ref *ref, slice name, struct account_load_request *w,
                                  struct net_loop *loop, void (*done)(struct net_task *, struct net_loop *))
{
    *w = (struct account_load_request){.task = {.fn = done}, .loop = loop};
    if (!accounts_can_load(ref, name))
        return false;
    memcpy(w->account, name.ptr, name.len);
    return ref->loader->fetch(ref->loader, w);
}

/* Returns the account if it is loaded. Otherwise starts loading it in the background and returns NULL.
 * Repeated calls are cheap; they are also what retries a failed load, after a growing pause. A caller that
 * depends on the account therefore calls again every ACCOUNTS_RETRY_NS. */
#define ACCOUNTS_RETRY_NS NS_PER_SECOND
static inline struct account *accounts_lookup(const struct accounts_ref *ref, slice name)
{
    struct account *a = accounts_find(accounts_now(ref), name);
    if (a == NULL && accounts_can_load(ref, name))
        ref->loader->demand(ref->loader, name);
    return a;
}

/* Returns true if the last load by accounts_lookup found no usable JWT, as after a deletion or an expiry.
 * A load that ended in overload does not count. */
static inline bool accounts_is_gone(const struct accounts_ref *ref, slice name)
{
    return accounts_can_load(ref, name) && ref->loader->is_gone(ref->loader, name);
}

#endif
