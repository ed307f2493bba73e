/* options_key_private.h: the rows that declare configuration keys. Private to options_*.c and their tests.
 *
 * Every key has exactly one row, which gives its names, type, default, reload policy and description. Three
 * readers use the row: the parser (opt_read_block), the reload check (opt_changed_key) and the generator of
 * docs/configuration.md (tests/unit/server/config/test_options_reference.c). A row that lacks a part does not
 * compile.
 *
 *     #define OPT_OWNER struct options
 *     OPT_KEY("max_pending", OPT_FIELD(OPT_SIZE, max_pending), OPT_DEFAULT(64 << 20),
 *             OPT_RESTART("MaxPending"), "Bytes that may be queued for one connection."),
 *
 * The tables are constant, and the functions are pure: any thread may call them. */
#ifndef SERVER_OPTIONS_KEY_PRIVATE_H
#define SERVER_OPTIONS_KEY_PRIVATE_H

#include "base/arena.h"
#include "base/config_tree.h"
#include "base/duration.h"
#include "server/config/options.h"

struct opt_reader;
struct opt_block;

/* The C type of the field that holds a key's value. */
enum opt_kind {
    OPT_NO_FIELD,      /* the setter, or the caller, stores the value */
    OPT_STRING,        /* slice */
    OPT_SECRET,        /* slice; never shown in a message */
    OPT_BOOL,          /* bool */
    OPT_INTEGER,       /* int64_t */
    OPT_SIZE,          /* int64_t, bytes */
    OPT_DURATION,      /* int64_t, nanoseconds */
    OPT_INT,           /* int; larger values saturate (opt_port) */
    OPT_WRITE_TIMEOUT, /* enum opt_write_timeout */
    OPT_PAIRS,         /* struct opt_pairs, sorted by key; needs a setter */
};

enum opt_reload {
    OPT_RELOAD_LIVE,
    OPT_RELOAD_RESTART,
    OPT_RELOAD_RESTART_CUSTOM,
    OPT_RELOAD_PARTLY,
    OPT_RELOAD_AS_PARENT,
};

/* What a reload of the key means for the connections that are open. */
enum opt_reach {
    OPT_FOLLOW,    /* Open connections take the new value, and stay open. */
    OPT_MAY_CLOSE, /* Open connections take the new value, and are closed if it no longer admits them. */
    OPT_KEEP,      /* Open connections keep the old value. */
    OPT_UNRELATED, /* The key does not concern connections. */
};

/* Reads one value into `into`, the struct that the block describes. Returns false to end the block. */
typedef bool (*opt_setter)(struct opt_reader *r, void *into, const struct cfg_entry *e);

struct opt_key {
    const char *names; /* in lower case, separated by spaces: the name, then its aliases */
    const char *type;  /* The type's name in the configuration reference, or NULL for the name of `kind`. */
    const char *doc;
    opt_setter set;
    const struct opt_block *block; /* the keys inside the value */
    size_t offset;                 /* The offset of the field in `into`. */
    int64_t initial;
    const char *initial_text, *unset;
    const char *refusal; /* the Go server's name for the option when it refuses a reload */
    enum opt_kind kind;
    enum opt_reload reload;
    enum opt_reach reach;
};

#define OPT_KEY(names_, value_, default_, reload_, doc_) \
    {.names = (names_), value_, default_, reload_, .doc = (doc_)}

/* The `value_` argument of OPT_KEY. A field is a member of OPT_OWNER, which the file defines above its
 * table. */
#define OPT_FIELD(kind_, member)         .kind = (kind_), .offset = offsetof(OPT_OWNER, member)
#define OPT_FIELD_SET(kind_, member, fn) OPT_FIELD(kind_, member), .set = (fn)
#define OPT_SET(type_, fn)               .type = (type_), .set = (fn)
#define OPT_BLOCK(type_, fn, block_)     OPT_SET(type_, fn), .block = &(block_)
/* The block's own reader takes the value, through opt_key_index or opt_get. */
#define OPT_BY_CALLER(type_) .type = (type_)

/* The `default_` argument of OPT_KEY. The loader stores OPT_DEFAULT and OPT_DEFAULT_TEXT in a field of struct
 * options that is still zero or empty. OPT_UNSET describes what applies when the field stays zero. */
#define OPT_DEFAULT(n)         .initial = (n)
#define OPT_DEFAULT_TEXT(text) .initial_text = (text)
#define OPT_UNSET(text)        .unset = (text)
#define OPT_NONE               .unset = NULL
#define OPT_SECONDS(n)         ((n) * NS_PER_SECOND)

/* The `reload_` argument of OPT_KEY. */
/* A reload applies the new value: the code that uses it must read it again (settings.c, server_reload.c). */
#define OPT_LIVE .reload = OPT_RELOAD_LIVE
/* A reload that changes the field is refused. The row needs a field, in a block that is OPT_IN_OPTIONS. */
#define OPT_RESTART(name) .reload = OPT_RELOAD_RESTART, .refusal = (name)
/* A reload that changes the key is refused, but a function in options_diff.c compares the values, because
 * they have no single field. */
#define OPT_RESTART_CUSTOM .reload = OPT_RELOAD_RESTART_CUSTOM
/* Some changes are applied and others are refused. The description, or the rows of the block, say which. */
#define OPT_PARTLY .reload = OPT_RELOAD_PARTLY
/* In a block that occurs in several places: the policy of the key that contains the block. */
#define OPT_AS_PARENT .reload = OPT_RELOAD_AS_PARENT
/* One of the policies above, for a key whose reach is not OPT_FOLLOW. */
#define OPT_REACH(policy, reach_) policy, .reach = (reach_)

struct opt_block {
    const char *title; /* The block's heading in the configuration reference. */
    const struct opt_key *keys;
    size_t count;
    bool in_options; /* `into` is the part of struct options at `offset` */
    size_t offset;
    bool exact_case;            /* keys are not folded to lower case */
    const char *unknown_before; /* an unknown key NAME reports: unknown_before "NAME" unknown_after */
    const char *unknown_after;
    bool unknown_if_used; /* Report an unknown key even if it defines a variable. */
    bool unknown_ends;    /* an unknown key ends the block */
};

#define OPT_KEYS(title_, keys_) \
    .title = (title_), .keys = (keys_), .count = sizeof(keys_) / sizeof((keys_)[0])
#define OPT_IN_OPTIONS(member) .in_options = true, .offset = offsetof(struct options, member)

/* The top level of the file, and the blocks that the tables of other files refer to. */
extern const struct opt_block opt_server_block, opt_tls_block, opt_ocsp_block, opt_ocsp_peer_block,
    opt_ocsp_cache_block, opt_authorization_block, opt_user_block, opt_permission_block, opt_callout_block,
    opt_proxies_block, opt_account_block, opt_export_block, opt_import_block, opt_destination_block,
    opt_msg_trace_block, opt_account_jetstream_block, opt_resolver_block, opt_jetstream_block,
    opt_cluster_block, opt_compression_block, opt_gateway_block, opt_leafnodes_block, opt_websocket_block,
    opt_mqtt_block, opt_login_block, opt_rate_limit_block, opt_hardening_block, opt_oidc_block;

/* Returns the key's i-th name (0 is its main name), or an empty slice after the last one. */
slice opt_key_name(const struct opt_key *key, size_t i);
/* Returns the index of the row that has this name or alias, or -1. */
int opt_key_index(const struct opt_block *block, slice name);
/* Returns the map's value for the row's main name, compared with case, or NULL. */
const struct cfg_value *opt_get(const struct cfg_map *map, const struct opt_key *key);
/* Returns the name in the block that an unknown key resembles, or an empty slice. */
slice opt_nearest(const struct opt_block *block, slice key);

/* Stores the rows' defaults. Call it with `before_parsing` for the booleans, where false is a value, and
 * without it after the file and the flags have been applied, for all other fields. */
void opt_store_defaults(struct options *o, bool before_parsing);

/* Compares the field of one OPT_RESTART row. Returns NULL if it is unchanged, and otherwise the error for the
 * reload, in the arena. */
const char *opt_changed_field(const struct opt_block *block, const struct opt_key *key,
                              const struct options *before, const struct options *after, struct arena *arena);
/* Calls opt_changed_field for every OPT_RESTART row of the block and of the blocks inside it, except `skip`.
 * Returns the first error, or NULL. */
const char *opt_changed_key(const struct opt_block *block, const struct opt_block *skip,
                            const struct options *before, const struct options *after, struct arena *arena);

#endif
