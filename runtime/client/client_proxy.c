/* Reads the PROXY header of a load balancer, which has the client's real address
 * (docs/spec/client-protocol.md, section 16). The header comes after our INFO and before any byte of the
 * client, including TLS. */
#include "client/client_private.h"

#include "client/log_peers.h"
#include "identity/restrictions.h"
#include <midge/proxy.h>
#include <stdio.h>

#define HEADER_TIMEOUT_NS INT64_C(5000000000)

static void fail(struct client *c, const char *error_prefix, const char *why)
{
    char text[256];
    snprintf(text, sizeof text, "Error reading PROXY protocol header: %s%s", error_prefix, why);
    if (!log_client_repeats(c, LOG_WRN, slice_str(text)) && client_may_log(c, LOG_WRN))
        log_wrn(c->host->log, "Error reading PROXY protocol header from %s%s%s:%u: %s%s",
                strchr(c->ip, ':') != NULL ? "[" : "", c->ip, strchr(c->ip, ':') != NULL ? "]" : "", c->port,
                error_prefix, why);
    client_close(c, CLOSE_PROTOCOL);
}

/* Returns the prefix that the Go server puts before the text of this error. */
static const char *error_prefix(int error)
{
    switch (error) {
    case CODEC_PROXY_NOT_STREAM:
    case CODEC_PROXY_BAD_FAMILY:
        return "unsupported PROXY protocol feature: ";
    case CODEC_PROXY_BAD_SOURCE_PORT:
    case CODEC_PROXY_BAD_DEST_PORT:
    case CODEC_PROXY_BAD_COMMAND:
    case CODEC_PROXY_ADDRESS_TOO_SHORT:
        return "";
    default:
        return "invalid PROXY protocol header: ";
    }
}

void client_proxy_ended(struct client *c, const char *why)
{
    fail(c, "failed to read protocol version: ", why);
}

static void on_timeout(void *ctx)
{
    fail(ctx, "", "timeout reading PROXY protocol header");
}

void client_begin_proxy(struct client *c)
{
    net_arm(c->conn.loop, &c->auth_timer, c->conn.loop->now + HEADER_TIMEOUT_NS, on_timeout, c);
    net_conn_start(&c->conn);
}

bool client_read_proxy(struct client *c, slice *in)
{
    struct codec_proxy parser;
    struct codec_proxy_event e;
    /* The input is not consumed until the header is complete, so each call parses it from the start. */
    codec_proxy_init(&parser);
    switch (codec_proxy_next(&parser, in, &e)) {
    case CODEC_MORE:
        return false;
    case CODEC_ERROR:
        fail(c, error_prefix(e.error.kind), codec_proxy_error_text(e.error.kind));
        return false;
    default:
        break;
    }
    net_disarm(c->conn.loop, &c->auth_timer);
    const struct codec_json_strings *senders = &client_settings(c->host)->proxy_senders;
    if (e.family == CODEC_PROXY_UNSPEC)
        return true;
    if (!restriction_allows_address(senders, c->ip)) {
        fail(c, "", "the sender is not in proxy_protocol_from");
        return false;
    }
    if (senders->count == 0 && !restriction_is_private_address(c->ip)) {
        log_limited_key(c->host->log, LOG_WRN, SLICE_LIT("public proxy"),
                        "Ignored the PROXY header of %s, which is a public address: if that is a load "
                        "balancer, list it in proxy_protocol_from",
                        c->ip);
        return true;
    }
    codec_proxy_address(e.family, e.source, c->ip);
    c->port = e.source_port;
    return true;
}
