/* client_private.h: what the files of runtime/client share. Private to this directory. */
#ifndef CLIENT_PRIVATE_H
#define CLIENT_PRIVATE_H

#include "client/client_protocol.h"

#include <midge/subject.h>

/* The block that its listener has; NULL: the server's settings hold. */
static inline const struct client_listener *client_listener(const struct client *c)
{
    const struct client_settings *s = client_settings(c->host);
    return c->kind == CLIENT_PLAIN ? NULL : client_is_mqtt(c) ? &s->mqtt : &s->websocket;
}

/* Of TLS: MQTT over WebSocket has that of the WebSocket port. */
static inline const char **client_pins(const struct client *c)
{
    const struct client_settings *s = client_settings(c->host);
    return c->kind == CLIENT_PLAIN  ? s->tls_pins
           : c->kind == CLIENT_MQTT ? s->mqtt.tls_pins
                                    : s->websocket.tls_pins;
}

static inline bool client_tls_map(const struct client *c)
{
    const struct client_listener *own = client_listener(c);
    /* A WebSocket port without TLS must not exempt MQTT clients from showing a certificate. */
    return (c->conn.tls != NULL || c->kind == CLIENT_MQTT_WEBSOCKET) &&
           (own != NULL ? own->tls_map : client_settings(c->host)->tls_map);
}

static inline int64_t client_ping_interval(const struct client *c)
{
    const struct client_listener *own = client_listener(c);
    return own != NULL && own->ping_interval > 0 ? own->ping_interval
                                                 : client_settings(c->host)->ping_interval;
}

static inline struct client_loop *client_loop(const struct client *c)
{
    return c->conn.loop->user;
}

/* What its account counts on this loop. */
static inline struct account_cell *client_account_cell(const struct client *c)
{
    return &c->principal.account->cells[c->conn.loop->index];
}

/* client.c */
/* The client that a connection with the client's handler is. */
static inline struct client *client_of(struct net_conn *conn)
{
    return CONTAINER_OF(conn, struct client, conn);
}
void client_send(struct client *c, slice bytes);
void client_ok(struct client *c); /* +OK in verbose mode */
/* Queue -ERR 'text' (cut at 4 KiB), made by a printf format. */
__attribute__((format(printf, 2, 3))) void client_err(struct client *c, const char *fmt, ...);
void client_started(struct client *c); /* TLS is settled: timers run, lines are parsed */
/* Must it log in? */
static inline bool client_auth_required(const struct client *c, const struct accounts *t)
{
    const struct client_listener *own = client_listener(c);
    return accounts_auth_required(t) || (own != NULL && own->auth.on) || c->needs_secret != NULL;
}

/* client_websocket.c */
/* The close frame with what the reason means to a browser. */
void client_queue_websocket_close(struct client *c, enum close_reason why);
/* What the cookies say where CONNECT was silent. */
struct codec_connect client_with_cookies(const struct client *c, struct codec_connect o);

/* client_events.c: lines to actions */
/* A rate limit and a retirement decide for one message at a time. */
static inline bool client_checks_each_publish(const struct client *c)
{
    return c->principal.rate != NULL || c->retired_at != 0;
}
size_t client_bytes(struct net_conn *conn, slice in);
void client_apply_backpressure(struct client *c);
void client_sunk(struct net_conn *conn);
void client_events_free(struct client *c);

/* client_tls.c */
void client_begin_transport(struct client *c);
void client_begin_sniff(struct client *c);
void client_end_sniff(struct client *c);
size_t client_sniff(struct client *c, slice in);
void client_secured(struct net_conn *conn, const char *error);

/* client_proxy.c */
void client_begin_proxy(struct client *c); /* wait for the header */
/* Read it: true when it is over, and *in has what came behind it. */
bool client_read_proxy(struct client *c, slice *in);
void client_proxy_ended(struct client *c, const char *why); /* instead of a header */

/* %q of untrusted bytes, NUL-terminated, cut to CLIENT_QUOTE_MAX; returns buf. */
const char *client_quote(slice bytes, char buf[CLIENT_QUOTE_MAX]);

/* client_info.c */
enum client_info_kind {
    INFO_FIRST,     /* before CONNECT: with a nonce */
    INFO_CONNECTED, /* the answer to the first PING after CONNECT: tells the account */
    INFO_CHANGED,   /* the cluster has */
    INFO_LAME_DUCK,
};
void client_send_info(struct client *c, enum client_info_kind kind);

/* client_connect.c: what it says of itself */
/* Copies the CONNECT options into an allocation of their own, and replaces the client's previous options. */
void client_store_options(struct client *c, const struct codec_connect *o);
void client_connect(struct client *c, slice json);
/* client_auth.c: who is it */
void client_authenticate(struct client *c, bool first_connect);
bool client_gate(struct client *c, slice in); /* false: the bytes may not be parsed now */
void client_auth_timeout(void *ctx);
void client_auth_cancel(struct client *c);
void client_unbind(struct client *c);
/* Who it is, for the log: `User "a"` and the like. */
void client_identity(struct client *c, char text[AUTH_NOTE_MAX]);
void client_settings_changed(struct client *c);
bool client_bind(struct client *c, struct account *account, struct permissions *perms);
void client_set_rate(struct client *c, const struct principal_user *user);

/* client_callout.c */
void client_callout_ignore(void *ctx, struct client_callout_result *r);
void client_callouts_stop(struct client_loop *cl);

/* NULL: it logged in without a JWT. */
static inline const struct login *client_login_of(const struct client *c)
{
    return principal_login(&c->principal);
}

/* A subscription without a maximum does not count each message itself: two loops that deliver to it would
 * pass one line of memory more to and fro. Its outbox knows who gets them all at present (outbox.counted);
 * this makes that one's number right, and is called before anybody looks at it. Under the lock. */
static inline void client_settle(struct outbox *o)
{
    struct sub *sub = o->counted;
    if (sub != NULL)
        sub->delivered += o->msgs - o->counted_from;
    o->counted = NULL;
}

/* client_sub.c */
void client_sub(struct client *c, const struct codec_client_sub *ev);
void client_unsub(struct client *c, const struct codec_client_unsub *ev);
/* Prefetches for the SUB and UNSUB lines at the front of `in`, and returns the end of those that it has read.
 * Changes neither the parser nor the subscriptions. */
const uint8_t *client_prefetch_subs(const struct client *c, slice in);
/* Remove the subscriptions that the present permissions do not allow, and tell the client. */
void client_check_subs(struct client *c);
void client_reap_expired(struct client *c);
/* Let all hear the streams that the account imports now. */
void client_follow_streams(struct client *c);
void client_subs_exceeded(struct client *c); /* says so */
void client_attention(struct net_conn *conn);

/* client_leave.c */
/* From here on none of its subscriptions gets anything, and their sids are free. */
void client_drop_all_subs(struct client *c);

/* client_retire.c */
/* Returns whether a retiring client's next publish may pass. If not, it has parked the connection. */
bool client_retiring_admits(struct client *c, const struct codec_client_pub *pub);
void client_forget_last_request(struct client *c);

/* client_tell.c */
void client_begin_origin(struct client *c);
/* Tell it on; `reason` may be NULL. */
void client_report(struct client *c, enum client_event_kind news, const char *reason, bool silent);

/* client_pub.c */
/* Returns true if client_pub_line has nothing to report. */
static inline bool client_pub_line_is_plain(const struct client *c, const struct codec_client_pub *pub)
{
    return pub->size <= c->principal.max_payload && (!c->pedantic || codec_subject_is_literal(pub->subject));
}
/* Reports what is wrong with a publish's line. Returns false if it has closed the connection. `have` is the
 * part of the payload that has arrived. */
bool client_pub_line(struct client *c, const struct codec_client_pub *pub, slice have);
/* Publish; payload has CRLF behind it. `body` (may be NULL) is where the payload stands. */
void client_publish_now(struct client *c, const struct codec_client_pub *pub, slice payload,
                        struct body *body);
void client_drop_waiting_publish(struct client *c);
/* Publishes the next messages of `in` as one train (delivery/train.h), as far as they share their receivers
 * and need no check of their own. Advances `in` past them, and returns their number. */
size_t client_publish_train(struct client *c, slice *in);

/* client_traced.c: messages whose headers may ask for a trace (delivery/msg_trace.h) */
void client_publish_headers(struct client *c, const struct codec_client_pub *pub, slice payload,
                            struct body *body);
static inline void client_publish(struct client *c, const struct codec_client_pub *pub, slice payload,
                                  struct body *body)
{
    if (pub->hdr_size > 0)
        client_publish_headers(c, pub, payload, body);
    else
        client_publish_now(c, pub, payload, body);
}
/* One that is refused for its size; what has come of its headers. */
void client_trace_oversized(struct client *c, const struct codec_client_pub *pub, slice hdr);

/* client_ping.c */
void client_ping(struct client *c);
void client_pong(struct client *c);
void client_arm_ping(struct client *c, int64_t delay);
void client_first_ping(struct client *c);

/* client_trace.c: each tests by itself whether traces are on; where every message passes, test it before */
void client_trace_connect(struct client *c, slice json);
void client_trace_in(struct client *c, const char *verb, slice args);
void client_trace_out(struct client *c, slice line);
void client_trace_mapping(struct client *c, slice from, slice to);
void client_trace_delsub(struct client *c, const struct sub *sub);
void client_trace_delivery(struct client *to, const struct sub *sub, const struct message *m, bool hmsg);

/* ---- client_pub.c: messages of the server for one client ---- */

bool client_subscribes_to(struct client *c, slice subject);
/* Sends a message to this client alone: to its subscription that covers the subject, or with the sid 0. */
void client_reply_directly(struct client *c, slice subject, slice data);

#endif
