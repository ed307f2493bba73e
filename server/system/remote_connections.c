/* An account's connection limits apply to all servers together, so each server publishes its counts, and
 * records those of the others here. */
#include "server/wiring/evict.h"
#include "base/json_alloc.h"
#include "server/config/options.h"
#include "server/system/system_private.h"

#include "base/duration.h"
#include <stdlib.h>

/* The ns after which a server's counts expire. A server repeats them every 30 s while it has connections. */
#define COUNTS_EXPIRY_NS INT64_C(75000000000)

/* How long an account may stay over its limit before this server closes established clients. The server that
 * admitted the excess connection should close that one first. */
#define GRACE NS_PER_SECOND

struct sender {
    slice id, cluster;
};

struct told {
    struct sender server;
    bool has_server;
    slice account;
    int64_t clients, leafnodes;
};

static const struct codec_json_field server_rows[] = {
    CODEC_JSON_FIELD(struct sender, id, "id", CODEC_JSON_T_STRING, 0),
    CODEC_JSON_FIELD(struct sender, cluster, "cluster", CODEC_JSON_T_STRING, 0)};
static const struct codec_json_table server_table =
    CODEC_JSON_TABLE("server.ServerInfo", struct sender, server_rows);
static const struct codec_json_field rows[] = {
    CODEC_JSON_FIELD_OBJECT(struct told, server, has_server, "server", 0, &server_table),
    CODEC_JSON_FIELD(struct told, account, "acc", CODEC_JSON_T_STRING, 0),
    CODEC_JSON_FIELD(struct told, clients, "conns", CODEC_JSON_T_INT, 0),
    CODEC_JSON_FIELD(struct told, leafnodes, "leafnodes", CODEC_JSON_T_INT, 0),
};
static const struct codec_json_table table = CODEC_JSON_TABLE("server.AccountNumConns", struct told, rows);

static void on_grace_over(void *ctx)
{
    struct system *s = ctx;
    evict_accounts(s->config.host);
}

/* Returns whether to load the account of a count event. An account in use in this cluster is loaded, so that
 * its count is known before a login here. One that only other clusters use is not, because its JWT would
 * spread to every resolver. */
static bool is_worth_loading(const struct system *s, const struct told *t)
{
    const struct options *o = client_settings(s->config.host)->owner;
    return (t->clients > 0 || t->leafnodes > 0) &&
           (o->gateway.name.len == 0 || slice_eq(t->server.cluster, o->gateway.name));
}

static void take_counts(struct system *s, const struct internal_msg *l, const struct told *t)
{
    if (slice_eq_str(t->server.id, s->config.info->identity->id))
        return;
    const struct accounts_ref *accounts = &s->config.host->accounts;
    struct account *a = is_worth_loading(s, t) ? accounts_lookup(accounts, t->account)
                                               : accounts_find(accounts_now(accounts), t->account);
    if (a == NULL)
        return; /* system_accounts_changed requests the counts again when the account is loaded. */
    account_set_place(a, t->server.id, t->clients, t->leafnodes, s->loop->now);
    if (!evict_is_due(a))
        return;
    /* This is a reply to this server's own request, so the newest connection is here and is closed at
     * once. */
    if (slice_starts(l->subject, SLICE_LIT("$SYS._INBOX_.")))
        evict_account(s->config.host, a);
    else if (s->grace.slot == 0)
        net_arm(s->loop, &s->grace, s->loop->now + GRACE, on_grace_over, s);
}

void remote_connections_update(struct system *s, const struct internal_msg *l)
{
    char text[CODEC_JSON_ERROR_MAX] = "a number is below 0";
    struct told t = {.clients = 0};
    struct codec_json_error why;
    void *memory = json_read_alloc(&table, &t, l->data, (struct codec_json_options){.borrow = true}, &why);
    if (memory == NULL)
        codec_json_error_text(&why, l->data, text);
    if (memory == NULL || t.clients < 0 || t.leafnodes < 0)
        log_err(s->config.host->log, "Error unmarshalling account connection event message: %s", text);
    else
        take_counts(s, l, &t);
    free(memory);
}

/* $SYS.SERVER.<id>.SHUTDOWN */
void remote_connections_forget(struct system *s, const struct internal_msg *l)
{
    static const size_t before = sizeof "$SYS.SERVER." - 1, behind = sizeof ".SHUTDOWN" - 1;
    const struct accounts *all = accounts_now(&s->config.host->accounts);
    struct account *a;
    if (l->subject.len <= before + behind)
        return;
    slice id = slice_first(slice_from(l->subject, before), l->subject.len - before - behind);
    for (size_t i = 0; (a = accounts_at(all, i)) != NULL; i++)
        account_forget_place(a, id, 0);
}

void remote_connections_expire(struct system *s, struct account *a)
{
    account_forget_place(a, SLICE_EMPTY, s->loop->now - COUNTS_EXPIRY_NS);
}
