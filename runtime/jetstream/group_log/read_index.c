#include "jetstream/group_log/read_index.h"

#include <string.h>

/* ---- terms ---- */

static struct read_response *response_of(struct read_index *p, raft_id id)
{
    for (size_t i = 0; i < READ_PEERS_MAX; i++) {
        struct read_response *v = &p->responses[i];
        if (v->id == 0)
            v->id = id;
        if (v->id == id)
            return v;
    }
    return NULL;
}

void read_index_on_term(struct read_index *p, raft_id from, uint64_t term)
{
    struct read_response *v = from == 0 ? NULL : response_of(p, from);
    if (v != NULL && v->owed > 0 && --v->owed == 0 && p->open)
        v->term = term;
}

static bool is_member(const struct read_view *s, raft_id id)
{
    size_t i = 0;
    while (i < s->member_count && s->members[i] != id)
        i++;
    return i < s->member_count;
}

/* Returns whether a quorum has confirmed that no term after `term` exists. */
static bool quorum_confirms_term(const struct read_index *p, const struct read_view *s, uint64_t term)
{
    uint32_t count = !s->forgot && is_member(s, s->self);
    if (s->term > term)
        return false;
    for (size_t i = 0; i < READ_PEERS_MAX; i++) {
        const struct read_response *v = &p->responses[i];
        if (v->term > term)
            return false;
        count += v->term > 0 && is_member(s, v->id);
    }
    return count >= s->quorum;
}

/* ---- the leader's read index ---- */

void read_index_on_leader_reply(struct read_index *p, uint32_t number, raft_id leader, uint64_t term,
                                uint64_t index)
{
    struct read_response *v = leader == 0 ? NULL : response_of(p, leader);
    if (!p->open || number != p->number || v == NULL || (p->known && term <= p->term))
        return;
    v->term = term;
    p->known = true;
    p->by_sequence = false;
    p->term = term;
    p->place = index;
}

void read_index_on_sequence(struct read_index *p, uint32_t number, raft_id from, uint64_t last,
                            const struct read_view *s)
{
    if (!p->open || number != p->number || p->known || from != s->leader || !s->go_leads)
        return;
    p->known = p->by_sequence = true;
    p->term = s->term;
    p->place = last;
}

bool read_index_reached(const struct read_index *p, const struct read_view *s)
{
    return p->place <= (p->by_sequence ? s->last : s->processed);
}

/* ---- requests ---- */

static void send_request(struct read_index *p, const struct read_link *link, const struct read_view *s,
                         int64_t now)
{
    bool first = p->tries == 0;
    for (size_t i = 0; i < READ_PEERS_MAX; i++)
        p->responses[i].term = 0;
    p->known = false;
    p->waits = p->age = 0;
    p->request_leader = s->leader;
    p->request_term = s->term;
    p->request_leading = s->leads;
    p->number = (p->number + 1) % 1000000000;
    p->again = now + READ_TICK;
    if (!s->leads)
        (s->go_leads ? link->request_sequences : link->request_index)(link->ctx, p->number);
    /* The first attempt needs no request for terms if the quorum is two. A midge leader's reply contains its
     * term, and the leader and this replica form that quorum. */
    if (!s->leads && !s->go_leads && s->leader != 0 && first && s->quorum <= 2 && !s->forgot &&
        is_member(s, s->self))
        return;
    bool discards = !first || p->abandoned;
    p->abandoned = false;
    if (discards)
        memset(p->responses, 0, sizeof p->responses);
    for (size_t i = 0; i < READ_PEERS_MAX; i++)
        p->responses[i].owed++;
    link->request_terms(link->ctx, discards);
}

static enum read_verdict end(struct read_index *p, int64_t now)
{
    p->again = now + READ_TICK;
    p->open = false;
    p->tries = 0;
    p->timeout = p->leaderless ? 1 : p->age + 1;
    return p->leaderless ? READ_STALE : READ_NOW;
}

/* Repeats the request after its timeout, or at once if the leader or the term has changed. */
static void repeat_when_due(struct read_index *p, const struct read_link *link, const struct read_view *s,
                            int64_t now)
{
    bool changed =
        s->leader != p->request_leader || s->term != p->request_term || s->leads != p->request_leading;
    if (!changed && ++p->age < p->timeout) {
        p->again = now + READ_TICK;
        return;
    }
    p->timeout = changed ? 1 : 2 * p->age < READ_TIMEOUT_MAX ? 2 * p->age : READ_TIMEOUT_MAX;
    send_request(p, link, s, now);
}

/* Handles a tick of a round that is not complete, and returns the verdict. `sure` says that a quorum has
 * confirmed the leader's term. */
static enum read_verdict handle_tick(struct read_index *p, const struct read_link *link,
                                     const struct read_view *s, int64_t now, bool sure)
{
    if (sure) { /* The leader is confirmed, but this replica has not applied its read index yet. */
        p->again = now + READ_TICK;
        return ++p->waits >= READ_LAG_TICKS ? READ_LATE : READ_WAIT;
    }
    if (++p->tries >= READ_LEADERLESS_TICKS && s->leader == 0) {
        p->leaderless = true;
        return end(p, now);
    }
    repeat_when_due(p, link, s, now);
    return READ_WAIT;
}

enum read_verdict read_index_turn(struct read_index *p, const struct read_link *link,
                                  const struct read_view *s, int64_t now)
{
    p->leaderless = p->leaderless && s->leader == 0;
    if (p->leaderless)
        return end(p, now);
    if (!p->open) {
        p->open = true;
        send_request(p, link, s, now);
    }
    bool sure =
        s->leads ? quorum_confirms_term(p, s, s->term) : p->known && quorum_confirms_term(p, s, p->term);
    if (sure && (s->leads || read_index_reached(p, s)))
        return end(p, now);
    return now < p->again ? READ_WAIT : handle_tick(p, link, s, now, sure);
}
