/* Detects a rollback that has made members forget a start at which a quorum was up, but elected no meta
 * leader.
 *
 * Streams can ack messages before the meta leader records a restart (restarts.c). So a starting server
 * records a *meeting* once it has hellos from a quorum, and *claims* it in its hellos until it has a meta
 * leader. Servers store and forward each member's last meeting, unless they know of a restart after it. Any
 * later quorum includes a participant, so its leader learns of the meeting, and followers copy the leader's
 * records. So if servers have had a later restart and do not know a claimed meeting, they were rolled back.
 * The servers that started later, by their clocks, then wait (rule 13 in cluster_id.c).
 *
 * Two servers can be a stream's quorum without being the meta group's. They then claim their last meetings
 * again, so that a member that knows a later meeting of theirs sees that they have lost it.
 *
 * If all other participants lose a meeting in a crash, this looks like a rollback too. The servers then wait
 * needlessly for one more member. */
#include "jetstream/raft_groups/manager_private.h"

#include "store/format/bytes.h"

/* The offsets of a meeting's u64 fields. MARK is its ID: the server's count of meetings in the upper 32 bits,
 * then random bits. REACHED is the highest term that ends any participant's meta log. */
enum { SERVER = 0, MARK = 8, REACHED = 16 };
/* Offsets in a hello. PART_TERM: the term of the sender's last log entry. PART_CLAIM: the earliest start time
 * in its last meeting (js_meetings.claim). PART_COUNT and PART_LIST: the meetings that it knows. */
enum { PART_TERM = 0, PART_CLAIM = 8, PART_COUNT = 16, PART_LIST = JS_MEETINGS_HEAD };
static const struct js_list_file file = {"meetings", "the starts of the members", JS_MEETING_SIZE,
                                         JS_MEETINGS_MAX};

static void save(const struct js_cluster *c)
{
    js_list_file_save(c, &file, c->meetings.claim, slice_make(c->meetings.list, c->meetings.len));
}

int js_meetings_load(struct js_cluster *c)
{
    struct js_meetings *m = &c->meetings;
    const int error = js_list_file_load(c, &file, &m->claim, m->list, &m->len);
    m->was_claimed = m->claim != 0;
    return error;
}

/* ---- the list ---- */

static slice known_meetings(const struct js_cluster *c)
{
    return slice_make(c->meetings.list, c->meetings.len);
}

/* Finds the list of meetings in a hello. Returns false if there is none. */
static bool parse_meetings(slice part, slice *list)
{
    const size_t len = part.len >= PART_LIST ? (size_t)get_u32(part.ptr + PART_COUNT) * JS_MEETING_SIZE : 0;
    const bool valid = part.len >= PART_LIST + len && len <= JS_MEETINGS_MAX;
    *list = valid ? slice_make(part.ptr + PART_LIST, len) : SLICE_EMPTY;
    return valid;
}

/* Returns the field at offset `field` of the server's meeting, or 0 if the list has none for it. */
static uint64_t get_meeting_field(slice list, raft_id server, size_t field)
{
    for (size_t at = 0; at < list.len; at += JS_MEETING_SIZE) {
        if (raft_id_of((const char *)list.ptr + at + SERVER) == server)
            return get_u64(list.ptr + at + field);
    }
    return 0;
}

/* Stores a member's latest meeting, and drops the meetings of removed members. */
static void update_meeting_list(struct js_meetings *m, const struct raft_status *s, const uint8_t *meeting)
{
    size_t len = 0;
    for (size_t at = 0; at < m->len; at += JS_MEETING_SIZE) {
        const raft_id server = raft_id_of((const char *)m->list + at + SERVER);
        if (server == raft_id_of((const char *)meeting + SERVER) || !js_group_has_member(s, server))
            continue;
        memmove(m->list + len, m->list + at, JS_MEETING_SIZE);
        len += JS_MEETING_SIZE;
    }
    m->len = len < JS_MEETINGS_MAX ? len + JS_MEETING_SIZE : len;
    memcpy(m->list + m->len - JS_MEETING_SIZE, meeting, JS_MEETING_SIZE);
}

static bool is_term_gap_from_restart(uint64_t term, uint64_t earlier)
{
    return term > earlier && term - earlier > RAFT_TERM_LEAP;
}

/* ---- this server's meeting ---- */

struct attendance {
    uint32_t count;
    uint64_t reached, clock; /* The members' highest last-entry term, and their lowest wall clock (ms). */
};

/* Counts who is present for a quorum: this server and each member with a recent hello. A member is left out
 * if its log shows a cluster restart after the term `limit`. */
static struct attendance count_meeting_participants(const struct js_cluster *c, const struct raft_status *s,
                                                    uint64_t limit)
{
    const struct js_restarts *r = &c->restarts;
    struct attendance a = {1, s->pterm, r->unled != 0 && r->unled < r->started ? r->unled : r->started};
    for (size_t i = 0; i < c->identity.count; i++) {
        const struct js_hello *h = &c->identity.hellos[i];
        if (!h->meets || h->until <= c->api_loop->now || is_term_gap_from_restart(h->last_term, limit))
            continue;
        a.count++;
        a.reached = h->last_term > a.reached ? h->last_term : a.reached;
        a.clock = h->clock != 0 && h->clock < a.clock ? h->clock : a.clock;
    }
    return a;
}

/* Records a meeting once a quorum has sent hellos. Returns true if the meeting, or the start time that this
 * server announces (js_meetings.claim), is new. If a participant's log has a later cluster restart than this
 * server's log, the meeting is replaced once the members without that restart form a quorum. */
static bool record_own_meeting(struct js_cluster *c, const struct raft_status *s)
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
         !is_term_gap_from_restart(get_meeting_field(known_meetings(c), c->self, REACHED), a.reached)))
        return claims_again;
    uint8_t meeting[JS_MEETING_SIZE];
    uint32_t random;
    env_random(c->options.env, &random, sizeof random);
    memcpy(meeting + SERVER, &c->self, sizeof c->self);
    put_u64(meeting + MARK, ((get_meeting_field(known_meetings(c), c->self, MARK) >> 32) + 1) << 32 | random);
    put_u64(meeting + REACHED, a.reached);
    update_meeting_list(m, s, meeting);
    m->claim = a.clock;
    m->has_met = true;
    m->was_claimed = false;
    return true;
}

void js_meetings_withdraw_start_time(struct js_cluster *c)
{
    if (c->meetings.claim == 0)
        return;
    c->meetings.claim = 0;
    save(c);
}

/* ---- hellos ---- */

size_t js_meetings_encode(const struct js_cluster *c, uint8_t *out)
{
    const struct js_meetings *m = &c->meetings;
    put_u64(out + PART_TERM, js_group_state(c->meta.group).pterm);
    put_u64(out + PART_CLAIM, m->claim);
    put_u32(out + PART_COUNT, (uint32_t)(m->len / JS_MEETING_SIZE));
    memcpy(out + PART_LIST, m->list, m->len);
    return PART_LIST + m->len;
}

/* Compares the server's last meeting in two lists. Returns false if `other` has the same or a later one. */
static bool does_other_list_lack_meeting(slice list, slice other, raft_id server)
{
    const uint64_t mark = get_meeting_field(list, server, MARK),
                   known = get_meeting_field(other, server, MARK);
    return known != mark && known >> 32 <= mark >> 32;
}

void js_meetings_compare_with_member(const struct js_cluster *c, struct js_hello *h, slice restarts)
{
    const struct js_meetings *m = &c->meetings;
    const slice own = known_meetings(c), part = js_restarts_bytes_after_list(restarts);
    slice list;
    if (!parse_meetings(part, &list))
        return;
    const uint64_t claim = get_u64(part.ptr + PART_CLAIM), restart = js_restarts_newest_term(c),
                   reached = get_meeting_field(own, c->self, REACHED);
    const bool claims_conflict = claim != 0 && m->claim != 0 &&
                                 does_other_list_lack_meeting(own, list, c->self) &&
                                 does_other_list_lack_meeting(list, own, h->server);
    h->last_term = get_u64(part.ptr + PART_TERM);
    h->branched |= h->leader == 0 && claim != 0 && !is_term_gap_from_restart(claim, restart) &&
                   is_term_gap_from_restart(restart, get_meeting_field(list, h->server, REACHED)) &&
                   get_meeting_field(list, h->server, MARK) != get_meeting_field(own, h->server, MARK);
    h->branched |=
        m->was_claimed && does_other_list_lack_meeting(own, list, c->self) &&
        (is_term_gap_from_restart(m->claim, js_restarts_earliest_boot_after_term(restarts, reached)) ||
         (claims_conflict && is_term_gap_from_restart(m->claim, claim)));
    /* If a member lacks this server's last meeting, one of the two may have been rolled back. A new meeting
     * would replace that evidence, so the member does not count toward its quorum. */
    h->meets = !h->branched && !(claims_conflict && is_term_gap_from_restart(claim, m->claim)) &&
               (m->claim == 0 || !is_term_gap_from_restart(h->last_term, reached) ||
                get_meeting_field(list, c->self, MARK) == get_meeting_field(own, c->self, MARK));
}

bool js_meetings_merge_hello(struct js_cluster *c, slice part)
{
    const struct raft_status s = js_group_state(c->meta.group);
    slice list;
    bool changed = false;
    if (!parse_meetings(part, &list) || slice_eq(list, known_meetings(c)))
        list = SLICE_EMPTY;
    for (size_t at = 0; at < list.len; at += JS_MEETING_SIZE) {
        const uint8_t *meeting = list.ptr + at;
        const raft_id server = raft_id_of((const char *)meeting + SERVER);
        if (server == c->self ||
            get_u64(meeting + MARK) <= get_meeting_field(known_meetings(c), server, MARK) ||
            is_term_gap_from_restart(js_restarts_newest_term(c), get_u64(meeting + REACHED)) ||
            !js_group_has_member(&s, server))
            continue;
        update_meeting_list(&c->meetings, &s, meeting);
        changed = true;
    }
    const bool has_met = record_own_meeting(c, &s);
    if (changed || has_met)
        save(c);
    return has_met;
}

void js_meetings_adopt_leaders_list(struct js_cluster *c, slice part)
{
    struct js_meetings *m = &c->meetings;
    slice list;
    const bool has_list = parse_meetings(part, &list);
    /* Keep the local list while the leader still claims its meeting: it has not recorded the restart yet. */
    if (has_list && get_u64(part.ptr + PART_CLAIM) != 0)
        return;
    if (!has_list || slice_eq(list, known_meetings(c))) {
        js_meetings_withdraw_start_time(c);
        return;
    }
    memcpy(m->list, slice_ptr(list), list.len);
    m->len = list.len;
    m->claim = 0;
    save(c);
}
