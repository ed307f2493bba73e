#include "jetstream/node/accounts.h"

#include "account/loader.h"
#include "account/share.h"
#include "delivery/client_info.h"
#include "delivery/import.h"
#include "jetstream/directory/account_dirs.h"
#include "jetstream/node/clustered/clustered_run.h"
#include "jetstream/node/control/dormancy.h"
#include "jetstream/node/control/removal.h"
#include "jetstream/node/recovery/recovery.h"
#include "jetstream/node/requests/requests.h"
#include "base/letter_case.h"
#include "base/must.h"

#include <midge/subject.h>

#define REQUESTS_MAX       100000
#define REQUESTS_MAX_BYTES ((size_t)256 << 20)

static void apply_config(struct js_account *);

/* ---- requests ---- */

/* Returns false for direct gets and pull requests, which streams and consumers serve themselves. The API must
 * not accept them, so that a request for a missing stream or consumer gets "no responders". */
static bool is_for_api(slice subject)
{
    return !slice_starts(subject, SLICE_LIT("$JS.API.DIRECT.GET.")) &&
           !slice_starts(subject, SLICE_LIT("$JS.API.CONSUMER.MSG.NEXT."));
}

/* Returns true if the account imports the JetStream API of another account. This server must then not reply
 * that JetStream is disabled. */
static bool imports_jetstream_api(const struct js_account *a)
{
    const struct share *share = account_share(a->account);
    for (size_t i = 0; share != NULL && i < share->service_count; i++) {
        if (codec_subject_matches(share->services[i].local, SLICE_LIT("$JS.API.INFO")))
            return true;
    }
    return false;
}

/* Writes the requester's info for advisories, or nothing for a request of the server itself. */
static void write_client_info(const struct js_account *a, const struct origin *from, const struct message *m,
                              struct codec_out *json)
{
    struct client_info info = {.rtt = 0};
    struct codec_json_writer w = codec_json_writer_on(json);
    if (from->client == NULL)
        return;
    from->client->tell(from->client, &info);
    info.server = a->node->options.server;
    info.checked = import_checked(from, m);
    codec_json_write(&w, &client_info_table, &info);
    if (!codec_out_ok(json))
        json->len = 0;
}

/* Slows a client that sends API requests faster than they are served. Its queued requests would otherwise
 * delay those of other clients, and finally get them dropped. A large request counts as several. */
static void throttle_client_if_api_lags(struct js_account *a, struct delivery *d, const struct message *m)
{
    enum { PACED_FROM = 256, DOUBLES_EACH = 64, DOUBLINGS_MAX = 14, USUAL_BYTES = 4096, FIRST_NS = 1000 };
    const size_t backlog = mailbox_count(&a->box.mail) * (1 + message_size(m) / USUAL_BYTES) +
                           js_api_count_inflight_requests(a->node->api, a->account->name);
    if (backlog < PACED_FROM)
        return;
    const size_t doublings = (backlog - PACED_FROM) / DOUBLES_EACH;
    const int64_t cost = (int64_t)FIRST_NS << (doublings < DOUBLINGS_MAX ? doublings : DOUBLINGS_MAX);
    pacing_charge(&d->pacing, (struct pace){cost, 0}, m->subject, 1, 0);
}

/* Queues an API request for the API loop. It runs on the requester's loop. A queued message has no field for
 * the requester's info, so the info is passed in `shown`, which requests do not use. */
static enum delivery_verdict on_request(struct delivery_service *ingress, struct delivery *d,
                                        struct origin *from, struct message *m)
{
    struct js_account *a = CONTAINER_OF(ingress, struct js_account, ingress);
    if (!is_for_api(m->subject))
        return DELIVERY_NO;
    SCOPED_OUT json = js_out();
    bool has_none = !atomic_load(&a->has_jetstream);
    if (has_none && imports_jetstream_api(a))
        return DELIVERY_NO;
    if (has_none && ledger_used(&a->account->leafnodes) > 0)
        return DELIVERY_YES; /* a server beyond a leaf connection may reply, so this one does not */
    if (from->from == FROM_CLIENT)
        throttle_client_if_api_lags(a, d, m);
    write_client_info(a, from, m, &json);
    slice shown = m->shown;
    m->shown = codec_out_slice(&json);
    enum delivery_verdict v = internal_sub_ops.take(d, from, a->enqueue_sub, m);
    m->shown = shown;
    return v;
}

/* Lets the API's subscription accept trains (delivery/train.h). Direct gets match it too, and form a train
 * only if all receivers accept. Other API requests still arrive singly, because api/screen.h checks each one.
 */
static bool allows_trains(struct delivery_service *)
{
    return true;
}

static bool read_request(struct internal_sub *box, const struct internal_msg *l)
{
    struct js_account *a = (struct js_account *)box;
    if (a->state == JS_ACCOUNT_LOADING || a->state == JS_ACCOUNT_PURGING)
        return false;
    const struct js_api_request r = {.account = a->account->name,
                                     .subject = l->subject,
                                     .reply = l->reply,
                                     .hdr = l->hdr,
                                     .data = l->data,
                                     .client = l->shown};
    js_api_request(a->node->api, &r, js_node_wall(a->node));
    return true;
}

/* ---- the API subscription ---- */

static void unsubscribe_api(struct js_account *a)
{
    if (a->api_sub != NULL)
        sublist_remove(a->account->sublist, &a->node->api_loop->reader, a->api_sub);
    a->api_sub = NULL;
}

/* ---- JetStream for an account ---- */

static bool set_limits(struct js_account *a, const struct account_jetstream *js)
{
    const struct catalog_limits limits = catalog_limits_of(js);
    atomic_store(&a->has_jetstream, true);
    account_usage_set_limits(&a->usage, &limits);
    catalog_upsert_account(a->node->meta, a->account->name, &limits);
    return true;
}

/* Switches the account on after its stored streams were read. */
static void on_loaded(struct js_account *a)
{
    JS_ASSERT_API_LOOP(a->node);
    a->state = JS_ACCOUNT_ON;
    internal_sub_resume(&a->box);
    apply_config(a); /* the configuration may have changed meanwhile */
    js_start_check_ready(a->node);
}

/* ---- closing or deleting all streams ---- */

static void answer_purge(struct js_node *n, struct js_task *task, enum store_rc rc)
{
    struct js_failure why = {0};
    struct js_task_result answer = {.failure = NULL};
    if (rc == STORE_OK)
        rc = js_remove(n, &(struct js_removal){.why = JS_REMOVAL_DELETED, .name.account = task->account});
    if (rc != STORE_OK && rc != STORE_NOT_FOUND) {
        js_fail_text(&why, JS_ERR_STREAM_GENERAL, "%s", store_rc_text(rc));
        answer.failure = &why;
    }
    struct js_account *a = js_account_find(n, task->account);
    if (a != NULL && answer.failure == NULL)
        js_dormant_drop_stream(a, SLICE_EMPTY);
    if (a != NULL && a->state == JS_ACCOUNT_ON && answer.failure == NULL)
        js_load_mark_recovered(a, SLICE_EMPTY);
    js_api_done(task, &answer, js_node_wall(n));
}

/* Counts one stream as closed or deleted. After the last one, it completes the purge or the disabling of the
 * account, and applies the configuration again. */
static void count_stream_closed(struct js_account *a, enum store_rc rc)
{
    struct js_node *n = a->node;
    struct js_task *purge = a->purge;
    if (a->closing_rc == STORE_OK)
        a->closing_rc = rc;
    if (--a->closing > 0)
        return;
    a->state = a->state == JS_ACCOUNT_PURGING ? JS_ACCOUNT_ON : JS_ACCOUNT_OFF;
    a->purge = NULL;
    internal_sub_resume(&a->box);
    if (purge != NULL)
        answer_purge(n, purge, a->closing_rc);
    apply_config(a);
}

static void closed(struct js_goal *g)
{
    struct js_account *a = g->account;
    if (g->want == JS_WANT_REMOVED && g->result == JS_GOAL_ENDED)
        js_api_stream_deleted(a->node->api, a->account->name, g->name, js_node_wall(a->node));
    if (g->dormant != NULL)
        names_put(&a->dormant, g->dormant->config.name, g->dormant);
    g->dormant = NULL;
    count_stream_closed(a, g->rc);
}

static void close_all(struct js_account *a, bool destroy)
{
    js_early_end(a);
    a->closing = 1;
    a->closing_rc = STORE_OK;
    while (a->streams.count > 0) {
        slice name = a->streams.items[a->streams.count - 1].name;
        struct js_goal *g = js_goal_new(destroy ? JS_WANT_REMOVED : JS_WANT_CLOSED, name, SLICE_EMPTY);
        g->advises = destroy;
        g->goes_dormant = !destroy;
        g->why = JS_REMOVAL_DELETED;
        g->finished = closed;
        a->closing += js_goal_post(g, a); /* Posting the goal cannot fail for a hosted stream. */
        names_take(&a->streams, name);
    }
    count_stream_closed(a, STORE_OK);
}

/* Begins to close the account's streams, each on its own loop. Their files and their in-memory state are kept
 * (hosted/dormant.h). */
static void disable_account_jetstream(struct js_account *a)
{
    JS_ASSERT_API_LOOP(a->node);
    assert(a->account != NULL);
    uint64_t in_memory = account_usage_local(&a->usage, USAGE_ALL, STORE_MEMORY);
    if (in_memory > 0)
        log_wrn(
            a->node->options.log,
            "Account '%.*s' has lost JetStream. This server keeps the %llu bytes of its memory streams until "
            "it has JetStream again, it is purged, or the server stops",
            LOG_SLICE(a->account->name), (unsigned long long)in_memory);
    a->state = JS_ACCOUNT_ENDING;
    atomic_store(&a->has_jetstream, false);
    catalog_account_drop(a->node->meta, a->account->name);
    close_all(a, false);
}

void js_account_purge(struct js_node *n, struct js_task *task)
{
    JS_ASSERT_API_LOOP(n);
    struct js_account *a = js_account_find(n, task->account);
    if (a == NULL || a->state != JS_ACCOUNT_ON) {
        answer_purge(n, task, STORE_OK);
        return;
    }
    a->state = JS_ACCOUNT_PURGING;
    a->purge = task;
    close_all(a, true);
}

/* ---- the configuration ---- */

/* Returns false on allocation failure. After another failure the account is served, and its streams report
 * their own errors. */
static bool record_directory(const struct js_account *a)
{
    enum store_rc rc = account_dirs_record(&a->node->root, a->account->name);
    if (rc != STORE_OK && rc != STORE_NO_MEMORY)
        log_limited(a->node->options.log, LOG_ERR,
                    "JetStream could not prepare the directory of account '%.*s': %s",
                    LOG_SLICE(a->account->name), store_rc_text(rc));
    return rc != STORE_NO_MEMORY;
}

/* Returns true, after logging an error, if the file system ignores case and the directory belongs to another
 * account. That is so if that account runs JetStream, or if the directory is spelled exactly like its
 * name. */
static bool would_share_directory(const struct js_account *a)
{
    const struct js_node *n = a->node;
    const slice name = a->account->name;
    SCOPED_FILES dirs = {0};
    slice owner = SLICE_EMPTY;
    if (!root_ignores_case(&n->root))
        return false;
    for (const struct js_account *b = n->accounts; b != NULL; b = b->next) {
        if (b->state != JS_ACCOUNT_OFF && text_equal_lower(b->account->name, name))
            owner = b->account->name;
    }
    /* A failure is ignored here, because loading the account reports it. */
    (void)files_list_dir(n->root.disk, n->dir, &dirs);
    for (size_t i = 0; i < dirs.count; i++) {
        const slice dir = slice_str(dirs.names[i]);
        if (!slice_eq(dir, name) && text_equal_lower(dir, name) &&
            accounts_find(accounts_now(n->options.accounts), dir) != NULL)
            owner = dir;
    }
    if (owner.len > 0)
        log_err(n->options.log,
                "JetStream stays off for account \"%.*s\", because the file system ignores case and account "
                "\"%.*s\" has "
                "its directory",
                LOG_SLICE(name), LOG_SLICE(owner));
    return owner.len > 0;
}

/* Enables, limits or disables JetStream for one account. `account` is NULL if it has left the configuration.
 * Loading and closing take several turns, and call apply_config when they finish. Returns false on allocation
 * failure. */
static bool apply_account_settings(struct js_account *a, struct account *account,
                                   const struct account_jetstream *js)
{
    bool wanted = account != NULL && js->enabled && !atomic_load(&account->system);
    /* The subscription is removed at once, because the reload ends before the account's streams have
     * closed. */
    if (account != a->account)
        unsubscribe_api(a);
    if (a->state != JS_ACCOUNT_ON && a->state != JS_ACCOUNT_OFF)
        return true;
    if (a->state == JS_ACCOUNT_ON && (!wanted || account != a->account)) {
        /* The request makes a resolver load the account as soon as it gets a new JWT. */
        if (account == NULL && a->account != NULL && a->streams.count > 0)
            (void)accounts_lookup(a->node->options.accounts, a->account->name);
        disable_account_jetstream(a);
        return true;
    }
    if (account == NULL)
        return true;
    if (account != a->account) { /* The configuration has a new account object of the same name. */
        account_unref(a->account, &a->node->api_loop->reader);
        a->account = account_ref(account);
    }
    /* In a cluster, API requests arrive through the system account. */
    bool clustered = a->node->cluster != NULL;
    if (a->api_sub == NULL && !clustered)
        a->api_sub = js_subscribe_service(a->node->api_shard, account, &a->ingress, SLICE_LIT("$JS.API.>"),
                                          SLICE_EMPTY);
    if (a->api_sub == NULL && !clustered)
        return false;
    if (!wanted) /* The system account has the files of the Raft groups. */
        return !clustered || !atomic_load(&account->system) || record_directory(a);
    if (a->state == JS_ACCOUNT_OFF && would_share_directory(a))
        return true;
    if (!set_limits(a, js))
        return false;
    if (a->state == JS_ACCOUNT_ON)
        return true;
    if (!record_directory(a))
        return false;
    if (clustered) { /* In a cluster, stored streams are opened only when the meta group assigns them. */
        a->state = JS_ACCOUNT_ON;
        js_clustered_account(a->node, a);
        return true;
    }
    a->state = JS_ACCOUNT_LOADING;
    return js_load_begin(a, on_loaded);
}

/* An account without JetStream has a record too, so that its requests get an error. */
static struct js_account *add(struct js_node *n, struct account *account)
{
    struct js_account *a = must_calloc(1, sizeof *a + account->name.len);
    slice name = slice_make(memcpy(a->name, account->name.ptr, account->name.len), account->name.len);
    a->enqueue_sub = js_enqueue_sub_new(&a->box);
    names_put(&n->accounts_by_name, name, a);
    a->node = n;
    a->name_len = name.len;
    a->ingress = (struct delivery_service){.take = on_request, .takes_trains = allows_trains};
    a->account = account_ref(account);
    internal_sub_init(&a->box, n->api_shard->delivery, REQUESTS_MAX, REQUESTS_MAX_BYTES, read_request);
    a->next = n->accounts;
    n->accounts = a;
    return a;
}

/* Applies the configuration to one account, after it has finished loading or closing. */
static void apply_config(struct js_account *a)
{
    JS_ASSERT_API_LOOP(a->node);
    const struct js_node *n = a->node;
    const struct accounts *t = accounts_now(n->options.accounts);
    struct account *account = js_node_is_off(n) ? NULL : accounts_find(t, a->account->name);
    if (!n->api_shard->stopped &&
        !apply_account_settings(a, account, accounts_jetstream_of(t, a->account->name)))
        log_err(n->options.log, "out of memory for JetStream");
}

bool js_accounts_apply_config(struct js_node *n)
{
    JS_ASSERT_API_LOOP(n);
    const struct accounts *t = accounts_now(n->options.accounts);
    bool ok = true;
    if (n->api_shard->stopped)
        return true;
    for (struct js_account *a = n->accounts; a != NULL; a = a->next) {
        if (js_node_is_off(n) || accounts_find(t, a->account->name) == NULL)
            ok = apply_account_settings(a, NULL, NULL) && ok;
    }
    for (size_t i = 0; !js_node_is_off(n) && accounts_at(t, i) != NULL; i++) {
        struct account *account = accounts_at(t, i);
        struct js_account *a = js_account_find(n, account->name);
        if (a == NULL)
            a = add(n, account);
        ok = apply_account_settings(a, account, accounts_jetstream(t, i)) && ok;
    }
    if (!ok)
        log_err(n->options.log, "out of memory for JetStream");
    return ok;
}

/* ---- shutdown ---- */

void js_account_close(struct js_account *a, struct net_loop *l)
{
    JS_ASSERT_API_LOOP(a->node);
    unsubscribe_api(a);
    internal_sub_close(&a->box, NULL);
    account_unref(a->account, &l->reader);
}

void js_account_free(struct js_account *a)
{
    js_load_end(a);
    js_early_free(a);
    js_dormant_drop_stream(a, SLICE_EMPTY);
    free(a->dormant.items);
    js_load_mark_recovered(a, SLICE_EMPTY);
    sub_free(a->enqueue_sub);
    free(a->streams.items);
    free(a);
}
