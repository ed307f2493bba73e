/* The monitoring views of accounts: their list and details (/accountz), and their traffic (/accstatz). */
#include "server/monitor/view_request.h"
#include "server/monitor/sharing.h"
#include "server/monitor/subsz.h"

#include "base/duration.h"

#include <stdio.h>

static struct accounts *accounts_of(const struct view_request *a)
{
    return accounts_now(&a->monitor->config.host->accounts);
}

/* ---- accountz ---- */

struct accountz_options {
    slice account;
};

static const struct codec_json_field accountz_rows[] = {
    CODEC_JSON_FIELD(struct accountz_options, account, "account", CODEC_JSON_T_STRING, 0),
};
static const struct codec_json_table accountz_table =
    CODEC_JSON_TABLE("server.AccountzEventOptions", struct accountz_options, accountz_rows);

static void read_accountz(struct query *q, void *into)
{
    ((struct accountz_options *)into)->account = query_string(q, "acc");
}

static const struct view_option_parser accountz = {.table = &accountz_table, .query = read_accountz};

static bool has_jetstream(const struct view_request *a, const struct account *acc)
{
    const struct accounts *t = accounts_of(a);
    for (size_t i = 0; a->monitor->jetstream != NULL && accounts_at(t, i) != NULL; i++) {
        if (accounts_at(t, i) == acc)
            return accounts_jetstream(t, i)->enabled;
    }
    return false;
}

static void put_configured_mappings(struct view_request *a, slice name)
{
    const struct options *o = view_server_options(a);
    if (slice_eq_str(name, ACCOUNT_GLOBAL))
        put_mappings(&a->json, o->mappings, o->mapping_count);
    for (size_t i = 0; i < o->account_count; i++) {
        if (slice_eq(o->accounts[i].name, name))
            put_mappings(&a->json, o->accounts[i].mappings, o->accounts[i].mapping_count);
    }
}

static void put_revoked(struct codec_json_writer *w, const struct claim_revocations *r)
{
    if (r->count == 0)
        return;
    put_object(w, "revoked_user");
    for (size_t i = 0; i < r->count; i++) {
        char key[NKEY_ID_MAX + 1];
        int64_t at = r->items[i].at;
        snprintf(key, sizeof key, "%.*s", LOG_SLICE(r->items[i].key));
        if (at >= 0 && at <= INT64_MAX / NS_PER_SECOND)
            put_time(w, key, at * NS_PER_SECOND);
    }
    codec_json_object_end(w);
}

static void put_jwt(struct codec_json_writer *w, const struct jwt *claims)
{
    SCOPED_OUT text = {.grow = array_grow_out};
    jwt_write_text(&text, claims);
    if (codec_out_ok(&text))
        codec_json_put_string(w, "jwt", codec_out_slice(&text));
}

static void put_account_detail(struct view_request *a, const struct account *acc)
{
    struct codec_json_writer *w = &a->json;
    struct sublist_stats stats;
    const struct jwt *claims = accounts_claims(accounts_of(a), acc->name);
    int64_t now = env_wall_ns(a->monitor->config.host->env) / NS_PER_SECOND;
    subsz_stats(acc, &stats);
    codec_json_put_string(w, "account_name", acc->name);
    put_time(w, "update_time", atomic_load(&a->monitor->loaded));
    put_true(w, "is_system", atomic_load(&acc->system));
    codec_json_put_bool(w, "expired", claims != NULL && claims->expires > 0 && claims->expires <= now);
    codec_json_put_bool(w, "complete", true);
    codec_json_put_bool(w, "jetstream_enabled", has_jetstream(a, acc));
    codec_json_put_int(w, "leafnode_connections", ledger_used(&acc->leafnodes));
    codec_json_put_int(w, "client_connections", account_clients(acc));
    codec_json_put_uint(w, "subscriptions", stats.count);
    put_configured_mappings(a, acc->name);
    put_sharing(w, account_share(acc));
    if (claims != NULL && claims->json.len > 0)
        put_jwt(w, claims);
    put_string_if(w, "issuer_key", claims == NULL ? SLICE_EMPTY : claims->issuer);
    codec_json_put_string(w, "name_tag", accounts_tag(accounts_of(a), acc));
    if (claims != NULL) {
        put_strings_if(w, "tags", claims->tags.items, claims->tags.count);
        if (claims->json.len > 0)
            put_raw(w, "decoded_jwt", claims->json);
        put_revoked(w, &claims->account.revocations);
    }
    put_object(w, "sublist_stats");
    put_sublist_stats(w, &stats, 0);
    codec_json_object_end(w);
}

void view_accountz(struct view_request *a)
{
    struct accountz_options o = {.account = SLICE_EMPTY};
    struct codec_json_writer *w = &a->json;
    view_count_request(a, MONITOR_ACCOUNTZ);
    if (!view_read_options(a, &accountz, &o))
        return;
    const struct accounts *t = accounts_of(a);
    const struct account *system = accounts_system(t);
    const struct account *one = o.account.len == 0 ? NULL : accounts_find(t, o.account);
    if (o.account.len > 0 && one == NULL) {
        view_fail(a, a->home, 400, "Account %.*s does not exist", LOG_SLICE(o.account));
        return;
    }
    codec_json_object(w);
    view_put_server(a);
    put_string_if(w, "system_account", system == NULL ? SLICE_EMPTY : system->name);
    if (one != NULL) {
        put_object(w, "account_detail");
        put_account_detail(a, one);
        codec_json_object_end(w);
    } else {
        put_array(w, "accounts");
        for (size_t i = 0; (one = accounts_at(t, i)) != NULL; i++)
            codec_json_string(w, one->name);
        codec_json_array_end(w);
    }
    codec_json_object_end(w);
    view_end(a, a->home);
}

/* ---- the detail alone, for $SYS.REQ.ACCOUNT.A.INFO ---- */

void view_account_info(struct view_request *a)
{
    const struct account *acc = accounts_find(accounts_of(a), a->account);
    if (acc == NULL) {
        view_fail(a, a->home, 500, "Account %.*s does not exist", LOG_SLICE(a->account));
        return;
    }
    codec_json_object(&a->json);
    put_account_detail(a, acc);
    codec_json_object_end(&a->json);
    view_end(a, a->home);
}

/* ---- accstatz ---- */

struct accstatz_options {
    struct codec_json_strings accounts; /* An empty list selects all accounts. */
    bool unused;
};

static const struct codec_json_field accstatz_rows[] = {
    CODEC_JSON_FIELD(struct accstatz_options, accounts, "accounts", CODEC_JSON_T_STRINGS, 0),
    CODEC_JSON_FIELD(struct accstatz_options, unused, "include_unused", CODEC_JSON_T_BOOL, 0),
};
static const struct codec_json_table accstatz_table =
    CODEC_JSON_TABLE("server.AccountStatzEventOptions", struct accstatz_options, accstatz_rows);

static void read_accstatz(struct query *q, void *into)
{
    ((struct accstatz_options *)into)->unused = query_bool(q, "unused");
}

static const struct view_option_parser accstatz = {.table = &accstatz_table, .query = read_accstatz};

/* Writes an account's sent or received traffic: the total, and then the parts for gateways, routes and leaf
 * nodes. */
static void put_traffic(struct codec_json_writer *w, const struct account_traffic *t, bool sent)
{
    static const struct {
        const char *key;
        enum account_peer kind;
    } parts[] = {{"gateways", ACCOUNT_GATEWAYS}, {"routes", ACCOUNT_ROUTES}, {"leafs", ACCOUNT_LEAFS}};
    put_object(w, sent ? "sent" : "received");
    codec_json_put_uint(w, "msgs", sent ? t->out_msgs : t->in_msgs);
    codec_json_put_uint(w, "bytes", sent ? t->out_bytes : t->in_bytes);
    for (size_t i = 0; i < ACCOUNT_PEERS; i++) {
        const struct account_peer_traffic *p = &t->peers[parts[i].kind];
        put_msgs_and_bytes(w, parts[i].key, sent ? p->out_msgs : p->in_msgs,
                           sent ? p->out_bytes : p->in_bytes);
    }
    codec_json_object_end(w);
}

void accounts_put_stat(struct codec_json_writer *w, const struct accounts *all, const struct account *acc)
{
    struct account_traffic t;
    int64_t clients = account_clients(acc), leafs = ledger_used(&acc->leafnodes);
    account_traffic(acc, &t);
    codec_json_put_string(w, "acc", acc->name);
    codec_json_put_string(w, "name", accounts_tag(all, acc));
    codec_json_put_int(w, "conns", clients);
    codec_json_put_int(w, "leafnodes", leafs);
    codec_json_put_int(w, "total_conns", clients + leafs);
    codec_json_put_uint(w, "num_subscriptions", subsz_count(acc));
    put_traffic(w, &t, true);
    put_traffic(w, &t, false);
    codec_json_put_uint(w, "slow_consumers", t.slow_consumers);
}

static bool is_account_selected(const struct accstatz_options *o, slice forced, slice name)
{
    if (forced.len > 0)
        return slice_eq(forced, name);
    bool asked = o->accounts.count == 0;
    for (size_t i = 0; !asked && i < o->accounts.count; i++)
        asked = slice_eq(o->accounts.items[i], name);
    return asked;
}

void view_accstatz(struct view_request *a)
{
    struct accstatz_options o = {.unused = false};
    struct codec_json_writer *w = &a->json;
    const struct account *acc;
    view_count_request(a, MONITOR_ACCSTATZ);
    if (!view_read_options(a, &accstatz, &o))
        return;
    codec_json_object(w);
    view_put_server(a);
    put_array(w, "account_statz");
    for (size_t i = 0; (acc = accounts_at(accounts_of(a), i)) != NULL; i++) {
        bool used = ledger_used(&acc->connections) > 0;
        if ((!used && !o.unused) || !is_account_selected(&o, a->account, acc->name))
            continue;
        codec_json_object(w);
        accounts_put_stat(w, accounts_of(a), acc);
        codec_json_object_end(w);
    }
    codec_json_array_end(w);
    codec_json_object_end(w);
    view_end(a, a->home);
}
