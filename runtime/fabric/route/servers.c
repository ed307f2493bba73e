#include "base/container_of.h"
#include "fabric/route/route.h"
#include "codec/bytes.h"

#include "base/duration.h"
#include "base/must.h"

#include <stdio.h>
#include <stdlib.h>

/* If a route's host name has at least this many addresses, the server dials more than one. With a single dial
 * each, the servers could form separate clusters; with fewer addresses they cannot. */
enum { SPLIT_ADDRESSES = 3 };

/* Returns true if the dial is unnecessary, because a route to that server exists already. */
static bool needless(struct dial *d)
{
    struct known_server *s = server_of(d);
    if (s->id[0] != '\0' && fabric_knows(d->owner, s->id, s->account) &&
        (s->account.len > 0 || !pool_must_dial_next_address(d))) {
        d->over |= s->extra;
        return true;
    }
    s->id[0] = '\0';
    return false;
}

/* ---- one server ---- */

/* [any] Allocates a known server with its own copies of the strings. */
static struct known_server *new_known_server(struct fabric *f, const struct fabric_url *url, slice account)
{
    struct known_server *s =
        must_calloc(1, sizeof *s + url->host.len + url->user.len + url->password.len + account.len);
    uint8_t *at = s->text;
    s->url.host = bytes_keep(&at, url->host);
    s->url.user = bytes_keep(&at, url->user);
    s->url.password = bytes_keep(&at, url->password);
    s->url.port = url->port;
    s->url.no_port = url->no_port;
    s->account = bytes_keep(&at, account);
    s->dial.kind = &f->dialling;
    s->dial.owner = f;
    s->dial.urls = &s->url;
    s->dial.url_count = 1;
    s->dial.tries = atomic_load(&f->retries) + 1;
    return s;
}

static void free_server(struct epoch_node *n)
{
    free(CONTAINER_OF(n, struct known_server, dead));
}

/* [first loop] Unlinks the servers whose dial has stopped. They are freed after an epoch, because monitoring
 * may still read them. */
static void prune(struct fabric *f)
{
    struct known_server **at = &f->servers;
    while (*at != NULL) {
        struct known_server *s = *at;
        if (s->dial.over && !s->dial.busy) {
            *at = s->next;
            epoch_retire(&f->options.params.loops->loops[0].reader, &s->dead, free_server);
        } else {
            at = &s->next;
        }
    }
}

/* [first loop] Adds the server to the list and starts dialling it. */
static void add_server(struct fabric *f, struct known_server *s)
{
    prune(f);
    s->next = f->servers;
    f->servers = s;
    dial_begin(&s->dial);
}

static bool same_url(const struct fabric_url *a, const struct fabric_url *b)
{
    return dial_same_host_and_port(a, b) && slice_eq(a->user, b->user) && slice_eq(a->password, b->password);
}

/* ---- configured servers ---- */

/* Returns whether the current configuration needs a route for this pinned account. An empty name stands for
 * the pool, which is always needed. */
static bool is_wanted(const struct fabric *f, slice account)
{
    return account.len == 0 || (pool_size(f) > 0 && pool_is_dedicated(f, account));
}

static bool is_dialled_at_configured_url(const struct known_server *s, const struct fabric_url *url,
                                         slice account)
{
    return !s->dial.over && s->explicit && same_url(url, &s->url) && slice_eq(account, s->account);
}

static void dial_configured_url(struct fabric *f, const struct fabric_url *url, slice account)
{
    struct known_server *s = new_known_server(f, url, account);
    s->explicit = true;
    s->dial.tries = 0;
    add_server(f, s);
}

static void add_explicit(struct fabric *f, const struct fabric_url *url, slice account)
{
    for (const struct known_server *s = f->servers; s != NULL; s = s->next) {
        if (is_dialled_at_configured_url(s, url, account))
            return;
    }
    dial_configured_url(f, url, account);
}

bool servers_has_route(const struct fabric *f, const struct known_server *s)
{
    const struct route_set *set = atomic_load_explicit(&f->routes, memory_order_acquire);
    for (size_t i = 0; set != NULL && i < set->count; i++) {
        if (set->routes[i]->link.dial == &s->dial)
            return true;
    }
    return false;
}

void servers_dial_other_addresses(struct route *r)
{
    struct fabric *f = fabric_of(r);
    const struct known_server *own = server_of(r->link.dial);
    if (own->extra || !is_dialled_at_configured_url(own, &own->url, own->account) ||
        own->dial.found < SPLIT_ADDRESSES)
        return;
    for (const struct known_server *s = f->servers; s != NULL; s = s->next) {
        if (!s->extra && is_dialled_at_configured_url(s, &own->url, own->account) && !servers_has_route(f, s))
            return;
    }
    dial_configured_url(f, &own->url, own->account);
}

/* Starts one dial to the URL for the pool and one for each pinned account, unless that dial exists
 * already. */
static void add_configured(struct fabric *f, const struct fabric_url *url)
{
    const struct pinned_accounts *own = pool_pinned(f);
    for (size_t k = 0; pool_size(f) > 0 && k < own->count; k++)
        add_explicit(f, url, own->names[k]);
    add_explicit(f, url, SLICE_EMPTY);
}

void servers_start(struct fabric *f)
{
    const struct fabric_options *o = &f->options;
    f->dialling = (struct dial_kind){.env = o->params.env,
                                     .log = o->params.log,
                                     .loops = o->params.loops,
                                     .reports = o->params.dial_reports,
                                     .error = "Error trying to connect to route",
                                     .trying = "Trying to connect to route on",
                                     .wait = NS_PER_SECOND,
                                     .timeout = NS_PER_SECOND,
                                     .backoff = o->backoff,
                                     .connected = route_dialled,
                                     .needless = needless};
    for (size_t i = 0; i < o->url_count; i++)
        add_configured(f, &o->urls[i]);
}

/* Stops the dials whose configured URL is not in `urls` or whose account is no longer pinned, and closes
 * their routes. */
static void remove_unconfigured(struct fabric *f, const struct fabric_url *urls, size_t count)
{
    const struct route_set *set = atomic_load_explicit(&f->routes, memory_order_acquire);
    for (struct known_server *s = f->servers; s != NULL; s = s->next) {
        size_t i = 0;
        while (i < count && !same_url(&urls[i], &s->url))
            i++;
        bool stays = is_wanted(f, s->account) && (i < count || !s->explicit);
        if (stays || s->dial.over)
            continue;
        dial_stop(&s->dial);
        for (size_t k = 0; set != NULL && k < set->count; k++) {
            if (set->routes[k]->link.dial == &s->dial)
                link_request_close(&set->routes[k]->link, &f->options.params.loops->loops[0].touched,
                                   "Route Removed");
        }
    }
}

void servers_set(struct fabric *f, const struct fabric_url *urls, size_t count)
{
    remove_unconfigured(f, urls, count);
    for (size_t i = 0; i < count; i++)
        add_configured(f, &urls[i]);
}

void servers_stop(struct fabric *f)
{
    f->stopped = true;
    for (struct known_server *s = f->servers; s != NULL; s = s->next)
        dial_stop(&s->dial);
}

void servers_free(struct fabric *f)
{
    while (f->servers != NULL) {
        struct known_server *s = f->servers;
        f->servers = s->next;
        free(s);
    }
}

/* ---- discovered servers and further pool connections ---- */

/* Returns whether a gossiped server is being dialled already. If so, that dial gets a fresh allowance of
 * attempts, and makes one at once: the server has just started, and cannot reply to this one without a route.
 */
static bool refresh_existing_dial(const struct fabric *f, const struct known_server *new)
{
    struct known_server *s = f->servers;
    while (s != NULL && (s->dial.over || !dial_same_host_and_port(&s->url, &new->url) ||
                         !slice_eq(s->account, new->account)))
        s = s->next;
    if (s != NULL && s->dial.tries > 0)
        s->dial.tries = s->dial.attempts + new->dial.tries;
    if (s != NULL)
        dial_hasten(&s->dial);
    return s != NULL;
}

static void add_server_task(struct net_task *task, struct net_loop *)
{
    struct known_server *s = server_of(CONTAINER_OF(task, struct dial, task));
    struct fabric *f = s->dial.owner;
    if (f->stopped || (!s->extra && refresh_existing_dial(f, s)))
        free(s);
    else
        add_server(f, s);
}

static void post_to_first_loop(struct known_server *s)
{
    s->dial.task.fn = add_server_task;
    net_post(&s->dial.kind->loops->loops[0], &s->dial.task);
}

void servers_discovered(const struct route *by, slice host, uint16_t port, slice account, uint8_t gossip)
{
    struct fabric *f = fabric_of(by);
    const struct fabric_url url = {.host = host, .port = port};
    struct known_server *s = is_wanted(f, account) ? new_known_server(f, &url, account) : NULL;
    if (s == NULL)
        return;
    s->gossip = gossip;
    s->unpooled = !by->pooled;
    post_to_first_loop(s);
}

void servers_add_dedicated(struct route *r)
{
    struct fabric *f = fabric_of(r);
    const struct known_server *s = server_of(r->link.dial);
    const struct pinned_accounts *own = pool_pinned(f);
    for (size_t i = 0; !s->extra && !s->dial.over && !f->stopped && i < own->count; i++) {
        if (fabric_knows(f, r->id, own->names[i]))
            continue;
        /* The dial for the pinned account has stopped if the peer ran without a pool before its restart, so
         * start it again. */
        if (s->explicit)
            add_explicit(f, &s->url, own->names[i]);
        else if (s->unpooled)
            servers_discovered(r, s->url.host, s->url.port, own->names[i], s->gossip);
    }
}

void servers_dial_next(struct route *r)
{
    struct known_server *s = new_known_server(fabric_of(r), dial_url(r->link.dial), SLICE_EMPTY);
    s->extra = true;
    s->dial.prefer = r->link.dial->addr;
    s->gossip = server_of(r->link.dial)->gossip;
    s->explicit = route_explicit(r);
    s->dial.tries = s->explicit ? 0 : s->dial.tries;
    post_to_first_loop(s);
}
