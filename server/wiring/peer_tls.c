#include "server/wiring/peer_tls.h"

#include "fabric/gateway/gateway_hooks.h"
#include "server/config/options_diff.h"
#include "server/wiring/settings.h"

static void renew(const struct peer_tls *p, enum tls_purpose purpose, const struct opt_tls *block,
                  struct net_tls_context *of)
{
    char err[SETTINGS_ERROR_MAX];
    struct net_tls_context *newer =
        of == NULL || block == NULL ? NULL : settings_tls(p->ocsp, purpose, block, err);
    if (newer != NULL)
        net_tls_context_renew(of, newer);
    else if (of != NULL && block != NULL)
        log_err(p->log, "%s connections keep their certificate: %s", ocsp_kind(purpose), err);
}

static bool differ(const struct opt_tls *a, const struct opt_tls *b)
{
    return a != NULL && b != NULL && !options_same_context(a, b);
}

/* Returns the TLS block of the first remote with this name, which is the one in effect, or NULL. */
static const struct opt_tls *block_of(const struct opt_gateway *g, slice remote)
{
    size_t i = 0;
    while (i < g->remote_count && !slice_eq(g->remotes[i].name, remote))
        i++;
    return i < g->remote_count ? g->remotes[i].tls_block : NULL;
}

static bool same_pins(const struct opt_list *a, const struct opt_list *b)
{
    bool same = a->count == b->count;
    for (size_t i = 0; same && i < a->count; i++)
        same = slice_eq(a->items[i], b->items[i]);
    return same;
}

static bool changed(const struct opt_tls *a, const struct opt_tls *b)
{
    return a == NULL || b == NULL ? a != b : differ(a, b) || !same_pins(&a->pinned, &b->pinned);
}

static void renew_gateway(const struct peer_tls *p, const struct opt_tls *block, slice remote)
{
    char err[SETTINGS_ERROR_MAX];
    struct net_tls_context *tls = block == NULL ? NULL : settings_tls(p->ocsp, TLS_OF_GATEWAYS, block, err);
    if (block == NULL || tls != NULL)
        gateways_set_tls(p->gateways, remote, tls);
    else
        log_err(p->log, "%s connections keep their old TLS settings: %s", ocsp_kind(TLS_OF_GATEWAYS), err);
}

/* Renews the TLS contexts of all gateways if any of their blocks has changed, because ocsp_replaced drops the
 * old staples of all of them at once. */
static void renew_gateways(const struct peer_tls *p, const struct opt_gateway *was,
                           const struct opt_gateway *is)
{
    bool other = changed(was->tls, is->tls);
    for (size_t i = 0; i < is->remote_count; i++)
        other = other || changed(block_of(was, is->remotes[i].name), block_of(is, is->remotes[i].name));
    if (p->gateways == NULL || !other)
        return;
    renew_gateway(p, is->tls, SLICE_EMPTY);
    for (size_t i = 0; i < is->remote_count; i++)
        renew_gateway(p, block_of(is, is->remotes[i].name), is->remotes[i].name);
    ocsp_replaced(p->ocsp, TLS_OF_GATEWAYS);
    /* This closes the connections whose certificate is no longer pinned. */
    gateways_accounts_changed(p->gateways);
}

void peer_tls_renew(const struct peer_tls *p, const struct options *was, const struct options *is)
{
    if (p->fabric != NULL && differ(was->cluster.tls, is->cluster.tls)) {
        renew(p, TLS_OF_ROUTES, is->cluster.tls, fabric_tls(p->fabric));
        ocsp_replaced(p->ocsp, TLS_OF_ROUTES);
    }
    renew_gateways(p, &was->gateway, &is->gateway);
}
