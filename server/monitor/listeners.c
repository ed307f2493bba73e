#include "server/monitor/listeners.h"

#include "base/duration.h"
#include "server/monitor/put.h"
#include "fabric/leaf/leaf_nodes.h"
#include "websocket/upgrade.h"
#include <stdio.h>

static void put_ocsp(struct codec_json_writer *w, const struct opt_tls *tls)
{
    put_true(w, "tls_ocsp_peer_verify", tls != NULL && tls->ocsp_peer.verify);
}

/* Converts an expiry time to ns, with saturation: a certificate that never expires has the year 9999, which
 * does not fit. */
static int64_t expiry_ns(int64_t seconds)
{
    return (seconds < INT64_MAX / NS_PER_SECOND ? seconds : INT64_MAX / NS_PER_SECOND) * NS_PER_SECOND;
}

void put_expiry(struct codec_json_writer *w, const struct net_tls_context *tls)
{
    if (tls != NULL && net_tls_context_expiry(tls) != 0)
        put_time(w, "tls_cert_not_after", expiry_ns(net_tls_context_expiry(tls)));
}

void put_peer_expiry(struct codec_json_writer *w, const struct opt_tls *tls)
{
    if (tls != NULL && tls->not_after > 0)
        put_time(w, "tls_cert_not_after", expiry_ns(tls->not_after));
}

void put_earliest_expiry(struct codec_json_writer *w, const struct options *o)
{
    if (o->tls_not_after > 0)
        put_time(w, "midge_tls_cert_not_after", expiry_ns(o->tls_not_after));
}

void put_websocket(struct codec_json_writer *w, const struct options *o, const struct client_settings *s)
{
    const struct opt_websocket *b = &o->websocket;
    put_object(w, "websocket");
    put_string_if(w, "host", b->l.host);
    put_int_if(w, "port", s->websocket.port);
    put_string_if(w, "advertise", b->advertise);
    put_string_if(w, "no_auth_user", b->l.no_auth_user);
    put_string_if(w, "jwt_cookie", b->jwt_cookie);
    put_int_if(w, "handshake_timeout", b->handshake_timeout_ns);
    if (b->l.auth_timeout_s != 0)
        codec_json_put_float(w, "auth_timeout", b->l.auth_timeout_s);
    put_true(w, "no_tls", b->no_tls);
    put_true(w, "tls_map", s->websocket.tls_map);
    if (b->l.tls != NULL)
        put_strings_if(w, "tls_pinned_certs", b->l.tls->pinned.items, b->l.tls->pinned.count);
    put_true(w, "same_origin", b->same_origin);
    put_strings_if(w, "allowed_origins", b->origins.items, b->origins.count);
    put_true(w, "compression", b->compress);
    put_true(w, "midge_console", b->console);
    put_string_if(w, "midge_console_url", b->console_url);
    put_ocsp(w, b->l.tls);
    put_expiry(w, s->upgrade != NULL ? s->upgrade->tls : NULL);
    codec_json_object_end(w);
}

void put_mqtt(struct codec_json_writer *w, const struct options *o, const struct client_settings *s)
{
    const struct opt_mqtt *b = &o->mqtt;
    put_object(w, "mqtt");
    put_string_if(w, "host", b->l.host);
    put_int_if(w, "port", s->mqtt.port);
    put_string_if(w, "no_auth_user", b->l.no_auth_user);
    if (b->l.auth_timeout_s != 0)
        codec_json_put_float(w, "auth_timeout", b->l.auth_timeout_s);
    put_true(w, "tls_map", s->mqtt.tls_map);
    if (b->l.port != 0)
        codec_json_put_float(w, "tls_timeout", b->l.tls != NULL ? b->l.tls->timeout_s : 2);
    if (b->l.tls != NULL)
        put_strings_if(w, "tls_pinned_certs", b->l.tls->pinned.items, b->l.tls->pinned.count);
    put_int_if(w, "ack_wait", b->ack_wait_ns);
    put_int_if(w, "max_ack_pending", b->max_ack_pending);
    put_ocsp(w, b->l.tls);
    put_expiry(w, s->mqtt.tls_context);
    codec_json_object_end(w);
}

static void put_remote(struct codec_json_writer *w, const struct leaf_remote *r)
{
    char url[300];
    codec_json_object(w);
    put_string_if(w, "local_account", r->account);
    if (r->tls_block != NULL && r->tls_block->timeout_s != 0)
        codec_json_put_float(w, "tls_timeout", r->tls_block->timeout_s);
    put_array(w, "urls");
    for (size_t i = 0; i < r->url_count; i++) {
        snprintf(url, sizeof url, "%.*s:%u", LOG_SLICE(r->urls[i].host), r->urls[i].port);
        codec_json_string(w, slice_str(url));
    }
    codec_json_array_end(w);
    if (r->deny_exports.count + r->deny_imports.count > 0) {
        put_object(w, "deny");
        put_strings_if(w, "exports", r->deny_exports.items, r->deny_exports.count);
        put_strings_if(w, "imports", r->deny_imports.items, r->deny_imports.count);
        codec_json_object_end(w);
    }
    put_ocsp(w, r->tls_block);
    codec_json_object_end(w);
}

void put_leafnodes(struct codec_json_writer *w, const struct options *o, int port)
{
    const struct opt_leafnodes *b = &o->leafnodes;
    double tls_timeout = b->tls != NULL && b->tls->timeout_s > 0 ? b->tls->timeout_s : 2;
    put_object(w, "leaf");
    if (port != 0) {
        put_string_if(w, "host", b->host);
        put_int_if(w, "port", port);
        codec_json_put_float(w, "auth_timeout",
                             b->auth_timeout_s > 0 ? b->auth_timeout_s
                             : b->tls != NULL      ? tls_timeout + 1
                                                   : 2);
        codec_json_put_float(w, "tls_timeout", tls_timeout);
        put_true(w, "tls_required", b->tls != NULL);
        put_true(w, "tls_verify", opt_tls_verifies(b->tls));
    }
    if (b->remote_count > 0) {
        put_array(w, "remotes");
        for (size_t i = 0; i < b->remote_count; i++)
            put_remote(w, &b->remotes[i]);
        codec_json_array_end(w);
    }
    put_ocsp(w, b->tls);
    put_cluster_deadlines(w, o);
    put_peer_expiry(w, b->tls);
    codec_json_object_end(w);
}

void put_cluster_deadlines(struct codec_json_writer *w, const struct options *o)
{
    const struct opt_cluster *c = &o->cluster;
    put_int_if(w, "write_deadline", c->write_deadline_ns);
    if (c->write_timeout != OPT_WRITE_DEFAULT)
        codec_json_put_string(w, "write_timeout",
                              slice_str(c->write_timeout == OPT_WRITE_CLOSE ? "close" : "retry"));
}
