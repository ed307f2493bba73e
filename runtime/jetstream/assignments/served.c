#include "jetstream/assignments/served.h"

#include "base/hash.h"
#include "store/format/bytes.h"

#define LIFETIME INT64_C(600000000000) /* Ten minutes. No route stalls that long without being closed. */

/* A notice has the request's hash, its id and its age in nanoseconds: eight bytes each, little-endian. */
enum { NOTICE_LEN = 24 };

static uint64_t hash_of(const struct internal_msg *m)
{
    return hash_bytes(m->data, hash_bytes(m->reply, hash_bytes(m->subject, 0)));
}

static bool is_recent(const struct served_request *r, int64_t now)
{
    return r->state != SERVED_NONE && now - r->at < LIFETIME;
}

/* Returns the newest record of such a request in that state, or NULL. */
static struct served_request *find(struct served *s, uint64_t hash, enum served_state state, int64_t now)
{
    for (size_t back = 1; back <= SERVED_MAX; back++) {
        struct served_request *r = &s->ring[(s->next + SERVED_MAX - back) % SERVED_MAX];
        if (r->hash == hash && r->state == state && is_recent(r, now))
            return r;
    }
    return NULL;
}

static void add(struct served *s, struct served_request r)
{
    s->ring[s->next] = r;
    s->next = (s->next + 1) % SERVED_MAX;
}

static void send_notice(const struct served *s, const struct served_request *r, int64_t now)
{
    uint8_t body[NOTICE_LEN];
    put_u64(body, r->hash);
    put_u64(body + 8, r->id);
    put_u64(body + 16, now > r->at ? (uint64_t)(now - r->at) : 0);
    s->send(s->ctx, slice_make(body, sizeof body));
}

bool served_is_late(struct served *s, const struct internal_msg *m, int64_t now)
{
    struct served_request *r = find(s, hash_of(m), SERVED_NOTICE, now);
    if (r == NULL)
        add(s, (struct served_request){.state = SERVED_COPY, .hash = hash_of(m), .at = m->came});
    else
        r->state = SERVED_BOTH;
    return r != NULL;
}

void served_announce(struct served *s, const struct internal_msg *m, int64_t now)
{
    struct served_request *r = find(s, hash_of(m), SERVED_COPY, now);
    if (r == NULL)
        return;
    r->state = SERVED_BOTH;
    r->id = ++s->last_id;
    send_notice(s, r, now);
}

void served_announce_relayed(struct served *s, const struct internal_msg *m, int64_t now)
{
    struct served_request r = {SERVED_NOTICE, hash_of(m), 0, now};
    if (find(s, r.hash, SERVED_COPY, now) != NULL) {
        served_announce(s, m, now);
    } else if (find(s, r.hash, SERVED_NOTICE, now) == NULL && find(s, r.hash, SERVED_BOTH, now) == NULL) {
        r.id = ++s->last_id;
        add(s, r);
        send_notice(s, &r, now);
    }
}

void served_repeat(const struct served *s, int64_t now)
{
    for (size_t i = 0; i < SERVED_MAX; i++) {
        if (is_recent(&s->ring[i], now) && s->ring[i].state != SERVED_COPY)
            send_notice(s, &s->ring[i], now);
    }
}

void served_receive(struct served *s, slice notice, int64_t now)
{
    if (notice.len != NOTICE_LEN)
        return;
    uint64_t hash = get_u64(notice.ptr), id = get_u64(notice.ptr + 8), age = get_u64(notice.ptr + 16);
    /* The request predates this server's subscription, so no copy of it can arrive here. */
    if (age > (uint64_t)(now - s->since))
        return;
    for (size_t i = 0; i < SERVED_MAX; i++) {
        if (s->ring[i].id == id)
            return;
    }
    struct served_request *r = find(s, hash, SERVED_COPY, now);
    if (r == NULL) {
        add(s, (struct served_request){SERVED_NOTICE, hash, id, now - (int64_t)age});
        return;
    }
    r->state = SERVED_BOTH;
    r->id = id;
}
