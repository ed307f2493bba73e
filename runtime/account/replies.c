/* Records the reply subjects that a connection has received. It may answer them, or use them as its own. */
#include "account/permissions_private.h"

#include "base/duration.h"
#include "base/must.h"

#include <stdlib.h>

#define PRUNE_EVERY_NS NS_PER_SECOND

/* One open reply. In the table and in the list by age. */
struct permissions_reply {
    struct table_link link; /* first */
    struct permissions_reply *older, *newer;
    int64_t since;
    int64_t used;      /* responses so far, less the allowance of each further request with this subject */
    uint32_t forwards; /* How many more times the client may pass this subject on as a request's reply. */
    uint32_t len;
    uint8_t subject[];
};

void permissions_replies_free(struct permissions_replies *r)
{
    table_free_items(&r->table);
    *r = (struct permissions_replies){0};
}

bool permissions_tracks_replies(const struct permissions *p)
{
    return p != NULL && p->responses;
}

static struct permissions_reply *find(const struct permissions_replies *r, slice subject)
{
    struct table_link *link = table_first(&r->table, table_hash(&r->table, subject));
    for (; link != NULL; link = table_next(link)) {
        struct permissions_reply *e = CONTAINER_OF(link, struct permissions_reply, link);
        if (slice_eq(slice_make(e->subject, e->len), subject))
            return e;
    }
    return NULL;
}

static void list_add(struct permissions_replies *r, struct permissions_reply *e)
{
    e->older = r->newest;
    e->newer = NULL;
    *(r->newest != NULL ? &r->newest->newer : &r->oldest) = e;
    r->newest = e;
}

static void list_drop(struct permissions_replies *r, struct permissions_reply *e)
{
    *(e->older != NULL ? &e->older->newer : &r->oldest) = e->newer;
    *(e->newer != NULL ? &e->newer->older : &r->newest) = e->older;
}

static void reply_drop(struct permissions_replies *r, struct permissions_reply *e)
{
    table_remove(&r->table, &e->link);
    list_drop(r, e);
    r->bytes -= e->len;
    free(e);
}

static bool is_expired(const struct permissions *p, const struct permissions_reply *e, int64_t now)
{
    return p->response_ns >= 0 && now - e->since > p->response_ns;
}

static bool spent(const struct permissions *p, const struct permissions_reply *e, int64_t now)
{
    return (p->max_responses >= 0 && e->used >= p->max_responses) || is_expired(p, e, now);
}

/* Drops what can never be used again when there are many or a while has passed; always keeps the bounds. */
static void prune(const struct permissions *p, struct permissions_replies *r, int64_t now)
{
    if (r->table.count > PERMISSIONS_REPLIES_PRUNE && now - r->pruned >= PRUNE_EVERY_NS) {
        r->pruned = now;
        for (struct permissions_reply *e = r->oldest, *newer; e != NULL; e = newer) {
            newer = e->newer;
            if (spent(p, e, now) && (e->forwards == 0 || now - e->since > PRUNE_EVERY_NS))
                reply_drop(r, e);
        }
    }
    const size_t most = p->responses ? PERMISSIONS_REPLIES_MAX : PERMISSIONS_REPLIES_PRUNE;
    while (r->oldest != NULL &&
           (r->table.count >= most || r->bytes > PERMISSIONS_REPLIES_BYTES || is_expired(p, r->oldest, now)))
        reply_drop(r, r->oldest);
}

/* Adds the allowance of one more request to an open reply, and restarts its time. */
static void renew(const struct permissions *p, struct permissions_replies *r, struct permissions_reply *e,
                  int64_t now)
{
    if (spent(p, e, now))
        e->used = 0;
    else if (p->max_responses > 0 && e->used > INT64_MIN + p->max_responses)
        e->used -= p->max_responses;
    e->forwards += e->forwards < UINT32_MAX;
    e->since = now;
    list_drop(r, e);
    list_add(r, e);
}

/* Returns whether the reply subject needs no record: the user lacks allow_responses and may use any inbox. */
static inline bool is_inbox_allowed_without_record(const struct permissions *p, slice reply)
{
    return !p->responses && p->names_shared_inbox && slice_starts(reply, SLICE_LIT("_INBOX."));
}

bool permissions_would_record_reply(const struct permissions *p, slice reply)
{
    if (p == NULL || is_inbox_allowed_without_record(p, reply))
        return false;
    if (p->responses)
        return !permissions_publish_static(p, reply);
    return slice_starts(reply, SLICE_LIT("_INBOX")) && !p->publish.allows_nothing && !p->has_grants &&
           !permissions_publish_static(p, reply) && !permissions_receive(p, reply, SLICE_EMPTY);
}

static __attribute__((noinline)) void note(const struct permissions *p, struct permissions_replies *r,
                                           slice reply, int64_t now)
{
    if (!permissions_would_record_reply(p, reply))
        return;
    struct permissions_reply *e = find(r, reply);
    if (e != NULL) {
        renew(p, r, e, now);
        return;
    }
    prune(p, r, now);
    if (r->table.count == 0) /* The records can outlive these permissions. */
        r->table.seed = p->seed;
    e = must_malloc(sizeof(*e) + reply.len);
    *e = (struct permissions_reply){.since = now, .forwards = 1, .len = (uint32_t)reply.len};
    memcpy(e->subject, reply.ptr, reply.len);
    table_add(&r->table, &e->link, table_hash(&r->table, reply));
    list_add(r, e);
    r->bytes += reply.len;
}

/* Most reply subjects need not be recorded, so the slow path is in `note`, which is never inlined. */
void permissions_note_reply(const struct permissions *p, struct permissions_replies *r, slice reply,
                            int64_t now)
{
    if (p != NULL && !is_inbox_allowed_without_record(p, reply))
        note(p, r, reply, now);
}

bool permissions_respond(const struct permissions *p, struct permissions_replies *r, slice subject,
                         int64_t now)
{
    if (!permissions_tracks_replies(p) || r->table.count == 0)
        return false;
    struct permissions_reply *e = find(r, subject);
    if (e == NULL || spent(p, e, now))
        return false;
    e->used++;
    return true;
}

bool permissions_could_respond(const struct permissions *p, struct permissions_replies *r, slice subject,
                               int64_t now)
{
    if (!permissions_tracks_replies(p) || r->table.count == 0)
        return false;
    const struct permissions_reply *e = find(r, subject);
    return e != NULL && !spent(p, e, now);
}

bool permissions_may_forward_reply(const struct permissions *p, struct permissions_replies *r, slice reply,
                                   int64_t now, bool count)
{
    struct permissions_reply *e = r->table.count == 0 ? NULL : find(r, reply);
    if (e == NULL || e->forwards == 0 || is_expired(p, e, now))
        return false;
    e->forwards -= count;
    if (e->forwards == 0 && !p->responses)
        reply_drop(r, e);
    return true;
}
