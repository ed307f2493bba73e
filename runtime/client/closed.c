#include "client/closed.h"

#include "base/must.h"

#include <stdlib.h>

/* The default of max_closed_clients fits, so only a ring with a higher limit ever grows. */
#define FIRST_CAP 10000

struct closed_ring {
    pthread_mutex_t lock;
    size_t max, first, count; /* `first` is the oldest */
    size_t cap;               /* The number of slots in `views`, at most `max`. */
    size_t subs;              /* The number of subscriptions in all views of the ring. */
    struct client_view **views;
};

struct closed_ring *closed_ring_new(size_t max)
{
    struct closed_ring *r = must_calloc(1, sizeof *r);
    r->max = max;
    r->cap = max < FIRST_CAP ? max : FIRST_CAP;
    r->views = must_calloc(r->cap, sizeof *r->views);
    pthread_mutex_init(&r->lock, NULL);
    return r;
}

/* Doubles the slots of a full ring, up to its limit. Changes nothing on allocation failure. The caller holds
 * the lock. */
static void grow(struct closed_ring *r)
{
    size_t cap = r->cap < r->max / 2 ? r->cap * 2 : r->max;
    struct client_view **views = calloc(cap, sizeof *views);
    if (views == NULL)
        return;
    for (size_t i = 0; i < r->count; i++)
        views[i] = r->views[(r->first + i) % r->cap];
    free(r->views);
    r->views = views;
    r->cap = cap;
    r->first = 0;
}

static size_t subs_of(const struct client_view *v)
{
    return v->subs == NULL ? 0 : v->subs->count; /* one block at most is kept */
}

/* Removes the oldest view and returns it. The caller holds the lock. */
static struct client_view *drop_first(struct closed_ring *r)
{
    struct client_view *v = r->views[r->first];
    r->first = (r->first + 1) % r->cap;
    r->count--;
    r->subs -= subs_of(v);
    return v;
}

void closed_ring_free(struct closed_ring *r)
{
    if (r == NULL)
        return;
    while (r->count > 0)
        client_view_drop(drop_first(r));
    pthread_mutex_destroy(&r->lock);
    free(r->views);
    free(r);
}

void closed_ring_add(struct closed_ring *r, struct client_view *v)
{
    if (r->max == 0) {
        client_view_drop(v);
        return;
    }
    pthread_mutex_lock(&r->lock);
    if (r->count == r->cap && r->cap < r->max)
        grow(r);
    while (r->count == r->cap || (r->count > 0 && r->subs + subs_of(v) > CLOSED_SUBS_TOTAL))
        client_view_drop(drop_first(r));
    r->views[(r->first + r->count) % r->cap] = v;
    r->count++;
    r->subs += subs_of(v);
    pthread_mutex_unlock(&r->lock);
}

struct client_view **closed_ring_all(struct closed_ring *r, size_t *count)
{
    pthread_mutex_lock(&r->lock);
    *count = r->count;
    struct client_view **all = r->count == 0 ? NULL : malloc(r->count * sizeof *all);
    for (size_t i = 0; all != NULL && i < r->count; i++)
        all[i] = client_view_ref(r->views[(r->first + i) % r->cap]);
    pthread_mutex_unlock(&r->lock);
    return all;
}
