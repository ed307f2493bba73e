/* Sends a signed request about a login to the auth callout service, in the service's account, and handles the
 * response.
 *
 * Signing, encrypting and parsing run as jobs; the connection is parked meanwhile. Any failure refuses the
 * client. Each loop has one internal subscriber for responses, and each request has its own random reply
 * subject. */
#include "account/callout.h"
#include "base/container_of.h"
#include "client/client_private.h"
#include "account/claimed.h"
#include "client/client_view.h"
#include "client/log_peers.h"
#include "client/server_keys.h"
#include "client/urls.h"
#include "delivery/internal_sub.h"
#include "identity/nkey.h"
#include "identity/xkey.h"

#include "base/duration.h"
#include "base/must.h"

#include <errno.h>
#include <midge/base64.h>
#include <stdio.h>
#include <stdlib.h>

#define RESPONSE_QUEUE_BYTES ((size_t)64 << 20)
enum {
    CALLOUTS_MAX = 16384,
    SERVICE_CALLOUTS_MAX = 4096 /* The most callouts in flight to one account's service. */,
    REPLY_MAX = 48
};

enum stage { MAKING, WAITING, READING, FETCHING };

/* The callouts in flight on one loop. */
struct client_callouts {
    /* The internal subscriber that receives the responses. It must be the first member. */
    struct internal_sub box;
    struct callout *list;
    uint32_t next_id;
    bool closed; /* The loop is stopping. */
};

struct callout {
    struct callout *next;
    /* The loop's set of callouts that this one belongs to. */
    struct client_callouts *of;
    struct client_host *host;
    struct net_loop *loop;
    client_callout_done done;
    void *ctx;
    struct callout_config *config;
    /* The facts of the request against which the response is validated. */
    struct callout_asked asked;
    /* The parsed response of the service. */
    struct callout_answer answer;
    struct account *account; /* A reference to the service's account. */
    struct sub *sub;
    struct net_timer timer;
    /* The request to load the account that the response names. */
    struct account_load_request wish;
    struct codec_out text; /* Holds first the claims, then the signed request, then the response. */
    struct jwt_head head;
    uint32_t id;
    enum stage stage;
    bool late;   /* The timeout has passed while a job or an account load was running. */
    bool queued; /* other callouts were in flight when this one began */
    bool ok;     /* The request was signed, and encrypted if required, without an error. */
    uint8_t nonce[XKEY_NONCE];
    char reply[REPLY_MAX], address[INET6_ADDRSTRLEN];
    char user[CODEC_NKEY_PUBLIC + 1], issuer[NKEY_ID_MAX];
    char *claimed; /* the user name or NKey that the client has sent; see struct login */
    const struct server_key *key, *xkey; /* `xkey` is NULL unless the request is encrypted. */
};

/* ---- ending a callout ---- */

static void unlink_callout(struct callout *q)
{
    struct callout **at = &q->of->list;
    while (*at != q)
        at = &(*at)->next;
    *at = q->next;
}

static void finish_callout(struct callout *q, struct client_callout_result *r)
{
    net_disarm(q->loop, &q->timer);
    unlink_callout(q);
    if (q->sub != NULL)
        internal_sub_unsubscribe(&q->of->box, q->account, q->sub);
    atomic_fetch_sub(&q->host->callouts, 1);
    q->done(q->ctx, r);
    account_unref(q->account, &q->loop->reader);
    callout_answer_free(&q->answer);
    jwt_unref(q->asked.presented);
    free(q->text.ptr);
    free(q->config);
    free(q->claimed);
    free(q);
}

/* Refuses the login and frees the callout. `reason` goes to the log and to the result. It is empty if there
 * was no response. */
static void refuse_as(struct callout *q, enum login_verdict verdict, const char *reason)
{
    struct client_callout_result r = {.verdict = verdict, .reason = reason, .account = q->account};
    if (reason[0] == '\0')
        log_dbg(q->host->log, "Authorization callout response not received in time on account \"%.*s\"",
                LOG_SLICE(q->config->account));
    else if (!log_peer_repeats(q->host, LOG_WRN, "", slice_str(reason)))
        log_wrn(q->host->log, "%s", reason);
    finish_callout(q, &r);
}

static void refuse(struct callout *q, const char *reason)
{
    refuse_as(q, LOGIN_REFUSED, reason);
}

static void refuse_overloaded(struct callout *q)
{
    struct client_callout_result r = {
        .verdict = LOGIN_REFUSED, .reason = "", .account = q->account, .overloaded = true};
    log_limited(q->host->log, LOG_WRN,
                "Too many authentications at once, or the auth callout service is too slow");
    finish_callout(q, &r);
}

/* A service may refuse a login by not replying. With several logins in flight it may also be lagging, and the
 * client must not conclude that its credentials are wrong. */
static void on_timeout(void *ctx)
{
    struct callout *q = ctx;
    if (q->stage == WAITING)
        atomic_fetch_add(&q->host->callout_timeouts, 1);
    if (q->stage != WAITING)
        q->late = true;
    else if (q->queued || atomic_load(&q->host->callouts) > 1)
        refuse_overloaded(q);
    else
        refuse(q, "");
}

static bool refuse_if_expired(struct callout *q)
{
    if (q->of->closed)
        refuse(q, "");
    else if (q->late)
        refuse_overloaded(q);
    else
        return false;
    return true;
}

/* ---- the response ---- */

static void apply_response(struct callout *q);

static void account_fetched(struct net_task *task, struct net_loop *l)
{
    struct callout *q = CONTAINER_OF(task, struct callout, wish);
    net_enter(l);
    if (!refuse_if_expired(q))
        apply_response(q);
}

static void apply_response(struct callout *q)
{
    char wanted[NKEY_ID_MAX + 1];
    struct client_callout_result r = {.reason = ""};
    const struct accounts *t = accounts_now(&q->host->accounts);
    errno = 0;
    r.verdict = callout_judge(&q->answer, &q->asked, t, &r.login, &r.account, &r.permissions, wanted);
    if (r.verdict == LOGIN_OK && client_settings(q->host)->hardening.require_callout_permissions &&
        accounts_trust(t) == NULL && !claimed_has_rules(&q->answer.user->user.limits.permissions)) {
        permissions_unref(r.permissions);
        login_drop(&r.login);
        refuse_as(q, LOGIN_REFUSED,
                  "user JWT has no permissions, which hardening.require_callout_permissions demands");
        return;
    }
    if (r.verdict == LOGIN_OK) {
        r.name = q->answer.user->name;
        finish_callout(q, &r);
        return;
    }
    if (r.verdict == LOGIN_UNKNOWN && q->stage != FETCHING) {
        q->stage = FETCHING;
        if (accounts_fetch(&q->host->accounts, slice_str(wanted), &q->wish, q->loop, account_fetched))
            return;
    }
    if (r.verdict == LOGIN_UNKNOWN ? q->wish.busy : errno == ENOMEM) {
        refuse_overloaded(q);
        return;
    }
    if (r.verdict == LOGIN_UNKNOWN)
        snprintf(q->answer.reason, sizeof q->answer.reason,
                 "No valid account \"%s\" for auth callout response on account \"%.*s\": account missing",
                 wanted, LOG_SLICE(q->config->account));
    char reason[sizeof q->answer.reason];
    memcpy(reason, q->answer.reason, sizeof reason);
    refuse_as(q, r.verdict == LOGIN_NO_PROXY ? LOGIN_NO_PROXY : LOGIN_REFUSED, reason);
}

static void parse_response_job(void *ctx)
{
    struct callout *q = ctx;
    callout_read(&q->answer, &q->asked, q->xkey != NULL ? q->xkey->seed.secret : NULL,
                 codec_out_slice(&q->text));
}

static void on_response_parsed(void *ctx)
{
    struct callout *q = ctx;
    net_enter(q->loop);
    if (!refuse_if_expired(q))
        apply_response(q);
}

static bool on_internal_msg(struct internal_sub *box, const struct internal_msg *l)
{
    struct client_callouts *all = CONTAINER_OF(box, struct client_callouts, box);
    struct callout *q = all->list;
    while (q != NULL && (q->id != l->tag || q->stage != WAITING))
        q = q->next;
    if (q == NULL)
        return true; /* The response is too late, or a duplicate. */
    atomic_store(&q->host->callout_timeouts, 0);
    q->text.len = 0;
    codec_out_put(&q->text, l->data);
    q->stage = READING;
    const struct env_job job = {.work = parse_response_job, .done = on_response_parsed, .ctx = q};
    if (!codec_out_ok(&q->text) || env_job(q->loop->el, &job) < 0)
        refuse_overloaded(q);
    return true;
}

/* ---- the request ---- */

static void put_if_not_empty(struct codec_json_writer *w, const char *key, slice value)
{
    if (value.len > 0)
        codec_json_put_string(w, key, value);
}

static void put_strings(struct codec_json_writer *w, const char *key, const struct codec_json_strings *list)
{
    if (list->count == 0)
        return;
    codec_json_key(w, slice_str(key));
    codec_json_array(w);
    for (size_t i = 0; i < list->count; i++)
        codec_json_string(w, list->items[i]);
    codec_json_array_end(w);
}

static void put_server(struct codec_json_writer *w, const struct callout *q)
{
    const struct client_settings *s = client_settings(q->host);
    struct codec_info cluster = {0};
    client_urls_fill(q->host, false, &cluster);
    codec_json_key(w, SLICE_LIT("server_id"));
    codec_json_object(w);
    codec_json_put_string(w, "name", s->info.server_name);
    codec_json_put_string(w, "host", s->info.host);
    codec_json_put_string(w, "id", q->key->id);
    if (q->key->seed.alg != NKEY_CLASSICAL)
        codec_json_put_string(w, "public_key", q->key->public);
    put_if_not_empty(w, "version", s->info.version);
    put_if_not_empty(w, "cluster", cluster.cluster);
    put_strings(w, "tags", &s->tags);
    if (q->xkey != NULL)
        codec_json_put_string(w, "xkey", q->xkey->public);
    codec_json_object_end(w);
}

static void put_client_info(struct codec_json_writer *w, const struct callout_guest *g)
{
    codec_json_key(w, SLICE_LIT("client_info"));
    codec_json_object(w);
    put_if_not_empty(w, "host", g->ip);
    codec_json_put_uint(w, "id", g->id);
    slice user = g->user.len > 0 ? g->user : g->said->user;
    put_if_not_empty(w, "user", user.len == 0 && g->presented != NULL ? g->presented->subject : user);
    put_if_not_empty(w, "name", g->said->name);
    if (g->presented != NULL) {
        put_strings(w, "tags", &g->presented->tags);
        put_if_not_empty(w, "name_tag", g->presented->name);
    }
    codec_json_put_string(w, "kind", g->kind);
    put_if_not_empty(w, "type", g->type);
    put_if_not_empty(w, "mqtt_id", g->mqtt_id);
    if (g->said->sig.len > 0)
        put_if_not_empty(w, "nonce", g->nonce);
    codec_json_object_end(w);
}

static void put_options(struct codec_json_writer *w, const struct codec_connect *o)
{
    codec_json_key(w, SLICE_LIT("connect_opts"));
    codec_json_object(w);
    put_if_not_empty(w, "jwt", o->jwt);
    put_if_not_empty(w, "nkey", o->nkey);
    put_if_not_empty(w, "sig", o->sig);
    put_if_not_empty(w, "auth_token", o->auth_token);
    put_if_not_empty(w, "user", o->user);
    put_if_not_empty(w, "pass", o->pass);
    put_if_not_empty(w, "name", o->name);
    put_if_not_empty(w, "lang", o->lang);
    put_if_not_empty(w, "version", o->version);
    codec_json_put_int(w, "protocol", o->protocol);
    codec_json_object_end(w);
}

/* The certificate as PEM, in JSON. */
static void put_certificate(struct codec_json_writer *w, slice der)
{
    size_t n = codec_base64_size(der.len, CODEC_BASE64_STD), at = 0;
    uint8_t *text = must_malloc(n + n / 64 + 64), *coded = must_malloc(n);
    codec_base64_encode(der, CODEC_BASE64_STD, coded);
    at = (size_t)sprintf((char *)text, "-----BEGIN CERTIFICATE-----\n");
    for (size_t i = 0; i < n; i += 64) {
        size_t len = n - i < 64 ? n - i : 64;
        memcpy(text + at, coded + i, len);
        at += len;
        text[at++] = '\n';
    }
    at += (size_t)sprintf((char *)text + at, "-----END CERTIFICATE-----\n");
    codec_json_string(w, slice_make(text, at));
    free(text);
    free(coded);
}

/* Writes the chain that vouches for the peer. A listener requests a certificate only if it verifies it. */
static void put_chain(struct codec_json_writer *w, const struct net_tls *tls)
{
    codec_json_key(w, SLICE_LIT("verified_chains"));
    codec_json_array(w);
    codec_json_array(w);
    slice der;
    for (int i = 0; (der = net_tls_peer_der_at(tls, true, i)).len > 0; i++) {
        put_certificate(w, der);
        free((void *)(uintptr_t)der.ptr);
    }
    codec_json_array_end(w);
    codec_json_array_end(w);
}

static void put_tls(struct codec_json_writer *w, const struct callout_guest *g)
{
    char pin[65];
    if (g->tls == NULL || !net_tls_ready(g->tls))
        return;
    codec_json_key(w, SLICE_LIT("client_tls"));
    codec_json_object(w);
    codec_json_put_string(w, "version", slice_str(net_tls_version(g->tls)));
    codec_json_put_string(w, "cipher", slice_str(net_tls_cipher(g->tls)));
    if (net_tls_peer_pin(g->tls, pin)) /* The peer has presented a certificate. */
        put_chain(w, g->tls);
    codec_json_object_end(w);
}

static void put_claims(struct callout *q, const struct callout_guest *g)
{
    struct codec_json_writer w = codec_json_writer_on(&q->text);
    codec_json_object(&w);
    put_server(&w, q);
    codec_json_put_string(&w, "user_nkey", slice_str(q->user));
    put_client_info(&w, g);
    put_options(&w, g->said);
    put_tls(&w, g);
    codec_json_put_string(&w, "type", SLICE_LIT("authorization_request"));
    codec_json_put_int(&w, "version", 2);
    codec_json_object_end(&w);
}

/* [job] Signs the claims as a JWT, and encrypts that if the service has an xkey. */
static void sign_request_job(void *ctx)
{
    struct callout *q = ctx;
    struct codec_out token = {.grow = array_grow_out};
    q->ok = codec_out_ok(&q->text) &&
            jwt_write_with_seed(&token, &q->head, codec_out_slice(&q->text), &q->key->seed);
    free(q->text.ptr);
    q->text = token;
    if (!q->ok || q->config->xkey.len == 0)
        return;
    struct codec_out sealed = {.grow = array_grow_out};
    uint8_t *to = codec_out_room(&sealed, token.len + xkey_overhead(q->config->xkey));
    q->ok = to != NULL &&
            xkey_seal(q->xkey->seed.secret, q->config->xkey, q->nonce, codec_out_slice(&token), to) == NULL;
    free(token.ptr);
    q->text = sealed;
}

static void publish_request(void *ctx)
{
    struct callout *q = ctx;
    struct delivery *d = delivery_on(q->host->delivery, q->loop);
    struct origin from = {.from = FROM_INTERNAL, .self = &q->of->box, .no_echo = true};
    struct message_sizes sizes;
    char hdr[64 + NKEY_TEXT_MAX] = "";
    net_enter(q->loop);
    if (refuse_if_expired(q))
        return;
    if (!q->ok) {
        refuse(q, "Error encrypting auth request claim");
        return;
    }
    if (q->config->xkey.len > 0)
        snprintf(hdr, sizeof hdr, "NATS/1.0\r\nNats-Server-Xkey: %.*s\r\n\r\n", LOG_SLICE(q->xkey->public));
    q->stage = WAITING;
    q->sub = internal_sub_subscribe(&q->of->box, q->account, slice_str(q->reply), SLICE_EMPTY, q->id);
    if (q->sub == NULL) {
        refuse_overloaded(q);
        return;
    }
    struct message m = {.subject = SLICE_LIT(CALLOUT_SUBJECT),
                        .reply = slice_str(q->reply),
                        .hdr = slice_str(hdr),
                        .data = codec_out_slice(&q->text)};
    message_sizes(&m, &sizes);
    delivery_publish(d, &from, q->account, &m);
}

/* ---- starting a callout ---- */

static struct client_callouts *callouts_on(struct client_host *h, struct net_loop *l)
{
    struct client_loop *cl = l->user;
    if (cl->callouts == NULL) {
        cl->callouts = must_aligned_alloc(alignof(struct client_callouts), sizeof *cl->callouts);
        memset(cl->callouts, 0, sizeof *cl->callouts);
        internal_sub_init(&cl->callouts->box, delivery_on(h->delivery, l), CALLOUTS_MAX, RESPONSE_QUEUE_BYTES,
                          on_internal_msg);
    }
    return cl->callouts;
}

/* Generates the reply subject, the encryption nonce and a one-time user nkey. The response must name that
 * nkey, so an old response cannot be replayed. */
static void generate_nkey_and_reply(struct callout *q)
{
    static const char digits[] = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";
    uint8_t key[CODEC_NKEY_KEY], seed[CODEC_NKEY_KEY], random[16];
    env_random(q->host->env, seed, sizeof seed);
    env_random(q->host->env, random, sizeof random);
    env_random(q->host->env, q->nonce, sizeof q->nonce);
    if (!nkey_public_of_seed(seed, key))
        memcpy(key, seed, sizeof key);
    codec_nkey_encode_public(CODEC_NKEY_USER, key, q->user);
    snprintf(q->reply, sizeof q->reply, CALLOUT_INBOX "%8s.%8s", "", "");
    for (int i = 0; i < 16; i++)
        q->reply[12 + i + (i >= 8)] = digits[random[i] % 62];
}

static struct callout *new_callout(const struct callout_guest *g, const struct callout_config *config)
{
    struct client_callouts *all = callouts_on(g->host, g->loop);
    const struct accounts *t = accounts_now(&g->host->accounts);
    struct account *account = accounts_find(t, config->account);
    if (account == NULL) {
        log_wrn(g->host->log, "No valid account \"%.*s\" for auth callout request: account missing",
                LOG_SLICE(config->account));
        return NULL;
    }
    const struct server_key *key = server_key(g->host, callout_signing_algorithm(t, config)),
                            *xkey = config->xkey.len == 0 ? NULL
                                                          : server_xkey(g->host, nkey_alg_of(config->xkey));
    if (key == NULL || (xkey == NULL && config->xkey.len > 0)) {
        log_limited(g->host->log, LOG_WRN, "Auth callout not available for account \"%.*s\": %s",
                    LOG_SLICE(config->account),
                    nkey_why_unsupported(NKEY_X_WING) != NULL ? nkey_why_unsupported(NKEY_X_WING)
                                                              : "out of memory");
        return NULL;
    }
    account = all->closed ? NULL : account_ref(account);
    if (account == NULL)
        return NULL;
    struct callout *q = must_calloc(1, sizeof *q);
    const slice claimed = slice_first(g->said->nkey.len > 0 ? g->said->nkey : g->said->user, NKEY_TEXT_MAX);
    q->claimed = must_copy_as_string(slice_ptr(claimed), claimed.len);
    q->key = key;
    q->xkey = xkey;
    q->of = all;
    q->host = g->host;
    q->loop = g->loop;
    q->config = callout_copy(config);
    q->account = account;
    q->text.grow = array_grow_out;
    q->id = ++all->next_id;
    generate_nkey_and_reply(q);
    q->next = all->list;
    all->list = q;
    return q;
}

/* Returns whether this loop's callouts to the account's service have reached the loop's share of
 * SERVICE_CALLOUTS_MAX. A service that does not reply must leave room for the callouts of other accounts. */
static bool service_is_at_limit(const struct callout_guest *g, slice account)
{
    const struct client_callouts *all = ((const struct client_loop *)g->loop->user)->callouts;
    size_t count = 0;
    for (const struct callout *q = all == NULL ? NULL : all->list; q != NULL; q = q->next)
        count += slice_eq(q->config->account, account);
    return count * g->host->loops->count >= SERVICE_CALLOUTS_MAX;
}

bool client_callout_begin(const struct callout_guest *g, const struct callout_config *config,
                          client_callout_done done, void *ctx)
{
    struct client_host *h = g->host;
    int64_t timeout = client_settings(h)->auth_timeout, now = env_wall_ns(h->env) / NS_PER_SECOND;
    if (atomic_fetch_add(&h->callouts, 1) >= CALLOUTS_MAX || service_is_at_limit(g, config->account)) {
        atomic_fetch_sub(&h->callouts, 1);
        log_limited_key(h->log, LOG_WRN, SLICE_LIT("callout"), "Too many authorization callouts at once");
        return false;
    }
    struct callout *q = new_callout(g, config);
    if (q == NULL) {
        atomic_fetch_sub(&h->callouts, 1);
        return false;
    }
    q->queued = atomic_load(&h->callouts) > 1;
    q->done = done;
    q->ctx = ctx;
    q->asked = (struct callout_asked){.config = q->config,
                                      .operator_mode = accounts_trust(accounts_now(&h->accounts)) != NULL,
                                      .user = slice_str(q->user),
                                      .server = q->key->id,
                                      .claimed = q->claimed,
                                      .connection_type = g->connection_type,
                                      .address = q->address,
                                      .presented = g->presented == NULL ? NULL : jwt_ref(g->presented),
                                      .proxied = g->proxied,
                                      .needs_proxy = g->needs_proxy,
                                      .now = now};
    snprintf(q->address, sizeof q->address, "%.*s", LOG_SLICE(g->ip));
    env_random(h->env, &q->asked.seed, sizeof q->asked.seed);
    q->head = (struct jwt_head){.audience = SLICE_LIT("nats-authorization-request"),
                                .subject = nkey_id(q->config->issuer, q->issuer),
                                .issued = now,
                                .expires = now + (timeout + INT64_C(999999999)) / NS_PER_SECOND};
    put_claims(q, g);
    const struct env_job job = {.work = sign_request_job, .done = publish_request, .ctx = q};
    net_arm(q->loop, &q->timer, q->loop->now + timeout, on_timeout, q);
    if (env_job(q->loop->el, &job) >= 0)
        return true;
    q->done = client_callout_ignore;
    refuse_overloaded(q);
    return false;
}

void client_callout_ignore(void *, struct client_callout_result *)
{
}

/* ---- stopping the loop ---- */

static void on_subscriber_closed(struct internal_sub *box)
{
    (void)box; /* The subscriber's memory stays until the loop is freed. */
}

void client_callouts_stop(struct client_loop *cl)
{
    struct client_callouts *all = cl->callouts;
    struct callout *next;
    if (all == NULL)
        return;
    all->closed = true;
    for (struct callout *q = all->list; q != NULL; q = next) {
        next = q->next;
        if (q->stage == WAITING)
            refuse(q, "");
    }
    internal_sub_close(&all->box, on_subscriber_closed);
}
