#include "account/rate.h"

#include "base/duration.h"
#include "base/must.h"

#include <assert.h>
#include <stdlib.h>

/* A timer fires a little late. With a shorter burst than this, that delay would lower the rate. */
#define BURST_MIN_NS (NS_PER_SECOND / 50)
#define BURST_MAX_NS (INT64_MAX / 8)
#define CREDIT_NS    (60 * NS_PER_SECOND)
#define FAR_FUTURE   (INT64_MAX / 2) /* times saturate here */

enum { SWEEP_BUDGET = 8 }; /* slots and buckets that each new bucket examines */

struct user_bucket {
    struct table_item item; /* first */
    struct rate_bucket bucket;
    size_t gates;
    uint8_t name[];
};

enum level { LEVEL_USER, LEVEL_ACCOUNT, LEVELS };

struct rate_gate {
    struct rate_buckets *buckets;
    struct user_bucket *user; /* NULL: the connection uses `own` */
    struct rate_bucket own;
    struct rate_limit limits[LEVELS];
    int64_t burst_ns[LEVELS];
    unsigned reserved; /* the levels at which the waiting message has reserved its share */
    uint32_t size;     /* The size of the waiting message. */
    bool draining, lifted, early;
    int64_t credit_ns;
    int64_t held_until;
    uint64_t waits;
    int64_t wait_ns;
};

/* ---- one bucket ---- */

/* Returns the time in which the limit lets one burst through. */
static int64_t burst_ns(const struct rate_limit *l)
{
    if (l->burst == 0 || !rate_limit_applies(l))
        return NS_PER_SECOND;
    double ns = (double)l->burst * (double)NS_PER_SECOND / (double)(l->msgs > 0 ? l->msgs : l->bytes);
    return ns >= (double)BURST_MAX_NS ? BURST_MAX_NS : ns < (double)BURST_MIN_NS ? BURST_MIN_NS : (int64_t)ns;
}

/* Returns the smaller of two rates. 0 means no limit. */
static int64_t slower(int64_t a, int64_t b)
{
    return a == 0 || (b > 0 && b < a) ? b : a;
}

struct rate_limit rate_limit_within(const struct rate_limit *own, const struct rate_limit *most)
{
    struct rate_limit l = {slower(own->msgs, most->msgs), slower(own->bytes, most->bytes), 0, true};
    int64_t ns = burst_ns(own) < burst_ns(most) ? burst_ns(own) : burst_ns(most);
    double burst = (double)(l.msgs > 0 ? l.msgs : l.bytes) * (double)ns / (double)NS_PER_SECOND;
    if (ns != NS_PER_SECOND)
        l.burst = burst<1 ? 1 : burst>(double) RATE_LIMIT_MAX ? RATE_LIMIT_MAX : (int64_t)burst;
    return l;
}

/* Charges one message. Returns the time until which the bucket is then used up. */
static int64_t charge(struct rate_bucket *b, const struct rate_limit *l, uint32_t size, int64_t now)
{
    const uint64_t rates[2] = {(uint64_t)l->msgs, (uint64_t)l->bytes}, amounts[2] = {1, size};
    int64_t latest = now;
    for (int i = 0; i < 2; i++) {
        if (rates[i] == 0)
            continue;
        uint64_t scaled = amounts[i] * (uint64_t)NS_PER_SECOND + b->carry[i];
        int64_t from = b->used_until[i] > now ? b->used_until[i] : now, cost = (int64_t)(scaled / rates[i]);
        b->carry[i] = scaled % rates[i];
        b->used_until[i] = cost > FAR_FUTURE - from ? FAR_FUTURE : from + cost;
        latest = b->used_until[i] > latest ? b->used_until[i] : latest;
    }
    return latest;
}

static void refund(struct rate_bucket *b, const struct rate_limit *l, uint32_t size)
{
    if (l->msgs > 0)
        b->used_until[0] -= NS_PER_SECOND / l->msgs;
    if (l->bytes > 0)
        b->used_until[1] -= size * NS_PER_SECOND / l->bytes;
}

/* Cancels the waits that an earlier limit has caused. It grants no new burst. */
static void cancel_waits(struct rate_bucket *b, int64_t latest)
{
    for (int i = 0; i < 2; i++)
        b->used_until[i] = b->used_until[i] < latest ? b->used_until[i] : latest;
}

/* ---- an account's buckets ---- */

static bool keep_if_used(void *now, struct table_link *link)
{
    struct user_bucket *u = (struct user_bucket *)link;
    int64_t at = *(const int64_t *)now;
    if (u->gates > 0 || u->bucket.used_until[0] > at || u->bucket.used_until[1] > at)
        return true;
    free(u);
    return false;
}

/* Returns the user's token bucket, and counts one more connection that uses it. The caller holds the lock. */
static struct user_bucket *acquire_user_bucket(struct rate_buckets *b, slice name, int64_t now)
{
    struct user_bucket *u = table_get(&b->users, name);
    if (u == NULL) {
        size_t budget = SWEEP_BUDGET;
        if (table_sweep_some(&b->users, &b->sweep, &budget, keep_if_used, &now))
            b->sweep = 0;
        u = must_calloc(1, sizeof *u + name.len);
        table_put(&b->users, &u->item, slice_make(memcpy(u->name, name.ptr, name.len), name.len));
    }
    u->gates++;
    return u;
}

void rate_buckets_free(struct rate_buckets *b)
{
    table_free_items(&b->users);
}

uint64_t rate_buckets_lift(struct rate_buckets *b)
{
    atomic_store(&b->lifted, true);
    return atomic_load(&b->waits) + atomic_load(&b->passed);
}

/* ---- gates ---- */

static struct rate_bucket *bucket_of(struct rate_gate *g, unsigned level)
{
    return level == LEVEL_ACCOUNT ? &g->buckets->account : g->user != NULL ? &g->user->bucket : &g->own;
}

static bool same_limit(const struct rate_limit *a, const struct rate_limit *b)
{
    return a->msgs == b->msgs && a->bytes == b->bytes && a->burst == b->burst;
}

/* Attaches the gate to that user's bucket, or to its own for an empty name. The lock is held. */
static void change_user(struct rate_gate *g, slice name, int64_t now)
{
    struct user_bucket *u = name.len == 0 ? NULL : acquire_user_bucket(g->buckets, name, now);
    if (g->user != NULL)
        g->user->gates--;
    g->user = u;
}

void rate_gate_set(struct rate_gate **gate, struct rate_buckets *b, slice user,
                   const struct rate_limit *user_limit, const struct rate_limit *account_limit, int64_t now,
                   bool *changed)
{
    const struct rate_limit *limits[LEVELS] = {user_limit, account_limit};
    struct rate_gate *g = *gate;
    *changed = false;
    if (g == NULL && !rate_limit_applies(user_limit) && !rate_limit_applies(account_limit))
        return;
    if (g == NULL) {
        g = must_calloc(1, sizeof *g);
        g->buckets = b;
        *gate = g;
    }
    assert(g->buckets == b);
    latch_take(&b->lock);
    const struct user_bucket *before = g->user;
    change_user(g, rate_limit_applies(user_limit) ? user : SLICE_EMPTY, now);
    *changed = g->user != before;
    for (unsigned level = 0; level < LEVELS; level++) {
        if (same_limit(&g->limits[level], limits[level]))
            continue;
        g->burst_ns[level] = burst_ns(limits[level]);
        if (rate_limit_applies(&g->limits[level]) && (level == LEVEL_ACCOUNT || g->user == before))
            cancel_waits(bucket_of(g, level), now + g->burst_ns[level]);
        g->limits[level] = *limits[level];
        *changed = true;
    }
    latch_release(&b->lock);
    if (*changed) {
        g->reserved = 0;
        g->held_until = g->held_until < now ? g->held_until : now;
    }
    if (!rate_limit_applies(user_limit) && !rate_limit_applies(account_limit)) {
        rate_gate_free(g);
        *gate = NULL;
    }
}

void rate_gate_free(struct rate_gate *g)
{
    if (g == NULL)
        return;
    latch_take(&g->buckets->lock);
    for (unsigned level = 0; level < g->reserved; level++)
        refund(bucket_of(g, level), &g->limits[level], g->size);
    g->buckets->draining -= g->draining;
    change_user(g, SLICE_EMPTY, 0);
    latch_release(&g->buckets->lock);
    free(g);
}

static int64_t begin_wait(struct rate_gate *g, int64_t until, int64_t now)
{
    g->held_until = until;
    g->waits++;
    g->wait_ns = until - now > FAR_FUTURE - g->wait_ns ? FAR_FUTURE : g->wait_ns + (until - now);
    atomic_fetch_add_explicit(&g->buckets->waits, 1, memory_order_relaxed);
    atomic_fetch_add_explicit(&g->buckets->wait_ns, (uint64_t)(until - now), memory_order_relaxed);
    return until;
}

int64_t rate_gate_take(struct rate_gate *g, uint32_t size, int64_t now)
{
    bool lifted = g->lifted || atomic_load_explicit(&g->buckets->lifted, memory_order_relaxed);
    int64_t latest = lifted ? INT64_MAX : now + g->credit_ns;
    bool early = g->reserved > 0 && now < g->held_until;
    if (lifted)
        atomic_fetch_add_explicit(&g->buckets->passed, g->waits > 0, memory_order_relaxed);
    if (latest < g->held_until)
        return g->held_until;
    g->size = size;
    while (g->reserved < LEVELS) {
        unsigned level = g->reserved++;
        if (!rate_limit_applies(&g->limits[level]))
            continue;
        latch_take(&g->buckets->lock);
        int64_t until = charge(bucket_of(g, level), &g->limits[level], size, now) - g->burst_ns[level];
        latch_release(&g->buckets->lock);
        if (until > latest)
            return begin_wait(g, until, now);
        early |= until > now;
    }
    g->reserved = 0;
    g->early |= early;
    return 0;
}

void rate_gate_charge(struct rate_gate *g, uint32_t size, int64_t now)
{
    for (unsigned level = 0; g != NULL && level < LEVELS; level++) {
        latch_take(&g->buckets->lock);
        charge(bucket_of(g, level), &g->limits[level], size, now);
        latch_release(&g->buckets->lock);
    }
}

bool rate_gate_is_overdrawn(struct rate_gate *g, int64_t now)
{
    bool overdrawn = false;
    for (unsigned level = 0; g != NULL && level < LEVELS; level++) {
        int64_t most = now + g->burst_ns[level] + CREDIT_NS;
        latch_take(&g->buckets->lock);
        overdrawn |= bucket_of(g, level)->used_until[0] > most || bucket_of(g, level)->used_until[1] > most;
        latch_release(&g->buckets->lock);
    }
    return overdrawn;
}

bool rate_gate_begin_draining(struct rate_gate *g)
{
    latch_take(&g->buckets->lock);
    if (!g->draining && g->buckets->draining < RATE_DRAINING_MAX) {
        g->draining = true;
        g->buckets->draining++;
    }
    latch_release(&g->buckets->lock);
    return g->draining;
}

void rate_gate_grant_credit(struct rate_gate *g)
{
    g->credit_ns = CREDIT_NS;
}

void rate_gate_revoke_credit(struct rate_gate *g)
{
    g->credit_ns = 0;
}

void rate_gate_lift(struct rate_gate *g, int64_t now)
{
    if (!g->lifted)
        g->held_until = now;
    g->lifted = true;
}

bool rate_gate_has_credit(const struct rate_gate *g)
{
    return g->credit_ns > 0;
}

bool rate_gate_passed_early(const struct rate_gate *g)
{
    return g != NULL && g->early;
}

bool rate_gate_is_holding(const struct rate_gate *g)
{
    return g != NULL && g->reserved > 0;
}

bool rate_gate_held_since(const struct rate_gate *g, int64_t since)
{
    return g != NULL && g->waits > 0 && g->held_until > since;
}

struct rate_view rate_gate_view(const struct rate_gate *g)
{
    if (g == NULL)
        return (struct rate_view){.waits = 0};
    return (struct rate_view){.user = g->limits[LEVEL_USER],
                              .account = g->limits[LEVEL_ACCOUNT],
                              .waits = g->waits,
                              .wait_ns = g->wait_ns};
}
