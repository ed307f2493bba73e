/* Sends PINGs, measures the round trip, and closes a link whose peer no longer replies. */
#include "fabric/link/link_private.h"

#include "base/duration.h"

/* The time that a peer has to respond to a liveness check, in addition to two round trips. */
#define LIVENESS_TIMEOUT (3 * NS_PER_SECOND)

static void arm_ping(struct link *l, int64_t wait);

void link_ping(struct link *l)
{
    l->pings_out++;
    l->pongs_owed++;
    l->pinged = env_mono_ns(l->params->env);
    net_conn_send(&l->conn, SLICE_LIT("PING\r\n"));
}

static int64_t ping_interval(const struct link *l)
{
    int64_t wait = link_settings_of(l->params)->ping_interval, most = l->kind->ping_interval_max;
    return most > 0 && wait > most ? most : wait;
}

/* Returns whether recent traffic makes a PING unnecessary. A PING is still sent once an hour to measure the
 * round-trip time. */
static bool needs_no_ping(const struct link *l)
{
    int64_t now = l->conn.loop->now;
    return l->kind->skips_pings && l->dial == NULL && l->lively > 0 && now - l->lively < ping_interval(l) &&
           atomic_load_explicit(&l->rtt, memory_order_relaxed) > 0 && now - l->pinged < 3600 * NS_PER_SECOND;
}

static void on_ping_due(void *ctx)
{
    struct link *l = ctx;
    if (l->kind->held_since != NULL && l->kind->held_since(l, l->conn.loop->now - ping_interval(l))) {
        /* The rate limit has paused reading, so the peer's PINGs and PONGs are queued after its unread
         * messages. Neither side must consider the other stale. */
        l->pings_out = 0;
        net_conn_send(&l->conn, SLICE_LIT("PONG\r\n"));
        arm_ping(l, ping_interval(l));
        return;
    }
    if (needs_no_ping(l)) {
        arm_ping(l, ping_interval(l));
        return;
    }
    if (l->silent || l->pings_out >= link_settings_of(l->params)->ping_max) {
        link_refuse_stale(l, "Stale Connection");
        return;
    }
    link_ping(l);
    arm_ping(l, ping_interval(l));
}

/* The end of a link disarms its timers only once, so a closed link must arm none. */
static void arm_ping(struct link *l, int64_t wait)
{
    if (l->conn.closing)
        return;
    net_arm(l->conn.loop, &l->ping_timer, l->conn.loop->now + wait, on_ping_due, l);
}

/* Schedules the first PING. It comes early because it measures the round-trip time, and has jitter so that
 * servers do not all send it at once. */
void link_begin_pinging(struct link *l)
{
    if (l->silent) {
        arm_ping(l, duration_times(ping_interval(l), (int64_t)link_settings_of(l->params)->ping_max + 1));
        return;
    }
    int64_t wait = ping_interval(l) < NS_PER_SECOND ? ping_interval(l) : NS_PER_SECOND;
    uint32_t random;
    env_random(l->params->env, &random, sizeof random);
    arm_ping(l, wait + wait / 5 * (random % 1000) / 1000);
}

void link_may_ping(struct link *l)
{
    if (l->silent && !l->conn.closing) {
        l->silent = false;
        link_begin_pinging(l);
    }
}

void link_on_pong(struct link *l)
{
    int64_t rtt = env_mono_ns(l->params->env) - l->pinged;
    l->pings_out = 0;
    if (l->pongs_owed > 0 && --l->pongs_owed == 0)
        atomic_store(&l->drained, l->pinged);
    atomic_store_explicit(&l->rtt, rtt, memory_order_relaxed);
    if (l->pack != NULL && l->compression.mode == COMPRESSION_AUTO)
        link_choose_compression_level(l, rtt);
}

static void end_liveness_check(void *ctx)
{
    struct link *l = ctx;
    if (atomic_load_explicit(&l->last, memory_order_relaxed) == l->last_when_doubted)
        link_refuse_stale(l, "Stale Connection");
    else
        arm_ping(l, ping_interval(l));
    l->last_when_doubted = 0;
}

/* Sends the PING of a liveness check and arms its timeout. A further request during the check must not
 * postpone that timeout. */
void link_begin_liveness_check(struct link *l)
{
    struct net_loop *loop = l->conn.loop;
    if (l->last_when_doubted != 0 || l->conn.closing || l->conn.parked > 0)
        return;
    l->last_when_doubted = atomic_load_explicit(&l->last, memory_order_relaxed);
    link_ping(l);
    if (!l->conn.closing)
        net_arm(loop, &l->ping_timer, loop->now + LIVENESS_TIMEOUT + 2 * atomic_load(&l->rtt),
                end_liveness_check, l);
}
