#include "server/operator/claims_private.h"

#include "base/duration.h"
#include "base/must.h"
#include "codec/bytes.h"
#include "delivery/event.h"
#include "net/await.h"
#include <stdio.h>
#include <stdlib.h>

/* The delay of the first synchronization after a server has joined, in which that server's subscriptions can
 * arrive. */
#define CATCH_UP_NS (NS_PER_SECOND / 20)

enum { REQUESTS_MAX = 4096, EXPIRY_S = 60 };
#define REQUESTS_MAX_BYTES ((size_t)64 << 20)

/* ---- answers ---- */

void claims_send(struct claims *c, slice subject, slice reply, slice data, uint32_t *taken)
{
    struct origin from = {.from = FROM_INTERNAL, .self = &c->box, .no_echo = true};
    struct message_sizes sizes;
    struct message m = {.subject = subject, .reply = reply, .data = data};
    message_sizes(&m, &sizes);
    uint32_t n = delivery_publish(c->delivery, &from, c->account, &m);
    if (taken != NULL)
        *taken = n;
}

static void log_result(const struct claims_call *call)
{
    struct log *log = call->claims->host->log;
    const char *dash = call->about[0] == '\0' ? "" : " - ";
    if (call->error[0] != '\0')
        log_err(log, "%s%s%s - %s", call->message, dash, call->about, call->error);
    else
        log_dbg(log, "%s%s%s", call->message, dash, call->about);
}

static void put_result(struct codec_json_writer *w, const struct claims_call *call)
{
    bool failed = call->error[0] != '\0';
    codec_json_key(w, failed ? SLICE_LIT("error") : SLICE_LIT("data"));
    codec_json_object(w);
    if (call->about[0] != '\0')
        codec_json_put_string(w, "account", slice_str(call->about));
    codec_json_put_int(w, "code", failed ? 500 : 200);
    char text[sizeof call->message + sizeof call->error + 4];
    snprintf(text, sizeof text, "%s%s%s", call->message, failed ? " - " : "", call->error);
    codec_json_put_string(w, failed ? "description" : "message", slice_str(text));
    codec_json_object_end(w);
}

/* Takes the next length-prefixed text from the job's result in *rest. Returns false at the end. */
static bool next_text(slice *rest, slice *text)
{
    uint32_t len;
    if (rest->len < sizeof len)
        return false;
    memcpy(&len, rest->ptr, sizeof len);
    *text = slice_first(slice_from(*rest, sizeof len), len);
    *rest = slice_from(*rest, sizeof len + len);
    return true;
}

static void answer(struct claims_call *call)
{
    struct claims *c = call->claims;
    SCOPED_OUT json = {.grow = array_grow_out};
    struct codec_json_writer w = codec_json_writer_on(&json);
    slice rest = codec_out_ok(&call->texts) ? codec_out_slice(&call->texts) : SLICE_EMPTY, text;
    if (call->told)
        log_result(call);
    if (call->reply.len == 0 || c->account == NULL)
        return;
    if (!call->told && call->tag != CLAIMS_LIST) {
        while (next_text(&rest, &text))
            claims_send(c, call->reply, SLICE_EMPTY, text, NULL);
        return;
    }
    codec_json_object(&w);
    if (call->tag == CLAIMS_LIST) {
        codec_json_key(&w, SLICE_LIT("data"));
        codec_json_array(&w);
        while (next_text(&rest, &text))
            codec_json_string(&w, text);
        codec_json_array_end(&w);
    }
    server_info_put(c->info, &w);
    if (call->tag != CLAIMS_LIST)
        put_result(&w, call);
    codec_json_object_end(&w);
    if (codec_out_ok(&json))
        claims_send(c, call->reply, SLICE_EMPTY, codec_out_slice(&json), NULL);
}

static void complete(void *ctx, bool stalled)
{
    struct claims_call *call = ctx;
    (void)stalled; /* A shard that waits for its disk applies the change later. */
    if (call->tag != CLAIMS_REPLY)
        answer(call);
    free(call->texts.ptr);
    free(call);
}

static void done(struct jwt_account_task *task)
{
    struct claims_call *call = (struct claims_call *)task;
    if (call->search != NULL) {
        call->search->resolver = call->resolver;
        account_search_finish(call->search);
    }
    if (call->tag == CLAIMS_UPDATE || call->tag == CLAIMS_UPDATE_ANY)
        account_searches_retry(jwt_accounts_searches(call->claims->jwt_accounts), slice_str(call->about));
    /* The reply confirms that a push or deletion is in effect, so it waits until every loop has applied the
     * change to its connections. */
    const struct claims *c = call->claims;
    if (call->told && call->reply.len > 0 && c->account != NULL && !c->loop->stopping)
        net_await_all(c->loop, complete, call);
    else
        complete(call, false);
}

/* ---- requests ---- */

struct claims_call *claims_call_new(struct claims *c, enum claims_tag tag, slice account, slice data,
                                    slice reply)
{
    struct claims_call *call = calloc(1, sizeof *call + account.len + data.len + reply.len);
    if (call == NULL)
        return NULL;
    uint8_t *at = call->bytes;
    call->task.run = claims_run;
    call->task.done = done;
    call->claims = c;
    call->tag = tag;
    call->resolver = c->resolver.kind;
    call->texts.grow = array_grow_out;
    call->account = bytes_keep(&at, account);
    call->data = bytes_keep(&at, data);
    call->reply = bytes_keep(&at, reply);
    return call;
}

/* The n-th token of a subject, from 0. */
static slice token_at(slice subject, unsigned n)
{
    size_t at = 0, end;
    for (; n > 0 && at < subject.len; at++)
        n -= subject.ptr[at] == '.';
    for (end = at; end < subject.len && subject.ptr[end] != '.';)
        end++;
    return slice_make(subject.ptr + at, end - at);
}

static bool on_internal_msg(struct internal_sub *box, const struct internal_msg *l)
{
    struct claims *c = (struct claims *)box;
    bool old = slice_starts(l->subject, SLICE_LIT("$SYS.ACCOUNT."));
    bool named = l->tag == CLAIMS_UPDATE || l->tag == CLAIMS_LOOKUP;
    if (l->tag == CLAIMS_REPLY) {
        claims_on_reply(c, l);
        return true;
    }
    struct claims_call *call =
        claims_call_new(c, (enum claims_tag)l->tag, named ? token_at(l->subject, old ? 2 : 3) : SLICE_EMPTY,
                        l->data, l->reply);
    if (call == NULL || !jwt_accounts_submit(c->jwt_accounts, &call->task)) {
        log_limited_key(c->host->log, LOG_WRN, SLICE_LIT("claims"),
                        "Too many requests about accounts at once");
        free(call);
    }
    return true;
}

/* ---- periodic expiry and synchronization ---- */

static void run_expiry(struct jwt_account_task *, struct jwt_account_work *w)
{
    if (w->resolver != NULL)
        resolver_expire(w->resolver, w->now);
}

static void free_task(struct jwt_account_task *task)
{
    free(task);
}

static void on_expiry(void *ctx)
{
    struct claims *c = ctx;
    int64_t wait = EXPIRY_S * NS_PER_SECOND, ttl = c->resolver.ttl_ns / 2;
    struct jwt_account_task *task = must_calloc(1, sizeof *task);
    task->run = run_expiry;
    task->done = free_task;
    if (!jwt_accounts_submit(c->jwt_accounts, task))
        free(task);
    wait = ttl > 0 && ttl < wait ? ttl : wait;
    net_arm(c->loop, &c->expiry, c->loop->now + (wait < NS_PER_SECOND / 10 ? NS_PER_SECOND / 10 : wait),
            on_expiry, c);
}

struct sync {
    struct jwt_account_task task; /* Must be the first member. */
    struct claims *claims;
    uint8_t hash[JWT_HASH];
    bool ready;
};

static void run_sync(struct jwt_account_task *task, struct jwt_account_work *w)
{
    struct sync *s = (struct sync *)task;
    s->ready = w->resolver != NULL;
    if (s->ready)
        resolver_hash(w->resolver, s->hash);
}

/* A queue group prefers members in the local cluster, which may all have missed the same JWT update. So the
 * PACK request is also sent to one random other cluster or hub. */
static void request_jwts_from_other_cluster(struct claims *c, slice reply, slice hash)
{
    struct delivery_frame to = {.groups = &SLICE_LIT(CLAIMS_PACK_QUEUE), .group_count = 1};
    struct message m = {.subject = SLICE_LIT(CLAIMS_PACK_SUBJECT), .reply = reply, .data = hash};
    struct message_sizes sizes;
    uint32_t seen = 0;
    const struct sublist_result *r = delivery_match(c->delivery, c->account, m.subject);
    for (uint32_t i = 0; i < r->group_count; i++) {
        for (uint32_t k = 0; slice_eq(r->groups[i].queue, to.groups[0]) && k < r->groups[i].count; k++) {
            const struct sub *s = r->groups[i].members[k];
            struct delivery_peer *peer = (struct delivery_peer *)s->target;
            if (delivery_kind(s) >= DELIVERY_ROUTE && peer->behind == NULL &&
                (peer->kind == DELIVERY_GATEWAY || peer->spoke) && delivery_random(c->delivery) % ++seen == 0)
                to.peer = peer;
        }
    }
    message_sizes(&m, &sizes);
    if (to.peer != NULL)
        c->delivery->ops[to.peer->kind]->send(c->delivery, &(struct origin){.from = FROM_INTERNAL},
                                              c->account, &to, &m);
}

/* Publishes a PACK request with the hash of this resolver's JWTs. A server whose hash differs replies with
 * its JWTs and deletions. */
static void request_jwts_from_other_servers(struct jwt_account_task *task)
{
    struct sync *s = (struct sync *)task;
    struct claims *c = s->claims;
    char reply[CLAIMS_INBOX_MAX + 4];
    snprintf(reply, sizeof reply, "%s" CLAIMS_PACK_INBOX, c->inbox);
    if (s->ready && c->account != NULL) {
        const slice hash = slice_make(s->hash, sizeof s->hash);
        claims_send(c, SLICE_LIT(CLAIMS_PACK_SUBJECT), slice_str(reply), hash, NULL);
        request_jwts_from_other_cluster(c, slice_str(reply), hash);
    }
    free(s);
}

static void on_sync(void *ctx)
{
    struct claims *c = ctx;
    struct sync *s = must_calloc(1, sizeof *s);
    int64_t wait = c->resolver.interval_ns > 0 ? c->resolver.interval_ns : 60 * NS_PER_SECOND;
    c->sync_retry = 4 * c->sync_retry < wait ? 4 * c->sync_retry : 0;
    wait = c->sync_retry > 0 ? c->sync_retry : wait;
    *s = (struct sync){.task = {.run = run_sync, .done = request_jwts_from_other_servers}, .claims = c};
    if (!jwt_accounts_submit(c->jwt_accounts, &s->task))
        free(s);
    net_arm(c->loop, &c->sync, c->loop->now + (wait < NS_PER_SECOND / 10 ? NS_PER_SECOND / 10 : wait),
            on_sync, c);
}

/* Starts a refresh after a server has joined, because this server may have missed a revocation while it was
 * down or cut off. A PACK request reaches only one server, and only after that server's subscription has
 * arrived, so it is repeated a few times. */
static void catch_up(struct net_task *task, struct net_loop *l)
{
    struct claims *c = CONTAINER_OF(task, struct claims, catch_up);
    atomic_store(&c->catch_up_posted, false);
    if (!claims_has_directory(c))
        return;
    if (c->contact == CONTACT_NONE)
        c->contact = CONTACT_SERVER;
    claims_refresh_soon(c);
    if (c->resolver.kind != OPT_RESOLVER_FULL || c->sync_retry == CATCH_UP_NS)
        return;
    c->sync_retry = CATCH_UP_NS;
    net_arm(l, &c->sync, l->now + CATCH_UP_NS, on_sync, c);
}

static void on_peer_joined(void *ctx)
{
    struct claims *c = ctx;
    if (accounts_trust(accounts_now(&c->host->accounts)) != NULL &&
        !atomic_exchange(&c->catch_up_posted, true))
        net_post(&c->host->loops->loops[0], &c->catch_up);
}

/* ---- lifecycle ---- */

struct claims *claims_new(struct client_host *host, struct server_info *info,
                          struct jwt_accounts *jwt_accounts)
{
    struct claims *c = must_aligned_alloc(alignof(struct claims), sizeof *c);
    memset(c, 0, sizeof *c);
    c->host = host;
    c->catch_up.fn = catch_up;
    host->peer_joined = on_peer_joined;
    host->peer_joined_ctx = c;
    c->info = info;
    c->jwt_accounts = jwt_accounts;
    return c;
}

/* Updates the subscriptions to those that the resolver's type needs. Returns false for a bad subject. */
static bool update_subscriptions(struct claims *c)
{
    enum { ALL = 1, FOLDER = 2, FULL = 4 };
    char inbox[CLAIMS_INBOX_MAX + 1];
    snprintf(inbox, sizeof inbox, "%s*", c->inbox);
    const struct {
        const char *subject, *queue;
        enum claims_tag tag;
        int who;
    } wanted[] = {
        {"$SYS.REQ.ACCOUNT.*.CLAIMS.UPDATE", "", CLAIMS_UPDATE, ALL},
        {"$SYS.ACCOUNT.*.CLAIMS.UPDATE", "", CLAIMS_UPDATE, ALL},
        {"$SYS.REQ.CLAIMS.UPDATE", "", CLAIMS_UPDATE_ANY, FOLDER},
        {"$SYS.REQ.CLAIMS.LIST", "", CLAIMS_LIST, FOLDER},
        {"$SYS.REQ.CLAIMS.DELETE", "", CLAIMS_DELETE, FOLDER},
        {inbox, "", CLAIMS_REPLY, FOLDER},
        {"$SYS.REQ.ACCOUNT.*.CLAIMS.LOOKUP", "", CLAIMS_LOOKUP, FULL},
        {CLAIMS_PACK_SUBJECT, CLAIMS_PACK_QUEUE, CLAIMS_PACK, FULL},
    };
    _Static_assert(countof(wanted) == CLAIMS_SUBS, "each has a place in `subs`");
    int mine = ALL | (c->resolver.kind == OPT_RESOLVER_FULL    ? FOLDER | FULL
                      : c->resolver.kind == OPT_RESOLVER_CACHE ? FOLDER
                                                               : 0);
    bool ok = true;
    for (size_t i = 0; i < countof(wanted); i++) {
        bool needed = (wanted[i].who & mine) != 0;
        if (needed && c->subs[i] == NULL) {
            c->subs[i] = internal_sub_subscribe(&c->box, c->account, slice_str(wanted[i].subject),
                                                slice_str(wanted[i].queue), wanted[i].tag);
            ok = ok && c->subs[i] != NULL;
        } else if (!needed && c->subs[i] != NULL) {
            internal_sub_unsubscribe(&c->box, c->account, c->subs[i]);
            c->subs[i] = NULL;
        }
    }
    return ok;
}

bool claims_has_directory(const struct claims *c)
{
    return c->running && c->account != NULL &&
           (c->resolver.kind == OPT_RESOLVER_FULL || c->resolver.kind == OPT_RESOLVER_CACHE);
}

/* Makes the source of missing accounts, the subscriptions and the timers match the configured resolver.
 * Timers whose settings have not changed keep running, so that frequent reloads cannot postpone them. */
static void apply_resolver(struct claims *c)
{
    const struct opt_resolver *o = &settings_options(client_settings(c->host))->operator.resolver;
    const struct opt_resolver old = c->resolver;
    bool new_kind = o->kind != old.kind, url = o->kind == OPT_RESOLVER_URL,
         full = o->kind == OPT_RESOLVER_FULL, has_dir = full || o->kind == OPT_RESOLVER_CACHE;
    c->resolver = (struct opt_resolver){
        .kind = o->kind, .ttl_ns = o->ttl_ns, .interval_ns = o->interval_ns, .timeout_ns = o->timeout_ns};
    if (new_kind)
        claims_drop_lookups(c);
    c->source.look = url ? claims_fetch : claims_look_up;
    c->source.hurry = claims_start_fetches;
    jwt_accounts_searches(c->jwt_accounts)->source = url || claims_has_directory(c) ? &c->source : NULL;
    if (c->account == NULL)
        return;
    if (!update_subscriptions(c))
        log_err(c->host->log, "out of memory: requests about accounts get no reply");
    if (new_kind && has_dir)
        log_inf(c->host->log, "Managing %s jwt in exclusive directory %.*s", full ? "all" : "some",
                LOG_SLICE(o->dir));
    if (!has_dir)
        net_disarm(c->loop, &c->expiry);
    else if (new_kind || o->ttl_ns != old.ttl_ns)
        net_arm(c->loop, &c->expiry, c->loop->now + NS_PER_SECOND, on_expiry, c);
    if (!has_dir)
        net_disarm(c->loop, &c->refresh);
    else if (new_kind || o->interval_ns != old.interval_ns)
        claims_refresh_soon(c);
    if (!full)
        net_disarm(c->loop, &c->sync);
    else if (new_kind || o->interval_ns != old.interval_ns)
        net_arm(c->loop, &c->sync, c->loop->now + (o->interval_ns > 0 ? o->interval_ns : 60 * NS_PER_SECOND),
                on_sync, c);
}

void claims_start(struct claims *c)
{
    static const char digits[] = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";
    const struct accounts *t = accounts_now(&c->host->accounts);
    struct account *system = accounts_system(t);
    uint8_t random[8];
    c->loop = &c->host->loops->loops[0];
    c->delivery = delivery_on(c->host->delivery, c->loop);
    if (accounts_trust(t) == NULL)
        return;
    if (c->lookups.count == 0)
        env_random(c->host->env, &c->lookups.seed, sizeof c->lookups.seed);
    if (system != NULL) {
        c->account = account_ref(system);
        env_random(c->host->env, random, sizeof random);
        snprintf(c->inbox, sizeof c->inbox, "$SYS._INBOX.%8s.", "");
        for (int i = 0; i < 8; i++)
            c->inbox[12 + i] = digits[random[i] % 62];
        internal_sub_init(&c->box, c->delivery, REQUESTS_MAX, REQUESTS_MAX_BYTES, on_internal_msg);
    }
    c->running = true;
    apply_resolver(c);
}

static void on_reload(struct net_task *task, struct net_loop *)
{
    struct claims *c = (struct claims *)(void *)((uint8_t *)task - offsetof(struct claims, reload));
    atomic_store(&c->reload_posted, false);
    if (c->running)
        apply_resolver(c);
}

void claims_reloaded(struct claims *c)
{
    if (atomic_exchange(&c->reload_posted, true))
        return;
    c->reload.fn = on_reload;
    net_post(&c->host->loops->loops[0], &c->reload);
}

static void on_subscription_closed(struct internal_sub *box)
{
    (void)box; /* The subscription is part of struct claims, which is freed after the loops have ended. */
}

void claims_stop(struct claims *c)
{
    if (!c->running)
        return;
    c->running = false;
    jwt_accounts_searches(c->jwt_accounts)->source = NULL;
    claims_drop_lookups(c);
    if (c->account == NULL)
        return;
    net_disarm(c->loop, &c->sync);
    net_disarm(c->loop, &c->expiry);
    net_disarm(c->loop, &c->refresh);
    for (size_t i = 0; i < CLAIMS_SUBS; i++) {
        if (c->subs[i] != NULL)
            internal_sub_unsubscribe(&c->box, c->account, c->subs[i]);
    }
    internal_sub_close(&c->box, on_subscription_closed);
    account_unref(c->account, &c->loop->reader);
    c->account = NULL;
}

void claims_free(struct claims *c)
{
    free(c);
}
