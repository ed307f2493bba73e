#include "server/wiring/peer_terms.h"

#include "server/wiring/exposure.h"

struct link_params peer_terms(struct client_host *h, unsigned kind)
{
    static const enum opt_port_kind ports[] = {
        [PEER_ROUTES] = OPT_PORT_ROUTE, [PEER_GATEWAYS] = OPT_PORT_GATEWAY, [PEER_LEAFS] = OPT_PORT_LEAF};
    return (struct link_params){.env = h->env,
                                .log = h->log,
                                .loops = h->loops,
                                .delivery = h->delivery,
                                .accounts = &h->accounts,
                                .dial_reports = h->dial_reports,
                                .slow_count = &h->slow_links[kind],
                                .stale_count = &h->stale_links[kind],
                                .guard = exposure_listener_guard(h, ports[kind]),
                                .watch = &h->link_settings[kind]};
}
