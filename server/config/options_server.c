/* The keys of the file's top level. */
#include "server/config/options_algorithms.h"
#include "server/config/options_cluster_private.h"
#include "base/address.h"
#include "server/config/options_gateway_private.h"
#include "server/config/options_leafnodes_private.h"
#include "server/config/options_jetstream_private.h"
#include "server/config/options_listener_private.h"
#include "server/config/options_exports_private.h"
#include <midge/duration.h>

/* ---- host and port ----------------------------------------------------------------------------------------
 */

/* An empty value, as from an empty environment variable, must not leave the port open. */
static bool read_http_credential(struct opt_reader *r, const struct cfg_entry *e, slice *out)
{
    if (e->value->type != CFG_STRING)
        opt_error(r, e->value, "%.*s must be a string", OPT_S(e->key));
    else if (opt_string(r, e->value, out) && (out->len == 0 || out->len > OPT_HTTP_CREDENTIAL_MAX))
        opt_error(r, e->value, "%.*s must have 1 to %d bytes", OPT_S(e->key), OPT_HTTP_CREDENTIAL_MAX);
    return true;
}

static bool set_http_user(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    return read_http_credential(r, e, &((struct options *)into)->http_user);
}

static bool set_http_password(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    return read_http_credential(r, e, &((struct options *)into)->http_password);
}

void opt_read_listen(struct opt_reader *r, const struct cfg_value *v, slice *to_host, int *to_port)
{
    const struct address a = address_read(v->type == CFG_STRING ? v->string : SLICE_EMPTY);
    int64_t number;
    if (v->type == CFG_INTEGER) {
        *to_host = SLICE_EMPTY;
        *to_port = opt_port(v->integer);
    } else if (v->type != CFG_STRING) {
        opt_error(r, v, "expected port or host:port, got %s", cfg_type_name(v->type));
    } else if (a.flaw != ADDRESS_OK || !a.has_port) {
        opt_error(r, v, "could not parse address string %s", opt_quote(r, v->string));
    } else if (!address_read_port(a.port, PORT_SIGNED, &number) || number == INT64_MAX ||
               number == -INT64_MAX) {
        opt_error(r, v, "could not parse port %s", opt_quote(r, a.port));
    } else {
        *to_host = arena_copy(r->arena, a.host);
        *to_port = opt_port(number);
    }
}

static bool set_listen(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    struct options *o = into;
    opt_read_listen(r, e->value, &o->host, &o->port);
    return true;
}

static bool set_http(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    struct options *o = into;
    opt_read_listen(r, e->value, &o->http_host, &o->http_port);
    return true;
}

static bool set_https(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    struct options *o = into;
    opt_read_listen(r, e->value, &o->http_host, &o->https_port);
    return true;
}

static bool set_store_dir(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    return opt_set_store_dir(r, &((struct options *)into)->jetstream, e);
}

/* ---- single keys ------------------------------------------------------------------------------------------
 */

static bool set_server_name(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    struct options *o = into;
    slice name;
    if (!opt_string(r, e->value, &name))
        return false;
    if (memchr(name.ptr, ' ', name.len) != NULL)
        opt_error(r, e->value, "server name cannot contain spaces");
    else
        o->server_name = name;
    return true;
}

/* An int32 key; larger values are refused, smaller than INT32_MIN ones wrap in Go and are cut here. */
static bool read_int32(struct opt_reader *r, const struct cfg_entry *e, int32_t *out)
{
    int64_t n;
    if (!opt_integer(r, e->value, &n))
        return false;
    if (n > INT32_MAX)
        opt_error(r, e->value, "%.*s value is too big", OPT_S(e->key));
    else
        *out = n < INT32_MIN ? INT32_MIN : (int32_t)n;
    return true;
}

static bool set_max_payload(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    return read_int32(r, e, &((struct options *)into)->max_payload);
}

static bool set_max_control_line(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    return read_int32(r, e, &((struct options *)into)->max_control_line);
}

static bool set_max_connect_line(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    struct options *o = into;
    if (!read_int32(r, e, &o->max_connect_line))
        return false;
    if (o->max_connect_line < 0)
        opt_error(r, e->value, "%.*s value cannot be negative", OPT_S(e->key));
    return true;
}

/* 0 is not "unset": for it and for negative numbers Go refuses every connection. */
static bool set_max_connections(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    struct options *o = into;
    if (!opt_integer(r, e->value, &o->max_connections))
        return false;
    if (o->max_connections == 0)
        o->max_connections = -1;
    return true;
}

static bool set_max_sub_tokens(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    int64_t n;
    if (!opt_integer(r, e->value, &n))
        return false;
    if (n > UINT8_MAX)
        opt_error(r, e->value, "%.*s value is too big", OPT_S(e->key));
    else if (n <= 0)
        opt_error(r, e->value, "%.*s value can not be negative", OPT_S(e->key));
    else
        ((struct options *)into)->max_sub_tokens = (int)n;
    return true;
}

/* A duration that must be a string. false with the error reported; *stop tells whether the block ends. */
static bool read_duration_string(struct opt_reader *r, const struct cfg_entry *e, const char *name,
                                 int64_t *ns, bool *stop)
{
    slice s;
    *stop = !opt_string(r, e->value, &s);
    if (*stop)
        return false;
    const char *error = opt_duration_error(r, s, ns);
    if (error != NULL)
        opt_error(r, e->value, "error parsing %s: %s", name, error);
    return error == NULL;
}

static bool set_lame_duck_duration(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    char text[CODEC_DURATION_TEXT];
    int64_t ns;
    bool stop;
    if (!read_duration_string(r, e, "lame_duck_duration", &ns, &stop))
        return !stop;
    if (ns >= INT64_C(30000000000)) {
        ((struct options *)into)->lame_duck_duration_ns = ns;
        return true;
    }
    codec_duration_text(ns, text);
    opt_error(r, e->value, "invalid lame_duck_duration of %s, minimum is 30 seconds", text);
    return true;
}

static bool set_lame_duck_grace(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    struct options *o = into;
    int64_t ns;
    bool stop;
    if (!read_duration_string(r, e, "lame_duck_grace_period", &ns, &stop))
        return !stop;
    if (ns < 0)
        opt_error(r, e->value, "invalid lame_duck_grace_period, needs to be positive");
    else
        o->lame_duck_grace_ns = ns;
    return true;
}

/* Both also turn trace on or off. */
static bool set_trace_verbose(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    struct options *o = into;
    if (!opt_bool(r, e->value, &o->trace_verbose))
        return false;
    o->trace = o->trace_verbose;
    return true;
}

static bool set_trace_headers(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    struct options *o = into;
    if (!opt_bool(r, e->value, &o->trace_headers))
        return false;
    o->trace = o->trace_headers;
    return true;
}

static bool set_busy_poll(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    struct options *o = into;
    if (e->value->type == CFG_BOOL) {
        o->busy_poll = e->value->boolean;
        o->busy_poll_given = true;
    } else if (!e->value->used) { /* The Go server allows a configuration variable with this name. */
        opt_error(r, e->value, "busy_poll must be true or false, got %s", opt_show(r, e->value));
    }
    return true;
}

static bool set_log_format(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    slice name = e->value->type == CFG_STRING ? e->value->string : SLICE_EMPTY;
    bool json = slice_eq_str(name, "json");
    if (json || slice_eq_str(name, "text"))
        ((struct options *)into)->log_json = json;
    else if (!e->value->used) /* The Go server allows a configuration variable with this name. */
        opt_error(r, e->value, "log_format must be text or json, got %s", opt_show(r, e->value));
    return true;
}

static bool set_tls(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    ((struct options *)into)->tls = opt_read_tls(r, e->value);
    return true;
}

/* Taken before all other keys, by opt_read_server. */
static bool set_nothing(struct opt_reader *, void *, const struct cfg_entry *)
{
    return true;
}

/* ---- the table --------------------------------------------------------------------------------------------
 */

/* Of $G. */
static bool set_stamp_publisher(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    return opt_read_stamp_subjects(r, e->value, &((struct options *)into)->stamped);
}

static bool set_mappings(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    struct options *o = into;
    return opt_read_mappings(r, e->value, SLICE_LIT(OPTIONS_GLOBAL_ACCOUNT), &o->mappings, &o->mapping_count);
}

static bool set_rate_limit(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    return opt_read_rate_limit(r, e, &((struct options *)into)->rate_limit);
}

#define OPT_OWNER struct options
static const struct opt_key keys[] = {
    OPT_KEY("server_name", OPT_FIELD_SET(OPT_STRING, server_name, set_server_name),
            OPT_UNSET("the server ID"), OPT_RESTART("ServerName"),
            "Name in logs, monitoring and events. It must be set, and be unique, in a JetStream cluster. No "
            "spaces."),
    OPT_KEY("listen", OPT_SET("address", set_listen), OPT_UNSET("`0.0.0.0:4222`"), OPT_RESTART_CUSTOM,
            "Address for clients. Sets `host` and `port`."),
    OPT_KEY("host net", OPT_FIELD(OPT_STRING, host), OPT_DEFAULT_TEXT("0.0.0.0"), OPT_RESTART("Host"),
            "Interface on which clients connect."),
    OPT_KEY("port", OPT_FIELD(OPT_INT, port), OPT_DEFAULT(4222), OPT_RESTART_CUSTOM,
            "Port for clients. -1 picks a free port."),
    OPT_KEY(
        "client_advertise", OPT_FIELD(OPT_STRING, client_advertise), OPT_NONE, OPT_LIVE,
        "`host[:port]` that clients are told to use instead of the listen address, for example behind NAT."),
    OPT_KEY("server_tags", OPT_SET("string or list", opt_read_tags), OPT_NONE,
            OPT_REACH(OPT_LIVE, OPT_UNRELATED), "Tags for JetStream placement, also shown in monitoring."),
    OPT_KEY("server_metadata", OPT_SET("map of strings", opt_read_metadata), OPT_NONE,
            OPT_REACH(OPT_LIVE, OPT_UNRELATED), "Labels shown in monitoring and events."),
    OPT_KEY("feature_flags", OPT_SET("map of booleans", opt_read_features), OPT_NONE,
            OPT_REACH(OPT_LIVE, OPT_UNRELATED),
            "Switches `js_ack_fc_v2`, `js_api_reply_v2`, `js_snapshot_sources` (off by default) and "
            "`js_raft_delete_range` (on). Unknown names are ignored."),
    OPT_KEY("max_connections max_conn", OPT_FIELD_SET(OPT_INTEGER, max_connections, set_max_connections),
            OPT_DEFAULT(65536), OPT_REACH(OPT_LIVE, OPT_MAY_CLOSE),
            "Maximum number of clients. 0 or less refuses every client. Lowering it closes the excess."),
    OPT_KEY("max_subscriptions max_subs", OPT_FIELD(OPT_INTEGER, max_subscriptions), OPT_UNSET("unlimited"),
            OPT_RESTART("MaxSubs"), "Maximum number of subscriptions of one connection."),
    OPT_KEY("max_sub_tokens max_subscription_tokens",
            OPT_FIELD_SET(OPT_INT, max_sub_tokens, set_max_sub_tokens), OPT_UNSET("unlimited"),
            OPT_RESTART("MaxSubTokens"), "Maximum number of tokens in a client's subscription, 1 to 255."),
    OPT_KEY("max_control_line", OPT_FIELD_SET(OPT_INT, max_control_line, set_max_control_line),
            OPT_DEFAULT(4096), OPT_LIVE,
            "Longest protocol line that a client may send, in bytes. Other servers may send sixteen times as "
            "much, and at least 64 KiB."),
    OPT_KEY(
        "max_connect_line", OPT_FIELD_SET(OPT_INT, max_connect_line, set_max_connect_line),
        OPT_UNSET("`max_control_line`"), OPT_LIVE,
        "Longest line with which a client may log in. With operators, an auth callout or post-quantum keys "
        "the default is 64 KiB, unless `max_control_line` is below 4096."),
    OPT_KEY("allowed_algorithms", OPT_SET("string or list", opt_read_algorithms), OPT_UNSET("all"),
            OPT_REACH(OPT_LIVE, OPT_MAY_CLOSE),
            "[Algorithms](security.md#post-quantum-keys) of the keys and JWTs that may log in: `ed25519`, "
            "`ed25519-nkey`, `ML-DSA-44`, `ML-DSA-65`, `ML-DSA-87`."),
    OPT_KEY(
        "max_payload", OPT_FIELD_SET(OPT_INT, max_payload, set_max_payload), OPT_DEFAULT(1 << 20), OPT_LIVE,
        "Largest message, in bytes, headers included. It may not exceed `max_pending`. -1 means unlimited."),
    OPT_KEY("max_pending", OPT_FIELD(OPT_SIZE, max_pending), OPT_DEFAULT(64 << 20), OPT_RESTART("MaxPending"),
            "Bytes that may be queued for one connection before it is closed as a slow consumer."),
    OPT_KEY("ping_interval", OPT_FIELD(OPT_DURATION, ping_interval_ns), OPT_DEFAULT(OPT_SECONDS(120)),
            OPT_LIVE, "Time between PINGs to a connection."),
    OPT_KEY("ping_max", OPT_FIELD(OPT_INTEGER, ping_max), OPT_DEFAULT(2), OPT_LIVE,
            "Unanswered PINGs after which a connection is closed as stale."),
    OPT_KEY("write_deadline", OPT_FIELD(OPT_DURATION, write_deadline_ns), OPT_DEFAULT(OPT_SECONDS(10)),
            OPT_LIVE, "How long a write to a connection may stay blocked."),
    OPT_KEY("write_timeout", OPT_FIELD(OPT_WRITE_TIMEOUT, write_timeout), OPT_UNSET("`default`"),
            OPT_RESTART("WriteTimeout"),
            "What happens after `write_deadline`. `default` closes clients and retries for other servers."),
    OPT_KEY("no_fast_producer_stall", OPT_FIELD(OPT_BOOL, no_fast_producer_stall), OPT_NONE, OPT_LIVE,
            "Drop messages for a slow subscriber instead of slowing its publishers down."),
    OPT_KEY("busy_poll", OPT_SET("boolean", set_busy_poll), OPT_UNSET("`true`; `false` in `libmidge`"),
            OPT_REACH(OPT_LIVE, OPT_UNRELATED),
            "midge only. Let threads [poll briefly before they sleep](operations.md#polling), while that "
            "makes requests faster."),
    OPT_KEY("rate_limit", OPT_BLOCK("block", set_rate_limit, opt_rate_limit_block), OPT_UNSET("unlimited"),
            OPT_LIVE,
            "midge only. The [rate limit](security.md#rate-limits) of each user that has none, in an account "
            "that has none."),
    OPT_KEY("no_header_support", OPT_FIELD(OPT_BOOL, no_header_support), OPT_NONE,
            OPT_RESTART("NoHeaderSupport"), "Refuse messages with headers."),
    OPT_KEY("disable_sublist_cache no_sublist_cache", OPT_FIELD(OPT_BOOL, no_sublist_cache), OPT_NONE,
            OPT_RESTART("NoSublistCache"), "Accepted for compatibility; no effect."),
    OPT_KEY("proxy_protocol", OPT_FIELD(OPT_BOOL, proxy_protocol), OPT_NONE, OPT_RESTART("ProxyProtocol"),
            "Accept a PROXY protocol header (version 1 or 2) on client connections, and take the client's "
            "address from it."),
    OPT_KEY("proxy_protocol_from", OPT_SET("list", opt_read_proxy_senders), OPT_UNSET("private networks"),
            OPT_REACH(OPT_LIVE, OPT_KEEP),
            "midge only. The networks, such as `10.0.0.0/24`, from which a PROXY header is accepted."),
    OPT_KEY("dead_letter_subjects", OPT_SET("map", opt_read_dead_letter_subjects), OPT_UNSET("all"),
            OPT_REACH(OPT_LIVE, OPT_UNRELATED),
            "midge only. For each account, the list of subjects that its [dead "
            "letters](workers.md#permissions-and-loops) may have."),
    OPT_KEY("safe_defaults", OPT_SET("release", opt_read_safe_defaults), OPT_NONE, OPT_PARTLY,
            "midge only. `\"0.6.0\"` turns on [that release's stricter policies](security.md#safe-defaults). "
            "A key in "
            "the file overrides it."),
    OPT_KEY("hardening", OPT_BLOCK("block", opt_read_hardening, opt_hardening_block), OPT_NONE, OPT_PARTLY,
            "midge only. [Closes ways past a guard](security.md#a-hardened-server) that the Go server leaves "
            "open."),
    OPT_KEY("lame_duck_duration", OPT_FIELD_SET(OPT_DURATION, lame_duck_duration_ns, set_lame_duck_duration),
            OPT_DEFAULT(OPT_SECONDS(120)), OPT_RESTART("LameDuckDuration"),
            "Time over which lame duck mode closes the clients. At least 30 seconds."),
    OPT_KEY("lame_duck_grace_period", OPT_FIELD_SET(OPT_DURATION, lame_duck_grace_ns, set_lame_duck_grace),
            OPT_DEFAULT(OPT_SECONDS(10)), OPT_RESTART("LameDuckGracePeriod"),
            "Time before lame duck mode closes the first client."),
    OPT_KEY("connect_error_reports", OPT_FIELD(OPT_INTEGER, connect_reports), OPT_DEFAULT(3600),
            OPT_REACH(OPT_LIVE, OPT_UNRELATED),
            "Log every Nth failed attempt at a first connection to another server."),
    OPT_KEY("reconnect_error_reports", OPT_FIELD(OPT_INTEGER, reconnect_reports), OPT_DEFAULT(1),
            OPT_REACH(OPT_LIVE, OPT_UNRELATED),
            "Log every Nth failed attempt to reconnect to another server."),
    OPT_KEY("tls", OPT_BLOCK("block", set_tls, opt_tls_block), OPT_NONE, OPT_REACH(OPT_PARTLY, OPT_MAY_CLOSE),
            "TLS for clients and for HTTPS monitoring. A reload reads the certificates again."),
    OPT_KEY("allow_non_tls", OPT_FIELD(OPT_BOOL, allow_non_tls), OPT_NONE, OPT_RESTART("AllowNonTLS"),
            "Also accept clients without TLS on a port that has `tls`."),
    OPT_KEY("ocsp", OPT_BLOCK("boolean or block", opt_read_ocsp, opt_ocsp_block), OPT_UNSET("`auto`"),
            OPT_REACH(OPT_LIVE, OPT_KEEP),
            "OCSP stapling of the server's own certificates. `true` means mode `auto`, and `false` means "
            "`never`."),
    OPT_KEY("ocsp_cache", OPT_BLOCK("boolean or block", opt_read_ocsp_cache, opt_ocsp_cache_block),
            OPT_UNSET("`true`"), OPT_REACH(OPT_LIVE, OPT_UNRELATED),
            "Cache of OCSP responses about peers' certificates."),
    OPT_KEY("authorization", OPT_BLOCK("block", opt_read_authorization, opt_authorization_block), OPT_NONE,
            OPT_REACH(OPT_PARTLY, OPT_MAY_CLOSE), "Credentials and users of the default account `$G`."),
    OPT_KEY("accounts", OPT_BLOCK("map of blocks, or list of names", opt_read_accounts, opt_account_block),
            OPT_NONE, OPT_REACH(OPT_LIVE, OPT_MAY_CLOSE),
            "Accounts by name. Each is a subject namespace with its own users."),
    OPT_KEY("oidc", OPT_BLOCK("block", opt_read_oidc, opt_oidc_block), OPT_NONE,
            OPT_REACH(OPT_LIVE, OPT_MAY_CLOSE),
            "midge only. [Logins with the tokens](oidc.md) of OpenID Connect issuers and Kubernetes."),
    OPT_KEY(
        "no_auth_user", OPT_FIELD(OPT_STRING, no_auth_user), OPT_NONE, OPT_RESTART_CUSTOM,
        "User as which clients without credentials log in. A reload may remove it together with that user."),
    OPT_KEY("system_account system", OPT_SET("string", set_nothing), OPT_UNSET("`$SYS`"), OPT_RESTART_CUSTOM,
            "Account that carries system events and monitoring requests."),
    OPT_KEY("no_system_account no_system no_sys_acc", OPT_FIELD(OPT_BOOL, no_system_account), OPT_NONE,
            OPT_RESTART("NoSystemAccount"), "Run without a system account, and so without system events."),
    OPT_KEY("mappings maps", OPT_BLOCK("map", set_mappings, opt_destination_block), OPT_NONE, OPT_LIVE,
            "Subject mappings of the default account. Each source subject maps to a subject, a destination "
            "block or a list of such blocks."),
    OPT_KEY("stamp_publisher", OPT_SET("subject or list", set_stamp_publisher), OPT_NONE, OPT_LIVE,
            "midge only. The subjects of the default account whose messages [name their "
            "publisher](http.md#who-published)."),
    OPT_KEY("proxies", OPT_BLOCK("block", opt_read_proxies, opt_proxies_block), OPT_NONE,
            OPT_REACH(OPT_LIVE, OPT_MAY_CLOSE), "Proxies that may vouch for the clients that they forward."),
    OPT_KEY(
        "operator operators root roots root_operator root_operators",
        OPT_SET("string or list", opt_read_operators), OPT_NONE, OPT_REACH(OPT_PARTLY, OPT_MAY_CLOSE),
        "Operator JWT, or the path of a file that holds it. Turns operator mode on. A reload takes a new JWT "
        "that the same operator has signed, with the same system account."),
    OPT_KEY("trusted trusted_keys", OPT_SET("string or list", opt_read_trusted), OPT_NONE, OPT_RESTART_CUSTOM,
            "Public operator nkeys to trust, instead of `operator`."),
    OPT_KEY("resolver account_resolver accounts_resolver",
            OPT_BLOCK("string or block", opt_read_resolver, opt_resolver_block), OPT_NONE,
            OPT_REACH(OPT_PARTLY, OPT_MAY_CLOSE),
            "Source of account JWTs: `MEMORY`, `URL(...)` or a block. A reload cannot add or remove it."),
    OPT_KEY("resolver_tls", OPT_BLOCK("block", opt_read_resolver_tls, opt_tls_block), OPT_NONE,
            OPT_REACH(OPT_LIVE, OPT_UNRELATED), "TLS settings for a `URL(https://...)` resolver."),
    OPT_KEY("resolver_preload", OPT_SET("map of strings", opt_read_preload), OPT_NONE,
            OPT_REACH(OPT_LIVE, OPT_MAY_CLOSE), "Account JWTs by public account nkey."),
    OPT_KEY("resolver_pinned_accounts", OPT_SET("string or list", opt_read_pinned), OPT_NONE,
            OPT_REACH(OPT_LIVE, OPT_MAY_CLOSE),
            "If set, only users of these accounts and of the system account may log in."),
    OPT_KEY("default_sentinel", OPT_FIELD(OPT_SECRET, operator.sentinel), OPT_NONE,
            OPT_REACH(OPT_LIVE, OPT_KEEP),
            "Bearer user JWT that is assumed for clients that present none. Revoke it to close their "
            "connections."),
    OPT_KEY("jetstream", OPT_BLOCK("boolean or block", opt_read_jetstream, opt_jetstream_block),
            OPT_UNSET("`false`"), OPT_REACH(OPT_PARTLY, OPT_UNRELATED),
            "Turns JetStream on. `enabled` and `disabled` are accepted too."),
    OPT_KEY("store_dir storedir", OPT_SET("string", set_store_dir), OPT_NONE, OPT_RESTART_CUSTOM,
            "The same as `store_dir` in the `jetstream` block. Set only one of them."),
    OPT_KEY("default_js_domain", OPT_FIELD_SET(OPT_PAIRS, default_domains, opt_read_default_domains),
            OPT_NONE, OPT_RESTART("JsAccDefaultDomain"),
            "For each account without JetStream on this server, the domain that serves its API requests."),
    OPT_KEY("cluster", OPT_BLOCK("block", opt_read_cluster, opt_cluster_block), OPT_NONE,
            OPT_REACH(OPT_PARTLY, OPT_MAY_CLOSE), "Routes to the other servers of a cluster."),
    OPT_KEY("gateway", OPT_BLOCK("block", opt_read_gateway, opt_gateway_block), OPT_NONE,
            OPT_REACH(OPT_PARTLY, OPT_MAY_CLOSE), "Gateways to the other clusters of a super-cluster."),
    OPT_KEY("leafnodes leaf", OPT_BLOCK("block", opt_read_leafnodes, opt_leafnodes_block), OPT_NONE,
            OPT_REACH(OPT_PARTLY, OPT_MAY_CLOSE), "Leaf node connections, accepted and solicited."),
    OPT_KEY("websocket ws", OPT_BLOCK("block", opt_read_websocket, opt_websocket_block), OPT_NONE,
            OPT_REACH(OPT_PARTLY, OPT_MAY_CLOSE), "Listener for WebSocket clients."),
    OPT_KEY("mqtt", OPT_BLOCK("block", opt_read_mqtt, opt_mqtt_block), OPT_NONE,
            OPT_REACH(OPT_PARTLY, OPT_MAY_CLOSE), "Listener for MQTT clients."),
    OPT_KEY("http", OPT_SET("address", set_http), OPT_UNSET("off"), OPT_RESTART_CUSTOM,
            "Address for HTTP monitoring. The host defaults to that for clients."),
    OPT_KEY("https", OPT_SET("address", set_https), OPT_UNSET("off"), OPT_RESTART_CUSTOM,
            "Address for HTTPS monitoring. Needs `tls`."),
    OPT_KEY("http_port monitor_port", OPT_FIELD(OPT_INT, http_port), OPT_UNSET("off"),
            OPT_RESTART("HTTPPort"), "Port for HTTP monitoring. -1 picks a free port."),
    OPT_KEY("http_base_path", OPT_FIELD(OPT_STRING, http_base_path), OPT_NONE, OPT_RESTART("HTTPBasePath"),
            "Path prefix of all monitoring endpoints."),
    OPT_KEY("http_user", OPT_FIELD_SET(OPT_STRING, http_user, set_http_user), OPT_NONE,
            OPT_REACH(OPT_LIVE, OPT_UNRELATED),
            "midge only. User name for the monitoring and profiling ports. Needs `http_password`."),
    OPT_KEY("http_password", OPT_FIELD_SET(OPT_SECRET, http_password, set_http_password), OPT_NONE,
            OPT_REACH(OPT_LIVE, OPT_UNRELATED),
            "midge only. Its password, in clear text or as a bcrypt hash. Health probes need none."),
    OPT_KEY(
        "http_local_only", OPT_FIELD(OPT_BOOL, http_local_only), OPT_NONE, OPT_REACH(OPT_LIVE, OPT_UNRELATED),
        "midge only. Keeps the streams and numbers of other servers out of `/clusterz` and the dashboard."),
    OPT_KEY("http_origins", OPT_SET("list", opt_read_http_origins), OPT_UNSET("local pages"),
            OPT_REACH(OPT_LIVE, OPT_UNRELATED),
            "midge only. Other sites, such as `https://dashboard.example`, whose "
            "[pages](security.md#pages-of-other-sites) may read a monitoring port on loopback."),
    OPT_KEY("https_port", OPT_FIELD(OPT_INT, https_port), OPT_UNSET("off"), OPT_RESTART("HTTPSPort"),
            "Port for HTTPS monitoring. Needs `tls`."),
    OPT_KEY("max_closed_clients", OPT_FIELD(OPT_INTEGER, max_closed_clients), OPT_DEFAULT(10000),
            OPT_RESTART("MaxClosedClients"), "Closed connections that `/connz` remembers."),
    OPT_KEY("prof_port", OPT_FIELD(OPT_INT, prof_port), OPT_UNSET("off"), OPT_RESTART("ProfPort"),
            "Port that serves profiles in pprof format."),
    OPT_KEY("prof_block_rate", OPT_FIELD(OPT_INTEGER, prof_block_rate), OPT_UNSET("0"),
            OPT_REACH(OPT_LIVE, OPT_UNRELATED), "A Go runtime setting, which has no effect."),
    OPT_KEY("prof_host", OPT_FIELD(OPT_STRING, prof_host), OPT_UNSET("loopback"), OPT_RESTART("ProfHost"),
            "midge only. Address on which `prof_port` listens. With `prof_tls` and `http_password` the "
            "default is `host`."),
    OPT_KEY("prof_tls", OPT_FIELD(OPT_BOOL, prof_tls), OPT_NONE, OPT_RESTART("ProfTLS"),
            "midge only. Serve `prof_port` with the certificate of `https`."),
    OPT_KEY("debug", OPT_FIELD(OPT_BOOL, debug), OPT_NONE, OPT_REACH(OPT_LIVE, OPT_UNRELATED),
            "Log at debug level."),
    OPT_KEY("trace", OPT_FIELD(OPT_BOOL, trace), OPT_NONE, OPT_REACH(OPT_LIVE, OPT_UNRELATED),
            "Log the protocol of every connection, payloads included."),
    OPT_KEY("trace_verbose", OPT_FIELD_SET(OPT_BOOL, trace_verbose, set_trace_verbose), OPT_NONE,
            OPT_REACH(OPT_LIVE, OPT_UNRELATED),
            "Also trace the system account. Sets `trace` to the same value."),
    OPT_KEY("trace_headers", OPT_FIELD_SET(OPT_BOOL, trace_headers, set_trace_headers), OPT_NONE,
            OPT_REACH(OPT_LIVE, OPT_UNRELATED),
            "Trace headers but no payloads. Sets `trace` to the same value."),
    OPT_KEY("max_traced_msg_len", OPT_FIELD(OPT_INTEGER, max_traced_msg_len), OPT_UNSET("unlimited"),
            OPT_REACH(OPT_LIVE, OPT_UNRELATED), "Bytes of a payload that a trace line shows."),
    OPT_KEY("logtime", OPT_FIELD(OPT_BOOL, logtime), OPT_DEFAULT(true), OPT_REACH(OPT_LIVE, OPT_UNRELATED),
            "Start each log line with the time."),
    OPT_KEY("logtime_utc", OPT_FIELD(OPT_BOOL, logtime_utc), OPT_NONE, OPT_REACH(OPT_LIVE, OPT_UNRELATED),
            "Log times in UTC."),
    OPT_KEY("log_format", OPT_SET("`text` or `json`", set_log_format), OPT_UNSET("`text`"),
            OPT_REACH(OPT_LIVE, OPT_UNRELATED),
            "midge only. With `json`, each log line is a [JSON object](operations.md#json-lines)."),
    OPT_KEY("log_file logfile", OPT_FIELD(OPT_STRING, log_file), OPT_UNSET("standard error"),
            OPT_REACH(OPT_LIVE, OPT_UNRELATED), "File to log to."),
    OPT_KEY("log_size_limit logfile_size_limit", OPT_FIELD(OPT_SIZE, log_size_limit),
            OPT_UNSET("no rotation"), OPT_RESTART("LogSizeLimit"), "Size at which the log file is rotated."),
    OPT_KEY("log_max_num logfile_max_num", OPT_FIELD(OPT_INTEGER, log_max_files), OPT_UNSET("all"),
            OPT_RESTART("LogMaxFiles"), "Log files to keep, the current one included."),
    OPT_KEY("syslog", OPT_FIELD(OPT_BOOL, syslog), OPT_NONE, OPT_REACH(OPT_LIVE, OPT_UNRELATED),
            "Log to the local syslog."),
    OPT_KEY("remote_syslog", OPT_FIELD(OPT_STRING, remote_syslog), OPT_NONE,
            OPT_REACH(OPT_LIVE, OPT_UNRELATED), "Log to a syslog server, such as `udp://localhost:514`."),
    OPT_KEY("pid_file pidfile", OPT_FIELD(OPT_STRING, pid_file), OPT_NONE, OPT_REACH(OPT_LIVE, OPT_UNRELATED),
            "File to which the process ID is written."),
    OPT_KEY("ports_file_dir", OPT_FIELD(OPT_STRING, ports_file_dir), OPT_NONE,
            OPT_REACH(OPT_LIVE, OPT_UNRELATED), "Directory for a JSON file that lists the ports in use."),
};
#undef OPT_OWNER

const struct opt_block opt_server_block = {OPT_KEYS("Top level", keys), .in_options = true,
                                           .unknown_before = "unknown field ", .unknown_after = ""};

/* Its name decides how others are judged, so it is taken first: only from keys in small letters. */
static void read_system_account(struct opt_reader *r, const struct cfg_map *root)
{
    const struct cfg_value *v = cfg_get(root, SLICE_LIT("system_account"));
    if (v == NULL)
        v = cfg_get(root, SLICE_LIT("system"));
    if (v == NULL)
        return;
    if (v->type != CFG_STRING)
        opt_error(r, v, "system account name must be a string");
    else
        r->o->system_account = arena_copy(r->arena, v->string);
}

/* A conversion error ends its own key only. */
/* Reads either `safe_defaults` or all other entries. An error ends only its own entry. */
static void read_entries(struct opt_reader *r, const struct cfg_map *root, bool defaults)
{
    const int defaults_key = opt_key_index(&opt_server_block, SLICE_LIT("safe_defaults"));
    for (const struct cfg_entry *e = root->first; e != NULL; e = e->next) {
        struct cfg_entry one = {.key = e->key, .value = e->value};
        struct cfg_map single = {.first = &one, .last = &one, .count = 1};
        if ((opt_key_index(&opt_server_block, e->key) == defaults_key) == defaults)
            opt_read_block(r, &opt_server_block, r->o, &single, NULL);
    }
}

void opt_read_server(struct opt_reader *r, const struct cfg_map *root)
{
    read_system_account(r, root);
    read_entries(r, root, true);
    read_entries(r, root, false);
    opt_check_callout(r);
    opt_check_oidc(r);
    opt_check_default_grants(r);
}
