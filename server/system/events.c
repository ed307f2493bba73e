/* Events about accounts and the server: docs/spec/monitoring-events.md 19. */
#include "server/system/system_private.h"

#include "base/json_alloc.h"
#include "base/name_escape.h"
#include "delivery/event.h"
#include "server/monitor/view_request.h"
#include "server/config/options.h"

#include <stdio.h>
#include <stdlib.h>

#define ACCOUNT "io.nats.server.advisory.v1.account_connections"

/* The interval, in ns, at which the connection counts are published again. */
#define REPUBLISH_NS INT64_C(30000000000)
#define PAUSE        INT64_C(1000000) /* The pause, in ns, between two batches of accounts. */

enum { ACCOUNTS_A_TURN = 64 };

struct codec_out system_account_subject(const char *prefix, slice account, const char *suffix)
{
    struct codec_out subject = MUST_OUT;
    codec_out_put(&subject, slice_str(prefix));
    name_put(&subject, account, NAME_IN_SUBJECT);
    codec_out_put(&subject, slice_str(suffix));
    return subject;
}

/* ---- how many connections an account has ---- */

static void send_connections(struct server_info *info, struct delivery *d, const struct event_head *head,
                             struct account *to, slice subject, const struct account *about)
{
    SCOPED_OUT out = MUST_OUT;
    struct codec_json_writer w = codec_json_writer_on(&out);
    if (atomic_load(&info->ended) || !event_is_wanted(d, to, subject))
        return;
    codec_json_object(&w);
    event_put_this_head(head, &w, ACCOUNT);
    server_info_put(info, &w);
    accounts_put_stat(&w, accounts_now(&info->host->accounts), about);
    codec_json_object_end(&w);
    event_send(d, to, subject, &out);
}

/* Requests the other servers' connection counts for an account that this server starts to use, because they
 * may have connections of it already. */
static void request_remote_counts(struct server_info *info, struct delivery *d, struct account *system,
                                  const struct account *about)
{
    char inbox[SYSTEM_SUBJECT_MAX];
    SCOPED_OUT subject = system_account_subject("$SYS.REQ.ACCOUNT.", about->name, ".CONNS");
    SCOPED_OUT out = MUST_OUT;
    struct codec_json_writer w = codec_json_writer_on(&out);
    struct origin from = {.from = FROM_INTERNAL, .no_echo = true};
    snprintf(inbox, sizeof inbox, "$SYS._INBOX_.%s", info->identity->id);
    codec_json_object(&w);
    server_info_put(info, &w);
    if (name_fits(about->name,
                  NAME_IN_SUBJECT)) /* The Go server logs a name that differs from the subject. */
        codec_json_put_string(&w, "acc", about->name);
    codec_json_object_end(&w);
    struct message m = {
        .subject = codec_out_slice(&subject), .reply = slice_str(inbox), .data = codec_out_slice(&out)};
    struct message_sizes sizes;
    message_sizes(&m, &sizes);
    delivery_publish(d, &from, system, &m);
}

void system_publish_connections(struct server_info *info, struct delivery *d, struct account *about)
{
    static const char *const forms[][2] = {{"$SYS.SERVER.ACCOUNT.", ".CONNS"},
                                           {"$SYS.ACCOUNT.", ".SERVER.CONNS"}};
    struct event_head head;
    struct account *system = accounts_system(accounts_now(&info->host->accounts));
    if (system == NULL || slice_eq_str(about->name, ACCOUNT_GLOBAL))
        return;
    const struct options *o = client_settings(info->host)->owner;
    bool others = o->cluster.port != 0 || o->gateway.name.len > 0;
    if (others && !atomic_exchange(&about->asked_elsewhere, true))
        request_remote_counts(info, d, system, about);
    event_head_make(d, &head);
    for (int i = 0; i < 2; i++) {
        SCOPED_OUT subject = system_account_subject(forms[i][0], about->name, forms[i][1]);
        send_connections(info, d, &head, system, codec_out_slice(&subject), about);
    }
}

void system_accounts_changed(struct system *s)
{
    const struct accounts *all = accounts_now(&s->config.host->accounts);
    const struct account *a;
    uint64_t seen = s->newest_account;
    if (s->account != NULL)
        system_serve_dotted_names(s);
    if (s->account == NULL || !s->config.others || accounts_trust(all) == NULL)
        return;
    for (size_t i = 0; (a = accounts_at(all, i)) != NULL; i++) {
        bool limited = atomic_load(&a->max_connections) >= 0 || atomic_load(&a->max_leafnodes) >= 0;
        if (a->id > seen && limited)
            request_remote_counts(s->config.info, s->delivery, s->account, a);
        s->newest_account = a->id > s->newest_account ? a->id : s->newest_account;
    }
}

/* Publishes the counts of each account that has connections, and expires stale counts of other servers. It
 * handles ACCOUNTS_A_TURN accounts in one turn. */
static void republish_counts(void *ctx)
{
    struct system *s = ctx;
    const struct accounts *all = accounts_now(&s->config.host->accounts);
    struct account *a = NULL;
    for (int i = 0; i < ACCOUNTS_A_TURN && (a = accounts_at(all, s->next_account)) != NULL; i++) {
        if (ledger_used(&a->connections) > 0)
            system_publish_connections(s->config.info, s->delivery, a);
        remote_connections_expire(s, a);
        s->next_account++;
    }
    if (a == NULL)
        s->next_account = 0;
    net_arm(s->loop, &s->connections, s->loop->now + (a == NULL ? REPUBLISH_NS : PAUSE), republish_counts, s);
}

void connections_begin(struct system *s)
{
    net_arm(s->loop, &s->connections, s->loop->now + REPUBLISH_NS, republish_counts, s);
}

/* Returns whether the body of a CONNS request, in which other servers repeat the account's name, agrees with
 * the subject. Logs an error if it does not. */
static bool names_account(struct system *s, slice body, slice account)
{
    struct named {
        slice account;
    } named = {account};
    static const struct codec_json_field rows[] = {
        CODEC_JSON_FIELD(struct named, account, "acc", CODEC_JSON_T_STRING, 0)};
    static const struct codec_json_table table =
        CODEC_JSON_TABLE("server.accNumConnsReq", struct named, rows);
    struct codec_json_error why;
    char text[CODEC_JSON_ERROR_MAX];
    if (body.len == 0)
        return true;
    void *memory = json_read_alloc(&table, &named, body, (struct codec_json_options){.borrow = true}, &why);
    if (memory == NULL) {
        codec_json_error_text(&why, body, text);
        log_err(s->config.host->log, "Error unmarshalling account connections request message: %s", text);
        return false;
    }
    bool same = slice_eq(named.account, account);
    free(memory);
    if (!same)
        log_err(s->config.host->log, "Error unmarshalled account does not match subject");
    return same;
}

void system_connections(struct system *s, const struct internal_msg *l, slice account)
{
    struct event_head head;
    struct account *a = accounts_find(accounts_now(&s->config.host->accounts), account);
    if (!names_account(s, l->data, account) || a == NULL || l->reply.len == 0 ||
        ledger_used(&a->connections) == 0)
        return;
    event_head_make(s->delivery, &head);
    send_connections(s->config.info, s->delivery, &head, s->account, l->reply, a);
}

/* ---- the server itself ---- */

static void publish_server_event(struct system *s, const char *what)
{
    char subject[SYSTEM_SUBJECT_MAX];
    SCOPED_OUT out = MUST_OUT;
    struct codec_json_writer w = codec_json_writer_on(&out);
    if (s->account == NULL)
        return;
    int len = snprintf(subject, sizeof subject, "$SYS.SERVER.%s.%s", s->config.info->identity->id, what);
    server_info_write(s->config.info, &w);
    event_send(s->delivery, s->account, slice_make(subject, (size_t)len), &out);
}

void system_publish_lame_duck(struct system *s)
{
    publish_server_event(s, "LAMEDUCK");
}

void system_publish_shutdown(struct system *s)
{
    atomic_store(&s->config.info->ended, true);
    publish_server_event(s, "SHUTDOWN");
}
