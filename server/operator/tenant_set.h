/* tenant_set.h: the tokens of accounts that are loaded. Private to tenants.c and its neighbours.
 *
 * Sorted by account; each token is trusted and was valid when it came in. One thread at a time. */
#ifndef SERVER_TENANT_SET_H
#define SERVER_TENANT_SET_H

#include "server/operator/resolver.h"
#include "server/operator/tenants.h"

struct tenant_set {
    struct trust *trust;
    struct token **list;
    size_t count, room;
    char system[CODEC_NKEY_PUBLIC + 1]; /* empty: there is none */
    bool bootstrapping;                 /* the system account's token is still to be found */
    int64_t next;                       /* Unix seconds at which something in it runs out; 0: nothing does */
    struct log *log;
};

struct tenant_set *tenant_set_new(const struct options *o, struct log *log, char err[SETTINGS_ERROR_MAX]);
/* The same tokens in a set of its own; NULL when out of memory. */
struct tenant_set *tenant_set_copy(const struct tenant_set *s);

struct token *tenant_set_find(const struct tenant_set *s, slice account);

/* Takes it in if it may be (a reference of its own), in place of the one before. NULL, or why not. */
const char *tenant_set_put(struct tenant_set *s, struct token *t, int64_t now);
bool tenant_set_remove(struct tenant_set *s, slice account);

/* Does an account of the set import from this one? */
bool tenant_set_wants(const struct tenant_set *s, slice account);
/* After a put: load all from which it imports. */
void tenant_set_complete(struct tenant_set *s, struct resolver *r, slice account, int64_t now);

/* Load an account, and all from which it imports. NULL, or why the first one is not to be had. */
const char *tenant_set_load(struct tenant_set *s, struct resolver *r, slice account, int64_t now,
                            char err[RESOLVER_ERROR_MAX]);

/* The same of an account that was in use until now: a token that did not change is not read again. */
const char *tenant_set_load_again(struct tenant_set *s, struct resolver *r, struct token *was, int64_t now,
                                  char err[RESOLVER_ERROR_MAX]);

/* With so many accounts in use others are loaded before anybody wants them. */
#define TENANT_SET_FEW 64

/* After `wanted` accounts were loaded. The table of all accounts is made anew for each wave of logins, which
 * would take thousands of large tables until ten thousand accounts are in use: the more there are, the more
 * come along. Accounts that can not be had are passed over. */
void tenant_set_load_ahead(struct tenant_set *s, struct resolver *r, size_t wanted, int64_t now);

#endif
