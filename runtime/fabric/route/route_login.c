/* The login that the configuration requires of inbound routes. A reload may replace it. */
#include "fabric/link/peer_auth.h"
#include "base/must.h"
#include "fabric/route/route.h"

#include "account/accounts.h"
#include "codec/bytes.h"

#include <stdlib.h>

struct route_login {
    /* The credentials or certificate checks that an inbound route must pass. */
    struct peer_login asked;
    uint64_t number; /* A version that grows whenever the user or the password changes. */
    slice hosts[];   /* the texts follow */
};

/* The credentials in a route's CONNECT, and the version of the login against which they were checked. */
struct route_credentials {
    uint64_t number;
    slice user, password;
    uint8_t text[];
};

static struct route_login *new_login(const struct peer_login *from)
{
    size_t size = from->user.len + from->password.len;
    for (size_t i = 0; i < from->host_count; i++)
        size += from->hosts[i].len;
    struct route_login *l = must_malloc(sizeof *l + from->host_count * sizeof(slice) + size);
    uint8_t *at = (uint8_t *)(l->hosts + from->host_count);
    l->asked = *from;
    l->asked.user = bytes_keep(&at, from->user);
    l->asked.password = bytes_keep(&at, from->password);
    for (size_t i = 0; i < from->host_count; i++)
        l->hosts[i] = bytes_keep(&at, from->hosts[i]);
    l->asked.hosts = l->hosts;
    l->number = 1;
    return l;
}

static bool by_certificate(const struct peer_login *asked)
{
    return asked->check_hosts || asked->map_user;
}

/* Returns whether an authenticated route also satisfies the current login. The caller holds the fabric's
 * lock. */
static bool satisfies_login(const struct fabric *f, const struct route *r)
{
    const struct peer_login *asked = &f->login->asked;
    const struct route_credentials *said = r->said;
    return asked->user.len == 0 || by_certificate(asked) ||
           (said != NULL &&
            (said->number == f->login->number ||
             (slice_eq(asked->user, said->user) && slice_eq(asked->password, said->password))));
}

bool route_may_stay(struct route *r)
{
    struct fabric *f = r->link.owner;
    pthread_mutex_lock(&f->lock);
    bool ok = r->link.dial != NULL || satisfies_login(f, r);
    pthread_mutex_unlock(&f->lock);
    return ok;
}

bool route_must_log_in(struct fabric *f)
{
    pthread_mutex_lock(&f->lock);
    bool must = f->login->asked.user.len > 0 || by_certificate(&f->login->asked);
    pthread_mutex_unlock(&f->lock);
    return must;
}

void route_check_login(struct link *l, struct peer_check *c)
{
    struct route *r = route_of(l);
    struct fabric *f = l->owner;
    struct route_credentials *said =
        r->said != NULL ? NULL : must_malloc(sizeof *said + c->connect.user.len + c->connect.pass.len);
    if (said != NULL) {
        uint8_t *at = said->text;
        said->user = bytes_keep(&at, c->connect.user);
        said->password = bytes_keep(&at, c->connect.pass);
        r->said = said;
    }
    pthread_mutex_lock(&f->lock);
    if (l->dial == NULL)
        peer_check_login(c, &f->login->asked);
    else
        c->welcome = true; /* This server dialled the peer, so the peer needs no login. */
    if (said != NULL)
        said->number = f->login->number;
    pthread_mutex_unlock(&f->lock);
}

void fabric_set_login(struct fabric *f, const struct peer_login *asked)
{
    struct route_login *new = new_login(asked), *old;
    pthread_mutex_lock(&f->lock);
    old = f->login;
    if (old != NULL)
        new->number = old->number + !(slice_eq(old->asked.user, asked->user) &&
                                      slice_eq(old->asked.password, asked->password));
    f->login = new;
    const struct route_set *set = atomic_load_explicit(&f->routes, memory_order_acquire);
    for (size_t i = 0; set != NULL && i < set->count; i++) {
        struct route *r = set->routes[i];
        if (r->link.dial == NULL && !satisfies_login(f, r))
            link_replace(&r->link, &f->options.params.loops->loops[0].touched, "Authorization Violation");
    }
    pthread_mutex_unlock(&f->lock);
    free(old);
}
