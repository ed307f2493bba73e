/* options_operator.h: the options of operator mode: the trusted operators, and the resolver that supplies
 * account JWTs.
 *
 * The structs are part of struct options, and are immutable once it is loaded. They hold references to their
 * JWTs; everything else lives in the arena of the options. Unless marked otherwise, the functions run on the
 * thread that loads the options. See docs/spec/accounts-auth.md, sections 13 and 14.1. */
#ifndef SERVER_OPTIONS_OPERATOR_H
#define SERVER_OPTIONS_OPERATOR_H

#include "identity/jwt.h"

enum opt_resolver_kind {
    OPT_RESOLVER_NONE,
    OPT_RESOLVER_MEMORY,
    OPT_RESOLVER_URL,
    OPT_RESOLVER_FULL,  /* a directory with every account */
    OPT_RESOLVER_CACHE, /* a directory with the accounts that were used */
};

struct opt_tls;
struct options;
struct opt_reader;
struct cfg_entry;

struct opt_resolver {
    enum opt_resolver_kind kind;
    slice url; /* ends with "/" */
    slice dir;
    const struct opt_tls *tls; /* resolver_tls; NULL: none */
    bool allow_delete, hard_delete;
    /* The maximum number of accounts. 0 means no limit, or 1000 for a cache. */
    int64_t limit;
    /* A value of 0 selects the default: no TTL, an interval of 1 minute, a timeout of 1.9 s. */
    int64_t ttl_ns, interval_ns, timeout_ns;
};

/* An entry of resolver_preload, with the facts that startup needs, so that each JWT is parsed only once. */
struct opt_preload {
    slice account;
    struct jwt_text *text;
    uint8_t hash[JWT_HASH];
    int64_t issued, expires;
    bool is_for_account;  /* the JWT's subject is `account` */
    bool is_always_valid; /* its claims are valid and have no time limit */
};

struct opt_operator {
    struct jwt **operators;
    size_t operator_count;
    slice *trusted; /* public keys, instead of operators */
    size_t trusted_count;
    struct opt_resolver resolver;
    struct opt_preload *preloads;
    size_t preload_count;
    slice *pinned; /* resolver_pinned_accounts */
    size_t pinned_count;
    slice sentinel; /* default_sentinel */
};

/* Returns whether the server runs in operator mode. */
static inline bool opt_operator_mode(const struct opt_operator *o)
{
    return o->operator_count + o->trusted_count > 0;
}
/* Drops the references to the JWTs, but does not free `o` itself. */
void opt_operator_free(struct opt_operator *o);

/* [any thread] Verifies p->text and fills in the fields after it. Returns false if it is no account JWT with
 * a valid signature. */
bool opt_preload_read(struct opt_preload *p);

/* Validates these options. Returns NULL, or the Go server's error text, which lives as long as the
 * options. */
const char *opt_operator_check(const struct options *o);

/* Returns an error text if an operator JWT is not valid at `now`, in Unix seconds. A JWT that is also in the
 * `running` options (or NULL) is not checked, so that its expiry does not block reloads. */
const char *opt_operator_check_times(const struct options *o, const struct options *running, int64_t now);
/* Returns why a reload cannot replace the operators of `from` by those of `to`, or NULL. */
const char *opt_check_operator_reload(const struct opt_operator *from, const struct opt_operator *to);
bool opt_has_operator(const struct opt_operator *o, const struct jwt *t);

/* The opt_setters of the top-level keys. `into` is the struct options. */
bool opt_read_operators(struct opt_reader *r, void *into, const struct cfg_entry *e);
bool opt_read_trusted(struct opt_reader *r, void *into, const struct cfg_entry *e);
bool opt_read_pinned(struct opt_reader *r, void *into, const struct cfg_entry *e);
bool opt_read_preload(struct opt_reader *r, void *into, const struct cfg_entry *e);
bool opt_read_resolver(struct opt_reader *r, void *into, const struct cfg_entry *e);
bool opt_read_resolver_tls(struct opt_reader *r, void *into, const struct cfg_entry *e);

#endif
