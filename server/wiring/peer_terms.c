#include "server/wiring/peer_terms.h"

struct link_params peer_terms(struct client_host *h, unsigned kind)
{
    return (struct link_params){.env = h->env,
                                .log = h->log,
                                .loops = h->loops,
                                .delivery = h->delivery,
                                .accounts = &h->accounts,
                                .dial_reports = h->dial_reports,
                                .slow_count = &h->slow_links[kind],
                                .stale_count = &h->stale_links[kind],
                                .watch = &h->link_settings[kind]};
}
