#include "server/wiring/peer_terms.h"

struct link_params peer_terms(struct client_host *h, unsigned kind)
{
    return (struct link_params){.env = h->env,
                                .log = h->log,
                                .loops = h->loops,
                                .delivery = h->delivery,
                                .accounts = &h->accounts,
                                .dial_reports = h->dial_reports,
                                .watch = &h->link_settings[kind]};
}
