/* Notices a member that has run with a quorum which our history lacks, although that elected no meta leader.
 *
 * Streams can acknowledge messages before the meta leader records a restart (restarts.c). So a server that
 * starts records a *meeting* as soon as it has hellos from a quorum, and *claims* it until it has a meta
 * leader. Servers store and pass on each member's last meeting, unless they have a restart that the meeting
 * had not reached. The quorum of a later restart has a participant, so its leader learns of the meeting, and
 * a follower takes its leader's records. A claim that a later restart lacks therefore shows a rollback. The
 * side whose clocks were later waits, whether it has the claim or the restart.
 *
 * Two servers are a quorum of a stream. If they are none of the meta group, they claim their last meetings
 * again. A member that knows a later meeting of theirs then sees that they have run after losing it.
 *
 * The exception is a meeting that all other participants have lost in a crash. The servers then wait for a
 * further member, although they need not. */
#include "jetstream/raft_groups/manager_private.h"

#include "store/format/bytes.h"

/* The fields of a meeting, 8 bytes each. The upper half of MARK counts the server's meetings, and the lower
 * half is random. REACHED is the highest term of the participants' last meta entries. */
enum { SERVER = 0, MARK = 8, REACHED = 16 };
/* Offsets in a hello: the term of the sender's last entry, `claim`, and the meetings' count and list. */
enum { PART_TERM = 0, PART_CLAIM = 8, PART_COUNT = 16, PART_LIST = JS_MEETINGS_HEAD };
static const struct js_list_file file = {"meetings", "the starts of the members", JS_MEETING_SIZE,
                                         JS_MEETINGS_MAX};

static void save(const struct js_cluster *c)
{
    js_list_file_save(c, &file, c->meetings.claim, slice_make(c->meetings.list, c->meetings.len));
}

int js_startup_quorums_load(struct js_cluster *c)
{
    struct js_meetings *m = &c->meetings;
    const int error = js_list_file_load(c, &file, &m->claim, m->list, &m->len);
    m->was_claimed = m->claim != 0;
    return error;
}

/* ---- the list ---- */

static slice own_startup_quorum_records(const struct js_cluster *c)
{
    return slice_make(c->meetings.list, c->meetings.len);
}

/* Finds the list of meetings in a hello. Returns false if there is none. */
static bool parse_startup_quorum_records(slice part, slice *list)
{
    const size_t len = part.len >= PART_LIST ? (size_t)get_u32(part.ptr + PART_COUNT) * JS_MEETING_SIZE : 0;
    const bool valid = part.len >= PART_LIST + len && len <= JS_MEETINGS_MAX;
    *list = valid ? slice_make(part.ptr + PART_LIST, len) : SLICE_EMPTY;
    return valid;
}

/* Returns 0 if the list has no meeting of that server. */
static uint64_t startup_quorum_field_of_server(slice list, raft_id server, size_t field)
{
    for (size_t at = 0; at < list.len; at += JS_MEETING_SIZE) {
        if (raft_id_of((const char *)list.ptr + at + SERVER) == server)
            return get_u64(list.ptr + at + field);
    }
    return 0;
}

static bool is_among(const struct raft_peers *peers, raft_id server)
{
    for (uint32_t i = 0; i < peers->count; i++) {
        if (peers->ids[i] == server)
            return true;
    }
    return false;
}

/* Stores a member's latest meeting, and drops the meetings of removed members. */
static void put(struct js_meetings *m, const struct raft_peers *members, const uint8_t *meeting)
{
    size_t len = 0;
    for (size_t at = 0; at < m->len; at += JS_MEETING_SIZE) {
        const raft_id server = raft_id_of((const char *)m->list + at + SERVER);
        if (server == raft_id_of((const char *)meeting + SERVER) || !is_among(members, server))
            continue;
        memmove(m->list + len, m->list + at, JS_MEETING_SIZE);
        len += JS_MEETING_SIZE;
    }
    m->len = len < JS_MEETINGS_MAX ? len + JS_MEETING_SIZE : len;
    memcpy(m->list + m->len - JS_MEETING_SIZE, meeting, JS_MEETING_SIZE);
}

static bool has_restart_between_terms(uint64_t term, uint64_t earlier)
{
    return term > earlier && term - earlier > RAFT_TERM_LEAP;
}

/* ---- this server's meeting ---- */

struct attendance {
    uint32_t count;
    uint64_t reached, clock; /* The members' highest last-entry term, and earliest clock. */
};

/* Counts this server and the members present, unless their last term shows a restart after `limit`. */
static struct attendance count_meeting_participants(const struct js_cluster *c, const struct raft_status *s,
                                                    uint64_t limit)
{
    const struct js_restarts *r = &c->restarts;
    struct attendance a = {1, s->pterm, r->unled != 0 && r->unled < r->started ? r->unled : r->started};
    for (size_t i = 0; i < c->identity.count; i++) {
        const struct js_hello *h = &c->identity.hellos[i];
        if (!h->meets || h->until <= c->api_loop->now || has_restart_between_terms(h->last_term, limit))
            continue;
        a.count++;
        a.reached = h->last_term > a.reached ? h->last_term : a.reached;
        a.clock = h->clock != 0 && h->clock < a.clock ? h->clock : a.clock;
    }
    return a;
}

/* Records a meeting once a quorum is present. Returns true if the meeting or `claim` is new. If the members
 * that lack a later restart are a quorum by themselves, their meeting replaces the earlier one. */
static bool record_startup_quorum(struct js_cluster *c, const struct raft_status *s)
{
    struct js_meetings *m = &c->meetings;
    if (s->had_leader || s->pindex == 0)
        return false;
    struct attendance a = count_meeting_participants(c, s, s->pterm);
    const bool claims_again = a.count > 1 && a.count < s->quorum && m->claim == 0;
    if (claims_again)
        m->claim = a.clock;
    if (a.count < s->quorum)
        a = count_meeting_participants(c, s, UINT64_MAX);
    if (a.count < s->quorum ||
        (m->has_met &&
         !has_restart_between_terms(
             startup_quorum_field_of_server(own_startup_quorum_records(c), c->self, REACHED), a.reached)))
        return claims_again;
    uint8_t meeting[JS_MEETING_SIZE];
    uint32_t random;
    env_random(c->options.env, &random, sizeof random);
    memcpy(meeting + SERVER, &c->self, sizeof c->self);
    put_u64(meeting + MARK,
            ((startup_quorum_field_of_server(own_startup_quorum_records(c), c->self, MARK) >> 32) + 1) << 32 |
                random);
    put_u64(meeting + REACHED, a.reached);
    put(m, &s->peers, meeting);
    m->claim = a.clock;
    m->has_met = true;
    m->was_claimed = false;
    return true;
}

void js_startup_quorums_on_meta_leader(struct js_cluster *c)
{
    if (c->meetings.claim == 0)
        return;
    c->meetings.claim = 0;
    save(c);
}

/* ---- hellos ---- */

size_t js_startup_quorums_encode(const struct js_cluster *c, uint8_t *out)
{
    const struct js_meetings *m = &c->meetings;
    put_u64(out + PART_TERM, js_group_state(c->meta.group).pterm);
    put_u64(out + PART_CLAIM, m->claim);
    put_u32(out + PART_COUNT, (uint32_t)(m->len / JS_MEETING_SIZE));
    memcpy(out + PART_LIST, m->list, m->len);
    return PART_LIST + m->len;
}

/* Returns whether `other` has neither the meeting that `list` has for the server, nor a later one. */
static bool lacks_startup_quorum_of_server(slice list, slice other, raft_id server)
{
    const uint64_t mark = startup_quorum_field_of_server(list, server, MARK),
                   known = startup_quorum_field_of_server(other, server, MARK);
    return known != mark && known >> 32 <= mark >> 32;
}

void js_startup_quorums_compare_with_member(const struct js_cluster *c, struct js_hello *h, slice restarts)
{
    const struct js_meetings *m = &c->meetings;
    const slice own = own_startup_quorum_records(c), part = js_restarts_skip_encoded_history(restarts);
    slice list;
    if (!parse_startup_quorum_records(part, &list))
        return;
    const uint64_t claim = get_u64(part.ptr + PART_CLAIM), restart = js_restarts_newest_term(c),
                   reached = startup_quorum_field_of_server(own, c->self, REACHED);
    const bool claims_conflict = claim != 0 && m->claim != 0 &&
                                 lacks_startup_quorum_of_server(own, list, c->self) &&
                                 lacks_startup_quorum_of_server(list, own, h->server);
    h->last_term = get_u64(part.ptr + PART_TERM);
    h->branched |=
        h->leader == 0 && claim != 0 && !has_restart_between_terms(claim, restart) &&
        has_restart_between_terms(restart, startup_quorum_field_of_server(list, h->server, REACHED)) &&
        startup_quorum_field_of_server(list, h->server, MARK) !=
            startup_quorum_field_of_server(own, h->server, MARK);
    h->branched |=
        m->was_claimed && lacks_startup_quorum_of_server(own, list, c->self) &&
        (has_restart_between_terms(m->claim, js_restarts_earliest_start_after_term(restarts, reached)) ||
         (claims_conflict && has_restart_between_terms(m->claim, claim)));
    /* A server that lacks our last meeting must not count: a new meeting would hide the rollback. */
    h->meets = !h->branched && !(claims_conflict && has_restart_between_terms(claim, m->claim)) &&
               (m->claim == 0 || !has_restart_between_terms(h->last_term, reached) ||
                startup_quorum_field_of_server(list, c->self, MARK) ==
                    startup_quorum_field_of_server(own, c->self, MARK));
}

bool js_startup_quorums_merge_from_member(struct js_cluster *c, slice part)
{
    const struct raft_status s = js_group_state(c->meta.group);
    slice list;
    bool changed = false;
    if (!parse_startup_quorum_records(part, &list) || slice_eq(list, own_startup_quorum_records(c)))
        list = SLICE_EMPTY;
    for (size_t at = 0; at < list.len; at += JS_MEETING_SIZE) {
        const uint8_t *meeting = list.ptr + at;
        const raft_id server = raft_id_of((const char *)meeting + SERVER);
        if (server == c->self ||
            get_u64(meeting + MARK) <=
                startup_quorum_field_of_server(own_startup_quorum_records(c), server, MARK) ||
            has_restart_between_terms(js_restarts_newest_term(c), get_u64(meeting + REACHED)) ||
            !is_among(&s.peers, server))
            continue;
        put(&c->meetings, &s.peers, meeting);
        changed = true;
    }
    const bool has_met = record_startup_quorum(c, &s);
    if (changed || has_met)
        save(c);
    return has_met;
}

void js_startup_quorums_adopt_from_leader(struct js_cluster *c, slice part)
{
    struct js_meetings *m = &c->meetings;
    slice list;
    const bool has_list = parse_startup_quorum_records(part, &list);
    /* The leader has recorded no restart since its `claim`. */
    if (has_list && get_u64(part.ptr + PART_CLAIM) != 0)
        return;
    if (!has_list || slice_eq(list, own_startup_quorum_records(c))) {
        js_startup_quorums_on_meta_leader(c);
        return;
    }
    memcpy(m->list, slice_ptr(list), list.len);
    m->len = list.len;
    m->claim = 0;
    save(c);
}
