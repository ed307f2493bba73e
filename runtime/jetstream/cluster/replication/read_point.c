#include "jetstream/cluster/replication/read_point.h"

#include <string.h>

/* ---- terms ---- */

static struct read_voice *voice_of(struct read_point *p, raft_id id)
{
    for (size_t i = 0; i < READ_VOICES; i++) {
        struct read_voice *v = &p->voices[i];
        if (v->id == 0)
            v->id = id;
        if (v->id == id)
            return v;
    }
    return NULL;
}

void read_point_told_term(struct read_point *p, raft_id from, uint64_t term)
{
    struct read_voice *v = from == 0 ? NULL : voice_of(p, from);
    if (v != NULL && v->owed > 0 && --v->owed == 0 && p->open)
        v->term = term;
}

static bool is_member(const struct read_scene *s, raft_id id)
{
    size_t i = 0;
    while (i < s->member_count && s->members[i] != id)
        i++;
    return i < s->member_count;
}

/* Can nobody but the leader of that term have acknowledged anything? */
static bool is_alone(const struct read_point *p, const struct read_scene *s, uint64_t term)
{
    uint32_t count = is_member(s, s->self);
    if (s->term > term)
        return false;
    for (size_t i = 0; i < READ_VOICES; i++) {
        const struct read_voice *v = &p->voices[i];
        if (v->term > term)
            return false;
        count += v->term > 0 && is_member(s, v->id);
    }
    return count >= s->quorum;
}

/* ---- the leader's place ---- */

void read_point_told(struct read_point *p, uint32_t number, raft_id leader, uint64_t term, uint64_t index)
{
    struct read_voice *v = leader == 0 ? NULL : voice_of(p, leader);
    if (!p->open || number != p->number || v == NULL || (p->known && term <= p->term))
        return;
    v->term = term;
    p->speaks = leader;
    p->known = true;
    p->by_sequence = false;
    p->term = term;
    p->place = index;
}

void read_point_told_sequence(struct read_point *p, uint32_t number, raft_id from, uint64_t last,
                              const struct read_scene *s)
{
    if (!p->open || number != p->number || p->known || from != s->leader || from == 0 || from == p->speaks)
        return;
    p->known = p->by_sequence = true;
    p->term = s->term;
    p->place = last;
}

bool read_point_reached(const struct read_point *p, const struct read_scene *s)
{
    return p->place <= (p->by_sequence ? s->last : s->processed);
}

/* ---- questions ---- */

static void ask(struct read_point *p, const struct read_link *link, const struct read_scene *s, int64_t now)
{
    bool plain = s->leader != 0 && s->leader == p->speaks; /* he knows our words */
    bool first = p->tries == 0;
    for (size_t i = 0; i < READ_VOICES; i++)
        p->voices[i].term = 0;
    p->known = false;
    p->waits = p->age = 0;
    p->asked_leader = s->leader;
    p->asked_term = s->term;
    p->asked_leading = s->leads;
    p->number = (p->number + 1) % 1000000000;
    p->again = now + READ_AGAIN;
    if (!s->leads)
        link->ask_leader(link->ctx, p->number);
    if (!s->leads && !(plain && first))
        link->ask_all(link->ctx, p->number);
    if (!s->leads && plain && first && s->quorum <= 2 && is_member(s, s->self))
        return;
    if (!first)
        memset(p->voices, 0, sizeof p->voices);
    for (size_t i = 0; i < READ_VOICES; i++)
        p->voices[i].owed++;
    link->ask_terms(link->ctx, !first);
}

static enum read_verdict end(struct read_point *p)
{
    read_point_forget(p);
    p->timeout = p->blind ? 1 : p->age + 1;
    return p->blind ? READ_STALE : READ_NOW;
}

/* Repeats the question after its timeout, or at once if the leader has changed. */
static void ask_when_due(struct read_point *p, const struct read_link *link, const struct read_scene *s,
                         int64_t now)
{
    bool changed = s->leader != p->asked_leader || s->term != p->asked_term || s->leads != p->asked_leading;
    if (!changed && ++p->age < p->timeout) {
        p->again = now + READ_AGAIN;
        return;
    }
    p->timeout = changed ? 1 : 2 * p->age < READ_TIMEOUT_MAX ? 2 * p->age : READ_TIMEOUT_MAX;
    ask(p, link, s, now);
}

/* Handles a tick. */
static enum read_verdict be_late(struct read_point *p, const struct read_link *link,
                                 const struct read_scene *s, int64_t now, bool sure)
{
    if (sure) { /* there is one, and we are not so far */
        p->again = now + READ_AGAIN;
        return ++p->waits >= READ_BEHIND ? READ_LATE : READ_WAIT;
    }
    if (++p->tries >= READ_PATIENCE && s->leader == 0) {
        p->blind = true;
        return end(p);
    }
    ask_when_due(p, link, s, now);
    return READ_WAIT;
}

enum read_verdict read_point_turn(struct read_point *p, const struct read_link *link,
                                  const struct read_scene *s, int64_t now)
{
    p->blind = p->blind && s->leader == 0;
    if (p->blind)
        return end(p);
    if (!p->open) {
        p->open = true;
        ask(p, link, s, now);
    }
    bool sure = s->leads ? is_alone(p, s, s->term) : p->known && is_alone(p, s, p->term);
    if (sure && (s->leads || read_point_reached(p, s)))
        return end(p);
    return now < p->again ? READ_WAIT : be_late(p, link, s, now, sure);
}
