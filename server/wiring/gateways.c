#include "server/wiring/gateways.h"

#include "base/arena.h"
#include "base/duration.h"
#include "base/size.h"
#include "client/host.h"
#include "server/wiring/cluster.h"
#include "server/wiring/peer_terms.h"

#include <stdio.h>

/* Sets the address that the gateway INFO advertises: `advertise`, or a reachable address in place of a
 * wildcard host. Returns false after logging an invalid `advertise`. */
static bool set_address(const struct options *o, struct gateways_options *go, char err[SETTINGS_ERROR_MAX])
{
    const struct opt_gateway *b = &o->gateway;
    struct options as = {.arena = o->arena, .client_advertise = b->advertise};
    if (b->advertise.len > 0) {
        int port = b->port < 0 ? 0 : b->port;
        const char *wrong = options_advertise(&as, port, &go->info.host, &go->info.port);
        if (wrong != NULL)
            log_ftl(go->params.log, "Error setting gateway INFO with Gateway.Advertise value of %.*s, err=%s",
                    LOG_SLICE(b->advertise), wrong);
        err[0] = '\0'; /* The error has been logged already. */
        return wrong == NULL;
    }
    slice reachable = server_reachable_host(b->host, o->arena);
    if (reachable.len == 0)
        log_err(go->params.log,
                "Could not find any non-local IP for gateway \"%.*s\" with listen specification \"%.*s\"",
                LOG_SLICE(b->name), LOG_SLICE(b->host));
    else
        go->info.host = reachable;
    return true;
}

/* Lists the hosts of the configured remotes. With check_hosts, an inbound gateway's certificate must name one
 * of them. */
static void collect_remote_hosts(const struct options *o, struct peer_login *login)
{
    const struct opt_gateway *b = &o->gateway;
    size_t most = 0;
    for (size_t i = 0; i < b->remote_count; i++)
        most += b->remotes[i].url_count;
    slice *hosts = arena_array(o->arena, most + 1, sizeof *hosts);
    for (size_t i = 0; hosts != NULL && i < b->remote_count; i++) {
        for (size_t k = 0; k < b->remotes[i].url_count; k++)
            hosts[login->host_count++] = b->remotes[i].urls[k].host;
    }
    login->hosts = hosts;
}

static bool create_tls_contexts(const struct opt_gateway *b, struct ocsp *ocsp, struct gateways_options *go,
                                char err[SETTINGS_ERROR_MAX])
{
    bool ok = true;
    for (size_t i = 0; ok && i < b->remote_count; i++) {
        struct gateway_remote *remote = &b->remotes[i];
        remote->tls =
            remote->tls_block == NULL ? NULL : settings_tls(ocsp, TLS_OF_GATEWAYS, remote->tls_block, err);
        remote->tls_timeout =
            remote->tls_block == NULL ? 0 : duration_of_seconds(remote->tls_block->timeout_s);
        ok = remote->tls_block == NULL || remote->tls != NULL;
    }
    if (!ok || b->tls == NULL)
        return ok;
    go->params.tls = settings_tls(ocsp, TLS_OF_GATEWAYS, b->tls, err);
    go->login.check_hosts = b->tls->known_urls;
    go->login.map_user = b->tls->verify_and_map;
    return go->params.tls != NULL;
}

struct gateways *server_gateways_open(const struct options *o, struct client_host *h,
                                      const struct server_identity *id, struct fabric *fabric,
                                      char err[SETTINGS_ERROR_MAX])
{
    const struct opt_gateway *b = &o->gateway;
    const struct client_settings *settings = client_settings(h);
    struct gateways_options go = {
        .params = peer_terms(h, PEER_GATEWAYS),
        .host = (const char *)b->host.ptr,
        .port = b->port < 0 ? 0 : (uint16_t)b->port,
        .name = b->name,
        .system_account = o->system_account.len > 0 ? o->system_account : SLICE_LIT(ACCOUNT_SYSTEM),
        .login = {.user = b->user, .password = b->password},
        .remotes = b->remotes,
        .remote_count = b->remote_count,
        .reject_unknown = b->reject_unknown,
        .backoff = b->connect_backoff,
        .retries = count_clamp(b->connect_retries),
        .info = {.server_id = slice_str(id->id),
                 .server_name = o->server_name, /* Empty if the configuration has no server_name. */
                 .version = settings->info.version,
                 .proto = 3,
                 .host = b->host,
                 .headers = !o->no_header_support,
                 .auth_required = b->user.len > 0,
                 .tls_required = b->tls != NULL,
                 .tls_verify = b->tls != NULL,
                 .gateway = b->name,
                 .gateway_nrp = true,
                 .gateway_iom = true},
    };
    collect_remote_hosts(o, &go.login);
    if (!set_address(o, &go, err) || !create_tls_contexts(b, h->ocsp, &go, err))
        return NULL;
    struct gateways *gs = gateways_new(&go, fabric);
    return gs;
}
