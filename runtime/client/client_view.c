#include "client/client_view.h"

#include "base/must.h"
#include "account/oidc/rules.h"
#include "client/client_private.h"
#include "interest/shared_queue.h"
#include "net/tls.h"
#include <midge/memory.h>
#include <midge/subject.h>

#include <stdlib.h>

static slice copy_to_arena(struct codec_arena *arena, slice s)
{
    void *p = s.len == 0 ? NULL : codec_arena_take(arena, s.len, 1);
    if (p == NULL)
        return SLICE_EMPTY;
    memcpy(p, s.ptr, s.len);
    return slice_make(p, s.len);
}

/* Returns the user as monitoring shows it: from the CONNECT options, or else from the JWT. */
static slice user_of(const struct client *c)
{
    const struct codec_connect *said = client_said(c);
    if (said == NULL)
        return SLICE_EMPTY;
    if (said->nkey.len > 0)
        return said->nkey;
    if (said->user.len > 0)
        return said->user;
    if (client_login_of(c) != NULL && !client_login_of(c)->called_out)
        return client_login_of(c)->user->subject;
    return said->auth_token.len > 0 ? SLICE_LIT("[REDACTED]") : SLICE_EMPTY;
}

static slice keep_tags(struct codec_arena *arena, const struct codec_json_strings *tags)
{
    SCOPED_OUT out = MUST_OUT;
    struct codec_json_writer w = codec_json_writer_on(&out);
    if (tags->count == 0)
        return SLICE_EMPTY;
    codec_json_array(&w);
    for (size_t i = 0; i < tags->count; i++)
        codec_json_string(&w, tags->items[i]);
    codec_json_array_end(&w);
    return copy_to_arena(arena, codec_out_slice(&out));
}

/* Copies the view's strings into `arena`. An arena without room only measures them. */
static void copy_strings(struct client_view *v, const struct client *c, struct codec_arena *arena)
{
    const struct codec_connect *said = client_said(c);
    const struct account *account = c->principal.account != NULL ? c->principal.account : c->turned_away;
    v->ip = copy_to_arena(arena, slice_str(c->ip));
    v->user = copy_to_arena(arena, user_of(c));
    v->proxy = copy_to_arena(arena, c->proxy != NULL ? slice_str(c->proxy) : SLICE_EMPTY);
    v->account = copy_to_arena(arena, account != NULL ? account->name : SLICE_EMPTY);
    v->account_tag = copy_to_arena(
        arena, account != NULL ? accounts_tag(accounts_now(&c->host->accounts), account) : SLICE_EMPTY);
    if (client_login_of(c) != NULL && !client_login_of(c)->called_out) {
        /* A bearer JWT is a secret, because it is enough to log in. */
        bool secret = client_login_of(c)->bearer;
        v->jwt = copy_to_arena(arena, said == NULL || secret ? SLICE_EMPTY : said->jwt);
    }
    if (client_login_of(c) != NULL && client_login_of(c)->user != NULL)
        v->tags = keep_tags(arena, &client_login_of(c)->user->tags);
    v->issuer_key = copy_to_arena(arena, login_issuer_key(client_login_of(c), account));
    const struct login *bearer = principal_oidc_login(&c->principal);
    const struct oidc_issuer *issuer =
        bearer == NULL ? NULL
                       : oidc_find_fingerprint(accounts_oidc(accounts_now(&c->host->accounts)),
                                               bearer->oidc_rule, &v->oidc_rule);
    if (issuer != NULL) {
        v->oidc_issuer = copy_to_arena(arena, issuer->name);
        v->oidc_rule++;
        v->oidc_expires = bearer->expires;
    }
    if (said != NULL) {
        slice *name = c->speech != NULL ? &v->mqtt_client : &v->name;
        *name = copy_to_arena(arena, said->name);
        v->lang = copy_to_arena(arena, said->lang);
        v->version = copy_to_arena(arena, said->version);
    }
    if (c->conn.tls != NULL && net_tls_ready(c->conn.tls)) {
        v->tls_version = copy_to_arena(arena, slice_str(net_tls_version(c->conn.tls)));
        v->tls_cipher = copy_to_arena(arena, slice_str(net_tls_cipher(c->conn.tls)));
        v->tls_first = c->tls_first;
    }
}

void client_view_update_counters(struct client_view *v, const struct client *c)
{
    /* The cast drops const in order to take the outbox lock. */
    struct outbox *o = (struct outbox *)(uintptr_t)&c->conn.out;
    int64_t now = c->conn.loop->now, last = c->last_active;
    v->cid = c->cid;
    v->port = c->port;
    v->kind = (enum client_kind)c->kind;
    v->in_msgs = c->in_msgs;
    v->in_bytes = c->in_bytes;
    v->stalls = c->stalls;
    v->rate = rate_gate_view(c->principal.rate);
    v->sub_count = c->subs.count;
    v->rtt = c->speech != NULL ? 0 : c->rtt;
    outbox_lock(o);
    v->pending = o->pending;
    v->out_msgs = o->msgs;
    v->out_bytes = o->bytes;
    last = o->last > last ? o->last : last;
    outbox_unlock(o);
    v->start = c->start_wall;
    v->last_active = c->start_wall + (last - c->start);
    v->uptime = now - c->start;
    v->idle = now > last ? now - last : 0;
    v->reason = c->reason;
}

struct client_view *client_view_new(const struct client *c)
{
    struct codec_arena size = codec_arena_on(NULL, 0);
    struct client_view measured = {0};
    copy_strings(&measured, c, &size);
    struct client_view *v = must_calloc(1, sizeof *v + size.used);
    atomic_init(&v->refs, 1);
    struct codec_arena arena = codec_arena_on(v->strings, size.used);
    copy_strings(v, c, &arena);
    client_view_update_counters(v, c);
    return v;
}

/* Returns a view of the DER certificate, and frees `der`. Returns NULL if `der` is empty, and on allocation
 * failure. */
static struct client_cert_view *view_of_cert(slice der)
{
    struct cert_identity *id = der.len == 0 ? NULL : cert_identity_new(der);
    struct client_cert_view *v = id == NULL ? NULL : must_calloc(1, sizeof *v + cert_subject(id).len);
    if (v != NULL) {
        v->subject_len = cert_subject(id).len;
        memcpy(v->subject, slice_ptr(cert_subject(id)), v->subject_len);
        (void)net_tls_hash_certificate(der, v->spki, v->whole); /* Empty hashes are not shown. */
    }
    cert_identity_free(id);
    free((void *)(uintptr_t)der.ptr);
    return v;
}

void client_view_add_cert(struct client_view *v, const struct client *c)
{
    enum { CHAIN_MAX = 10 };
    struct client_cert_view **at = &v->cert;
    if (c->conn.tls == NULL || !net_tls_ready(c->conn.tls))
        return;
    for (int i = 0; i < CHAIN_MAX && (*at = view_of_cert(net_tls_peer_der_at(c->conn.tls, false, i))) != NULL;
         i++)
        at = &(*at)->next;
}

/* ---- subscriptions ---- */

static struct client_sub_block *new_block(struct sub *const *subs, size_t count)
{
    size_t text = 0;
    for (size_t i = 0; i < count; i++)
        text += (size_t)subs[i]->subject_len + sub_queue(subs[i]).len + subs[i]->sid_len;
    struct client_sub_block *b = malloc(sizeof *b + count * sizeof b->subs[0] + text);
    if (b == NULL)
        return NULL;
    struct codec_arena arena = codec_arena_on(&b->subs[count], text);
    *b = (struct client_sub_block){.count = count};
    for (size_t i = 0; i < count; i++) {
        b->subs[i] = (struct client_sub_view){
            .subject = copy_to_arena(&arena, sub_subject(subs[i])),
            .queue = copy_to_arena(&arena, shared_queue_name(sub_queue(subs[i]))),
            .sid = copy_to_arena(&arena, sub_sid(subs[i])),
        };
    }
    return b;
}

/* Returns the subscription's auto-unsubscribe limit, or 0 if it has none. */
static uint32_t limit_of(const struct sub *sub)
{
    return delivery_kind(sub) == DELIVERY_CLIENT ? sub->max : 0;
}

bool client_view_add_subs(struct client_view *v, const struct client *c, size_t *at)
{
    struct sub *subs[CLIENT_VIEW_SUBS], *sub;
    size_t n = 0;
    while (n < CLIENT_VIEW_SUBS && (sub = sid_map_next(&c->subs, at)) != NULL)
        subs[n++] = sub;
    struct client_sub_block *b = n == 0 ? NULL : new_block(subs, n);
    if (b == NULL)
        return false;
    struct outbox *o = (struct outbox *)(uintptr_t)&c->conn.out;
    outbox_lock(o); /* Deliveries update the counts under this lock. */
    client_settle(o);
    for (size_t i = 0; i < n; i++) {
        b->subs[i].delivered = subs[i]->delivered;
        b->subs[i].max = limit_of(subs[i]);
    }
    outbox_unlock(o);
    b->next = v->subs;
    v->subs = b;
    return n == CLIENT_VIEW_SUBS;
}

bool client_overlaps(const struct client *c, slice pattern)
{
    size_t at = 0;
    for (struct sub *sub; (sub = sid_map_next(&c->subs, &at)) != NULL;) {
        if (codec_subject_collide(sub_subject(sub), pattern))
            return true;
    }
    return false;
}

uint64_t client_sub_view_fill(const struct sub *sub, struct client_sub_view *v)
{
    *v = (struct client_sub_view){
        .subject = sub_subject(sub), .queue = shared_queue_name(sub_queue(sub)), .sid = sub_sid(sub)};
    if (delivery_kind(sub) != DELIVERY_CLIENT && delivery_kind(sub) != DELIVERY_MQTT)
        return 0;
    struct client *c = (struct client *)sub->target;
    outbox_lock(&c->conn.out);
    client_settle(&c->conn.out);
    v->delivered = sub->delivered;
    v->max = limit_of(sub);
    outbox_unlock(&c->conn.out);
    return c->cid;
}

/* ---- lifecycle ---- */

struct client_view *client_view_ref(struct client_view *v)
{
    atomic_fetch_add_explicit(&v->refs, 1, memory_order_relaxed);
    return v;
}

void client_view_drop(struct client_view *v)
{
    if (v == NULL || atomic_fetch_sub_explicit(&v->refs, 1, memory_order_acq_rel) != 1)
        return;
    while (v->subs != NULL) {
        struct client_sub_block *next = v->subs->next;
        free(v->subs);
        v->subs = next;
    }
    for (struct client_cert_view *cert = v->cert, *next; cert != NULL; cert = next) {
        next = cert->next;
        free(cert);
    }
    free(v);
}

void client_key(const struct client *c, struct client_key *key)
{
    const struct codec_connect *said = client_said(c);
    *key = (struct client_key){.cid = c->cid, .account = c->principal.account, .user = user_of(c)};
    if (c->speech != NULL && said != NULL)
        key->mqtt_client = said->name;
}
