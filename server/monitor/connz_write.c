#include "server/monitor/connz_private.h"

#include "base/duration.h"

#include <stdlib.h>

/* ---- order ---- */

/* The uptime and idle time of an open connection are computed from `now`, because each loop measured the
 * stored values at a different moment. */
int64_t connz_rank(enum connz_sort order, const struct client_view *v, int64_t now)
{
    switch (order) {
    case CONNZ_BY_SUBS:
        return -(int64_t)v->sub_count;
    case CONNZ_BY_PENDING:
        return -(int64_t)v->pending;
    case CONNZ_BY_MSGS_TO:
        return -(int64_t)v->out_msgs;
    case CONNZ_BY_MSGS_FROM:
        return -(int64_t)v->in_msgs;
    case CONNZ_BY_BYTES_TO:
        return -(int64_t)v->out_bytes;
    case CONNZ_BY_BYTES_FROM:
        return -(int64_t)v->in_bytes;
    case CONNZ_BY_LAST:
        return -v->last_active;
    case CONNZ_BY_IDLE:
        return v->stop != 0 ? -v->idle : v->last_active - now;
    case CONNZ_BY_UPTIME:
        return v->stop != 0 ? v->uptime : now - v->start;
    case CONNZ_BY_RTT:
        return -v->rtt;
    case CONNZ_BY_STOP:
        return -v->stop;
    case CONNZ_BY_CID:
    case CONNZ_BY_REASON:
        break;
    }
    return (int64_t)v->cid;
}

static int by_rank(const void *x, const void *y, void *ctx)
{
    const struct client_view *a = *(struct client_view *const *)x, *b = *(struct client_view *const *)y;
    const struct connz *z = ctx;
    enum connz_sort order = z->options.order;
    if (order == CONNZ_BY_REASON) {
        int c = strcmp(close_reason_text(a->reason), close_reason_text(b->reason));
        if (c != 0)
            return c;
    }
    int64_t i = connz_rank(order, a, z->now), k = connz_rank(order, b, z->now);
    return i != k ? (i > k) - (i < k) : (a->cid > b->cid) - (a->cid < b->cid);
}

/* ---- one connection ---- */

static void put_sub(struct codec_json_writer *w, const struct client_view *v, const struct client_sub_view *s)
{
    codec_json_object(w);
    if (v->stop != 0) {
        put_string_if(w, "account", v->account);
        put_string_if(w, "account_tag", v->account_tag);
    }
    codec_json_put_string(w, "subject", s->subject);
    put_string_if(w, "qgroup", s->queue);
    codec_json_put_string(w, "sid", s->sid);
    codec_json_put_uint(w, "msgs", s->delivered);
    put_uint_if(w, "max", s->max);
    codec_json_put_uint(w, "cid", v->cid);
    codec_json_object_end(w);
}

static void put_subs(struct codec_json_writer *w, const struct client_view *v, bool detail)
{
    if (v->subs == NULL)
        return;
    put_array(w, detail ? "subscriptions_list_detail" : "subscriptions_list");
    for (const struct client_sub_block *b = v->subs; b != NULL; b = b->next) {
        for (size_t i = 0; i < b->count; i++) {
            if (detail)
                put_sub(w, v, &b->subs[i]);
            else
                codec_json_string(w, b->subs[i].subject);
        }
    }
    codec_json_array_end(w);
}

static void put_rate_limit(struct codec_json_writer *w, const char *key, const struct rate_limit *l)
{
    if (!rate_limit_applies(l))
        return;
    put_object(w, key);
    put_uint_if(w, "msgs", (uint64_t)l->msgs);
    put_uint_if(w, "bytes", (uint64_t)l->bytes);
    put_uint_if(w, "burst", (uint64_t)l->burst);
    codec_json_object_end(w);
}

static void put_rate(struct codec_json_writer *w, const struct rate_view *r)
{
    if (!rate_limit_applies(&r->user) && !rate_limit_applies(&r->account))
        return;
    put_object(w, "midge_rate_limit");
    put_rate_limit(w, "user", &r->user);
    put_rate_limit(w, "account", &r->account);
    codec_json_put_uint(w, "waits", r->waits);
    codec_json_put_uint(w, "wait_time", (uint64_t)r->wait_ns);
    codec_json_object_end(w);
}

static void put_state(struct codec_json_writer *w, const struct client_view *v)
{
    put_local_time(w, "start", v->start);
    put_local_time(w, "last_activity", v->last_active);
    if (v->stop != 0) {
        put_local_time(w, "stop", v->stop);
        codec_json_put_string(w, "reason", v->leaf ? v->left : slice_str(close_reason_text(v->reason)));
    }
    put_rtt(w, "rtt", v->rtt);
    put_uptime(w, "uptime", v->uptime);
    put_uptime(w, "idle", v->idle);
    codec_json_put_uint(w, "pending_bytes", v->pending);
    codec_json_put_uint(w, "in_msgs", v->in_msgs);
    codec_json_put_uint(w, "out_msgs", v->out_msgs);
    codec_json_put_uint(w, "in_bytes", v->in_bytes);
    codec_json_put_uint(w, "out_bytes", v->out_bytes);
    put_uint_if(w, "stalls", v->stalls);
    put_rate(w, &v->rate);
    codec_json_put_uint(w, "subscriptions", v->sub_count);
}

static void put_certificates(struct codec_json_writer *w, const struct client_cert_view *c)
{
    if (c == NULL)
        return;
    put_array(w, "tls_peer_certs");
    for (; c != NULL; c = c->next) {
        codec_json_object(w);
        put_string_if(w, "subject", slice_make(c->subject, c->subject_len));
        put_string_if(w, "spki_sha256", slice_str(c->spki));
        put_string_if(w, "cert_sha256", slice_str(c->whole));
        codec_json_object_end(w);
    }
    codec_json_array_end(w);
}

static void put_connection(struct codec_json_writer *w, const struct client_view *v,
                           const struct connz_options *o)
{
    bool global = slice_eq_str(v->account, ACCOUNT_GLOBAL);
    codec_json_object(w);
    codec_json_put_uint(w, "cid", v->cid);
    codec_json_put_string(w, "kind", slice_str(v->leaf ? "Leafnode" : "Client"));
    if (!v->leaf)
        codec_json_put_string(w, "type", client_kind_text(v->kind));
    codec_json_put_string(w, "ip", v->ip);
    codec_json_put_uint(w, "port", v->port);
    put_state(w, v);
    put_string_if(w, "name", v->name);
    put_string_if(w, "lang", v->lang);
    put_string_if(w, "version", v->version);
    put_string_if(w, "tls_version", v->tls_version);
    put_string_if(w, "tls_cipher_suite", v->tls_cipher);
    put_certificates(w, v->cert);
    put_true(w, "tls_first", v->tls_first);
    if (o->auth) {
        put_string_if(w, "authorized_user", v->user);
        put_string_if(w, "account", global ? SLICE_EMPTY : v->account);
    }
    if (o->subs || o->subs_detail)
        put_subs(w, v, o->subs_detail);
    bool shows_jwt = o->auth || v->stop != 0; /* The Go server always shows the JWT of a closed connection. */
    if (shows_jwt) {
        put_string_if(w, "jwt", v->jwt);
        put_string_if(w, "issuer_key", v->issuer_key);
    }
    if ((o->auth || (shows_jwt && v->issuer_key.len > 0)) && !(global && v->stop != 0))
        put_string_if(w, "name_tag", v->account_tag);
    if (shows_jwt && v->tags.len > 0)
        put_raw(w, "tags", v->tags);
    if (o->auth && v->oidc_issuer.len > 0) {
        const int64_t second = NS_PER_SECOND, last = INT64_MAX / second;
        put_object(w, "midge_oidc");
        codec_json_put_string(w, "issuer", v->oidc_issuer);
        codec_json_put_uint(w, "rule", v->oidc_rule);
        put_time(w, "expires", (v->oidc_expires < last ? v->oidc_expires : last) * second);
        codec_json_object_end(w);
    }
    put_string_if(w, "mqtt_client", v->mqtt_client);
    if (v->proxy.len > 0) {
        put_object(w, "proxy");
        codec_json_put_string(w, "key", v->proxy);
        codec_json_object_end(w);
    }
    codec_json_object_end(w);
}

/* ---- the page ---- */

void connz_write(struct connz *z)
{
    const struct connz_options *o = &z->options;
    struct codec_json_writer *w = &z->ask->json;
    if (z->count > 1)
        qsort_r(z->views, z->count, sizeof(struct client_view *), by_rank, z);
    uint64_t first = (uint64_t)o->offset < z->count ? (uint64_t)o->offset : z->count;
    uint64_t shown = (uint64_t)o->limit < z->count - first ? (uint64_t)o->limit : z->count - first;
    codec_json_object(w);
    codec_json_put_string(w, "server_id", slice_str(z->ask->monitor->config.identity->id));
    put_time(w, "now", z->now);
    codec_json_put_uint(w, "num_connections", shown);
    codec_json_put_uint(w, "total", z->total);
    codec_json_put_int(w, "offset", o->offset);
    codec_json_put_int(w, "limit", o->limit);
    put_array(w, "connections");
    for (uint64_t i = first; i < first + shown; i++)
        put_connection(w, z->views[i], o);
    codec_json_array_end(w);
    codec_json_object_end(w);
}
