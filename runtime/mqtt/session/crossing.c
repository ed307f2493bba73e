#include "mqtt/session/crossing.h"

#include "base/hash.h"
#include "base/must.h"
#include "mqtt/retained/retained.h"

#include <stdlib.h>

#define CHECK_INTERVAL_NS NS_PER_SECOND

/* BITS and HASHES size the Bloom filter. The retained values are checked once a second, CHECKS times. That
 * period is longer than a leader election can delay the storing of a retained value. */
enum { BITS = 8192, HASHES = 3, CHECKS = 12 };

struct mqtt_crossing {
    struct net_timer timer;
    uint64_t seed;
    /* A Bloom filter of the subjects of live messages, guarded by the outbox's lock. */
    uint8_t live[BITS / 8];
};

void mqtt_crossing_note_live(struct mqtt_crossing *x, slice subject)
{
    uint64_t hash = hash_bytes(subject, x->seed);
    for (int i = 0; i < HASHES; i++, hash /= BITS)
        x->live[hash % BITS / 8] |= (uint8_t)(1u << hash % 8);
}

static bool has_had_live_message(struct client *c, slice subject)
{
    const struct mqtt_crossing *x = mqtt_of(c)->crossing;
    uint64_t hash = hash_bytes(subject, x->seed);
    bool found = true;
    outbox_lock(&c->conn.out);
    for (int i = 0; i < HASHES; i++, hash /= BITS)
        found = found && (x->live[hash % BITS / 8] >> hash % 8 & 1) != 0;
    outbox_unlock(&c->conn.out);
    return found;
}

static void attach(struct client *c, struct mqtt_crossing *x)
{
    outbox_lock(&c->conn.out);
    mqtt_of(c)->crossing = x;
    outbox_unlock(&c->conn.out);
}

void mqtt_crossing_end(struct mqtt_session *s)
{
    struct mqtt_crossing *x = s->client != NULL ? mqtt_of(s->client)->crossing : NULL;
    if (x == NULL)
        return;
    net_disarm(s->loop, &x->timer);
    attach(s->client, NULL);
    free(x);
}

static bool is_missed_retained_value(struct mqtt_session *s, const struct mqtt_filter *f,
                                     const struct mqtt_message *m)
{
    return m->seq > f->crossed_after && m->seq <= f->crossed_through &&
           (m->qos == 0 || !mqtt_filter_is_stored(f)) &&
           !(mqtt_starts_with_wildcard(f->subject) && m->subject.ptr[0] == '$') &&
           !mqtt_retained_is_from_here(s->account->host, m->hdr) &&
           !has_had_live_message(s->client, m->subject);
}

/* Returns false on allocation failure. */
static bool queue_missed_retained_values(struct mqtt_session *s, struct mqtt_filter *f)
{
    struct mqtt_matches found;
    if (f->crossed_through <= f->crossed_after)
        return true;
    mqtt_retained_match(s->account->retained, f->subject, &found);
    bool ok = !found.failed;
    for (size_t i = 0; ok && i < found.count; i++) {
        if (is_missed_retained_value(s, f, found.items[i]))
            mqtt_queue_add_retained(s, f, found.items[i]);
    }
    mqtt_matches_free(&found);
    mqtt_order_update(s);
    mqtt_session_wake(s);
    return ok;
}

static void check_missed_retained_values(void *ctx)
{
    struct mqtt_session *s = ctx;
    bool ok = true, goes_on = false;
    if (s->closed)
        return;
    uint64_t last = mqtt_retained_last_seq(s->account->retained);
    MQTT_EACH_FILTER(s, f)
    {
        if (f->looks_left == 0)
            continue;
        f->looks_left--;
        ok = ok && queue_missed_retained_values(s, f);
        f->crossed_after = f->crossed_through;
        f->crossed_through = last;
        goes_on |= f->looks_left > 0;
    }
    if (!goes_on)
        mqtt_crossing_end(s);
    else if (ok)
        net_arm(s->loop, &mqtt_of(s->client)->crossing->timer, s->loop->now + CHECK_INTERVAL_NS,
                check_missed_retained_values, s);
    if (!ok)
        mqtt_fail(s->client, "out of memory");
}

void mqtt_crossing_watch(struct mqtt_session *s, struct mqtt_filter *f)
{
    if (s->account->host->alone || s->closed)
        return;
    bool is_running = mqtt_of(s->client)->crossing != NULL;
    f->crossed_after = f->crossed_through = mqtt_retained_last_seq(s->account->retained);
    f->looks_left = CHECKS;
    if (is_running)
        return;
    struct mqtt_crossing *x = must_calloc(1, sizeof *x);
    net_arm(s->loop, &x->timer, s->loop->now + CHECK_INTERVAL_NS, check_missed_retained_values, s);
    x->seed = s->account->host->seed;
    attach(s->client, x);
}
