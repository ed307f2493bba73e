#include "server/wiring/exposure.h"

#include "base/memory_admit.h"
#include "identity/restrictions.h"

#define REFUSAL "This port has no login, and refuses public addresses: add users, or write its host"
/* Client libraries report an -ERR only after an INFO, so the refusal begins with one. */
#define NATS_REFUSAL "INFO {\"max_payload\":1048576}\r\n-ERR '" REFUSAL "'\r\n"
#define PEER_REFUSAL "-ERR '" REFUSAL "'\r\n"
#define HTTP_REFUSAL \
    "HTTP/1.1 403 Forbidden\r\nContent-Type: text/plain\r\nConnection: close\r\n\r\n" REFUSAL "\n"
#define MQTT_REFUSAL "\x20\x02\x00\x05" /* A CONNACK with "not authorized". */

bool exposure_must_refuse_public_address(struct client_host *h, enum opt_port_kind kind, const char *address)
{
    if (restriction_is_private_address(address))
        return false;
    log_limited_key(h->log, LOG_ERR, slice_str(options_port_name(kind)),
                    "Refused %s, because the %s port has no login: add users, or write its host as 0.0.0.0 "
                    "to admit public addresses",
                    address, options_port_name(kind));
    return true;
}

static bool admits(const struct net_guard *g, struct net_loop *l, struct env_pipe *pipe, slice *reply)
{
    struct client_host *h = g->ctx;
    const enum opt_port_kind kind = g->kind;
    const struct options *o = client_settings(h)->owner;
    const bool speaks_http = kind == OPT_PORT_WEBSOCKET || kind == OPT_PORT_MONITORING;
    char address[NET_ADDR_TEXT];
    if (o->private_ports >> kind & 1u) {
        net_format_peer_address(pipe, address);
        *reply = speaks_http             ? SLICE_LIT(HTTP_REFUSAL)
                 : kind == OPT_PORT_MQTT ? SLICE_LIT(MQTT_REFUSAL)
                 : kind == OPT_PORT_NATS ? SLICE_LIT(NATS_REFUSAL)
                                         : SLICE_LIT(PEER_REFUSAL);
        if (exposure_must_refuse_public_address(h, kind, address))
            return false;
    }
    /* NATS and MQTT connections check the memory budget later. Routes, gateways and monitoring never do. */
    if ((kind != OPT_PORT_WEBSOCKET && kind != OPT_PORT_LEAF) ||
        memory_admits_connection(h->env->memory, (int64_t)l->conn_count))
        return true;
    log_limited(h->log, LOG_ERR, "Refused a connection on the %s port: the server is near its memory limit",
                options_port_name(kind));
    *reply = speaks_http ? SLICE_LIT("HTTP/1.1 503 Service Unavailable\r\nConnection: close\r\n\r\n")
                         : SLICE_EMPTY;
    return false;
}

struct net_guard exposure_listener_guard(struct client_host *h, enum opt_port_kind kind)
{
    return (struct net_guard){.admits = admits, .ctx = h, .kind = kind};
}
