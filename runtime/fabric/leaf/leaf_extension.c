/* Finds out which of a server's hubs is the one whose JetStream it extends, for MQTT's forwarding queues.
 *
 * A connection to that hub is an *extension*: both ends have the same $MQTT_msgs, whose leader may run on
 * either side. MQTT sends its markers (mqtt/delivery/forward.h) and bridges (mqtt/delivery/bridge.h) over it.
 * The dialling server decides this for the connection's lifetime, and says so in its CONNECT. If the decision
 * proves wrong, it reconnects. */
#include "fabric/leaf/leaf_private.h"

#include <stdio.h>

bool leaf_may_extend_hub_jetstream(const struct leaf_nodes *n)
{
    const struct leaf_options *o = &n->options;
    return o->may_extend_hub && !n->has_met_other_domain &&
           (o->is_apart == NULL || !o->is_apart(o->joins_ctx));
}

/* Returns whether this remote's URLs include the first URL of a remote for the system account. */
static bool shares_url_with_system_remote(const struct leaf *f)
{
    const struct account *system = accounts_system(accounts_now(f->link.params->accounts));
    const struct leaf_remote *own = leaf_remote_of(f);
    bool same = false;
    for (const struct leaf_dial *d = leaf_nodes_of(f)->dials; system != NULL && d != NULL; d = d->next) {
        const struct leaf_remote *r = &d->remote;
        for (size_t i = 0; slice_eq(r->account, system->name) && r->url_count > 0 && i < own->url_count; i++)
            same |= slice_eq(own->urls[i].host, r->urls[0].host) && own->urls[i].port == r->urls[0].port;
    }
    return same;
}

static bool leads_to_hub_of_system_account(const struct leaf *f)
{
    return shares_url_with_system_remote(f) ||
           (f->cluster[0] != '\0' && strcmp(f->cluster, leaf_nodes_of(f)->system_cluster) == 0) ||
           leaf_has_system_account_link(f, delivery_on(f->link.params->delivery, f->link.conn.loop));
}

/* Both ends must have the same domain. If it is empty, the peer must also be the system account's hub. */
static bool extends_jetstream_of_peer(const struct leaf *f)
{
    const struct leaf_nodes *n = leaf_nodes_of(f);
    return f->link.peer.spoke && f->hub_has_own_domain && leaf_may_extend_hub_jetstream(n) &&
           (n->options.info.domain.len > 0 || leads_to_hub_of_system_account(f));
}

void leaf_extension_decide_at_handshake(struct leaf *f, slice domain)
{
    f->hub_has_own_domain = slice_eq(domain, leaf_nodes_of(f)->options.info.domain);
    f->is_extension = extends_jetstream_of_peer(f);
}

/* Closes each connection whose `is_extension` flag, set at the handshake, has proved wrong, so that it is
 * dialled again. If the flag is set, the connection stays open in two cases: the system account's connection
 * to the hub is only down and may return, or the hub is a Go server, which has no forwarding queues for the
 * flag to affect. */
static void redial_misclassified_hub_links(const struct leaf_nodes *n)
{
    for (const struct leaf_dial *d = n->dials; d != NULL; d = d->next) {
        struct leaf *f = d->leaf;
        if (f == NULL || f->principal.account == NULL || atomic_load(&f->principal.account->system))
            continue;
        if (f->is_extension ? f->peer_is_midge && !leaf_may_extend_hub_jetstream(n)
                            : extends_jetstream_of_peer(f))
            link_close(&f->link, "Client Closed");
    }
}

void leaf_extension_on_system_login(struct leaf *f, slice domain)
{
    struct leaf_nodes *n = leaf_nodes_of(f);
    if (!slice_eq(domain, n->options.info.domain))
        n->has_met_other_domain = true;
    snprintf(n->system_cluster, sizeof n->system_cluster, "%s", f->cluster);
    redial_misclassified_hub_links(n);
}

void leaf_extension_on_peer_subscription(const struct leaf *f, slice subject)
{
    if (f->link.dial != NULL && slice_starts(subject, SLICE_LIT("$SYS.REQ.SERVER.")) &&
        atomic_load(&f->principal.account->system))
        redial_misclassified_hub_links(leaf_nodes_of(f));
}
