/* authorization { ... } and accounts { ... } */
#include <midge/nkeys.h>
#include "base/float_text.h"
#include "server/config/options_jetstream_private.h"
#include "server/config/options_exports_private.h"

/* ---- authorization ----------------------------------------------------------------------------------------
 */

struct authorization {
    slice user, password, token;
    double timeout_s;
    bool proxy_required;
    struct opt_users users;
    const struct permissions_config *defaults;
    const struct callout_config *callout;
};

static bool set_timeout(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    double *seconds = &((struct authorization *)into)->timeout_s;
    const char *error = opt_seconds(r, e->value, seconds);
    if (error != NULL)
        opt_error(r, e->value, "error parsing authorization config, 'timeout' %s", error);
    else if (*seconds > 60)
        opt_misuse(
            r, e->value, "timeout",
            "timeout of %s (%f seconds) is high, consider keeping it under 60 seconds. possibly caused by "
            "unquoted duration; use '1m' instead of 1m, for example",
            opt_show(r, e->value), *seconds);
    return true;
}

static bool set_users(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    opt_read_users(r, e->value, &((struct authorization *)into)->users, true);
    return true;
}

static bool set_defaults(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    struct authorization *a = into;
    a->defaults = opt_replace_permissions(r, e, a->defaults);
    return true;
}

static bool set_callout(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    ((struct authorization *)into)->callout = opt_read_callout(r, e->value);
    return true;
}

#define OPT_OWNER struct authorization
static const struct opt_key authorization_keys[] = {
    OPT_KEY("user username", OPT_FIELD(OPT_STRING, user), OPT_NONE, OPT_REACH(OPT_LIVE, OPT_MAY_CLOSE),
            "The single user name of all clients. Excludes `token` and `users`."),
    OPT_KEY("password pass", OPT_FIELD(OPT_SECRET, password), OPT_NONE, OPT_REACH(OPT_LIVE, OPT_MAY_CLOSE),
            "That user's password, in plain text or as a bcrypt hash."),
    OPT_KEY("token", OPT_FIELD(OPT_SECRET, token), OPT_NONE, OPT_REACH(OPT_LIVE, OPT_MAY_CLOSE),
            "The single token of all clients, in plain text or as a bcrypt hash."),
    OPT_KEY("timeout", OPT_SET("seconds", set_timeout), OPT_UNSET("2, or the TLS timeout + 1"),
            OPT_REACH(OPT_LIVE, OPT_KEEP), "Time in which a client must authenticate."),
    OPT_KEY("users", OPT_BLOCK("list of blocks", set_users, opt_user_block), OPT_NONE,
            OPT_REACH(OPT_LIVE, OPT_MAY_CLOSE), "Users of the default account."),
    OPT_KEY("default_permissions default_permission permissions",
            OPT_BLOCK("block", set_defaults, opt_permission_block), OPT_NONE, OPT_LIVE,
            "Permissions of the users that have none of their own."),
    OPT_KEY("auth_callout auth_hook", OPT_BLOCK("block", set_callout, opt_callout_block), OPT_NONE,
            OPT_RESTART_CUSTOM, "Delegates logins to a service."),
    OPT_KEY("proxy_required", OPT_FIELD(OPT_BOOL, proxy_required), OPT_NONE, OPT_RESTART_CUSTOM,
            "Accept the single user or token only through a trusted proxy."),
};
#undef OPT_OWNER
const struct opt_block opt_authorization_block = {OPT_KEYS("authorization", authorization_keys),
                                                  .unknown_before = "unknown field ", .unknown_after = ""};

/* What may not stand together, in the block or with users of accounts that were read before. */
static const char *authorization_conflict(const struct opt_reader *r, const struct authorization *a)
{
    bool single = a->user.len > 0 || a->password.len > 0;
    if (single && a->token.len > 0)
        return "Cannot have a user/pass and token";
    if (!a->users.present && r->o->user_count == 0)
        return NULL;
    if (a->user.len > 0)
        return "Can not have a single user/pass and a users array";
    return a->token.len > 0 ? "Can not have a token and a users array" : NULL;
}

bool opt_read_login(struct opt_reader *r, const struct cfg_value *v, struct opt_login *out)
{
    struct authorization a = {.timeout_s = 0};
    const struct cfg_map *map;
    if (!opt_map(r, v, &map) || !opt_read_block(r, &opt_authorization_block, &a, map, NULL))
        return false;
    if (a.defaults != NULL && a.defaults->has_grants)
        opt_error(r, v, "the login of a gateway takes no grants");
    *out = (struct opt_login){.user = a.user,
                              .password = a.password,
                              .timeout_s = a.timeout_s,
                              .users = a.users.present,
                              .token = a.token.len > 0,
                              .callout = a.callout != NULL};
    return true;
}

bool opt_read_authorization(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    struct options *o = into;
    struct authorization a = {.timeout_s = 0};
    const struct cfg_map *map;
    if (!opt_map(r, e->value, &map) || !opt_read_block(r, &opt_authorization_block, &a, map, NULL))
        return true; /* it has been told why */
    o->authorization = true;
    o->blank_login =
        opt_is_set_but_empty(a.user) || opt_is_set_but_empty(a.password) || opt_is_set_but_empty(a.token);
    o->user = a.user;
    o->password = a.password;
    o->token = a.token;
    o->auth_timeout_s = a.timeout_s;
    o->proxy_required = a.proxy_required;
    o->callout = a.callout;
    o->default_permissions = a.defaults;
    const char *conflict = authorization_conflict(r, &a);
    if (conflict != NULL)
        opt_error(r, e->value, "%s", conflict);
    else
        opt_add_users(r, &a.users, SLICE_EMPTY, a.defaults, e->value);
    return true;
}

/* ---- accounts ---------------------------------------------------------------------------------------------
 */

struct account_block {
    struct account_config config;
    struct opt_users users;
};

static bool set_account_nkey(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    const struct cfg_value *v = e->value;
    if (v->type != CFG_STRING || !codec_nkey_is(v->string, CODEC_NKEY_ACCOUNT))
        opt_error(r, v, "Not a valid public nkey for an account: %s",
                  v->type == CFG_STRING ? opt_quote(r, v->string) : opt_show(r, v));
    else
        ((struct account_block *)into)->config.nkey = arena_copy(r->arena, v->string);
    return true;
}

static bool set_account_users(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    opt_read_users(r, e->value, &((struct account_block *)into)->users, false);
    return true;
}

static bool set_account_defaults(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    struct account_config *a = &((struct account_block *)into)->config;
    a->default_permissions = opt_replace_permissions(r, e, a->default_permissions);
    return true;
}

static bool set_exports(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    opt_read_exports(r, e->value, &((struct account_block *)into)->config);
    return true;
}

static bool set_imports(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    opt_read_imports(r, e->value, &((struct account_block *)into)->config);
    return true;
}

static bool set_stamp_publisher(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    return opt_read_stamp_subjects(r, e->value, &((struct account_block *)into)->config.stamped);
}

static bool set_account_mappings(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    struct account_config *c = &((struct account_block *)into)->config;
    opt_read_mappings(r, e->value, c->name, &c->mappings, &c->mapping_count);
    return true;
}

#define OPT_OWNER struct account_limits
static const struct opt_key limit_keys[] = {
    OPT_KEY("max_connections max_conn", OPT_FIELD(OPT_INTEGER, connections), OPT_UNSET("unlimited"),
            OPT_REACH(OPT_LIVE, OPT_MAY_CLOSE), "Client and leaf node connections of the account."),
    OPT_KEY("max_subscriptions max_subs", OPT_FIELD(OPT_INTEGER, subscriptions), OPT_UNSET("unlimited"),
            OPT_REACH(OPT_LIVE, OPT_MAY_CLOSE), "Subscriptions of each of its connections."),
    OPT_KEY("max_payload max_pay", OPT_FIELD(OPT_SIZE, payload), OPT_UNSET("unlimited"), OPT_LIVE,
            "Largest message that its clients may publish."),
    OPT_KEY("max_leafnodes max_leafs", OPT_FIELD(OPT_INTEGER, leafnodes), OPT_UNSET("unlimited"),
            OPT_REACH(OPT_LIVE, OPT_MAY_CLOSE), "Leaf node connections of the account."),
};
#undef OPT_OWNER
static const struct opt_block limit_block = {OPT_KEYS("accounts.NAME.limits", limit_keys),
                                             .unknown_before = "Unknown field ",
                                             .unknown_after = " parsing account limits"};

/* A conversion error inside ends only this map. */
static bool set_limits(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    if (e->value->type != CFG_MAP)
        opt_error(r, e->value, "Expected account limits to be a map/struct, got %s", opt_show(r, e->value));
    else
        opt_read_block(r, &limit_block, &((struct account_block *)into)->config.limits, e->value->map, NULL);
    return true;
}

static bool set_jetstream(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    return opt_read_account_jetstream(r, e, &((struct account_block *)into)->config.jetstream);
}

static bool set_msg_trace(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    opt_read_msg_trace(r, e, &((struct account_block *)into)->config);
    return true;
}

static bool set_rate_limit(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    return opt_read_rate_limit(r, e, &((struct account_block *)into)->config.rate);
}

static const struct opt_key account_keys[] = {
    OPT_KEY("nkey", OPT_SET("string", set_account_nkey), OPT_NONE, OPT_REACH(OPT_LIVE, OPT_UNRELATED),
            "The account's public nkey."),
    OPT_KEY("users", OPT_BLOCK("list of blocks", set_account_users, opt_user_block), OPT_NONE,
            OPT_REACH(OPT_LIVE, OPT_MAY_CLOSE),
            "The account's users. User names are unique across all accounts."),
    OPT_KEY("default_permissions", OPT_BLOCK("block", set_account_defaults, opt_permission_block), OPT_NONE,
            OPT_LIVE, "Permissions of the users that have none of their own."),
    OPT_KEY("limits", OPT_BLOCK("block", set_limits, limit_block), OPT_NONE,
            OPT_REACH(OPT_LIVE, OPT_MAY_CLOSE), "Limits on connections and messages."),
    OPT_KEY("rate_limit", OPT_BLOCK("block", set_rate_limit, opt_rate_limit_block), OPT_UNSET("unlimited"),
            OPT_LIVE, "midge only. What the account's connections on this server may publish together."),
    OPT_KEY("exports", OPT_BLOCK("list of blocks", set_exports, opt_export_block), OPT_NONE, OPT_LIVE,
            "Subjects that other accounts may import."),
    OPT_KEY("imports", OPT_BLOCK("list of blocks", set_imports, opt_import_block), OPT_NONE, OPT_LIVE,
            "Subjects taken from other accounts."),
    OPT_KEY("mappings maps", OPT_BLOCK("map", set_account_mappings, opt_destination_block), OPT_NONE,
            OPT_LIVE, "Subject mappings, as at the top level."),
    OPT_KEY("jetstream", OPT_BLOCK("boolean or block", set_jetstream, opt_account_jetstream_block),
            OPT_UNSET("`false`"), OPT_REACH(OPT_LIVE, OPT_UNRELATED),
            "Lets the account use JetStream. A block sets its limits."),
    OPT_KEY(
        "stamp_publisher", OPT_SET("subject or list", set_stamp_publisher), OPT_NONE, OPT_LIVE,
        "midge only. The subjects whose messages [name their publisher](http.md#who-published) in a header."),
    OPT_KEY("msg_trace trace_dest", OPT_BLOCK("subject or block", set_msg_trace, opt_msg_trace_block),
            OPT_NONE, OPT_LIVE, "Where traces go for messages that have a W3C `traceparent` header."),
};
const struct opt_block opt_account_block = {OPT_KEYS("accounts.NAME", account_keys),
                                            .unknown_before = "unknown field ", .unknown_after = ""};

static void add_account(struct opt_reader *r, const struct account_config *config)
{
    struct options *o = r->o;
    if (o->account_count == r->account_room) {
        size_t room = r->account_room == 0 ? 8 : r->account_room * 2;
        struct account_config *accounts = arena_array(r->arena, room, sizeof *accounts);
        if (accounts == NULL)
            return;
        if (o->account_count > 0)
            memcpy(accounts, o->accounts, o->account_count * sizeof *accounts);
        o->accounts = accounts;
        r->account_room = room;
    }
    o->accounts[o->account_count++] = *config;
}

static struct account_block new_account(struct opt_reader *r, slice name)
{
    return (struct account_block){.config = {.name = arena_copy(r->arena, name), .limits = {-1, -1, -1, -1}}};
}

static bool is_reserved(struct opt_reader *r, slice name, const struct cfg_value *at)
{
    bool reserved = slice_eq_str(name, OPTIONS_GLOBAL_ACCOUNT);
    if (reserved)
        opt_error(r, at, "%s is a Reserved Account", opt_quote(r, name));
    return reserved;
}

/* false: a conversion error, which ends all accounts. */
static bool read_account(struct opt_reader *r, const struct cfg_entry *e)
{
    struct options *o = r->o;
    if (e->value->used || is_reserved(r, e->key, e->value))
        return true;
    if (e->value->type != CFG_MAP) {
        opt_error(r, e->value, "Expected map entries for accounts");
        return true;
    }
    struct account_block a = new_account(r, e->key);
    const struct cfg_value *last = e->value;
    if (!opt_read_block(r, &opt_account_block, &a, e->value->map, &last))
        return false;
    add_account(r, &a.config);
    if (a.users.count > 0 && o->user.len > 0)
        opt_error(r, last, "Can not have a single user/pass and accounts");
    else if (a.users.count > 0 && o->token.len > 0)
        opt_error(r, last, "Can not have a token and accounts");
    else
        opt_add_users(r, &a.users, a.config.name, a.config.default_permissions, last);
    return true;
}

/* Names alone. */
static bool read_account_names(struct opt_reader *r, const struct cfg_list *list)
{
    for (size_t i = 0; i < list->count; i++) {
        slice name;
        const struct cfg_value *v = list->items[i];
        if (!opt_string(r, v, &name))
            return true;
        if (is_reserved(r, name, v))
            continue;
        if (!opt_name_add(r, OPT_NAME_ACCOUNT, name)) {
            opt_error(r, v, "Duplicate Account Entry: %.*s", OPT_S(name));
            continue;
        }
        struct account_block a = new_account(r, name);
        add_account(r, &a.config);
    }
    return true;
}

/* Any other type is silently nothing, as in Go. */
bool opt_read_accounts(struct opt_reader *r, void *, const struct cfg_entry *e)
{
    if (e->value->type == CFG_LIST)
        return read_account_names(r, e->value->list);
    if (e->value->type == CFG_MAP) {
        for (const struct cfg_entry *a = e->value->map->first; a != NULL; a = a->next)
            if (!read_account(r, a))
                break;
        opt_check_sharing(r, e->value);
    }
    return true;
}
