/* CONNECT: what a client says of itself, and what follows from that at once. Who it is: client_auth.c. */
#include "account/oidc/token.h"
#include "base/must.h"
#include "client/client_private.h"
#include "client/client_view.h"

#include <midge/json.h>
#include <stdio.h>
#include <stdlib.h>

/* What CONNECT said, in one block: the struct, then its strings. */
struct client_options {
    struct codec_connect connect;
    uint8_t strings[];
};

const struct codec_connect *client_said(const struct client *c)
{
    return c->options == NULL ? NULL : &c->options->connect;
}

struct codec_connect client_options_so_far(const struct client *c)
{
    struct codec_connect o;
    codec_connect_defaults(&o);
    return c->options != NULL ? c->options->connect : o;
}

void client_store_options(struct client *c, const struct codec_connect *o)
{
    struct codec_arena size = codec_arena_on(NULL, 0);
    struct codec_connect measured;
    codec_connect_copy(&measured, o, &size);
    struct client_options *kept = must_malloc(sizeof *kept + size.used);
    struct codec_arena arena = codec_arena_on(kept->strings, size.used);
    codec_connect_copy(&kept->connect, o, &arena);
    struct client_options *before = c->options;
    outbox_lock(&c->conn.out); /* who delivers to it may be reading its name */
    c->options = kept;
    outbox_unlock(&c->conn.out);
    free(before);
}

/* Keeps the client's own credentials. An OIDC token in place of the user's name becomes the token, because
 * logs and monitoring show names. */
static void keep_credentials(struct client *c, struct codec_connect o)
{
    if (oidc_issuer_of(accounts_oidc(accounts_now(&c->host->accounts)), o.user) != NULL) {
        o.auth_token = o.user;
        o.user = SLICE_EMPTY;
    }
    client_store_options(c, &o);
}

/* Read `json` over what earlier CONNECTs said. false with Go's sentence about the JSON. */
static bool read_options(struct client *c, slice json, char why[CODEC_JSON_ERROR_MAX])
{
    struct codec_connect next = client_options_so_far(c);
    size_t room = 4 * json.len + 1024;
    uint8_t *scratch = must_malloc(room);
    struct codec_arena arena = codec_arena_on(scratch, room);
    struct codec_json_error error;
    bool ok = codec_connect_read(&next, json, &arena, &error);
    if (!ok)
        codec_json_error_text(&error, json, why);
    else
        keep_credentials(c, client_with_cookies(c, next));
    free(scratch);
    return ok;
}

/* Plain members that deliveries read are changed under the outbox lock. */
static void apply_options(struct client *c)
{
    const struct codec_connect *o = &c->options->connect;
    bool headers = o->headers && client_settings(c->host)->headers;
    c->verbose = o->verbose;
    c->pedantic = o->pedantic;
    c->origin.no_echo = !o->echo;
    c->protocol = o->protocol >= 1 ? 1 : 0;
    c->no_responders = o->no_responders;
    c->parser.headers = headers;
    outbox_lock(&c->conn.out);
    c->headers = headers;
    outbox_unlock(&c->conn.out);
}

void client_connect(struct client *c, slice json)
{
    char why[CODEC_JSON_ERROR_MAX];
    bool first = !c->connected;
    net_disarm(c->conn.loop, &c->auth_timer);
    if (first) {
        c->rtt = c->conn.loop->now - c->start;
        if (c->rtt == 0)
            c->rtt = 1;
    }
    client_first_ping(c);
    client_trace_connect(c, json);
    if (!read_options(c, json, why)) {
        client_log(c, LOG_ERR, "%s", why);
        client_close(c, CLOSE_PROTOCOL);
        return;
    }
    if (!first) {
        client_drop_all_subs(c);
        principal_end_login(&c->principal, c->conn.loop);
        c->authenticated = false;
        free(c->proxy);
        free(c->stamp);
        c->proxy = c->stamp = NULL;
    }
    c->connected = true;
    apply_options(c);
    client_authenticate(c, first);
}

void client_login(struct client *c, const struct codec_connect *said)
{
    net_disarm(c->conn.loop, &c->auth_timer);
    keep_credentials(c, *said);
    c->connected = true;
    apply_options(c);
    if (c->kind != CLIENT_HTTP) /* An HTTP client's label names its account, so it is set after login. */
        client_extend_label(c);
    client_authenticate(c, true);
}
