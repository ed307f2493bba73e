/* The leafnodes block: docs/spec/config.md 9. */
#include "server/config/options_leafnodes_private.h"

#include "base/url.h"
#include "fabric/leaf/leaf_nodes.h"
#include "identity/nkey_text.h"
#include "server/config/options_compression.h"
#include <midge/nkeys.h>

#define PORT 7422

static struct opt_leafnodes *block_of(void *into)
{
    return into;
}

/* ---- values that several keys share ---- */

/* Reads a string or a list of strings. */
static bool read_strings(struct opt_reader *r, const struct cfg_value *v, struct codec_json_strings *out)
{
    const struct cfg_list *list = v->type == CFG_LIST ? v->list : NULL;
    size_t count = list == NULL ? 1 : list->count;
    slice *items = arena_array(r->arena, count + 1, sizeof *items);
    for (size_t i = 0; items != NULL && i < count; i++) {
        if (!opt_string(r, list == NULL ? v : list->items[i], &items[i]))
            return false;
    }
    *out = (struct codec_json_strings){items, items == NULL ? 0 : count};
    return true;
}

/* ---- authorization ---- */

struct auth {
    struct leaf_login single;
    struct opt_leafnodes *block;
    bool has_users;
};

static bool set_user_rate(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    return opt_read_rate_limit(r, e, &((struct leaf_login *)into)->rate);
}

static bool set_single_rate(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    return opt_read_rate_limit(r, e, &((struct auth *)into)->single.rate);
}

#define OPT_OWNER struct leaf_login
static const struct opt_key user_keys[] = {
    OPT_KEY("user username", OPT_FIELD(OPT_STRING, user), OPT_NONE, OPT_AS_PARENT, "User name."),
    OPT_KEY("password pass", OPT_FIELD(OPT_SECRET, password), OPT_NONE, OPT_AS_PARENT,
            "Its password, in plain text or as a bcrypt hash."),
    OPT_KEY("account", OPT_FIELD(OPT_STRING, account), OPT_UNSET("`$G`"), OPT_AS_PARENT,
            "Local account to which the leaf node is bound."),
    OPT_KEY("proxy_required", OPT_FIELD(OPT_BOOL, proxy_required), OPT_NONE, OPT_AS_PARENT,
            "Accept this user only through a trusted proxy."),
    OPT_KEY("rate_limit", OPT_BLOCK("block", set_user_rate, opt_rate_limit_block),
            OPT_UNSET("that of `authorization`"), OPT_LIVE,
            "midge only. What the user's leaf nodes on this server may publish together."),
};
#undef OPT_OWNER
static const struct opt_block user_block = {OPT_KEYS("leafnodes.authorization.users", user_keys),
                                            .unknown_before = "unknown field ", .unknown_after = "",
                                            .unknown_if_used = false};

static bool set_users(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    struct auth *a = into;
    const struct cfg_list *list;
    if (!opt_list(r, e->value, &list))
        return false;
    a->has_users = true;
    a->block->logins = arena_array(r->arena, list->count + 1, sizeof *a->block->logins);
    a->block->login_count = 0;
    for (size_t i = 0; a->block->logins != NULL && i < list->count; i++) {
        const struct cfg_map *map;
        struct leaf_login *login = &a->block->logins[a->block->login_count];
        if (!opt_map(r, list->items[i], &map) || !opt_read_block(r, &user_block, login, map, NULL))
            return false;
        for (size_t j = 0; j < a->block->login_count; j++) {
            if (slice_eq(a->block->logins[j].user, login->user))
                opt_error(r, list->items[i], "duplicate user %s detected in leafnode authorization",
                          opt_quote(r, login->user));
        }
        a->block->login_count++;
    }
    return true;
}

static bool set_nkey(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    struct auth *a = into;
    if (!opt_string(r, e->value, &a->single.nkey))
        return false;
    if (!nkey_is_public_key(a->single.nkey, CODEC_NKEY_USER))
        opt_error(r, e->value, "Not a valid public nkey for leafnode authorization");
    return true;
}

static bool set_timeout(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    const char *error = opt_seconds(r, e->value, &((struct auth *)into)->block->auth_timeout_s);
    if (error != NULL)
        opt_error(r, e->value, "error parsing leafnode authorization config, 'timeout' %s", error);
    return true;
}

#define OPT_OWNER struct auth
static const struct opt_key auth_keys[] = {
    OPT_KEY("user username", OPT_FIELD(OPT_STRING, single.user), OPT_NONE, OPT_AS_PARENT,
            "The single user name of all leaf nodes."),
    OPT_KEY("password pass", OPT_FIELD(OPT_SECRET, single.password), OPT_NONE, OPT_AS_PARENT,
            "Its password, in plain text or as a bcrypt hash."),
    OPT_KEY("nkey", OPT_SET("string", set_nkey), OPT_NONE, OPT_AS_PARENT,
            "Public user nkey, instead of a user and password."),
    OPT_KEY("account", OPT_FIELD(OPT_STRING, single.account), OPT_UNSET("`$G`"), OPT_AS_PARENT,
            "Local account to which leaf nodes are bound."),
    OPT_KEY("timeout", OPT_SET("seconds", set_timeout), OPT_UNSET("2, or the TLS timeout + 1"), OPT_AS_PARENT,
            "Time in which a leaf node must authenticate."),
    OPT_KEY("users", OPT_BLOCK("list of blocks", set_users, user_block), OPT_NONE, OPT_AS_PARENT,
            "Several logins, each with its account."),
    OPT_KEY("proxy_required", OPT_FIELD(OPT_BOOL, single.proxy_required), OPT_NONE, OPT_AS_PARENT,
            "Accept leaf nodes only through a trusted proxy."),
    OPT_KEY("rate_limit", OPT_BLOCK("block", set_single_rate, opt_rate_limit_block),
            OPT_UNSET("the server's"), OPT_LIVE,
            "midge only. The rate limit of each user of this block that has none."),
};
#undef OPT_OWNER
static const struct opt_block auth_block = {OPT_KEYS("leafnodes.authorization", auth_keys),
                                            .unknown_before = "unknown field ", .unknown_after = ""};

static bool set_authorization(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    struct opt_leafnodes *b = into;
    struct auth a = {.block = b};
    const struct cfg_map *map;
    if (!opt_map(r, e->value, &map) || !opt_read_block(r, &auth_block, &a, map, NULL))
        return false;
    b->account = a.single.account;
    b->user_list = a.has_users;
    b->blank_login = opt_is_set_but_empty(a.single.user) || opt_is_set_but_empty(a.single.password);
    if (a.has_users && a.single.user.len > 0) {
        opt_error(r, e->value, "can not have a single user/pass and a users array");
    } else if (a.has_users && a.single.nkey.len > 0) {
        opt_error(r, e->value, "can not have a single nkey and a users array");
    } else if (a.single.user.len > 0 || a.single.nkey.len > 0) {
        b->logins = arena_array(r->arena, 1, sizeof *b->logins);
        b->login_count = b->logins != NULL;
        if (b->logins != NULL)
            b->logins[0] = a.single;
    }
    for (size_t i = 0; i < b->login_count; i++) {
        b->logins[i].proxy_required |= a.single.proxy_required;
        if (!b->logins[i].rate.given)
            b->logins[i].rate = a.single.rate;
    }
    if (a.single.rate.given && b->login_count == 0)
        opt_error(r, e->value, "rate_limit of leafnode authorization needs a user");
    return true;
}

/* ---- remotes ---- */

static struct leaf_remote *remote_of(void *into)
{
    return into;
}

static bool set_urls(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    struct leaf_remote *remote = into;
    struct codec_json_strings texts;
    if (e->value->type != CFG_STRING && e->value->type != CFG_LIST) {
        opt_error(r, e->value, "Expected remote leafnode url to be an array or string, got %s",
                  opt_show(r, e->value));
        return true;
    }
    if (!read_strings(r, e->value, &texts))
        return false;
    remote->urls = arena_array(r->arena, texts.count + 1, sizeof *remote->urls);
    remote->url_count = 0;
    for (size_t i = 0; remote->urls != NULL && i < texts.count; i++) {
        slice text = texts.items[i];
        if (e->value->type == CFG_LIST && opt_is_repeated(r, e->value->list, i, "leafnode"))
            continue;
        slice scheme = url_read(text, URL_SERVER).scheme;
        uint16_t port = slice_eq_str(scheme, "ws") ? 80 : slice_eq_str(scheme, "wss") ? 443 : PORT;
        if (!opt_read_url(r, text, port, &remote->urls[remote->url_count]))
            opt_error(r, e->value, "error parsing leafnode url [%s]", opt_quote(r, texts.items[i]));
        else
            remote->url_count++;
    }
    return true;
}

#define TWO_KEYS "Remote leafnode can not have both creds and nkey defined"

static bool set_creds(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    struct leaf_remote *remote = into;
    slice path = SLICE_EMPTY;
    if (!opt_path(r, e->value, &path))
        return false;
    if (remote->seed.len > 0)
        opt_error(r, e->value, TWO_KEYS);
    else
        remote->creds = path;
    return true;
}

static bool set_seed(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    slice *seed = &remote_of(into)->seed;
    struct nkey_seed read;
    if (!opt_string(r, e->value, seed))
        return false;
    if (!nkey_read_seed(*seed, &read) || read.kind != CODEC_NKEY_USER)
        opt_error(r, e->value, "Remote leafnode nkey is not a valid seed: %s", opt_quote(r, *seed));
    else if (remote_of(into)->creds.len > 0)
        opt_error(r, e->value, TWO_KEYS);
    return true;
}

#define DENY(name, member)                                                        \
    static bool name(struct opt_reader *r, void *into, const struct cfg_entry *e) \
    {                                                                             \
        return read_strings(r, e->value, &remote_of(into)->member);               \
    }
DENY(set_deny_imports, deny_imports)
DENY(set_deny_exports, deny_exports)
#undef DENY

static bool set_remote_compression(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    struct opt_compression *c = arena_array(r->arena, 1, sizeof *c);
    remote_of(into)->compression = c;
    return c != NULL && opt_read_compression(r, e, c);
}

static bool set_remote_tls(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    struct leaf_remote *remote = into;
    remote->tls_block = opt_read_tls(r, e->value);
    remote->tls_first = remote->tls_block != NULL && remote->tls_block->first != OPT_TLS_FIRST_OFF;
    return remote->tls_block != NULL;
}

static bool set_proxy_url(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    struct fabric_url *u = &remote_of(into)->proxy;
    slice text;
    if (!opt_string(r, e->value, &text))
        return false;
    if (!opt_read_url(r, text, slice_eq_str(url_read(text, URL_SERVER).scheme, "https") ? 443 : 80, u))
        u->host = SLICE_EMPTY; /* check_proxy reports the missing host. */
    return true;
}

/* Returns whether the TLS key is not supported for a proxy. */
static bool is_refused_for_proxy(slice key)
{
    static const char *const keys[] = {
        "handshake_first", "first",          "immediate", "pinned_certs",
        "verify",          "verify_and_map", "ocsp_peer", "connection_rate_limit"};
    size_t i = 0;
    while (i < countof(keys) && !slice_eq_str(key, keys[i]))
        i++;
    return i < countof(keys);
}

static bool set_proxy_tls(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    struct leaf_remote *remote = into;
    const struct cfg_entry *has = e->value->type == CFG_MAP ? e->value->map->first : NULL;
    for (; has != NULL; has = has->next) {
        if (is_refused_for_proxy(has->key)) {
            opt_error(r, has->value, "\"%.*s\" is not supported for proxy TLS", OPT_S(has->key));
            return true;
        }
    }
    remote->proxy_tls_block = opt_read_tls(r, e->value);
    return remote->proxy_tls_block != NULL;
}

#define OPT_OWNER struct leaf_remote
static const struct opt_key proxy_keys[] = {
    OPT_KEY("url", OPT_SET("URL", set_proxy_url), OPT_UNSET("required"), OPT_RESTART_CUSTOM,
            "`http://` or `https://` address of the proxy."),
    OPT_KEY("username", OPT_FIELD(OPT_STRING, proxy_user), OPT_NONE, OPT_RESTART_CUSTOM,
            "User name at the proxy."),
    OPT_KEY("password", OPT_FIELD(OPT_SECRET, proxy_password), OPT_NONE, OPT_RESTART_CUSTOM, "Its password."),
    OPT_KEY("timeout", OPT_FIELD(OPT_DURATION, proxy_timeout), OPT_UNSET("the dial timeout"),
            OPT_RESTART_CUSTOM, "Time in which the proxy must open the tunnel."),
    OPT_KEY("tls", OPT_BLOCK("block", set_proxy_tls, opt_tls_block), OPT_NONE, OPT_REACH(OPT_LIVE, OPT_KEEP),
            "TLS to an `https://` proxy."),
};
#undef OPT_OWNER
static const struct opt_block proxy_block = {OPT_KEYS("leafnodes.remotes.proxy", proxy_keys),
                                             .unknown_before = "unknown field ", .unknown_after = ""};

static bool set_proxy(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    if (e->value->type == CFG_MAP)
        return opt_read_block(r, &proxy_block, into, e->value->map, NULL);
    opt_error(r, e->value, "Expected proxy to be a map, got %s", cfg_type_name(e->value->type));
    return true;
}

/* Validates the proxy settings of a remote that has been read completely. Returns the error text, or an empty
 * slice. */
static slice check_proxy(struct opt_reader *r, const struct leaf_remote *remote)
{
    const struct fabric_url *proxy = &remote->proxy;
    const struct opt_tls *tls = remote->proxy_tls_block;
    bool https = slice_eq_str(proxy->scheme, "https");
    bool more = remote->proxy_user.len + remote->proxy_password.len > 0 || remote->proxy_timeout != 0;
    if (proxy->host.len == 0 && proxy->scheme.len == 0)
        return more || tls != NULL ? SLICE_LIT("proxy URL must be specified when other proxy options are set")
                                   : SLICE_EMPTY;
    if (!https && !slice_eq_str(proxy->scheme, "http"))
        return arena_printf(r->arena, "proxy URL scheme must be http or https, got: %.*s",
                            OPT_S(proxy->scheme));
    if (proxy->host.len == 0)
        return SLICE_LIT("proxy URL must specify a host");
    if (tls != NULL && !https)
        return SLICE_LIT("proxy TLS configuration requires an https proxy URL, got: http");
    if (remote->proxy_timeout < 0)
        return SLICE_LIT("proxy timeout must be >= 0");
    if (tls != NULL && tls->timeout_s < 0)
        return SLICE_LIT("proxy TLS timeout must be >= 0");
    if ((remote->proxy_user.len == 0) != (remote->proxy_password.len == 0))
        return SLICE_LIT("proxy username and password must both be specified or both be empty");
    return SLICE_EMPTY;
}

enum { MIGRATION_DELAY };
static const struct opt_key migration_keys[] = {
    [MIGRATION_DELAY] = OPT_KEY("leader_migrate_delay", OPT_BY_CALLER("duration"), OPT_UNSET("0"),
                                OPT_AS_PARENT, "How long the connection must be down first."),
};
static const struct opt_block migration_block = {
    OPT_KEYS("leafnodes.remotes.jetstream_cluster_migrate", migration_keys), .exact_case = true};

/* Reads jetstream_cluster_migrate, which is a boolean or a map with an optional delay. */
static bool set_migration(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    struct leaf_remote *remote = into;
    const struct cfg_value *v = e->value;
    if (v->type == CFG_BOOL)
        return opt_bool(r, v, &remote->migrate);
    if (v->type != CFG_MAP) {
        opt_error(r, NULL, "Expected boolean or map for jetstream_cluster_migrate, got %s",
                  cfg_type_name(v->type));
        return true;
    }
    const struct cfg_value *delay = opt_get(v->map, &migration_keys[MIGRATION_DELAY]);
    remote->migrate = true;
    return delay == NULL || opt_duration(r, delay, "leader_migrate_delay", &remote->migrate_delay);
}

#define OPT_OWNER struct leaf_remote
static const struct opt_key remote_keys[] = {
    OPT_KEY("url urls", OPT_SET("URL or list", set_urls), OPT_UNSET("required"),
            OPT_REACH(OPT_LIVE, OPT_MAY_CLOSE),
            "Addresses of the hub: `nats-leaf://`, `tls://`, `ws://` or `wss://`. The port defaults to 7422. "
            "Changing the URLs, account or credentials replaces the remote."),
    OPT_KEY("account local", OPT_FIELD(OPT_STRING, account), OPT_UNSET("`$G`"),
            OPT_REACH(OPT_LIVE, OPT_MAY_CLOSE), "Local account that the connection binds."),
    OPT_KEY("credentials creds", OPT_SET("string", set_creds), OPT_NONE, OPT_REACH(OPT_LIVE, OPT_MAY_CLOSE),
            "Credentials file for a hub in operator mode. `~` and `$NAME` are expanded."),
    OPT_KEY("nkey seed", OPT_SET("string", set_seed), OPT_NONE, OPT_REACH(OPT_LIVE, OPT_MAY_CLOSE),
            "User nkey seed to log in with."),
    OPT_KEY("tls", OPT_BLOCK("block", set_remote_tls, opt_tls_block), OPT_NONE,
            OPT_REACH(OPT_PARTLY, OPT_MAY_CLOSE), "TLS to the hub. A reload may change all but `timeout`."),
    OPT_KEY("hub", OPT_FIELD(OPT_BOOL, hub), OPT_NONE, OPT_RESTART_CUSTOM,
            "This server is the hub, although it solicits the connection."),
    OPT_KEY("deny_imports deny_import", OPT_SET("string or list", set_deny_imports), OPT_NONE,
            OPT_RESTART_CUSTOM, "Subjects that are not received from the hub."),
    OPT_KEY("deny_exports deny_export", OPT_SET("string or list", set_deny_exports), OPT_NONE,
            OPT_RESTART_CUSTOM, "Subjects that are not sent to the hub."),
    OPT_KEY("no_randomize dont_randomize", OPT_FIELD(OPT_BOOL, no_randomize), OPT_NONE, OPT_RESTART_CUSTOM,
            "Try the URLs in the order given."),
    OPT_KEY("ignore_discovered_servers", OPT_FIELD(OPT_BOOL, ignore_discovered), OPT_NONE, OPT_RESTART_CUSTOM,
            "Use only the configured URLs, not those that the hub advertises."),
    OPT_KEY("compression", OPT_BLOCK("boolean, mode or block", set_remote_compression, opt_compression_block),
            OPT_UNSET("`s2_auto`"), OPT_REACH(OPT_LIVE, OPT_MAY_CLOSE), "Compression of the connection."),
    OPT_KEY("ws_compression ws_compress websocket_compress websocket_compression",
            OPT_FIELD(OPT_BOOL, ws_compression), OPT_NONE, OPT_RESTART_CUSTOM,
            "Request permessage-deflate on a WebSocket connection."),
    OPT_KEY("ws_no_masking websocket_no_masking", OPT_FIELD(OPT_BOOL, ws_no_masking), OPT_NONE,
            OPT_RESTART_CUSTOM, "Ask the hub to accept unmasked WebSocket frames."),
    OPT_KEY("jetstream_cluster_migrate js_cluster_migrate",
            OPT_BLOCK("boolean or block", set_migration, migration_block), OPT_UNSET("`false`"),
            OPT_RESTART_CUSTOM,
            "Give up the leadership of this account's streams and consumers while the connection is down."),
    OPT_KEY("isolate_leafnode_interest isolate", OPT_FIELD(OPT_BOOL, isolate), OPT_NONE, OPT_RESTART_CUSTOM,
            "Do not pass other leaf nodes' subscriptions over this connection."),
    OPT_KEY("request_isolation", OPT_FIELD(OPT_BOOL, request_isolation), OPT_NONE, OPT_RESTART_CUSTOM,
            "Ask the hub not to send other leaf nodes' subscriptions."),
    OPT_KEY("first_info_timeout", OPT_FIELD(OPT_DURATION, first_info_timeout), OPT_UNSET("1s"),
            OPT_RESTART_CUSTOM, "Time in which the hub must send its INFO."),
    OPT_KEY("dial_timeout", OPT_FIELD(OPT_DURATION, dial_timeout), OPT_UNSET("that of `leafnodes`"),
            OPT_RESTART_CUSTOM, "Time in which the TCP connection must be established."),
    OPT_KEY("disabled", OPT_FIELD(OPT_BOOL, disabled), OPT_NONE, OPT_REACH(OPT_LIVE, OPT_MAY_CLOSE),
            "Keep the remote in the file, but do not connect."),
    OPT_KEY("proxy", OPT_BLOCK("block", set_proxy, proxy_block), OPT_NONE, OPT_REACH(OPT_PARTLY, OPT_KEEP),
            "HTTP proxy for `ws://` and `wss://` URLs."),
};
#undef OPT_OWNER
static const struct opt_block remote_block = {OPT_KEYS("leafnodes.remotes", remote_keys),
                                              .unknown_before = "unknown field ", .unknown_after = ""};

/* Returns whether the remote duplicates an earlier one of the list. */
static bool is_known_remote(const struct opt_leafnodes *b, const struct leaf_remote *remote)
{
    size_t i = 0;
    while (i < b->remote_count && !leaf_remote_same(&b->remotes[i], remote))
        i++;
    return i < b->remote_count;
}

static bool set_remotes(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    struct opt_leafnodes *b = into;
    if (e->value->type != CFG_LIST) {
        opt_error(r, e->value, "Expected remotes field to be an array, got %s",
                  cfg_type_name(e->value->type));
        return true;
    }
    const struct cfg_list *list = e->value->list;
    b->remotes = arena_array(r->arena, list->count + 1, sizeof *b->remotes);
    b->remote_count = 0;
    for (size_t i = 0; b->remotes != NULL && i < list->count; i++) {
        struct leaf_remote *remote = &b->remotes[b->remote_count];
        if (list->items[i]->type != CFG_MAP) {
            opt_error(r, list->items[i], "Expected remote leafnode entry to be a map/struct, got %s",
                      opt_show(r, list->items[i]));
            continue;
        }
        *remote = (struct leaf_remote){.account = SLICE_LIT(ACCOUNT_GLOBAL)};
        if (!opt_read_block(r, &remote_block, remote, list->items[i]->map, NULL))
            return false;
        slice wrong = check_proxy(r, remote);
        if (wrong.len > 0)
            opt_error(r, cfg_get(list->items[i]->map, SLICE_LIT("proxy")), "%.*s", OPT_S(wrong));
        else if (is_known_remote(b, remote))
            opt_error(r, list->items[i]->map->first->value, "duplicate remote %.*s",
                      OPT_S(opt_remote_name(remote, r->arena)));
        else
            b->remote_count++;
    }
    return true;
}

/* ---- the block ---- */

static bool set_listen(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    opt_read_listen(r, e->value, &block_of(into)->host, &block_of(into)->port);
    return true;
}

static bool set_tls(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    block_of(into)->tls = opt_read_tls(r, e->value);
    return block_of(into)->tls != NULL;
}

static bool set_compression(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    return opt_read_compression(r, e, &block_of(into)->compression);
}

static bool set_min_version(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    if (!opt_string(r, e->value, &block_of(into)->min_version))
        return false;
    const char *wrong = opt_check_leaf_version(block_of(into)->min_version);
    if (wrong != NULL)
        opt_error(r, e->value, "%s", wrong);
    return true;
}

#define OPT_OWNER struct opt_leafnodes
static const struct opt_key keys[] = {
    OPT_KEY("listen", OPT_SET("address", set_listen), OPT_UNSET("off"), OPT_RESTART_CUSTOM,
            "Address on which leaf nodes are accepted. Sets `host` and `port`."),
    OPT_KEY("host net", OPT_FIELD(OPT_STRING, host), OPT_DEFAULT_TEXT("0.0.0.0"), OPT_RESTART("LeafNode"),
            "Interface for leaf nodes."),
    OPT_KEY("port", OPT_FIELD(OPT_INT, port), OPT_UNSET("off"), OPT_RESTART("LeafNode"),
            "Port for leaf nodes, by convention 7422. -1 picks a free port."),
    OPT_KEY("remotes", OPT_BLOCK("list of blocks", set_remotes, remote_block), OPT_NONE,
            OPT_REACH(OPT_PARTLY, OPT_MAY_CLOSE), "Hubs to connect to. A reload may add and remove entries."),
    OPT_KEY("authorization", OPT_BLOCK("block", set_authorization, auth_block), OPT_UNSET("that of clients"),
            OPT_RESTART_CUSTOM, "Credentials that leaf nodes must present."),
    OPT_KEY("tls", OPT_BLOCK("block", set_tls, opt_tls_block), OPT_NONE, OPT_REACH(OPT_PARTLY, OPT_KEEP),
            "TLS for accepted leaf nodes. A reload may change all but `timeout`, `verify_and_map` and "
            "`pinned_certs`."),
    OPT_KEY("advertise leafnode_advertise", OPT_FIELD(OPT_STRING, advertise), OPT_NONE,
            OPT_RESTART("LeafNode"), "`host[:port]` that leaf nodes are told to use."),
    OPT_KEY("no_advertise", OPT_FIELD(OPT_BOOL, no_advertise), OPT_NONE, OPT_RESTART("LeafNode"),
            "Do not tell leaf nodes the addresses of the cluster's other servers."),
    OPT_KEY("reconnect reconnect_delay reconnect_interval", OPT_FIELD(OPT_DURATION, reconnect_ns),
            OPT_UNSET("1s"), OPT_RESTART_CUSTOM, "Pause between attempts to connect to a hub."),
    OPT_KEY("dial_timeout", OPT_FIELD(OPT_DURATION, dial_timeout_ns), OPT_UNSET("1s"), OPT_RESTART_CUSTOM,
            "Time in which a TCP connection to a hub must be established."),
    OPT_KEY("min_version minimum_version", OPT_FIELD_SET(OPT_STRING, min_version, set_min_version), OPT_NONE,
            OPT_RESTART("LeafNode"),
            "Oldest server version that is accepted as a leaf node, at least 2.8.0."),
    OPT_KEY("compression", OPT_BLOCK("boolean, mode or block", set_compression, opt_compression_block),
            OPT_UNSET("`s2_auto`"), OPT_REACH(OPT_LIVE, OPT_MAY_CLOSE),
            "Compression of accepted connections."),
    OPT_KEY("isolate_leafnode_interest isolate", OPT_FIELD(OPT_BOOL, isolate), OPT_NONE,
            OPT_RESTART("LeafNode"), "Do not pass one leaf node's subscriptions to the others."),
    OPT_KEY("ping_interval", OPT_FIELD(OPT_DURATION, ping_interval_ns), OPT_UNSET("the server's"),
            OPT_RESTART("LeafNode"), "Time between PINGs on a leaf node connection."),
    OPT_KEY("ping_max", OPT_FIELD(OPT_INTEGER, ping_max), OPT_UNSET("the server's"), OPT_RESTART("LeafNode"),
            "Unanswered PINGs after which a leaf node connection is closed."),
    OPT_KEY("write_deadline", OPT_FIELD(OPT_DURATION, write_deadline_ns), OPT_UNSET("the server's"),
            OPT_RESTART_CUSTOM, "How long a write to a leaf node may stay blocked."),
    OPT_KEY("write_timeout", OPT_FIELD(OPT_WRITE_TIMEOUT, write_timeout), OPT_UNSET("the server's"),
            OPT_RESTART("LeafNode"), "What happens after `write_deadline`."),
};
#undef OPT_OWNER
const struct opt_block opt_leafnodes_block = {OPT_KEYS("leafnodes", keys), OPT_IN_OPTIONS(leafnodes),
                                              .unknown_before = "unknown field ", .unknown_after = ""};

bool opt_read_leafnodes(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    if (e->value->type == CFG_MAP)
        return opt_read_block(r, &opt_leafnodes_block, &((struct options *)into)->leafnodes, e->value->map,
                              NULL);
    opt_error(r, e->value, "Expected map to define a leafnode, got %s", cfg_type_name(e->value->type));
    return true;
}
