/* A leaf node that connects again has lost its first connection, although the hub may not have noticed. That
 * connection would take a share of the messages for queue groups until its PINGs time out.
 *
 * On the same server, the new connection replaces the old one. The other servers of the super-cluster get the
 * note "LEAF <identity> <account>". They close the old connection only if it does not reply to a PING,
 * because two leaf nodes of one name can work side by side on different servers.
 *
 * A generated name changes at each start, so a leaf node without a server_name is known by its domain. Its
 * old connection always gets that PING. */
#include "fabric/leaf/leaf_private.h"

#include "base/hash.h"
#include "fabric/gateway/gateway_hooks.h"
#include "fabric/link/interest_key.h"

#include <inttypes.h>
#include <stdio.h>

enum { IDENTITY_DIGITS = 16 };

static bool is_replaceable(const struct leaf *f)
{
    return f->link.dial == NULL && f->remote_account[0] != '\0';
}

/* Writes a digest of the leaf node's name and cluster, or domain, and of its account, which is the same on
 * every server. */
static slice identity_of(const struct leaf *f, char text[IDENTITY_DIGITS + 1])
{
    uint64_t hash = hash_bytes(slice_str(f->remote_account), f->domain_hash);
    if (f->domain_hash == 0)
        hash = hash_bytes(slice_str(f->name), hash_bytes(slice_str(f->cluster), hash));
    snprintf(text, IDENTITY_DIGITS + 1, "%016" PRIx64, hash);
    return slice_str(text);
}

static void notify_routes(const struct fabric *fabric, struct touched *t, slice note)
{
    const struct route_set *set = atomic_load_explicit(&fabric->routes, memory_order_acquire);
    for (size_t i = 0; set != NULL && i < set->count; i++) {
        if (set->routes[i]->link.peer.requeues && route_set_is_first(set, i))
            link_send_note(&set->routes[i]->link, t, note);
    }
}

static slice write_note(slice identity, slice account, char text[LINK_NOTE_MAX])
{
    snprintf(text, LINK_NOTE_MAX, "LEAF %.*s %.*s", LOG_SLICE(identity), LOG_SLICE(account));
    return slice_str(text);
}

void leaf_claim_name(struct leaf_account *a, struct leaf *f)
{
    char digits[IDENTITY_DIGITS + 1], text[LINK_NOTE_MAX];
    const struct fabric *fabric = leaf_nodes_of(f)->fabric;
    struct touched *t = &f->link.conn.loop->touched;
    if (!is_replaceable(f))
        return;
    slice identity = identity_of(f, digits), note = write_note(identity, f->principal.account->name, text);
    uint64_t hash = table_hash(&a->accepted, identity);
    for (struct table_link *at = table_first(&a->accepted, hash); at != NULL; at = table_next(at)) {
        struct leaf *o = CONTAINER_OF(at, struct leaf, by_name);
        if (strcmp(o->name, f->name) != 0 || strcmp(o->cluster, f->cluster) != 0 ||
            strcmp(o->remote_account, f->remote_account) != 0) {
            link_request_liveness_check(&o->link, t);
            continue;
        }
        link_log(&f->link, LOG_WRN, "Replacing connection from same server");
        link_replace(&o->link, t, LEAF_DUPLICATE);
    }
    table_add(&a->accepted, &f->by_name, hash);
    notify_routes(fabric, t, note);
    gateways_send_note(fabric->gateways, t, note);
}

void leaf_release_name(struct leaf_account *a, struct leaf *f)
{
    if (is_replaceable(f))
        table_remove(&a->accepted, &f->by_name);
}

void leaf_on_note(struct fabric *fabric, struct link *from, slice verb, slice words)
{
    char text[LINK_NOTE_MAX];
    struct touched *t = &from->conn.loop->touched;
    slice identity = link_note_word(&words), name = link_note_word(&words);
    if (!slice_eq_str(verb, "LEAF"))
        return;
    if (from->peer.kind == DELIVERY_GATEWAY) /* A gateway reaches one server of each cluster. */
        notify_routes(fabric, t, write_note(identity, name, text));
    const struct account *account = accounts_find(accounts_now(from->params->accounts), name);
    const struct account_link *link = account == NULL ? NULL : fabric_account(fabric, account);
    struct leaf_account *a = link == NULL ? NULL : link->leafs;
    if (a == NULL)
        return;
    pthread_mutex_lock(&a->lock);
    for (struct table_link *at = table_first(&a->accepted, table_hash(&a->accepted, identity)); at != NULL;
         at = table_next(at))
        link_request_liveness_check(&CONTAINER_OF(at, struct leaf, by_name)->link, t);
    pthread_mutex_unlock(&a->lock);
}
