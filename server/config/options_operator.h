/* options_operator.h: what the configuration says of operators, and where the tokens of accounts come from.
 *
 * Part of `struct options`; tokens and their texts are counted, everything else lies in the arena of the
 * options. Facts: docs/spec/accounts-auth.md, sections 13 and 14.1. */
#ifndef SERVER_OPTIONS_OPERATOR_H
#define SERVER_OPTIONS_OPERATOR_H

#include "identity/token.h"

enum opt_resolver_kind {
    OPT_RESOLVER_NONE,
    OPT_RESOLVER_MEMORY,
    OPT_RESOLVER_URL,
    OPT_RESOLVER_FULL,  /* a folder that has every account */
    OPT_RESOLVER_CACHE, /* a folder of those that were used */
};

struct opt_tls;
struct options;
struct opt_reader;
struct cfg_entry;

struct opt_resolver {
    enum opt_resolver_kind kind;
    slice url; /* with a / at its end */
    slice dir;
    const struct opt_tls *tls; /* resolver_tls; NULL: none */
    bool allow_delete, hard_delete;
    int64_t limit;                           /* accounts; 0: none, or 1000 of a cache */
    int64_t ttl_ns, interval_ns, timeout_ns; /* 0: none, 1 minute, 1.9 s */
};

/* An account's token, and what is asked of all of them at a start: so each is read once. */
struct opt_preload {
    slice account;
    struct token_text *text;
    uint8_t hash[TOKEN_HASH];
    int64_t issued, expires;
    bool is_its_own; /* the token is about this account */
    bool is_sound;   /* nothing is to be said about its claims, today or later */
};

struct opt_operator {
    struct token **operators;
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

static inline bool opt_operator_mode(const struct opt_operator *o)
{
    return o->operator_count + o->trusted_count > 0;
}
void opt_operator_free(struct opt_operator *o);

/* [any thread] Reads the text and fills in the rest; false: it is no good token of an account. */
bool opt_preload_read(struct opt_preload *p);

/* NULL, or Go's text of what is wrong, as options_check. */
const char *opt_operator_check(const struct options *o);

/* Setters of the keys. */
bool opt_read_operators(struct opt_reader *r, void *into, const struct cfg_entry *e);
bool opt_read_trusted(struct opt_reader *r, void *into, const struct cfg_entry *e);
bool opt_read_pinned(struct opt_reader *r, void *into, const struct cfg_entry *e);
bool opt_read_preload(struct opt_reader *r, void *into, const struct cfg_entry *e);
bool opt_read_resolver(struct opt_reader *r, void *into, const struct cfg_entry *e);
bool opt_read_resolver_tls(struct opt_reader *r, void *into, const struct cfg_entry *e);

#endif
