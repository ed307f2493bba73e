#include "server/wiring/peer_terms.h"

#define SECOND INT64_C(1000000000)

int64_t peer_auth_timeout(double seconds, const struct opt_tls *tls)
{
    if (seconds > 0)
        return (int64_t)(seconds * 1e9);
    return tls == NULL ? 2 * SECOND : (int64_t)((tls->timeout_s > 0 ? tls->timeout_s : 2) * 1e9) + SECOND;
}

struct link_params peer_terms(struct client_host *h, unsigned kind, int64_t auth_timeout)
{
    return (struct link_params){.env = h->env,
                                .log = h->log,
                                .loops = h->loops,
                                .delivery = h->delivery,
                                .accounts = &h->accounts,
                                .dial_reports = h->dial_reports,
                                .watch = &h->link_settings[kind],
                                .auth_timeout = auth_timeout};
}
